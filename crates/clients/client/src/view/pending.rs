//! The nodes that belong to no cluster, and the voters that they may replace.

use std::collections::BTreeMap;

use super::member::{MemberView, Standing};
use crate::survey::Survey;

/// A node that belongs to no cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingView {
    pub node_id: u64,
    pub name: String,
    pub address: String,
    /// Why the node is not a member, as text for the user.
    pub why: String,
    /// Whether the node was a member and has been removed. Its id can never be a member again.
    pub removed: bool,
    /// The id of the silent voter that most likely ran on this board before, if there is one.
    pub earlier: Option<u64>,
}

/// Returns the pending nodes, sorted by id: those that other nodes report, and those that answer themselves.
pub(super) fn pending(survey: &Survey, members: &[MemberView]) -> Vec<PendingView> {
    let mut pending: BTreeMap<u64, PendingView> = BTreeMap::new();
    for reported in survey.answers.iter().flat_map(|(_, status)| &status.pending) {
        let known = pending.get(&reported.node_id);
        // A node that knows of the removal is believed, even if other nodes do not know of it yet.
        if known.is_some_and(|known| known.removed) {
            continue;
        }

        let view = PendingView {
            node_id: reported.node_id,
            name: reported.name.clone(),
            address: reported.address.clone(),
            why: reported.why.clone(),
            removed: reported.removed,
            earlier: known
                .and_then(|known| known.earlier)
                .or(Some(reported.earlier_id).filter(|id| *id != 0)),
        };
        pending.insert(reported.node_id, view);
    }

    // A node's own answer overrides the reports about it, except that only the others know its predecessor.
    for (peer, status) in survey.answers.iter().filter(|(_, status)| status.cluster_id.is_empty()) {
        let why = if status.waits_for.is_empty() {
            "belongs to no cluster".into()
        } else {
            format!("waits: {}", status.waits_for)
        };
        let earlier = pending.get(&status.node_id).and_then(|known| known.earlier);
        let view = PendingView {
            node_id: status.node_id,
            name: status.name.clone(),
            address: peer.to_string(),
            why,
            removed: false,
            earlier,
        };
        pending.insert(status.node_id, view);
    }

    pending.retain(|node_id, _| members.iter().all(|member| member.node_id != *node_id));
    let mut pending: Vec<PendingView> = pending.into_values().collect();

    // Guess a missing predecessor by its name, and forget one that is no longer a member.
    for node in pending.iter_mut().filter(|node| !node.removed) {
        node.earlier = node
            .earlier
            .or_else(|| replaced_voter(&node.name, members))
            .filter(|old| members.iter().any(|member| member.node_id == *old));
    }
    pending
}

/// Finds the silent voter that a board with this name was before it was wiped: the board keeps its name and
/// gets a new id. The nodes recognise a board by more than its name, so prefer their answer if there is one.
#[doc(hidden)]
pub fn predecessor<'a>(name: &str, members: &'a [MemberView]) -> Option<&'a MemberView> {
    members.iter().find(|member| member.voter && member.name == name && member.is_silent())
}

/// Returns the voter that a pending node should replace, judging by its name. The user is shown the command
/// for the replacement, so there must be no doubt: no other member has the name, and the voter is not leaving
/// already.
fn replaced_voter(name: &str, members: &[MemberView]) -> Option<u64> {
    let old = predecessor(name, members).filter(|old| old.standing == Standing::Voter)?;
    let is_sole = members.iter().filter(|member| member.name == name).count() == 1;
    (is_sole && !name.is_empty()).then_some(old.node_id)
}
