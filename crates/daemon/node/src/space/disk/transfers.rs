//! State shared between the transfers of snapshots to peers and `snapshots::space_guard`, which stops them
//! when the disk needs space.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

#[derive(Debug, Default)]
pub struct Transfers {
    /// The signal to stop. Each running transfer holds a receiver, and ends when the value becomes true.
    pub paused: watch::Sender<bool>,
    /// The furthest that a transfer has read into its snapshot since the guard last reset this.
    pub read_bytes: AtomicU64,
    /// The number of transfers that have finished since the guard last reset this.
    pub completed: AtomicU64,
    /// The bytes that retention is to free on this disk for the next attempt, beyond its usual margin.
    pub wanted_bytes: AtomicU64,
}

impl Transfers {
    pub fn is_running(&self) -> bool {
        self.paused.receiver_count() > 0
    }

    pub fn record_progress(&self, read_bytes: u64) {
        self.read_bytes.fetch_max(read_bytes, Ordering::Relaxed);
    }
}
