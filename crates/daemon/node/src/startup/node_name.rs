//! Remembers the name under which the node last ran, in the file `node-name`.
//!
//! A command beside the stopped node does not see the node's flags or environment, and would take the host's name.

use std::{fs, path::Path};

const FILE: &str = "node-name";

/// Writes the name if it has changed. It is only shown to users, so a failure is ignored.
pub(super) fn save(data_dir: &Path, name: &str) {
    if load(data_dir).as_deref() != Some(name) {
        let _ = fs::write(data_dir.join(FILE), name);
    }
}

/// Returns `None` if the file is missing or holds no name.
pub(super) fn load(data_dir: &Path) -> Option<String> {
    let name = fs::read_to_string(data_dir.join(FILE)).ok()?;
    (!name.is_empty() && !name.contains(char::is_control)).then_some(name)
}
