//! The advice for a full disk, where it depends on what the leader has found out about that board.
//!
//! A voter is *stalled* if its disk is too full for log entries. Deletions reach a board through the log, so
//! deleting pictures frees nothing there. A voter is *crowded* if other files take over a quarter of its
//! disk.

use proto::v1::{SpaceFindings, StalledVoter};
use raft::NodeId;
use rules::{cli_values::approximate_size, health::Condition};

use crate::facts::ClusterFacts;

const CROWDED_ADVICE: &str = "If the quorum needs that board, as when another one is off, the oldest pictures are \
    evicted on all boards until it fits. So move other programs' files off that disk soon, or give the board a larger \
    one. Also check that it uses the right card, and that its SSD is mounted.";

/// Returns the advice that replaces the usual one for this board's alert, if any.
pub fn special_advice(facts: &ClusterFacts, condition: Condition, id: NodeId) -> Option<String> {
    use Condition::{DiskCrowded, DiskFull, DiskNearlyFull, MemberBehind, SnapshotNoSpace};

    if matches!(condition, DiskFull | DiskNearlyFull | DiskCrowded | SnapshotNoSpace | MemberBehind)
        && let Some(voter) = stalled_voter(facts, id)
    {
        return Some(stalled_advice(facts, voter));
    }

    let is_crowded = findings(facts).any(|space| space.crowded_voters.contains(&id.0));
    (condition == DiskCrowded && is_crowded).then(|| CROWDED_ADVICE.into())
}

/// Returns the leader's finding about this voter, or `None` if it is not reported as stalled.
pub fn stalled_voter(facts: &ClusterFacts, id: NodeId) -> Option<&StalledVoter> {
    findings(facts).flat_map(|space| &space.stalled_voters).find(|voter| voter.node_id == id.0)
}

fn findings(facts: &ClusterFacts) -> impl Iterator<Item = &SpaceFindings> {
    facts.statuses.values().filter_map(|status| status.space.as_ref())
}

fn stalled_advice(facts: &ClusterFacts, voter: &StalledVoter) -> String {
    let id = NodeId(voter.node_id);
    let mut advice = String::from(
        "That board takes no changes now, so deleting pictures frees nothing there. Free space on its disk, but \
         delete nothing in its data directory.",
    );

    let own_findings = facts.statuses.get(&id).and_then(|status| status.space.as_ref());
    if own_findings.is_some_and(|space| space.snapshot_does_not_fit) {
        advice += " Then restart its node.";
    }

    let next_step = match voter.other_bytes {
        None => "`sudo rusty-kv doctor` on that board shows what fills the disk.",
        Some(0) if can_spare(facts, id) => {
            "If that is not enough, give it a blank card that is as large as the others, and keep the old one until \
             `sudo rusty-kv status` is healthy."
        }
        Some(0) => {
            "The cluster cannot spare its card now, so keep that in place, and switch all other boards on."
        }
        Some(bytes) => &format!(
            "Other files take {} more there than on another board: `sudo du -xh -d 2 /` finds them.",
            approximate_size(bytes)
        ),
    };
    format!("{advice} {next_step}")
}

/// Returns whether all voters respond, and those that are not stalled are a quorum without this one.
fn can_spare(facts: &ClusterFacts, id: NodeId) -> bool {
    let membership = &facts.membership;
    let is_off = |other| membership.is_voter(other) && !facts.statuses.contains_key(&other);
    let works = |other| other != id && stalled_voter(facts, other).is_none();
    !membership.members().any(is_off) && membership.has_quorum(works)
}
