//! Combines the nodes' answers into one view of the cluster and one verdict. Does no I/O. A node *answers
//! here* if this client has received its status.
//!
//! - The list of members is that of the best-informed node: the leader of the highest term, or without a
//!   leader the node with the highest term and the longest log.
//! - *Serving* means that a leader answers here, or that an answering node has heard from one recently, and
//!   that the leader has a quorum. A leader steps down by itself when it loses its quorum, so for a while its
//!   report proves that its followers are present. Nodes whose disks hang are present but do not count
//!   towards a quorum, because they can write nothing.
//! - *Healthy* requires more: every voter also answers here, none is suspect or lags far behind, no states
//!   differ or are damaged, no member is too old, and no voter is short of free space. A voter that lags far
//!   behind counts as up, because it catches up, but it cannot be relied on when another voter is lost.
//! - While the voters are being changed there are two halves, the old and the new voters, and everything that
//!   needs a quorum needs one in each half.

mod features;
mod levels;
mod links;
mod lost;
mod member;
mod members;
mod old_copies;
mod pending;
mod stopping;
#[cfg(test)]
mod tests;
mod verdict;
mod warnings;

use proto::v1::{Role, StatusResponse};

use crate::cluster_id::ClusterId;
use crate::survey::Survey;

pub(crate) use levels::is_too_old;
#[doc(hidden)]
pub use levels::waits_for_floor;
pub use lost::{LostView, UploadView};
pub use member::{Intent, MemberView, Standing, short_id};
pub use pending::{PendingView, predecessor};
pub use verdict::{Verdict, quorum};

#[doc(hidden)]
pub const DAY_S: u64 = 86_400;
/// The remaining lifetime below which a board's certificate causes a warning. A certificate lasts 100 years
/// and is renewed when about a third of that is left (`renew_at` in crates/shared/trust), so it should never come
/// this close to expiry.
pub const CERTIFICATE_WARNING_S: u64 = 60 * DAY_S;

/// The cluster as this client sees it.
#[derive(Clone, Debug)]
pub struct ClusterView {
    pub name: String,
    /// The cluster's id; `None` while no node that answers belongs to a cluster.
    pub id: Option<ClusterId>,
    /// The current leader, even if only other nodes can reach it; `None` if there is no sign of one.
    pub leader_id: Option<u64>,
    /// Whether the cluster is closed, so that new nodes and users need a token.
    pub closed: bool,
    /// The active feature level; 0 is that of the first release.
    pub feature_level: u32,
    /// All members, sorted by node id.
    pub members: Vec<MemberView>,
    /// Nodes that belong to no cluster.
    pub pending: Vec<PendingView>,
    pub verdict: Verdict,
    /// Problems that do not change the verdict, as sentences for the user.
    pub warnings: Vec<String>,
    pub waits: Vec<Wait>,
    /// The membership change in progress, as text for the user.
    pub change: Option<String>,
    /// The large values that no voter holds.
    pub lost: Vec<LostView>,
}

/// A node's report that it waits for something, such as other nodes to form a cluster with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    pub node_id: u64,
    /// Text for the user: a sentence that names the node.
    pub text: String,
}

impl ClusterView {
    /// Builds the view from the answers to a survey.
    pub fn of(survey: &Survey) -> ClusterView {
        let cluster_statuses =
            || survey.answers.iter().map(|(_, status)| status).filter(|status| !status.cluster_id.is_empty());
        let best_informed = cluster_statuses()
            .max_by_key(|status| (status.role() == Role::Leader, status.term, status.last_index));
        let members = best_informed.map(|status| members::members(status, survey)).unwrap_or_default();
        let leader = members::leader(&members);

        ClusterView {
            name: best_informed
                .or(survey.answers.first().map(|(_, status)| status))
                .map(|status| status.cluster_name.clone())
                .unwrap_or_default(),
            id: best_informed.and_then(|status| ClusterId::from_wire(&status.cluster_id)),
            leader_id: leader.map(|leader| leader.node_id),
            closed: best_informed.is_some_and(|status| status.closed),
            feature_level: features::active_level(&members),
            pending: pending::pending(survey, &members),
            verdict: verdict::verdict(&members, leader),
            warnings: warnings::warnings(&members),
            waits: waits(survey, &members),
            change: best_informed
                .map(|status| status.membership_change.clone())
                .filter(|change| !change.is_empty()),
            lost: lost::lost(survey),
            members,
        }
    }

    pub fn voters(&self) -> impl Iterator<Item = &MemberView> {
        self.members.iter().filter(|member| member.voter)
    }

    pub fn member(&self, node_id: u64) -> Option<&MemberView> {
        self.members.iter().find(|member| member.node_id == node_id)
    }

    /// The leader, if it answers here. The list of members is then the leader's own.
    pub fn leader(&self) -> Option<&MemberView> {
        self.leader_id.and_then(|id| self.member(id)).filter(|leader| leader.status.is_some())
    }

    /// When a member went down, in milliseconds since 1970; `None` while it is up, or if no node knows. The
    /// leader's report takes precedence, because the others may not have heard of the member's return yet.
    pub fn down_since_ms(&self, node_id: u64) -> Option<u64> {
        let reported_by = |witness: &MemberView| {
            let members = &witness.status.as_ref()?.members;
            members.iter().find(|member| member.node_id == node_id)?.down_since_ms
        };
        match self.leader() {
            Some(leader) => reported_by(leader),
            None if self.member(node_id)?.status.is_some() => None,
            None => self.members.iter().filter_map(reported_by).min(),
        }
    }

    /// Whether the old and the new voters each need a quorum of their own.
    pub fn is_joint(&self) -> bool {
        self.members.iter().any(|member| member.outgoing_voter)
    }

    /// The name to show for a node, whether it is a member or pending.
    pub fn label(&self, node_id: u64) -> String {
        let pending =
            || self.pending.iter().find(|node| node.node_id == node_id).map(|node| node.name.clone());
        let name = self.member(node_id).map(|member| member.label.clone()).or_else(pending);
        name.filter(|name| !name.is_empty()).unwrap_or_else(|| short_id(node_id))
    }
}

fn waits(survey: &Survey, members: &[MemberView]) -> Vec<Wait> {
    let label = |status: &StatusResponse| {
        let member = members.iter().find(|member| member.node_id == status.node_id);
        member.map_or_else(
            || format!("{} ({})", status.name, short_id(status.node_id)),
            |member| member.label.clone(),
        )
    };

    // A node that is too old does not know why it has no leader, and blames an election.
    let statuses = survey.answers.iter().map(|(_, status)| status);
    statuses
        .filter(|status| !status.waits_for.is_empty() && !is_too_old(status))
        .map(|status| Wait {
            node_id: status.node_id,
            text: format!("{} waits: {}", label(status), status.waits_for),
        })
        .collect()
}
