//! What the other members report about their disks.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use dial::Channel;
use proto::v1::{self as wire, raft_client::RaftClient};
use raft::{Membership, NodeId};
use storage::Reserve;
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};

use super::space::Disk;
use crate::{Member, Node, peers::dial_services};

const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// A report stays valid this long unless a newer one arrives. A board that is off receives no data and needs no
/// space.
const REPORT_LIFETIME: Duration = Duration::from_secs(10);

pub type Report = wire::TellRoomResponse;

/// The connections to other members, and what they reported last.
#[derive(Default)]
pub struct DiskReports {
    clients: BTreeMap<NodeId, RaftClient<Channel>>,
    reports: BTreeMap<NodeId, (Instant, Report)>,
}

/// What this node reports.
pub fn space_report(node: &Node) -> Report {
    // Read these first, so that the space reading includes what they no longer count.
    let reclaimed_index = node.disk.reclaimed();
    let uncollected_bytes = node.disk.uncollected_bytes();
    let frozen_bytes = node.disk.frozen().exclusive_bytes;
    let space = *node.disk.space.borrow();
    Report {
        // Evicting for what a frozen copy holds would only give it more to hold.
        spare_bytes: space.spare_bytes().saturating_add_unsigned(frozen_bytes),
        // With its cache, the cameras' board could look like one that other files have filled, and be ignored.
        used_bytes: space.used_bytes.saturating_sub(node.thumbnails().bytes() + frozen_bytes),
        // An overlay has the size of its layer in memory, which says nothing about the card.
        disk_bytes: if node.hardware.data_in_memory() { 0 } else { space.free_bytes + space.used_bytes },
        lacks_snapshot: node.disk.is_short_for_snapshot.load(Ordering::Relaxed),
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
        total_bytes: report.disk_bytes,
        reclaimed_index: report.reclaimed_index,
        uncollected_bytes: report.uncollected_bytes,
        is_newcomer: false,
    }
}

/// The disk for which the leader evicts. A voter that has no space for its snapshot applies no deletions, so it is
/// treated like a board that is off.
fn counted_disk(report: &Report, leader: &Report, is_voter: bool) -> Option<Disk> {
    if is_voter {
        return (!report.lacks_snapshot).then(|| disk(report));
    }
    Some(Disk { is_newcomer: true, ..projected_disk(report, leader)? })
}

/// A member's free space says nothing while it lacks values. With all of them, its disk will be like the leader's, but
/// for its capacity. `None` until both have measured that.
fn projected_disk(report: &Report, leader: &Report) -> Option<Disk> {
    let larger_by = capacity_for_data(report)?.saturating_sub(capacity_for_data(leader)?);
    let spare_bytes = leader.spare_bytes.saturating_add(larger_by);
    Some(Disk {
        spare_bytes,
        used_bytes: report.used_bytes.saturating_add_signed(report.spare_bytes.saturating_sub(spare_bytes)),
        total_bytes: report.disk_bytes,
        ..disk(leader)
    })
}

/// The reserve file counts as part of the store, but is smaller on a small disk.
fn capacity_for_data(report: &Report) -> Option<i64> {
    Some(report.capacity_bytes?.saturating_sub_unsigned(Reserve::bytes_for(disk(report).size_bytes())))
}

impl DiskReports {
    /// For the leader: the disks of the voters and the newcomers.
    pub async fn poll_disks(&mut self, node: &Arc<Node>, member: &Member) -> BTreeMap<NodeId, Disk> {
        let status = member.engine.status();
        let membership = &status.membership;
        let counts =
            |id: &NodeId| *id != node.id && (membership.is_voter(*id) || is_newcomer(membership, *id));
        self.poll(node, member, membership.members().filter(counts).collect()).await;
        let own = space_report(node);
        let others = self.reports.iter().filter_map(|(id, (_, report))| {
            Some((*id, counted_disk(report, &own, membership.is_voter(*id))?))
        });
        let reserve_bytes = node.disk.transfers.reserve_bytes.load(Ordering::Relaxed);
        let own_disk =
            Disk { spare_bytes: own.spare_bytes.saturating_sub_unsigned(reserve_bytes), ..disk(&own) };
        others.chain([(node.id, own_disk)]).collect()
    }

    /// A member's disk as it will be with all values.
    pub fn projected(&self, node: &Node, id: NodeId) -> Option<Disk> {
        let own = space_report(node);
        if id == node.id { Some(disk(&own)) } else { projected_disk(&self.reports.get(&id)?.1, &own) }
    }

    /// Whether a member's disk cannot be judged without the leader's capacity.
    pub fn needs_projection(&self, peak_bytes: u64) -> bool {
        self.reports.values().any(|(_, report)| disk(report).is_smaller_than(peak_bytes))
    }

    /// The report of the member that protects the most; `None` if none has answered.
    pub fn most_protective(&self) -> Option<Report> {
        self.reports.values().map(|(_, report)| *report).max_by_key(|report| report.protected_bytes)
    }

    /// For any other member: the leader's report, if it answers now.
    pub async fn poll_leader(&mut self, node: &Arc<Node>, member: &Member) -> Option<Report> {
        let leader = member.engine.status().leader.filter(|leader| *leader != node.id)?;
        self.poll(node, member, vec![leader]).await;
        self.reports.remove(&leader).map(|(_, report)| report)
    }

    /// Asks these members at the same time, and forgets all others.
    async fn poll(&mut self, node: &Arc<Node>, member: &Member, ids: Vec<NodeId>) {
        let mut clients = std::mem::take(&mut self.clients);
        let mut requests = JoinSet::new();
        for id in ids.iter().copied() {
            let node = node.clone();
            let cluster_id = member.cluster_id;
            let client = clients.remove(&id);
            requests.spawn(async move {
                let response = request_report(&node, cluster_id, id, client);
                Some((id, timeout(REPORT_TIMEOUT, response).await.ok()??))
            });
        }
        while let Some(response) = requests.join_next().await {
            if let Ok(Some((id, (client, report)))) = response {
                self.clients.insert(id, client);
                self.reports.insert(id, (Instant::now(), report));
            }
        }
        self.reports.retain(|id, (reported, _)| ids.contains(id) && reported.elapsed() < REPORT_LIFETIME);
    }
}

async fn request_report(
    node: &Node,
    cluster_id: [u8; 16],
    id: NodeId,
    client: Option<RaftClient<Channel>>,
) -> Option<(RaftClient<Channel>, Report)> {
    let mut client = match client {
        Some(client) => client,
        None => RaftClient::new(dial_services(node, id).await?),
    };
    let request = wire::TellRoomRequest { cluster_id: cluster_id.to_vec().into(), from: node.id.0 };
    let report = client.tell_room(request).await.ok()?.into_inner();
    Some((client, report))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_evicted_for_a_voter_that_cannot_take_its_snapshot() {
        let leader = Report { capacity_bytes: Some(100 << 30), ..Report::default() };
        let small = Report { capacity_bytes: Some(10 << 30), ..Report::default() };
        assert_eq!(counted_disk(&small, &leader, true), Some(disk(&small)));
        assert_eq!(counted_disk(&Report { lacks_snapshot: true, ..small }, &leader, true), None);
    }
}
