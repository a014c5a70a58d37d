//! Whether this node was removed from its cluster, for its status and its answers to clients.
//!
//! A *claim* is a proven peer's statement that this node was removed. That peer may belong to a recovered cluster
//! while this one keeps running. So a claim counts only while this node has no leader, and while it is repeated.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use raft::NodeId;

/// How long claims must go on before this node believes them: long enough for several elections.
const DISOWNED_AFTER: Duration = Duration::from_secs(5);
/// How long a claim counts after its last repetition.
const CLAIM_LIFE: Duration = Duration::from_secs(raft::DISOWNED_S);

#[derive(Default)]
pub struct Removal {
    is_certain: AtomicBool,
    claims: Mutex<Option<Claims>>,
    /// Held while this node, as leader, removes a member.
    pub of_another: tokio::sync::Mutex<()>,
}

/// A run of claims without a long pause, and without a leader.
#[derive(Clone, Copy)]
struct Claims {
    first: Instant,
    last: Instant,
    /// A claimant that is in another cluster now, which only a recovery causes.
    recovered: Option<NodeId>,
}

impl Removal {
    /// Records that the node's own state shows its removal. An id is never reused, so this is final.
    pub fn set_certain(&self) {
        self.is_certain.store(true, Ordering::Relaxed);
    }

    /// Records a claim. `recovered` is the claimant, if it is known to be in another cluster.
    pub fn record_claim(&self, recovered: Option<NodeId>, has_leader: bool, now: Instant) {
        let mut claims = self.claims.lock().unwrap();
        let earlier = claims.filter(|claims| now - claims.last < CLAIM_LIFE);
        *claims = (!has_leader).then(|| Claims {
            first: earlier.map_or(now, |earlier| earlier.first),
            last: now,
            recovered: recovered.or(earlier.and_then(|earlier| earlier.recovered)),
        });
    }

    /// Returns whether this node was removed, according to its own state or to lasting claims.
    pub fn is_removed(&self, has_leader: impl Fn() -> bool, now: impl Fn() -> Instant) -> bool {
        let mut claims = self.claims.lock().unwrap();
        claims.take_if(|claims| has_leader() || now() - claims.last >= CLAIM_LIFE);
        self.is_certain.load(Ordering::Relaxed)
            || claims.is_some_and(|claims| claims.last - claims.first >= DISOWNED_AFTER)
    }

    /// Returns the node on which a recovery has removed this one, according to the latest claims.
    pub fn recovered_node(&self) -> Option<NodeId> {
        self.claims.lock().unwrap().and_then(|claims| claims.recovered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claims_count_while_they_are_repeated_and_there_is_no_leader() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let removal = Removal::default();
        let claim = |seconds: std::ops::RangeInclusive<u64>| {
            seconds.for_each(|second| removal.record_claim(None, false, at(second)));
        };
        let is_removed = |has_leader, second| removal.is_removed(|| has_leader, || at(second));

        claim(0..=4);
        assert!(!is_removed(false, 4));
        claim(5..=5);
        assert!(is_removed(false, 9) && !is_removed(false, 10));

        claim(10..=15);
        assert!(is_removed(false, 15) && !is_removed(true, 15) && !is_removed(false, 15));
    }
}
