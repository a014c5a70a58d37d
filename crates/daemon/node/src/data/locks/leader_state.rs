//! The leader's in-memory lock state.

use std::sync::Mutex;

use super::{leases::Leases, queue::WaitQueues};

/// A leader's record of lock holders and waiters.
#[derive(Debug, Default)]
pub struct Locks {
    pub(super) leases: Mutex<Leases>,
    pub(super) queue: Mutex<WaitQueues>,
}

impl Locks {
    /// Describes those who wait for a lock at this node, the next holder first.
    pub fn waiters(&self, name: &str) -> Vec<String> {
        self.queue.lock().unwrap().waiters(name)
    }
}
