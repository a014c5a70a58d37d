//! Log compaction and snapshots: the log is cut up to the flushed state, and a fetched state replaces the
//! member's own.
//!
//! The *mark* is the position just before the log's first entry. A leader offers a *checkpoint* of its state
//! to a peer that is behind the mark. The peer *stages* the fetched copy, and then switches to it.

use raft::{DiskSpace, Index, Message, Snapshot, StateHash};
use replica::{ApplyJob, Failure, Input, Limits, Reply, state};
use storage::{MemState, StateStore};

use super::stage::{Stage, id, noops, put};

/// Commits `count` writes, one after the other.
fn write_some(stage: &mut Stage, first_ticket: u64, count: u64) {
    for ticket in first_ticket..first_ticket + count {
        stage.write(ticket, put("a", "x"));
        stage.peers_agree();
    }
}

#[test]
fn the_log_is_cut_only_where_the_flushed_state_stands() {
    let mut stage = Stage::leader(&[1, 2, 3], Stage::keeping(8));
    write_some(&mut stage, 10, 4);
    stage.flush();
    let flushed = stage.replica.applied();
    assert_eq!(stage.replica.node().mark().index, 0, "short enough");

    write_some(&mut stage, 20, 40);
    assert_eq!(
        (stage.flushes, stage.replica.node().mark().index),
        (1, 0),
        "asked once, and nothing cut before it is answered"
    );

    stage.give(Input::Flushed(id(stage.term(), flushed)));
    assert_eq!(stage.replica.node().mark().index, flushed, "as far as that flush reached");

    stage.flush();
    let (applied, mark) = (stage.replica.applied(), stage.replica.node().mark().index);
    assert!(mark > flushed && applied - mark >= 8, "{mark} of {applied}");
}

/// The state has usually flushed up to the mark by itself, and a flush for the newest entries would add a
/// small table.
#[test]
fn cut_needs_a_flush_only_up_to_its_mark() {
    let mut stage = Stage::leader(&[1, 2, 3], Stage::keeping(8));
    while stage.flushes == 0 {
        let ticket = 10 + stage.replica.applied();
        write_some(&mut stage, ticket, 1);
    }
    let through = stage.flush_through.unwrap();
    assert!(through + 8 <= stage.replica.applied(), "{through} of {}", stage.replica.applied());
}

#[test]
fn who_asks_for_a_cut_gets_it_after_a_flush() {
    let mut stage = Stage::leader(&[1, 2, 3], Limits::default());
    write_some(&mut stage, 10, 5);
    stage.give(Input::Compact { ticket: 20 });
    stage.give(Input::Compact { ticket: 21 });
    assert_eq!((stage.flushes, stage.reply(20)), (1, None));

    let applied = id(stage.term(), stage.replica.applied());
    stage.flush();
    assert_eq!(
        (stage.reply(20), stage.reply(21)),
        (Some(Reply::Compacted(applied)), Some(Reply::Compacted(applied)))
    );
    assert_eq!(stage.replica.node().mark(), applied);
}

/// A leader that has cut its log, so that member 3 lacks entries that are no longer there.
fn with_a_laggard(keep: u64) -> Stage {
    let mut stage = Stage::leader(&[1, 2, 3], Stage::keeping(keep));
    stage.silent = [3].into();
    write_some(&mut stage, 10, 4);
    stage.give(Input::Compact { ticket: 99 });
    stage.flush();
    laggard_rejects(&mut stage);
    stage
}

/// Member 3 rejects an append at the mark, and reports that its log ends at index 1.
fn laggard_rejects(stage: &mut Stage) {
    let (term, mark) = (stage.term(), stage.replica.node().mark().index);
    let report = raft::Report { boot: 1, end: 1, ..raft::Report::default() };
    stage.hear(3, term, Message::Rejected { prev: mark, hint: id(term, 1), round: 0, report });
}

#[test]
fn one_checkpoint_is_made_and_offered() {
    let mut stage = with_a_laggard(1_000);
    (0..3).for_each(|_| laggard_rejects(&mut stage));
    assert_eq!(stage.checkpoints, 1);

    let mark = id(stage.term(), stage.replica.applied());
    stage.give(Input::Checkpointed(mark));
    stage.sent.clear();
    for _ in 0..5 {
        stage.give(Input::Tick);
    }

    let offers = stage.sent.iter().filter_map(|envelope| match &envelope.message {
        Message::Append(append) if envelope.to.0 == 3 => append.offer,
        _ => None,
    });
    assert_eq!(offers.collect::<Vec<_>>(), [mark]);
}

#[test]
fn unreadable_checkpoint_is_replaced_while_a_peer_wants_it() {
    let mut stage = with_a_laggard(1_000);
    for made in 1..=2 {
        assert_eq!(stage.checkpoints, made);
        stage.give(Input::Checkpointed(id(stage.term(), stage.replica.applied())));
        laggard_rejects(&mut stage);
        assert_eq!(stage.checkpoints, made);
        stage.give(Input::CheckpointUnusable);
        for _ in 0..5 {
            stage.give(Input::Tick);
            laggard_rejects(&mut stage);
        }
    }
}

/// Otherwise the flush, which does not lead to a cut, would be requested again at once for as long as the
/// fetch takes.
#[test]
fn no_repeated_flushes_during_a_fetch() {
    let mut stage = with_a_laggard(8);
    let mark = id(stage.term(), stage.replica.applied());
    stage.give(Input::Checkpointed(mark));

    let before = stage.flushes;
    for round in 0..20 {
        write_some(&mut stage, 1_000 + 10 * round, 10);
        laggard_rejects(&mut stage);
        if stage.flushes > before + round {
            stage.flush();
        }
    }

    assert_eq!(stage.replica.node().mark(), mark, "it can go on from there");
    assert_eq!(stage.flushes, before);
}

/// How many entries are written during a snapshot transfer: far more than the log usually keeps.
const BACKLOG: u64 = 100;

/// Returns a leader, and the index of the snapshot that member 3 has just installed, `BACKLOG` entries
/// behind.
fn after_a_long_transfer() -> (Stage, Index) {
    let mut stage = with_a_laggard(8);
    let mark = stage.replica.applied();
    stage.give(Input::Checkpointed(id(stage.term(), mark)));
    write_some(&mut stage, 1_000, BACKLOG);
    acknowledge(&mut stage, mark, DiskSpace::Unknown);
    (stage, mark)
}

/// Member 3 reports that its log is durable up to `index`.
fn acknowledge(stage: &mut Stage, index: Index, disk_space: DiskSpace) {
    let report = raft::Report { boot: 1, end: index, disk_space, ..raft::Report::default() };
    stage.hear(3, stage.term(), Message::Accepted { matched: index, durable: index, round: 0, report });
}

fn mark_after_a_flush(stage: &mut Stage) -> Index {
    stage.flush();
    stage.replica.node().mark().index
}

#[test]
fn peer_that_outpaces_the_writes_needs_no_second_snapshot() {
    for entries_per_write in [2, 3, 10, 99] {
        let (mut stage, mut durable) = after_a_long_transfer();
        for ticket in 2_000..2_000 + 2 * BACKLOG {
            assert!(mark_after_a_flush(&mut stage) <= durable, "at {entries_per_write} entries per write");
            write_some(&mut stage, ticket, 1);
            durable = (durable + entries_per_write).min(stage.last().index);
            acknowledge(&mut stage, durable, DiskSpace::Unknown);
        }
    }
}

#[test]
fn log_is_flushed_and_cut_once_when_the_peer_has_caught_up() {
    let (mut stage, mark) = after_a_long_transfer();
    let before = stage.flushes;
    acknowledge(&mut stage, mark + BACKLOG / 2, DiskSpace::Unknown);
    assert_eq!(stage.flushes, before);
    acknowledge(&mut stage, mark + BACKLOG, DiskSpace::Unknown);
    assert_eq!(stage.flushes, before + 1);
    assert_eq!(mark_after_a_flush(&mut stage), mark + BACKLOG - 8);
}

#[test]
fn stalled_peer_keeps_the_log_until_its_backlog_has_doubled() {
    let (mut stage, mark) = after_a_long_transfer();
    write_some(&mut stage, 2_000, BACKLOG - 1);
    assert_eq!(mark_after_a_flush(&mut stage), mark);
    write_some(&mut stage, 3_000, 1);
    assert!(mark_after_a_flush(&mut stage) > mark + BACKLOG);
}

#[test]
fn silence_a_full_disk_and_a_requested_cut_end_the_wait() {
    let silence = |stage: &mut Stage, _| {
        for _ in 0..1_000 {
            stage.give(Input::Tick);
            stage.peers_agree();
        }
    };
    let full_disk = |stage: &mut Stage, mark| acknowledge(stage, mark, DiskSpace::Floor);
    let request = |stage: &mut Stage, _| stage.give(Input::Compact { ticket: 2_000 });
    let events: [fn(&mut Stage, Index); 3] = [silence, full_disk, request];

    for (number, event) in events.into_iter().enumerate() {
        let (mut stage, mark) = after_a_long_transfer();
        event(&mut stage, mark);
        assert!(stage.replica.node().is_leader());
        assert!(mark_after_a_flush(&mut stage) > mark, "event {number}");
    }
}

/// Returns a follower that has applied two entries, and a separate state that has applied 50.
fn lagging() -> (Stage, MemState) {
    let mut stage = Stage::new(&[1, 2, 3], Limits::default());
    stage.hear(2, 1, noops(id(0, 0), &[1, 1], 2));
    let ahead = MemState::new();
    let entries: Vec<_> =
        (1..=50).map(|index| raft::Entry { id: id(1, index), payload: raft::Payload::Noop }).collect();
    state::apply(&ahead, &entries).unwrap();
    (stage, ahead)
}

/// Describes `source` as a snapshot that is staged as the member's next generation.
fn snapshot(stage: &Stage, source: &MemState) -> Snapshot {
    Snapshot {
        mark: source.applied().unwrap(),
        generation: stage.replica.next_generation(),
        membership: None,
    }
}

#[test]
fn staged_state_is_active_only_once_the_log_names_it() {
    let (mut stage, ahead) = lagging();
    stage.syncs = false;
    stage.give(Input::Staged(snapshot(&stage, &ahead)));
    assert_eq!((stage.job.clone(), stage.writing.len()), (None, 1));
    stage.hear(2, 1, noops(id(1, 50), &[1], 51));
    assert_eq!(stage.job, None, "entries after the mark are not for the old state");

    stage.syncs = true;
    stage.run_effects();
    assert_eq!(stage.job, Some(ApplyJob::Switch { generation: 1 }));
    assert_eq!(stage.replica.applied(), 2, "until the switch is made");

    stage.state = ahead;
    stage.job = None;
    stage.give(Input::Switched(state::position(&stage.state).unwrap()));
    assert_eq!(stage.replica.applied(), 51, "and then it goes on at once");
    assert_eq!(stage.replica.state_hash(), state::state_hash(&stage.state).unwrap());
}

#[test]
fn stale_staged_state_is_ignored() {
    let (mut stage, ahead) = lagging();
    stage.give(Input::Staged(Snapshot { generation: 7, ..snapshot(&stage, &ahead) }));
    stage.give(Input::Staged(Snapshot { mark: id(1, 2), ..snapshot(&stage, &ahead) }));
    assert_eq!((stage.job.clone(), stage.replica.next_generation()), (None, 1));
    stage.give(Input::Staged(snapshot(&stage, &ahead)));
    stage.give(Input::Staged(snapshot(&stage, &ahead)));
    assert_eq!(stage.replica.next_generation(), 2, "once");
}

#[test]
fn running_apply_job_finishes_before_the_switch() {
    let (mut stage, ahead) = lagging();
    stage.applies = false;
    stage.hear(2, 1, noops(id(1, 2), &[1, 1], 4));
    assert!(matches!(stage.job, Some(ApplyJob::Entries(_))));
    stage.give(Input::Staged(snapshot(&stage, &ahead)));
    stage.applies = true;
    stage.run_effects();
    assert_eq!((stage.replica.applied(), stage.job.clone()), (4, Some(ApplyJob::Switch { generation: 1 })));
}

#[test]
fn entries_that_were_to_be_read_from_the_log_may_be_gone_then() {
    let (mut stage, ahead) = lagging();
    stage.applies = false;
    stage.hear(2, 1, noops(id(1, 2), &[1, 1], 4));
    stage.job = None;
    stage.give(Input::Staged(snapshot(&stage, &ahead)));
    assert_eq!(stage.job, None);
    stage.give(Input::NothingApplied);
    assert_eq!(stage.job, Some(ApplyJob::Switch { generation: 1 }));
}

#[test]
fn install_pauses_fetches_flushes_and_cuts() {
    let (mut stage, ahead) = lagging();
    stage.state.flush().unwrap();
    stage.give(Input::Staged(snapshot(&stage, &ahead)));
    stage.give(Input::Compact { ticket: 10 });
    stage.give(Input::Flushed(id(1, 2)));
    let Message::Append(append) = noops(id(1, 60), &[], 60) else { unreachable!() };
    stage.hear(2, 1, Message::Append(raft::Append { offer: Some(id(1, 60)), ..append.clone() }));
    assert_eq!((stage.fetch, stage.flushes), (None, 0));

    stage.state = ahead;
    stage.give(Input::Switched(state::position(&stage.state).unwrap()));
    assert!(stage.replica.node().mark().index == 50);
    stage.hear(2, 1, Message::Append(raft::Append { offer: Some(id(1, 60)), ..append }));
    assert_eq!(stage.fetch.map(|fetch| fetch.mark), Some(id(1, 60)));
}

#[test]
fn what_became_of_writes_that_a_snapshot_skips_stays_unknown() {
    let mut stage = Stage::leader(&[1, 2, 3], Limits::default());
    let (term, last) = (stage.term(), stage.last());
    stage.write(10, put("a", "in doubt"));
    stage.give(Input::Change { ticket: 11, change: raft::Change::Remove(raft::NodeId(3)) });
    stage.hear(2, term + 1, noops(last, &[], last.index));

    let ahead = MemState::new();
    let entries: Vec<_> =
        (1..=50).map(|index| raft::Entry { id: id(term + 1, index), payload: raft::Payload::Noop }).collect();
    state::apply(&ahead, &entries).unwrap();
    stage.give(Input::Staged(snapshot(&stage, &ahead)));
    assert_eq!((stage.reply(10), stage.reply(11)), (None, None));

    stage.state = ahead;
    stage.give(Input::Switched(state::position(&stage.state).unwrap()));
    assert_eq!(
        (stage.reply(10), stage.reply(11)),
        (Some(Reply::Unknown), Some(Reply::Unknown)),
        "their answers are not in it"
    );
}

#[test]
fn snapshot_completes_waiting_reads() {
    let (mut stage, ahead) = lagging();
    stage.hear(2, 1, noops(id(1, 50), &[], 50));
    stage.give(Input::Read { ticket: 10 });
    let asked = stage
        .sent
        .iter()
        .find_map(|envelope| if let Message::ReadIndex { id } = envelope.message { Some(id) } else { None });
    stage.hear(2, 1, Message::ReadIndexReply { id: asked.expect("the leader is asked"), index: Some(40) });
    assert_eq!(stage.reply(10), None);

    stage.give(Input::Staged(snapshot(&stage, &ahead)));
    stage.state = ahead;
    stage.give(Input::Switched(state::position(&stage.state).unwrap()));
    assert_eq!(stage.reply(10), Some(Reply::ReadNow));

    stage.write(11, put("a", "x"));
    assert_eq!(stage.reply(11), Some(Reply::NotExecuted(Failure::NotLeader(Some(raft::NodeId(2))))));
}

#[test]
fn hashes_made_by_the_old_state_are_still_held_against_it() {
    let mut stage = Stage::new(&[1, 2, 3], Limits::default());
    stage.rules.hash_period = 1;
    stage.hear(2, 1, noops(id(0, 0), &[1, 1], 2));

    let (_, ahead) = lagging();
    stage.give(Input::Staged(snapshot(&stage, &ahead)));
    stage.state = ahead;
    stage.give(Input::Switched(state::position(&stage.state).unwrap()));

    let Message::Append(append) = noops(id(1, 50), &[], 50) else { unreachable!() };
    stage.hear(
        2,
        1,
        Message::Append(raft::Append { agreed: Some(StateHash { index: 2, digest: 1 }), ..append }),
    );
    assert!(stage.suspect.is_some(), "whatever made it differ is still there");
}
