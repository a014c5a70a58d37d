//! What members report about themselves with every answer, and what a leader does with it.

use raft::{Change, DiskSpace, Intent, Message, NodeId, Report, RoleName, StateHash, Term};

use crate::member::{Member, accepted, heartbeat, id, report};

/// The answer of boot `boot`: everything up to `index` is durable, and the log on its disk ends at `end`.
fn accepted_by_boot(boot: u64, index: u64, end: u64) -> Message {
    accepted_in_round(0, boot, index, end)
}

/// Like `accepted_by_boot`, in answer to a heartbeat round.
fn accepted_in_round(round: u64, boot: u64, index: u64, end: u64) -> Message {
    Message::Accepted {
        matched: index,
        durable: index,
        round,
        report: Report { boot, ..report(DiskSpace::Enough, end) },
    }
}

/// Restarts member 2 as `boot`, which gives the same answer twice: first unasked, and then in answer to the
/// leader's probe.
fn restart_peer(leader: &mut Member, term: u64, boot: u64, index: u64, end: u64) {
    leader.take_sent();
    leader.hear(2, term, accepted_by_boot(boot, index, end));
    let probe_round = leader.appends_to(2).last().expect("it is asked at once").round;
    leader.hear(2, term, accepted_in_round(probe_round, boot, index, end));
}

/// Takes all sent messages, and returns `(receiver, durable)` of each `Forgot` among them.
fn forgot_notices(leader: &mut Member) -> Vec<(u64, u64)> {
    let sent = leader.take_sent().into_iter();
    sent.filter_map(
        |(to, _, message)| if let Message::Forgot { durable } = message { Some((to, durable)) } else { None },
    )
    .collect()
}

/// Returns a leader of three with three entries, and its term. Only member 2 has acknowledged them all, and
/// it then restarts with only one.
fn with_a_forgetful_peer() -> (Member, u64) {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.propose("x");
    leader.propose("y");
    leader.sync();
    leader.hear(2, term, accepted(3));
    assert_eq!(leader.node.commit(), 3);

    restart_peer(&mut leader, term, 2, 1, 1);
    (leader, term)
}

#[test]
fn peer_that_lost_acked_entries_is_notified_and_not_counted() {
    let (mut leader, term) = with_a_forgetful_peer();
    assert_eq!(forgot_notices(&mut leader), [(2, 3)]);

    let index = leader.propose("z");
    leader.sync();
    leader.hear(2, term, accepted_by_boot(2, index, index));
    assert_eq!(leader.node.commit(), 3, "also not with what it takes in now");
    assert_eq!(forgot_notices(&mut leader), [(2, 3)], "and it is notified again");

    leader.hear(3, term, accepted(index));
    assert_eq!(leader.node.commit(), index);
}

#[test]
fn peer_that_lost_entries_counts_in_no_quorum() {
    let (mut leader, term) = with_a_forgetful_peer();
    leader.read(7);

    for _ in 0..31 {
        leader.hear(
            2,
            term,
            Message::Accepted {
                matched: 1,
                durable: 1,
                round: 1,
                report: Report { boot: 2, ..report(DiskSpace::Enough, 1) },
            },
        );
        assert!(leader.reads.iter().all(|done| done.result.is_err()));
        leader.ticks(1);
    }
    assert_eq!(leader.role(), RoleName::Follower);
}

#[test]
fn a_peer_that_forgot_is_no_successor() {
    let (mut leader, _) = with_a_forgetful_peer();
    leader.take_sent();
    assert_eq!(leader.node.transfer(None), Ok(NodeId(3)));
    leader.node.transfer(Some(NodeId(2))).unwrap();
    leader.ticks(10);
    assert!(leader.take_sent().iter().all(|(_, _, message)| *message != Message::TimeoutNow));
}

#[test]
fn a_peer_that_forgot_does_not_help_to_leave_a_joint_phase() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.change(Change::AddLearner(NodeId(4), Intent::Replace(NodeId(3))));
    leader.sync();
    leader.all_hold(&[2, 3]);
    leader.all_hold(&[4]);
    let at = leader.last();
    leader.sync();

    let lacking = |index| Message::Accepted {
        matched: index,
        durable: index,
        round: 0,
        report: Report { complete_through: 0, ..report(DiskSpace::Enough, index) },
    };
    for peer in [2, 3, 4] {
        leader.hear(peer, term, lacking(at));
    }
    leader.node.set_complete_through(at);
    leader.collect_output();
    assert!(leader.node.membership().is_joint());

    let answer_after_loss = |round| Message::Accepted {
        matched: 1,
        durable: 1,
        round,
        report: Report { boot: 2, complete_through: at, ..report(DiskSpace::Enough, 1) },
    };
    leader.take_sent();
    leader.hear(4, term, answer_after_loss(0));
    let probe_round = leader.appends_to(4).last().expect("it is asked at once").round;
    leader.hear(4, term, answer_after_loss(probe_round));
    assert!(leader.node.membership().is_joint(), "whatever it says that it has");

    leader.hear(2, term, accepted(at));
    assert!(!leader.node.membership().is_joint());
}

#[test]
fn a_peer_that_comes_back_with_all_it_acknowledged_is_fine() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.propose("x");
    leader.sync();
    leader.hear(2, term, accepted(2));

    leader.propose("y");
    restart_peer(&mut leader, term, 2, 0, 2);
    assert!(forgot_notices(&mut leader).is_empty());

    leader.sync();
    leader.hear(2, term, accepted_by_boot(2, 3, 3));
    assert_eq!(leader.node.commit(), 3);
}

#[test]
fn a_late_word_of_an_earlier_boot_counts_for_nothing() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.propose("x");
    leader.sync();
    restart_peer(&mut leader, term, 2, 1, 1);
    leader.hear(2, term, accepted_by_boot(1, 2, 2));
    assert_eq!(leader.node.commit(), 1, "the present boot may have lost it again: nothing was promised yet");
    leader.hear(2, term, accepted_by_boot(2, 2, 2));
    assert_eq!(leader.node.commit(), 2);
}

#[test]
fn late_report_of_an_earlier_boot_is_harmless() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.propose("x");
    leader.sync();
    restart_peer(&mut leader, term, 5, 2, 2);
    assert_eq!(leader.node.commit(), 2);
    leader.take_sent();

    // This answer was sent before the restart, in the same term, and arrives only now. The log was shorter
    // then.
    leader.hear(2, term, accepted_by_boot(4, 0, 0));
    assert!(leader.appends_to(2).last().is_some_and(|append| append.round > 0), "whoever is there is asked");

    leader.propose("y");
    leader.sync();
    leader.hear(2, term, accepted_by_boot(5, 3, 3));
    assert_eq!(leader.node.commit(), 3);
    assert!(forgot_notices(&mut leader).is_empty());
}

#[test]
fn probes_of_new_boots_are_rate_limited() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.read(7);
    let open = leader.appends_to(2).last().expect("the read's round").round;

    let mut boot = 10;
    for _ in 0..3 {
        let mut probes = 0;
        for _ in 0..1_000 {
            boot += 1;
            leader.hear(2, term, accepted_in_round(u64::MAX, boot, 1, 1));
            let sent = leader.take_sent();
            assert!(sent.iter().all(|(to, ..)| *to == 2), "nobody else hears of it: {sent:?}");
            probes += sent.len();
        }
        assert_eq!(probes, raft::BOOT_PROBES_MAX as usize);
        leader.ticks(5);
        leader.take_sent();
    }

    leader.hear(
        3,
        term,
        Message::Accepted { matched: 1, durable: 1, round: open, report: report(DiskSpace::Enough, 1) },
    );
    assert_eq!(
        leader.reads.iter().map(|done| (done.token, done.result)).collect::<Vec<_>>(),
        [(7, Ok(1))],
        "the round is answered all the same"
    );
}

#[test]
fn rate_limited_boot_is_probed_later() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    for made_up in 10..20 {
        leader.hear(2, term, accepted_by_boot(made_up, 1, 1));
    }
    leader.take_sent();

    leader.hear(2, term, accepted_by_boot(5, 1, 1));
    assert!(leader.appends_to(2).is_empty());

    leader.ticks(5);
    restart_peer(&mut leader, term, 5, 1, 1);
    leader.propose("x");
    leader.sync();
    leader.hear(2, term, accepted_by_boot(5, 2, 2));
    assert_eq!(leader.node.commit(), 2);
}

#[test]
fn forgot_message_counts_only_from_the_leader() {
    let mut member = Member::with(3, &[1], |_| {});
    member.hear(3, 1, Message::Forgot { durable: 9 });
    member.hear(2, 1, heartbeat(id(1, 1), 1));
    member.hear(3, 1, Message::Forgot { durable: 9 });
    assert_eq!(member.forgot, None);
    member.hear(2, 1, Message::Forgot { durable: 9 });
    assert_eq!(member.forgot, Some(9));
}

#[test]
fn every_answer_carries_what_the_member_knows_of_itself() {
    let mut member = Member::with(3, &[1, 1], |config| config.boot = 77);
    let hash = StateHash { index: 1_024, digest: 5 };
    member.node.set_disk_space(DiskSpace::Low);
    member.node.set_complete_through(1);
    member.node.set_state_hash(hash);
    member.node.set_garbage(true);

    let own = Report {
        boot: 77,
        end: 2,
        disk_space: DiskSpace::Low,
        complete_through: 1,
        hash: Some(hash),
        garbage: true,
        cannot_connect: false,
    };
    for prev in [id(1, 2), id(9, 9)] {
        member.hear(2, 9, heartbeat(prev, 0));
        member.sync();
        let sent = member.take_sent();
        let [(2, 9, Message::Accepted { report, .. } | Message::Rejected { report, .. })] = &sent[..] else {
            panic!("{sent:?}")
        };
        assert_eq!(*report, own);
    }
}

#[test]
fn agreed_hash_is_sent_with_every_append() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    let agreed = StateHash { index: 1_024, digest: 5 };
    leader.node.set_agreed(agreed);
    leader.propose("x");
    assert_eq!(leader.appends_to(2)[0].agreed, Some(agreed));

    leader.ticks(31);
    assert_eq!(leader.role(), RoleName::Follower);
    assert!(leader.elect() > term);
    leader.ticks(5);
    assert_eq!(leader.appends_to(2)[0].agreed, None, "the next leader compares again");
}

#[test]
fn follower_outputs_the_agreed_hash() {
    let mut member = Member::with(3, &[1], |_| {});
    let agreed = StateHash { index: 1_024, digest: 5 };
    let Message::Append(append) = heartbeat(id(1, 1), 1) else { unreachable!() };
    member.hear(2, 1, Message::Append(raft::Append { agreed: Some(agreed), ..append.clone() }));
    assert_eq!(member.agreed, Some(agreed));
    assert_eq!(member.node.term(), Term(1));
    member.hear(2, 0, Message::Append(raft::Append { agreed: Some(agreed), ..append }));
    assert_eq!(member.agreed, None, "not what a deposed one says");
}
