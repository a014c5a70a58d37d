//! The decisions of `packaging/reconnect`. Shell functions stand in for its tools, and print their calls.

use std::process::Command;

const SCRIPT: &str = include_str!("../../../../packaging/reconnect");
/// The fake tools. `sleep` succeeds only the first time, so the script's loop runs once.
const TOOLS: &str = r#"
nmcli() { case $* in *device) printf '%s\n' $DEVICES ;; *connection) echo "$PROFILES" ;; esac; }
nm-online() { echo started; }
sync() { echo sync; }
busctl() { echo retry; }
sleep() { sleep() { false; }; }
"#;

/// Runs the script with `argument`, while `nmcli` reports these devices and profiles. Returns its stdout.
fn calls(argument: &str, devices: &str, profiles: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    let script = [TOOLS, &SCRIPT.replace("=/run/", "=./")].concat();

    let mut bash = Command::new("bash");
    bash.args(["-c", &script, "reconnect", argument]).current_dir(dir.path());
    let output = bash.env("DEVICES", devices).env("PROFILES", profiles).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn profiles_are_synced_after_network_manager_has_started() {
    assert!(calls("--sync", "", "").ends_with("started\nsync\n"));
}

#[test]
fn wifi_is_retried_beside_a_cable_if_it_has_a_profile() {
    for (devices, profiles, retries) in [
        ("ethernet:connected wifi:disconnected", "802-11-wireless:yes", true),
        ("ethernet:connected wifi:disconnected", "802-3-ethernet:yes", false),
        ("ethernet:unavailable wifi:connected", "802-11-wireless:yes", false),
        ("ethernet:disconnected", "", true),
    ] {
        assert_eq!(calls("", devices, profiles).contains("retry"), retries, "{devices} {profiles}");
    }
}
