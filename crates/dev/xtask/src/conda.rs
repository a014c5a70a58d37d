//! Fetches programs from conda-forge, if Debian 12 has no recent package of them. Nothing is installed
//! outside the target directory.

use std::path::PathBuf;
use std::process::Command;

use crate::packages;
use crate::shell;
use crate::workspace;

/// Fetches the package `name` with micromamba into `TARGET/name` if necessary, and returns its program. If
/// that fails, falls back to an earlier download or to `PATH`, in any version. `None` if neither has it.
pub fn program(name: &str, version: Option<&str>) -> Option<PathBuf> {
    program_in(name, name, version)
}

/// Like [`program`], but fetches the package into `TARGET/dir`.
pub fn program_in(dir: &str, name: &str, version: Option<&str>) -> Option<PathBuf> {
    let dir = workspace::target_dir().join(dir);
    let program = dir.join("bin").join(name);

    // Each installed package has a file `NAME-VERSION-BUILD.json` in `conda-meta`.
    let record_prefix =
        format!("{name}-{}", version.map(|version| format!("{version}-")).unwrap_or_default());
    let mut records = std::fs::read_dir(dir.join("conda-meta")).into_iter().flatten().flatten();
    let is_current = records.any(|entry| entry.file_name().to_string_lossy().starts_with(&record_prefix));

    if !(is_current && program.is_file()) && packages::has_tool("micromamba") {
        let mut create = Command::new("micromamba");
        create.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]);
        create.arg(version.map_or_else(|| name.to_owned(), |version| format!("{name}=={version}")));
        if let Err(message) = shell::run(create.arg("--prefix").arg(&dir)) {
            println!("{message}");
        }
    }

    if program.is_file() { Some(program) } else { packages::has_tool(name).then(|| name.into()) }
}
