//! Recent key changes, kept in memory for watchers.
//!
//! The apply thread appends the changes. Each watcher reads at its own pace, so a slow one delays neither that
//! thread nor other watchers, and uses no extra memory.
//!
//! The cost of a write does not depend on the number of watchers of other keys. The apply thread finds a key's
//! watchers by prefix and only marks them for wakeup. `ChangeHistory::wake` wakes a few of them every `WAKE_PAUSE`,
//! so under load each receives its changes in batches.
//!
//! For locks, only the index of the last entry that changed one is kept.
//!
//! Every node derives the same changes from the log, so a watch can resume at any node. A follower with no
//! waiting request applies entries once per tick, so its watchers may see a change one tick late. When writes
//! stop, they also wait for the leader's next tick, which sends the commit index.

mod message;
mod ring;
mod watchers;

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
    ring::{Position, Ring, RingLimits, size},
    watchers::WatchersByPrefix,
};

pub use message::present;
pub use ring::ChangeBatch;

/// Limits on the retained changes. When either is reached, the oldest changes are dropped.
const LIMITS: RingLimits = RingLimits { changes: 65_536, bytes: 16 << 20 };
pub const WATCHERS_MAX: usize = 1_024;
/// The pause after each batch of wakeups.
const WAKE_PAUSE: Duration = Duration::from_millis(5);
/// Watchers woken per batch. Waking a thousand of them for every write would starve the writes of CPU.
const WAKES_AT_ONCE: usize = 20;
/// Poll interval while waiting for the apply thread to append changes that are already visible in the state.
const APPEND_PAUSE: Duration = Duration::from_millis(1);
/// The limit on the pages of keys that are read concurrently for watchers.
const PAGES_MAX: usize = 8;

/// A node's recent key changes, and the watchers that read them.
pub struct ChangeHistory {
    inner: Mutex<HistoryState>,
    /// Notified when a watcher needs waking, or the last one is dropped.
    due: Notify,
    pages: Semaphore,
    /// See [`ChangeHistory::locks_changed`].
    locks: AtomicU64,
}

struct HistoryState {
    ring: Ring,
    /// Watchers that have read everything that concerns them.
    waiting: WatchersByPrefix<Arc<WakeSignal>>,
    /// Watchers to be woken.
    to_wake: Vec<Arc<WakeSignal>>,
    /// The number of watchers that exist, waiting or not.
    watchers: usize,
    /// Whether the task `ChangeHistory::wake` is running.
    is_waking: bool,
    /// The number and size of the changes appended since all watchers were last woken.
    since_wake_all: RingLimits,
}

/// A watcher's read position and wakeup, which it shares with the apply thread.
struct WakeSignal {
    /// The first change that the watcher has to examine; [`CAUGHT_UP`] while it waits.
    from: AtomicU64,
    wake: Notify,
}

const CAUGHT_UP: Position = Position::MAX;

/// Reads the changes of the keys with a prefix.
pub struct Watcher {
    changes: Arc<ChangeHistory>,
    prefix: Bytes,
    signal: Arc<WakeSignal>,
}

/// The changes that a watcher needs are no longer retained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryGone {
    /// All changes after this revision are still here.
    pub begin_after: Index,
}

/// Why a watch cannot start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchRefusal {
    HistoryGone(HistoryGone),
    /// There are `WATCHERS_MAX` watchers already.
    TooMany,
}

impl Default for ChangeHistory {
    fn default() -> ChangeHistory {
        ChangeHistory::with_limits(LIMITS)
    }
}

impl ChangeHistory {
    fn with_limits(limits: RingLimits) -> ChangeHistory {
        let inner = HistoryState {
            ring: Ring::new(limits),
            waiting: WatchersByPrefix::default(),
            to_wake: Vec::new(),
            watchers: 0,
            is_waking: false,
            since_wake_all: RingLimits::default(),
        };
        ChangeHistory {
            inner: Mutex::new(inner),
            due: Notify::new(),
            pages: Semaphore::new(PAGES_MAX),
            locks: AtomicU64::new(0),
        }
    }

    fn lock(&self) -> MutexGuard<'_, HistoryState> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Resets the history to this position, because the node has started or a snapshot has replaced the state.
    /// Existing watchers have missed changes.
    pub fn begin(&self, applied: Index) {
        let mut inner = self.lock();
        let HistoryState { ring, waiting, to_wake, .. } = &mut *inner;
        let old_end = ring.end();
        ring.begin(applied);
        waiting.take_all(|signal| {
            signal.from.store(old_end, Relaxed);
            to_wake.push(signal);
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
        let HistoryState { ring, waiting, to_wake, since_wake_all, .. } = &mut *inner;
        for change in changes {
            let position = ring.end();
            waiting.take(&change.key, |signal| {
                signal.from.store(position, Relaxed);
                to_wake.push(signal);
            });
            since_wake_all.changes += 1;
            since_wake_all.bytes += size(&change);
            ring.push(change);
        }
        ring.advance(through);

        // Watchers whose keys never change must also learn their progress. Otherwise their revision would be too
        // old to resume at another node.
        if since_wake_all.changes >= ring.limits.changes / 4 || since_wake_all.bytes >= ring.limits.bytes / 4
        {
            *since_wake_all = RingLimits::default();
            to_wake.extend(waiting.all().cloned());
        }

        let is_due = !to_wake.is_empty();
        drop(inner);
        if is_due {
            self.due.notify_one();
        }
    }

    /// Watches the keys with this prefix for changes after the revision `after`; with `None`, from now on.
    pub fn watch(
        self: &Arc<ChangeHistory>,
        prefix: Bytes,
        after: Option<Index>,
    ) -> Result<Watcher, WatchRefusal> {
        let mut inner = self.lock();
        if inner.watchers >= WATCHERS_MAX {
            return Err(WatchRefusal::TooMany);
        }

        let after = after.unwrap_or(inner.ring.through());
        let gone = HistoryGone { begin_after: inner.ring.since() };
        let from = inner.ring.position_after(after).ok_or(WatchRefusal::HistoryGone(gone))?;

        inner.watchers += 1;
        if !std::mem::replace(&mut inner.is_waking, true) {
            tokio::spawn(self.clone().wake());
        }

        let signal = Arc::new(WakeSignal { from: AtomicU64::new(from), wake: Notify::new() });
        Ok(Watcher { changes: self.clone(), prefix, signal })
    }

    /// Wakes the marked watchers. Runs as long as there are watchers.
    async fn wake(self: Arc<ChangeHistory>) {
        loop {
            self.due.notified().await;
            let to_wake = {
                let mut inner = self.lock();
                inner.is_waking = inner.watchers > 0;
                if !inner.is_waking {
                    inner.to_wake.clear();
                    return;
                }
                std::mem::take(&mut inner.to_wake)
            };

            for group in to_wake.chunks(WAKES_AT_ONCE) {
                group.iter().for_each(|signal| signal.wake.notify_one());
                sleep(WAKE_PAUSE).await;
            }
        }
    }

    pub fn watchers(&self) -> usize {
        self.lock().watchers
    }

    /// Returns the index of the last entry whose changes have been appended.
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
            sleep(APPEND_PAUSE).await;
        }
    }

    /// Waits for a permit to read a page of keys. Otherwise a thousand watchers starting together would exhaust
    /// the blocking thread pool.
    pub async fn page(&self) -> SemaphorePermit<'_> {
        self.pages.acquire().await.expect("nobody closes it")
    }
}

impl Watcher {
    /// Returns the next batch of changes, up to the revision `until`, without waiting. A watcher that has
    /// read everything is registered for a wakeup.
    pub fn read(&self, until: Index) -> Result<ChangeBatch, HistoryGone> {
        let mut inner = self.changes.lock();
        let HistoryState { ring, waiting, .. } = &mut *inner;
        let from = self.signal.from.load(Relaxed);
        if from == CAUGHT_UP {
            return Ok(ChangeBatch {
                changes: Vec::new(),
                complete: ring.through().min(until),
                next: ring.end(),
                is_last: true,
            });
        }

        let batch = ring.read(from, &self.prefix, until).ok_or(HistoryGone { begin_after: ring.since() })?;
        if batch.is_last {
            self.signal.from.store(CAUGHT_UP, Relaxed);
            waiting.add(self.prefix.clone(), self.signal.clone());
        } else {
            self.signal.from.store(batch.next, Relaxed);
        }
        Ok(batch)
    }

    /// Fails if changes that this watcher has yet to read are no longer retained.
    pub fn check(&self) -> Result<(), HistoryGone> {
        let inner = self.changes.lock();
        if self.signal.from.load(Relaxed) < inner.ring.first() {
            Err(HistoryGone { begin_after: inner.ring.since() })
        } else {
            Ok(())
        }
    }

    /// Waits until there may be something to read.
    pub async fn woken(&self) {
        self.signal.wake.notified().await;
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        let mut inner = self.changes.lock();
        inner.watchers -= 1;
        inner.waiting.remove(&self.prefix, |signal| Arc::ptr_eq(signal, &self.signal));
        let was_last = inner.watchers == 0;
        drop(inner);
        if was_last {
            self.changes.due.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use replica::state::{Change, ChangeKind, DeleteReason};
    use tokio::time::timeout;

    use super::*;

    const SMALL: RingLimits = RingLimits { changes: 8, bytes: 1 << 20 };

    fn deleted(key: &str, revision: Index) -> Change {
        Change { revision, key: key.to_owned().into(), kind: ChangeKind::Deleted(DeleteReason::Asked) }
    }

    fn of_keys(keys: Vec<Change>) -> state::Changes {
        state::Changes { keys, locks: false }
    }

    fn keys(batch: &ChangeBatch) -> Vec<&str> {
        batch.changes.iter().map(|change| str::from_utf8(&change.key).unwrap()).collect()
    }

    async fn is_woken(watcher: &Watcher) -> bool {
        timeout(20 * WAKE_PAUSE, watcher.woken()).await.is_ok()
    }

    #[tokio::test]
    async fn only_those_are_woken_whose_keys_change() {
        let changes = Arc::new(ChangeHistory::default());
        changes.begin(4);
        let [cams, all, front] =
            ["cams/", "", "cams/front"].map(|prefix| changes.watch(Bytes::from(prefix), None).unwrap());
        for watcher in [&cams, &all, &front] {
            assert_eq!(watcher.read(Index::MAX).unwrap().complete, 4);
        }

        changes.append(of_keys(vec![deleted("cams/attic", 5), deleted("notes", 6)]), 7);
        assert!(is_woken(&cams).await && is_woken(&all).await);
        assert!(!is_woken(&front).await);

        assert_eq!(keys(&cams.read(Index::MAX).unwrap()), ["cams/attic"]);
        assert_eq!(keys(&all.read(Index::MAX).unwrap()), ["cams/attic", "notes"]);
        let nothing = front.read(Index::MAX).unwrap();
        assert_eq!((keys(&nothing), nothing.complete), (vec![], 7), "but all learn how far they are");
    }

    #[tokio::test]
    async fn a_watcher_that_reads_nothing_misses_changes_and_one_whose_keys_never_change_does_not() {
        let changes = Arc::new(ChangeHistory::with_limits(SMALL));
        let [busy, idle] = ["a", "b"].map(|prefix| changes.watch(Bytes::from(prefix), None).unwrap());
        assert!(busy.read(Index::MAX).is_ok() && idle.read(Index::MAX).is_ok());
        for revision in 1..=20 {
            changes.append(of_keys(vec![deleted("a", revision)]), revision);
        }

        assert_eq!(busy.check(), Err(HistoryGone { begin_after: 12 }));
        assert_eq!(busy.read(Index::MAX).unwrap_err(), HistoryGone { begin_after: 12 });
        assert!(is_woken(&idle).await, "it gets its progress periodically");
        assert_eq!(idle.read(Index::MAX).unwrap().complete, 20);

        let late = changes.watch(Bytes::from("a"), Some(11));
        assert_eq!(late.err(), Some(WatchRefusal::HistoryGone(HistoryGone { begin_after: 12 })));
        assert_eq!(
            changes.watch(Bytes::from("a"), Some(12)).unwrap().read(Index::MAX).unwrap().changes.len(),
            8
        );
    }

    #[tokio::test]
    async fn after_a_snapshot_all_watchers_know_that_they_have_missed_something() {
        let changes = Arc::new(ChangeHistory::default());
        let [waiting, reading] = ["a", "b"].map(|prefix| changes.watch(Bytes::from(prefix), None).unwrap());
        assert!(waiting.read(Index::MAX).is_ok());
        changes.begin(900);
        assert!(is_woken(&waiting).await);
        for watcher in [waiting, reading] {
            assert_eq!(watcher.read(Index::MAX).unwrap_err(), HistoryGone { begin_after: 900 });
        }
    }

    #[test]
    fn writes_of_keys_do_not_concern_those_who_keep_the_locks() {
        let changes = ChangeHistory::default();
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
        let changes = Arc::new(ChangeHistory::default());
        let watch = || changes.watch(Bytes::new(), None);
        let mut watchers: Vec<Watcher> = (0..WATCHERS_MAX).map(|_| watch().unwrap()).collect();
        assert_eq!(watch().err(), Some(WatchRefusal::TooMany));

        watchers.pop();
        assert!(watch().is_ok());
        drop(watchers);
        assert_eq!(changes.watchers(), 0);

        // The wakeup task has ended or is about to; the next watcher must get one either way.
        let next = watch().unwrap();
        assert!(next.read(Index::MAX).is_ok());
        changes.append(of_keys(vec![deleted("k", 1)]), 1);
        assert!(is_woken(&next).await);
    }
}
