//! The open snapshots from which backups are read.
//!
//! Invariants:
//! - while a snapshot is open, no blob that it refers to is removed from this disk. This holds from before its
//!   copy of the state is made, because nobody knows yet what the copy will refer to;
//! - a snapshot ends when the disk is low on space and the snapshot keeps anything from being removed. So a
//!   backup never fills the disk of a cluster that relies on evicting old pictures.

use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicBool, Ordering},
};

use raft::Index;
use replica::state;
use storage::StateStore;
use tokio::sync::Notify;

/// Maximum number of open snapshots.
const SNAPSHOTS_MAX: usize = 2;

#[derive(Default)]
pub struct BackupSnapshots {
    registry: Mutex<Registry>,
    /// Notified when a snapshot has ended, so that the blobs it pinned can be deleted.
    pub ended: Notify,
}

#[derive(Default)]
struct Registry {
    /// The number of snapshots whose copy of the state is still being made.
    opening: usize,
    snapshots: Vec<Arc<BackupSnapshot>>,
}

/// A frozen copy of the state, from which one backup reads.
pub struct BackupSnapshot {
    pub id: u64,
    pub state: Arc<dyn StateStore>,
    /// The applied index of that state.
    pub revision: Index,
    /// Whether this snapshot has kept a blob from being removed.
    pub(crate) blocks_reclaim: AtomicBool,
}

/// The slot of one snapshot. The snapshot ends when this is dropped.
pub struct SnapshotSlot {
    snapshots: Arc<BackupSnapshots>,
    /// `None` until the snapshot is open.
    id: Option<u64>,
}

impl BackupSnapshots {
    /// Reserves a slot for a snapshot; `None` if too many are open. Must be called before the state is
    /// copied: the slot pins all blobs until it is opened or dropped.
    pub fn begin(self: &Arc<BackupSnapshots>) -> Option<SnapshotSlot> {
        let mut registry = self.registry();
        if registry.opening + registry.snapshots.len() >= SNAPSHOTS_MAX {
            return None;
        }
        registry.opening += 1;
        Some(SnapshotSlot { snapshots: self.clone(), id: None })
    }

    pub fn get(&self, id: u64) -> Option<Arc<BackupSnapshot>> {
        self.registry().snapshots.iter().find(|snapshot| snapshot.id == id).cloned()
    }

    /// Ends a snapshot, and wakes the collector to remove the blobs that it pinned.
    pub fn end(&self, id: u64) {
        self.registry().snapshots.retain(|snapshot| snapshot.id != id);
        self.ended.notify_one();
    }

    /// Whether a snapshot needs a blob. The first one that refers to it is marked with `blocks_reclaim`.
    ///
    /// The caller must first have checked that the active state does not refer to the blob: a copy made after
    /// this call then does not refer to it either.
    pub fn pins(&self, hash: &[u8; 32]) -> Result<bool, replica::Error> {
        let snapshots = {
            let registry = self.registry();
            if registry.opening > 0 {
                return Ok(true);
            }
            registry.snapshots.clone()
        };

        for snapshot in snapshots {
            if state::refers_to(&*snapshot.state, hash)? {
                snapshot.blocks_reclaim.store(true, Ordering::Relaxed);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn registry(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SnapshotSlot {
    /// Registers the frozen `state` under the random `id`. From now on the slot pins only that state's blobs.
    pub fn open(&mut self, id: u64, state: Arc<dyn StateStore>, revision: Index) {
        assert!(self.id.replace(id).is_none(), "a slot is for one snapshot");
        let mut registry = self.snapshots.registry();
        registry.opening -= 1;
        registry.snapshots.push(Arc::new(BackupSnapshot {
            id,
            state,
            revision,
            blocks_reclaim: AtomicBool::new(false),
        }));
    }
}

impl Drop for SnapshotSlot {
    fn drop(&mut self) {
        match self.id {
            Some(id) => self.snapshots.end(id),
            None => {
                self.snapshots.registry().opening -= 1;
                self.snapshots.ended.notify_one();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use raft::{Entry, LogId, Payload, Term};
    use replica::{Command, Condition, Key, Operation, Value};
    use storage::MemState;

    use super::*;

    const HASH: [u8; 32] = [7; 32];

    /// A state in which the blob is written at index 1 and deleted at index 2.
    fn state_at(index: Index) -> Arc<dyn StateStore> {
        let state = MemState::new();
        let key = || Key::new("image").unwrap();
        let value = Value::Blob { hash: HASH, size: 100_000 };
        let operations = [
            Operation::Put { key: key(), value, condition: Condition::Always, expires: None },
            Operation::Delete { key: key(), condition: Condition::Always },
        ];
        let entries: Vec<Entry> = (1..)
            .zip(operations)
            .take(index as usize)
            .map(|(index, operation)| Entry {
                id: LogId { term: Term(1), index },
                payload: Payload::Command(Command { session: None, operation, origin: None }.encode().into()),
            })
            .collect();

        state::apply(&state, &entries).unwrap();
        state.freeze().unwrap()
    }

    #[test]
    fn blob_is_pinned_from_before_the_copy_until_the_snapshot_ends() {
        let snapshots = Arc::new(BackupSnapshots::default());
        assert!(!snapshots.pins(&HASH).unwrap());

        let mut slot = snapshots.begin().unwrap();
        assert!(snapshots.pins(&HASH).unwrap(), "the copy may refer to it");

        slot.open(3, state_at(1), 1);
        assert!(snapshots.pins(&HASH).unwrap());
        assert!(!snapshots.pins(&[8; 32]).unwrap(), "others may go");

        drop(slot);
        assert!(!snapshots.pins(&HASH).unwrap());
        assert!(snapshots.get(3).is_none());
    }

    #[test]
    fn snapshots_pin_only_their_own_blobs_and_are_limited() {
        let snapshots = Arc::new(BackupSnapshots::default());
        let mut slot = snapshots.begin().unwrap();
        slot.open(4, state_at(2), 2);
        assert!(!snapshots.pins(&HASH).unwrap(), "the blob was deleted before");

        let second = snapshots.begin().unwrap();
        assert!(snapshots.begin().is_none());
        drop(second);
        assert!(snapshots.begin().is_some());
    }
}
