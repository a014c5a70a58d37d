//! What `status` prints with `-o json`. Fields are only ever added.

use serde::Serialize;

use crate::json_output::{Alerts, FailoverStatus, LostBlob, Member, PendingNode, node_id};
use client::view::{ClusterView, Verdict};

/// The state of the cluster.
#[derive(Serialize)]
pub struct Status {
    pub cluster_name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// `healthy`, `degraded` or `unavailable`.
    pub verdict: &'static str,
    /// Why the cluster is not healthy, in sentences for people.
    pub why: Vec<String>,
    /// How many more voters may fail; absent when unavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub can_lose: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_id: Option<String>,
    /// Absent if the boards share no name and no address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared: Option<FailoverStatus>,
    /// The active feature level, which all members understand.
    pub feature_level: u32,
    pub members: Vec<Member>,
    /// Nodes that belong to no cluster.
    pub pending: Vec<PendingNode>,
    /// Problems that do not change the verdict.
    pub warnings: Vec<String>,
    pub waits: Vec<String>,
    /// The membership change in progress, as text for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<String>,
    /// Large values that no voter holds.
    pub blobs_lost: Vec<LostBlob>,
    /// The fields `alerts` and `unchecked`; absent if no member answers.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub alerts: Option<Alerts>,
}

impl From<&ClusterView> for Status {
    fn from(view: &ClusterView) -> Status {
        let (verdict, why, can_lose) = match &view.verdict {
            Verdict::Healthy { can_lose } => ("healthy", Vec::new(), Some(*can_lose)),
            Verdict::Degraded { can_lose, why } => ("degraded", why.clone(), Some(*can_lose)),
            Verdict::Unavailable { why } => ("unavailable", why.clone(), None),
        };

        Status {
            cluster_name: view.name.clone(),
            cluster_id: view.id.map(|id| id.to_string()),
            verdict,
            why,
            can_lose,
            leader_id: view.leader_id.map(node_id),
            shared: FailoverStatus::of(view),
            feature_level: view.feature_level,
            members: view.members.iter().map(|member| Member::new(member, view)).collect(),
            pending: view.pending.iter().map(PendingNode::from).collect(),
            warnings: view.warnings.clone(),
            waits: view.waits.iter().map(|wait| wait.text.clone()).collect(),
            change: view.change.clone(),
            blobs_lost: view.lost.iter().map(LostBlob::from).collect(),
            alerts: None,
        }
    }
}
