//! Linearizable reads of single keys, in batches.
//!
//! Reads that arrive together share one read barrier and one blocking task, which cost more than a lookup. A
//! batch is closed before its barrier begins, so each read sees every write that was acknowledged before it.

use std::{
    mem,
    sync::{Arc, Mutex},
};

use node::{
    Error, Node,
    error::{stopping, unreadable},
    requests::read_barrier,
};
use replica::{
    Key,
    state::{self, Record},
};
use tokio::{
    sync::oneshot,
    task::{spawn_blocking, yield_now},
};

/// The maximum number of keys that one blocking task looks up. A larger batch is split, because an SD card
/// serves reads in parallel.
const TASK_KEYS_MAX: usize = 32;

/// Collects concurrent lookups. It holds the open batch, whose barrier has not begun yet.
#[derive(Default)]
pub struct LookupBatcher(Mutex<Vec<PendingLookup>>);

struct PendingLookup {
    key: Key,
    reply: oneshot::Sender<Result<Option<Record>, Error>>,
}

impl LookupBatcher {
    /// Looks up a key as part of the open batch. The first lookup of a batch spawns the task that serves it.
    pub async fn get(self: &Arc<Self>, node: &Arc<Node>, key: Key) -> Result<Option<Record>, Error> {
        let (reply, response) = oneshot::channel();
        if self.add(PendingLookup { key, reply }) == 1 {
            tokio::spawn(self.clone().serve_batch(node.clone()));
        }
        response.await.unwrap_or_else(|_| Err(stopping()))
    }

    /// Adds a lookup to the open batch, and returns the batch's new size.
    fn add(&self, lookup: PendingLookup) -> usize {
        let mut batch = self.0.lock().unwrap();
        batch.push(lookup);
        batch.len()
    }

    /// Closes the open batch, waits for one read barrier, and answers all of the batch's lookups.
    async fn serve_batch(self: Arc<Self>, node: Arc<Node>) {
        // Yield, so that the requests that have already arrived can join the batch.
        yield_now().await;
        let mut batch = mem::take(&mut *self.0.lock().unwrap());

        if let Err(error) = read_barrier(&node).await {
            for lookup in batch {
                let _caller_gone = lookup.reply.send(Err(error.clone()));
            }
            return;
        }

        while !batch.is_empty() {
            let part = batch.split_off(batch.len().saturating_sub(TASK_KEYS_MAX));
            let state = node.state();
            spawn_blocking(move || {
                let results = Vec::from_iter(part.iter().map(|lookup| state::get(&*state, &lookup.key)));
                // Reply only after all lookups, so that the runtime is woken once.
                for (lookup, result) in part.into_iter().zip(results) {
                    let _caller_gone = lookup.reply.send(result.map_err(|error| unreadable(&error)));
                }
            });
        }
    }
}
