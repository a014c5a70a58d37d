//! Paths of the programs and packages under test.
//!
//! `cargo xtask test` passes them in variables. Otherwise they are searched for above the running executable,
//! whose depth in the target directory depends on the version of cargo.

use std::path::{Path, PathBuf};

/// The server of the control build, in which `RUSTY_KV_PLANTED` enables a planted fault. The stages that need
/// it build it.
pub fn control_server() -> PathBuf {
    let path = target_dir().join("controls/server");

    assert!(path.is_file(), "{} is missing; `cargo xtask test power` builds it", path.display());
    path
}

/// Returns the path of `rusty-kvd` or `rusty-kv` from the arm64 packages, with symbols.
pub fn board_binary(name: &str) -> PathBuf {
    let path = target_dir().join("arm64").join(name);
    assert!(path.is_file(), "{} is missing; `cargo xtask test arm64` unpacks it", path.display());
    path
}

/// Returns the path of `server`, `client` or `xtask`, as built with this test. `RUSTY_KV_TEST_SERVER` and so
/// on override the path, for example with the programs of a release.
pub fn binary(name: &str) -> PathBuf {
    if let Some(path) = path_from(&format!("RUSTY_KV_TEST_{}", name.to_uppercase())) {
        assert!(
            path.is_absolute() && path.is_file(),
            "{} is not the absolute path of a file",
            path.display()
        );
        return path;
    }

    let Some(dir) = nearest_ancestor(|dir| dir.join(name).is_file()) else {
        let profile = if is_optimized() { " --release" } else { "" };
        panic!("{name} is missing; run `cargo build --workspace --bins{profile}`");
    };
    dir.join(name)
}

/// Whether the tests and the programs were built with the release profile.
pub fn is_optimized() -> bool {
    env!("BUILD_PROFILE") == "release"
}

/// The Debian packages of the programs, for this machine's architecture.
pub fn packages() -> Vec<PathBuf> {
    let suffix = if cfg!(target_arch = "aarch64") { "_arm64.deb" } else { "_amd64.deb" };
    let entries = std::fs::read_dir(dist_dir()).expect("the stage has made the packages");
    entries
        .map(|entry| entry.expect("it can be read").path())
        .filter(|path| path.to_string_lossy().ends_with(suffix))
        .filter(|path| path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"rusty-kv")))
        .collect()
}

/// The directory of the packages under test: a release, or those that the stage has made.
pub fn dist_dir() -> PathBuf {
    path_from("RUSTY_KV_TEST_DIST")
        .or_else(release_dir)
        .or_else(|| nearest_ancestor(|dir| dir.join("dist").is_dir()).map(|dir| dir.join("dist")))
        .expect("the packages are missing; run `cargo xtask test package`")
}

/// The directory that was given to `cargo xtask test --from`; `None` without that option.
pub fn release_dir() -> Option<PathBuf> {
    path_from("RUSTY_KV_TEST_RELEASE")
}

/// Cargo's target directory, which also holds the fetched tools.
pub fn target_dir() -> PathBuf {
    path_from("RUSTY_KV_TEST_TARGET")
        .or_else(|| nearest_ancestor(|dir| dir.join("CACHEDIR.TAG").is_file()))
        .expect("the target directory was not found; set RUSTY_KV_TEST_TARGET")
}

fn path_from(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).map(PathBuf::from)
}

/// Returns the nearest directory above the running executable that satisfies `is_wanted`.
fn nearest_ancestor(is_wanted: impl Fn(&Path) -> bool) -> Option<PathBuf> {
    let executable = std::env::current_exe().expect("a test knows its own path");
    executable.ancestors().skip(1).find(|dir| is_wanted(dir)).map(Path::to_path_buf)
}
