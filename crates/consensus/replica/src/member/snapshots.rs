//! Compacts the log, keeps a checkpoint (a frozen copy of the state) while peers fetch it, and installs a
//! fetched snapshot.

use raft::{
    Index, LogId, Snapshot, Term,
    planted::{Bug, is_planted},
};

use super::{Replica, Reply, SnapshotInstall};
use crate::state::Position;

/// Ticks after which a checkpoint that no peer needs is released.
const CHECKPOINT_IDLE_TICKS: u64 = 3_000;

impl Replica {
    /// Cuts the log after a flush, and answers the requests for compaction. The state is durable up to
    /// `flushed`, so only peers still need the log up to there.
    pub(super) fn cut_log(&mut self, flushed: LogId) {
        self.flushing = false;
        let requests = std::mem::take(&mut self.compact_requests);
        let wanted = if requests.is_empty() { self.due_cut() } else { Some(self.cut_bound()) };
        let durable = if is_planted(Bug::CutPastFlushed) { self.applied } else { flushed.index };
        let target = wanted.map(|index| index.min(durable));

        // While a snapshot is being installed, the log already belongs to the new state.
        if let Some(index) =
            target.filter(|index| self.installing.is_none() && *index > self.node.mark().index)
        {
            let term = self.node.term_at(index).expect("the log holds the entries after its mark");
            self.node.compact(LogId { term, index });
            self.retention.cut(index);
        }

        let mark = self.node.mark();
        self.answer_all(requests, Reply::Compacted(mark));
    }

    /// Releases the checkpoint some time after its last use, or at once if checkpoints are paused or this
    /// node no longer leads. A checkpoint keeps files of the state from being freed.
    pub(super) fn release_idle_checkpoint(&mut self) {
        let Some(used_at) = self.checkpoint_used_at else { return };
        if self.checkpoints_paused && !self.checkpointing {
            self.drop_checkpoint();
        } else if self.node.offer_in_use().is_some() {
            self.checkpoint_used_at = Some(self.ticks);
        } else if !self.node.is_leader() || self.ticks - used_at > CHECKPOINT_IDLE_TICKS {
            self.drop_checkpoint();
        }
    }

    pub(super) fn drop_checkpoint(&mut self) {
        self.checkpoint_used_at = None;
        self.release_checkpoint = true;
        self.node.snapshot_gone();
    }

    /// Returns the index at which the log's size calls for a cut, if the peers allow one. Each cut costs a
    /// flush, so the cut waits for a peer that is catching up, instead of following it entry by entry.
    pub(super) fn due_cut(&self) -> Option<Index> {
        let target = self.retention.target()?.min(self.cut_bound());
        let is_due = target > self.node.mark().index && !self.node.is_needed_to_catch_up(target);
        is_due.then_some(target)
    }

    /// The last position at which the log may be cut: after a later cut, a peer could not continue from the
    /// snapshot that it is fetching.
    fn cut_bound(&self) -> Index {
        self.node.offer_in_use().map_or(Index::MAX, |offer| offer.index)
    }

    /// Begins to install a staged snapshot. Ignores it if another one is being installed, if it is not of the
    /// next generation, or if Raft has no use for it.
    pub(super) fn install(&mut self, snapshot: Snapshot) {
        let generation = snapshot.generation;
        if self.installing.is_some() || generation != self.next_generation() || !self.node.install(snapshot) {
            return;
        }

        self.generation = generation;
        self.installing = Some(SnapshotInstall { generation, seq: None, switching: false });
    }

    /// Continues from the state of an installed snapshot. The outcome of the writes in between stays unknown,
    /// because the snapshot does not contain their answers.
    pub(super) fn finish_install(&mut self, position: Position) {
        assert!(
            self.installing.take().is_some_and(|installing| installing.switching),
            "a switch that nobody asked for"
        );
        assert!(position.applied.index >= self.applied, "a snapshot leads forward");

        self.applying = false;
        self.applied = position.applied.index;
        self.hash = position.hash;
        self.level = position.level;
        self.record_collect(position.collect);
        self.retention.restart_at(self.applied);

        let waiting = self.writes.split_off(&(self.applied + 1, Term(0)));
        let skipped_writes = std::mem::replace(&mut self.writes, waiting);
        self.answer_all(skipped_writes.into_values(), Reply::Unknown);
        self.settle_changes();
        self.release_reads();
    }
}
