//! Whether this node was removed from its cluster.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

/// How long this node must be without a leader before it believes a member's statement that it was removed:
/// long enough for several elections.
const DISOWNED_AFTER: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Removal {
    is_certain: AtomicBool,
    /// When a member first claimed that this node was removed, while this node had no leader.
    disowned_since: Mutex<Option<Instant>>,
    /// Held while this node, as leader, removes a member.
    pub of_another: tokio::sync::Mutex<()>,
}

impl Removal {
    /// Records that the node's own state shows its removal. An id is never reused, so this is final.
    pub fn set_certain(&self) {
        self.is_certain.store(true, Ordering::Relaxed);
    }

    /// Records a member's claim that this node was removed. That member may itself be the one that was
    /// removed, or belong to a recovered cluster while this one keeps running, so the claim counts only while
    /// this node has no leader.
    pub fn record_peer_claim(&self, has_leader: bool) {
        if !has_leader {
            self.disowned_since.lock().unwrap().get_or_insert_with(Instant::now);
        }
    }

    /// Returns whether this node was removed, according to its own state or to a member's lasting claim.
    pub fn is_removed(&self, has_leader: impl Fn() -> bool) -> bool {
        self.is_certain.load(Ordering::Relaxed) || self.is_disowned(has_leader)
    }

    /// Returns whether a claim has stood for `DISOWNED_AFTER`. Discards the claim if there is a leader again.
    fn is_disowned(&self, has_leader: impl Fn() -> bool) -> bool {
        let mut disowned_since = self.disowned_since.lock().unwrap();
        if disowned_since.is_some() && has_leader() {
            *disowned_since = None;
        }
        disowned_since.is_some_and(|since| since.elapsed() >= DISOWNED_AFTER)
    }
}
