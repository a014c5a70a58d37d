//! Linearizable reads of single keys, in batches.
//!
//! Reads that arrive together share one read barrier and one blocking task, which cost more than a lookup. A batch is
//! closed before its barrier begins, so each read sees every write that was acknowledged before it.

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

/// Keys of one blocking task. A larger batch has several, because a card serves them in parallel.
const TASK_KEYS_MAX: usize = 32;

/// The batch that is open.
#[derive(Default)]
pub struct LookupBatcher(Mutex<Vec<PendingLookup>>);

struct PendingLookup {
    key: Key,
    reply: oneshot::Sender<Result<Option<Record>, Error>>,
}

impl LookupBatcher {
    pub async fn get(self: &Arc<Self>, node: &Arc<Node>, key: Key) -> Result<Option<Record>, Error> {
        let (reply, response) = oneshot::channel();
        if self.add(PendingLookup { key, reply }) == 1 {
            tokio::spawn(self.clone().serve_batch(node.clone()));
        }
        response.await.unwrap_or_else(|_| Err(stopping()))
    }

    /// Returns the size of the batch.
    fn add(&self, lookup: PendingLookup) -> usize {
        let mut batch = self.0.lock().unwrap();
        batch.push(lookup);
        batch.len()
    }

    async fn serve_batch(self: Arc<Self>, node: Arc<Node>) {
        // The requests that have already arrived join the batch meanwhile.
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
                // Replying only now wakes the runtime once.
                for (lookup, result) in part.into_iter().zip(results) {
                    let _caller_gone = lookup.reply.send(result.map_err(|error| unreadable(&error)));
                }
            });
        }
    }
}
