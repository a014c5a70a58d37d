//! The paths of the workspace, and commands that call cargo.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Arguments for cargo that optimize across crates, as for the boards. That takes too long for tests, and makes
/// an answer come up to a fifth sooner.
pub const AS_SHIPPED: [&str; 4] =
    ["--config", "profile.release.lto=true", "--config", "profile.release.codegen-units=1"];

/// The repository's top directory.
pub fn root() -> PathBuf {
    let own = env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    Path::new(&own).ancestors().nth(2).expect("xtask lives two levels below the top").to_path_buf()
}

/// `CARGO_TARGET_DIR` if it is set, otherwise `target` in the top directory.
pub fn target_dir() -> PathBuf {
    env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), |set| root().join(set))
}

/// A release binary of the workspace.
pub fn binary(name: &str) -> PathBuf {
    target_dir().join("release").join(name)
}

/// A command for the cargo that runs this program, in the top directory of the repository. It compiles C++
/// with the wrappers in `crates/xtask/compiler`.
pub fn cargo() -> Command {
    let mut command = cargo_like(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.env("PATH", path_behind(&root().join("crates/xtask/compiler")));
    command
}

/// The value of `PATH` with this directory in front.
pub fn path_behind(first: &Path) -> OsString {
    let path = env::var_os("PATH").unwrap_or_default();
    env::join_paths(std::iter::once(first.to_path_buf()).chain(env::split_paths(&path)))
        .expect("the path was one already")
}

/// Like [`cargo`], but for another cargo, or a program that calls one.
pub fn cargo_like(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    // The variables that cargo sets for this program must not reach the crates that the inner cargo builds.
    // Some build scripts watch them, and would run again each time the outer command changes.
    for (name, _) in env::vars_os() {
        if name
            .to_str()
            .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
        {
            command.env_remove(name);
        }
    }
    command.current_dir(root());
    command
}

/// Whether RocksDB, which takes a quarter of an hour to compile, is already compiled.
pub fn rocksdb_is_built() -> bool {
    holds_rocksdb(&target_dir().join("release"))
}

/// The same for the directory of another build.
pub fn holds_rocksdb(release: &Path) -> bool {
    rocksdb_in(release).is_some()
}

/// The directory that holds the compiled library.
fn rocksdb_in(release: &Path) -> Option<PathBuf> {
    let builds = std::fs::read_dir(release.join("build")).ok()?.flatten();
    builds
        .filter(|entry| entry.file_name().to_string_lossy().starts_with("librocksdb-sys-"))
        .map(|entry| entry.path().join("out"))
        .find(|out| out.join("librocksdb.a").is_file())
}

/// Builds these programs with the same features as the tests, so that both share the compiled crates.
pub fn build(programs: &[&str]) -> Result<(), String> {
    build_with(programs, &[])
}

/// The same, with further arguments for cargo.
pub fn build_with(programs: &[&str], more: &[&str]) -> Result<(), String> {
    let wait = if rocksdb_is_built() { "" } else { " (the first time: 10 to 20 minutes)" };
    build_by(cargo(), wait, programs, more)
}

/// The same, but optimized as the programs for the boards are. Returns the directory that contains them.
pub fn build_as_shipped(programs: &[&str], more: &[&str]) -> Result<PathBuf, String> {
    let dir = target_dir().join("shipped");
    let mut cargo = cargo();
    cargo.env("CARGO_TARGET_DIR", &dir).args(AS_SHIPPED);
    if let Some(rocksdb) = rocksdb_in(&target_dir().join("release")) {
        cargo.env("ROCKSDB_LIB_DIR", rocksdb).env("ROCKSDB_STATIC", "1");
    }
    build_by(cargo, " (the first time: half an hour)", programs, more)?;
    Ok(dir.join("release"))
}

fn build_by(mut cargo: Command, wait: &str, programs: &[&str], more: &[&str]) -> Result<(), String> {
    println!("Building{wait} ...");
    let programs = programs.iter().flat_map(|program| ["--bin", program]);
    match cargo.args(["build", "--release", "--workspace"]).args(programs).args(more).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("the build failed ({status})")),
        Err(error) => Err(format!("cargo did not start: {error}")),
    }
}
