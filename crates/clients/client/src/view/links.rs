//! Finds voters that the leader hears, but that cannot connect to each other or to the leader, as behind a firewall or a
//! Wi-Fi's client isolation.
//!
//! Such a cluster serves, and the leader may see nothing wrong. But it may stop with the next board. Each voter keeps a stream
//! open to each other, and reports it as contact. A stream carries messages in one direction, so a vote needs both.

use rules::health::thresholds::CONTACT_FRESH_MS;

use crate::view::MemberView;

/// Two voters that are cut off from each other.
pub struct BrokenLink {
    /// The leader comes first, or else the lower id.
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
    let between_followers = pairs
        .filter(|(one, other)| one.node_id < other.node_id && (has_lost(one, other) || has_lost(other, one)));
    let to_leader =
        followers().filter(|follower| has_lost(follower, leader)).map(|follower| (leader, follower));
    between_followers
        .chain(to_leader)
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
