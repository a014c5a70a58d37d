//! The nodes to which this node has a stream now, and the feature level that each reported when its stream came up.
//!
//! What a node reported earlier or at another address may be out of date, because its board may have switched
//! versions since. But a stream ends with the peer's process, so a level reported on a live stream is current.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use raft::NodeId;

#[derive(Debug, Default)]
pub struct PeerStreams(Mutex<OpenStreams>);

#[derive(Debug, Default)]
struct OpenStreams {
    /// The number of the stream that was opened last. Streams are numbered from 1.
    last_number: u64,
    /// The newest stream to each node: its number, and the reported level.
    newest: BTreeMap<NodeId, (u64, u32)>,
    /// When this node was last left without a stream to each node.
    ended_at: BTreeMap<NodeId, Instant>,
}

/// Keeps a stream registered as up until the guard is dropped.
#[derive(Debug)]
pub struct StreamGuard {
    streams: Arc<PeerStreams>,
    id: NodeId,
    number: u64,
}

impl PeerStreams {
    /// Registers a stream to the node `id`, which has reported `level`. It supersedes any earlier stream.
    pub fn open(self: &Arc<PeerStreams>, id: NodeId, level: u32) -> StreamGuard {
        let mut open = self.0.lock().unwrap();
        open.last_number += 1;
        let number = open.last_number;
        open.newest.insert(id, (number, level));
        StreamGuard { streams: self.clone(), id, number }
    }

    /// The feature level that the node understands; `None` if there is no stream to it.
    pub fn level_of(&self, id: NodeId) -> Option<u32> {
        self.0.lock().unwrap().newest.get(&id).map(|(_, level)| *level)
    }

    /// The time since a stream to the node was last up: zero if one is up now, `None` if none was in this run.
    pub fn since_up(&self, id: NodeId) -> Option<Duration> {
        let open = self.0.lock().unwrap();
        if open.newest.contains_key(&id) {
            Some(Duration::ZERO)
        } else {
            open.ended_at.get(&id).map(Instant::elapsed)
        }
    }
}

impl Drop for StreamGuard {
    fn drop(&mut self) {
        // An old stream may end after a newer one to the same node has come up.
        let mut open = self.streams.0.lock().unwrap();
        if open.newest.get(&self.id).is_some_and(|(number, _)| *number == self.number) {
            open.newest.remove(&self.id);
            open.ended_at.insert(self.id, Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reported_level_ends_with_its_own_stream() {
        let streams = Arc::<PeerStreams>::default();
        let node = NodeId(2);
        let before = streams.open(node, 1);
        assert_eq!(streams.level_of(node), Some(1));
        let downgraded = streams.open(node, 0);
        drop(before);
        assert_eq!(streams.level_of(node), Some(0));
        drop(downgraded);
        assert_eq!(streams.level_of(node), None);
    }
}
