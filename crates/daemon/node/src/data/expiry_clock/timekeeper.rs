//! The expiry clock, shared between the task that advances it and the writes that need it.

use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use tokio::{sync::Notify, time::Instant};

use super::ExpiryClock;

/// The node's shared handle to the expiry clock.
#[derive(Debug)]
pub struct Timekeeper {
    expiry: Mutex<ExpiryState>,
    /// Wakes the clock task before its next check is due.
    pub(crate) wake: Notify,
    /// Locked while the leader is asked, so that concurrent reads share its answer.
    pub(crate) leader_reading: tokio::sync::Mutex<Option<Reading>>,
}

/// The exact time, as the leader has told it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub time: Duration,
    pub asked_at: Instant,
    pub valid_until: Instant,
}

/// The clock, and the deadlines that decide when it has to advance.
#[derive(Debug)]
pub struct ExpiryState {
    pub(crate) clock: ExpiryClock,
    /// The interval between time entries that bucket rules and uploads need; `None` if they need none.
    pub(crate) pause_s: Option<u64>,
    /// When the next key expires.
    pub(crate) next_expiry: Option<u64>,
    /// Whether a write has brought `next_expiry` forward, so that the clock task must reread the state. A
    /// read that is in progress may have missed that key.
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
        Timekeeper { expiry: Mutex::new(expiry), wake: Notify::new(), leader_reading: Default::default() }
    }
}

impl Timekeeper {
    /// Returns a copy of the clock.
    pub fn clock(&self) -> ExpiryClock {
        self.state().clock.clone()
    }

    /// Sets the interval between time entries, as computed by `expiry_clock::pause_s`.
    pub fn set_pause(&self, pause_s: Option<u64>) {
        self.state().pause_s = pause_s;
    }

    /// Records that a key was written that expires at `at`, and wakes the clock task if it is the next to
    /// expire.
    pub fn schedule_expiry(&self, at: u64) {
        let mut expiry = self.state();
        if expiry.next_expiry.is_none_or(|next_expiry| at < next_expiry) {
            expiry.next_expiry = Some(at);
            expiry.is_stale = true;
            self.wake.notify_one();
        }
    }

    /// Asks for a time entry, because a member's new process has connected. See [`ExpiryClock::request_entry`].
    pub fn request_entry(&self) {
        self.state().clock.request_entry();
        self.wake.notify_one();
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, ExpiryState> {
        self.expiry.lock().unwrap()
    }
}
