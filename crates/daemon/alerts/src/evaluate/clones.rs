//! Two boards that run copies of one card, and which of them may be stopped.
//!
//! A leader replicates to only one of them. The other lacks entries that were acknowledged under their id, so
//! it cannot take over: stopping the wrong one costs a voter. A copy is therefore called idle only on the
//! evidence of another member. The status under their id may come from either copy.

use std::time::Duration;

use proto::v1::{ClonedCard, Member, Role, StatusResponse};
use raft::NodeId;
use rules::health::{Condition, thresholds::SILENT};

use super::verdicts::{AlertCheck, AlertSubject, Verdicts};
use crate::facts::ClusterFacts;

const STOP_NEITHER: &str = "stop neither, because no leader confirms which one is idle";

/// Checks `card-cloned` for one member.
pub fn evaluate(verdicts: &mut Verdicts<'_>, id: NodeId, name: &str) {
    let facts = verdicts.facts;
    let subject = AlertSubject { name, node: Some(id) };
    let verdict = match facts.statuses.get(&id) {
        Some(status) => match &status.cloned_card {
            Some(clone) => AlertCheck::holds(describe(facts, status, clone)),
            None => AlertCheck::Clear,
        },
        // `Unknown` would repeat the last message, which may name a copy that is no longer the idle one.
        None if verdicts.open(Condition::CardCloned, subject).is_some() => {
            AlertCheck::holds(format!("two boards have run copies of the card of {name}; {STOP_NEITHER}"))
        }
        None => AlertCheck::Unknown,
    };
    verdicts.add(Condition::CardCloned, subject, verdict);
}

/// Returns the alert's message, which says which board to stop, if any. `copy` is the status of the copy that
/// responded.
fn describe(facts: &ClusterFacts, copy: &StatusResponse, clone: &ClonedCard) -> String {
    let finding =
        format!("the boards at {} and {} run copies of one card", clone.own_address, clone.other_address);

    let mut voters = facts.membership.members().filter(|id| facts.membership.is_voter(*id));
    if voters.all(|id| id.0 == copy.node_id) {
        // The other board may have gained voters since the card was copied.
        return format!("{finding}, and store separately; choose one if the alert says so on both");
    }

    match idle_address(facts, copy, clone) {
        Some(idle) => format!("{finding}; the one at {idle} is idle, so stop only that one"),
        None => format!("{finding}; {STOP_NEITHER}"),
    }
}

/// Returns the address of the idle copy, or `None` if no other member confirms which one that is.
fn idle_address<'a>(
    facts: &ClusterFacts,
    copy: &StatusResponse,
    clone: &'a ClonedCard,
) -> Option<&'a String> {
    // Only witnesses of the latest term count, because a deposed leader may still believe that it leads.
    let term = facts.statuses.values().map(|status| status.term).max()?;
    let mut witnesses =
        facts.statuses.values().filter(|status| status.term == term && is_witness(status, copy));

    let address = if copy.leader_id == 0 {
        witnesses.any(|witness| knows_later_entries(witness, copy)).then_some(&clone.own_address)
    } else {
        witnesses.any(|witness| replicates_with(witness, copy)).then_some(&clone.other_address)
    };
    address.filter(|address| !address.is_empty())
}

/// Whether `status` is from another member that leads or follows the cloned id, and has heard from it lately.
fn is_witness(status: &StatusResponse, copy: &StatusResponse) -> bool {
    let silence_ms = view(status, copy).and_then(|member| member.last_contact_ms);
    status.node_id != copy.node_id
        && (status.role() == Role::Leader || status.leader_id == copy.node_id)
        && silence_ms.is_some_and(|ms| Duration::from_millis(ms) < SILENT)
}

/// Whether `copy` is the working copy: it has the witness's term and leader, and lists the witness as a
/// member. A copy from before the witness joined leads a cluster of its own, possibly in the same term.
fn replicates_with(witness: &StatusResponse, copy: &StatusResponse) -> bool {
    witness.term == copy.term && witness.leader_id == copy.leader_id && view(copy, witness).is_some()
}

/// Whether the cloned id has acknowledged or sent entries that this copy lacks. Only the other copy can have
/// done so.
fn knows_later_entries(witness: &StatusResponse, copy: &StatusResponse) -> bool {
    let index = match witness.role() {
        Role::Leader => view(witness, copy).and_then(|member| member.durable_index),
        _ => Some(witness.commit_index),
    };
    index.is_some_and(|index| index > copy.last_index)
}

/// Returns the entry for `other` in the observer's list of members.
fn view<'a>(observer: &'a StatusResponse, other: &StatusResponse) -> Option<&'a Member> {
    observer.members.iter().find(|member| member.node_id == other.node_id)
}
