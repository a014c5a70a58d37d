//! Rejects a large value that can never fit, before its bytes fill the disks and make buckets delete
//! pictures. The same goes for one that would take the working space of those buckets (`disk::allowance`),
//! or that does not fit beside the running uploads (`disk::announced`).
//!
//! The bucket's size is checked again when the write is applied; that is the only check for small values.

use std::{sync::atomic::Ordering, time::Instant};

use proto::v1::Reason;
use replica::{
    Failure, INLINE_VALUE_MAX_BYTES,
    state::{self, BucketRules, PARTS_MAX, WhenFull},
};

use super::{
    account::StoredBytes,
    space::{margin, working_bytes},
};
use crate::{
    Error, Node,
    disk::announced::{Announcement, UploadTarget},
    error::{exceeds_bucket, not_executed, rejected, space_announced},
    requests::{read_state, refused},
};

/// A value of up to this size need not fit beside the running uploads, so that no video keeps a picture out. The
/// working space has room for many times `max_uploads` of them.
const PICTURE_MAX_BYTES: u64 = 2 << 20;

/// The maximum size of an incoming value.
#[derive(Debug, Default)]
pub struct SizeLimit {
    rules: BucketRules,
    /// The size of the other parts of the same multipart upload.
    other_parts_bytes: u64,
    /// The size of the value that is replaced, if the bucket refuses data above its size, and otherwise 0.
    /// Such a bucket still lets a value shrink.
    replaced_bytes: u64,
    /// The rest of `disk::allowance` when the value began to arrive; `None` if no allowance applies.
    allowed_bytes: Option<i64>,
    /// Keeps later uploads from counting on the space for this value; `None` if no space is kept for it.
    announcement: Option<Announcement>,
}

impl SizeLimit {
    /// Returns the limit for a new value of `key`. Fails if the client has `announced` a size that cannot
    /// fit.
    pub async fn of(node: &Node, key: &[u8], announced: Option<u64>) -> Result<SizeLimit, Error> {
        if announced.is_some_and(|size| size <= INLINE_VALUE_MAX_BYTES as u64) {
            return Ok(SizeLimit::default());
        }
        SizeLimit::read(node, key, None, announced).await
    }

    /// Fails if a copy of this size can never fit into the bucket of `key`. Does not check the disks.
    pub async fn check_copy(node: &Node, key: &[u8], size: u64) -> Result<(), Error> {
        SizeLimit::read(node, key, None, None).await?.check(size)
    }

    /// Charges a copy to the allowance, or fails if it would take the working space of the buckets with
    /// `delete-oldest`. `is_shared` means that the copy shares the stored bytes of its source.
    pub fn charge_copy(node: &Node, from: &[u8], to: &[u8], size: u64, is_shared: bool) -> Result<(), Error> {
        let is_admitted = node.disk.allowance.admits_copy(from, to, size, is_shared, Instant::now());
        if is_admitted { Ok(()) } else { Err(allowance_error(node)) }
    }

    /// Checks a move or a restore that stores `bytes` a second time. Fails if other files would be deleted to
    /// make space for them.
    pub fn check_second_copy(node: &Node, bytes: u64) -> Result<(), Error> {
        let space = *node.disk.space.borrow();
        let local_bytes = space.spare_bytes().saturating_sub_unsigned(margin(space.low_mark_bytes));
        if bytes == 0 || node.disk.headroom.admits(bytes, local_bytes, space.low_mark_bytes, Instant::now()) {
            return Ok(());
        }

        let message = "the disks are nearly full, and this file would be stored a second time at the cost of older \
                       ones; free some space first, or move a few files at a time";
        Err(rejected(Reason::NoRoom, message))
    }

    /// Like [`SizeLimit::of`], for part `number` of a multipart upload.
    pub async fn of_part(
        node: &Node,
        key: &[u8],
        (upload, number): (u64, u16),
        announced: Option<u64>,
    ) -> Result<SizeLimit, Error> {
        SizeLimit::read(node, key, Some((upload, number)), announced).await
    }

    /// Reads the limit from the state, and checks the `announced` size. `part` is an upload's id and a part
    /// number.
    async fn read(
        node: &Node,
        key: &[u8],
        part: Option<(u64, u16)>,
        announced: Option<u64>,
    ) -> Result<SizeLimit, Error> {
        let target = UploadTarget { key: key.to_vec(), part };
        let key = key.to_vec();
        let mut limit = read_state(node, move |state| {
            let mut limit = SizeLimit { rules: state::rules_of(state, &key)?, ..SizeLimit::default() };
            if limit.rules.refuses_above().is_some() {
                limit.replaced_bytes = state::head(state, &key)?.map_or(0, |head| head.meta.size);
            }
            if let (Some((upload, number)), Some(_)) = (part, limit.rules.max_bytes) {
                let parts = state::parts(state, upload, 0, PARTS_MAX.into())?;
                limit.other_parts_bytes =
                    parts.iter().filter(|part| part.number != number).map(|part| part.size).sum();
            }
            Ok(limit)
        })
        .await?;
        if limit.rules.when_full != WhenFull::DeleteOldest {
            limit.allowed_bytes = node.disk.allowance.left_bytes();
        }

        let Some(size) = announced else { return Ok(limit) };
        limit.check(size)?;
        let disk_bytes = disk_room_bytes(node, size).await?;
        if size > disk_bytes {
            return Err(if disk_bytes == 0 { refused(node, Failure::NoSpace) } else { does_not_fit(size) });
        }
        limit.check_allowance(node, size)?;

        // A bucket that evicts makes its own room.
        if limit.rules.when_full != WhenFull::DeleteOldest && size > PICTURE_MAX_BYTES {
            limit.announce(node, target, size, disk_bytes)?;
        }
        Ok(limit)
    }

    /// Counts the value among the running uploads, or fails if it does not fit beside them.
    fn announce(
        &mut self,
        node: &Node,
        target: UploadTarget,
        size: u64,
        disk_bytes: u64,
    ) -> Result<(), Error> {
        let allowed_bytes = self.allowed_bytes.map_or(u64::MAX, |bytes| bytes.max(0).cast_unsigned());
        let room_bytes = disk_bytes.min(allowed_bytes);
        let announcement =
            node.disk.announcements.admit(target, size, room_bytes, margin_max_bytes(node), Instant::now());
        self.announcement = Some(announcement.ok_or_else(space_announced)?);
        Ok(())
    }

    /// Records that the first `bytes` of the value are on the disks, whose measurements will soon show them.
    pub fn record_written(&self, bytes: u64) {
        if let Some(announcement) = &self.announcement {
            announcement.record_written(bytes, Instant::now());
        }
    }

    /// Fails if the `bytes` received so far exceed the allowance. Small values pass: the leader checks them
    /// before they reach a disk.
    pub fn check_allowance(&self, node: &Node, bytes: u64) -> Result<(), Error> {
        let Some(allowed) = self.allowed_bytes else { return Ok(()) };
        if bytes <= INLINE_VALUE_MAX_BYTES as u64 {
            return Ok(());
        }

        // Other uploads may have used it up meanwhile.
        let is_used_up = node.disk.allowance.left_bytes().is_some_and(|left| left < 0);
        if is_used_up || allowed.saturating_sub_unsigned(bytes) < 0 {
            Err(allowance_error(node))
        } else {
            Ok(())
        }
    }

    /// Fails if the `bytes` received so far exceed the bucket's maximum size.
    pub fn check(&self, bytes: u64) -> Result<(), Error> {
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

/// Returns the largest margin that running uploads need: the most that one write is charged to the allowance.
fn margin_max_bytes(node: &Node) -> u64 {
    working_bytes(node.disk.space.borrow().low_mark_bytes)
}

/// Returns the error for an exceeded allowance, or for a full disk if this disk is full as well.
fn allowance_error(node: &Node) -> Error {
    refused(node, if node.disk.is_full() { Failure::NoSpace } else { Failure::SpaceReserved })
}

/// Returns how much this disk can take, if buckets and trashes delete all that they may. Reads no buckets if the
/// spare space alone is enough for a value of `size` bytes and for the running uploads.
async fn disk_room_bytes(node: &Node, size: u64) -> Result<u64, Error> {
    let spare_bytes = node.disk.space.borrow().spare_bytes();
    let running_bytes = node.disk.announcements.unmeasured_bytes(Instant::now()) + margin_max_bytes(node);
    if spare_bytes.saturating_sub_unsigned(size.saturating_add(running_bytes)) >= 0 {
        return Ok(spare_bytes.cast_unsigned());
    }

    let (buckets, trashes) =
        read_state(node, |state| Ok((state::buckets(state)?, state::trashes(state)?))).await?;
    let shared_bytes = node.disk.shared_bytes.load(Ordering::Relaxed);
    let held_bytes =
        StoredBytes::nominal(&buckets, &trashes).total_bytes().saturating_sub_signed(shared_bytes);
    let spare_bytes =
        spare_bytes.saturating_add_unsigned(node.disk.uncollected_bytes() + node.thumbnails().bytes());
    Ok(room_bytes(spare_bytes, held_bytes, node.disk.protected_bytes.load(Ordering::Relaxed)))
}

/// Adds the deletable bytes to the spare space. `protected_bytes` of the `held_bytes` are never evicted.
///
/// There is always room for `protected_bytes`: the buckets once held twice that, and the space of their deleted
/// files may not be free yet.
fn room_bytes(spare_bytes: i64, held_bytes: u64, protected_bytes: u64) -> u64 {
    held_bytes.saturating_sub(protected_bytes).saturating_add_signed(spare_bytes).max(protected_bytes)
}

fn does_not_fit(size: u64) -> Error {
    let message = format!(
        "a file of {size} bytes does not fit on the disks, even if buckets and trashes delete all that they may; nothing was \
         deleted for it"
    );
    not_executed(Reason::NoRoom, message)
}

#[cfg(test)]
mod tests {
    use replica::state::WhenFull;

    use super::*;

    #[test]
    fn parts_count_together() {
        let rules = BucketRules { max_bytes: Some(100), when_full: WhenFull::DeleteOldest, keep_s: None };
        let limit = SizeLimit { rules, other_parts_bytes: 60, ..SizeLimit::default() };
        assert!(limit.check(40).is_ok());
        assert_eq!(limit.check(41).unwrap_err().reason(), Reason::ValueSize);
    }

    #[test]
    fn refusing_bucket_lets_a_value_shrink() {
        let rules = BucketRules { max_bytes: Some(100), ..BucketRules::default() };
        let limit = SizeLimit { rules, replaced_bytes: 500, ..SizeLimit::default() };
        assert!(limit.check(500).is_ok());
        assert_eq!(limit.check(501).unwrap_err().outcome(), proto::v1::Outcome::Rejected);
    }

    #[test]
    fn file_fits_into_spare_and_deletable_space() {
        let fits = |size, spare, held, protected| size <= room_bytes(spare, held, protected);
        assert!(fits(600, 100, 1_000, 500) && !fits(601, 100, 1_000, 500));
        assert!(fits(500, -50, 510, 500), "deleted pictures may not be free space yet");
        assert!(fits(100, 100, 0, 0) && !fits(101, 100, 0, 0));
    }
}
