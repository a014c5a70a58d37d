//! Sends one attempt of a write to the leader, over a connection that all writes share.
//!
//! This node may not know yet that the write's login is revoked, so the leader checks the login.

use std::{sync::Arc, time::Duration};

use proto::v1::{self as wire, Reason};
use raft::NodeId;
use replica::{BlobAcks, state::Outcome};
use tokio::time::timeout;

use super::proposal::Proposal;
use crate::{
    Error, Node,
    access::security::current_login,
    engine::requests::{WRITE_TIMEOUT, member},
    error::{not_executed, unknown},
    peers::{
        leader_connection,
        relay::LeaderConnection,
        relay_stream::{RelayStream, no_response},
    },
};

/// How long to wait for the leader's response. A working leader responds sooner, if only with a timeout.
const RESPONSE_TIMEOUT: Duration = WRITE_TIMEOUT.saturating_mul(2);

/// Sends a write to `leader` once, and returns its outcome. After an error that may not come from a leader,
/// the shared connection is discarded, so that the next attempt dials again.
pub async fn forward(
    node: &Arc<Node>,
    leader: NodeId,
    proposal: &Proposal,
    acks: Option<BlobAcks>,
) -> Result<Outcome, Error> {
    let request = wire::RelayRequest {
        command: proposal.command.encode().into(),
        answers: acks.map(|acks| wire::HaveAnswers {
            term: acks.term.0,
            collect: acks.collect,
            nodes: acks.nodes.into_iter().map(|id| id.0).collect(),
        }),
        login: current_login::get(),
        has_ttl: proposal.has_ttl,
        ..Default::default()
    };

    let connection = leader_connection(node, leader).await.map_err(|_| unreachable_leader(leader))?;
    let response = async {
        let open = || Box::pin(open_stream(node, &connection));
        connection.stream.get_or_try_init(open).await?.send(request).await
    };
    let response = timeout(RESPONSE_TIMEOUT, response).await.unwrap_or_else(|_| Err(no_response()));

    // In an open cluster, another node may answer at the leader's address by now.
    if response.as_ref().is_err_and(|error| !comes_from_a_leader(error)) {
        node.relay.discard(&connection);
    }

    Outcome::decode(&response?)
        .map_err(|_| unknown(Reason::Malformed, "the leader's answer is not understood"))
}

/// Returns whether the error is a refusal by a working leader, whose connection is worth keeping.
fn comes_from_a_leader(error: &Error) -> bool {
    use Reason::{Busy, LeaderChanged, NoRoom, NotAdmitted, Overloaded, SessionExpired};
    match error.reason() {
        Busy | NoRoom | NotAdmitted | Overloaded | SessionExpired => true,
        // With an unknown outcome, this is a response that never came.
        LeaderChanged => error.outcome() == wire::Outcome::NotExecuted,
        _ => false,
    }
}

async fn open_stream(node: &Node, connection: &LeaderConnection) -> Result<RelayStream, Error> {
    let cluster_id = member(node)?.cluster_id.to_vec().into();
    let header = wire::RelayRequest { cluster_id, from: node.id.0, ..Default::default() };
    let stream = RelayStream::open(connection.client.clone(), header).await;
    stream
        .map_err(|status| Error::from_peer(&status).unwrap_or_else(|| unreachable_leader(connection.leader)))
}

fn unreachable_leader(leader: NodeId) -> Error {
    not_executed(Reason::NoLeader, format!("node {leader} leads and cannot be reached"))
}
