//! The leader's in-memory lock state.

pub mod leases;
pub mod queue;

use std::sync::Mutex;

use self::{leases::Leases, queue::Queue};

/// A leader's record of lock holders and waiters.
#[derive(Debug, Default)]
pub struct Locks {
    pub(crate) leases: Mutex<Leases>,
    pub(crate) queue: Mutex<Queue>,
}
