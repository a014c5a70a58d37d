//! The headroom: the space that is free without deleting anything.
//!
//! A move or a restore usually shares the stored value, but sometimes has to store it a second time; see
//! `state::second_copy_bytes`. Such a *second copy* may take only the headroom.

use std::{
    sync::Mutex,
    time::{Duration, Instant},
};

use super::SignedBytes;

/// The grace: second copies are always allowed up to a total of 1/n of the low mark, so that a few files can
/// be moved on a full card.
const GRACE_DIVISOR: u64 = 64;
/// The grace is renewed after this long without a second copy.
const GRACE_PAUSE: Duration = Duration::from_secs(600);
/// The most bytes of second copies that a reading of the free space may lack: the write buffers, and a few
/// seconds of writes.
const UNMEASURED_MAX_BYTES: u64 = 512 << 20;

/// Decides whether second copies fit, and keeps count of the admitted ones.
#[derive(Debug, Default)]
pub struct Headroom(Mutex<Budget>);

#[derive(Debug, Default)]
struct Budget {
    /// The headroom of the fullest disk; `None` unless the leader has measured it.
    cluster_bytes: Option<SignedBytes>,
    /// The size of the copies admitted since the last pause of `GRACE_PAUSE`.
    spent_bytes: u64,
    last_spent: Option<Instant>,
}

impl Headroom {
    /// Records the headroom of the cluster's fullest disk. With `None`, only this node's disk counts.
    pub fn measured(&self, cluster_bytes: Option<SignedBytes>) {
        self.0.lock().unwrap().cluster_bytes = cluster_bytes;
    }

    pub fn cluster_bytes(&self) -> Option<SignedBytes> {
        self.0.lock().unwrap().cluster_bytes
    }

    /// Returns whether a second copy of `bytes` is allowed, and if so counts its bytes as spent.
    /// `local_bytes` is the headroom of this node's disk.
    pub fn admits(&self, bytes: u64, local_bytes: SignedBytes, low_mark_bytes: u64, now: Instant) -> bool {
        let mut budget = self.0.lock().unwrap();
        if budget.last_spent.is_some_and(|last| now.saturating_duration_since(last) >= GRACE_PAUSE) {
            budget.spent_bytes = 0;
        }

        let spent = budget.spent_bytes + bytes;
        let headroom = budget.cluster_bytes.map_or(local_bytes, |cluster| cluster.min(local_bytes));
        let fits = headroom >= spent.min(UNMEASURED_MAX_BYTES);
        let is_admitted = fits || spent <= low_mark_bytes / GRACE_DIVISOR;

        if is_admitted {
            budget.spent_bytes = spent;
            budget.last_spent = Some(now);
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// How many of 1,000 copies of 1 MiB are admitted.
    fn admitted(headroom: &Headroom, local_mib: i64, now: Instant) -> usize {
        (0..1_000).filter(|_| headroom.admits(MIB, SignedBytes(local_mib << 20), 512 * MIB, now)).count()
    }

    #[test]
    fn copies_take_the_headroom_of_the_fullest_disk() {
        assert_eq!(admitted(&Headroom::default(), 100, Instant::now()), 100);
        assert_eq!(
            admitted(&Headroom::default(), 512, Instant::now()),
            1_000,
            "readings have the earlier ones"
        );
        let headroom = Headroom::default();
        headroom.measured(Some(SignedBytes(30 << 20)));
        assert_eq!(admitted(&headroom, 100, Instant::now()), 30);
    }

    #[test]
    fn a_full_card_takes_a_few_copies_after_each_pause() {
        let headroom = Headroom::default();
        let now = Instant::now();
        assert_eq!(admitted(&headroom, -1, now), 8);
        assert_eq!(admitted(&headroom, -1, now + GRACE_PAUSE / 2), 0);
        assert_eq!(admitted(&headroom, -1, now + GRACE_PAUSE), 8);
    }
}
