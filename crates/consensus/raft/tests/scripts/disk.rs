//! Disks that are slow, hang, or never answer.

use raft::{Message, RoleName, Term};

use crate::member::{Member, accepted, append, heartbeat, held, id};

/// Returns a leader of three whose disk hangs while it writes entry 2, and its term.
fn stalled_leader() -> (Member, u64) {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.propose("x");
    (leader, term)
}

/// Lets time pass while both peers give the same answer to every heartbeat.
fn wait(leader: &mut Member, ticks: u64, answer: Message) {
    for _ in 0..ticks {
        leader.ticks(1);
        let term = leader.node.term().0;
        leader.hear(2, term, answer.clone());
        leader.hear(3, term, answer.clone());
    }
}

/// Like `wait`, but member 3 cannot be reached.
fn wait_with_one(leader: &mut Member, ticks: u64, answer: Message) {
    for _ in 0..ticks {
        leader.ticks(1);
        let term = leader.node.term().0;
        leader.hear(2, term, answer.clone());
    }
}

#[test]
fn heartbeats_keep_their_rhythm_while_no_sync_ever_completes() {
    let mut leader = Member::of(3);
    let term = leader.elect();

    let mut beats = Vec::new();
    for tick in 0..1_000u64 {
        leader.ticks(1);
        if leader.appends_to(3).iter().any(|append| append.entries.is_empty()) {
            beats.push(tick);
        }
        leader.hear(2, term, held(0, 0));
        leader.propose("more for the disk");
    }

    assert!(leader.node.is_leader());
    assert_eq!(beats.len(), 200);
    assert!(beats.windows(2).all(|pair| pair[1] - pair[0] == 5));
}

#[test]
fn a_follower_answers_heartbeats_while_its_entries_hang() {
    let mut member = Member::with(3, &[1], |_| {});
    member.hear(2, 1, append(id(1, 1), &[1], 1));
    for _ in 0..100 {
        member.ticks(5);
        member.take_sent();
        member.hear(2, 1, heartbeat(id(1, 2), 1));
        assert_eq!(member.take_sent().len(), 1);
    }
    assert_eq!(member.role(), RoleName::Follower);
}

#[test]
fn stalled_leader_steps_down() {
    let (mut leader, _) = stalled_leader();
    wait(&mut leader, 1_000, held(2, 1));
    assert!(leader.node.is_leader(), "when every disk hangs, another leader would be no better");
    wait(&mut leader, 1, held(2, 2));
    leader.ticks(1);
    assert_eq!(leader.role(), RoleName::Follower);
}

/// Member 3 is up, but this leader cannot reach it. So nothing is committed without its own disk, and member
/// 2 would lead better.
#[test]
fn leader_needed_for_quorum_tolerates_a_longer_stall() {
    let (mut leader, _) = stalled_leader();
    wait_with_one(&mut leader, 1_000, accepted(2));
    assert!(leader.node.is_leader(), "member 3 may as well be off, and then nobody could lead at all");
    wait_with_one(&mut leader, 1, accepted(2));
    assert_eq!(leader.role(), RoleName::Follower);
}

/// Member 3 is down. Each sync takes 1.1 s on both remaining SD cards, and each write waits for the previous
/// sync.
#[test]
fn a_leader_whose_card_is_as_slow_as_the_others_stays() {
    let (mut leader, _) = stalled_leader();
    for last in 3..20 {
        let syncing = leader.writing[0].0;
        leader.propose("and another one");
        // The other card ends each sync a little earlier.
        wait_with_one(&mut leader, 100, held(last, last - 2));
        wait_with_one(&mut leader, 10, held(last, last - 1));
        leader.sync_only(syncing);
        assert!(leader.node.is_leader(), "deposed when entry {last} was new");
        assert_eq!(leader.node.commit(), last - 1);
    }
}

/// All SD cards need 2.5 s for a sync, longer than `disk_stall_ticks`. This one began last.
#[test]
fn a_disk_is_given_as_long_again_as_the_others_needed() {
    let (mut leader, _) = stalled_leader();
    wait(&mut leader, 250, held(2, 1));
    wait(&mut leader, 440, accepted(2));
    assert!(
        leader.node.is_leader(),
        "the others had it after 250 ticks; 250 more and the stall timeout of 200 are not over"
    );
    wait(&mut leader, 20, accepted(2));
    assert_eq!(leader.role(), RoleName::Follower);
}

#[test]
fn a_short_hang_does_not_depose() {
    let (mut leader, _) = stalled_leader();
    wait(&mut leader, 200, accepted(2));
    assert!(leader.node.is_leader());
    leader.sync();
    wait(&mut leader, 1_000, accepted(2));
    assert!(leader.node.is_leader(), "and idle it never stalls");
}

#[test]
fn stalled_node_campaigns_only_after_a_sync() {
    let (mut leader, term) = stalled_leader();
    wait(&mut leader, 210, accepted(2));
    assert_eq!((leader.role(), leader.node.term()), (RoleName::Follower, Term(term)));

    leader.take_sent();
    leader.ticks(1_000);
    assert_eq!(leader.take_sent(), []);

    leader.sync();
    leader.ticks(31);
    assert_eq!(leader.role(), RoleName::PreCandidate);
}

#[test]
fn a_learner_ahead_of_the_leaders_disk_deposes_nobody() {
    let membership = raft::Membership {
        voters: [1, 2, 3].map(raft::NodeId).into(),
        learners: [(raft::NodeId(4), raft::Intent::Stay)].into(),
        ..raft::Membership::default()
    };
    let mut leader = Member::recover(membership, raft::HardState::default(), Vec::new(), |_| {});
    let term = leader.lead();
    leader.propose("x");

    for _ in 0..1_000 {
        leader.ticks(1);
        leader.hear(2, term, held(2, 1));
        leader.hear(4, term, accepted(2));
    }
    assert!(leader.node.is_leader());
}

#[test]
fn what_waits_for_a_hanging_disk_is_bounded() {
    let mut member = Member::of(3);
    for _ in 0..100_000 {
        member.hear(2, 1, heartbeat(id(0, 0), 0));
    }
    assert_eq!(member.take_sent(), []);

    member.sync();
    let answers = member.take_sent().len();
    assert!((1..=4_096).contains(&answers), "{answers}");

    member.hear(2, 1, heartbeat(id(0, 0), 0));
    assert_eq!(member.take_sent().len(), 1, "and the next question is answered as ever");
}
