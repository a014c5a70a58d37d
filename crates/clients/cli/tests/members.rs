//! Membership commands: which node is meant, what is sent to which node, and how long the client waits.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::common::cluster::{NEW, PI2, PI3, follower_of, leader};
use crate::common::fake::{Fake, Order, member, not_executed, refusal};
use crate::common::timing::run_until_it_says;
use crate::common::{User, expect, object, without_addr};
use proto::v1::change_member_request::Change;
use proto::v1::{
    AddMember, LearnerIntent, Member, MemberKind, Outcome, Pending, PromoteMember, Reason, RemoveMember,
    ReplaceMember,
};
use serde_json::json;

/// Returns the membership changes that the node has accepted.
fn changes(fake: &Fake) -> Vec<Change> {
    fake.state.changes.lock().unwrap().clone()
}

fn edit_members(fake: &Fake, change: impl FnOnce(&mut Vec<Member>)) {
    change(&mut fake.state.identity.lock().unwrap().members);
}

/// Returns the change that the client sends to add the pending board.
fn add_pi4(as_voter: bool) -> Change {
    Change::Add(AddMember { node_id: NEW, as_voter, address: "10.0.0.4:50051".into() })
}

#[test]
fn a_pending_board_is_added_and_waited_for_until_it_votes() {
    let (user, leader) = (User::new("add"), leader());
    leader.state.polls_to_catch_up.store(3, Ordering::Relaxed);
    let (stdout, stderr) = expect(user.run(&["--addr", &leader.addr, "member", "add", "pi4"]), 0);
    assert!(stdout.is_empty() && stderr.ends_with("pi4 is a voter\n"), "{stderr}");
    assert_eq!(changes(&leader), [add_pi4(true)]);
    assert_eq!(leader.state.polls_to_catch_up.load(Ordering::Relaxed), 0);

    // Scripts may repeat the command.
    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "member", "add", "4444"]), 0);
    assert_eq!(stderr, "pi4 is a voter already\n");
    assert_eq!(changes(&leader).len(), 1);
}

#[test]
fn a_change_follows_the_leader() {
    let (user, leader) = (User::new("follow"), leader());
    let follower = follower_of(&leader);
    expect(user.run(&["--addr", &follower.addr, "member", "add", "4444"]), 0);
    assert_eq!((follower.calls(), changes(&follower).len()), (vec!["change_member"], 0));
    assert_eq!((leader.calls(), changes(&leader)), (vec!["change_member"], vec![add_pi4(true)]));
}

#[test]
fn a_learner_is_added_at_once_and_promoted_later() {
    let (user, leader) = (User::new("learner"), leader());
    let run = |args: &[&str]| {
        object(expect(user.run(&[&["--addr", &leader.addr, "-o", "json", "member"], args].concat()), 0).0)
    };
    let id = format!("{NEW:016x}");
    let change_json = |change: &str, result: &str| json!({"change": change, "result": result, "node_id": id, "name": "pi4"});

    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "member", "promote", "pi4"]), 5);
    assert!(
        stderr.contains("pi4 is not a member yet") && stderr.contains("rusty-kv member add pi4"),
        "{stderr}"
    );

    assert_eq!(run(&["add", "pi4", "--learner"]), change_json("add", "done"));
    assert_eq!(run(&["add", "pi4", "--learner"]), change_json("add", "unchanged"));
    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "member", "add", "pi4", "--learner"]), 0);
    assert_eq!(stderr, "pi4 is a learner already\n");

    assert_eq!(run(&["promote", "pi4"]), change_json("promote", "done"));
    assert_eq!(run(&["promote", "pi4"]), change_json("promote", "unchanged"));
    assert_eq!(changes(&leader), [add_pi4(false), Change::Promote(PromoteMember { node_id: NEW })]);
}

#[test]
fn adding_a_learner_that_stays_promotes_it_and_one_on_its_way_is_waited_for() {
    let (user, leader) = (User::new("stays"), leader());
    edit_members(&leader, |members| {
        members.push(Member {
            intent: LearnerIntent::Stay.into(),
            ..member(NEW, "pi4", MemberKind::Learner, "")
        });
    });

    expect(user.run(&["--addr", &leader.addr, "member", "add", "4444", "--no-wait"]), 0);
    expect(user.run(&["--addr", &leader.addr, "member", "add", "4444"]), 0);
    assert_eq!(changes(&leader), [Change::Promote(PromoteMember { node_id: NEW })]);
}

#[test]
fn no_wait_reports_next_step() {
    let (user, leader) = (User::new("nowait"), leader());
    let (stdout, _) =
        expect(user.run(&["--addr", &leader.addr, "-o", "json", "member", "add", "pi4", "--no-wait"]), 0);
    assert_eq!(object(stdout)["result"], "under_way");

    let (stdout, _) = expect(user.run(&["--addr", &leader.addr, "-o", "json", "member", "list"]), 0);
    let list = object(stdout);
    assert_eq!(list["members"].as_array().unwrap().len(), 4);
    let shown = list["members"].as_array().unwrap().iter().find(|member| member["name"] == "pi4").unwrap();
    assert_eq!(
        (&shown["kind"], &shown["intent"], &shown["lag"]),
        (&json!("learner"), &json!("promote"), &json!(120))
    );
}

#[test]
fn a_membership_change_continues_after_the_timeout() {
    let (user, leader) = (User::new("deadline"), leader());
    leader.state.polls_to_catch_up.store(1_000_000, Ordering::Relaxed);
    let output = run_until_it_says("pi4 catches up (120 entries to go)", Duration::from_secs(2), |timeout| {
        user.run(&["--addr", &leader.addr, "--timeout", timeout, "member", "add", "pi4"])
    });

    let (_, stderr) = expect(output, 4);
    assert!(stderr.contains("the change continues"), "{stderr}");
    assert_eq!(changes(&leader).len(), 1);
}

#[test]
fn a_lost_answer_is_made_up_for_by_looking() {
    let (user, leader) = (User::new("lost"), leader());
    leader.order([Order::LoseAnswer]);
    expect(user.run(&["--addr", &leader.addr, "member", "add", "pi4"]), 0);
    assert_eq!(changes(&leader).len(), 1, "nothing was sent twice");

    leader.order([Order::LoseAnswer]);
    let (_, stderr) =
        expect(user.run(&["--addr", &leader.addr, "member", "remove", "pi4", "--no-wait", "--yes"]), 4);
    assert!(stderr.contains("outcome is unknown") && stderr.contains("member list"), "{stderr}");
}

#[test]
fn a_change_that_never_reached_the_leader_is_asked_for_again() {
    let (user, leader) = (User::new("died"), leader());
    let broken = || Order::Answer(tonic::Status::unavailable("the connection broke"));
    leader.order([broken()]);
    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "member", "remove", "pi3", "--yes"]), 0);
    assert!(stderr.ends_with("pi3 is not a member\n"), "{stderr}");
    assert_eq!(changes(&leader), [Change::Remove(RemoveMember { node_id: PI3 })]);

    // A refusal of the second request says nothing about the first.
    leader.order([broken(), Order::Answer(refusal(Outcome::Rejected, Reason::WouldLoseQuorum, ""))]);
    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "member", "remove", "pi2", "--yes"]), 4);
    assert!(stderr.contains("outcome is unknown"), "{stderr}");
}

#[test]
fn refusals_end_as_the_node_means_them() {
    let (user, leader) = (User::new("refused"), leader());
    let add = ["--addr", &leader.addr, "--timeout", "60s", "member", "add", "pi4"];
    for (reason, hint) in
        [(Reason::Removed, "empty data directory"), (Reason::WouldLoseQuorum, "replace them one by one")]
    {
        leader.order([Order::Answer(refusal(Outcome::Rejected, reason, ""))]);
        let (_, stderr) = expect(user.run(&add), 5);
        assert!(stderr.contains(reason.as_str_name()) && stderr.contains(hint), "{stderr}");
    }

    let began = Instant::now();
    leader.order((0..1_000).map(|_| not_executed(Reason::Busy)));
    let (_, stderr) = expect(user.run(&add), 3);
    assert!(stderr.contains("REASON_BUSY") && stderr.contains("member list"), "{stderr}");
    assert!(began.elapsed() < Duration::from_secs(50), "it waited for the deadline");
}

#[test]
fn temporarily_refused_change_is_retried() {
    let (user, leader) = (User::new("again"), leader());
    leader.order([Reason::Busy, Reason::NoLeader, Reason::Busy].map(not_executed));
    expect(user.run(&["--addr", &leader.addr, "member", "add", "pi4"]), 0);
    assert_eq!((leader.calls().len(), changes(&leader).len()), (4, 1));
}

#[test]
fn who_is_meant_must_be_clear() {
    let (user, leader) = (User::new("meant"), leader());
    leader.state.identity.lock().unwrap().pending[0].name = "pi2".into();
    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "member", "add", "pi2"]), 2);
    assert!(
        stderr.contains("\"pi2\" may be any of pi2 (44440000, pending), pi2 (22220000, voter)"),
        "{stderr}"
    );

    for (verb, code) in [
        (&["member", "add", "pi9"][..], 1),
        (&["member", "promote", "pi9"], 1),
        (&["member", "replace", "pi9", "4444"], 1),
        (&["member", "remove", "pi9", "--yes"], 1),
        (&["can-stop", "pi9"], 10),
    ] {
        let (_, stderr) = expect(user.run(&[&["--addr", &leader.addr], verb].concat()), code);
        assert!(
            stderr.contains("called \"pi9\"; there are: ") && stderr.contains("pi3 (33330000, voter)"),
            "{verb:?}: {stderr}"
        );
    }
    assert_eq!(changes(&leader), []);
}

#[test]
fn wiped_board_replaces_itself_by_name() {
    let (user, leader) = (User::new("replace"), leader());
    leader.state.identity.lock().unwrap().pending[0].name = "pi2".into();
    let replace = |old: &str, new: &str, code| {
        expect(user.run(&["--addr", &leader.addr, "member", "replace", old, new]), code).1
    };

    let stderr = replace("pi2", "pi2", 0);
    assert!(stderr.contains("is the replacement for pi2"), "{stderr}");
    let address = "10.0.0.4:50051".to_string();
    assert_eq!(changes(&leader), [Change::Replace(ReplaceMember { old_id: PI2, new_id: NEW, address })]);

    leader.state.identity.lock().unwrap().pending.clear();
    // Scripts may repeat the command if they give the full id.
    assert!(
        replace(&format!("{PI2:016x}"), "4444", 0)
            .contains("is a voter, and 2222000000000000 is not already")
    );
    assert!(replace("2222", "4444", 1).contains("no node is called \"2222\""));
    assert!(replace("pi3", "4444", 5).contains("is a voter itself"));
    assert_eq!(changes(&leader).len(), 1);
}

#[test]
fn only_voters_can_be_replaced() {
    let (user, leader) = (User::new("replace-learner"), leader());
    edit_members(&leader, |members| members[2] = member(PI3, "pi3", MemberKind::Learner, ""));
    for new in ["pi2", "pi4"] {
        let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "member", "replace", "pi3", new]), 5);
        assert!(stderr.contains("pi3 is a learner"), "{stderr}");
    }
    assert_eq!(changes(&leader), []);
}

#[test]
fn removed_board_must_be_wiped() {
    let (user, leader) = (User::new("ghost"), leader());
    let ghost = Pending {
        node_id: PI3 + 1,
        name: "pi4".into(),
        removed: true,
        why: "was removed".into(),
        ..Pending::default()
    };
    leader.state.identity.lock().unwrap().pending.push(ghost);

    let (stdout, _) = expect(user.run(&["--addr", &leader.addr, "member", "list"]), 0);
    let text = String::from_utf8(stdout).unwrap();
    assert!(text.contains("outside: pi4 (3333000000000001) at : was removed\npending"), "{text}");
    assert_eq!(text.matches("member add").count(), 1, "{text}");
    let status = String::from_utf8(user.run(&["--addr", &leader.addr, "status"]).stdout).unwrap();
    assert!(status.contains("outside: pi4 (33330000) at : was removed\npending"), "{status}");

    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "member", "add", "3333000000000001"]), 5);
    assert!(
        stderr.contains("was removed from this cluster") && stderr.contains("wipe its board"),
        "{stderr}"
    );
    expect(user.run(&["--addr", &leader.addr, "member", "add", "pi4", "--no-wait"]), 0);
    assert_eq!(changes(&leader), [add_pi4(true)]);
}

#[test]
fn suggests_replacing_a_dead_voter() {
    let (user, leader) = (User::new("successor"), leader());
    let list = |lines: &[&str]| {
        let (stdout, _) = expect(user.run(&["--addr", &leader.addr, "member", "list"]), 0);
        let text = without_addr(&String::from_utf8(stdout).unwrap());
        let typed: Vec<&str> =
            text.lines().filter(|line| line.contains("rusty-kv member")).map(str::trim).collect();
        assert_eq!(typed, lines, "{text}");
    };

    list(&["rusty-kv member add 44440000"]);

    edit_members(&leader, |members| members[1].last_contact_ms = Some(60_000));
    list(&[
        "to replace pi2: rusty-kv member replace 22220000 44440000",
        "or, to add a voter once pi2 is back: rusty-kv member add 44440000",
    ]);

    leader.state.identity.lock().unwrap().pending[0].earlier_id = PI3;
    list(&["rusty-kv member replace 33330000 44440000"]);

    // The pending board has the name of the old one.
    let mut identity = leader.state.identity.lock().unwrap();
    (identity.pending[0].earlier_id, identity.pending[0].name) = (0, "pi2".into());
    drop(identity);
    list(&["rusty-kv member replace 22220000 44440000"]);
}

#[test]
fn an_unknown_name_is_answered_with_all_nodes() {
    let (user, leader) = (User::new("unknown"), leader());
    for names in [["pi9", "pi4"], ["pi2", "pi9"]] {
        let (_, stderr) =
            expect(user.run(&[&["--addr", &leader.addr, "member", "replace"][..], &names].concat()), 1);
        assert!(
            stderr.contains("pi4 (44440000, pending)") && stderr.contains("pi3 (33330000, voter)"),
            "{stderr}"
        );
    }
}

#[test]
fn a_learner_that_died_before_it_was_heard_is_called_by_its_id() {
    let (user, leader) = (User::new("nameless"), leader());
    edit_members(&leader, |members| {
        let learner = Member {
            intent: LearnerIntent::Promote.into(),
            last_contact_ms: None,
            ..member(NEW, "", MemberKind::Learner, "")
        };
        members.push(learner);
    });
    leader.state.polls_to_catch_up.store(1_000, Ordering::Relaxed);

    // The learner's name is known only as long as it is still listed as pending.
    let (stdout, _) = expect(user.run(&["--addr", &leader.addr, "status"]), 0);
    assert!(String::from_utf8(stdout).unwrap().contains("\npi4 becomes a voter"));

    leader.state.identity.lock().unwrap().pending.clear();
    for verb in ["status", "list"] {
        let args: &[&str] = if verb == "list" { &["member", "list"] } else { &["status"] };
        let (stdout, _) = expect(user.run(&[&["--addr", &leader.addr][..], args].concat()), 0);
        let text = String::from_utf8(stdout).unwrap();
        assert!(
            text.contains("\n44440000  44440000 ") && text.contains("\n44440000 becomes a voter"),
            "{text}"
        );
    }

    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "member", "remove", "4444"]), 0);
    assert!(stderr.contains("44440000 is not a member"), "{stderr}");
}

#[test]
fn a_removal_that_weakens_the_cluster_wants_to_be_meant() {
    let (user, leader) = (User::new("remove"), leader());
    let remove = |args: &[&str], code| {
        expect(user.run(&[&["--addr", &leader.addr, "member", "remove"], args].concat()), code).1
    };

    let stderr = remove(&["pi3"], 2);
    assert!(
        stderr.contains("pi3 is one of 3 voters, and the 2 left can lose 0") && stderr.contains("--yes"),
        "{stderr}"
    );
    assert_eq!(changes(&leader), []);

    assert!(remove(&["pi3", "--yes"], 0).contains("pi3 is not a member"));
    assert!(remove(&["pi3"], 1).contains("no node is called \"pi3\"; there are: pi1"));
    assert!(remove(&[""], 1).contains("no node is called \"\""));
    assert!(
        remove(&[&format!("{PI3:016x}")], 0)
            .contains("3333000000000000 is already removed; the members are pi1")
    );

    remove(&["2222", "--yes"], 0);
    let stderr = remove(&["pi1", "--yes"], 5);
    assert!(stderr.contains("pi1 is the only voter") && stderr.contains("add another voter"), "{stderr}");
    assert_eq!(changes(&leader), [PI3, PI2].map(|node_id| Change::Remove(RemoveMember { node_id })));
}

#[test]
fn a_learner_and_one_of_four_voters_are_removed_without_a_question() {
    let (user, leader) = (User::new("spare"), leader());
    edit_members(&leader, |members| members.push(member(NEW, "pi4", MemberKind::Voter, "")));
    expect(user.run(&["--addr", &leader.addr, "member", "remove", "pi4"]), 0);

    edit_members(&leader, |members| {
        members.push(Member {
            intent: LearnerIntent::Stay.into(),
            ..member(NEW, "pi4", MemberKind::Learner, "")
        });
    });
    expect(user.run(&["--addr", &leader.addr, "member", "remove", "pi4"]), 0);
    assert_eq!(changes(&leader).len(), 2);
}

#[test]
fn the_lead_is_handed_over_and_the_new_leader_is_waited_for() {
    let (user, leader) = (User::new("transfer"), leader());
    let follower = follower_of(&leader);
    *leader.state.successor.lock().unwrap() = Some(follower.state.clone());

    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "leader", "transfer", "pi1"]), 0);
    assert_eq!(stderr, "pi1 leads already\n");
    assert_eq!(leader.calls(), [""; 0]);

    let (_, stderr) = expect(user.run(&["--addr", &follower.addr, "leader", "transfer", "2222"]), 0);
    assert_eq!(stderr, "pi2 leads now\n");
    assert_eq!((follower.calls().len(), leader.calls().len()), (1, 1));
}

#[test]
fn transfer_without_a_target_succeeds_even_if_its_answer_is_lost() {
    for orders in [vec![], vec![Order::LoseAnswer]] {
        let (user, leader) = (User::new("best"), leader());
        let follower = follower_of(&leader);
        *leader.state.successor.lock().unwrap() = Some(follower.state.clone());
        leader.order(orders);

        let (stdout, _) = expect(user.run(&["--addr", &leader.addr, "-o", "json", "leader", "transfer"]), 0);
        assert_eq!(
            object(stdout),
            json!({"result": "done", "node_id": format!("{PI2:016x}"), "name": "pi2"})
        );
        leader.assert_calls(&["transfer_leader"]);
    }
}

#[test]
fn transfer_times_out() {
    let (user, leader) = (User::new("keeps"), leader());
    let _follower = follower_of(&leader);
    let transfer = |timeout: &str| {
        user.run(&["--addr", &leader.addr, "--timeout", timeout, "leader", "transfer", "pi3"])
    };
    leader.order((0..1_000).map(|_| not_executed(Reason::NotCaughtUp)));

    // If the deadline falls within an attempt rather than a pause, the outcome is rightly unknown.
    let output = run_until_it_says("once it has caught up", Duration::from_secs(1), transfer);
    let (_, stderr) = expect(output, 3);
    assert!(stderr.contains("REASON_NOT_CAUGHT_UP"), "{stderr}");

    edit_members(&leader, |members| members[2] = member(PI3, "pi3", MemberKind::Learner, ""));
    let (_, stderr) = expect(transfer("60s"), 5);
    assert!(stderr.contains("pi3 is a learner and cannot lead"), "{stderr}");
}

#[test]
fn transfer_to_a_dead_voter_reports_that_no_leader_is_elected() {
    let output = run_until_it_says("no leader is elected", Duration::from_secs(2), |timeout| {
        let (user, leader) = (User::new("nobody-leads"), leader());
        let _follower = follower_of(&leader);
        user.run(&["--addr", &leader.addr, "--timeout", timeout, "leader", "transfer", "pi3"])
    });
    expect(output, 3);
}

#[test]
fn transfer_needs_another_voter() {
    let (user, leader) = (User::new("alone"), leader());
    edit_members(&leader, |members| members.truncate(1));
    edit_members(&leader, |members| members.push(member(PI3, "pi3", MemberKind::Learner, "")));
    let (_, stderr) = expect(user.run(&["--addr", &leader.addr, "leader", "transfer"]), 3);
    assert!(stderr.contains("there is no other voter"), "{stderr}");
    assert_eq!(leader.calls(), [""; 0], "nobody is asked for what cannot be");
}
