//! What a follower has last heard from a leader, by which it tells a slow link from a dead one.

use std::sync::Mutex;

use raft::{Index, NodeId, Term};
use tokio::time::Instant;

/// A sign of life of a leader.
#[derive(Clone, Copy, Debug)]
pub struct LeaderContact {
    pub leader: NodeId,
    pub term: Term,
    pub at: Instant,
    /// The leader's commit index, which may be beyond this node's log.
    pub commit: Index,
}

/// The latest append from the leader of the highest term.
#[derive(Debug, Default)]
pub struct LastAppend(Mutex<Option<LeaderContact>>);

impl LastAppend {
    pub fn record(&self, contact: LeaderContact) {
        let mut last = self.0.lock().unwrap();
        if last.is_none_or(|last| last.term <= contact.term) {
            *last = Some(contact);
        }
    }

    pub fn get(&self) -> Option<LeaderContact> {
        *self.0.lock().unwrap()
    }
}
