//! Commands that ask each node (`status`, `compact`, `scrub` and `can-stop`), and the choice between two
//! clusters.

use std::process::Output;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::common::cluster::{NEW, PI3, another_cluster, follower_of, leader};
use crate::common::fake::{Fake, member, not_executed};
use crate::common::timing::run_until_it_says;
use crate::common::{User, expect, object};
use proto::v1::{LearnerIntent, Member, MemberKind, Reason, Role};
use serde_json::{Value, json};

/// Runs a command with the addresses of two new clusters, `home` and `other_name`, and checks that neither gets a
/// call. Returns the output, which says that both are in sight.
fn run_with_two_clusters(other_name: &str, args: &[&str]) -> Output {
    /// How long the client waits for the second address. Only a run that took longer may have missed it.
    const SETTLE_TIME: Duration = Duration::from_millis(500);

    for _ in 0..10 {
        let (user, leader, other) = (User::new("two-clusters"), leader(), another_cluster(other_name));
        let both = format!("{},{}", leader.addr, other.addr);
        let started_at = Instant::now();
        let output = user.run(&[&["--addr", &both], args].concat());

        let names_both = |text| String::from_utf8_lossy(text).contains("2 clusters are in sight");
        if names_both(&output.stdout) || names_both(&output.stderr) {
            assert_eq!((leader.calls(), other.calls()), (vec![], vec![]));
            return output;
        }
        assert!(started_at.elapsed() >= SETTLE_TIME, "{args:?}: {output:?}");
    }
    panic!("{args:?} never notices the second cluster");
}

#[test]
fn two_clusters_behind_one_list_of_addresses_are_refused_by_every_command() {
    for name in ["attic", "home"] {
        for verb in [
            &["set", "k", "v"][..],
            &["get", "k"],
            &["list"],
            &["delete", "k"],
            &["wait", "--ready"],
            &["wait", "--healthy"],
            &["member", "list"],
            &["member", "remove", "pi3", "--yes"],
            &["leader", "transfer"],
            &["compact"],
            &["can-stop", "pi2"],
            &["cluster", "recover", "--accept-loss", "--yes", "home"],
        ] {
            let (stdout, stderr) = expect(run_with_two_clusters(name, verb), 2);
            assert!(stdout.is_empty(), "{verb:?}");
            for part in [
                "2 clusters are in sight",
                "\"home\" (abababab)",
                &format!("\"{name}\" (cdcdcdcd)"),
                "--cluster",
            ] {
                assert!(stderr.contains(part), "{verb:?}: {part}: {stderr}");
            }
        }

        let (stdout, _) = expect(run_with_two_clusters(name, &["status"]), 0);
        assert!(String::from_utf8(stdout).unwrap().contains("warning: 2 clusters are in sight"));

        // A user who says which cluster is meant is served; the name is enough only if it is unique.
        let (user, leader, other) = (User::new(&format!("two-{name}")), leader(), another_cluster(name));
        let both = format!("{},{}", leader.addr, other.addr);
        expect(user.run(&["--addr", &both, "--cluster", "cdcd", "set", "k", "v"]), 0);
        leader.assert_calls(&[]);
        other.assert_calls(&["set"]);

        let by_name = ["--cluster", "home", "set", "k", "v"];
        if name == "home" {
            expect(run_with_two_clusters(name, &by_name), 2);
        } else {
            expect(user.run(&[&["--addr", &both][..], &by_name].concat()), 0);
        }
    }
}

#[test]
fn a_member_whose_address_only_the_leader_knows_is_asked_too() {
    let (user, leader) = (User::new("hearsay"), leader());
    let follower = follower_of(&leader);
    let third = Fake::start();
    let mut known = leader.state.identity.lock().unwrap();
    known.members[2].addresses = vec![third.addr.clone()];
    let mut own = known.clone();
    drop(known);
    (own.node_id, own.name) = (PI3, "pi3".into());
    own.set_role(Role::Follower);
    *third.state.identity.lock().unwrap() = own;

    let status = object(user.run(&["--addr", &follower.addr, "-o", "json", "status"]).stdout);
    let members = status["members"].as_array().unwrap();
    let reachable: Vec<&Value> = members.iter().map(|member| &member["reachable"]).collect();
    assert_eq!(reachable, [true; 3], "{status:#}");
}

#[test]
fn compact_needs_a_formed_cluster() {
    let (user, blank) = (User::new("blank"), Fake::start());
    blank.state.identity.lock().unwrap().cluster_id = Vec::new().into();
    let compact = |timeout: &str| user.run(&["--addr", &blank.addr, "--timeout", timeout, "compact"]);
    expect(run_until_it_says("no cluster is formed", Duration::from_secs(2), compact), 3);
    assert_eq!(blank.calls(), [""; 0]);
}

#[test]
fn every_node_that_answers_cuts_its_log() {
    let (user, leader) = (User::new("compact"), leader());
    let follower = follower_of(&leader);

    let (stdout, stderr) = expect(user.run(&["--addr", &leader.addr, "compact"]), 0);
    assert!(stdout.is_empty(), "stdout is for data");
    for part in [
        "pi1: freed 900 entries, the log starts after 1000",
        "pi2: freed 900",
        "not asked, because it does not answer: pi3",
    ] {
        assert!(stderr.contains(part), "{part}: {stderr}");
    }

    expect(user.run(&["--addr", &leader.addr, "compact", "--node", "pi2"]), 0);
    assert_eq!((leader.calls().len(), follower.calls().len()), (1, 2));

    follower.order([not_executed(Reason::Stopping)]);
    let (stdout, stderr) = expect(user.run(&["--addr", &leader.addr, "-o", "json", "compact"]), 3);
    let lines: Vec<Value> =
        String::from_utf8(stdout).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let freed: Vec<Option<u64>> = lines.iter().map(|line| line["freed_entries"].as_u64()).collect();
    assert!(lines.len() == 2 && freed.contains(&Some(900)) && freed.contains(&None), "{lines:?}");
    assert!(stderr.contains("REASON_STOPPING"), "{stderr}");
}

#[test]
fn boards_that_cannot_verify_their_images_are_named() {
    let (user, leader) = (User::new("scrub"), leader());
    let _follower = follower_of(&leader);
    // The fake nodes lack the call.
    let (stdout, stderr) = expect(user.run(&["--addr", &leader.addr, "scrub"]), 5);
    assert!(stdout.is_empty(), "stdout is for data");
    for part in ["pi1: ", "pi2: ", "not implemented", "pi3: not asked: "] {
        assert!(stderr.contains(part), "{part}: {stderr}");
    }
}

#[test]
fn a_node_may_be_stopped_only_while_all_others_are_well() {
    let (user, leader) = (User::new("canstop"), leader());
    let follower = follower_of(&leader);

    let (stdout, stderr) = expect(user.run(&["--addr", &leader.addr, "can-stop", "pi2"]), 10);
    assert!(
        stdout.is_empty() && stderr.contains("pi2 must not be stopped now:\n  pi3 does not answer"),
        "{stderr}"
    );
    expect(user.run(&["--addr", &leader.addr, "can-stop", "pi3"]), 0);

    let (stdout, _) = expect(user.run(&["--addr", &leader.addr, "-o", "json", "can-stop", "nosuch"]), 10);
    let printed = object(stdout);
    assert!(
        printed["can_stop"] == false
            && printed["why"][0].as_str().unwrap().contains("no node is called \"nosuch\""),
        "{printed}"
    );

    let (stdout, _) = expect(user.run(&["--addr", &follower.addr, "-o", "json", "can-stop", "pi1"]), 10);
    let printed = object(stdout);
    let id = leader.state.identity.lock().unwrap().node_id;
    let expected = json!({"can_stop": false, "why": ["pi3 does not \
                                                      answer"], "node_id": format!("{id:016x}"), "name": "pi1"});
    assert_eq!(printed, expected);
}

#[test]
fn status_reports_changes_and_faults() {
    let (user, leader) = (User::new("status"), leader());
    let follower = follower_of(&leader);
    leader.state.polls_to_catch_up.store(1_000, Ordering::Relaxed);
    {
        let mut identity = leader.state.identity.lock().unwrap();
        let learner = member(NEW, "pi4", MemberKind::Learner, "");
        identity.members.push(Member {
            intent: LearnerIntent::Replace.into(),
            replaces: PI3,
            lag: Some(7),
            ..learner
        });
        identity.membership_change = "pi4 replaces pi3".into();
        identity.alarm = "its state differs at index 1024".into();
        identity.blobs_lost = vec![proto::v1::LostBlob {
            hash: vec![0xcd; 32].into(),
            keys: vec![(&b"cam/1"[..]).into(), (&b"\xff"[..]).into()],
        }];
        identity.parts_lost = vec![proto::v1::LostPart {
            hash: vec![0xcd; 32].into(),
            upload: 17,
            key: (&b"cam/film"[..]).into(),
        }];
        follower.state.identity.lock().unwrap().suspect = "its log ends at 3".into();
    }

    let (stdout, _) = expect(user.run(&["--addr", &leader.addr, "status"]), 0);
    let text = String::from_utf8(stdout).unwrap();
    for part in [
        "pi2 is suspect: its log ends at 3",
        "pi1 raises an alarm: its state differs",
        "membership change in progress: pi4 replaces pi3",
        "pi4 replaces pi3 once it has caught up; pi4 catches up (7 entries to go)",
        "an intact copy of the file cdcdcdcd, stored under cam/1, \\xff, a part of the unfinished upload \
         17 of cam/film",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }

    let (stdout, _) = expect(user.run(&["--addr", &leader.addr, "-o", "json", "status"]), 0);
    let status = object(stdout);
    assert_eq!(
        status["blobs_lost"],
        json!([{
            "hash": "cd".repeat(32),
            "keys": [{"key": "cam/1"}, {"key_b64": "/w=="}],
            "uploads": [{"key": "cam/film", "upload": 17}],
        }])
    );
    assert_eq!(status["change"], "pi4 replaces pi3");

    let named = |name: &str| {
        status["members"].as_array().unwrap().iter().find(|member| member["name"] == name).unwrap().clone()
    };
    assert_eq!(
        (&named("pi4")["intent"], &named("pi4")["replaces"]),
        (&json!("replace"), &json!(format!("{PI3:016x}")))
    );
    assert_eq!(
        (&named("pi2")["suspect"], &named("pi1")["alarm"]),
        (&json!("its log ends at 3"), &json!("its state differs at index 1024"))
    );
}

#[test]
fn node_at_its_limit_of_connections_is_not_called_stopped() {
    // As a node at its limit does, this server closes each connection unread.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || listener.incoming().for_each(|socket| drop(socket.unwrap().peek(&mut [0]))));

    let output = User::new("closed-at-once").run(&["--addr", &address, "--timeout", "1s", "get", "key"]);
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("max_connections_per_address"), "{text}");
}
