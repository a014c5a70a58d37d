//! Client libraries and linters from the npm registry, to be run with Node.js. Nothing is installed outside the
//! target directory, and no install script of a package runs.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::shell;
use crate::workspace;

/// The oldest major version of Node.js that is supported. Debian 12's is too old.
const NODE_VERSION_MIN: u32 = 26;

/// Fetches `packages`, each as `NAME@VERSION`, into `npm/<dir>/node_modules` in the target directory, unless
/// they are there. Prints why they could not be fetched; the tests that need them then fail.
pub fn fetch(dir: &str, packages: &[&str]) {
    if let Err(message) = install(dir, packages) {
        println!("{message}");
    }
}

/// Where [`fetch`] puts the packages.
pub fn modules(dir: &str) -> PathBuf {
    prefix(dir).join("node_modules")
}

fn prefix(dir: &str) -> PathBuf {
    workspace::target_dir().join("npm").join(dir)
}

fn install(dir: &str, packages: &[&str]) -> Result<(), String> {
    let dir = prefix(dir);
    let with_path = |error: std::io::Error| format!("{}: {error}", dir.display());

    // The stamp lists the fetched packages. It is written last, because the user may interrupt the download.
    let stamp = dir.join("fetched");
    let package_list = packages.join("\n");
    if fs::read_to_string(&stamp).is_ok_and(|text| text == package_list) {
        return Ok(());
    }

    check_node()?;
    if dir.exists() {
        fs::remove_dir_all(&dir).map_err(with_path)?;
    }
    fs::create_dir_all(&dir).map_err(with_path)?;

    let mut npm = Command::new("npm");
    npm.args(["install", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier", "--prefix"]);
    shell::run(npm.arg(&dir).args(packages))?;
    fs::write(stamp, package_list).map_err(with_path)
}

fn check_node() -> Result<(), String> {
    let version = shell::output(Command::new("node").args(["--print", "parseInt(process.versions.node)"]));
    match version.ok().and_then(|version| version.trim().parse().ok()) {
        Some(NODE_VERSION_MIN..) => Ok(()),
        _ => Err(format!("Node.js {NODE_VERSION_MIN} or newer is missing; get it from https://nodejs.org")),
    }
}
