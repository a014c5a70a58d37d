//! Polls the other members for their status, in parallel and for a limited time. Nodes of every version
//! respond.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dial::Channel;
use proto::v1::{StatusRequest, StatusResponse, admin_client::AdminClient};
use raft::NodeId;
use tokio::{task::JoinSet, time::timeout};

use super::dial::dial_admin;
use crate::{Member, Node};

const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// Polls the members, and keeps the connections that have worked for the next poll.
#[derive(Default)]
pub struct StatusPoller(BTreeMap<NodeId, AdminClient<Channel>>);

impl StatusPoller {
    /// The statuses of the other members that respond in time.
    pub async fn poll(&mut self, node: &Arc<Node>, member: &Member) -> BTreeMap<NodeId, StatusResponse> {
        let mut clients = std::mem::take(&mut self.0);
        let mut polls = JoinSet::new();
        let status = member.engine.status();
        for id in status.membership.members().filter(|id| *id != node.id) {
            let node = node.clone();
            let client = clients.remove(&id);
            polls.spawn(async move {
                let response = timeout(POLL_TIMEOUT, request_status(&node, id, client)).await.ok()??;
                Some((id, response))
            });
        }

        let mut statuses = BTreeMap::new();
        while let Some(polled) = polls.join_next().await {
            // Check who responded: in an open cluster, nothing else shows that another node has the address
            // now.
            if let Ok(Some((id, (client, status)))) = polled
                && status.node_id == id.0
                && status.cluster_id[..] == member.cluster_id[..]
            {
                self.0.insert(id, client);
                statuses.insert(id, status);
            }
        }
        statuses
    }
}

/// Requests one member's status over a new connection; `None` if that fails, or another node responds. The
/// caller must set a timeout.
pub async fn status_of(node: &Node, id: NodeId) -> Option<StatusResponse> {
    request_status(node, id, None).await.map(|(_, status)| status).filter(|status| status.node_id == id.0)
}

/// Requests a status over `cached`, or else over a new connection. Also returns the client that worked.
async fn request_status(
    node: &Node,
    id: NodeId,
    cached: Option<AdminClient<Channel>>,
) -> Option<(AdminClient<Channel>, StatusResponse)> {
    if let Some(mut client) = cached
        && let Ok(status) = client.status(StatusRequest {}).await
    {
        return Some((client, status.into_inner()));
    }

    let mut client = dial_admin(node, id).await?;
    let status = client.status(StatusRequest {}).await.ok()?;
    Some((client, status.into_inner()))
}
