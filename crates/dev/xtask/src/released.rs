//! The programs of the latest release, which the stages `released` and `ansible` test against.
//! `cargo xtask build-released` builds them from its commit.

use std::env;
use std::path::{self, PathBuf};
use std::process::Command;

use crate::packages;
use crate::shell;
use crate::workspace;

const DIR_VARIABLE: &str = "RUSTY_KV_TEST_RELEASED";

/// The directory of the released programs. They are in a folder that is named after the release's commit.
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

/// Builds the programs of the latest release, unless they are there already.
pub fn build() -> Result<(), String> {
    packages::install_missing(packages::BUILD)?;
    packages::install_missing(packages::RELEASED)?;

    let mut build = script("build.py");
    build.arg(workspace::target_dir().join("released-build"));
    workspace::share_rocksdb(&mut build);
    shell::run(&mut build)
}
