//! Operator commands: leadership transfer, log compaction, and checking whether a node can safely stop.

use std::{sync::Arc, time::Duration};

use proto::v1::{self as wire, Reason};
use raft::NodeId;
use replica::{Failure, Reply};
use rules::health::is_far_behind;
use tokio::time::{Instant, timeout_at};

use crate::{
    Error, Node,
    access::security::current_login,
    cluster::membership::changes::{
        BUSY_TIMEOUT, CHANGE_TIMEOUT, durable, leader_status, request_from_engine,
    },
    engine::{
        self, EngineStatus,
        requests::{member, refused},
    },
    error::{not_executed, rejected},
};

const COMPACT_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a leadership transfer: to the given node, or else to the most suitable voter.
pub async fn transfer_leader(
    node: &Arc<Node>,
    to: Option<NodeId>,
) -> Result<wire::TransferLeaderResponse, Error> {
    leader_status(node)?;

    let transfer = |reply| engine::Request::Transfer { to, login: current_login::get(), reply };
    match request_from_engine(node, CHANGE_TIMEOUT, transfer).await? {
        Reply::Transferring(successor) => Ok(wire::TransferLeaderResponse { node_id: successor.0 }),
        Reply::NotExecuted(Failure::Invalid(why)) if to.is_some() => Err(rejected(Reason::NotAMember, why)),
        Reply::NotExecuted(Failure::Invalid(why)) => Err(not_executed(Reason::NotCaughtUp, why)),
        Reply::NotExecuted(failure) => Err(refused(node, failure)),
        _ => unreachable!("a hand-over is not answered as anything else"),
    }
}

/// Compacts this node's log now.
pub async fn compact(node: &Arc<Node>) -> Result<wire::CompactResponse, Error> {
    let mark_before = member(node)?.engine.status().mark.index;
    match request_from_engine(node, COMPACT_TIMEOUT, |reply| engine::Request::Compact { reply }).await? {
        Reply::Compacted(mark) => {
            // Waits until the status shows the compaction, so that the next status request reports it.
            let mut statuses = member(node)?.engine.watch();
            let status_updated = statuses.wait_for(|status| status.mark >= mark);
            let _ = timeout_at(Instant::now() + BUSY_TIMEOUT, status_updated).await;

            let freed_entries = mark.index.saturating_sub(mark_before);
            Ok(wire::CompactResponse { mark_index: mark.index, freed_entries })
        }
        Reply::NotExecuted(failure) => Err(refused(node, failure)),
        _ => unreachable!("a cut is not answered as anything else"),
    }
}

/// Reports whether the node `id` can stop without ending the quorum. Fails unless this node leads.
pub fn can_stop(node: &Arc<Node>, id: NodeId) -> Result<wire::CanStopResponse, Error> {
    let status = leader_status(node)?;
    let why = why_not_stop(&status, node.id, id);
    Ok(wire::CanStopResponse { yes: why.is_none(), why: why.unwrap_or_default() })
}

/// Why a node must not be stopped now, as far as this leader knows; `None` if it may be stopped. `rusty-kv
/// can-stop` does not rely on one node's answer: it asks all of them and demands more
/// (`ClusterView::why_not_stop`).
fn why_not_stop(status: &EngineStatus, me: NodeId, id: NodeId) -> Option<String> {
    if status.changing {
        return Some("a change of the membership is in progress".into());
    }

    let is_caught_up = |other: NodeId| {
        other == me
            || durable(status, me, other)
                .is_some_and(|durable| !is_far_behind(status.commit.saturating_sub(durable)))
    };
    let keeps_quorum = status.membership.has_quorum(|other| other != id && is_caught_up(other));
    (status.membership.is_voter(id) && !keeps_quorum)
        .then(|| "the other voters that are up and caught up are not a quorum".into())
}
