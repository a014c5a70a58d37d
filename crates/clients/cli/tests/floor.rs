//! Nodes below the floor of feature levels get no requests, but surveys still show them.

use rules::floor::{UPGRADE_STEP, too_old};

use crate::common::cluster::{PI2, follower_of, leader};
use crate::common::fake::Fake;
use crate::common::{User, expect, nowhere, object};

/// Makes `node` report itself as one of 0.5.0.
fn make_old(node: &Fake) {
    let mut identity = node.state.identity.lock().unwrap();
    identity.version = "0.5.0".into();
    identity.feature_level = 9;
    let node_id = identity.node_id;
    identity.members.iter_mut().find(|member| member.node_id == node_id).unwrap().feature_level = Some(9);
}

/// Starts pi1 and pi2 of a cluster of 0.5.0, whose pi3 is off.
fn old_cluster() -> (Fake, Fake) {
    let leader = leader();
    leader.state.identity.lock().unwrap().members[2].addresses = vec![nowhere()];
    make_old(&leader);
    let follower = follower_of(&leader);
    make_old(&follower);
    (leader, follower)
}

#[test]
fn old_cluster_is_refused_without_waiting() {
    let user = User::new("floor-refused");
    let (leader, follower) = old_cluster();

    for command in [&["set", "k", "v"][..], &["get", "k"], &["bucket", "list"], &["watch", "k"]] {
        // The test would hang if the client tried until its timeout.
        let (_, stderr) =
            expect(user.run(&[&["--addr", &leader.addr, "--timeout", "1h"], command].concat()), 3);
        assert!(["pi1", "pi2"].iter().any(|name| stderr.contains(&too_old(name, "0.5.0"))), "{stderr}");
        assert!(stderr.contains(UPGRADE_STEP), "{stderr}");
    }
    assert_eq!([leader.calls(), follower.calls()].concat(), [""; 0]);
}

#[test]
fn old_board_is_passed_over() {
    let (user, leader) = (User::new("floor-passed"), leader());
    let follower = follower_of(&leader);
    make_old(&follower);
    leader.insert(b"k", b"v");

    assert_eq!(expect(user.run(&["--addr", &follower.addr, "get", "k"]), 0).0, b"v");
    assert_eq!(follower.calls(), [""; 0]);
}

#[test]
fn silent_boards_are_not_taken_for_old_ones() {
    let (user, mut leader) = (User::new("floor-silent"), leader());
    let follower = follower_of(&leader);
    make_old(&follower);
    leader.kill();

    let (_, stderr) = expect(user.run(&["--addr", &follower.addr, "--timeout", "2s", "get", "k"]), 3);
    assert!(stderr.contains(&too_old("pi2", "0.5.0")) && !stderr.contains(UPGRADE_STEP), "{stderr}");
}

#[test]
fn new_node_is_used_before_its_cluster_reaches_the_floor() {
    let (user, leader) = (User::new("floor-new"), leader());
    leader.state.identity.lock().unwrap().feature_level = 0;
    expect(user.run(&["--addr", &leader.addr, "set", "k", "v"]), 0);
}

#[test]
fn status_names_the_old_board_and_blames_no_network() {
    let (user, leader) = (User::new("floor-status"), leader());
    let follower = follower_of(&leader);
    make_old(&follower);
    {
        let mut identity = leader.state.identity.lock().unwrap();
        identity.members.iter_mut().find(|member| member.node_id == PI2).unwrap().last_contact_ms = None;
    }

    let (stdout, _) = expect(user.run(&["--addr", &leader.addr, "status", "--check"]), 10);
    let report = String::from_utf8(stdout).unwrap();
    assert!(report.contains(&too_old("pi2", "0.5.0")) && !report.contains("not heard"), "{report}");
}

#[test]
fn old_cluster_must_not_be_upgraded_board_by_board() {
    let user = User::new("floor-can-stop");
    let (leader, _follower) = old_cluster();

    let (stdout, _) = expect(user.run(&["--addr", &leader.addr, "-o", "json", "can-stop", "pi2"]), 10);
    let printed = object(stdout);
    assert_eq!(printed["why"][0], "pi3 does not answer");
    assert!(printed["why"][1].as_str().unwrap().ends_with(UPGRADE_STEP), "{printed}");
}

#[test]
fn follower_that_waits_for_the_floor_is_passed_over() {
    let (user, leader) = (User::new("floor-waits"), leader());
    let follower = follower_of(&leader);
    {
        let mut identity = follower.state.identity.lock().unwrap();
        identity.feature_level = 9;
        identity.waits_for = "feature level 12".into();
    }
    leader.insert(b"k", b"v");

    assert_eq!(expect(user.run(&["--addr", &follower.addr, "get", "k"]), 0).0, b"v");
    assert_eq!(follower.calls(), [""; 0]);
}

#[test]
fn old_board_cannot_lead() {
    let (user, leader) = (User::new("floor-lead"), leader());
    let follower = follower_of(&leader);
    make_old(&follower);

    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "leader", "transfer", "pi2"]), 5);
    assert!(stderr.contains(&too_old("pi2", "0.5.0")), "{stderr}");
}
