//! Compares this machine's stopped node with the other members of the old cluster, and says why not to recover here.

use client::{
    Error, Kind, NodeError, Survey,
    view::{ClusterView, MemberView},
};
use proto::v1::Reason;

use crate::{
    local_node::{own_node::StoppedNode, reach::Reach},
    terminal::text::name_or_id,
};

/// A node of the old cluster.
pub(super) struct OldMember {
    pub node_id: u64,
    pub name: String,
    pub label: String,
    /// Whether the node is a voter; `None` if no reachable node knows.
    pub voter: Option<bool>,
    pub extent: DataExtent,
}

/// How far a node's data reaches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DataExtent {
    Answers(Reach),
    /// The node of this machine, which is stopped.
    Here(Reach),
    /// The node does not answer.
    Silent,
}

impl DataExtent {
    pub fn is_here(self) -> bool {
        matches!(self, DataExtent::Here(_))
    }

    pub fn reach(self) -> Reach {
        match self {
            DataExtent::Answers(reach) | DataExtent::Here(reach) => reach,
            DataExtent::Silent => Reach::Unknown,
        }
    }
}

/// Lists the members that the reachable nodes or this machine's node know.
pub(super) fn old_members(survey: &Survey, view: &ClusterView, own: &StoppedNode) -> Vec<OldMember> {
    let extent = |node_id: u64| {
        if own.node_id == Some(node_id) {
            return DataExtent::Here(own.reach);
        }
        let answer = survey.answers.iter().find(|(_, status)| status.node_id == node_id);
        answer.map_or(DataExtent::Silent, |(_, status)| DataExtent::Answers(Reach::of(status)))
    };
    let member = |member: &MemberView| OldMember {
        node_id: member.node_id,
        name: member.name.clone(),
        label: member.label.clone(),
        voter: Some(member.voter),
        extent: extent(member.node_id),
    };
    let mut nodes: Vec<OldMember> = view.members.iter().map(member).collect();

    // Either side may have missed a change of members, and `peers.toml` may be damaged.
    let here = own.node_id.map(|node_id| (node_id, own.name.as_str()));
    let remembered = own.others.iter().map(|other| (other.node_id, other.name.as_str()));
    let unnamed = own.members.iter().map(|node_id| (*node_id, ""));
    for (node_id, name) in here.into_iter().chain(remembered).chain(unnamed) {
        if nodes.iter().all(|node| node.node_id != node_id) {
            let label = name_or_id(name, node_id);
            nodes.push(OldMember { node_id, name: name.into(), label, voter: None, extent: extent(node_id) });
        }
    }

    nodes.sort_by_key(|node| node.node_id);
    nodes
}

/// Returns an error if nothing can be recovered from this machine's node.
pub(super) fn obstacle_error(nodes: &[OldMember], own: &StoppedNode) -> Option<Error> {
    let message = format!("the node of this machine cannot be recovered: {}", own.obstacle.as_ref()?);
    let next = format!(
        "{}. Keep this data directory: large files lie in {}/blobs/",
        where_else(nodes),
        own.data_dir.display()
    );
    Some(Error::new(Kind::Rejected, message, next))
}

/// Returns an error if a node that may be an old member runs, but does not give its status. A majority may be
/// serving there.
pub(super) fn turned_away_error(survey: &Survey, nodes: &[OldMember], own: &StoppedNode) -> Option<Error> {
    let silent_ids: Vec<u64> =
        nodes.iter().filter(|node| node.extent == DataExtent::Silent).map(|node| node.node_id).collect();
    let (address, why) = survey.silent.iter().find(|(address, why)| match why {
        // A blank card has no TLS yet, or says that it belongs to no cluster.
        NodeError::Unreachable(_)
        | NodeError::Foreign(Reason::Permission, _)
        | NodeError::Refused(Reason::Unformed, _) => false,
        // Such a node does not say who it is, and a member may have a new address.
        NodeError::LockedOut(_) | NodeError::Refused(Reason::NotAdmitted, _) => {
            !silent_ids.is_empty() || own.members.is_empty()
        }
        NodeError::Foreign(..) | NodeError::Refused(..) => own
            .others
            .iter()
            .any(|other| silent_ids.contains(&other.node_id) && other.addresses.contains(address)),
    })?;

    let message =
        format!("{address} turns this machine away ({why}), so the cluster may still be running there");
    Some(Error::new(Kind::Rejected, message, "recover there, or switch it off"))
}

/// Returns an error if the reach of this machine's node is known, and that of another node exceeds it.
pub(super) fn better_node_error(nodes: &[OldMember], own: &StoppedNode) -> Option<Error> {
    let Reach::To { .. } = own.reach else { return None };
    let other = better_node(nodes, own.reach)?;
    let message = format!(
        "{} has a longer log ({}) than the node of this machine ({}): the difference would be lost",
        other.label,
        other.extent.reach(),
        own.reach
    );
    Some(Error::new(
        Kind::Rejected,
        message,
        "do this on its machine; or add --even-if-behind if that is not possible",
    ))
}

/// Returns an error if this machine's node cannot be compared with all nodes that answer.
pub(super) fn unknown_reach_error(nodes: &[OldMember], own: &StoppedNode) -> Option<Error> {
    let (message, next) = match own.reach {
        Reach::Nowhere => (
            "the data of this machine's node reaches nowhere: parts of it are missing or wrong".into(),
            where_else(nodes),
        ),
        Reach::Unknown => {
            ("it is unknown how far the data of this machine's node reaches".into(), where_else(nodes))
        }
        Reach::To { .. } => {
            let label = &nodes.iter().find(|node| node.extent == DataExtent::Answers(Reach::Unknown))?.label;
            (
                format!("it is unknown how far the data of {label} reaches"),
                format!("stop {label}, and compare with what this command shows there"),
            )
        }
    };
    Some(Error::new(Kind::Rejected, message, format!("{next}; or add --even-if-behind")))
}

/// Returns an error if this machine's node lacks values, and a node that answers reaches at least as far.
pub(super) fn lost_values_error(nodes: &[OldMember], own: &StoppedNode) -> Option<Error> {
    let other = better_node(nodes, Reach::Nowhere)?;
    if own.lost_values == 0 || own.reach.exceeds(other.extent.reach()) {
        return None;
    }

    let message =
        format!("the node of this machine lacks {} values that {} may have", own.lost_values, other.label);
    Some(Error::new(Kind::Rejected, message, format!("{}; or add --even-if-behind", where_else(nodes))))
}

/// Returns an error if there are other members, but no address at which to ask for them. They may be running.
pub(super) fn nobody_asked_error(survey: &Survey, own: &StoppedNode) -> Option<Error> {
    (own.lacks_addresses() && survey.answers.is_empty() && survey.silent.is_empty()).then(|| {
        Error::new(
            Kind::Rejected,
            "the addresses of the other members are unknown, so they may still be running",
            "name them with --addr; or add --even-if-behind if you are sure that they are gone",
        )
    })
}

/// Says what to do instead of recovering from this machine's node.
fn where_else(nodes: &[OldMember]) -> String {
    match better_node(nodes, Reach::Nowhere) {
        Some(node) => format!("recover on {}", node.label),
        None => "recover on another board, or restore a backup".into(),
    }
}

/// Returns the answering node that reaches furthest, if any exceeds `reach`.
pub(super) fn better_node(nodes: &[OldMember], reach: Reach) -> Option<&OldMember> {
    nodes
        .iter()
        .filter(|node| !node.extent.is_here() && node.extent.reach().exceeds(reach))
        .reduce(|best, node| if node.extent.reach().exceeds(best.extent.reach()) { node } else { best })
}
