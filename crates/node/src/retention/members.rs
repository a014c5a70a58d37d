//! What the other members report about their disks.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use dial::Channel;
use proto::v1::{self as wire, raft_client::RaftClient};
use raft::{Membership, NodeId};
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};

use super::space::Disk;
use crate::{Member, Node, peers::dial_services};

const ANSWER_TIMEOUT_MS: u64 = 1_000;
/// A report stays valid this long unless a newer one arrives. A board that is off receives no data and needs no
/// space.
const KNOWN_FOR: Duration = Duration::from_secs(10);

pub type Report = wire::TellRoomResponse;

/// The connections to other members, and what they reported last.
#[derive(Default)]
pub struct Members {
    clients: BTreeMap<NodeId, RaftClient<Channel>>,
    reports: BTreeMap<NodeId, (Instant, Report)>,
}

/// What this node reports.
pub fn space_report(node: &Node) -> Report {
    // Read these first, so that the space reading includes what they no longer count.
    let reclaimed_index = node.disk.reclaimed();
    let uncollected_bytes = node.disk.uncollected_bytes();
    let space = *node.disk.space.borrow();
    Report {
        spare_bytes: space.spare_bytes(),
        // With its cache, the cameras' board could look like one that other files have filled, and be ignored.
        used_bytes: space.used_bytes.saturating_sub(node.thumbnails().bytes()),
        reclaimed_index,
        uncollected_bytes,
        overshoot_bytes: node.disk.overshoot_bytes.load(Ordering::Relaxed),
        headroom_bytes: node.disk.headroom.cluster_bytes(),
        protected_bytes: node.disk.protected_bytes.load(Ordering::Relaxed),
        allowance_bytes: node.disk.allowance.left_bytes(),
        capacity_bytes: node.disk.capacity_bytes(),
    }
}

/// This node's disk.
pub fn disk_of(node: &Node) -> Disk {
    disk(&space_report(node))
}

/// Whether a member is a learner that is to become a voter.
pub fn is_newcomer(membership: &Membership, id: NodeId) -> bool {
    membership.promoting(id).is_some()
}

fn disk(report: &Report) -> Disk {
    Disk {
        spare_bytes: report.spare_bytes,
        used_bytes: report.used_bytes,
        reclaimed: report.reclaimed_index,
        uncollected_bytes: report.uncollected_bytes,
        is_newcomer: false,
    }
}

/// A newcomer's free space says nothing while it lacks values. Its disk will be like the leader's, but for its size.
fn newcomer_disk(report: &Report, leader: &Report) -> Option<Disk> {
    let larger_by = report.capacity_bytes?.saturating_sub(leader.capacity_bytes?);
    Some(Disk {
        spare_bytes: leader.spare_bytes.saturating_add(larger_by),
        is_newcomer: true,
        ..disk(leader)
    })
}

impl Members {
    /// For the leader: the disks of the voters and the newcomers.
    pub async fn disks(&mut self, node: &Arc<Node>, member: &Member) -> Vec<Disk> {
        let status = member.engine.status();
        let membership = &status.membership;
        let counts =
            |id: &NodeId| *id != node.id && (membership.is_voter(*id) || is_newcomer(membership, *id));
        self.ask(node, member, membership.members().filter(counts).collect()).await;
        let own = space_report(node);
        let others = self.reports.iter().filter_map(|(id, (_, report))| {
            if membership.is_voter(*id) { Some(disk(report)) } else { newcomer_disk(report, &own) }
        });
        others.chain([disk(&own)]).collect()
    }

    /// The report of the member that protects the most; `None` if none has answered.
    pub fn most_protective(&self) -> Option<Report> {
        self.reports.values().map(|(_, report)| *report).max_by_key(|report| report.protected_bytes)
    }

    /// For any other member: the leader's report, if it answers now.
    pub async fn leader(&mut self, node: &Arc<Node>, member: &Member) -> Option<Report> {
        let leader = member.engine.status().leader.filter(|leader| *leader != node.id)?;
        self.ask(node, member, vec![leader]).await;
        self.reports.remove(&leader).map(|(_, report)| report)
    }

    /// Asks these members at the same time, and forgets all others.
    async fn ask(&mut self, node: &Arc<Node>, member: &Member, ids: Vec<NodeId>) {
        let (mut clients, mut asked) = (std::mem::take(&mut self.clients), JoinSet::new());
        for id in ids.iter().copied() {
            let (node, cluster_id, client) = (node.clone(), member.cluster_id, clients.remove(&id));
            asked.spawn(async move {
                let answer = ask(&node, cluster_id, id, client);
                Some((id, timeout(Duration::from_millis(ANSWER_TIMEOUT_MS), answer).await.ok()??))
            });
        }
        while let Some(answer) = asked.join_next().await {
            if let Ok(Some((id, (client, report)))) = answer {
                self.clients.insert(id, client);
                self.reports.insert(id, (Instant::now(), report));
            }
        }
        self.reports.retain(|id, (reported, _)| ids.contains(id) && reported.elapsed() < KNOWN_FOR);
    }
}

async fn ask(
    node: &Node,
    cluster_id: [u8; 16],
    id: NodeId,
    client: Option<RaftClient<Channel>>,
) -> Option<(RaftClient<Channel>, Report)> {
    let mut client = match client {
        Some(client) => client,
        None => RaftClient::new(dial_services(node, id).await?),
    };
    let question = wire::TellRoomRequest { cluster_id: cluster_id.to_vec().into(), from: node.id.0 };
    let report = client.tell_room(question).await.ok()?.into_inner();
    Some((client, report))
}
