//! What the leader remembers of locks.

pub mod hearing;
pub mod queue;

use std::sync::Mutex;

use self::{hearing::Hearing, queue::Queue};

/// What a leader remembers of those who hold locks and wait for them.
#[derive(Debug, Default)]
pub struct Locks {
    pub(crate) hearing: Mutex<Hearing>,
    pub(crate) queue: Mutex<Queue>,
}
