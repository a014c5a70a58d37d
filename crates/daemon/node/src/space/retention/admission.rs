//! Admits an upload, before its bytes fill the disks and make buckets delete pictures.
//!
//! A value must fit into its bucket and on this disk. A large one also needs a grant of its space (`disk::grants`):
//! before its first byte if its size is announced, and otherwise in steps. Pictures never ask, and neither do the
//! clips of the buckets with `delete-oldest`, so no upload keeps a camera out.
//!
//! The bucket's size is checked again when the write is applied; that is the only check for small values.

use std::sync::Arc;

use proto::v1::{ClaimSpaceRequest, ClaimSpaceResponse, ClaimVerdict, Reason};
use replica::{
    Failure, INLINE_VALUE_MAX_BYTES,
    state::{self, BucketRules, PARTS_MAX, WhenFull},
};
use storage::StateStore;
use tokio::time::Instant;

use super::{account::StoredBytes, claims, planner::margin};
use crate::{
    Error, Node,
    blobs::local::arriving::{CLIP_MAX_BYTES, PICTURE_MAX_BYTES},
    engine::requests::{read_state, refused},
    error::{exceeds_bucket, not_executed, over_budget, rejected, room_in_use, space_reserved},
    space::disk::{
        Disk, SignedBytes,
        eviction::EvictionState,
        grants::{Claim, Progress},
    },
};

/// An upload of unknown size asks for 1/n more than it has received, within the next two bounds.
const STEP_DIVISOR: u64 = 4;
const STEP_MIN_BYTES: u64 = 1 << 20;
const STEP_MAX_BYTES: u64 = 64 << 20;
/// How many parts are summed up to learn whether a multipart upload exceeds `CLIP_MAX_BYTES`. S3 needs 13.
const CLIP_PARTS_MAX: usize = 256;

/// The limits of one upload, and its claim to disk space. Keep it until the write that stores the value has ended.
#[derive(Debug, Default)]
pub struct Admission {
    rules: BucketRules,
    /// The size that the client has announced, of the value or of this part.
    size: Option<u64>,
    /// The id of the multipart upload, if this is a part.
    multipart: Option<u64>,
    /// The size of the other parts of the same multipart upload.
    other_parts_bytes: u64,
    /// The size of the value that is replaced, if the bucket refuses data above its size, and otherwise 0.
    /// Such a bucket still lets a value shrink.
    replaced_bytes: u64,
    /// What the claim is for; see `SpaceClaim::target`.
    target: u64,
    /// `None` until the upload has to ask for space.
    claim: Option<Claim>,
}

impl Admission {
    /// Admits a new value of `key`. Fails if the client has announced a `size` for which there is no space.
    pub async fn of(node: &Arc<Node>, key: &[u8], size: Option<u64>) -> Result<Admission, Error> {
        if size.is_some_and(|size| size <= INLINE_VALUE_MAX_BYTES as u64) {
            return Ok(Admission { target: target_of(key), ..Admission::default() });
        }
        Admission::begin(node, key, None, size).await
    }

    /// Like [`Admission::of`], for a `part`: the id of a multipart upload and a part number.
    pub async fn of_part(
        node: &Arc<Node>,
        key: &[u8],
        part: (u64, u16),
        size: Option<u64>,
    ) -> Result<Admission, Error> {
        Admission::begin(node, key, Some(part), size).await
    }

    pub(crate) fn announced_size(&self) -> Option<u64> {
        self.size
    }

    /// Keeps a multipart upload from counting as idle, until the result is dropped.
    pub fn mark_active(node: &Node, upload: u64) -> Claim {
        node.disk.grants.open_claim(upload, false)
    }

    /// Fails if a copy of this size can never fit into the bucket of `key`. Does not check the disks.
    pub async fn check_copy(node: &Node, key: &[u8], size: u64) -> Result<(), Error> {
        let key = key.to_vec();
        read_state(node, move |state| Admission::read(state, &key, None, None)).await?.check(size)
    }

    /// Charges a copy to the allowance, or fails if it would take the working space of the buckets with
    /// `delete-oldest`. `is_shared` means that the copy shares the stored bytes of its source.
    pub fn charge_copy(node: &Node, from: &[u8], to: &[u8], size: u64, is_shared: bool) -> Result<(), Error> {
        let is_admitted = node.disk.allowance.admits_copy(from, to, size, is_shared);
        if is_admitted { Ok(()) } else { Err(allowance_error(node)) }
    }

    /// Checks a move or a restore that stores `bytes` a second time. Fails if other files would be deleted to
    /// make space for them.
    pub fn check_second_copy(node: &Node, bytes: u64) -> Result<(), Error> {
        let space = *node.disk.space.borrow();
        let local_bytes = SignedBytes(space.spare_bytes()) - margin(space.low_mark_bytes);
        if bytes == 0
            || node.disk.headroom.admits(bytes, local_bytes, space.low_mark_bytes, std::time::Instant::now())
        {
            return Ok(());
        }

        let message = "the disks are nearly full, and this file would be stored a second time at the cost of older \
                       ones; free some space first, or move a few files at a time";
        Err(rejected(Reason::NoRoom, message))
    }

    async fn begin(
        node: &Arc<Node>,
        key: &[u8],
        part: Option<(u64, u16)>,
        size: Option<u64>,
    ) -> Result<Admission, Error> {
        let key = key.to_vec();
        let mut admission = read_state(node, move |state| Admission::read(state, &key, part, size)).await?;

        if let Some(size) = size {
            admission.check(size)?;
            let disk_bytes = disk_room_bytes(node, size).await?;
            if size > disk_bytes {
                return Err(if disk_bytes == 0 {
                    refused(node, Failure::NoSpace)
                } else {
                    does_not_fit(size)
                });
            }
        }
        admission.admit(node, 0).await?;
        Ok(admission)
    }

    /// Reads the limits of an upload from the state. Blocks on the disk.
    pub(super) fn read(
        state: &dyn StateStore,
        key: &[u8],
        part: Option<(u64, u16)>,
        size: Option<u64>,
    ) -> Result<Admission, replica::Error> {
        let multipart = part.map(|(upload, _)| upload);
        let target = multipart.unwrap_or_else(|| target_of(key));
        let rules = state::rules_of(state, key)?;
        let mut admission = Admission { rules, size, multipart, target, ..Admission::default() };

        if rules.refuses_above().is_some() {
            admission.replaced_bytes = state::head(state, key)?.map_or(0, |head| head.meta.size);
        }
        if let Some((upload, number)) = part
            && (rules.max_bytes.is_some() || admission.evicts())
        {
            let parts_max = if rules.max_bytes.is_some() { PARTS_MAX.into() } else { CLIP_PARTS_MAX };
            let parts = state::parts(state, upload, 0, parts_max)?;
            admission.other_parts_bytes =
                parts.iter().filter(|part| part.number != number).map(|part| part.size).sum();
        }
        Ok(admission)
    }

    /// Fails unless the upload may have `received_bytes`, and all that it has announced. Asks for space if necessary.
    pub async fn admit(&mut self, node: &Arc<Node>, received_bytes: u64) -> Result<(), Error> {
        self.check(received_bytes)?;
        if !self.is_picture_allowed(&node.disk, received_bytes) {
            return Err(allowance_error(node));
        }

        let Some(request) = self.request(&node.disk, received_bytes) else { return Ok(()) };
        let response = Box::pin(claims::ask(node, request)).await?;
        self.accept(response, received_bytes, Instant::now()).map_err(|error| {
            if node.disk.is_full() && error.reason() == Reason::NoRoom {
                refused(node, Failure::NoSpace)
            } else {
                error
            }
        })
    }

    /// Returns false if the value is a picture, which needs no grant, and exceeds the allowance. Small values pass:
    /// the leader checks them before they reach a disk.
    pub(super) fn is_picture_allowed(&self, disk: &Disk, received_bytes: u64) -> bool {
        let bytes = self.known_bytes(received_bytes);
        // A picture of known size is judged once, before its first byte.
        let is_due = received_bytes == 0 || self.size.is_none();
        let is_picture = (INLINE_VALUE_MAX_BYTES as u64 + 1..=PICTURE_MAX_BYTES).contains(&bytes);
        if !is_due || !is_picture || self.evicts() || self.multipart.is_some() {
            return true;
        }
        disk.allowance.left_bytes().is_none_or(|left_bytes| left_bytes >= bytes)
    }

    /// Returns the request for the space that the upload needs with `received_bytes`; `None` if it has that.
    pub(super) fn request(&mut self, disk: &Disk, received_bytes: u64) -> Option<ClaimSpaceRequest> {
        let bytes = self.known_bytes(received_bytes);
        let needed_bytes = if self.evicts() {
            bytes.saturating_add(self.other_parts_bytes).saturating_sub(CLIP_MAX_BYTES).min(bytes)
        } else if bytes > PICTURE_MAX_BYTES || self.multipart.is_some() {
            bytes
        } else {
            0
        };
        // Every part has a claim, which shows that its upload is not idle.
        if needed_bytes == 0 && self.multipart.is_none() {
            return None;
        }

        let is_announced = self.size == Some(bytes);
        let step_bytes =
            if is_announced { 0 } else { (bytes / STEP_DIVISOR).clamp(STEP_MIN_BYTES, STEP_MAX_BYTES) };
        let evicts = self.evicts();
        let claim = self.claim.get_or_insert_with(|| disk.grants.open_claim(self.target, evicts));
        claim.request(Progress {
            arrived_bytes: needed_bytes.saturating_sub(bytes - received_bytes),
            needed_bytes,
            wanted_bytes: needed_bytes + step_bytes,
            is_sized: is_announced && self.multipart.is_none(),
        })
    }

    /// Takes the answer to the last request, and fails unless it is a grant.
    pub(super) fn accept(
        &self,
        response: ClaimSpaceResponse,
        received_bytes: u64,
        now: Instant,
    ) -> Result<(), Error> {
        match response.verdict() {
            ClaimVerdict::Granted => {
                self.claim.as_ref().expect("a request opens it").record_grant(response.granted_bytes, now);
                Ok(())
            }
            ClaimVerdict::InUse | ClaimVerdict::Wait | ClaimVerdict::Unspecified => Err(room_in_use()),
            ClaimVerdict::OverBudget => Err(over_budget()),
            ClaimVerdict::Reserved => Err(space_reserved()),
            ClaimVerdict::TooLarge => Err(no_room_beside_others(self.known_bytes(received_bytes))),
        }
    }

    /// Returns the size that the value or the part is known to reach.
    fn known_bytes(&self, received_bytes: u64) -> u64 {
        self.size.unwrap_or(0).max(received_bytes)
    }

    fn evicts(&self) -> bool {
        self.rules.when_full == WhenFull::DeleteOldest
    }

    /// Fails if the `bytes` received so far exceed the bucket's maximum size.
    fn check(&self, bytes: u64) -> Result<(), Error> {
        let bytes = bytes.saturating_add(self.other_parts_bytes);
        // `replaced_bytes` lets a value shrink in a bucket that refuses, and is 0 in others.
        match self.rules.max_bytes {
            Some(max_bytes) if bytes > max_bytes.max(self.replaced_bytes) => {
                Err(exceeds_bucket(max_bytes, self.rules.refuses_above().is_some()))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the target of a claim for a whole value. Its highest bit tells it from the id of a multipart upload.
fn target_of(key: &[u8]) -> u64 {
    let hash = blake3::hash(key);
    u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes")) | 1 << 63
}

/// Returns the error for an exceeded allowance, or for a full disk if this disk is full as well.
fn allowance_error(node: &Node) -> Error {
    refused(node, if node.disk.is_full() { Failure::NoSpace } else { Failure::SpaceReserved })
}

/// Returns how much this disk can take, if no other upload runs, and buckets and trashes delete all that they may.
/// Reads no buckets if the spare space alone is enough for a value of `size` bytes.
///
/// The retention task's figure cannot replace this one: it says what can be granted now, and is renewed only by a pass.
async fn disk_room_bytes(node: &Node, size: u64) -> Result<u64, Error> {
    let reading = node.disk.reading();
    let arriving_bytes = reading.arriving_bytes(node.blobs.inventory.arriving.stored().total_bytes);
    // What was stored since the reading is left out, because the buckets that are read below may have evicted for it.
    let spare_bytes = reading.spare_bytes() + arriving_bytes.or_zero();
    if spare_bytes >= size {
        return Ok(spare_bytes.or_zero());
    }

    let (buckets, trashes) =
        read_state(node, |state| Ok((state::buckets(state)?, state::trashes(state)?))).await?;
    let EvictionState { shared_bytes, protected_bytes, .. } = node.disk.eviction.get();
    let held_bytes =
        (SignedBytes::from(StoredBytes::nominal(&buckets, &trashes).total_bytes()) - shared_bytes).or_zero();
    let spare_bytes = spare_bytes + reading.uncollected_bytes + reading.cache_bytes;
    Ok(room_bytes(spare_bytes, held_bytes, protected_bytes))
}

/// Adds the deletable bytes to the spare space. `protected_bytes` of the `held_bytes` are never evicted.
///
/// There is always room for `protected_bytes`: the buckets once held twice that, and the space of their deleted
/// files may not be free yet.
fn room_bytes(spare_bytes: SignedBytes, held_bytes: u64, protected_bytes: u64) -> u64 {
    (spare_bytes + held_bytes.saturating_sub(protected_bytes)).or_zero().max(protected_bytes)
}

fn does_not_fit(size: u64) -> Error {
    let message = format!(
        "a file of {size} bytes does not fit on the disks, even if buckets and trashes delete all that they may; nothing was \
         deleted for it"
    );
    not_executed(Reason::NoRoom, message)
}

fn no_room_beside_others(bytes: u64) -> Error {
    let message = format!(
        "the disks have no room for {bytes} bytes of this file beside the stored and the arriving ones; delete files, or \
         use larger disks"
    );
    not_executed(Reason::NoRoom, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_count_together() {
        let rules = BucketRules { max_bytes: Some(100), when_full: WhenFull::DeleteOldest, keep_s: None };
        let limit = Admission { rules, other_parts_bytes: 60, ..Admission::default() };
        assert!(limit.check(40).is_ok());
        assert_eq!(limit.check(41).unwrap_err().reason(), Reason::ValueSize);
    }

    #[test]
    fn refusing_bucket_lets_a_value_shrink() {
        let rules = BucketRules { max_bytes: Some(100), ..BucketRules::default() };
        let limit = Admission { rules, replaced_bytes: 500, ..Admission::default() };
        assert!(limit.check(500).is_ok());
        assert_eq!(limit.check(501).unwrap_err().outcome(), proto::v1::Outcome::Rejected);
    }

    #[test]
    fn file_fits_into_spare_and_deletable_space() {
        let fits = |size, spare, held, protected| size <= room_bytes(SignedBytes(spare), held, protected);
        assert!(fits(600, 100, 1_000, 500) && !fits(601, 100, 1_000, 500));
        assert!(fits(500, -50, 510, 500), "deleted pictures may not be free space yet");
        assert!(fits(100, 100, 0, 0) && !fits(101, 100, 0, 0));
    }
}
