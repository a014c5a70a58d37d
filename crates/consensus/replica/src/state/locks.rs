//! Named, exclusive locks with leases and fencing numbers.
//!
//! A lock is held until an entry frees it. Either the holder frees it, or the leader does, once it has not
//! heard from the holder for the length of the *lease*. Renewals cost no entries: only the leader knows of
//! them.
//!
//! A lock's fencing number, its *fence*, is the index of the entry that took it plus an offset that never
//! decreases. So it grows with each holder, and a system that the holder writes to can refuse a smaller one.
//! The offset is 0 until a restore raises it, because the log of a new cluster starts at 1 again.

use raft::{
    Index, LogId,
    planted::{Bug, is_planted},
};
use serde::{Deserialize, Serialize};
use storage::{StateStore, Write};

use super::{ApplyBatch, Table, layout, table::number};
use crate::{Error, WallTime};

pub const LOCK_NAME_MAX_BYTES: usize = 256;
/// The most locks that can be held at a time.
pub const LOCKS_MAX: usize = 10_000;

/// Longest description of a holder. Longer ones are truncated.
pub const LOCK_WHO_MAX_BYTES: usize = 256;
/// The highest floor for fences. It leaves 2^48 entries until 2^53, where JSON readers start to round numbers.
pub const FENCE_FLOOR_MAX: u64 = (1 << 53) - (1 << 48);

const LOCKS: Table<str, Lock> = Table::new(layout::LOCKS, "lock");

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockChange {
    Take(Lock),
    /// Frees the lock if it still has this fence.
    Free {
        name: String,
        fence: Index,
    },
    /// Like `Free`, proposed by the leader of `term` when the lease has run out. In an entry of another term
    /// it frees nothing: in between, another leader may have renewed the lease.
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
    /// A random id of the holder. Taking a lock again with the same id succeeds, and keeps the fence.
    pub holder: [u8; 16],
    /// A description of the holder, for people.
    pub who: String,
    /// The lease: how long the holder may be silent before it loses the lock.
    pub silence_s: u32,
    pub since: WallTime,
    /// The fencing number. Apply assigns it, and ignores the value in a command.
    pub fence: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockOutcome {
    Taken {
        fence: Index,
    },
    /// Somebody else holds the lock.
    Held {
        fence: Index,
    },
    Freed,
    /// Nothing was freed: the lock is not held with this fence, or an `Expire` is from another term.
    NotHeld,
    /// `LOCKS_MAX` locks are held already, or the name is too long.
    TooMany,
    /// The outcome of every `RaiseFence` (level 5).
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

    /// Stores the number of held locks, and notes in `changes` that a lock was taken or freed.
    fn set_lock_count(&mut self, count: u64) {
        self.changes.locks = true;
        self.writes.push(Write::Put(layout::LOCK_COUNT.to_vec(), count.to_be_bytes().to_vec()));
    }
}
