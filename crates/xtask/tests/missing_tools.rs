//! On a machine where the build tools cannot be installed, the demo stops at once and names them.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

#[test]
fn demo_stops_without_apt_or_sudo() {
    for (tools, reason, calls) in [
        (&["cargo", "sudo"][..], "no apt", ""),
        (&["cargo", "apt-get"], "no sudo", ""),
        (&["cargo", "apt-get", "sudo"], "sudo refused", "sudo\n"),
    ] {
        // The path has only these tools, which record their call and fail. Without `id`, the user is not root.
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("calls");
        for tool in tools {
            let path = dir.path().join(tool);
            fs::write(&path, format!("#!/bin/sh\necho {tool} >>'{}'\nexit 1\n", log.display())).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
        let mut demo = Command::new(env!("CARGO_BIN_EXE_xtask"));
        let output = demo.arg("demo").env_clear().env("PATH", dir.path()).output().unwrap();

        assert!(!output.status.success());
        let message = String::from_utf8_lossy(&output.stderr);
        for words in [reason, "g++ clang", "protobuf-compiler"] {
            assert!(message.contains(words), "{message}");
        }
        assert_eq!(fs::read_to_string(log).unwrap_or_default(), calls);
    }
}
