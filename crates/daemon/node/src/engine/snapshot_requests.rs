//! The replica's requests for snapshots, as the fetcher receives them.
//!
//! Invariant: a snapshot that was handed to the replica is not touched before the replica has seen it. Until
//! then the replica still asks for the same snapshot, as the same generation of the state. Fetching it again
//! would empty a state that the log may refer to a moment later.

use raft::Fetch;
use tokio::sync::mpsc;

/// The capacity of the queue. One is enough, because the replica repeats a request as long as it applies.
const REQUESTS_QUEUED: usize = 1;

/// A snapshot to be fetched, and the generation it is to be staged as.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotRequest {
    pub fetch: Fetch,
    pub generation: u64,
    /// How many snapshots the replica had received when it made this request.
    pub staged: u64,
}

/// The fetcher's end of the queue.
#[derive(Debug)]
pub struct SnapshotRequests {
    queue: mpsc::Receiver<SnapshotRequest>,
    /// How many snapshots the fetcher has handed to the replica.
    handed_over: u64,
}

impl SnapshotRequests {
    pub fn channel() -> (mpsc::Sender<SnapshotRequest>, SnapshotRequests) {
        let (sender, queue) = mpsc::channel(REQUESTS_QUEUED);
        (sender, SnapshotRequests { queue, handed_over: 0 })
    }

    /// Waits for a request that the replica made after it had seen all snapshots handed to it. Returns `None`
    /// when the engine has stopped.
    pub async fn next(&mut self) -> Option<SnapshotRequest> {
        loop {
            let request = self.queue.recv().await?;
            if request.staged >= self.handed_over {
                return Some(request);
            }
        }
    }

    /// Counts a snapshot as handed to the replica, and must be called before it is. Requests that the replica
    /// makes before it has seen that snapshot are then skipped.
    pub fn hand_over(&mut self) {
        self.handed_over += 1;
    }

    /// Drops the requests made during a transfer, because they are out of date.
    pub fn discard_queued(&mut self) {
        while self.queue.try_recv().is_ok() {}
    }
}

#[cfg(test)]
mod tests {
    use raft::{LogId, NodeId, Term};

    use super::*;

    /// A slow engine has a snapshot in its inbox, and asks for the same one again before it reads the inbox.
    #[tokio::test]
    async fn delivered_snapshot_is_not_fetched_again() {
        let mark = LogId { term: Term(3), index: 70 };
        let wanted = move |generation, staged| SnapshotRequest {
            fetch: Fetch { from: NodeId(2), mark },
            generation,
            staged,
        };
        let (engine, mut requests) = SnapshotRequests::channel();
        engine.send(wanted(1, 0)).await.unwrap();
        assert_eq!(requests.next().await.unwrap().generation, 1);

        requests.hand_over();
        requests.discard_queued();
        let asks_on = tokio::spawn(async move {
            engine.send(wanted(1, 0)).await.unwrap();
            engine.send(wanted(1, 0)).await.unwrap();
            // The replica has seen the snapshot and could not use it.
            engine.send(wanted(2, 1)).await.unwrap();
        });
        assert_eq!(requests.next().await.unwrap().generation, 2);
        asks_on.await.unwrap();
        assert!(requests.next().await.is_none(), "the engine has stopped");
    }
}
