//! The results of a run.

use super::{FaultCounts, fault::Fault};
use crate::properties::CheckCounts;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// A hash of everything that happened, in order.
    pub trace: u64,
    /// The number of events: messages handled or lost, completed storage jobs, crashes, faults, client calls.
    pub events: u64,
    pub fault_counts: FaultCounts,
    pub checks: CheckCounts,
    pub answers: AnswerCounts,
    /// The number of committed entries.
    pub committed: u64,
    /// The duration in virtual ticks.
    pub ticks: u64,
}

/// The number of answers of each kind. A run that never produces a kind proves nothing about it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AnswerCounts {
    pub written: u64,
    pub condition_false: u64,
    /// Writes whose session had expired.
    pub expired: u64,
    pub overwritten: u64,
    pub refused: u64,
    pub no_space: u64,
    pub blob_not_held: u64,
    pub unknown: u64,
    pub read: u64,
    /// Membership changes.
    pub changed: u64,
    pub transferred: u64,
    pub compacted: u64,
    /// Installed snapshots.
    pub installed: u64,
    /// Blob collections that were begun.
    pub collected: u64,
    /// Nodes that were found to have lost data.
    pub suspected: u64,
    pub timed_out: u64,
    /// Changes to the cluster's authorities and tokens.
    pub trusted: u64,
    pub copied: u64,
    /// The copies that were moves.
    pub moved: u64,
    /// Values that came back from the trash.
    pub restored: u64,
    /// Values made of uploaded parts.
    pub completed: u64,
    /// Values deleted by the rules of their bucket.
    pub retired: u64,
    /// Copies and values in parts that were not made, because something had changed meanwhile.
    pub source_changed: u64,
    /// Transactions that were executed.
    pub transacted: u64,
    /// Transactions with a condition that did not hold.
    pub untrue: u64,
    /// Keys that were deleted because they expired.
    pub ended: u64,
    pub locked: u64,
    /// Changes that watchers received.
    pub watched: u64,
    /// How often a watcher reconnected in the middle of an entry's changes.
    pub watched_on: u64,
    /// How often a watcher started over, because members kept refusing to resume its watch.
    pub watch_restarts: u64,
    /// Writes for which a board that does not lead asked who has the blob.
    pub relayed: u64,
    /// The kinds of commands that were committed: one bit for each [`samples::Kind`].
    pub commands: u128,
}

impl Report {
    /// Whether this class of faults had an effect in the run.
    pub fn acted(&self, fault: Fault) -> bool {
        self.fault_counts.of(fault) > 0
    }
}
