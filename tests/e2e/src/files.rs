//! Lists and copies directory trees.

use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::output::run_tool;

/// All files below a directory. Files that disappear during the scan are skipped.
pub fn files_below(dir: &Path) -> Vec<(PathBuf, Metadata)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(meta) if meta.is_dir() => files.extend(files_below(&entry.path())),
            Ok(meta) => files.push((entry.path(), meta)),
            Err(_) => {}
        }
    }
    files
}

/// Copies a directory with its permissions and timestamps.
pub fn copy_dir(from: &Path, to: &Path) {
    run_tool(Command::new("cp").arg("-a").arg(from).arg(to)).expect("the directory can be copied");
}
