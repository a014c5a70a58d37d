//! A copy of the state as it arrives from another node, page by page.

use std::{ops::RangeInclusive, sync::Arc};

use proto::v1 as wire;
use raft::LogId;
use replica::state::{self, Position};
use storage::{Pair, SpaceMonitor, StateStore, Write};
use tokio::task::spawn_blocking;

use super::{Digest, crc_of};

/// Free space that a copy must leave on the disk. This is the disk's floor mark, but at least what the databases
/// still hold in memory, and at most what they need for a compaction.
pub const LEFT_FREE_BYTES: RangeInclusive<u64> = 64 << 20..=256 << 20;

/// The state that the pages are written to, and what has arrived so far.
pub struct SnapshotReceiver {
    state: Arc<dyn StateStore>,
    disk: SpaceMonitor,
    digest: Digest,
    last: Vec<u8>,
}

/// Why a page was rejected. The copy is then useless.
#[derive(Debug)]
pub enum Untaken {
    Wrong(&'static str),
    /// The copy would fill up the disk.
    NoSpace {
        left_bytes: u64,
    },
    Disk(replica::Error),
}

impl<E: Into<replica::Error>> From<E> for Untaken {
    fn from(error: E) -> Untaken {
        Untaken::Disk(error.into())
    }
}

impl SnapshotReceiver {
    /// `state` must be empty. `disk`: the disk that holds it.
    pub fn new(state: Arc<dyn StateStore>, disk: SpaceMonitor) -> SnapshotReceiver {
        SnapshotReceiver { state, disk, digest: Digest::default(), last: Vec::new() }
    }

    /// The last key that has arrived; empty if there is none.
    pub fn last(&self) -> &[u8] {
        &self.last
    }

    /// Verifies a page and writes it. Returns the copy's position after the last page: the copy is then durable,
    /// and has the expected hash.
    pub async fn take(
        &mut self,
        page: wire::PullSnapshotResponse,
        mark: LogId,
    ) -> Result<Option<Position>, Untaken> {
        let pairs: Vec<Pair> =
            page.pairs.into_iter().map(|pair| (pair.key.to_vec(), pair.value.to_vec())).collect();
        if crc_of(&pairs) != page.crc {
            return Err(Untaken::Wrong("a page's checksum does not match"));
        }
        if !pairs.is_sorted_by(|a, b| a.0 < b.0)
            || pairs.first().is_some_and(|(key, _)| !self.last.is_empty() && *key <= self.last)
        {
            return Err(Untaken::Wrong("pages are out of order"));
        }
        self.digest.update(&pairs);
        if let Some((key, _)) = pairs.last() {
            self.last.clone_from(key);
        }
        if let Some(end) = &page.end
            && (end.pairs, &end.hash[..]) != (self.digest.finish().0, &self.digest.finish().1[..])
        {
            return Err(Untaken::Wrong("the copy does not have the hash that was promised"));
        }
        let (state, disk, is_last) = (self.state.clone(), self.disk.clone(), page.end.is_some());
        let written = spawn_blocking(move || {
            let writes = pairs.into_iter().map(|(key, value)| Write::Put(key, value)).collect();
            // Only a complete copy records its position.
            state.write(writes, if is_last { mark } else { LogId::ZERO })?;
            if is_last {
                state.flush()?;
                return Ok(Some(state::position(&*state)?));
            }
            // A small disk can fill up within the second between two regular checks.
            let space = disk.read()?;
            let least_bytes = space.floor_bytes.clamp(*LEFT_FREE_BYTES.start(), *LEFT_FREE_BYTES.end());
            match space.free_bytes < least_bytes {
                true => Err(Untaken::NoSpace { left_bytes: space.free_bytes }),
                false => Ok(None),
            }
        });
        written.await.expect("work on the disk ends in a result")
    }
}
