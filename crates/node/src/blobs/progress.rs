//! Counts the bytes of one blob that reach the peers, to tell a slow replication from a stalled one.
//!
//! A transfer that breaks is *restarted* from the first byte. Bytes that a peer gets again count only for a few
//! restarts, and not after it has refused the blob. So a blob that never arrives cannot make progress for ever.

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
pub(super) struct TransferCounter {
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

    pub(super) fn begin_transfer(&self, peer: NodeId) -> TransferCounter {
        TransferCounter { progress: self.clone(), peer, delivered_bytes: 0 }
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

        let counts_resent = peer.transfers <= 1 + RESTARTS_MAX && !peer.has_refused;
        let counted_bytes = if counts_resent { bytes } else { new_bytes };
        if counted_bytes >= PROGRESS_MIN_BYTES {
            totals.bytes += counted_bytes;
            totals.moved_at = Some(Instant::now());
        }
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
