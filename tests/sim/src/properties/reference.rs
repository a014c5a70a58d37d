//! The expected outcomes of commands that have no independent model, such as those on logins and cameras.
//!
//! The real state machine applies them one at a time, on a store that never fails. A comparison with the
//! members therefore finds outcomes that depend on batches, restarts or snapshots.

use raft::{Entry, LogId, Payload, Term};
use replica::{
    Command, Operation,
    state::{self, Outcome},
};
use storage::MemState;

#[derive(Debug, Default)]
pub struct Reference {
    state: MemState,
    applied: u64,
}

impl Reference {
    /// Applies the operation, and returns its outcome. Entries are numbered independently of the cluster's
    /// log.
    pub fn apply(&mut self, operation: &Operation) -> Outcome {
        self.applied += 1;
        let command = Command { session: None, operation: operation.clone(), origin: None };
        let entry = Entry {
            id: LogId::new(Term(1), self.applied),
            payload: Payload::Command(command.encode().into()),
        };

        let applied = state::apply(&self.state, &[entry]).expect("this store has no faults");
        applied.outcomes[0].1.expect("a command has an outcome")
    }
}
