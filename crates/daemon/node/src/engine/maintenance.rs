//! The thread that makes the state durable before the log is compacted, and makes frozen copies of the state
//! for peers that need a snapshot.

use std::sync::Arc;

use raft::Index;
use replica::Input;
use storage::{StateGenerations, StateStore};

use super::{Inbox, OfferedSnapshot, Worker};
use crate::{engine::active_state::ActiveState, fatal::FatalErrors};

pub enum Job {
    /// Make the state durable up to this entry at least.
    Flush(Index),
    /// Make a frozen copy of the state of this generation.
    Checkpoint { generation: u64 },
    /// Remove a frozen copy that nobody needs any more.
    Remove(Arc<dyn StateStore>),
}

/// Starts the thread. It puts frozen copies into `offered`, and delivers its results to `inbox`.
pub fn start(
    generations: Arc<dyn StateGenerations>,
    state: ActiveState,
    offered: Arc<OfferedSnapshot>,
    inbox: Arc<Inbox>,
    fatal: FatalErrors,
) -> Worker<Job> {
    Worker::spawn("maintenance", move |jobs| {
        for job in jobs {
            let result = match job {
                Job::Flush(index) => state.get().flush_up_to(index).map(Input::Flushed),
                Job::Checkpoint { generation } => generations
                    .checkpoint(generation)
                    .and_then(|copy| offered.put(copy))
                    .map(Input::Checkpointed),
                Job::Remove(copy) => {
                    drop(copy);
                    continue;
                }
            };

            match result {
                Ok(input) => inbox.complete([input]),
                Err(error) => return fatal.report("the state", &error),
            }
        }
    })
}
