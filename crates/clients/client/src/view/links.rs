//! Finds followers that reach the leader but not each other, as behind a Wi-Fi's client isolation.
//!
//! Such a cluster serves, and the leader sees nothing wrong. But the two cannot vote for each other, so it may stop
//! with the leader. Each follower keeps a stream open to the other, and reports it as contact. A stream carries
//! messages in one direction, so a vote needs both.

use crate::view::MemberView;

/// Two followers are cut off from each other if one of them has no stream to the other, and has not heard from it for
/// this long. A board that has just started needs a moment to connect.
const CUT_OFF_AFTER_MS: u64 = 10_000;

/// Two voters that are cut off from each other.
pub struct BrokenLink {
    /// The lower id comes first.
    pub node_ids: [u64; 2],
    /// A sentence for the user.
    pub text: String,
}

/// Returns the broken links between voters. A follower that does not answer, or that the leader does not hear, is
/// left out, because that is a fault of its own.
pub fn broken_links(members: &[MemberView], leader: &MemberView) -> Vec<BrokenLink> {
    let is_follower = |member: &&MemberView| {
        member.voter && member.node_id != leader.node_id && member.status.is_some() && member.heard_lately()
    };
    let followers = || members.iter().filter(is_follower);

    let pairs = followers().flat_map(|one| followers().map(move |other| (one, other)));
    pairs
        .filter(|(one, other)| one.node_id < other.node_id && (has_lost(one, other) || has_lost(other, one)))
        .map(|(one, other)| BrokenLink {
            node_ids: [one.node_id, other.node_id],
            text: format!(
                "{} and {} do not reach each other, as with a firewall or a Wi-Fi's client isolation",
                one.label, other.label
            ),
        })
        .collect()
}

/// Whether `witness` reports that it has long had no contact with `other`.
fn has_lost(witness: &MemberView, other: &MemberView) -> bool {
    let Some(status) = &witness.status else { return false };
    let Some(reported) = status.members.iter().find(|member| member.node_id == other.node_id) else {
        return false;
    };

    let uptime_ms = status.health.as_ref().map_or(0, |health| health.uptime_s.saturating_mul(1_000));
    reported.last_contact_ms.unwrap_or(uptime_ms) >= CUT_OFF_AFTER_MS
}
