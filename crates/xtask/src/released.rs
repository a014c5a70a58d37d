//! The programs of released versions, which the stages `released` and `ansible` test against.
//! `cargo xtask build-released` builds them from their commits.

use std::env;
use std::path::{self, PathBuf};
use std::process::Command;

use crate::packages;
use crate::shell;
use crate::workspace;

const DIR_VARIABLE: &str = "RUSTY_KV_TEST_RELEASED";

/// The directory of the released programs. It has a folder for each release, named after its commit.
pub fn dir() -> PathBuf {
    let from_env = env::var_os(DIR_VARIABLE).and_then(|dir| path::absolute(dir).ok());
    from_env.unwrap_or_else(|| workspace::target_dir().join("released"))
}

/// Returns a command that runs a script of `tests/released/comparison` with the released programs.
pub fn script(name: &str) -> Command {
    let mut python = workspace::cargo_like("python3");
    python.arg("-B").arg(workspace::root().join("tests/released/comparison").join(name));
    python.env(DIR_VARIABLE, dir());
    python
}

/// Builds the programs of these released versions, or of all if `versions` is empty.
pub fn build(versions: &[String]) -> Result<(), String> {
    packages::install_missing(packages::BUILD)?;
    packages::install_missing(packages::RELEASED)?;

    let mut build = script("build.py");
    build.arg(workspace::target_dir().join("released-build")).args(versions);
    workspace::share_rocksdb(&mut build);
    shell::run(&mut build)
}
