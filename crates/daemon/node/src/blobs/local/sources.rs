//! Chooses the peer to fetch a blob from: all take turns, and one that has just failed comes last.

use std::{collections::BTreeMap, time::Duration};

use raft::NodeId;
use tokio::time::Instant;

/// How long a peer comes last after a failure. Asking one that is switched off costs a connection timeout.
const PENALTY: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct FetchSources {
    turn: usize,
    failed: BTreeMap<NodeId, Instant>,
}

impl FetchSources {
    /// Returns the peers in the order in which to ask them, and advances the turn.
    pub fn order(&mut self, peers: impl Iterator<Item = NodeId>, now: Instant) -> Vec<NodeId> {
        self.failed.retain(|_, at| now < *at + PENALTY);
        let (failed, mut order): (Vec<_>, Vec<_>) = peers.partition(|peer| self.failed.contains_key(peer));
        self.turn = (self.turn + 1) % order.len().max(1);
        order.rotate_left(self.turn);
        order.extend(failed);
        order
    }

    /// Records that a fetch from `peer` has failed.
    pub fn failed(&mut self, peer: NodeId, now: Instant) {
        self.failed.insert(peer, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_take_turns_and_a_failed_one_comes_last_for_a_while() {
        let mut sources = FetchSources::default();
        let now = Instant::now();
        sources.failed(NodeId(1), now);
        let mut order = |at| sources.order([1, 2, 3].map(NodeId).into_iter(), at);
        assert_eq!([order(now), order(now)], [[3, 2, 1].map(NodeId), [2, 3, 1].map(NodeId)]);
        assert_eq!([(); 3].map(|()| order(now + PENALTY)[0]), [2, 3, 1].map(NodeId));
    }
}
