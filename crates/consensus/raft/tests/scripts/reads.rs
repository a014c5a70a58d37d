//! Linearizable reads: a leader proves that it still leads after the read arrived.

use raft::{Append, Membership, Message, NodeId, Refusal};

use crate::member::{Member, accepted, answered, append, heartbeat, id, read_id, report};

fn rounds(appends: &[Append]) -> Vec<u64> {
    appends.iter().map(|append| append.round).collect()
}

#[test]
fn a_read_is_answered_after_a_quorum_answered_its_round() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.read(7);
    assert_eq!(rounds(&leader.appends_to(2)), [1], "asked at once, not at the next heartbeat");
    assert!(leader.reads.is_empty());
    leader.hear(2, term, answered(1, 1, 0));
    assert!(leader.reads.is_empty(), "the answer to an earlier message proves nothing");
    leader.hear(2, term, answered(1, 1, 1));
    assert_eq!((leader.reads[0].token, leader.reads[0].result), (7, Ok(1)));
}

#[test]
fn no_read_before_the_no_op_is_committed() {
    let mut leader = Member::with(3, &[1, 1], |_| {});
    let term = leader.elect();
    leader.sync();
    leader.read(7);
    assert_eq!(
        rounds(&leader.appends_to(2)),
        [],
        "its commit index may lack what an earlier leader acknowledged"
    );

    leader.hear(2, term, answered(2, 2, 0));
    assert!(leader.reads.is_empty());

    leader.hear(2, term, accepted(3));
    assert!(rounds(&leader.appends_to(3)).contains(&1));
    leader.hear(2, term, answered(3, 3, 1));
    assert_eq!(leader.reads[0].result, Ok(3));
}

#[test]
fn a_read_joins_no_round_that_was_already_asked() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.read(1);
    leader.take_sent();

    leader.read(2);
    leader.read(3);
    assert_eq!(rounds(&leader.appends_to(2)), [], "while one round is open the next collects");

    leader.hear(2, term, answered(1, 1, 1));
    assert_eq!(leader.reads.iter().map(|read| read.token).collect::<Vec<_>>(), [1]);
    assert_eq!(rounds(&leader.appends_to(2)), [2]);

    leader.hear(2, term, answered(1, 1, 1));
    leader.hear(3, term, answered(1, 1, 1));
    assert_eq!(leader.reads.len(), 1);
    leader.hear(3, term, answered(1, 1, 2));
    assert_eq!(leader.reads.iter().map(|read| read.token).collect::<Vec<_>>(), [1, 2, 3]);
}

#[test]
fn heartbeats_retry_a_lost_round() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.read(1);
    leader.take_sent();
    leader.ticks(5);
    assert_eq!(rounds(&leader.appends_to(3)), [1]);
    leader.hear(3, term, answered(1, 1, 1));
    assert_eq!(leader.reads.len(), 1);
}

#[test]
fn a_rejection_proves_leadership_as_well() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.read(1);
    let report = report(raft::DiskSpace::Enough, 1);
    leader.hear(2, term, Message::Rejected { prev: 1, hint: id(0, 0), round: 1, report });
    assert_eq!(leader.reads[0].result, Ok(1));
}

#[test]
fn a_leader_that_falls_refuses_its_reads() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.read(1);
    leader.read(2);
    leader.hear(2, term, Message::ReadIndex { id: read_id(2, 5, 5) });
    leader.take_sent();

    leader.ticks(31);
    let refused: Vec<_> = leader.reads.iter().map(|read| (read.token, read.result)).collect();
    assert_eq!(refused, [(1, Err(Refusal::NotLeader(None))), (2, Err(Refusal::NotLeader(None)))]);
    assert!(leader.take_sent().contains(&(
        2,
        term,
        Message::ReadIndexReply { id: read_id(2, 5, 5), index: None }
    )));
}

/// Returns the read indexes that the leader has sent since its messages were last taken.
fn take_read_indexes(leader: &mut Member) -> Vec<u64> {
    let index_of = |(_, _, message)| match message {
        Message::ReadIndexReply { index, .. } => index,
        _ => None,
    };
    leader.take_sent().into_iter().filter_map(index_of).collect()
}

/// Returns the peers to which the leader has sent an append since its messages were last taken.
fn take_probed_peers(leader: &mut Member) -> Vec<u64> {
    let sent = leader.take_sent().into_iter();
    sent.filter(|(.., message)| matches!(message, Message::Append(_))).map(|(to, ..)| to).collect()
}

#[test]
fn a_follower_that_completes_a_quorum_is_answered_at_once() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    let id = read_id(3, 1, 4);
    let reply = (3, term, Message::ReadIndexReply { id, index: Some(1) });

    leader.hear(3, term, Message::ReadIndex { id });
    let sent = leader.take_sent();
    assert!(matches!(&sent[0], (3, _, Message::Append(Append { commit: 1, .. }))), "it may apply: {sent:?}");
    assert_eq!(sent[1..], *std::slice::from_ref(&reply));

    leader.hear(3, term, Message::ReadIndex { id });
    assert_eq!(leader.take_sent(), [reply]);
}

#[test]
fn a_question_that_proves_too_little_waits_for_a_round() {
    let ask = |leader: &mut Member, term, boot| {
        leader.hear(3, term, Message::ReadIndex { id: read_id(3, boot, 4) });
        take_read_indexes(leader)
    };

    let mut of_five = Member::of(5);
    let term = of_five.lead();
    assert_eq!(ask(&mut of_five, term, 1), [], "two of five are no quorum");

    let mut unsettled = Member::with(3, &[1, 1], |_| {});
    let term = unsettled.elect();
    unsettled.sync();
    unsettled.hear(3, term, accepted(2));
    assert_eq!(ask(&mut unsettled, term, 1), [], "the no-op is not committed");

    let mut leader = Member::of(3);
    let term = leader.lead();
    assert_eq!(ask(&mut leader, term, 2), [], "a new process may have forgotten a later term");

    let report = raft::Report { boot: 2, ..report(raft::DiskSpace::Enough, 0) };
    for round in [0, 9] {
        leader.hear(3, term, Message::Rejected { prev: 1, hint: id(0, 0), round, report });
    }
    assert!(leader.take_sent().contains(&(3, term, Message::Forgot { durable: 1 })));
    assert_eq!(ask(&mut leader, term, 2), [], "its disk has lost an entry");
}

#[test]
fn a_round_asks_only_the_quick_quorum_until_the_next_tick() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.read(1);
    assert_eq!(take_probed_peers(&mut leader), [2, 3]);
    leader.hear(3, term, answered(1, 1, 1));
    leader.hear(2, term, answered(1, 1, 1));
    assert!(leader.node.idle_ticks() > 0);

    leader.read(2);
    assert_eq!(take_probed_peers(&mut leader), [3]);
    assert_eq!(leader.node.idle_ticks(), 0);
    leader.ticks(1);
    assert_eq!(take_probed_peers(&mut leader), [2, 3]);
    leader.ticks(1);
    assert_eq!(take_probed_peers(&mut leader), [], "the next attempt is the heartbeat");
    leader.hear(2, term, answered(1, 1, 2));
    assert_eq!(leader.reads.len(), 2);

    leader.read(3);
    assert_eq!(take_probed_peers(&mut leader), [2, 3], "the previous round was slow");
}

#[test]
fn rounds_with_the_quick_quorum_postpone_no_heartbeat() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    let mut heartbeats = 0;
    for round in 1..=20 {
        leader.read(round);
        leader.hear(3, term, answered(1, 1, round));
        leader.ticks(1);
        heartbeats += leader.appends_to(2).len();
    }
    assert_eq!((leader.reads.len(), heartbeats), (20, 1 + 20 / 5));
}

#[test]
fn a_followers_question_is_answered_like_an_own_read() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    let id = read_id(3, 77, 4);
    leader.hear(3, term, Message::ReadIndex { id });
    assert_eq!(rounds(&leader.appends_to(2)), [1]);
    leader.hear(2, term, answered(1, 1, 1));
    assert_eq!(leader.take_sent(), [(3, term, Message::ReadIndexReply { id, index: Some(1) })]);
}

#[test]
fn read_index_requests_are_limited_per_member() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    // One round is open, so all further requests wait.
    leader.read(1);
    for counter in 0..raft::PENDING_READS_MAX as u64 {
        leader.hear(3, term, Message::ReadIndex { id: read_id(3, 77, counter) });
    }
    leader.take_sent();

    let beyond = read_id(3, 77, u64::MAX);
    leader.hear(3, term, Message::ReadIndex { id: beyond });
    assert_eq!(leader.take_sent(), [(3, term, Message::ReadIndexReply { id: beyond, index: None })]);

    let other = read_id(2, 5, 5);
    leader.hear(2, term, Message::ReadIndex { id: other });
    assert_eq!(leader.take_sent(), []);

    leader.hear(2, term, answered(1, 1, 1));
    let round = leader.appends_to(2).last().expect("the next round").round;
    leader.hear(3, term, Message::ReadIndex { id: beyond });
    leader.hear(2, term, answered(1, 1, round));
    let answers = leader
        .take_sent()
        .into_iter()
        .filter(|(.., message)| matches!(message, Message::ReadIndexReply { index: Some(1), .. }))
        .count();
    assert_eq!(
        answers,
        raft::PENDING_READS_MAX + 1,
        "all that were taken, and the last one waits for the next round"
    );
}

#[test]
fn read_requests_of_all_members_together_are_bounded() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.read(1);

    for sender in 0..(raft::PENDING_READS_TOTAL_MAX / raft::PENDING_READS_MAX) as u64 {
        for counter in 0..raft::PENDING_READS_MAX as u64 {
            leader.node.receive(raft::Envelope {
                from: NodeId(10 + sender),
                to: NodeId(1),
                term: raft::Term(term),
                message: Message::ReadIndex { id: read_id(10 + sender, 1, counter) },
            });
        }
    }
    leader.collect_output();
    leader.take_sent();

    let id = read_id(99, 1, 1);
    leader.hear(99, term, Message::ReadIndex { id });
    assert_eq!(leader.take_sent(), [(99, term, Message::ReadIndexReply { id, index: None })]);
}

#[test]
fn a_question_of_an_earlier_term_or_to_a_follower_is_refused() {
    let mut leader = Member::with(3, &[1], |_| {});
    let term = leader.lead();
    let id = read_id(3, 77, 4);
    leader.hear(3, term - 1, Message::ReadIndex { id });
    assert_eq!(leader.take_sent(), [(3, term, Message::ReadIndexReply { id, index: None })]);

    let mut follower = Member::with(3, &[1], |_| {});
    follower.hear(3, 1, Message::ReadIndex { id });
    assert_eq!(follower.take_sent(), [(3, 1, Message::ReadIndexReply { id, index: None })]);
}

/// A follower of member 2 in term 1 whose log has two entries, with no messages left to take.
fn follower() -> Member {
    let mut member = Member::with(3, &[1, 1], |_| {});
    member.hear(2, 1, heartbeat(id(1, 2), 1));
    member.take_sent();
    member
}

/// Returns the id of the read request that the follower has just sent as its only message.
fn take_read_request(member: &mut Member) -> raft::ReadId {
    let sent = member.take_sent();
    let [(2, 1, Message::ReadIndex { id })] = sent[..] else {
        panic!("one question to the leader: {sent:?}")
    };
    id
}

#[test]
fn a_follower_asks_the_leader_once_for_all_reads_of_one_turn() {
    let mut member = follower();
    member.node.read(1);
    member.node.read(2);
    member.collect_output();
    let id = take_read_request(&mut member);
    assert_eq!((id.node, id.boot), (NodeId(1), 1));

    member.read(3);
    let later = take_read_request(&mut member);
    assert_ne!(id, later);

    member.hear(2, 1, Message::ReadIndexReply { id, index: Some(2) });
    assert_eq!(
        member.reads.iter().map(|read| (read.token, read.result)).collect::<Vec<_>>(),
        [(1, Ok(2)), (2, Ok(2))]
    );

    member.hear(2, 1, Message::ReadIndexReply { id, index: Some(2) });
    assert_eq!(member.reads.len(), 2, "a doubled answer answers nothing twice, and no later read");
}

#[test]
fn stale_and_foreign_answers_are_dropped() {
    let mut member = follower();
    member.read(1);
    let id = take_read_request(&mut member);
    member.hear(3, 1, Message::ReadIndexReply { id, index: Some(2) });
    member.hear(2, 0, Message::ReadIndexReply { id, index: Some(2) });
    member.hear(2, 1, Message::ReadIndexReply { id: raft::ReadId { boot: 9, ..id }, index: Some(2) });
    assert!(member.reads.is_empty(), "not from the leader, not in its term, not of this boot");

    member.hear(2, 2, Message::ReadIndexReply { id, index: Some(2) });
    assert_eq!(
        member.reads[0].result,
        Err(Refusal::NotLeader(None)),
        "the term has moved on, the read is refused"
    );
}

/// Lets a little more than an election timeout pass, in which the leader sends only heartbeats. Returns the
/// read requests that the follower sends meanwhile.
fn wait_without_answer(member: &mut Member) -> Vec<raft::ReadId> {
    for _ in 0..7 {
        member.ticks(5);
        member.hear(2, 1, heartbeat(id(1, 2), 1));
    }
    let request_of = |(_, _, message)| if let Message::ReadIndex { id } = message { Some(id) } else { None };
    member.take_sent().into_iter().filter_map(request_of).collect()
}

#[test]
fn a_slow_answer_counts_and_so_does_that_to_the_repeated_question() {
    for is_first_lost in [false, true] {
        let mut member = follower();
        member.read(1);
        let first = take_read_request(&mut member);
        let [second] = wait_without_answer(&mut member)[..] else { panic!("the question is repeated once") };
        member.read(2);

        let id = if is_first_lost { second } else { first };
        member.hear(2, 1, Message::ReadIndexReply { id, index: Some(2) });
        let results: Vec<_> = member.reads.iter().map(|read| (read.token, read.result)).collect();
        assert_eq!(results, [(1, Ok(2))], "the later read needs a later question");
    }
}

#[test]
fn questions_that_are_never_answered_end_in_a_refusal() {
    let mut member = follower();
    member.read(1);
    for _ in 0..raft::READ_TIMEOUTS_MAX {
        wait_without_answer(&mut member);
    }
    assert_eq!(member.reads[0].result, Err(Refusal::NotLeader(Some(NodeId(2)))));
    assert_eq!(wait_without_answer(&mut member), []);
}

#[test]
fn a_refused_question_names_no_index() {
    let mut member = follower();
    member.read(1);
    let id = take_read_request(&mut member);
    member.hear(2, 1, Message::ReadIndexReply { id, index: None });
    assert!(member.reads[0].result.is_err());
}

#[test]
fn read_index_below_the_commit_index_is_rejected() {
    // Old copies of the others' data were restored, and this log begins after the end of theirs, so none of
    // their appends contradicts it.
    let mut member = Member::cut_at(id(1, 9), Membership::of_voters([1, 2, 3].map(NodeId)));
    member.hear(2, 2, heartbeat(id(1, 4), 4));
    member.sync();
    member.read(1);
    let [.., (2, 2, Message::ReadIndex { id: asked })] = member.take_sent()[..] else {
        panic!("no question")
    };
    member.hear(2, 2, Message::ReadIndexReply { id: asked, index: Some(5) });
    assert_eq!(member.contradicted, Some(id(1, 9)), "its driver stops it");
    assert!(member.reads[0].result.is_err(), "{:?}", member.reads);
}

#[test]
fn without_a_leader_a_read_is_refused_at_once() {
    let mut member = Member::of(3);
    member.read(1);
    assert_eq!(member.reads[0].result, Err(Refusal::NotLeader(None)));
}

#[test]
fn follower_answers_a_round_before_its_sync() {
    // Otherwise, on a slow disk, reads would wait for the sync of unrelated writes.
    let mut member = follower();
    let Message::Append(mut append) = append(id(1, 2), &[1], 1) else { unreachable!() };
    append.round = 4;
    member.hear(2, 1, Message::Append(append));
    assert!(matches!(
        member.take_sent()[..],
        [(2, 1, Message::Accepted { matched: 3, durable: 2, round: 4, .. })]
    ));
}
