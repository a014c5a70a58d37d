//! Which members count, and how the membership changes during normal operation.

use raft::{Change, DiskSpace, HardState, Intent, Membership, Message, NodeId, Refusal, RoleName, Term};

use crate::member::{
    Member, accepted, append, append_membership, entry, granted, heartbeat, held, id, log, report, voters,
};

/// The answer of a peer that has the log up to `index` on its disk, and all blobs up to `complete_through`.
fn complete_to(index: u64, complete_through: u64) -> Message {
    Message::Accepted {
        matched: index,
        durable: index,
        round: 0,
        report: raft::Report { complete_through, ..report(DiskSpace::Enough, index) },
    }
}

fn joint(new: &[u64], old: &[u64]) -> Membership {
    Membership { outgoing: voters(old).voters, ..voters(new) }
}

fn learner(id: u64, intent: Intent) -> Change {
    Change::AddLearner(NodeId(id), intent)
}

/// Returns a leader of three with a fast disk, and its term. Member 4 is a learner; that change is committed.
fn with_learner(intent: Intent) -> (Member, u64) {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.change(learner(4, intent));
    leader.sync();
    leader.all_hold(&[2, 3]);
    leader.take_sent();
    (leader, term)
}

/// Like `with_learner`, at the moment when 4 replaces 3 and both the old and the new voters count. Also
/// returns the index of the joint entry, which no peer has yet.
fn in_joint_phase() -> (Member, u64, u64) {
    let (mut leader, term) = with_learner(Intent::Replace(NodeId(3)));
    leader.all_hold(&[4]);
    assert_eq!(*leader.node.membership(), joint(&[1, 2, 4], &[1, 2, 3]));
    leader.take_sent();
    let at = leader.last();
    (leader, term, at)
}

#[test]
fn learner_is_promoted_once_it_has_log_and_blobs() {
    let (mut leader, term) = with_learner(Intent::Promote);
    let last = leader.last();
    leader.hear(4, term, held(last, 0));
    assert!(!leader.node.membership().is_joint(), "what it has not on its disk is not caught up");
    leader.hear(4, term, complete_to(last, 0));
    assert!(!leader.node.membership().is_joint(), "blobs are missing");
    leader.hear(4, term, complete_to(last, last));
    assert_eq!(*leader.node.membership(), joint(&[1, 2, 3, 4], &[1, 2, 3]));
}

/// The SD card of member 4 needs half a second for a sync. During continuous writes it always lags by that
/// much, and never by more.
#[test]
fn slow_learner_is_promoted_under_load() {
    const LAG_ENTRIES: u64 = 10;
    let (mut leader, term) = with_learner(Intent::Promote);
    let first = leader.last();

    // A new leader would promote any learner that has its no-op, so member 4 is silent for the first 100
    // entries.
    for _ in 0..1_000 {
        let last = leader.propose("w");
        leader.sync();
        for _ in 0..5 {
            leader.ticks(1);
            leader.hear(2, term, accepted(last));
            leader.hear(3, term, accepted(last));
        }
        leader.take_sent();
        if last > first + 100 {
            leader.hear(4, term, held(last, last - LAG_ENTRIES));
        }
        if leader.node.membership().is_joint() {
            return;
        }
    }
    panic!("still a learner");
}

/// Member 3 is down. With 4 as another voter, 1 and 2 would no longer be a majority if 4 died at once.
#[test]
fn promotion_waits_while_quorum_would_need_the_newcomer() {
    let (mut leader, _) = with_learner(Intent::Promote);
    let run_with_peers = |leader: &mut Member, peers: &[u64]| {
        for _ in 0..1_000 {
            leader.ticks(1);
            leader.all_hold(peers);
            leader.sync();
        }
    };

    run_with_peers(&mut leader, &[2]);
    run_with_peers(&mut leader, &[2, 4]);
    assert_eq!(leader.node.membership().voters, voters(&[1, 2, 3]).voters);

    run_with_peers(&mut leader, &[2, 3, 4]);
    assert_eq!(*leader.node.membership(), voters(&[1, 2, 3, 4]), "all are up");
}

#[test]
fn newcomer_replaces_an_offline_voter() {
    let (mut leader, term) = with_learner(Intent::Replace(NodeId(3)));
    for _ in 0..100 {
        leader.ticks(1);
        leader.hear(2, term, accepted(leader.last()));
    }
    leader.all_hold(&[4]);
    assert_eq!(*leader.node.membership(), joint(&[1, 2, 4], &[1, 2, 3]));
}

#[test]
fn second_voter_is_promoted_without_waiting() {
    let mut alone = Member::of(1);
    alone.elect();
    alone.sync();
    alone.change(learner(2, Intent::Promote));
    alone.sync();
    alone.all_hold(&[2]);
    assert_eq!(*alone.node.membership(), joint(&[1, 2], &[1]));
}

/// The next leader makes the change. Otherwise there would be no leader for an election timeout.
#[test]
fn a_leader_that_is_replaced_hands_over_first() {
    let (mut leader, term) = with_learner(Intent::Replace(NodeId(1)));
    let last = leader.propose("in flight");
    leader.hear(4, term, accepted(last));
    leader.hear(3, term, held(last, last - 1));
    assert!(!leader.node.membership().is_joint());
    assert!(matches!(leader.node.propose(b"x"[..].into()), Err(Refusal::NotLeader(Some(NodeId(2 | 3))))));

    leader.take_sent();
    leader.all_hold(&[2, 3]);
    assert!(
        leader
            .take_sent()
            .iter()
            .any(|(to, _, message)| *message == Message::TimeoutNow && [2, 3].contains(to))
    );
    assert!(leader.node.is_leader(), "it leads on until somebody else stands");
}

#[test]
fn a_leader_whom_nobody_succeeds_replaces_itself() {
    let (mut leader, _) = with_learner(Intent::Replace(NodeId(1)));
    for _ in 0..30 {
        leader.all_hold(&[2, 3, 4]);
        assert!(!leader.node.membership().is_joint());
        leader.ticks(1);
    }
    assert_eq!(*leader.node.membership(), joint(&[2, 3, 4], &[1, 2, 3]));
}

#[test]
fn a_learner_that_is_to_stay_one_stays() {
    let (mut leader, _) = with_learner(Intent::Stay);
    leader.all_hold(&[2, 3, 4]);
    assert!(!leader.node.is_changing());
    leader.change(Change::Promote(NodeId(4)));
    leader.sync();
    assert!(!leader.node.membership().is_joint(), "the wish has to be committed first");
    leader.all_hold(&[2, 3, 4]);
    assert!(leader.node.membership().is_joint());
}

#[test]
fn a_replacement_never_makes_more_voters() {
    let (mut leader, _, _) = in_joint_phase();
    leader.sync();
    leader.all_hold(&[2, 3, 4]);
    leader.sync();
    assert_eq!(*leader.node.membership(), voters(&[1, 2, 4]));
}

#[test]
fn joint_commit_needs_both_majorities() {
    let (mut leader, term, at) = in_joint_phase();
    leader.sync();
    leader.hear(4, term, accepted(at));
    assert_eq!(leader.node.commit(), at - 1, "1 and 4 are two of the new three, but one of the old");
    leader.hear(3, term, accepted(at));
    assert_eq!(leader.node.commit(), at);
}

#[test]
fn in_a_joint_phase_no_read_is_confirmed_by_one_half() {
    let (mut leader, term, _) = in_joint_phase();
    leader.read(1);
    let round = leader.appends_to(4)[0].round;
    leader.hear(4, term, crate::member::answered(1, 1, round));
    assert_eq!(leader.reads, []);
    leader.hear(3, term, crate::member::answered(1, 1, round));
    assert_eq!(leader.reads.len(), 1);
}

#[test]
fn read_completes_when_the_last_peer_leaves() {
    let mut leader = Member::of(2);
    let term = leader.elect();
    leader.sync();
    leader.all_hold(&[2]);

    let at = leader.change(Change::Remove(NodeId(2)));
    leader.node.set_complete_through(at);
    leader.read(1);
    leader.sync();
    leader.hear(2, term, crate::member::answered(at, at, 0));
    assert_eq!(*leader.node.membership(), voters(&[1]));
    assert_eq!(leader.reads.len(), 1);

    leader.read(2);
    assert_eq!(leader.reads.len(), 2);
}

#[test]
fn in_a_joint_phase_nobody_is_elected_by_one_half() {
    let mut member = Member::recover(joint(&[1, 2, 4], &[1, 3, 5]), HardState::default(), log(&[]), |_| {});
    member.tick_until_it_sends();
    let asked: Vec<u64> = member.take_sent().iter().map(|(to, _, _)| *to).collect();
    assert_eq!(asked, [2, 3, 4, 5], "all of both halves are asked");

    for peer in [2, 4] {
        member.hear(peer, 0, Message::PreVoteReply { granted: true, asked: Term(0) });
    }
    assert_eq!(member.role(), RoleName::PreCandidate);

    member.hear(3, 0, Message::PreVoteReply { granted: true, asked: Term(0) });
    member.sync();
    for peer in [2, 4] {
        member.hear(peer, 1, granted());
    }
    assert_eq!(member.role(), RoleName::Candidate);

    member.hear(5, 1, granted());
    assert!(member.node.is_leader());
}

/// The leaving voters may be the only ones that have a blob.
#[test]
fn joint_phase_ends_once_new_voters_have_the_blobs() {
    let (mut leader, term, at) = in_joint_phase();
    leader.sync();
    for peer in [2, 3, 4] {
        leader.hear(peer, term, complete_to(at, at - 1));
    }
    assert_eq!(leader.node.commit(), at);

    leader.node.set_complete_through(at);
    leader.collect_output();
    leader.hear(3, term, complete_to(at, at));
    assert!(leader.node.membership().is_joint(), "the one who leaves is not asked");

    leader.hear(4, term, complete_to(at, at));
    assert_eq!(*leader.node.membership(), voters(&[1, 2, 4]));
}

#[test]
fn changes_wait_for_the_noop_and_each_other() {
    let mut leader = Member::of(3);
    leader.elect();
    leader.sync();
    let begin = |leader: &mut Member| leader.node.change(learner(9, Intent::Stay));
    assert_eq!(begin(&mut leader), Err(Refusal::Busy), "an earlier leader's change may still be in doubt");

    leader.all_hold(&[2]);
    leader.change(learner(4, Intent::Replace(NodeId(3))));
    assert_eq!(begin(&mut leader), Err(Refusal::Busy), "not committed");

    leader.sync();
    leader.all_hold(&[2, 4]);
    assert_eq!(begin(&mut leader), Err(Refusal::Busy), "joint");

    leader.sync();
    leader.all_hold(&[2, 3, 4]);
    assert_eq!(begin(&mut leader), Err(Refusal::Busy), "the final configuration is not committed");

    leader.sync();
    leader.all_hold(&[2, 4]);
    assert!(begin(&mut leader).is_ok());
}

#[test]
fn what_makes_no_sense_is_refused_and_leaves_no_entry() {
    let (mut leader, _) = with_learner(Intent::Stay);
    let last = leader.last();
    for change in [
        learner(2, Intent::Stay),
        Change::Promote(NodeId(3)),
        Change::Promote(NodeId(9)),
        Change::Replace { old: NodeId(9), new: NodeId(4) },
        Change::Replace { old: NodeId(4), new: NodeId(4) },
        Change::Replace { old: NodeId(3), new: NodeId(9) },
        Change::Remove(NodeId(9)),
    ] {
        assert!(matches!(leader.node.change(change), Err(Refusal::Invalid(_))), "{change:?}");
    }
    assert_eq!(leader.last(), last);

    let mut alone = Member::of(1);
    alone.elect();
    alone.sync();
    assert!(
        matches!(alone.node.change(Change::Remove(NodeId(1))), Err(Refusal::Invalid(_))),
        "the last voter stays"
    );
}

#[test]
fn uncommitted_configuration_is_active_until_truncated() {
    let membership = Membership { learners: [(NodeId(1), Intent::Promote)].into(), ..voters(&[2, 3]) };
    let mut member = Member::recover(membership.clone(), HardState::default(), log(&[]), |_| {});
    member.hear(2, 1, append_membership(id(0, 0), 1, &joint(&[1, 2, 3], &[2, 3]), 0));
    assert_eq!(*member.node.membership(), joint(&[1, 2, 3], &[2, 3]));

    member.hear(2, 1, append_membership(id(1, 1), 1, &voters(&[1, 2, 3]), 1));
    assert_eq!((member.node.membership(), member.node.committed_membership().0), (&voters(&[1, 2, 3]), 1));

    member.hear(3, 2, append(id(1, 1), &[2], 1));
    assert_eq!(*member.node.membership(), joint(&[1, 2, 3], &[2, 3]), "the one before is back");

    member.sync();
    member.take_sent();
    member.tick_until_it_sends();
    assert_eq!(member.role(), RoleName::PreCandidate, "and makes it a voter, which may stand");
}

#[test]
fn two_configurations_in_doubt_are_truncated_together() {
    let mut member = Member::of(3);
    member.hear(2, 1, append_membership(id(0, 0), 1, &joint(&[1, 2], &[1, 2, 3]), 0));
    member.hear(2, 1, append_membership(id(1, 1), 1, &voters(&[1, 2]), 0));
    member.hear(3, 2, append(id(0, 0), &[2], 0));
    assert_eq!((member.node.membership(), member.node.is_changing()), (&voters(&[1, 2, 3]), false));
}

#[test]
fn start_uses_the_newest_configuration_in_the_log() {
    let in_log =
        raft::Entry { payload: raft::Payload::Membership(joint(&[1, 2, 3], &[2, 3])), ..entry(1, 2) };
    let hard = HardState { term: Term(1), vote: None };
    let mut member = Member::recover(voters(&[2, 3]), hard, vec![entry(1, 1), in_log, entry(1, 3)], |_| {});
    assert_eq!((member.node.membership(), member.node.is_changing()), (&joint(&[1, 2, 3], &[2, 3]), true));
    member.tick_until_it_sends();
    assert_eq!(member.role(), RoleName::PreCandidate);
}

#[test]
fn a_new_leader_brings_a_joint_phase_to_its_end() {
    let in_log =
        raft::Entry { payload: raft::Payload::Membership(joint(&[1, 2, 3], &[2, 3])), ..entry(1, 1) };
    let mut leader =
        Member::recover(voters(&[2, 3]), HardState { term: Term(1), vote: None }, vec![in_log], |_| {});
    leader.elect();
    leader.sync();
    assert!(leader.node.membership().is_joint());
    leader.all_hold(&[2, 3]);
    assert_eq!(*leader.node.membership(), voters(&[1, 2, 3]));
}

#[test]
fn removed_leader_commits_its_removal_then_transfers() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.change(Change::Remove(NodeId(1)));
    leader.sync();
    leader.all_hold(&[2, 3]);
    assert_eq!(*leader.node.membership(), voters(&[2, 3]));

    leader.sync();
    let last = leader.last();
    leader.hear(2, term, accepted(last));
    assert_eq!(leader.node.commit(), last - 1, "its own disk is counted no more");
    leader.ticks(10);
    assert!(leader.node.is_leader());

    leader.hear(3, term, accepted(last));
    assert_eq!(leader.node.commit(), last);
    leader.take_sent();
    leader.ticks(1);
    assert!(leader.take_sent().iter().any(|(_, _, message)| *message == Message::TimeoutNow));

    leader.ticks(10_000);
    assert_eq!(
        (leader.role(), leader.take_sent()),
        (RoleName::Follower, vec![]),
        "and it never stands again"
    );
}

/// There are two voters, and 1 is to leave. Voter 2 holds the joint entry, and only 1 holds the final one.
/// Voter 2 cannot win, because 1 has the longer log. So 1 must campaign, with 2 as the only voter
/// that counts.
#[test]
fn leaving_voter_campaigns_until_removal_commits() {
    let config_entry =
        |index, membership| raft::Entry { payload: raft::Payload::Membership(membership), ..entry(1, index) };
    let log = vec![config_entry(1, joint(&[2], &[1, 2])), config_entry(2, voters(&[2]))];
    let mut member = Member::recover(voters(&[1, 2]), HardState { term: Term(1), vote: None }, log, |_| {});

    member.tick_until_it_sends();
    assert_eq!(member.take_sent(), [(2, 1, Message::PreVote { last: id(1, 2) })]);
    member.sync();
    assert_eq!(member.role(), RoleName::PreCandidate, "its own vote is none");

    member.hear(2, 1, Message::PreVoteReply { granted: true, asked: Term(1) });
    member.sync();
    member.hear(2, 2, granted());
    assert!(member.node.is_leader());
    member.hear(2, 2, accepted(3));
    assert_eq!(member.node.commit(), 3);

    member.ticks(1_000);
    assert_eq!(
        (member.role(), member.node.term()),
        (RoleName::Follower, Term(2)),
        "now it has left for good"
    );
}

/// Returns a leader that has removed member 3, its term, and the index of the final configuration, which was
/// committed without member 3.
fn after_a_removal() -> (Member, u64, u64) {
    let mut leader = Member::of(3);
    let term = leader.lead();

    let at = leader.change(Change::Remove(NodeId(3)));
    leader.node.set_complete_through(at);
    leader.sync();
    leader.all_hold(&[2]);
    leader.sync();
    leader.all_hold(&[2]);
    assert_eq!((leader.node.membership(), leader.node.commit()), (&voters(&[1, 2]), leader.last()));

    leader.take_sent();
    let last = leader.last();
    (leader, term, last)
}

#[test]
fn removed_member_is_notified() {
    let (mut leader, term, last) = after_a_removal();
    leader.ticks(20);
    assert!(
        leader.appends_to(3).iter().all(|append| append.prev.index <= last),
        "it is still asked where it is"
    );

    leader.hear(3, term, held(last, last));
    leader.take_sent();
    leader.all_hold(&[2]);
    leader.ticks(5);
    let sent = leader.appends_to(3).into_iter().map(|append| append.commit).max();
    assert!(sent.is_none_or(|commit| commit == last));

    leader.ticks(5);
    assert_eq!(leader.node.status().peers.len(), 1, "it knows, so it is a peer no more");
    leader.propose("not for it");
    assert_eq!(leader.appends_to(3), []);
}

#[test]
fn whoever_left_and_never_answers_is_forgotten_after_a_while() {
    let (mut leader, _, _) = after_a_removal();
    for _ in 0..100 {
        leader.ticks(5);
        leader.all_hold(&[2]);
    }
    assert_eq!(leader.node.status().peers.len(), 1);
    assert!(leader.node.is_leader(), "it is not missed, either");
}

#[test]
fn the_word_of_one_that_has_left_is_not_counted() {
    let (mut leader, term, _) = after_a_removal();
    let index = leader.propose("x");
    leader.sync();
    leader.hear(3, term, accepted(index));
    assert_eq!(leader.node.commit(), index - 1);
    leader.hear(2, term, accepted(index));
    assert_eq!(leader.node.commit(), index);
}

/// The member was down when the sender joined the cluster. It must listen to every node of the cluster,
/// whatever its own configuration says.
#[test]
fn a_leader_unknown_to_the_own_configuration_is_followed() {
    let mut member = Member::of(3);
    member.hear(9, 4, Message::RequestVote { last: id(3, 7) });
    member.sync();
    assert_eq!(member.take_sent(), [(9, 4, granted())]);
    member.hear(9, 4, heartbeat(id(0, 0), 0));
    assert_eq!(member.node.leader(), Some(NodeId(9)));
}
