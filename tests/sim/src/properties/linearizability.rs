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

/// The client that deletes keys by itself.
const NOBODY: u64 = u64::MAX;
/// The maximum number of search steps for each key. A search without a verdict is a failure.
const STEPS_MAX: u64 = 300_000;

#[derive(Debug, Default)]
pub struct Linearizability {
    history: History,
}

impl Linearizability {
    pub fn done(&mut self, call: Call, seen: Action, now: u64) {
        self.history.done(call, seen, now);
    }

    /// The call stays open forever, because its outcome is unknown.
    pub fn unknown(&mut self, call: Call) {
        self.history.unknown(call);
    }

    /// A key was deleted although no client asked for it. Nothing else happens at that tick of the `clock`.
    pub fn ended(&mut self, key: u64, clock: &mut u64) {
        let delete = Action::Delete { existed: None };
        self.history.done(Call::new(NOBODY, key, delete, *clock + 1), delete, *clock + 2);
        *clock += 2;
    }

    /// Checks a write that is answered now. Entry `at` executed it. `floor` was committed when it was called
    /// for, and everything up to `end` is committed.
    pub fn write(at: Index, floor: Index, end: Index) -> Verdict {
        Property::Linearizability.holds(floor < at && at <= end, || {
            format!("entry {at} executed a write that was called for at {floor} and answered at {end}")
        })
    }

    /// Checks a read that is answered from the state at `at`. `floor` was committed when it was requested.
    pub fn read(at: Index, floor: Index) -> Verdict {
        Property::Linearizability
            .holds(at >= floor, || format!("a read at {at} misses what was committed up to {floor}"))
    }

    pub fn calls(&self) -> usize {
        self.history.operations().len()
    }

    pub fn check(&self) -> Verdict {
        match linearizability::check(&self.history, STEPS_MAX) {
            SearchVerdict::Ok => Ok(()),
            SearchVerdict::Violation(why) => Err(Property::Linearizability.broken(why)),
            SearchVerdict::NoVerdict { key, steps } => Err(Property::Linearizability
                .broken(format!("no verdict on key {key} after {steps} steps of the search"))),
        }
    }
}
