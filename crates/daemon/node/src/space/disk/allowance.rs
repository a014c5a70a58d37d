//! The allowance: how many bytes other keys may still add before they take the working space of the buckets
//! with `delete-oldest`. *Other keys* are the keys outside those buckets. The *working space* is the space
//! above the disk's low mark that they must leave free.
//!
//! `retention` measures the allowance: on the leader from all disks, elsewhere by asking the leader. The
//! leader's engine checks every command, so no protocol gets around the limit. A large upload is granted its
//! space before it takes any (`grants`), so that refused bytes do not fill the disks.
//!
//! Invariants:
//! - without such a bucket nothing is refused, and neither is a write into one, a delete or a move within a bucket;
//! - accepted bytes count as used until a measurement must have included them;
//! - granted bytes count as used at once, and the command that stores them is not refused.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use replica::{
    NewData, Operation, Value,
    state::{TransactionWrite, bucket_of},
};

use super::{SignedBytes, grants::Grants};
use crate::blobs::local::arriving::PICTURE_MAX_BYTES;

/// The size up to which a write is *tiny*: a setting or a sensor value rather than a file. Tiny writes may
/// overdraw the allowance, so they are refused later than files.
pub const TINY_MAX_BYTES: u64 = 4 << 10;
/// Tiny writes must leave only 1/n of the working space free.
const TINY_LEAVE_DIVISOR: u64 = 4;

/// The working space, and who may use it.
#[derive(Debug, Default)]
pub struct WorkingSpace {
    /// The names of the buckets with `delete-oldest`.
    pub buckets: BTreeSet<Vec<u8>>,
    /// The ids of the open multipart uploads for other keys.
    pub other_uploads: BTreeSet<u64>,
    pub bytes: u64,
}

/// The running account of the allowance: the last measurement, minus the grants and the writes that it may lack.
#[derive(Debug)]
pub struct Allowance {
    account: Mutex<Account>,
    grants: Arc<Grants>,
}

#[derive(Debug, Default)]
struct Account {
    working_space: WorkingSpace,
    /// The measured allowance; `None` before the first measurement, and while no bucket evicts.
    measured_bytes: Option<SignedBytes>,
    /// The running total of the accepted writes.
    charged_bytes: u64,
    /// `charged_bytes` at the previous reading of the disk, and at the current one. A file system such as ZFS shows a
    /// write late, so the current reading is trusted to include only the former.
    charged_at_readings: [u64; 2],
    /// The part of `charged_bytes` that `measured_bytes` includes.
    charged_at_measurement: u64,
}

/// The running total of the accepted writes that a reading of the disk includes.
#[derive(Clone, Copy, Debug)]
pub struct MeasuredWrites(u64);

impl Allowance {
    pub fn new(grants: Arc<Grants>) -> Allowance {
        Allowance { account: Mutex::default(), grants }
    }

    /// Replaces the working space. One without buckets lifts the limit.
    pub fn set_working_space(&self, working_space: WorkingSpace) {
        let mut account = self.account.lock().unwrap();
        if working_space.buckets.is_empty() {
            account.measured_bytes = None;
        }
        account.working_space = working_space;
    }

    /// Records that the disk has been read again.
    pub fn record_reading(&self) {
        let mut account = self.account.lock().unwrap();
        account.charged_at_readings = [account.charged_at_readings[1], account.charged_bytes];
    }

    /// Returns the writes that the current reading includes. Call it before a measurement begins.
    pub fn measured_writes(&self) -> MeasuredWrites {
        MeasuredWrites(self.account.lock().unwrap().charged_at_readings[0])
    }

    /// Resets the allowance to the measured `bytes`, which include these `writes`.
    pub fn measured(&self, bytes: SignedBytes, writes: MeasuredWrites) {
        let mut account = self.account.lock().unwrap();
        account.measured_bytes = (!account.working_space.buckets.is_empty()).then_some(bytes);
        account.charged_at_measurement = writes.0;
    }

    /// Returns the size of the accepted writes that the last measurement may lack.
    pub fn unmeasured_bytes(&self) -> u64 {
        self.account.lock().unwrap().unmeasured_bytes()
    }

    /// Returns the remaining allowance: negative once it is overdrawn, and `None` if other keys are not
    /// limited.
    pub fn left_bytes(&self) -> Option<SignedBytes> {
        self.account.lock().unwrap().left_bytes(&self.grants)
    }

    /// Returns whether the leader may propose `operation`. If so, its bytes count as used.
    pub fn admits(&self, operation: &Operation) -> bool {
        let mut account = self.account.lock().unwrap();
        if account.measured_bytes.is_none() {
            return true;
        }

        let added_bytes =
            |key: &[u8], size: u64| if account.is_other_key(key) { key.len() as u64 + size } else { 0 };
        let bytes = match operation.spec().new_data {
            NewData::None | NewData::Rewrite => 0,
            NewData::Value { value: Value::Blob { size, .. }, .. }
                if size > PICTURE_MAX_BYTES && self.grants.covers(size) =>
            {
                0
            }
            NewData::Value { key, value } => added_bytes(key, value.size()),
            // The node that reads the source of a copy accounts for its value.
            NewData::Key(key) => added_bytes(key, 0),
            NewData::Writes(transaction) => {
                let sizes = transaction.writes().iter().map(|(key, write)| match write {
                    TransactionWrite::Put { value, .. } => added_bytes(key.as_bytes(), value.len() as u64),
                    TransactionWrite::Delete => 0,
                });
                sizes.sum()
            }
            NewData::Part { size, .. } if self.grants.covers(size) => 0,
            NewData::Part { upload, size, .. } => {
                // An upload that has just begun may be a camera's or not, so it is counted and not refused.
                if !account.working_space.other_uploads.contains(&upload) {
                    account.charge(size);
                    return true;
                }
                size
            }
        };

        account.try_charge(bytes, &self.grants)
    }

    /// Like [`Allowance::admits`], for the value of a copy. Sharing the bytes of its source costs
    /// space only if the source's bucket could have freed them.
    pub fn admits_copy(&self, from: &[u8], to: &[u8], size: u64, is_shared: bool) -> bool {
        let mut account = self.account.lock().unwrap();
        !account.is_other_key(to)
            || is_shared && account.is_other_key(from)
            || account.try_charge(size, &self.grants)
    }
}

impl Account {
    /// Returns whether `key` is outside the buckets with `delete-oldest`.
    fn is_other_key(&self, key: &[u8]) -> bool {
        bucket_of(key).is_none_or(|name| !self.working_space.buckets.contains(name))
    }

    fn unmeasured_bytes(&self) -> u64 {
        self.charged_bytes - self.charged_at_measurement
    }

    fn left_bytes(&self, grants: &Grants) -> Option<SignedBytes> {
        Some(self.measured_bytes? - self.unmeasured_bytes() - grants.granted_to_others_bytes())
    }

    /// Charges a write of `bytes` unless the allowance is overdrawn, and returns whether the write is
    /// allowed.
    ///
    /// The write need not fit into what is left: a large value is on the disks already.
    fn try_charge(&mut self, bytes: u64, grants: &Grants) -> bool {
        if bytes == 0 {
            return true;
        }
        let Some(left) = self.left_bytes(grants) else { return true };

        let working = self.working_space.bytes;
        let overdraft = if bytes <= TINY_MAX_BYTES { working - working / TINY_LEAVE_DIVISOR } else { 0 };
        let is_allowed = left + overdraft >= 0;
        if is_allowed {
            self.charge(bytes);
        }
        is_allowed
    }

    /// Counts `bytes` as used until a measurement includes them.
    fn charge(&mut self, bytes: u64) {
        // The blob of a larger value is on the disks already, so the next measurement has it.
        self.charged_bytes += bytes.min(self.working_space.bytes);
    }
}

#[cfg(test)]
mod tests {
    use replica::{Condition, Key, Metadata, WallTime, state::Transaction};

    use replica::state::UploadChange;

    use super::*;

    const WORKING_BYTES: u64 = 1 << 20;
    const FILE_BYTES: u64 = TINY_MAX_BYTES + 1;

    /// Returns an allowance with `bytes` left that protects the bucket `cams`. Upload 7 is for another key.
    fn with_left(bytes: i64) -> Allowance {
        let allowance = Allowance::new(Arc::default());
        let buckets = [b"cams".to_vec()].into();
        let other_uploads = [7].into();
        allowance.set_working_space(WorkingSpace { buckets, other_uploads, bytes: WORKING_BYTES });
        allowance.measured(SignedBytes(bytes), allowance.measured_writes());
        allowance
    }

    /// Returns one write of each kind to the key `name`. In each, key and value add up to `bytes`.
    fn writes(name: &str, bytes: u64) -> Vec<Operation> {
        let key = || Key::new(name).unwrap();
        let condition = Condition::Always;
        let metadata = Metadata::default;
        let size = bytes - name.len() as u64;
        let small = || vec![0; size as usize];
        let large = Value::Blob { hash: [1; 32], size };
        let put = TransactionWrite::Put { value: small(), expires: None };

        vec![
            Operation::Put { key: key(), value: Value::Inline(small()), condition, expires: None },
            Operation::Store {
                key: key(),
                value: large.clone(),
                condition,
                metadata: metadata(),
                in_bucket: true,
            },
            Operation::StoreUntil {
                key: key(),
                value: large.clone(),
                condition,
                metadata: metadata(),
                expires: 9,
            },
            Operation::Restore { key: key(), value: large, condition, metadata: metadata(), expires: None },
            Operation::Transact(Transaction::new(Vec::new(), vec![(key(), put)], metadata()).unwrap()),
        ]
    }

    #[test]
    fn files_are_refused_first_then_tiny_values_and_cameras_never() {
        let tiny_end = -(WORKING_BYTES as i64) * 3 / 4;
        for (left, name, bytes, is_admitted) in [
            (0, "album/1", FILE_BYTES, true),
            (-1, "album/1", FILE_BYTES, false),
            (-1, "cams", FILE_BYTES, false),
            (tiny_end, "setting", TINY_MAX_BYTES, true),
            (tiny_end - 1, "setting", TINY_MAX_BYTES, false),
            (i64::MIN, "cams/1", FILE_BYTES, true),
        ] {
            for (kind, write) in writes(name, bytes).iter().enumerate() {
                assert_eq!(with_left(left).admits(write), is_admitted, "{left} {name} {kind}");
            }
        }
    }

    #[test]
    fn nothing_is_refused_without_a_bucket_that_deletes() {
        let allowance = with_left(-1);
        allowance.set_working_space(WorkingSpace::default());
        allowance.measured(SignedBytes(-1), allowance.measured_writes());
        assert!(writes("album/1", FILE_BYTES).iter().all(|write| allowance.admits(write)));
    }

    #[test]
    fn parts_and_copies_count_if_they_take_space_from_cameras() {
        let allowance = with_left(-1);
        let at = WallTime::default();
        let part = |upload| UploadChange::Part {
            upload,
            number: 1,
            hash: [1; 32],
            size: FILE_BYTES,
            md5: [0; 16],
            at,
        };
        assert_eq!([7, 8].map(|upload| allowance.admits(&Operation::Upload(part(upload)))), [false, true]);

        let copy = |from: &str, to: &str, is_shared| {
            allowance.admits_copy(from.as_bytes(), to.as_bytes(), FILE_BYTES, is_shared)
        };
        assert!(!copy("cams/1", "album/1", true) && !copy("album/1", "album/2", false));
        assert!(copy("album/1", "films/1", true) && copy("album/1", "cams/1", false));
    }

    #[test]
    fn writes_count_until_a_measurement_has_them() {
        let allowance = with_left(10_000);
        let write = writes("album/1", 6_000).remove(0);
        assert_eq!([(); 3].map(|()| allowance.admits(&write)), [true, true, false]);
        for left_bytes in [-2_000, 10_000] {
            allowance.record_reading();
            allowance.measured(SignedBytes(10_000), allowance.measured_writes());
            assert_eq!(allowance.left_bytes(), Some(SignedBytes(left_bytes)));
        }
    }
}
