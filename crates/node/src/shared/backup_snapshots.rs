//! The moments that last.
//!
//! Invariants:
//! - while a moment lasts, no blob that it refers to is removed from this disk. This holds from before its copy
//!   of the state is made, because nobody knows yet what the copy will refer to;
//! - a moment ends when the disk is short of room and the moment keeps anything from being removed. So a backup
//!   never fills the disk of a cluster that deletes old pictures to go on.

use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicBool, Ordering},
};

use raft::Index;
use replica::state;
use storage::StateStore;
use tokio::sync::Notify;

/// Moments that last at a time.
const MOMENTS_MAX: usize = 2;

#[derive(Default)]
pub struct BackupSnapshots {
    lasting: Mutex<Lasting>,
    /// Notified when a moment has ended: blobs that had to stay for it can go.
    pub ended: Notify,
}

#[derive(Default)]
struct Lasting {
    /// Moments whose copy of the state is being made.
    beginning: usize,
    moments: Vec<Arc<Moment>>,
}

pub struct Moment {
    pub id: u64,
    pub state: Arc<dyn StateStore>,
    /// The applied index of that state.
    pub revision: Index,
    /// A blob would have been removed but for this moment.
    pub(crate) is_in_the_way: AtomicBool,
}

/// The right to one moment. The moment ends when this is dropped.
pub struct Place {
    moments: Arc<BackupSnapshots>,
    /// `None` until the moment has begun.
    id: Option<u64>,
}

impl BackupSnapshots {
    /// Must be called before the state is copied. `None`: as many moments as allowed last already.
    pub fn begin(self: &Arc<BackupSnapshots>) -> Option<Place> {
        let mut lasting = self.lasting();
        if lasting.beginning + lasting.moments.len() >= MOMENTS_MAX {
            return None;
        }
        lasting.beginning += 1;
        Some(Place { moments: self.clone(), id: None })
    }

    pub fn get(&self, id: u64) -> Option<Arc<Moment>> {
        self.lasting().moments.iter().find(|moment| moment.id == id).cloned()
    }

    pub fn end(&self, id: u64) {
        self.lasting().moments.retain(|moment| moment.id != id);
        self.ended.notify_one();
    }

    /// Whether a moment needs a blob. The state in force must have been asked before, and must not refer to it: a
    /// copy that begins after this answer then does not refer to it either.
    pub fn need(&self, hash: &[u8; 32]) -> Result<bool, replica::Error> {
        let moments = {
            let lasting = self.lasting();
            if lasting.beginning > 0 {
                return Ok(true);
            }
            lasting.moments.clone()
        };
        for moment in moments {
            if state::refers_to(&*moment.state, hash)? {
                moment.is_in_the_way.store(true, Ordering::Relaxed);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn lasting(&self) -> MutexGuard<'_, Lasting> {
        self.lasting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Place {
    /// `state`: the frozen copy. `id`: a random number.
    pub fn open(&mut self, id: u64, state: Arc<dyn StateStore>, revision: Index) {
        assert!(self.id.replace(id).is_none(), "a place is for one moment");
        let mut lasting = self.moments.lasting();
        lasting.beginning -= 1;
        lasting.moments.push(Arc::new(Moment { id, state, revision, is_in_the_way: AtomicBool::new(false) }));
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        match self.id {
            Some(id) => self.moments.end(id),
            None => {
                self.moments.lasting().beginning -= 1;
                self.moments.ended.notify_one();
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

    /// A state in which the image is written at index 1 and deleted at index 2.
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
                payload: Payload::Command(Command { session: None, operation }.encode().into()),
            })
            .collect();
        state::apply(&state, &entries).unwrap();
        state.freeze().unwrap()
    }

    #[test]
    fn an_image_stays_from_before_the_copy_is_made_until_the_moment_ends() {
        let moments = Arc::new(BackupSnapshots::default());
        assert!(!moments.need(&HASH).unwrap());
        let mut place = moments.begin().unwrap();
        assert!(moments.need(&HASH).unwrap(), "the copy may refer to it");
        place.open(3, state_at(1), 1);
        assert!(moments.need(&HASH).unwrap());
        assert!(!moments.need(&[8; 32]).unwrap(), "others may go");
        drop(place);
        assert!(!moments.need(&HASH).unwrap());
        assert!(moments.get(3).is_none());
    }

    #[test]
    fn a_moment_needs_only_what_it_refers_to_and_there_are_few_of_them() {
        let moments = Arc::new(BackupSnapshots::default());
        let mut place = moments.begin().unwrap();
        place.open(4, state_at(2), 2);
        assert!(!moments.need(&HASH).unwrap(), "the image was deleted before");
        let second = moments.begin().unwrap();
        assert!(moments.begin().is_none());
        drop(second);
        assert!(moments.begin().is_some());
    }
}
