//! Checks the structure of the repository: which crate may depend on which (`crates`), which module may import
//! which (`modules`), and that every test is run (`repository`).

mod crates;
mod imports;
mod modules;
mod repository;

use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

use serde_json::Value;

/// The members of the workspace, as `cargo metadata` describes them.
static PACKAGES: LazyLock<Vec<Value>> = LazyLock::new(|| {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    let output =
        cargo.args(["metadata", "--no-deps", "--format-version=1"]).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    list(&serde_json::from_slice::<Value>(&output.stdout).unwrap()["packages"]).to_vec()
});

/// Returns the space-separated crates that `table` lists for `name`, or `None` if it has no such line.
fn lookup<'a>(table: &[(&str, &'a str)], name: &str) -> Option<&'a str> {
    table.iter().find(|(listed, _)| *listed == name).map(|(_, names)| *names)
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn root() -> PathBuf {
    // Read at run time, not at compile time, because a build directory may outlive the source directory.
    let manifest_dir = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests"));
    manifest_dir.ancestors().nth(3).unwrap().to_path_buf()
}
