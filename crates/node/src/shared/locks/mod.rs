//! What the leader remembers of locks.

pub mod leases;
pub mod queue;

use std::sync::Mutex;

use self::{leases::Leases, queue::Queue};

/// What a leader remembers of those who hold locks and wait for them.
#[derive(Debug, Default)]
pub struct Locks {
    pub(crate) leases: Mutex<Leases>,
    pub(crate) queue: Mutex<Queue>,
}
