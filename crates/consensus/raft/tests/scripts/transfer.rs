//! Leadership transfer: on request, because of a hanging disk, or because of short disk space.

use raft::{DiskSpace, Envelope, HardState, Intent, Membership, Message, NodeId, Refusal, RoleName, Term};

use crate::member::{Member, accepted, append, heartbeat, held, id, report, voters};

/// Takes all sent messages, and returns the receivers of `TimeoutNow`.
fn asked_to_campaign(member: &mut Member) -> Vec<u64> {
    member
        .take_sent()
        .into_iter()
        .filter(|(_, _, message)| *message == Message::TimeoutNow)
        .map(|(to, _, _)| to)
        .collect()
}

#[test]
fn successor_campaigns_only_with_a_durable_log() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    let last = leader.propose("x");
    assert_eq!(leader.node.transfer(Some(NodeId(2))), Ok(NodeId(2)));
    assert_eq!(
        leader.node.propose(b"y"[..].into()),
        Err(Refusal::NotLeader(Some(NodeId(2)))),
        "or it would never have everything"
    );

    leader.collect_output();
    leader.hear(3, term, accepted(last));
    leader.hear(2, term, held(last, last - 1));
    leader.ticks(5);
    assert_eq!(asked_to_campaign(&mut leader), []);

    leader.hear(2, term, accepted(last));
    assert_eq!(asked_to_campaign(&mut leader), [2]);

    leader.ticks(5);
    assert_eq!(asked_to_campaign(&mut leader), [2], "the word may have been lost");
}

#[test]
fn transfer_times_out() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.propose("x");
    leader.node.transfer(Some(NodeId(2))).unwrap();

    for _ in 0..30 {
        assert!(leader.node.propose(b"y"[..].into()).is_err());
        leader.ticks(1);
        leader.hear(3, term, accepted(2));
    }

    leader.ticks(1);
    assert_eq!(leader.propose("y"), 3);
    leader.take_sent();
    leader.hear(2, term, accepted(3));
    assert_eq!(asked_to_campaign(&mut leader), [], "and it stays given up");
}

/// The driver gives the core many inputs before it takes the output. Entries proposed after the transfer was
/// given up would be missing on a successor that was asked to campaign just before.
#[test]
fn abandoned_transfer_sends_no_campaign() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    let last = leader.propose("x");
    leader.node.transfer(Some(NodeId(2))).unwrap();
    for _ in 0..29 {
        leader.ticks(1);
        leader.hear(3, term, accepted(last));
    }
    leader.take_sent();

    let from = NodeId(2);
    let to = NodeId(1);
    leader.node.receive(Envelope { from, to, term: Term(term), message: accepted(last) });
    leader.node.tick();
    assert_eq!(leader.propose("y"), last + 1);
    assert_eq!(asked_to_campaign(&mut leader), []);
}

#[test]
fn transfer_picks_the_most_current_live_voter() {
    let membership = Membership { learners: [(NodeId(6), Intent::Stay)].into(), ..voters(&[1, 2, 3, 4, 5]) };
    let mut leader = Member::recover(membership, HardState::default(), Vec::new(), |_| {});
    let term = leader.elect();
    assert!(matches!(leader.node.transfer(None), Err(Refusal::Invalid(_))), "nobody has been heard");
    assert!(matches!(leader.node.transfer(Some(NodeId(6))), Err(Refusal::Invalid(_))), "a learner");
    assert!(matches!(leader.node.transfer(Some(NodeId(9))), Err(Refusal::Invalid(_))), "not a member");
    assert_eq!(leader.node.transfer(Some(NodeId(1))), Ok(NodeId(1)), "itself: it is done");

    leader.hear(5, term, accepted(1));
    for _ in 0..31 {
        leader.ticks(1);
        leader.hear(2, term, held(1, 0));
        leader.hear(3, term, accepted(1));
        leader.hear(6, term, accepted(1));
    }
    assert_eq!(leader.node.transfer(None), Ok(NodeId(3)), "2 has less, and 5 has not been heard for long");
}

#[test]
fn whoever_does_not_lead_hands_nothing_over() {
    let mut member = Member::of(3);
    assert_eq!(member.node.transfer(None), Err(Refusal::NotLeader(None)));
    member.hear(3, 1, heartbeat(id(0, 0), 0));
    assert_eq!(member.node.transfer(None), Err(Refusal::NotLeader(Some(NodeId(3)))));
}

#[test]
fn voter_campaigns_at_once_on_request() {
    let mut member = Member::with(3, &[1], |_| {});
    member.hear(2, 1, heartbeat(id(1, 1), 1));
    member.take_sent();

    member.hear(2, 1, Message::TimeoutNow);
    assert_eq!(member.writing[0].1.hard, Some(HardState { term: Term(2), vote: Some(NodeId(1)) }));
    assert_eq!(member.take_sent(), [], "but no sooner than its vote is durable");

    member.sync();
    let request = Message::RequestVote { last: id(1, 1) };
    assert_eq!(member.take_sent(), [(2, 2, request.clone()), (3, 2, request)]);

    member.hear(2, 1, Message::TimeoutNow);
    assert_eq!(member.node.term(), Term(2), "a repeated request changes nothing");
}

#[test]
fn nobody_else_can_make_a_voter_stand() {
    let mut member = Member::with(3, &[1], |_| {});
    member.hear(2, 1, Message::TimeoutNow);
    assert_eq!(member.node.term(), Term(1), "not known to lead");

    member.hear(2, 1, heartbeat(id(1, 1), 1));
    member.hear(3, 1, Message::TimeoutNow);
    assert_eq!(member.node.term(), Term(1), "not the leader");

    member.hear(3, 2, heartbeat(id(1, 1), 1));
    member.sync();
    member.hear(2, 1, Message::TimeoutNow);
    assert_eq!((member.role(), member.node.term()), (RoleName::Follower, Term(2)), "not the leader any more");
}

#[test]
fn learner_and_stalled_voter_ignore_campaign_requests() {
    let membership = Membership { learners: [(NodeId(1), Intent::Promote)].into(), ..voters(&[2, 3]) };
    let mut learner = Member::recover(membership, HardState::default(), Vec::new(), |_| {});
    let mut hanging = Member::of(3);
    for member in [&mut learner, &mut hanging] {
        member.hear(2, 1, heartbeat(id(0, 0), 0));
    }
    learner.sync();

    for member in [&mut learner, &mut hanging] {
        member.hear(2, 1, Message::TimeoutNow);
        assert_eq!((member.role(), member.node.term()), (RoleName::Follower, Term(1)));
    }
}

#[test]
fn the_leader_makes_way_when_its_successor_stands() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.node.transfer(Some(NodeId(2))).unwrap();
    leader.hear(2, term + 1, Message::RequestVote { last: id(term, 1) });
    leader.sync();
    let granted = (2, term + 1, Message::RequestVoteReply { granted: true });
    assert!(leader.take_sent().contains(&granted));
    leader.hear(2, term + 1, append(id(term, 1), &[term + 1], 1));
    assert_eq!((leader.role(), leader.node.leader()), (RoleName::Follower, Some(NodeId(2))));
}

#[test]
fn transfer_blocks_membership_changes() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.change(raft::Change::AddLearner(NodeId(4), Intent::Promote));
    leader.sync();
    leader.all_hold(&[2, 3]);

    leader.node.transfer(Some(NodeId(2))).unwrap();
    leader.collect_output();
    leader.take_sent();
    leader.all_hold(&[4]);
    assert_eq!(leader.last(), 2, "a promotion would be one entry more that the successor lacks");

    leader.ticks(30);
    leader.hear(3, term, accepted(2));
    leader.ticks(1);
    leader.all_hold(&[2, 4]);
    assert!(leader.node.membership().is_joint(), "it waits");
}

#[test]
fn stalled_leader_transfers_to_a_current_voter() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.propose("x");
    leader.propose("y");

    for _ in 0..210 {
        leader.take_sent();
        leader.ticks(1);
        leader.hear(2, term, held(3, 2));
        leader.hear(3, term, accepted(3));
    }
    assert_eq!(leader.role(), RoleName::Follower);

    leader.hear(3, term, Message::TimeoutNow);
    assert_eq!(
        (leader.node.term(), leader.role()),
        (Term(term), RoleName::Follower),
        "its own disk still hangs"
    );
}

#[test]
fn stalled_leaders_last_message_goes_to_its_successor() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.propose("x");
    leader.propose("y");

    while leader.node.is_leader() {
        leader.take_sent();
        leader.hear(2, term, held(3, 2));
        leader.hear(3, term, accepted(3));
        leader.ticks(1);
    }
    assert_eq!(asked_to_campaign(&mut leader), [3]);
}

/// During continuous writes the newest entry is always still on its way to the others.
#[test]
fn stalled_leader_refuses_proposals_during_transfer() {
    let mut leader = Member::of(3);
    let term = leader.lead();

    let mut refused_for = 0;
    while refused_for == 0 {
        let before = leader.last();
        leader.ticks(1);
        match leader.node.propose(b"x"[..].into()) {
            Ok(_) => leader.collect_output(),
            Err(refusal) => {
                assert!(
                    matches!(refusal, Refusal::NotLeader(Some(_))),
                    "clients go to the successor: {refusal:?}"
                );
                refused_for += 1;
            }
        }
        leader.hear(2, term, accepted(before));
        leader.hear(3, term, accepted(before));
        assert!(leader.node.is_leader(), "without a successor nobody would lead for an election timeout");
    }

    leader.take_sent();
    leader.all_hold(&[2, 3]);
    leader.ticks(1);
    assert!(!asked_to_campaign(&mut leader).is_empty());
    assert_eq!(leader.role(), RoleName::Follower);
}

#[test]
fn stalled_leader_stops_waiting_for_a_successor() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.propose("x");
    leader.propose("y");

    for tick in 0..250 {
        assert!(leader.node.is_leader() || tick > 230, "it waits for an election timeout: {tick}");
        leader.ticks(1);
        leader.hear(2, term, held(3, 2));
        leader.hear(3, term, held(3, 2));
    }
    assert_eq!(leader.role(), RoleName::Follower);
}

/// The answer of a peer that has the log up to `index` on its disk, and reports this much free space.
fn accepted_with_space(index: u64, disk_space: DiskSpace) -> Message {
    Message::Accepted { matched: index, durable: index, round: 0, report: report(disk_space, index) }
}

#[test]
fn leader_without_space_transfers_leadership() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.hear(2, term, accepted_with_space(1, DiskSpace::Low));
    leader.hear(3, term, accepted_with_space(1, DiskSpace::Low));
    leader.node.set_disk_space(DiskSpace::Low);
    leader.ticks(5);
    assert_eq!(asked_to_campaign(&mut leader), [], "nobody would do better");

    leader.hear(3, term, accepted_with_space(1, DiskSpace::Enough));
    leader.ticks(5);
    assert!(asked_to_campaign(&mut leader).iter().all(|successor| *successor == 3));
    assert!(leader.node.propose(b"x"[..].into()).is_err(), "the transfer is in progress");
}

#[test]
fn transfers_for_space_leave_time_to_delete() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.node.set_disk_space(DiskSpace::Low);

    let mut taken = 0;
    for _ in 0..1_000 {
        leader.ticks(1);
        // Member 3 has enough free space, but its log is never complete.
        leader.hear(2, term, accepted_with_space(1, DiskSpace::Low));
        leader.hear(
            3,
            term,
            Message::Accepted { matched: 1, durable: 0, round: 0, report: report(DiskSpace::Enough, 1) },
        );
        taken += u64::from(leader.node.propose(b"a delete"[..].into()).is_ok());
    }

    assert!(leader.node.is_leader());
    assert!(taken > 900, "{taken} of 1,000");
}

#[test]
fn leader_that_no_voter_can_connect_to_names_its_successors() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    let last = leader.last();
    let hear = |leader: &mut Member, from, disk_space, cannot_connect| {
        let report = raft::Report { cannot_connect, ..report(disk_space, last) };
        leader.hear(from, term, Message::Accepted { matched: last, durable: last, round: 0, report });
        leader.node.successors_if_unconnectable()
    };

    assert_eq!(hear(&mut leader, 2, DiskSpace::Enough, true), [], "the other voter can connect");
    assert_eq!(hear(&mut leader, 3, DiskSpace::Low, true), [NodeId(2)]);
    assert_eq!(hear(&mut leader, 3, DiskSpace::Enough, false), []);

    // The voter that could connect goes silent.
    for _ in 0..40 {
        leader.ticks(1);
        hear(&mut leader, 2, DiskSpace::Enough, true);
    }
    assert_eq!(leader.node.successors_if_unconnectable(), [NodeId(2)]);
    assert!(leader.node.is_leader(), "only the driver knows whether it can connect to that voter");
}
