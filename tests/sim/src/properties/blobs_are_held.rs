//! When a manifest, a copy or a value in parts is committed, a quorum holds its blobs, and none of these
//! nodes deletes one while something refers to it. (A deposed leader may still append a manifest whose blob
//! was collected since; such an entry is never committed.) A member knows of every blob that it lacks or does
//! not need.

use std::collections::BTreeSet;

use raft::{Index, LogId, Membership, NodeId};
use replica::{blobs::GarbageCandidates, state::BlobRef};

use super::{Property, Verdict};

pub type Hash = [u8; 32];

#[derive(Debug, Default)]
pub struct BlobsAreHeld;

impl BlobsAreHeld {
    /// Checks that a quorum of `membership` holds a blob to which a newly committed entry refers. `held`
    /// returns whether the blob is on a node's disk.
    pub fn committed(entry: LogId, membership: &Membership, held: impl Fn(NodeId) -> bool) -> Verdict {
        let enough = membership.has_quorum(held);
        Property::BlobsAreHeld.holds(enough, || {
            format!("the entry at {entry} names a blob that no quorum of {membership:?} holds")
        })
    }

    /// Checks that a value in parts has at least one part, and that its hash is that of its parts.
    pub fn made_of(entry: LogId, hash: Hash, parts: &[Hash]) -> Verdict {
        Property::BlobsAreHeld.holds(!parts.is_empty() && joined(parts) == hash, || {
            format!("the value at {entry} is not the one that its parts {parts:x?} make")
        })
    }

    /// Checks that the joint phase that began at `joint` ends only once a majority of the new voters has the
    /// blobs up to there. `complete_through` returns the index through which a member has had every blob.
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

    /// Checks that a member refers to exactly the `expected` blobs: those of its keys, uploads and trash.
    pub fn referred(id: NodeId, expected: &BTreeSet<Hash>, references: &[BlobRef]) -> Verdict {
        let same = references.iter().map(|blob| &blob.hash).eq(expected);
        Property::BlobsAreHeld
            .holds(same, || format!("{id:?} refers to {references:x?}, and not to {expected:x?}"))
    }

    /// Checks that a member that reports its blobs as complete has a file for each reference.
    pub fn complete(id: NodeId, through: Index, references: &[BlobRef], files: &BTreeSet<Hash>) -> Verdict {
        let lacking = references.iter().find(|blob| !files.contains(&blob.hash));
        Property::BlobsAreHeld
            .holds(lacking.is_none(), || format!("{id:?} is complete through {through} without {lacking:x?}"))
    }

    /// Checks that each unreferenced file of a member is a candidate for its garbage collection. `references`
    /// must be sorted by hash.
    pub fn garbage_is_known(
        id: NodeId,
        references: &[BlobRef],
        files: &BTreeSet<Hash>,
        known: &GarbageCandidates,
    ) -> Verdict {
        let is_referenced = |hash: &Hash| references.binary_search_by_key(hash, |blob| blob.hash).is_ok();
        let forgotten = files.iter().find(|hash| !is_referenced(hash) && !known.contains(hash));
        Property::BlobsAreHeld
            .holds(forgotten.is_none(), || format!("{id:?} will never collect {forgotten:x?}"))
    }

    /// Checks that every referenced blob in `live` is still on at least one disk.
    pub fn recount(live: &BTreeSet<Hash>, is_held: impl Fn(&Hash) -> bool) -> Verdict {
        let lost = live.iter().find(|hash| !is_held(hash));
        Property::BlobsAreHeld.holds(lost.is_none(), || format!("nobody holds the blob {lost:x?} any more"))
    }
}

/// Combines the hashes of parts into a stand-in for the hash of the whole value. A single part keeps its
/// hash.
pub fn joined<'a>(parts: impl IntoIterator<Item = &'a Hash>) -> Hash {
    parts.into_iter().fold(Hash::default(), |mut hash, part| {
        hash.rotate_left(5);
        hash.iter_mut().zip(part).for_each(|(byte, other)| *byte ^= other);
        hash
    })
}
