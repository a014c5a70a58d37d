//! Counts the bytes of one blob that reach the peers, to tell a slow replication from a stalled one.
//!
//! A transfer that breaks is *restarted* from the first byte. Bytes that a peer gets again count only for a few
//! restarts, and not after it has refused the blob. So a blob that never arrives cannot make progress for ever.
//! While a blob waits in the queue for a peer, the bytes that this peer takes from others count in the same way.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use dial::PROGRESS_MIN_BYTES;
use raft::NodeId;
use tokio::time::{Instant, sleep_until};

/// For how many restarts to one peer the re-sent bytes count.
const RESTARTS_MAX: u32 = 3;

/// The progress of one blob, over all its transfers. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct BlobProgress(Arc<Mutex<Totals>>);

#[derive(Debug, Default)]
struct Totals {
    bytes: u64,
    /// When `bytes` last grew.
    moved_at: Option<Instant>,
    peers: BTreeMap<NodeId, PeerHistory>,
    is_waiting_for_peers: bool,
}

#[derive(Debug, Default)]
struct PeerHistory {
    /// The number of transfers that have delivered any bytes.
    transfers: u32,
    /// The most bytes that one transfer has delivered.
    furthest_bytes: u64,
    has_refused: bool,
}

/// Adds one transfer to the progress of its blob.
pub(crate) struct TransferCounter {
    progress: BlobProgress,
    peer: NodeId,
    delivered_bytes: u64,
}

impl BlobProgress {
    /// The bytes that have counted so far, summed over the peers.
    pub fn bytes(&self) -> u64 {
        self.0.lock().unwrap().bytes
    }

    /// Returns when a wait that began at `since` will have seen no progress for `limit`, unless more bytes move.
    pub fn stalls_at(&self, since: Instant, limit: Duration) -> Instant {
        self.0.lock().unwrap().moved_at.map_or(since, |moved_at| moved_at.max(since)) + limit
    }

    /// When bytes last counted; `None` if none have.
    pub fn moved_at(&self) -> Option<Instant> {
        self.0.lock().unwrap().moved_at
    }

    /// Whether the blob's upload waits only for peers at the moment, and not for this disk or for its client.
    pub fn is_waiting_for_peers(&self) -> bool {
        self.0.lock().unwrap().is_waiting_for_peers
    }

    pub(crate) fn set_waiting_for_peers(&self, is_waiting: bool) {
        self.0.lock().unwrap().is_waiting_for_peers = is_waiting;
    }

    /// Records the bytes that a peer has taken from other pushes, while this blob waited for its turn.
    pub(crate) fn record_queueing(&self, peer: NodeId, bytes: u64) {
        let mut totals = self.0.lock().unwrap();
        if totals.peers.get(&peer).is_none_or(PeerHistory::counts_resent) {
            totals.count(bytes);
        }
    }

    pub(crate) fn begin_transfer(&self, peer: NodeId) -> TransferCounter {
        TransferCounter { progress: self.clone(), peer, delivered_bytes: 0 }
    }
}

impl Totals {
    fn count(&mut self, bytes: u64) {
        if bytes >= PROGRESS_MIN_BYTES {
            self.bytes += bytes;
            self.moved_at = Some(Instant::now());
        }
    }
}

impl PeerHistory {
    fn counts_resent(&self) -> bool {
        self.transfers <= 1 + RESTARTS_MAX && !self.has_refused
    }
}

impl TransferCounter {
    /// Records the bytes that the peer has acknowledged since the last call. A few bytes are only pings.
    pub fn record(&mut self, bytes: u64) {
        if bytes < PROGRESS_MIN_BYTES {
            return;
        }

        let mut totals = self.progress.0.lock().unwrap();
        let peer = totals.peers.entry(self.peer).or_default();
        peer.transfers += u32::from(self.delivered_bytes == 0);
        self.delivered_bytes += bytes;
        let new_bytes = self.delivered_bytes.saturating_sub(peer.furthest_bytes);
        peer.furthest_bytes += new_bytes;

        let counted_bytes = if peer.counts_resent() { bytes } else { new_bytes };
        totals.count(counted_bytes);
    }

    /// Records that the peer has refused the transfer, after `bytes` more since the last call of `record`.
    pub fn record_refusal(self, bytes: u64) {
        let mut totals = self.progress.0.lock().unwrap();
        let peer = totals.peers.entry(self.peer).or_default();
        peer.furthest_bytes = peer.furthest_bytes.max(self.delivered_bytes + bytes);
        peer.has_refused = true;
    }
}

/// Sleeps until a deadline that may be postponed meanwhile, such as [`BlobProgress::stalls_at`].
pub async fn sleep_until_postponed(deadline: impl Fn() -> Instant) {
    while Instant::now() < deadline() {
        sleep_until(deadline()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resent_bytes_count_for_three_restarts_and_new_ones_always() {
        let progress = BlobProgress::default();
        for _ in 0..10 {
            progress.begin_transfer(NodeId(1)).record(PROGRESS_MIN_BYTES - 1);
            progress.begin_transfer(NodeId(1)).record(1_000);
        }
        assert_eq!(progress.bytes(), 4_000);

        progress.begin_transfer(NodeId(1)).record(3_000);
        progress.begin_transfer(NodeId(2)).record(1_000);
        assert_eq!(progress.bytes(), 7_000);
    }

    #[test]
    fn refused_bytes_do_not_count() {
        let progress = BlobProgress::default();
        progress.begin_transfer(NodeId(1)).record_refusal(1_000);
        progress.begin_transfer(NodeId(1)).record(1_000);
        assert_eq!(progress.bytes(), 0);
    }

    #[test]
    fn queueing_counts_until_the_blob_itself_keeps_failing() {
        let progress = BlobProgress::default();
        for _ in 0..10 {
            progress.record_queueing(NodeId(1), 10_000);
            progress.begin_transfer(NodeId(1)).record(1_000);
        }
        assert_eq!(progress.bytes(), 54_000);
    }

    #[tokio::test]
    async fn progress_postpones_a_running_wait() {
        let progress = BlobProgress::default();
        let limit = Duration::from_millis(200);
        let since = Instant::now();
        let send = async {
            std::thread::sleep(limit / 2);
            progress.begin_transfer(NodeId(1)).record(1_000);
        };
        tokio::join!(biased; sleep_until_postponed(|| progress.stalls_at(since, limit)), send);
        assert!(since.elapsed() >= limit + limit / 2);
    }
}
