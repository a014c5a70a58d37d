//! How the cross-build adapts to the container engine. Scripts stand in for the tools, and record their calls.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// The outcome of one `cargo xtask cross`.
struct Build {
    succeeded: bool,
    stderr: String,
    /// The log that the fake tools have written, with their command lines.
    calls: String,
}

/// Runs `cargo xtask cross` with fake tools. `engine` defines the fake docker, as the branches of a shell
/// `case` over its arguments.
fn build_with(engine: &str) -> Build {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    write_script(&dir.join("docker"), &format!(r#"case "$*" in *inspect*) exit 1 ;; {engine} esac"#));
    write_script(
        &dir.join("cross/0.2.5/bin/cross"),
        r#"echo "as $CROSS_CONTAINER_UID:$CROSS_CONTAINER_GID" >>"$CALLS""#,
    );
    for tool in ["cargo", "mmdebstrap", "newuidmap", "apt-get", "sudo"] {
        write_script(&dir.join(tool), "");
    }

    let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
    xtask.arg("cross").env("PATH", format!("{}:/usr/bin:/bin", dir.display())).env_remove("CARGO");
    let output = xtask.env("CARGO_TARGET_DIR", dir).env("CALLS", dir.join("calls")).output().unwrap();
    Build {
        succeeded: output.status.success(),
        stderr: String::from_utf8_lossy(&output.stderr).into(),
        calls: fs::read_to_string(dir.join("calls")).unwrap(),
    }
}

/// Writes a fake tool: an executable script that logs its call to `$CALLS`, and then runs `body`.
fn write_script(path: &Path, body: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, format!("#!/bin/sh\necho \"${{0##*/}} $*\" >>\"$CALLS\"\n{body}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// All cases are in one test, because a new script cannot be run while a process that another thread has
/// forked holds it open.
#[test]
fn build_adapts_to_the_engine() {
    // An ordinary engine, and a rootless one.
    for user in ["1234:567", "0:0"] {
        let Build { succeeded, stderr, calls } = build_with(&format!("*--format=%u*) echo {user} ;;"));
        assert!(succeeded, "{stderr}");
        assert!(calls.contains("docker build") && !calls.contains("mmdebstrap"), "{calls}");
        assert!(
            calls.contains(&format!("as {user}")) && calls.contains(&format!("--user {user}")),
            "{calls}"
        );
        assert_eq!(calls.matches("cross build").count(), 1, "{calls}");
    }

    let offline = build_with("pull*) exit 1 ;; *--format=%u*) echo 0:0 ;;");
    assert!(offline.succeeded && offline.calls.contains("mmdebstrap"), "{}", offline.stderr);

    let remote = build_with("*--format=%u*) exit 1 ;;");
    assert!(!remote.succeeded && remote.stderr.contains("docker build --output dist ."), "{}", remote.stderr);
    assert!(!remote.calls.contains("cross build"), "{}", remote.calls);
}
