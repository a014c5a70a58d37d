//! Linearizable reads of single keys, in batches.
//!
//! Reads that arrive together share one read barrier, which costs more than a lookup. A batch is closed before its
//! barrier begins, so each read sees every write that was acknowledged before it.
//!
//! What memory can answer is looked up on the runtime, and the rest on the blocking pool. Even a lookup in memory
//! can wait for a lock that is held during a write to the disk, so one worker of the runtime always stays out of it.

use std::{
    mem,
    pin::Pin,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll},
};

use node::{
    Error, Node,
    engine::requests::read_barrier,
    error::{stopping, unreadable},
};
use replica::{
    Key,
    state::{self, Record},
};
use storage::StateStore;
use tokio::{
    runtime,
    sync::oneshot,
    task::{spawn_blocking, yield_now},
};

/// The maximum number of keys that one blocking task looks up. A larger batch is split, because an SD card
/// serves reads in parallel.
const TASK_KEYS_MAX: usize = 32;

/// Collects concurrent lookups.
#[derive(Default)]
pub struct LookupBatcher {
    /// The open batch, whose barrier has not begun yet.
    batch: Mutex<Vec<PendingLookup>>,
    /// How many workers of the runtime are looking up keys in memory, or are about to.
    busy_workers: AtomicUsize,
}

struct PendingLookup {
    key: Key,
    reply: oneshot::Sender<Result<Option<Record>, Error>>,
}

/// A lookup in progress. It yields the key's record, or `None` if the key is absent.
pub struct Lookup(oneshot::Receiver<Result<Option<Record>, Error>>);

impl PendingLookup {
    fn new(key: Key) -> (PendingLookup, Lookup) {
        let (reply, response) = oneshot::channel();
        (PendingLookup { key, reply }, Lookup(response))
    }
}

impl Future for Lookup {
    type Output = Result<Option<Record>, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx).map(|response| response.unwrap_or_else(|_| Err(stopping())))
    }
}

impl LookupBatcher {
    /// Looks up a key as part of the open batch. The first lookup of a batch spawns the task that serves it.
    pub async fn get(self: &Arc<Self>, node: &Arc<Node>, key: Key) -> Result<Option<Record>, Error> {
        let (pending, lookup) = PendingLookup::new(key);
        if self.add(pending) == 1 {
            tokio::spawn(self.clone().serve_batch(node.clone()));
        }
        lookup.await
    }

    /// Adds a lookup to the open batch, and returns the batch's new size.
    fn add(&self, lookup: PendingLookup) -> usize {
        let mut batch = self.batch.lock().unwrap();
        batch.push(lookup);
        batch.len()
    }

    /// Closes the open batch, waits for one read barrier, and answers all of the batch's lookups.
    async fn serve_batch(self: Arc<Self>, node: Arc<Node>) {
        // Yield, so that the requests that have already arrived can join the batch.
        yield_now().await;
        let batch = mem::take(&mut *self.batch.lock().unwrap());

        if let Err(error) = read_barrier(&node).await {
            for lookup in batch {
                let _caller_gone = lookup.reply.send(Err(error.clone()));
            }
            return;
        }

        self.answer(node.state(), batch);
    }

    /// Starts one lookup in `state` for each key, without a read barrier.
    pub(crate) fn start(&self, state: Arc<dyn StateStore>, keys: Vec<Key>) -> Vec<Lookup> {
        let (batch, lookups) = keys.into_iter().map(PendingLookup::new).unzip();
        self.answer(state, batch);
        lookups
    }

    /// Answers lookups from `state`, now or from the blocking pool.
    fn answer(&self, state: Arc<dyn StateStore>, mut batch: Vec<PendingLookup>) {
        let workers = runtime::Handle::current().metrics().num_workers();
        if self.busy_workers.fetch_add(1, Ordering::Relaxed) + 1 < workers {
            batch = answer_from_memory(&*state, batch);
        }

        while !batch.is_empty() {
            let part = batch.split_off(batch.len().saturating_sub(TASK_KEYS_MAX));
            let state = state.clone();
            spawn_blocking(move || {
                let results = Vec::from_iter(part.iter().map(|lookup| state::get(&*state, &lookup.key)));
                // Reply only after all lookups, so that the runtime is woken once.
                for (lookup, result) in part.into_iter().zip(results) {
                    let _caller_gone = lookup.reply.send(result.map_err(|error| unreadable(&error)));
                }
            });
        }

        // If a snapshot has just replaced the state, this closes its database.
        drop(state);
        self.busy_workers.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Answers the lookups that need no disk, and returns the others.
fn answer_from_memory(state: &dyn StateStore, batch: Vec<PendingLookup>) -> Vec<PendingLookup> {
    let mut missed = Vec::new();
    for lookup in batch {
        match state::get_cached(state, &lookup.key) {
            Some(record) => drop(lookup.reply.send(Ok(record))),
            None => missed.push(lookup),
        }
    }
    missed
}

#[cfg(test)]
mod tests {
    use std::{sync::RwLock, time::Duration};

    use raft::LogId;
    use storage::{JoinKeyFn, Pair, Scan, Write};

    use super::*;

    /// An empty state whose lookups in memory hang while its lock is held, as RocksDB's can during a flush.
    #[derive(Default)]
    struct LockedState {
        lock: RwLock<()>,
        lookups_in_memory: AtomicUsize,
    }

    impl StateStore for LockedState {
        fn with_cached_value(&self, _: &[u8], _: &mut dyn FnMut(&[u8])) -> bool {
            self.lookups_in_memory.fetch_add(1, Ordering::Relaxed);
            self.lock.read().is_ok()
        }

        fn with_value(&self, _: &[u8], _: &mut dyn FnMut(&[u8])) -> Result<(), storage::Error> {
            Ok(())
        }

        fn applied(&self) -> Result<LogId, storage::Error> {
            unreachable!()
        }

        fn applied_durable(&self) -> Result<LogId, storage::Error> {
            unreachable!()
        }

        fn scan_joined(&self, _: &Scan, _: &JoinKeyFn<'_>) -> Result<Vec<Pair>, storage::Error> {
            unreachable!()
        }

        fn scan_reverse(&self, _: &Scan) -> Result<Vec<Pair>, storage::Error> {
            unreachable!()
        }

        fn write(&self, _: &[Write], _: LogId) -> Result<(), storage::Error> {
            unreachable!()
        }

        fn flush(&self) -> Result<(), storage::Error> {
            unreachable!()
        }

        fn check(&self) -> Result<(), storage::Error> {
            unreachable!()
        }
    }

    #[test]
    fn one_worker_stays_free_while_lookups_in_memory_hang() {
        const BATCHES: usize = 10;

        for workers in [1, 2, 4] {
            let runtime = runtime::Builder::new_multi_thread().worker_threads(workers).build().unwrap();
            let (batcher, state) = (Arc::new(LookupBatcher::default()), Arc::new(LockedState::default()));
            let flush = state.lock.write().unwrap();

            let (answers, answered) = std::sync::mpsc::channel();
            for _ in 0..BATCHES {
                let (batcher, state, answers) = (batcher.clone(), state.clone(), answers.clone());
                runtime.spawn(async move {
                    let (reply, response) = oneshot::channel();
                    batcher
                        .answer(state, vec![PendingLookup { key: Key::new(b"k".to_vec()).unwrap(), reply }]);
                    answers.send(response.await.unwrap().unwrap()).unwrap();
                });
            }

            let receive = || assert!(answered.recv_timeout(Duration::from_secs(60)).unwrap().is_none());
            (0..BATCHES - (workers - 1)).for_each(|_| receive());
            assert!(state.lookups_in_memory.load(Ordering::Relaxed) < workers);
            drop(flush);
            (0..workers - 1).for_each(|_| receive());
        }
    }
}
