//! Polls the other members for their status, in parallel and for a limited time. Nodes of every version
//! respond.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dial::Channel;
use proto::v1::{StatusRequest, StatusResponse, admin_client::AdminClient};
use raft::NodeId;
use tokio::{task::JoinSet, time::timeout};

use super::{PolledConnection, dial_services};
use crate::{Member, Node};

const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// Polls the members, and keeps their connections for the next poll.
#[derive(Default)]
pub struct StatusPoller(BTreeMap<NodeId, PolledConnection>);

impl StatusPoller {
    /// The statuses of the other members that respond in time.
    pub async fn poll(&mut self, node: &Arc<Node>, member: &Member) -> BTreeMap<NodeId, StatusResponse> {
        let mut connections = std::mem::take(&mut self.0);
        let mut polls = JoinSet::new();
        let status = member.engine.status();
        for id in status.membership.members().filter(|id| *id != node.id) {
            let node = node.clone();
            let cluster_id = member.cluster_id;
            let mut connection = connections.remove(&id).unwrap_or_default();
            polls.spawn(async move {
                let dial = async move { dial_services(&node, id).await };
                let request = |channel| async move {
                    request_status(channel, id).await.filter(|status| status.cluster_id[..] == cluster_id[..])
                };
                let status = timeout(POLL_TIMEOUT, connection.call(dial, request)).await.ok().flatten();
                (id, connection, status)
            });
        }

        let mut statuses = BTreeMap::new();
        while let Some(polled) = polls.join_next().await {
            if let Ok((id, connection, status)) = polled {
                self.0.insert(id, connection);
                statuses.extend(status.map(|status| (id, status)));
            }
        }
        statuses
    }
}

/// Requests one member's status over a new connection; `None` if that fails, or another node responds. The
/// caller must set a timeout.
pub async fn status_of(node: &Node, id: NodeId) -> Option<StatusResponse> {
    request_status(dial_services(node, id).await?, id).await
}

async fn request_status(channel: Channel, id: NodeId) -> Option<StatusResponse> {
    let status = AdminClient::new(channel).status(StatusRequest {}).await.ok()?.into_inner();
    // In an open cluster, nothing else shows that another node has the address now.
    (status.node_id == id.0).then_some(status)
}
