//! What the transfers of the state to peers share with `snapshots::space_guard`, which stops them when the disk
//! needs space.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

#[derive(Debug, Default)]
pub struct Transfers {
    /// Each running transfer has a receiver, and ends when this becomes true.
    pub paused: watch::Sender<bool>,
    /// How far a transfer has read its copy, since the guard last reset this.
    pub read_bytes: AtomicU64,
    /// How many have reached their end.
    pub completed: AtomicU64,
    /// What retention is to free on this disk for the next attempt, beyond its usual margin.
    pub reserve_bytes: AtomicU64,
}

impl Transfers {
    pub fn is_running(&self) -> bool {
        self.paused.receiver_count() > 0
    }

    pub fn record_progress(&self, read_bytes: u64) {
        self.read_bytes.fetch_max(read_bytes, Ordering::Relaxed);
    }
}
