//! The operations that clients saw are linearizable: in some order, each call takes effect at one instant
//! between its start and its end.
//!
//! Two independent checks see to that. The first one searches through what clients saw of each key. It needs
//! no knowledge of the cluster, but cannot check whether the writes of a transaction take effect together. So
//! the second one goes by the log, across all keys: each write and each transaction takes effect
//! when its entry is committed. That is between its call and its answer, and the answer is the one that a
//! plain map gives when it executes the log (`ExactlyOnce`). A read shows the keys as they were at some instant
//! between its call and its answer.

use linearizability::{Action, Call, History, Verdict as SearchVerdict};
use raft::Index;

use super::{Property, Verdict};

/// The client number for deletions that no call in the history accounts for.
const NOBODY: u64 = u64::MAX;
/// The maximum number of search steps for each key. A search without a verdict is a failure.
const STEPS_MAX: u64 = 300_000;

#[derive(Debug, Default)]
pub struct Linearizability {
    history: History,
}

impl Linearizability {
    /// Records an answered call. `seen` is the action together with its answer.
    pub fn done(&mut self, call: Call, seen: Action, now: u64) {
        self.history.done(call, seen, now);
    }

    /// Records a call of unknown outcome, which stays open forever.
    pub fn unknown(&mut self, call: Call) {
        self.history.unknown(call);
    }

    /// Records that a key was deleted by expiry, by a rule or by a move. Advances `clock`, so that no other
    /// event coincides with the deletion.
    pub fn ended(&mut self, key: u64, clock: &mut u64) {
        let delete = Action::Delete { existed: None };
        self.history.done(Call::new(NOBODY, key, delete, *clock + 1), delete, *clock + 2);
        *clock += 2;
    }

    /// Checks that the entry `at`, which executed a write, was committed between the write's call and its
    /// answer. `floor` and `end` are the commit indexes at those two times.
    pub fn write(at: Index, floor: Index, end: Index) -> Verdict {
        Property::Linearizability.holds(floor < at && at <= end, || {
            format!("entry {at} executed a write that was called for at {floor} and answered at {end}")
        })
    }

    /// Checks that a read from the state at index `at` is not stale. `floor` was the commit index at its
    /// call.
    pub fn read(at: Index, floor: Index) -> Verdict {
        Property::Linearizability
            .holds(at >= floor, || format!("a read at {at} misses what was committed up to {floor}"))
    }

    /// The number of operations in the history.
    pub fn calls(&self) -> usize {
        self.history.operations().len()
    }

    /// Searches the recorded history for a valid order of each key's operations.
    pub fn check(&self) -> Verdict {
        match linearizability::check(&self.history, STEPS_MAX) {
            SearchVerdict::Ok => Ok(()),
            SearchVerdict::Violation(why) => Err(Property::Linearizability.broken(why)),
            SearchVerdict::NoVerdict { key, steps } => Err(Property::Linearizability
                .broken(format!("no verdict on key {key} after {steps} steps of the search"))),
        }
    }
}
