//! The progress of a thread, for observers outside it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Counts the steps of one thread, without ever blocking it. If the step number stays the same, the thread is
/// stuck.
#[derive(Debug, Default)]
pub struct Watchdog {
    steps: AtomicU64,
    at_work: AtomicBool,
}

impl Watchdog {
    /// Marks the start of a step that should finish soon.
    pub fn begin_step(&self) {
        self.steps.fetch_add(1, Ordering::Relaxed);
        self.at_work.store(true, Ordering::Relaxed);
    }

    /// Marks the thread as idle, which may last indefinitely.
    pub fn set_idle(&self) {
        self.at_work.store(false, Ordering::Relaxed);
    }

    /// The number of the current step; `None` while the thread waits for work.
    pub fn step(&self) -> Option<u64> {
        self.at_work.load(Ordering::Relaxed).then(|| self.steps.load(Ordering::Relaxed))
    }
}
