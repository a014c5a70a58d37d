//! Builds the Ansible collection, with an Ansible that is installed in the target directory.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::python;
use crate::shell;
use crate::workspace;

/// The pip requirement for Ansible: the latest version that the collection is known to work with.
pub const ANSIBLE: &str = "ansible-core==2.19.15";

/// The directory that contains Ansible's virtual environment and home directory.
pub fn tools_dir() -> PathBuf {
    workspace::target_dir().join("ansible")
}

/// Writes `rusty_kv-cluster-VERSION.tar.gz` into `dir`. The archive is built from `HEAD`, so it contains no
/// uncommitted or ignored files.
pub fn build(dir: &Path) -> Result<(), String> {
    let venv = tools_dir().join("venv");
    shell::run(&mut python::install(&venv, &[ANSIBLE]))?;

    let source = tempfile::tempdir().map_err(|error| format!("no temporary directory: {error}"))?;
    let script =
        r#"git archive HEAD:ansible | tar -xC "$1" && "$0" collection build --output-path "$2" "$1""#;
    let mut build = Command::new("sh");
    build.args(["-c", script]).arg(venv.join("bin/ansible-galaxy")).arg(source.path()).arg(dir);
    shell::run(build.current_dir(workspace::root()).env("ANSIBLE_HOME", tools_dir().join("home")))
}
