//! Reads and changes the part of the replicated state that has the authorities, the tokens and cluster time.

use std::sync::Arc;

use proto::v1::Reason;
use replica::{
    Command, Operation,
    state::{self, Outcome, TrustChange, TrustOutcome},
};

use crate::{
    Error, Node,
    engine::requests::write,
    error::{not_executed, rejected, unreadable},
};

/// Returns the authorities and cluster time as this node has applied them. They may be stale unless a read
/// barrier came first.
pub fn read(node: &Node) -> Result<state::Trust, Error> {
    state::trust(&*node.state.get()).map_err(|error| unreadable(&error))?.ok_or_else(|| no_authority(node))
}

/// Writes a change of the authorities, the tokens or cluster time to the log, and returns its outcome.
pub async fn change(node: &Arc<Node>, change: TrustChange) -> Result<TrustOutcome, Error> {
    match write(node, Command { session: None, operation: Operation::Trust(change), origin: None }, None)
        .await?
    {
        Outcome::Trust(outcome) => Ok(outcome),
        _ => unreachable!("a change of trust has no other outcome"),
    }
}

/// The error for a request that needs an authority when this node's state has none.
pub fn no_authority(node: &Node) -> Error {
    match node.tls.current() {
        None => rejected(
            Reason::OtherCluster,
            "this cluster is open: it has no certificate authority, so it does not use tokens",
        ),
        // After a power cut, entries that were not flushed are applied again once a leader reports the commit
        // index.
        Some(_) => not_executed(
            Reason::NoLeader,
            "since it started this board has heard no leader, so it does not know whom to admit: fewer than \
             a quorum of boards may be up",
        ),
    }
}
