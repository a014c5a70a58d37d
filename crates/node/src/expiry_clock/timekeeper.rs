//! The expiry clock, shared between the task that advances it and the writes that need it.

use std::sync::{Mutex, MutexGuard};

use tokio::{sync::Notify, time::Instant};

use super::ExpiryClock;

#[derive(Debug)]
pub struct Timekeeper {
    expiry: Mutex<ExpiryState>,
    /// Wakes the task before its next check.
    pub(crate) wake: Notify,
}

#[derive(Debug)]
pub struct ExpiryState {
    pub(crate) clock: ExpiryClock,
    /// The interval between time entries that rules and uploads need.
    pub(crate) pause_s: Option<u64>,
    /// When the next key expires.
    pub(crate) next_expiry: Option<u64>,
    /// A key may expire earlier than that.
    pub(crate) is_stale: bool,
}

impl Default for Timekeeper {
    fn default() -> Timekeeper {
        let expiry = ExpiryState {
            clock: ExpiryClock::new(Instant::now()),
            pause_s: None,
            next_expiry: None,
            is_stale: false,
        };
        Timekeeper { expiry: Mutex::new(expiry), wake: Notify::new() }
    }
}

impl Timekeeper {
    /// The clock as it is now.
    pub fn clock(&self) -> ExpiryClock {
        self.state().clock.clone()
    }

    /// `pause_s`: see `expiry_clock::pause_s`.
    pub fn set_pause(&self, pause_s: Option<u64>) {
        self.state().pause_s = pause_s;
    }

    /// Records that a key was written that expires at this time.
    pub fn schedule_expiry(&self, at: u64) {
        let mut expiry = self.state();
        if expiry.next_expiry.is_none_or(|next_expiry| at < next_expiry) {
            expiry.next_expiry = Some(at);
            expiry.is_stale = true;
            self.wake.notify_one();
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, ExpiryState> {
        self.expiry.lock().unwrap()
    }
}
