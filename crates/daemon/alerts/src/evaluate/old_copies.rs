//! Boards that take each other for old copies of their cards. See [`proto::old_copies`] for the *odd* board.
//!
//! Unless a quorum refuses that board, the alert chooses no side, because forked logs cannot be ordered.

use std::collections::BTreeSet;

use proto::{old_copies::odd_boards, v1::Role};
use raft::NodeId;
use rules::health::Condition;

use super::member_views::{board_name, views};
use crate::facts::{ClusterFacts, readable_time};

/// Returns the message of `member-suspect` if `id` is an odd board.
pub fn finding(facts: &ClusterFacts, id: NodeId, name: &str) -> Option<String> {
    let opponents = opponents(facts, id)?;
    if is_refused_by_quorum(facts, id) {
        return Some(format!(
            "the card of {name} is an old copy, such as a restored image, so the board no longer counts"
        ));
    }

    let [own_side, other_side] = [BTreeSet::from([id.0]), opponents].map(|side| describe(facts, &side));
    Some(format!(
        "the cards of {own_side} and of {other_side} do not belong together: one side is an old copy, such as a \
         restored image, and may lack writes"
    ))
}

/// Returns the advice for an odd board that no quorum refuses.
pub fn advice(facts: &ClusterFacts, condition: Condition, id: NodeId) -> Option<String> {
    if condition != Condition::MemberSuspect
        || opponents(facts, id).is_none()
        || is_refused_by_quorum(facts, id)
    {
        return None;
    }

    let name = board_name(facts, id);
    Some(if facts.statuses.values().any(|status| status.role() == Role::Leader) {
        format!(
            "With a leader, the cluster serves without {name}. To go on so, save what only it has with `sudo rusty-kv backup --stale DIR` \
             there, give it a blank card, admit that, and run `sudo rusty-kv member replace {id} NEW`. To keep its side instead, \
             follow \"A restored image\" in recovery.md."
        )
    } else {
        "Switch all boards on, because a majority on one side goes on by itself. If there is none, choose a side, stop the \
         nodes of the other, and only then run `sudo rusty-kv cluster recover --accept-loss` on the chosen one. See \"A restored \
         image\" in recovery.md."
            .into()
    })
}

fn opponents(facts: &ClusterFacts, id: NodeId) -> Option<BTreeSet<u64>> {
    odd_boards(facts.statuses.values()).remove(&id.0)
}

fn is_refused_by_quorum(facts: &ClusterFacts, id: NodeId) -> bool {
    facts.membership.has_quorum(|voter| {
        views(facts, id).any(|(status, member)| status.node_id == voter.0 && member.old_copy)
    })
}

/// Names the boards of one side, and the time of their newest write.
fn describe(facts: &ClusterFacts, side: &BTreeSet<u64>) -> String {
    let ids = || side.iter().copied().map(NodeId);
    let mut names = Vec::from_iter(ids().map(|id| board_name(facts, id)));
    names.sort();

    let newest_ms = ids().filter_map(|id| facts.statuses.get(&id)?.newest_write_ms).max();
    let newest = newest_ms.and_then(readable_time).unwrap_or("unknown".into());
    format!("{} (newest write: {newest})", names.join(", "))
}
