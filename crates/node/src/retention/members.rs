//! The free space on the disks of the voters.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dial::Channel;
use proto::v1::{self as wire, raft_client::RaftClient};
use raft::NodeId;
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};

use super::space::Disk;
use crate::{Member, Node, peers::dial_known};

const ANSWER_TIMEOUT_MS: u64 = 1_000;
/// A report stays valid this long unless a newer one arrives. A board that is off receives no data and needs no
/// space.
const KNOWN_FOR: Duration = Duration::from_secs(10);

/// The connections to the other voters, and what they reported last.
#[derive(Default)]
pub struct Members {
    clients: BTreeMap<NodeId, RaftClient<Channel>>,
    disks: BTreeMap<NodeId, (Instant, Disk)>,
}

/// This node's disk.
pub fn disk_of(node: &Node) -> Disk {
    // Read this first, so that the space reading includes what these entries have freed.
    let reclaimed = node.disk.reclaimed();
    let space = *node.disk.space.borrow();
    Disk { spare_bytes: space.spare_bytes(), used_bytes: space.used_bytes, reclaimed }
}

impl Members {
    /// Asks all voters at the same time.
    pub async fn disks(&mut self, node: &Arc<Node>, member: &Member) -> Vec<Disk> {
        let status = member.engine.status();
        let membership = &status.membership;
        let voters = || membership.members().filter(|id| membership.is_voter(*id) && *id != node.id);
        let mut asked = JoinSet::new();
        for voter in voters() {
            let (node, cluster_id) = (node.clone(), member.cluster_id);
            let client = self.clients.remove(&voter);
            asked.spawn(async move {
                let answer = ask(&node, cluster_id, voter, client);
                Some((voter, timeout(Duration::from_millis(ANSWER_TIMEOUT_MS), answer).await.ok()??))
            });
        }
        while let Some(answer) = asked.join_next().await {
            if let Ok(Some((voter, (client, disk)))) = answer {
                self.clients.insert(voter, client);
                self.disks.insert(voter, (Instant::now(), disk));
            }
        }
        let is_voter = |id: &NodeId| voters().any(|voter| voter == *id);
        self.disks.retain(|id, (reported, _)| is_voter(id) && reported.elapsed() < KNOWN_FOR);
        self.disks.values().map(|(_, disk)| *disk).chain([disk_of(node)]).collect()
    }
}

async fn ask(
    node: &Node,
    cluster_id: [u8; 16],
    voter: NodeId,
    client: Option<RaftClient<Channel>>,
) -> Option<(RaftClient<Channel>, Disk)> {
    let mut client = match client {
        Some(client) => client,
        None => dial_known(node, voter).await.ok()?,
    };
    let question = wire::TellRoomRequest { cluster_id: cluster_id.to_vec().into(), from: node.id.0 };
    let reported = client.tell_room(question).await.ok()?.into_inner();
    let disk = Disk {
        spare_bytes: reported.spare_bytes,
        used_bytes: reported.used_bytes,
        reclaimed: reported.reclaimed_index,
    };
    Some((client, disk))
}
