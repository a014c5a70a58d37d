//! What `member` prints with `-o json`. Fields are only ever added.

use serde::Serialize;

use crate::json_output::{Alerts, Member, PendingNode, node_id};
use client::view::ClusterView;

/// The members of the cluster.
#[derive(Serialize)]
pub struct Members {
    pub cluster_name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_id: Option<String>,
    pub members: Vec<Member>,
    pub pending: Vec<PendingNode>,
    /// The membership change in progress, as text for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<String>,
    /// The fields `alerts` and `unchecked`; absent if no member answers.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub alerts: Option<Alerts>,
}

/// The result of a membership change.
#[derive(Serialize)]
pub struct Change {
    /// `done`, `unchanged` (the requested state already held) or `under_way` (only with `--no-wait`: the
    /// change continues automatically).
    pub result: &'static str,
    /// `add`, `promote`, `replace` or `remove`.
    pub change: &'static str,
    /// The node that was added, promoted or removed, or that replaces the other; absent if no node has this
    /// name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_id: Option<String>,
    pub name: String,
    /// What will still happen, as text for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

impl From<&ClusterView> for Members {
    fn from(view: &ClusterView) -> Members {
        Members {
            cluster_name: view.name.clone(),
            leader_id: view.leader_id.map(node_id),
            members: view.members.iter().map(|member| Member::new(member, view)).collect(),
            pending: view.pending.iter().map(PendingNode::from).collect(),
            change: view.change.clone(),
            alerts: None,
        }
    }
}
