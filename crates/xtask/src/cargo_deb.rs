//! Installs cargo-deb, which makes the Debian packages, into the target directory.

use std::path::PathBuf;

use crate::shell;
use crate::workspace;

const VERSION: &str = "3.8.0";

/// The first call compiles it, which takes two minutes.
pub fn installed() -> Result<PathBuf, String> {
    let root = workspace::target_dir().join("cargo-deb").join(VERSION);
    let program = root.join("bin/cargo-deb");
    if program.is_file() {
        return Ok(program);
    }
    let mut install = workspace::cargo();
    install.args(["install", "cargo-deb", "--locked", "--version", VERSION, "--root"]).arg(&root);
    // A separate target directory, so that this build and one of the workspace do not wait for each other.
    install.arg("--target-dir").arg(workspace::target_dir().join("cargo-deb/build"));
    shell::run(&mut install)?;
    Ok(program)
}
