//! Recent key changes, kept in memory for watchers.
//!
//! The apply thread appends the changes. Each watcher reads at its own pace, so a slow one delays neither that
//! thread nor other watchers, and uses no extra memory.
//!
//! The cost of a write does not depend on the number of watchers of other keys. The apply thread finds a key's
//! watchers by prefix and only marks them for wakeup. `Changes::wake` wakes a few of them every `WAKE_PAUSE_MS`,
//! so under load each receives its changes in batches.
//!
//! For locks, only the index of the last entry that changed one is kept.

mod message;
mod ring;
mod waiting;

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use raft::Index;
use replica::state;
use tokio::{
    sync::{Notify, Semaphore, SemaphorePermit},
    time::sleep,
};

use self::{
    ring::{Limits, Position, Ring, size},
    waiting::Waiters,
};

pub use message::present;
pub use ring::Batch;

/// Limits on the retained changes. When either is reached, the oldest changes are dropped.
const LIMITS: Limits = Limits { changes: 65_536, bytes: 16 << 20 };
pub const WATCHERS_MAX: usize = 1_024;
const WAKE_PAUSE_MS: u64 = 5;
/// Watchers woken per batch. Waking a thousand of them for every write would starve the writes of CPU.
const WAKES_AT_ONCE: usize = 20;
/// Poll interval while waiting for the apply thread to append changes that are already visible in the state.
const APPEND_PAUSE_MS: u64 = 1;
/// Pages of keys read concurrently for watchers.
const PAGES_MAX: usize = 8;

pub struct Changes {
    inner: Mutex<Inner>,
    /// Notified when a watcher needs waking, or the last one is dropped.
    due: Notify,
    pages: Semaphore,
    /// See [`Changes::locks_changed`].
    locks: AtomicU64,
}

struct Inner {
    ring: Ring,
    /// Watchers that have read everything that concerns them.
    waiting: Waiters<Arc<Call>>,
    /// Watchers to be woken.
    called: Vec<Arc<Call>>,
    watchers: usize,
    /// Whether the task that wakes them runs.
    is_waking: bool,
    /// What was appended since all watchers were last woken.
    turned: Limits,
}

/// What the apply thread signals to a watcher.
struct Call {
    /// The first change that the watcher has to examine; [`NOTHING`] while it waits.
    from: AtomicU64,
    wake: Notify,
}

const NOTHING: Position = Position::MAX;

/// Reads the changes of the keys with a prefix.
pub struct Watcher {
    changes: Arc<Changes>,
    prefix: Bytes,
    call: Arc<Call>,
}

/// The changes that a watcher needs are no longer retained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Missed {
    /// All changes after this revision are still here.
    pub begin_after: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    Missed(Missed),
    TooMany,
}

impl Default for Changes {
    fn default() -> Changes {
        Changes::within(LIMITS)
    }
}

impl Changes {
    fn within(limits: Limits) -> Changes {
        let inner = Inner {
            ring: Ring::new(limits),
            waiting: Waiters::default(),
            called: Vec::new(),
            watchers: 0,
            is_waking: false,
            turned: Limits::default(),
        };
        Changes {
            inner: Mutex::new(inner),
            due: Notify::new(),
            pages: Semaphore::new(PAGES_MAX),
            locks: AtomicU64::new(0),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Resets the history to this position, because the node has started or a snapshot has replaced the state.
    /// Existing watchers have missed changes.
    pub fn begin(&self, applied: Index) {
        let mut inner = self.lock();
        let Inner { ring, waiting, called, .. } = &mut *inner;
        let before = ring.end();
        ring.begin(applied);
        waiting.take_all(|call| {
            call.from.store(before, Relaxed);
            called.push(call);
        });
        drop(inner);
        self.due.notify_one();
        self.locks.store(applied, Relaxed);
    }

    /// Appends the changes of a batch of entries that ends at `through`.
    pub fn append(&self, changes: state::Changes, through: Index) {
        if changes.locks {
            self.locks.store(through, Relaxed);
        }
        let changes: Vec<_> = changes.keys.into_iter().map(message::changed).collect();
        let mut inner = self.lock();
        let Inner { ring, waiting, called, turned, .. } = &mut *inner;
        for change in changes {
            let position = ring.end();
            waiting.take(&change.key, |call| {
                call.from.store(position, Relaxed);
                called.push(call);
            });
            turned.changes += 1;
            turned.bytes += size(&change);
            ring.push(change);
        }
        ring.advance(through);
        // Watchers whose keys never change must also learn their progress. Otherwise their revision would be too
        // old to resume at another node.
        if turned.changes >= ring.limits.changes / 4 || turned.bytes >= ring.limits.bytes / 4 {
            *turned = Limits::default();
            called.extend(waiting.all().cloned());
        }
        let is_due = !called.is_empty();
        drop(inner);
        if is_due {
            self.due.notify_one();
        }
    }

    /// Watches the keys with this prefix. `after`: the revision after which to start; `None`: now.
    pub fn watch(self: &Arc<Changes>, prefix: Bytes, after: Option<Index>) -> Result<Watcher, Refusal> {
        let mut inner = self.lock();
        if inner.watchers >= WATCHERS_MAX {
            return Err(Refusal::TooMany);
        }
        let after = after.unwrap_or(inner.ring.through());
        let missed = Missed { begin_after: inner.ring.since() };
        let from = inner.ring.position_after(after).ok_or(Refusal::Missed(missed))?;
        inner.watchers += 1;
        if !std::mem::replace(&mut inner.is_waking, true) {
            tokio::spawn(self.clone().wake());
        }
        let call = Arc::new(Call { from: AtomicU64::new(from), wake: Notify::new() });
        Ok(Watcher { changes: self.clone(), prefix, call })
    }

    /// Wakes the marked watchers. Runs as long as there are watchers.
    async fn wake(self: Arc<Changes>) {
        loop {
            self.due.notified().await;
            let called = {
                let mut inner = self.lock();
                inner.is_waking = inner.watchers > 0;
                if !inner.is_waking {
                    inner.called.clear();
                    return;
                }
                std::mem::take(&mut inner.called)
            };
            for some in called.chunks(WAKES_AT_ONCE) {
                some.iter().for_each(|call| call.wake.notify_one());
                sleep(Duration::from_millis(WAKE_PAUSE_MS)).await;
            }
        }
    }

    pub fn watchers(&self) -> usize {
        self.lock().watchers
    }

    /// The last entry whose changes are here.
    pub fn through(&self) -> Index {
        self.lock().ring.through()
    }

    /// The last entry that may have acquired or released a lock. While it is unchanged, so are the locks.
    pub fn locks_changed(&self) -> Index {
        self.locks.load(Relaxed)
    }

    /// Waits for the changes of an entry that the state already shows.
    pub async fn reached(&self, index: Index) {
        while self.through() < index {
            sleep(Duration::from_millis(APPEND_PAUSE_MS)).await;
        }
    }

    /// Waits for a permit to read a page of keys. Otherwise a thousand watchers starting together would exhaust
    /// the blocking thread pool.
    pub async fn page(&self) -> SemaphorePermit<'_> {
        self.pages.acquire().await.expect("nobody closes it")
    }
}

impl Watcher {
    /// The next changes, up to the revision `until`.
    pub fn read(&self, until: Index) -> Result<Batch, Missed> {
        let mut inner = self.changes.lock();
        let Inner { ring, waiting, .. } = &mut *inner;
        let from = self.call.from.load(Relaxed);
        if from == NOTHING {
            return Ok(Batch {
                changes: Vec::new(),
                complete: ring.through().min(until),
                next: ring.end(),
                is_last: true,
            });
        }
        let batch = ring.read(from, &self.prefix, until).ok_or(Missed { begin_after: ring.since() })?;
        if batch.is_last {
            self.call.from.store(NOTHING, Relaxed);
            waiting.add(self.prefix.clone(), self.call.clone());
        } else {
            self.call.from.store(batch.next, Relaxed);
        }
        Ok(batch)
    }

    /// Whether the next changes are still here.
    pub fn check(&self) -> Result<(), Missed> {
        let inner = self.changes.lock();
        match self.call.from.load(Relaxed) < inner.ring.first() {
            true => Err(Missed { begin_after: inner.ring.since() }),
            false => Ok(()),
        }
    }

    /// Waits until there may be something to read.
    pub async fn called(&self) {
        self.call.wake.notified().await;
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        let mut inner = self.changes.lock();
        inner.watchers -= 1;
        inner.waiting.remove(&self.prefix, |call| Arc::ptr_eq(call, &self.call));
        let was_last = inner.watchers == 0;
        drop(inner);
        if was_last {
            self.changes.due.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use replica::state::{Change, What, Why};
    use tokio::time::timeout;

    use super::*;

    const SMALL: Limits = Limits { changes: 8, bytes: 1 << 20 };

    fn deleted(key: &str, revision: Index) -> Change {
        Change { revision, key: key.to_owned().into(), what: What::Deleted(Why::Asked) }
    }

    fn of_keys(keys: Vec<Change>) -> state::Changes {
        state::Changes { keys, locks: false }
    }

    fn keys(batch: &Batch) -> Vec<&str> {
        batch.changes.iter().map(|change| str::from_utf8(&change.key).unwrap()).collect()
    }

    async fn is_called(watcher: &Watcher) -> bool {
        timeout(Duration::from_millis(20 * WAKE_PAUSE_MS), watcher.called()).await.is_ok()
    }

    #[tokio::test]
    async fn only_those_are_woken_whose_keys_change() {
        let changes = Arc::new(Changes::default());
        changes.begin(4);
        let [cams, all, front] =
            ["cams/", "", "cams/front"].map(|prefix| changes.watch(Bytes::from(prefix), None).unwrap());
        for watcher in [&cams, &all, &front] {
            assert_eq!(watcher.read(Index::MAX).unwrap().complete, 4);
        }
        changes.append(of_keys(vec![deleted("cams/attic", 5), deleted("notes", 6)]), 7);
        assert!(is_called(&cams).await && is_called(&all).await);
        assert!(!is_called(&front).await);
        assert_eq!(keys(&cams.read(Index::MAX).unwrap()), ["cams/attic"]);
        assert_eq!(keys(&all.read(Index::MAX).unwrap()), ["cams/attic", "notes"]);
        let nothing = front.read(Index::MAX).unwrap();
        assert_eq!((keys(&nothing), nothing.complete), (vec![], 7), "but all learn how far they are");
    }

    #[tokio::test]
    async fn a_watcher_that_reads_nothing_misses_changes_and_one_whose_keys_never_change_does_not() {
        let changes = Arc::new(Changes::within(SMALL));
        let [busy, idle] = ["a", "b"].map(|prefix| changes.watch(Bytes::from(prefix), None).unwrap());
        assert!(busy.read(Index::MAX).is_ok() && idle.read(Index::MAX).is_ok());
        for revision in 1..=20 {
            changes.append(of_keys(vec![deleted("a", revision)]), revision);
        }
        assert_eq!(busy.check(), Err(Missed { begin_after: 12 }));
        assert_eq!(busy.read(Index::MAX).unwrap_err(), Missed { begin_after: 12 });
        assert!(is_called(&idle).await, "it gets its progress periodically");
        assert_eq!(idle.read(Index::MAX).unwrap().complete, 20);
        let late = changes.watch(Bytes::from("a"), Some(11));
        assert_eq!(late.err(), Some(Refusal::Missed(Missed { begin_after: 12 })));
        assert_eq!(
            changes.watch(Bytes::from("a"), Some(12)).unwrap().read(Index::MAX).unwrap().changes.len(),
            8
        );
    }

    #[tokio::test]
    async fn after_a_snapshot_all_watchers_know_that_they_have_missed_something() {
        let changes = Arc::new(Changes::default());
        let [waiting, reading] = ["a", "b"].map(|prefix| changes.watch(Bytes::from(prefix), None).unwrap());
        assert!(waiting.read(Index::MAX).is_ok());
        changes.begin(900);
        assert!(is_called(&waiting).await);
        for watcher in [waiting, reading] {
            assert_eq!(watcher.read(Index::MAX).unwrap_err(), Missed { begin_after: 900 });
        }
    }

    #[test]
    fn writes_of_keys_do_not_concern_those_who_keep_the_locks() {
        let changes = Changes::default();
        changes.begin(4);
        let locks = |locks| state::Changes { keys: vec![deleted("a", 5)], locks };
        let seen = [(false, 5), (true, 8), (false, 9)].map(|(taken, through)| {
            changes.append(locks(taken), through);
            changes.locks_changed()
        });
        assert_eq!(seen, [4, 8, 8]);
        changes.begin(20);
        assert_eq!(changes.locks_changed(), 20, "another state may have other locks");
    }

    #[tokio::test]
    async fn dropped_watcher_frees_its_slot() {
        let changes = Arc::new(Changes::default());
        let watch = || changes.watch(Bytes::new(), None);
        let mut watchers: Vec<Watcher> = (0..WATCHERS_MAX).map(|_| watch().unwrap()).collect();
        assert_eq!(watch().err(), Some(Refusal::TooMany));
        watchers.pop();
        assert!(watch().is_ok());
        drop(watchers);
        assert_eq!(changes.watchers(), 0);
        // The wakeup task has ended or is about to; the next watcher must get one either way.
        let next = watch().unwrap();
        assert!(next.read(Index::MAX).is_ok());
        changes.append(of_keys(vec![deleted("k", 1)]), 1);
        assert!(is_called(&next).await);
    }
}
