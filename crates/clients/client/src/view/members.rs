//! Builds the list of members from the nodes' answers, and finds the leader in it.

use discovery::Peer;
use proto::v1::{Member, Role, StatusResponse};
use rules::health::thresholds::CONTACT_FRESH_MS;

use super::levels;
use super::member::{MemberView, Standing, short_id};
use crate::survey::{Survey, is_failover_address};

/// Returns a view of each member that the best-informed node lists, sorted by node id. A node that lists no
/// members counts as the only voter.
pub(super) fn members(best_informed: &StatusResponse, survey: &Survey) -> Vec<MemberView> {
    let own = Member {
        node_id: best_informed.node_id,
        name: best_informed.name.clone(),
        voter: true,
        last_contact_ms: Some(0),
        ..Member::default()
    };
    let alone = [own];
    let listed = if best_informed.members.is_empty() { &alone[..] } else { &best_informed.members };

    let mut views: Vec<MemberView> = listed
        .iter()
        .map(|member| {
            let answer = survey.answers.iter().find(|(_, status)| {
                status.node_id == member.node_id && status.cluster_id == best_informed.cluster_id
            });
            member_view(member, answer, best_informed, survey)
        })
        .collect();

    views.sort_by_key(|member| member.node_id);
    assign_labels(&mut views);
    views
}

/// Gives each member a label that tells it from the others.
fn assign_labels(views: &mut [MemberView]) {
    let names: Vec<String> = views.iter().map(|member| member.name.clone()).collect();
    for member in views {
        let is_unique = names.iter().filter(|name| **name == member.name).count() == 1;
        member.label = if member.name.is_empty() {
            short_id(member.node_id)
        } else if is_unique {
            member.name.clone()
        } else {
            format!("{} ({})", member.name, short_id(member.node_id))
        };
    }
}

/// Returns the name that any node reports for `node_id`, or an empty string. If the node died before it was
/// heard from, only the nodes that it had contacted know its name.
fn reported_name(node_id: u64, survey: &Survey) -> String {
    let statuses = || survey.answers.iter().map(|(_, status)| status);
    let as_member =
        statuses().flat_map(|status| &status.members).map(|member| (member.node_id, &member.name));
    let as_pending = statuses().flat_map(|status| &status.pending).map(|node| (node.node_id, &node.name));
    let reported = as_member.chain(as_pending).find(|(id, name)| *id == node_id && !name.is_empty());
    reported.map(|(_, name)| name.clone()).unwrap_or_default()
}

/// Combines the best-informed node's entry for a member with the member's own `answer`, if there is one. The
/// label is left empty, for `assign_labels`.
fn member_view(
    member: &Member,
    answer: Option<&(Peer, StatusResponse)>,
    best_informed: &StatusResponse,
    survey: &Survey,
) -> MemberView {
    let status = answer.map(|(_, status)| status.clone());

    let mut addresses = member.addresses.clone();
    match answer {
        // The shared failover address comes last, because it may lead to another node by now. A node does not
        // list its own addresses, but the others do.
        Some((peer, status)) if is_failover_address(peer, status) => {
            let listed = survey.answers.iter().flat_map(|(_, other)| &other.members);
            let own = listed.filter(|listed| listed.node_id == member.node_id);
            addresses.extend(own.flat_map(|own| own.addresses.clone()).chain([peer.to_string()]));
        }
        Some((peer, _)) => addresses.insert(0, peer.to_string()),
        None => {}
    }

    // Drop duplicates, but keep the order.
    let mut seen = Vec::new();
    addresses.retain(|address| {
        let is_new = !seen.contains(address);
        if is_new {
            seen.push(address.clone());
        }
        is_new
    });

    let durable_lag =
        status.as_ref().map(|status| best_informed.commit_index.saturating_sub(status.durable_index));
    // The two answers were given at slightly different times, and a busy cluster writes much in between. The
    // smaller number is therefore closer to the truth.
    let behind = match (durable_lag, member.lag) {
        (Some(own), Some(reported)) => Some(own.min(reported)),
        (own, reported) => own.or(reported),
    };

    let name = status
        .as_ref()
        .map(|status| &status.name)
        .filter(|name| !name.is_empty())
        .unwrap_or(&member.name)
        .clone();
    let applied_lag =
        status.as_ref().map(|status| best_informed.commit_index.saturating_sub(status.applied_index));

    MemberView {
        node_id: member.node_id,
        name: if name.is_empty() { reported_name(member.node_id, survey) } else { name },
        label: String::new(),
        voter: member.voter,
        standing: Standing::of(member),
        outgoing_voter: member.outgoing_voter,
        behind,
        whole_index: member.whole_index,
        snapshot_under_way: member.snapshot_under_way,
        why_silent: if answer.is_none() {
            survey.why_silent(&addresses).map(ToString::to_string)
        } else {
            None
        },
        addresses,
        lag: applied_lag
            .max(member.lag)
            .or(member.durable_index.map(|durable| best_informed.last_index.saturating_sub(durable))),
        last_contact_ms: if member.node_id == best_informed.node_id {
            Some(0)
        } else {
            member.last_contact_ms
        },
        feature_level: levels::supported_level(member, status.as_ref()),
        status,
    }
}

/// The current leader: a node that answers as such, or else one that another node heard from recently.
pub(super) fn leader(members: &[MemberView]) -> Option<&MemberView> {
    let answers_as_leader =
        |member: &&MemberView| member.status.as_ref().is_some_and(|status| status.role() == Role::Leader);
    let answering_leader = members
        .iter()
        .filter(answers_as_leader)
        .max_by_key(|member| member.status.as_ref().map(|status| status.term));

    let reported_leader = || {
        let statuses = members.iter().filter_map(|member| member.status.as_ref());
        let witness = statuses.filter(|status| status.leader_id != 0).max_by_key(|status| status.term)?;
        let last_contact_ms =
            witness.members.iter().find(|member| member.node_id == witness.leader_id)?.last_contact_ms?;
        let leader = members.iter().find(|member| member.node_id == witness.leader_id)?;
        // If this node answers and does not lead, the other node's report is out of date.
        (last_contact_ms <= CONTACT_FRESH_MS && leader.status.is_none()).then_some(leader)
    };

    answering_leader.or_else(reported_leader)
}
