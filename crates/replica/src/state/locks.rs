//! Locks that one holder has at a time.
//!
//! A lock stays until an entry frees it. The holder frees it itself, or the leader does, once the holder has
//! not spoken to it for the lock's time. That the holder is alive costs no entries: only the leader knows it.
//!
//! The number of a lock, its *fence*, is the index of the entry that took it plus an offset that never
//! decreases. So it grows with each holder, and whatever the holder writes to can refuse a smaller one. The offset
//! is 0 until a restore raises it, because the log of a new cluster starts at 1 again.

use raft::{
    Index, LogId,
    planted::{Bug, is_planted},
};
use serde::{Deserialize, Serialize};
use storage::{StateStore, Write};

use super::{ApplyBatch, Table, features::number, layout};
use crate::{Error, WallTime};

pub const LOCK_NAME_MAX_BYTES: usize = 256;
/// Locks held at a time.
pub const LOCKS_MAX: usize = 10_000;

/// Longest description of a holder. Longer ones are truncated.
pub const LOCK_WHO_MAX_BYTES: usize = 256;
/// The highest floor for fences. It leaves 2^48 entries until 2^53, where JSON readers start to round numbers.
pub const FENCE_FLOOR_MAX: u64 = (1 << 53) - (1 << 48);

const LOCKS: Table<str, Lock> = Table::new(layout::LOCKS, "lock");

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockChange {
    Take(Lock),
    /// Frees the lock if it still has this number.
    Free {
        name: String,
        fence: Index,
    },
    /// As `Free`, because the leader of this term has not heard from the holder for too long. In the log of
    /// another term this frees nothing: in between, another leader may have confirmed to the holder that it holds the
    /// lock.
    Expire {
        name: String,
        fence: Index,
        term: u64,
    },
    /// Locks that are taken from now on get fences above `floor`, or above [`FENCE_FLOOR_MAX`] if that
    /// is lower. Locks that are held keep theirs.
    RaiseFence {
        floor: u64,
    },
}

/// A lock that somebody holds, or wants to hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    pub name: String,
    /// A random number of the holder. It gets the lock that it already has.
    pub holder: [u8; 16],
    /// Who that is, for people.
    pub who: String,
    /// How long the holder may be silent.
    pub silence_s: u32,
    pub since: WallTime,
    /// The number of the lock; whatever it is in a command.
    pub fence: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockOutcome {
    Taken {
        fence: Index,
    },
    /// Somebody else holds it.
    Held {
        fence: Index,
    },
    Freed,
    /// It was not held with this number.
    NotHeld,
    /// As many locks as possible are held.
    TooMany,
    /// Level 5.
    FenceRaised,
}

/// How far fences are ahead of log indexes.
pub fn fence_offset(store: &dyn StateStore) -> Result<u64, Error> {
    Ok(number(store, layout::FENCE_OFFSET)?.unwrap_or(0))
}

/// The locks that are held, in order of their names.
pub fn locks(store: &dyn StateStore) -> Result<Vec<Lock>, Error> {
    LOCKS.list(store, LOCKS_MAX)
}

pub fn lock(store: &dyn StateStore, name: &str) -> Result<Option<Lock>, Error> {
    LOCKS.get(store, name)
}

impl ApplyBatch<'_> {
    pub(super) fn change_locks(&mut self, id: LogId, change: LockChange) -> Result<LockOutcome, Error> {
        match change {
            LockChange::Take(wanted) => {
                match lock(self.store, &wanted.name)? {
                    Some(held) if held.holder == wanted.holder => {
                        return Ok(LockOutcome::Taken { fence: held.fence });
                    }
                    Some(held) if !is_planted(Bug::LockTakenTwice) => {
                        return Ok(LockOutcome::Held { fence: held.fence });
                    }
                    _ => {}
                }
                let count = number(self.store, layout::LOCK_COUNT)?.unwrap_or(0);
                if wanted.name.len() > LOCK_NAME_MAX_BYTES || count >= LOCKS_MAX as u64 {
                    return Ok(LockOutcome::TooMany);
                }
                let who = wanted.who[..wanted.who.floor_char_boundary(LOCK_WHO_MAX_BYTES)].to_owned();
                let fence = id.index.saturating_add(fence_offset(self.store)?);
                let new_lock = Lock { fence, who, ..wanted };
                self.writes.push(LOCKS.put(&new_lock.name, &new_lock));
                self.set_lock_count(count + 1);
                Ok(LockOutcome::Taken { fence })
            }
            LockChange::RaiseFence { floor } => {
                let offset = floor.min(FENCE_FLOOR_MAX).saturating_sub(id.index);
                if offset > fence_offset(self.store)? {
                    self.writes
                        .push(Write::Put(layout::FENCE_OFFSET.to_vec(), offset.to_be_bytes().to_vec()));
                }
                Ok(LockOutcome::FenceRaised)
            }
            LockChange::Expire { term, .. } if term != id.term.0 => Ok(LockOutcome::NotHeld),
            LockChange::Free { name, fence } | LockChange::Expire { name, fence, .. } => {
                if lock(self.store, &name)?.is_none_or(|held| held.fence != fence) {
                    return Ok(LockOutcome::NotHeld);
                }
                self.writes.push(LOCKS.delete(&name));
                self.set_lock_count(number(self.store, layout::LOCK_COUNT)?.unwrap_or(0).saturating_sub(1));
                Ok(LockOutcome::Freed)
            }
        }
    }

    /// Called whenever a lock is taken or freed.
    fn set_lock_count(&mut self, count: u64) {
        self.changes.locks = true;
        self.writes.push(Write::Put(layout::LOCK_COUNT.to_vec(), count.to_be_bytes().to_vec()));
    }
}
