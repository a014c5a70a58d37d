//! On a machine where the build tools cannot be installed, xtask names them. The demo stops, and the tests still try.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Command, Output};

#[test]
fn demo_stops_without_apt_or_sudo() {
    for (tools, reason, expected_calls) in [
        (&["cargo", "sudo"][..], "no apt", ""),
        (&["cargo", "apt-get"], "no sudo", ""),
        (&["cargo", "apt-get", "sudo"], "sudo refused", "sudo\n"),
    ] {
        let (output, calls) = run_with_only(tools, &["demo"]);

        assert!(!output.status.success());
        let message = String::from_utf8_lossy(&output.stderr);
        for words in [reason, "g++ clang", "protobuf-compiler"] {
            assert!(message.contains(words), "{message}");
        }
        assert_eq!(calls, expected_calls);
    }
}

#[test]
fn dist_without_apt_names_the_dockerfile() {
    let (output, calls) = run_with_only(&["cargo"], &["dist"]);

    assert!(!output.status.success());
    let message = String::from_utf8_lossy(&output.stderr);
    for words in ["no apt", "Dockerfile", "mkdir -p dist && sudo docker build --output dist ."] {
        assert!(message.contains(words), "{message}");
    }
    assert_eq!(calls, "");
}

#[test]
fn tests_name_the_packages_and_still_run_cargo() {
    let (output, calls) = run_with_only(&["cargo"], &["test", "unit"]);

    let printed = String::from_utf8_lossy(&output.stdout);
    let (_, report) = printed.split_once("== stage unit").expect(&printed);
    assert!(report.contains("protobuf-compiler"), "{printed}");
    assert_eq!(calls, "cargo with a job limit\n");
}

/// Runs xtask with only a shell and fake `tools` on the path, which record their call and fail. Returns
/// xtask's output, and those calls. Since `id` is missing, xtask assumes that it is not root.
fn run_with_only(tools: &[&str], args: &[&str]) -> (Output, String) {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("calls");
    symlink("/bin/sh", dir.path().join("sh")).unwrap();

    for tool in tools {
        let call = format!("{tool} ${{CARGO_BUILD_JOBS:+with a job limit}}");
        let script = format!("#!/bin/sh\necho {call} >>'{}'\nexit 1", log.display());
        // A shell writes the script. If this process did, another test's child could inherit the open file,
        // and the script could not be run.
        let mut write = Command::new("sh");
        write.args(["-c", r#"echo "$0" >"$1" && chmod +x "$1""#, &script]).arg(dir.path().join(tool));
        assert!(write.status().unwrap().success());
    }

    let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
    let output = xtask.args(args).env_clear().env("PATH", dir.path()).output().unwrap();
    (output, fs::read_to_string(log).unwrap_or_default())
}
