//! Creates, lists, copies and compares directory trees.

use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::noise::Noise;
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

/// Creates a directory with one file of each size. The files are distinct and incompressible.
pub fn write_noise_files(dir: &Path, sizes: &[u64]) {
    fs::create_dir_all(dir).expect("the scratch directory is writable");
    for (number, size) in (0..).zip(sizes) {
        fs::write(dir.join(format!("{number:04}.bin")), Noise::new(number, *size).into_bytes())
            .expect("the scratch directory is writable");
    }
}

/// Checks that `copy` has every file below `original`, with the same contents. The error names one that differs.
pub fn compare_dirs(original: &Path, copy: &Path) -> Result<(), String> {
    for (path, _) in files_below(original) {
        let copy_path = copy.join(path.strip_prefix(original).expect("the file is below it"));
        if fs::read(&copy_path).ok() != Some(fs::read(&path).expect("the original is readable")) {
            return Err(format!("{} is missing or differs", copy_path.display()));
        }
    }
    Ok(())
}
