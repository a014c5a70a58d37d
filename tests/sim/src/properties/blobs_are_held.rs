//! When a manifest, a copy or a value in parts is committed, a quorum holds its blobs, and none of these
//! nodes deletes one while something refers to it. (A deposed leader may still append a manifest whose blob
//! was collected since; such an entry is never committed.)

use std::collections::BTreeSet;

use raft::{Index, LogId, Membership, NodeId};
use replica::state::BlobRef;

use super::{Property, Verdict, joined};

pub type Hash = [u8; 32];

#[derive(Debug, Default)]
pub struct BlobsAreHeld;

impl BlobsAreHeld {
    /// Checks an entry that is committed and refers to a blob. `membership` has the voters of which a quorum
    /// must hold it. `held` returns whether it is on a node's disk.
    pub fn committed(entry: LogId, membership: &Membership, held: impl Fn(NodeId) -> bool) -> Verdict {
        let enough = membership.has_quorum(held);
        Property::BlobsAreHeld.holds(enough, || {
            format!("the entry at {entry} names a blob that no quorum of {membership:?} holds")
        })
    }

    /// Checks a value that is made of parts.
    pub fn made_of(entry: LogId, hash: Hash, parts: &[Hash]) -> Verdict {
        Property::BlobsAreHeld.holds(!parts.is_empty() && joined(parts) == hash, || {
            format!("the value at {entry} is not the one that its parts {parts:x?} make")
        })
    }

    /// Checks the end of a joint phase that began at `joint`. `complete_through` returns the log index through which a
    /// member has had every blob.
    pub fn joint_ends(
        joint: Index,
        next: &Membership,
        complete_through: impl Fn(NodeId) -> Index,
    ) -> Verdict {
        let enough =
            next.voters.iter().filter(|id| complete_through(**id) >= joint).count() * 2 > next.voters.len();
        Property::BlobsAreHeld.holds(enough, || {
            format!("the joint phase of {joint} ends although the new voters lack blobs: {next:?}")
        })
    }

    /// A member refers to the blobs of its keys and uploads, and to no others.
    pub fn referred(id: NodeId, expected: &BTreeSet<Hash>, references: &[BlobRef]) -> Verdict {
        let same = references.iter().map(|blob| &blob.hash).eq(expected);
        Property::BlobsAreHeld
            .holds(same, || format!("{id:?} refers to {references:x?}, and not to {expected:x?}"))
    }

    /// Every blob that something refers to is on at least one undamaged disk.
    pub fn recount(live: &BTreeSet<Hash>, somewhere: impl Fn(&Hash) -> bool) -> Verdict {
        let lost = live.iter().find(|hash| !somewhere(hash));
        Property::BlobsAreHeld.holds(lost.is_none(), || format!("nobody holds the blob {lost:x?} any more"))
    }
}
