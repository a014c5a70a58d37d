//! The expected outcomes of commands on small records, which have no independent model. The real state machine applies
//! them one at a time, on a store that never fails. So this finds what depends on batches, restarts or snapshots.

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
