//! Receives a copy of the state from another node: verifies it page by page, and writes it to an empty state.

use std::sync::Arc;

use config::Config;
use proto::v1 as wire;
use raft::LogId;
use replica::state::{self, Position};
use storage::{Pair, SpaceMonitor, StateStore, Write};
use tokio::task::spawn_blocking;

use super::{Digest, crc_of};

/// The least free space that a copy must leave, in write buffers: enough for those of both databases.
const LEFT_FREE_BUFFERS_MIN: u64 = 4;
/// A copy must also leave the disk's floor mark free, up to this limit, which suffices for a compaction.
const LEFT_FREE_MAX_BYTES: u64 = 256 << 20;

/// The receiving end of one transfer: the state that the pages are written to, and the progress so far.
pub struct SnapshotReceiver {
    state: Arc<dyn StateStore>,
    disk: SpaceMonitor,
    digest: Digest,
    last: Vec<u8>,
    left_free_min_bytes: u64,
    received_bytes: u64,
    /// Set once the disk is full. The remaining pages are only verified and counted.
    shortage: Option<Shortage>,
}

/// The figures of a copy that does not fit on the disk.
#[derive(Clone, Copy, Debug)]
pub struct Shortage {
    /// The free space when writing stopped.
    pub left_bytes: u64,
    /// How much more the whole copy needs, if it does not compress.
    pub missing_bytes: u64,
    /// The size of the whole copy, if it does not compress.
    copy_bytes: u64,
    /// The free space that the copy must leave.
    margin_bytes: u64,
}

impl Shortage {
    /// The free space that another attempt needs, if it may take the place of an old state of this size.
    pub fn needed_bytes(&self, old_state_bytes: u64) -> u64 {
        (self.copy_bytes + self.margin_bytes).saturating_sub(old_state_bytes)
    }
}

/// Why a page was rejected. The copy is then useless.
#[derive(Debug)]
pub enum ReceiveError {
    /// A checksum, the order of the keys or the final hash is wrong.
    Wrong(&'static str),
    /// The copy would fill up the disk. It has arrived to its end with the right hash, so the sender can read all of it.
    NoSpace(Shortage),
    Disk(replica::Error),
}

impl<E: Into<replica::Error>> From<E> for ReceiveError {
    fn from(error: E) -> ReceiveError {
        ReceiveError::Disk(error.into())
    }
}

impl SnapshotReceiver {
    /// Creates a receiver that writes to `state`, which must be empty.
    pub fn new(state: Arc<dyn StateStore>, config: &Config) -> SnapshotReceiver {
        SnapshotReceiver {
            state,
            disk: SpaceMonitor::new(&config.data_dir, config.storage.low_mark_bytes),
            digest: Digest::default(),
            last: Vec::new(),
            left_free_min_bytes: LEFT_FREE_BUFFERS_MIN * config.storage.write_buffer_bytes as u64,
            received_bytes: 0,
            shortage: None,
        }
    }

    /// The last key that has arrived; empty if there is none.
    pub fn last(&self) -> &[u8] {
        &self.last
    }

    /// Verifies a page of the snapshot at `mark`, and writes it. Returns `None` while more pages follow, and
    /// the copy's position after the last one: the copy is then durable, and has the expected hash.
    pub async fn receive(
        &mut self,
        page: wire::PullSnapshotResponse,
        mark: LogId,
    ) -> Result<Option<Position>, ReceiveError> {
        let pairs: Vec<Pair> =
            page.pairs.into_iter().map(|pair| (pair.key.to_vec(), pair.value.to_vec())).collect();
        if crc_of(&pairs) != page.crc {
            return Err(ReceiveError::Wrong("a page's checksum does not match"));
        }
        if !pairs.is_sorted_by(|a, b| a.0 < b.0)
            || pairs.first().is_some_and(|(key, _)| !self.last.is_empty() && *key <= self.last)
        {
            return Err(ReceiveError::Wrong("pages are out of order"));
        }

        self.digest.update(&pairs);
        if let Some((key, _)) = pairs.last() {
            self.last.clone_from(key);
        }
        if let Some(end) = &page.end
            && (end.pairs, &end.hash[..]) != (self.digest.finish().0, &self.digest.finish().1[..])
        {
            return Err(ReceiveError::Wrong("the copy does not have the hash that was promised"));
        }

        let state = self.state.clone();
        let disk = self.disk.clone();
        let is_last = page.end.is_some();
        let page_bytes: u64 = pairs.iter().map(|(key, value)| (key.len() + value.len()) as u64).sum();
        self.received_bytes += page_bytes;

        if let Some(shortage) = &mut self.shortage {
            shortage.missing_bytes += page_bytes;
            shortage.copy_bytes += page_bytes;
            return if is_last { Err(ReceiveError::NoSpace(*shortage)) } else { Ok(None) };
        }

        let left_free_min_bytes = self.left_free_min_bytes;
        let received_bytes = self.received_bytes;
        let write_task = spawn_blocking(move || {
            let writes: Vec<_> = pairs.into_iter().map(|(key, value)| Write::Put(key, value)).collect();
            // Only a complete copy records its position.
            state.write(&writes, if is_last { mark } else { LogId::ZERO })?;
            if is_last {
                state.flush()?;
                return Ok((Some(state::position(&*state)?), None));
            }

            // A small disk can fill up within the second between two regular checks.
            let space = disk.read()?;
            let margin_bytes = space.floor_bytes.min(LEFT_FREE_MAX_BYTES).max(left_free_min_bytes);
            let shortage = (space.free_bytes < margin_bytes).then(|| Shortage {
                left_bytes: space.free_bytes,
                missing_bytes: margin_bytes - space.free_bytes,
                copy_bytes: received_bytes,
                margin_bytes,
            });
            Ok::<_, ReceiveError>((None, shortage))
        });

        let position;
        (position, self.shortage) = write_task.await.expect("work on the disk ends in a result")?;
        Ok(position)
    }
}
