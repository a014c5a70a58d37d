//! Paths of the binaries under test, which were built into the same target directory as the test.

use std::path::PathBuf;

/// The server of the control build, in which `RUSTY_KV_PLANTED` enables a planted fault. The stages that need
/// it build it.
pub fn control_server() -> PathBuf {
    let path = target_dir().join("controls/server");

    assert!(path.is_file(), "{} is missing; `cargo xtask test power` builds it", path.display());
    path
}

/// Debian's avahi-daemon and its libraries, unpacked but not installed. Missing if the stage could not
/// download them.
pub fn unpacked_avahi() -> PathBuf {
    target_dir().join("avahi/unpacked")
}

/// Debian's promtool, installed or unpacked. `None` if the stage could not download it.
pub fn promtool() -> Option<PathBuf> {
    let unpacked = target_dir().join("prometheus/unpacked/usr/bin/promtool");
    installed("promtool").or(Some(unpacked).filter(|program| program.is_file()))
}

/// A program on the path.
pub fn installed(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).map(|dir| dir.join(name)).find(|program| program.is_file())
}

/// An S3 client: `restic`, `rclone`, `aws`, `s3cmd`, or the `python` that has boto3 and gRPC, as fetched by
/// the stage; its `nginx`; or the installed `curl`. `None` if it is missing.
pub fn http_client(name: &str) -> Option<PathBuf> {
    if name == "curl" {
        return installed(name);
    }
    let dirs = [
        "nginx/unpacked/usr/sbin",
        "restic/unpacked/usr/bin",
        "rclone/unpacked/usr/bin",
        "http-clients/venv/bin",
    ];
    dirs.map(|dir| target_dir().join(dir).join(name)).into_iter().find(|program| program.is_file())
}

/// `rusty-kvd` or `rusty-kv` from the arm64 packages, with symbols.
pub fn board_binary(name: &str) -> PathBuf {
    let path = target_dir().join("arm64").join(name);
    assert!(path.is_file(), "{} is missing; `cargo xtask test arm64` unpacks it", path.display());
    path
}

/// `server`, `client` or `xtask`, built with the same profile as this test. The variables
/// `RUSTY_KV_TEST_SERVER` and `RUSTY_KV_TEST_CLIENT` name other programs, such as those of a release.
pub fn binary(name: &str) -> PathBuf {
    if let Some(other) = std::env::var_os(format!("RUSTY_KV_TEST_{}", name.to_uppercase())) {
        let other = PathBuf::from(other);
        assert!(
            other.is_absolute() && other.is_file(),
            "{} is not the absolute path of a file",
            other.display()
        );
        return other;
    }
    let path = profile_dir().join(name);
    assert!(
        path.is_file(),
        "{} is missing; build it first: cargo build --workspace --bins{}",
        path.display(),
        if is_optimized() { " --release" } else { "" }
    );
    path
}

/// Whether the tests and the programs were built with the release profile.
pub fn is_optimized() -> bool {
    !profile_dir().ends_with("debug")
}

/// The Debian packages for this machine's architecture.
pub fn packages() -> Vec<PathBuf> {
    let kind = if cfg!(target_arch = "aarch64") { "_arm64.deb" } else { "_amd64.deb" };
    let made = std::fs::read_dir(dist_dir()).expect("the stage has made the packages");
    made.map(|entry| entry.expect("it can be read").path())
        .filter(|path| path.to_string_lossy().ends_with(kind))
        .collect()
}

/// The directory of the packages under test: a release, or those that the stage has made.
pub fn dist_dir() -> PathBuf {
    release_dir().unwrap_or_else(|| profile_dir().join("dist"))
}

/// The directory that was given to `cargo xtask test --from`.
pub fn release_dir() -> Option<PathBuf> {
    std::env::var_os("RUSTY_KV_TEST_RELEASE").map(PathBuf::from)
}

pub fn target_dir() -> PathBuf {
    profile_dir().parent().expect("a profile lies in the target directory").to_path_buf()
}

/// Tests are built into PROFILE/deps, programs into PROFILE.
fn profile_dir() -> PathBuf {
    let test = std::env::current_exe().expect("a test knows its own path");
    let dir = test.parent().expect("a program lies in a directory");
    let profile = if dir.ends_with("deps") { dir.parent().unwrap_or(dir) } else { dir };
    profile.to_path_buf()
}
