//! Syncs of the log and the anchor: several batches at a time, late, out of order or not at all.
//!
//! The *anchor* records how far the log once reached, so that a start can detect lost data. A *group* is the
//! batches that share one sync.

use raft::{Seq, planted};
use replica::Input;

use super::{
    board::{NextSync, Process},
    fault::Fault,
    world::{Event, Phase, World},
};
use crate::properties::Verdict;

/// The maximum number of batches in one sync.
const SYNC_BATCHES_MAX: usize = 4;
/// The anchor lags by at most this many entries.
const ANCHOR_LAG_MAX: u64 = 8;

impl World {
    /// Begins syncs for the waiting batches. Only with `Fault::OutOfOrder` do several run at once.
    pub(super) fn begin_syncs(&mut self, board: usize) {
        let in_flight_max =
            if self.plan.has(Fault::OutOfOrder) && self.phase == Phase::Safety { 3 } else { 1 };
        let now = self.now;
        let host = &mut self.boards[board];
        let boot = host.boots;
        let slow = host.slow_until > now;
        let Some(Process::Member(member)) = &mut host.process else { return };

        while member.in_flight < in_flight_max && member.waiting() > 0 {
            member.groups += 1;
            member.in_flight += 1;
            let group = member.groups;
            let count = self.disk_rng.between(1, SYNC_BATCHES_MAX as u64) as usize;
            for pending in
                member.pending_batches.iter_mut().filter(|pending| pending.group.is_none()).take(count)
            {
                pending.group = Some(group);
            }

            let mut duration = self.disk_rng.between(100, self.plan.sync_max);
            if slow {
                duration *= 15;
            }
            if let NextSync::Stalls(stall) = host.next_sync {
                duration += stall;
                host.next_sync = NextSync::Fine;
            }
            self.queue.post(now + duration, Event::Synced { board, boot, group });
        }
    }

    /// Handles the end of a sync: reports its batches as durable, and begins the next syncs. A failed sync
    /// crashes the board.
    pub(super) fn on_synced(&mut self, board: usize, boot: u64, group: u64) -> Verdict {
        let host = &mut self.boards[board];
        if host.boots != boot {
            return Ok(());
        }
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };

        if host.next_sync == NextSync::Fails {
            self.fault_counts.increment(Fault::FailingSync);
            return self.crash(board);
        }
        let in_order = member.pending_batches.front().is_none_or(|pending| pending.group == Some(group));
        if !in_order {
            self.fault_counts.increment(Fault::OutOfOrder);
        }

        let too_early = planted::is_planted(planted::Bug::AnchorBeforeSync);
        if too_early && let Some(pending) = member.pending_batches.back() {
            // The planted bug: the anchor covers entries that the next sync has yet to write.
            if let Some(last) = pending.batch.entries.last()
                && last.id.index > host.card.anchor.reached.index
            {
                let hard = host.card.log.hard;
                host.card.write_anchor(hard, last.id);
            }
        }

        let done: Vec<Seq> = member.complete(group, &mut host.card.log);
        self.raise_anchor(board);
        for seq in done {
            self.feed(board, Input::Persisted(seq))?;
        }
        self.begin_syncs(board);
        Ok(())
    }

    /// Updates the anchor after a sync, to cover entries that this sync or an earlier one has made durable.
    pub(super) fn raise_anchor(&mut self, board: usize) {
        let lag = self.disk_rng.between(1, ANCHOR_LAG_MAX);
        let host = &mut self.boards[board];
        let Some(Process::Member(member)) = &host.process else { return };
        let settled = member.settled();
        if settled.index >= host.card.anchor.reached.index + lag && host.card.log.covers(settled) {
            let hard = host.card.log.hard;
            host.card.write_anchor(hard, settled);
        }
    }
}
