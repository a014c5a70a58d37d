//! No client gets the lock while another holds it with a valid fencing number. A run has only one lock.
//!
//! A fencing number is valid until any client asks to free it. From then on the lock may be freed at any
//! time, so later replies to its holder do not count.

use std::collections::BTreeSet;

use raft::LogId;
use replica::state::{FENCE_FLOOR_MAX, LockChange, LockOutcome};

use super::{Property, Verdict};

#[derive(Clone, Debug, Default)]
pub struct Locks {
    /// The lock's holder and fencing number according to the log; `None` while it is free.
    held: Option<([u8; 16], u64)>,
    /// The client to which the lock was last granted, while its number is valid.
    granted: Option<(usize, u64)>,
    /// The fencing numbers that are no longer valid.
    given_up: BTreeSet<u64>,
    /// How far fences are ahead of log indexes.
    offset: u64,
}

impl Locks {
    /// Records that a client is about to ask to free or expire the lock with this fencing number.
    pub fn gives_up(&mut self, fence: u64) {
        self.given_up.insert(fence);
        self.granted.take_if(|(_, granted)| *granted == fence);
    }

    /// Checks the reply to a client that wants the lock.
    pub fn check_reply(&mut self, client: usize, outcome: LockOutcome) -> Verdict {
        let LockOutcome::Taken { fence } = outcome else { return Ok(()) };
        if self.given_up.contains(&fence) {
            return Ok(());
        }

        let before = self.granted.replace((client, fence));
        Property::Locks.holds(before.is_none_or(|before| before == (client, fence)), || {
            format!("client {client} gets the lock with number {fence}, and {before:?} still holds it")
        })
    }

    /// Applies a committed change to the model, and returns the expected outcome.
    pub(super) fn change(&mut self, at: LogId, change: &LockChange) -> LockOutcome {
        match (change, self.held) {
            (LockChange::Take(wanted), Some((holder, fence))) if wanted.holder == holder => {
                LockOutcome::Taken { fence }
            }
            (LockChange::Take(_), Some((_, fence))) => LockOutcome::Held { fence },
            (LockChange::Take(wanted), None) => {
                let fence = at.index + self.offset;
                self.held = Some((wanted.holder, fence));
                LockOutcome::Taken { fence }
            }
            (LockChange::RaiseFence { floor }, _) => {
                self.offset = self.offset.max(FENCE_FLOOR_MAX.min(*floor).saturating_sub(at.index));
                LockOutcome::FenceRaised
            }
            (LockChange::Expire { term, .. }, _) if *term != at.term.0 => LockOutcome::NotHeld,
            (LockChange::Free { fence, .. } | LockChange::Expire { fence, .. }, Some((_, held)))
                if held == *fence =>
            {
                self.held = None;
                LockOutcome::Freed
            }
            (LockChange::Free { .. } | LockChange::Expire { .. }, _) => LockOutcome::NotHeld,
        }
    }
}
