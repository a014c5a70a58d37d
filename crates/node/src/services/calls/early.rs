//! Looks a key up while its read still waits for the read index.
//!
//! A client that asks for one key at a time would otherwise wait for the peers first, and then for the disk.
//!
//! Invariants:
//! - an early lookup counts only if the applied index is the same before it begins and after the read is confirmed.
//!   A confirmed read must see the entries up to its read index. These are applied by then, so they were applied
//!   before the lookup began;
//! - a stream has one early lookup at most, even if the disk hangs and nobody waits for the result any more.

use std::{mem, sync::Arc};

use raft::Index;
use replica::{
    Error, Key,
    state::{self, Record},
};
use storage::StateStore;
use tokio::task::{JoinHandle, spawn_blocking};

/// A lookup that has begun, and may be done.
pub type Lookup = JoinHandle<Result<Option<Record>, Error>>;

/// The early lookups of one stream.
pub struct Early {
    /// The applied index when the latest single read arrived.
    applied: Index,
    begun: Option<Begun>,
}

struct Begun {
    /// The number of the request for the read index.
    number: u64,
    /// The applied index before the lookup began.
    applied: Index,
    lookup: Lookup,
}

impl Early {
    pub fn new(applied: Index) -> Early {
        Early { applied, begun: None }
    }

    /// Begins a lookup, unless it would probably be in vain because others write. `applied` must be read before
    /// `store` is taken: a snapshot may replace the state between the two.
    pub fn begin(&mut self, number: u64, key: &Key, applied: Index, store: Arc<dyn StateStore>) {
        let is_quiet = mem::replace(&mut self.applied, applied) == applied;
        if is_quiet && self.begun.as_ref().is_none_or(|begun| begun.lookup.is_finished()) {
            let key = key.clone();
            let lookup = spawn_blocking(move || state::get(&*store, &key));
            self.begun = Some(Begun { number, applied, lookup });
        }
    }

    /// The lookup of a read that is confirmed now, if it counts. `applied` tells the present applied index.
    pub fn take(&mut self, number: u64, applied: impl FnOnce() -> Index) -> Option<Lookup> {
        let begun = self.begun.take_if(|begun| begun.number == number && begun.applied == applied())?;
        Some(begun.lookup)
    }
}

#[cfg(test)]
mod tests {
    use raft::{Entry, LogId, Payload, Term};
    use replica::{Command, Condition, Operation, Value};
    use storage::MemState;

    use super::*;

    fn key() -> Key {
        Key::new(b"door").unwrap()
    }

    fn write(store: &MemState, index: Index) {
        let value = Value::Inline(b"open".to_vec());
        let operation = Operation::Put { key: key(), value, condition: Condition::Always, expires: None };
        let payload = Payload::Command(Command { session: None, operation }.encode().into());
        state::apply(store, &[Entry { id: LogId::new(Term(1), index), payload }]).unwrap();
    }

    async fn until_done(early: &Early) {
        while !early.begun.as_ref().expect("a lookup has begun").lookup.is_finished() {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn a_lookup_counts_for_its_own_read_and_only_if_nothing_was_applied_meanwhile() {
        let store = Arc::new(MemState::new());
        write(&store, 1);
        let mut early = Early::new(1);
        early.begin(7, &key(), 1, store.clone());
        assert!(early.take(6, || 1).is_none(), "that is another read");
        let found = early.take(7, || 1).expect("the state is the same").await.unwrap();
        assert_eq!(found.unwrap().unwrap().modified, 1);

        early.begin(8, &key(), 1, store.clone());
        until_done(&early).await;
        write(&store, 2);
        assert!(early.take(8, || 2).is_none(), "the read may have to see the second write");
    }

    #[tokio::test]
    async fn nothing_is_looked_up_early_while_others_write() {
        let store = Arc::new(MemState::new());
        let mut early = Early::new(0);
        for index in 1..4 {
            write(&store, index);
            early.begin(index, &key(), index, store.clone());
            assert!(early.take(index, || index).is_none());
        }
        early.begin(4, &key(), 3, store);
        assert!(early.take(4, || 3).is_some(), "the writes have ended");
    }

    #[tokio::test]
    async fn a_lookup_that_hangs_is_not_followed_by_others() {
        let hanging = Begun { number: 1, applied: 0, lookup: tokio::spawn(std::future::pending()) };
        let mut early = Early { applied: 0, begun: Some(hanging) };
        early.begin(2, &key(), 0, Arc::new(MemState::new()));
        assert!(early.take(2, || 0).is_none());
    }
}
