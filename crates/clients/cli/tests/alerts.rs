//! The commands that show the cluster's alerts.

use proto::v1::{Alert, ListAlertsResponse, Severity, WallTime};
use serde_json::json;

use crate::common::cluster::{PI3, follower_of, leader};
use crate::common::fake::Fake;
use crate::common::{User, expect, object};

const SINCE_MS: u64 = 1_797_759_492_000;
const SINCE: &str = "2026-12-20T09:38:12Z";

/// Replaces the node's alerts with a critical one about pi3 for each name. The message contains an escape
/// sequence, which must not reach the terminal.
fn raise(node: &Fake, names: &[&str]) {
    let alert = |name: &&str| Alert {
        alert: name.to_string(),
        subject: "pi3".into(),
        severity: Severity::Critical.into(),
        message: "pi3\x1b[2J is down".into(),
        advice: "Check its power.".into(),
        since: Some(WallTime { ms: SINCE_MS, certain: true }),
        node_id: PI3,
    };
    let response = ListAlertsResponse { alerts: names.iter().map(alert).collect(), unchecked: Vec::new() };
    *node.state.alerts.lock().unwrap() = response;
}

#[test]
fn exit_code_says_whether_the_cluster_serves() {
    let (user, node) = (User::new("alerts"), leader());
    let run = |code| expect(user.run(&["--addr", &node.addr, "alerts"]), code);
    assert_eq!(run(0), (Vec::new(), "no alerts\n".into()));

    raise(&node, &["board-down"]);
    assert_eq!(
        String::from_utf8(run(10).0).unwrap(),
        format!("critical [board-down]: pi3\\x1b[2J is down (since {SINCE})\n  Check its power.\n")
    );

    raise(&node, &["no-quorum", "board-down"]);
    run(11);
}

#[test]
fn leader_is_asked_first() {
    let (user, leader) = (User::new("alerts-leader"), leader());
    let follower = follower_of(&leader);
    raise(&follower, &["board-down"]);
    expect(user.run(&["--addr", &follower.addr, "alerts"]), 0);
}

#[test]
fn status_and_member_list_show_alerts_and_down_since() {
    let (user, node) = (User::new("alerts-status"), leader());
    let run = |args: &[&str], code| expect(user.run(&[&["--addr", &node.addr], args].concat()), code);
    raise(&node, &["board-down"]);
    node.state.identity.lock().unwrap().members[2].down_since_ms = Some(SINCE_MS);
    let listed = object(run(&["alerts", "-o", "json"], 10).0);
    let alert = json!({
        "alert": "board-down", "subject": "pi3", "severity": "critical", "message": "pi3\x1b[2J is down",
        "advice": "Check its power.", "since": SINCE, "node_id": "3333000000000000",
    });
    assert_eq!(listed, json!({"alerts": [alert], "unchecked": []}));

    for command in [&["status"][..], &["member", "list"]] {
        let shown = object(run(&[command, &["-o", "json"]].concat(), 0).0);
        assert_eq!(shown["alerts"], listed["alerts"]);
        let members = shown["members"].as_array().unwrap();
        let down: Vec<_> = members.iter().filter_map(|member| member.get("down_since")).collect();
        assert_eq!(down, [SINCE]);
        let (stdout, stderr) = run(command, 0);
        let text = String::from_utf8(stdout).unwrap() + &stderr;
        assert!(text.contains(&format!("down since {SINCE}")) && text.contains("Check its power."), "{text}");
    }
}
