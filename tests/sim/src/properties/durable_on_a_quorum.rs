//! Committed entries are on the disks of a quorum. This is checked on the disks themselves and does not rely
//! on the nodes' reports.

use raft::{Index, LogId, Membership, NodeId};

use super::{Ledger, Property, Verdict};

#[derive(Debug, Default)]
pub struct DurableOnAQuorum;

impl DurableOnAQuorum {
    /// Checks that a newly committed entry is on the disks of a quorum, and returns the members that hold it.
    pub fn committed(
        entry: LogId,
        membership: &Membership,
        on_disk: impl Fn(NodeId) -> bool,
    ) -> Result<Vec<NodeId>, super::Violation> {
        let holders: Vec<NodeId> = membership.members().filter(|id| on_disk(*id)).collect();
        let is_majority = |half: &std::collections::BTreeSet<NodeId>| {
            holders.iter().filter(|id| half.contains(id)).count() * 2 > half.len()
        };
        let has_quorum = is_majority(&membership.voters)
            && (membership.outgoing.is_empty() || is_majority(&membership.outgoing));

        if has_quorum {
            Ok(holders)
        } else {
            Err(Property::DurableOnAQuorum.broken(format!(
                "{entry} is committed, but only on the disks of {holders:?} of {membership:?}"
            )))
        }
    }

    /// Checks that each committed entry after index `from` is still held by the nodes that had it at its
    /// commit.
    pub fn recount(ledger: &Ledger, from: Index, still_holds: impl Fn(NodeId, LogId) -> bool) -> Verdict {
        for committed in ledger.all().iter().skip(from as usize) {
            let lost = committed.holders.iter().find(|id| !still_holds(**id, committed.id));
            Property::DurableOnAQuorum
                .holds(lost.is_none(), || format!("{lost:?} no longer holds {}", committed.id))?;
        }
        Ok(())
    }
}
