//! Finds followers that reach the leader but not each other, as behind a Wi-Fi's client isolation.
//!
//! Such a cluster serves, and the leader sees nothing wrong. But the two cannot vote for each other, so it may stop
//! with the leader. Each follower keeps a stream open to the other, and reports it as contact. A stream carries
//! messages in one direction, so a vote needs both.

use rules::health::thresholds::CONTACT_FRESH_MS;

use crate::view::MemberView;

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

/// Whether `witness` reports no fresh contact with `other`. A board that has just started gets no grace period,
/// because a rolling restart would stop the leader within it.
fn has_lost(witness: &MemberView, other: &MemberView) -> bool {
    let mut reported = witness.status.iter().flat_map(|status| &status.members);
    reported.any(|member| {
        member.node_id == other.node_id && member.last_contact_ms.is_none_or(|ms| ms > CONTACT_FRESH_MS)
    })
}
