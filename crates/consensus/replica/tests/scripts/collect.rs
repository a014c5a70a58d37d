//! Which members must hold a blob before its manifest enters the log, and when unreferenced blobs may be
//! deleted.
//!
//! A *manifest* is the entry that assigns a blob to a key. Unreferenced blobs are *garbage*, and may be
//! deleted only after a `collect` entry.

use std::collections::BTreeSet;

use raft::{Change, DiskSpace, Index, Intent, Message, NodeId, Report, Term};
use replica::{BlobAcks, Condition, Failure, Input, Key, Limits, Operation, Reply, Value, state};

use super::stage::{Stage, id, noops};

fn manifest() -> Operation {
    let value = Value::Blob { hash: [5; 32], size: 1 << 30 };
    Operation::Put { key: Key::new(*b"k").unwrap(), value, condition: Condition::Always, expires: None }
}

/// Proposes a manifest whose blob `nodes` have confirmed in this term, after the `collect` entry at the given
/// index (0 if none). Returns the reply once the peers have answered.
fn upload(stage: &mut Stage, ticket: u64, collect: Index, nodes: &[u64]) -> Option<Reply> {
    let nodes: BTreeSet<NodeId> = nodes.iter().map(|id| NodeId(*id)).collect();
    let acks = Some(BlobAcks { term: Term(stage.term()), collect, nodes });
    stage.give(Input::Write {
        ticket,
        command: replica::Command { session: None, operation: manifest(), origin: None },
        acks,
    });
    stage.peers_agree();
    stage.reply(ticket)
}

const NOT_HELD: Option<Reply> = Some(Reply::NotExecuted(Failure::BlobNotHeld));

fn limits(collect_ticks: u64) -> Limits {
    Limits { collect_ticks, ..Limits::default() }
}

fn ticks(stage: &mut Stage, count: usize) {
    for _ in 0..count {
        stage.tick();
    }
}

#[test]
fn where_there_is_no_garbage_nothing_is_collected() {
    let mut stage = Stage::leader(&[1, 2, 3], limits(20));
    let last = stage.last();
    ticks(&mut stage, 200);
    assert_eq!((stage.last(), stage.replica.collect_index()), (last, Some(0)));
}

#[test]
fn garbage_anywhere_leads_to_a_collection_now_and_then() {
    let mut stage = Stage::leader(&[1, 2, 3], limits(100));
    stage
        .reports
        .insert(3, Report { boot: 1, disk_space: DiskSpace::Enough, garbage: true, ..Report::default() });
    ticks(&mut stage, 505);
    assert!((4..=6).contains(&stage.collected.len()), "{:?}", stage.collected);
    assert_eq!(stage.replica.collect_index(), stage.collected.last().copied());
    assert_eq!(state::collect(&stage.state).unwrap(), *stage.collected.last().unwrap());
}

/// Garbage may be all that fills the disks. A single full member stops no writes, so it changes nothing.
#[test]
fn garbage_is_collected_sooner_without_space() {
    let collections = |short_of_space: &[u64]| {
        let mut stage = Stage::leader(&[1, 2, 3], limits(1_000));
        for peer in short_of_space {
            let report = Report { boot: 1, disk_space: DiskSpace::Low, garbage: true, ..Report::default() };
            stage.reports.insert(*peer, report);
        }
        ticks(&mut stage, 2_000);
        stage.collected.len()
    };

    assert!((15..=21).contains(&collections(&[2, 3])));
    assert!((1..=3).contains(&collections(&[3])));
}

#[test]
fn collect_soon_collects_once_when_there_is_garbage() {
    let mut stage = Stage::leader(&[1, 2, 3], limits(1_000));
    stage.give(Input::Garbage(true));
    ticks(&mut stage, 50);
    assert_eq!(stage.collected.len(), 1);

    stage.give(Input::Garbage(false));
    stage.give(Input::CollectSoon);
    ticks(&mut stage, 100);
    assert_eq!(stage.collected.len(), 1, "there is none");

    stage.give(Input::Garbage(true));
    ticks(&mut stage, 500);
    assert_eq!(stage.collected.len(), 2, "the next one takes its time");
}

#[test]
fn first_garbage_of_a_new_member_is_collected_at_once() {
    let mut stage = Stage::leader(&[1, 2], limits(10_000));
    stage.give(Input::Garbage(true));
    ticks(&mut stage, 50);
    stage.give(Input::Change { ticket: 1, change: Change::AddLearner(NodeId(3), Intent::Promote) });
    ticks(&mut stage, 200);
    assert!(stage.replica.node().membership().is_voter(NodeId(3)));
    assert_eq!(stage.collected.len(), 1);

    let report = Report { boot: 1, disk_space: DiskSpace::Low, garbage: true, ..Report::default() };
    stage.reports.insert(3, report);
    ticks(&mut stage, 500);
    assert_eq!(stage.collected.len(), 2, "the next one takes its time");
}

#[test]
fn whoever_leads_next_does_not_collect_again_at_once() {
    let mut stage = Stage::new(&[1, 2, 3], limits(1_000));
    let collect = replica::Command { session: None, operation: Operation::<Vec<u8>>::Collect, origin: None };
    let entry = raft::Entry { id: id(1, 1), payload: raft::Payload::Command(collect.encode().into()) };
    let Message::Append(append) = noops(id(0, 0), &[], 1) else { unreachable!() };
    stage.hear(2, 1, Message::Append(raft::Append { entries: vec![entry], ..append }));
    assert_eq!(stage.collected, [1]);

    stage.give(Input::Garbage(true));
    stage.lead();
    ticks(&mut stage, 600);
    assert_eq!(stage.collected, [1]);
    ticks(&mut stage, 400);
    assert_eq!(stage.collected.len(), 2);
}

#[test]
fn appended_collect_voids_earlier_blob_acks() {
    let mut stage = Stage::leader(&[1, 2, 3], limits(10_000));
    assert!(matches!(upload(&mut stage, 10, 0, &[1, 2, 3]), Some(Reply::Written(_))));

    stage.give(Input::Garbage(true));
    let before = stage.last();
    while stage.last() == before {
        stage.give(Input::Tick);
    }
    assert_eq!(stage.collected, [], "no quorum has it yet");

    let collect = stage.last().index;
    assert_eq!(upload(&mut stage, 11, 0, &[1, 2, 3]), NOT_HELD);
    assert!(matches!(upload(&mut stage, 12, collect, &[1, 2]), Some(Reply::Written(_))));
    assert_eq!(stage.collected, [collect]);
    assert_eq!(upload(&mut stage, 13, collect - 1, &[1, 2, 3]), NOT_HELD);
    assert_eq!(
        upload(&mut stage, 14, collect + 1, &[1, 2, 3]),
        NOT_HELD,
        "nor any of which this log knows nothing"
    );
}

#[test]
fn leader_waits_for_a_possibly_unapplied_collect() {
    let mut stage = Stage::new(&[1, 2, 3], limits(10_000));
    stage.give(Input::DiskSpace(DiskSpace::Enough));
    stage.applies = false;
    ticks(&mut stage, 300);
    assert!(stage.replica.node().is_settled_leader());
    assert_eq!(stage.replica.collect_index(), None);
    assert_eq!(upload(&mut stage, 10, 0, &[1, 2, 3]), NOT_HELD);

    stage.applies = true;
    stage.run_effects();
    assert_eq!(stage.replica.collect_index(), Some(0));
}

/// The `collect` entry was proposed and then truncated by another leader, and its index is later than the
/// start of the current leadership.
#[test]
fn truncated_collect_is_not_awaited() {
    let mut stage = Stage::leader(&[1, 2, 3], limits(100_000));
    let before = stage.last();
    for ticket in 0..5 {
        stage.write(ticket, super::stage::put("a", "lost"));
    }
    stage.give(Input::Garbage(true));
    while stage.last().index < before.index + 6 {
        stage.give(Input::Tick);
    }
    stage.give(Input::Garbage(false));

    let term = stage.term();
    stage.sent.clear();
    stage.hear(2, term + 1, noops(before, &[term + 1], before.index + 1));
    stage.sent.clear();

    stage.lead();
    assert_eq!(stage.replica.collect_index(), Some(0), "no log has one");
    assert!(matches!(upload(&mut stage, 10, 0, &[1, 2, 3]), Some(Reply::Written(_))));
}

#[test]
fn in_a_joint_phase_a_blob_needs_a_quorum_of_each_half() {
    let mut stage = Stage::leader(&[1, 2, 3], limits(10_000));
    // Neither 1 nor 2 has every blob, so the joint phase lasts.
    stage.reports.insert(2, Report { boot: 1, disk_space: DiskSpace::Enough, ..Report::default() });
    stage
        .give(Input::Change { ticket: 1, change: Change::AddLearner(NodeId(4), Intent::Replace(NodeId(3))) });
    ticks(&mut stage, 100);
    assert!(stage.replica.node().membership().is_joint());

    assert_eq!(upload(&mut stage, 10, 0, &[1, 4]), NOT_HELD, "two of the new three, one of the old");
    assert_eq!(upload(&mut stage, 11, 0, &[1, 3]), NOT_HELD, "and the other way round");
    assert!(matches!(upload(&mut stage, 12, 0, &[1, 3, 4]), Some(Reply::Written(_))));
}

#[test]
fn the_word_of_a_peer_that_forgot_is_none() {
    let mut stage = Stage::leader(&[1, 2, 3], limits(10_000));
    stage.write(1, super::stage::put("a", "x"));
    stage.peers_agree();

    // Member 2 restarts without an entry that it had acknowledged.
    let (term, end) = (stage.term(), stage.last().index - 1);
    let report = Report { boot: 2, end, disk_space: DiskSpace::Enough, ..Report::default() };
    for round in [0, 1] {
        stage.hear(2, term, Message::Accepted { matched: end, durable: end, round, report });
    }
    stage.reports.insert(2, report);

    // Member 2 answered first so far. The leader turns to member 3 with the next tick.
    stage.tick();
    assert_eq!(upload(&mut stage, 10, 0, &[1, 2]), NOT_HELD, "what it reported before may be lost as well");
    assert!(matches!(upload(&mut stage, 11, 0, &[1, 2, 3]), Some(Reply::Written(_))));
}
