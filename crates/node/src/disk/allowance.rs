//! The allowance: how many bytes other keys may still add before they take the working space of the buckets
//! with `delete-oldest`. *Other keys* are the keys outside those buckets. The *working space* is the space
//! above the disk's low mark that they must leave free.
//!
//! `retention` measures the allowance: on the leader from all disks, elsewhere by asking the leader. The
//! leader's engine checks every command, so no protocol gets around the limit. A node that receives a large
//! value checks it earlier, so that refused bytes do not fill the disks.
//!
//! Invariants:
//! - without such a bucket nothing is refused, and neither is a write into one, a delete or a move within a bucket;
//! - accepted bytes count as used until a measurement must have included them.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Mutex,
    time::{Duration, Instant},
};

use replica::{
    NewData, Operation, Value,
    state::{TransactionWrite, bucket_of},
};

/// The size up to which a write is *tiny*: a setting or a sensor value rather than a file. Tiny writes may
/// overdraw the allowance, so they are refused later than files.
pub const TINY_MAX_BYTES: u64 = 4 << 10;
/// Tiny writes must leave only 1/n of the working space free.
const TINY_LEAVE_DIVISOR: u64 = 4;
/// How long a write may take to show in a reading of the free space.
const READING_LAG: Duration = Duration::from_secs(2);
/// Writes within this time share one item of `AllowanceState::recent`, which bounds its length.
const SLOT: Duration = Duration::from_millis(100);
/// How many slow blobs are remembered: those of all permits of three boards. An older one is charged in full.
const SLOW_BLOBS_MAX: usize = 192;

/// The buckets for which space is reserved, and how much.
#[derive(Debug, Default)]
pub struct Reservation {
    /// The names of the buckets with `delete-oldest`.
    pub buckets: BTreeSet<Vec<u8>>,
    /// The ids of the open multipart uploads for other keys.
    pub other_uploads: BTreeSet<u64>,
    /// The size of the working space.
    pub working_bytes: u64,
}

/// The running account of the allowance: the last measurement, minus the writes that it may lack.
#[derive(Debug, Default)]
pub struct Allowance(Mutex<AllowanceState>);

#[derive(Debug, Default)]
struct AllowanceState {
    reservation: Reservation,
    /// The remaining allowance; `None` before the first measurement, and while nothing is reserved.
    left_bytes: Option<i64>,
    /// The times and sizes of recently accepted writes, oldest first.
    recent: VecDeque<(Instant, u64)>,
    /// When the last measurement began.
    measured_at: Option<Instant>,
    /// The hashes of the latest blobs that took long to arrive, each with the time of its first byte.
    slow_blobs: VecDeque<([u8; 32], Instant)>,
}

impl Allowance {
    /// Replaces the reservation. One without buckets lifts the limit.
    pub fn reserve(&self, reservation: Reservation) {
        let mut account = self.0.lock().unwrap();
        if reservation.buckets.is_empty() {
            account.left_bytes = None;
        }
        account.reservation = reservation;
    }

    /// Resets the allowance to the measured `bytes`, minus the recent writes that a measurement begun at
    /// `started_at` may have missed.
    pub fn measured(&self, bytes: i64, started_at: Instant) {
        let mut account = self.0.lock().unwrap();
        account.recent.retain(|(at, _)| started_at.saturating_duration_since(*at) < READING_LAG);
        account.measured_at = Some(started_at);
        let unmeasured = account.recent.iter().map(|(_, bytes)| bytes).sum();
        let is_reserved = !account.reservation.buckets.is_empty();
        account.left_bytes = is_reserved.then_some(bytes.saturating_sub_unsigned(unmeasured));
    }

    /// Records that the last byte of a blob has arrived here. If the first arrived long ago, the measurements
    /// have most of the blob. Charging all of it again would fail the uploads that end together with it.
    pub fn record_arrival(&self, hash: [u8; 32], began_at: Instant, now: Instant) {
        if now.saturating_duration_since(began_at) > READING_LAG {
            let slow_blobs = &mut self.0.lock().unwrap().slow_blobs;
            slow_blobs.truncate(SLOW_BLOBS_MAX - 1);
            slow_blobs.push_front((hash, began_at));
        }
    }

    /// Returns the remaining allowance: negative once it is overdrawn, and `None` if other keys are not
    /// limited.
    pub fn left_bytes(&self) -> Option<i64> {
        self.0.lock().unwrap().left_bytes
    }

    /// Returns whether the leader may propose `operation`. If so, its bytes count as used.
    pub fn admits(&self, operation: &Operation, now: Instant) -> bool {
        let mut account = self.0.lock().unwrap();
        if account.left_bytes.is_none() {
            return true;
        }

        let added_bytes =
            |key: &[u8], size: u64| if account.is_other_key(key) { key.len() as u64 + size } else { 0 };
        let bytes = match operation.spec().new_data {
            NewData::None | NewData::Rewrite => 0,
            NewData::Value { key, value: Value::Blob { hash, size } } => {
                added_bytes(key, account.unmeasured_bytes(&hash, size, now))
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
            NewData::Part { upload, hash, size } => {
                let size = account.unmeasured_bytes(&hash, size, now);
                // An upload that has just begun may be a camera's or not, so it is counted and not refused.
                if !account.reservation.other_uploads.contains(&upload) {
                    account.charge(size, now);
                    return true;
                }
                size
            }
        };

        account.try_charge(bytes, now)
    }

    /// Like [`Allowance::admits`], for the value of a copy. Sharing the bytes of its source costs
    /// space only if the source's bucket could have freed them.
    pub fn admits_copy(&self, from: &[u8], to: &[u8], size: u64, is_shared: bool, now: Instant) -> bool {
        let mut account = self.0.lock().unwrap();
        !account.is_other_key(to) || is_shared && account.is_other_key(from) || account.try_charge(size, now)
    }
}

impl AllowanceState {
    /// Returns whether `key` is outside the buckets with `delete-oldest`.
    fn is_other_key(&self, key: &[u8]) -> bool {
        bucket_of(key).is_none_or(|name| !self.reservation.buckets.contains(name))
    }

    /// Estimates how much of a blob the last measurement lacks, as if the blob had arrived at an even rate. It
    /// never makes a file count as tiny.
    fn unmeasured_bytes(&self, hash: &[u8; 32], size: u64, now: Instant) -> u64 {
        let began_at = self.slow_blobs.iter().find(|(slow, _)| slow == hash).map(|(_, began_at)| *began_at);
        let Some((began_at, measured_at)) = began_at.zip(self.measured_at) else { return size };

        let unmeasured_time = now.saturating_duration_since(measured_at) + READING_LAG;
        let share = unmeasured_time.div_duration_f64(now.saturating_duration_since(began_at));
        ((size as f64 * share) as u64).max(TINY_MAX_BYTES + 1).min(size)
    }

    /// Charges a write of `bytes` unless the allowance is overdrawn, and returns whether the write is
    /// allowed.
    ///
    /// The write need not fit into what is left: a large value is on the disks already, and the last
    /// measurement may include it.
    fn try_charge(&mut self, bytes: u64, now: Instant) -> bool {
        let Some(left) = self.left_bytes else { return true };
        if bytes == 0 {
            return true;
        }

        let working = self.reservation.working_bytes;
        let overdraft = if bytes <= TINY_MAX_BYTES { working - working / TINY_LEAVE_DIVISOR } else { 0 };
        let is_allowed = left.saturating_add_unsigned(overdraft) >= 0;
        if is_allowed {
            self.charge(bytes, now);
        }
        is_allowed
    }

    /// Subtracts `bytes` from the allowance, and records them for the next measurement.
    fn charge(&mut self, bytes: u64, now: Instant) {
        // A larger value took so long to arrive that the measurements have most of it.
        let bytes = bytes.min(self.reservation.working_bytes);
        self.left_bytes = self.left_bytes.map(|left| left.saturating_sub_unsigned(bytes));

        while self
            .recent
            .pop_front_if(|(at, _)| now.saturating_duration_since(*at) > 2 * READING_LAG)
            .is_some()
        {}
        match self.recent.back_mut() {
            Some((at, sum)) if now.saturating_duration_since(*at) < SLOT => *sum += bytes,
            _ => self.recent.push_back((now, bytes)),
        }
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
        let allowance = Allowance::default();
        let buckets = [b"cams".to_vec()].into();
        let other_uploads = [7].into();
        allowance.reserve(Reservation { buckets, other_uploads, working_bytes: WORKING_BYTES });
        allowance.measured(bytes, Instant::now());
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
                assert_eq!(
                    with_left(left).admits(write, Instant::now()),
                    is_admitted,
                    "{left} {name} {kind}"
                );
            }
        }
    }

    #[test]
    fn nothing_is_refused_without_a_bucket_that_deletes() {
        let allowance = with_left(-1);
        allowance.reserve(Reservation::default());
        allowance.measured(-1, Instant::now());
        assert!(writes("album/1", FILE_BYTES).iter().all(|write| allowance.admits(write, Instant::now())));
    }

    #[test]
    fn parts_and_copies_count_if_they_take_space_from_cameras() {
        let allowance = with_left(-1);
        let now = Instant::now();
        let at = WallTime::default();
        let part = |upload| UploadChange::Part {
            upload,
            number: 1,
            hash: [1; 32],
            size: FILE_BYTES,
            md5: [0; 16],
            at,
        };
        assert_eq!(
            [7, 8].map(|upload| allowance.admits(&Operation::Upload(part(upload)), now)),
            [false, true]
        );

        let copy = |from: &str, to: &str, is_shared| {
            allowance.admits_copy(from.as_bytes(), to.as_bytes(), FILE_BYTES, is_shared, now)
        };
        assert!(!copy("cams/1", "album/1", true) && !copy("album/1", "album/2", false));
        assert!(copy("album/1", "films/1", true) && copy("album/1", "cams/1", false));
    }

    #[test]
    fn writes_count_until_a_measurement_has_them() {
        let allowance = with_left(10_000);
        let now = Instant::now();
        let write = writes("album/1", 6_000).remove(0);
        assert_eq!([(); 3].map(|()| allowance.admits(&write, now)), [true, true, false]);
        allowance.measured(10_000, now + READING_LAG / 2);
        assert_eq!(allowance.left_bytes(), Some(-2_000));
        allowance.measured(10_000, now + READING_LAG);
        assert_eq!(allowance.left_bytes(), Some(10_000));
    }

    #[test]
    fn a_slow_blob_is_charged_only_with_what_the_measurement_lacks() {
        let allowance = with_left(0);
        let began_at = Instant::now();
        let now = began_at + 10 * READING_LAG;
        let size = 100_000;
        let part = |hash| {
            let at = WallTime::default();
            Operation::Upload(UploadChange::Part { upload: 7, number: 1, hash, size, md5: [0; 16], at })
        };
        allowance.measured(200_000, now);
        for number in 0..=SLOW_BLOBS_MAX {
            allowance.record_arrival([number as u8; 32], began_at, now);
        }

        assert!(allowance.admits(&part([1; 32]), now));
        assert_eq!(allowance.left_bytes(), Some(190_000));
        assert!(allowance.admits(&part([0; 32]), now));
        assert_eq!(allowance.left_bytes(), Some(90_000), "the oldest blob is forgotten");
    }
}
