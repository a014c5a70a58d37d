//! The ntfy server for the stage `alerts`. Debian 12 has no package of it.

use std::process::Command;

use crate::packages;
use crate::workspace;

/// Installs it from conda-forge into the target directory, if micromamba is there. Otherwise the tests use an `ntfy`
/// on the path, or report that they were skipped.
pub fn fetch() {
    let dir = workspace::target_dir().join("ntfy");
    if dir.join("bin/ntfy").is_file() || !packages::has_tool("micromamba") {
        return;
    }
    let args =
        ["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge", "ntfy", "--prefix"];
    println!("+ micromamba {} {}", args.join(" "), dir.display());
    if !Command::new("micromamba").args(args).arg(&dir).status().is_ok_and(|status| status.success()) {
        println!("ntfy could not be fetched");
    }
}
