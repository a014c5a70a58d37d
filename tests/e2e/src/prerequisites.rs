//! What a test needs from the machine. If something is missing, the test fails and says how to get it.

use std::path::PathBuf;

use crate::binaries::target_dir;

/// Finds a program on the `PATH`; `None` if it is missing.
pub fn installed(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).map(|dir| dir.join(name)).find(|program| program.is_file())
}

/// Finds a program on the `PATH`. If it is missing, panics with the command that installs it.
#[track_caller]
pub fn required(name: &str) -> PathBuf {
    let Some(program) = installed(name) else {
        panic!("{name} is missing; run `sudo apt install {}`", debian_packages(name));
    };
    program
}

/// Returns the Debian packages to install for a program, separated by spaces.
fn debian_packages(program: &str) -> &str {
    match program {
        "WebKitWebDriver" => "webkit2gtk-driver gstreamer1.0-libav",
        "Xvfb" => "xvfb",
        "bsdtar" => "libarchive-tools",
        "certutil" => "libnss3-tools",
        "chromedriver" => "chromium-driver",
        "docker" | "dockerd" => "docker.io",
        "gnutls-cli" => "gnutls-bin",
        "ip" => "iproute2",
        "javac" => "default-jdk-headless",
        "mkfs.ext4" => "e2fsprogs",
        "xz" => "xz-utils",
        same => same,
    }
}

/// Returns the full path of a file or directory that `cargo xtask test` puts into the target directory in
/// `stage`. Panics if it is missing.
#[track_caller]
pub fn fetched(path: &str, stage: &str) -> PathBuf {
    let path = target_dir().join(path);
    assert!(path.exists(), "{} is missing; run `cargo xtask test {stage}`", path.display());
    path
}

#[track_caller]
pub fn require_root() {
    assert!(rustix::process::geteuid().is_root(), "this test needs root");
}

/// Debian's promtool, installed or unpacked.
pub fn promtool() -> PathBuf {
    installed("promtool").unwrap_or_else(|| fetched("prometheus/unpacked/usr/bin/promtool", "cluster"))
}

/// Returns the path of a program for the HTTP tests: `curl`, `nginx`, `restic`, `rclone`, `aws`, `s3cmd`, or
/// the `python` that has boto3 and gRPC.
#[track_caller]
pub fn http_client(name: &str) -> PathBuf {
    match name {
        "curl" => required(name),
        "nginx" => fetched("nginx/unpacked/usr/sbin/nginx", "http"),
        "restic" | "rclone" => fetched(&format!("{name}/unpacked/usr/bin/{name}"), "http"),
        _ => fetched(&format!("http-clients/venv/bin/{name}"), "http"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "run `sudo apt install no-such-program`")]
    fn missing_program_fails_with_the_command_that_installs_it() {
        required("no-such-program");
    }
}
