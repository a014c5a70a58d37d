//! The first commands of a recovered cluster, which keep the fencing numbers of its locks growing.
//!
//! They enter the log in one batch with the new membership, so no lock can be granted before them.

use std::sync::Arc;

use raft::Payload;
use replica::{
    Command, FLOOR, Operation,
    state::{self, LockChange},
};
use storage::{LogStore, StateStore};

/// How many bytes of the log are in memory at a time.
const PAGE_BYTES: usize = 1 << 20;

/// Returns the commands that raise the fences above all that the old cluster has given out.
pub(super) fn first_commands(
    state: Option<&dyn StateStore>,
    log: &dyn LogStore,
    now_ms: u64,
) -> Result<Vec<Arc<[u8]>>, storage::Error> {
    // A recovery accepts damaged records. The clock then stands in for the offset.
    let mut offset = state.and_then(|state| state::fence_offset(state).ok()).unwrap_or(0);
    let level = state.and_then(|state| state::level(state).ok()).unwrap_or(0);

    // After a power cut, an earlier floor may be only in the log.
    let image = log.load(0)?;
    let mut next = image.mark.index + 1;
    while next <= image.last.index {
        for entry in log.entries(next, image.last.index, PAGE_BYTES)? {
            if let Payload::Command(bytes) = &entry.payload
                && let Ok(Command { operation: Operation::Lock(LockChange::RaiseFence { floor }), .. }) =
                    Command::decode(bytes)
            {
                offset = offset.max(floor);
            }
            next += 1;
        }
    }

    let floor = rules::fences::floor(offset.saturating_add(image.last.index), None, now_ms);
    let raise_level = (level < FLOOR).then_some(Operation::Level(FLOOR));
    let operations = raise_level.into_iter().chain([Operation::Lock(LockChange::RaiseFence { floor })]);
    let encode = |operation: Operation| Command { session: None, operation, origin: None }.encode().into();
    Ok(operations.map(encode).collect())
}

#[cfg(test)]
mod tests {
    use raft::{Batch, Entry, HardState, LogId, NodeId, Term};
    use storage::{Formation, MemLog};

    use super::*;

    #[test]
    fn each_recovery_raises_the_fences_even_without_a_clock() {
        let log = MemLog::create(&Formation {
            node: NodeId(1),
            cluster_name: "home".into(),
            promised: None,
            started: None,
        });
        let mut highest = 0;
        for index in 1..=3 {
            let raise = first_commands(None, &log, 0).unwrap().pop().unwrap();
            let Operation::Lock(LockChange::RaiseFence { floor }) =
                Command::decode(&raise).unwrap().operation
            else {
                panic!("the last command raises the fences")
            };
            assert!(floor > highest + 1_000_000_000, "{floor} after {highest}");
            highest = floor;

            let entries = vec![Entry { id: LogId::new(Term(1), index), payload: Payload::Command(raise) }];
            let hard = Some(HardState { term: Term(1), vote: None });
            log.persist(&[Batch { hard, entries, ..Batch::default() }]).unwrap();
        }
    }
}
