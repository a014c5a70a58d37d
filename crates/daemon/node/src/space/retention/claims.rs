//! Asks the leader for the space of an upload, and answers such requests on the leader. `disk::grants` keeps the
//! ledger.
//!
//! A change of leader ends no upload: if no leader answers, the board decides by its own disk.

use std::{sync::Arc, time::Duration};

use proto::v1::{ClaimSpaceRequest, ClaimSpaceResponse, ClaimVerdict};
use raft::NodeId;
use tokio::time::{Instant, sleep, timeout};

use crate::{Error, Node, engine::requests::member, peers::leader_connection, space::disk::grants::Claimant};

/// How long a board tries to reach a leader. This covers an election, and the measurement before a refusal.
const LEADER_TIMEOUT: Duration = Duration::from_secs(8);
/// How long an upload waits for other uploads to give up their space.
const WAIT_TIMEOUT: Duration = Duration::from_secs(8);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Returns the final answer to the request of an upload on this board.
pub async fn ask(node: &Arc<Node>, request: ClaimSpaceRequest) -> Result<ClaimSpaceResponse, Error> {
    if let Some(response) = node.disk.grants.grant_if_ample(&request) {
        return Ok(response);
    }

    let cluster_id = member(node)?.cluster_id.to_vec().into();
    let request = ClaimSpaceRequest { cluster_id, from: node.id.0, ..request };
    let started_at = Instant::now();
    loop {
        let response = match timeout(LEADER_TIMEOUT, ask_leader(node, &request)).await {
            Ok(Some(response)) => response,
            Ok(None) | Err(_) => decide(node, None, &request).await,
        };
        if response.verdict() != ClaimVerdict::Wait || started_at.elapsed() >= WAIT_TIMEOUT {
            return Ok(response);
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Repeats the request until another node answers it as the leader. Returns `None` if this node has to decide:
/// it leads or is stopping.
async fn ask_leader(node: &Node, request: &ClaimSpaceRequest) -> Option<ClaimSpaceResponse> {
    loop {
        let leader = member(node).ok()?.engine.status().leader;
        if leader == Some(node.id) {
            return None;
        }

        if let Some(leader) = leader
            && let Ok(connection) = leader_connection(node, leader).await
        {
            match connection.client.clone().claim_space(request.clone()).await {
                Ok(response) => return Some(response.into_inner()),
                Err(_) => node.relay.discard(&connection),
            }
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Answers the request of another board. This node must lead.
pub async fn answer_claim(node: &Node, request: &ClaimSpaceRequest) -> ClaimSpaceResponse {
    decide(node, Some(NodeId(request.from)), request).await
}

/// Decides a request by this node's ledger. A refusal stands only after a new measurement, because uploads may have
/// ended since the last one.
async fn decide(node: &Node, board: Claimant, request: &ClaimSpaceRequest) -> ClaimSpaceResponse {
    let disk = &node.disk;
    let leads = node.member().is_some_and(|member| member.engine.status().leader == Some(node.id));
    if disk.grants.grantable_bytes().is_some() && disk.grants.knows_all_claims() == leads {
        let response = disk.decide_claim(board, request, Instant::now());
        if response.verdict() == ClaimVerdict::Granted {
            return response;
        }
    }

    disk.grants.measure_again().await;
    disk.decide_claim(board, request, Instant::now())
}
