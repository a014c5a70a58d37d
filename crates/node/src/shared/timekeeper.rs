//! The expiry clock, shared between the task that advances it and the writes that need it.

use std::sync::{Mutex, MutexGuard};

use tokio::{sync::Notify, time::Instant};

use super::expiry_clock::Clock;

#[derive(Debug)]
pub struct Timekeeper {
    known: Mutex<Known>,
    /// Wakes the task before its next check.
    pub(crate) wake: Notify,
}

#[derive(Debug)]
pub struct Known {
    pub(crate) clock: Clock,
    /// The interval between time entries that rules and uploads need.
    pub(crate) pause_s: Option<u64>,
    /// When the next key expires.
    pub(crate) ends: Option<u64>,
    /// A key may expire earlier than that.
    pub(crate) is_old: bool,
}

impl Default for Timekeeper {
    fn default() -> Timekeeper {
        let known = Known { clock: Clock::new(Instant::now()), pause_s: None, ends: None, is_old: false };
        Timekeeper { known: Mutex::new(known), wake: Notify::new() }
    }
}

impl Timekeeper {
    /// The clock as it is now.
    pub fn clock(&self) -> Clock {
        self.known().clock.clone()
    }

    /// `pause_s`: see `expiry_clock::pause_s`.
    pub fn set_pause(&self, pause_s: Option<u64>) {
        self.known().pause_s = pause_s;
    }

    /// Records that a key was written that expires at this time.
    pub fn ends(&self, at: u64) {
        let mut known = self.known();
        if known.ends.is_none_or(|ends| at < ends) {
            (known.ends, known.is_old) = (Some(at), true);
            self.wake.notify_one();
        }
    }

    pub(crate) fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap()
    }
}
