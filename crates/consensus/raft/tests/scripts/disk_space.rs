//! Free disk space: which leaders refuse new data, and which members still accept entries.

use raft::{Append, DiskSpace, Message};

use crate::member::{Member, accepted, acknowledged, append, id, rejected, report};

/// The answer of a peer that has the log up to `index` on its disk, and reports this much free space.
fn accepted_with_space(index: u64, disk_space: DiskSpace) -> Message {
    Message::Accepted { matched: index, durable: index, round: 0, report: report(disk_space, index) }
}

#[test]
fn new_leader_refuses_until_a_quorum_reports_space() {
    let mut leader = Member::of(5);
    let term = leader.elect();
    leader.sync();
    leader.node.set_disk_space(DiskSpace::Enough);
    assert!(leader.node.is_refusing());

    leader.hear(2, term, accepted_with_space(1, DiskSpace::Enough));
    leader.hear(3, term, accepted_with_space(1, DiskSpace::Low));
    assert!(leader.node.is_refusing(), "two of five");

    leader.hear(4, term, accepted_with_space(1, DiskSpace::Enough));
    assert!(!leader.node.is_refusing());

    leader.hear(4, term, accepted_with_space(1, DiskSpace::Floor));
    assert!(leader.node.is_refusing(), "what was reported last counts");
}

#[test]
fn leader_without_space_refuses() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    for peer in [2, 3] {
        leader.hear(peer, term, accepted_with_space(1, DiskSpace::Enough));
    }
    leader.node.set_disk_space(DiskSpace::Low);
    assert!(leader.node.is_refusing());
    leader.node.set_disk_space(DiskSpace::Enough);
    assert!(!leader.node.is_refusing());
}

#[test]
fn a_refusing_leader_says_so_and_goes_on_committing() {
    let mut leader = Member::of(3);
    let term = leader.lead();
    leader.propose("a delete");
    let append = &leader.appends_to(2)[0];
    assert!(append.refusing && append.entries.len() == 1);
    leader.sync();
    leader.hear(2, term, accepted_with_space(2, DiskSpace::Low));
    assert_eq!(leader.node.commit(), 2);
}

#[test]
fn below_the_floor_only_a_refusing_leader_appends() {
    let mut member = Member::with(3, &[1], |_| {});
    member.node.set_disk_space(DiskSpace::Floor);
    let Message::Append(two_more) = append(id(1, 1), &[1, 1], 1) else { unreachable!() };

    member.hear(2, 1, Message::Append(two_more.clone()));
    assert_eq!((member.last(), member.writing.len()), (1, 0));
    let sent = member.take_sent();
    let [(2, 1, Message::Accepted { matched: 1, durable: 1, round: 0, report })] = sent[..] else {
        panic!("it only lags: {sent:?}")
    };
    assert_eq!(report.disk_space, DiskSpace::Floor);
    assert!(member.node.is_too_full_to_follow());

    member.hear(2, 1, Message::Append(Append { refusing: true, ..two_more }));
    assert!(!member.node.is_too_full_to_follow());
    member.sync();
    assert_eq!(acknowledged(&member.take_sent()), Some((3, 3)));
}

#[test]
fn below_the_floor_existing_entries_are_acked() {
    let mut member = Member::with(3, &[1, 1], |_| {});
    member.node.set_disk_space(DiskSpace::Floor);
    member.hear(2, 1, append(id(0, 0), &[1, 1, 1], 0));
    assert_eq!(acknowledged(&member.take_sent()), Some((2, 2)));
}

#[test]
fn a_peer_below_its_floor_is_not_sent_what_it_would_not_take() {
    let mut leader = Member::of(3);
    leader.node.set_disk_space(DiskSpace::Enough);
    let term = leader.lead();
    assert!(!leader.node.is_refusing());

    leader.hear(3, term, accepted_with_space(1, DiskSpace::Floor));
    leader.propose("x");
    assert_eq!(leader.appends_to(3), []);
    leader.ticks(5);
    assert!(leader.appends_to(3).iter().all(|append| append.entries.is_empty()), "heartbeats go on");

    leader.hear(3, term, accepted_with_space(1, DiskSpace::Enough));
    assert_eq!(leader.appends_to(3)[0].entries.len(), 1);
}

#[test]
fn space_of_an_offline_peer_does_not_block_commits() {
    let mut leader = Member::of(3);
    leader.node.set_disk_space(DiskSpace::Enough);
    let term = leader.lead();
    leader.hear(2, term, accepted_with_space(1, DiskSpace::Enough));
    leader.hear(3, term, accepted_with_space(1, DiskSpace::Floor));
    assert!(!leader.node.is_refusing());

    for _ in 0..40 {
        leader.ticks(5);
        leader.hear(3, term, accepted_with_space(1, DiskSpace::Floor));
    }
    assert!(leader.node.is_refusing(), "who is left takes entries from no other");

    leader.propose("a delete");
    assert_eq!(leader.appends_to(3).iter().map(|append| append.entries.len()).sum::<usize>(), 1);
}

#[test]
fn peer_below_the_floor_catches_up_only_if_needed() {
    let mut leader = Member::with(3, &[1; 20], |config| config.cache_max_bytes = 0);
    leader.node.set_disk_space(DiskSpace::Enough);
    let term = leader.elect();
    leader.sync();
    leader.hear(2, term, accepted(21));

    leader.hear(3, term, rejected(20, id(0, 0)));
    leader.hear(3, term, accepted_with_space(0, DiskSpace::Floor));
    assert!(leader.need.is_empty(), "2 is there");

    for _ in 0..40 {
        leader.ticks(5);
        leader.hear(3, term, accepted_with_space(0, DiskSpace::Floor));
    }
    assert!(leader.node.is_refusing());
    assert_eq!(leader.need.first().map(|need| need.first), Some(1));
}
