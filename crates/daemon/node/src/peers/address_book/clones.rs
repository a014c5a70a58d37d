//! Addresses at which a *clone* may be running: a board that was started from a copy of this node's SD card.
//!
//! Anybody can announce this node's id, so an address is only a suspect until a probe has found another process with
//! that id there. A proof expires unless it is repeated.

use std::{
    collections::BTreeMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use proto::v1::ClonedCard;
use tokio::sync::Notify;

use super::Address;

/// Further suspects are ignored until one is dropped.
const SUSPECTS_MAX: usize = 8;
/// A suspect is dropped after this many failed probes.
const PROBES: u32 = 3;
/// The limit of failed probes for a proven clone. It is higher because the clone does not announce itself
/// again when a router between the two boards comes back.
const PROBES_AFTER_PROOF: u32 = 200;
const PROOF_LIFETIME: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub struct CloneSuspects {
    /// The suspected addresses, each with the number of probes that it has left.
    suspects: Mutex<BTreeMap<Address, u32>>,
    /// The clone that was proven last, and when.
    proof: Mutex<Option<(ClonedCard, Instant)>>,
    /// Wakes the probing task when an address is suspected.
    pub suspected: Notify,
}

impl CloneSuspects {
    /// Schedules probes of an address at which this node's id was seen.
    pub fn suspect(&self, address: Address) {
        let mut suspects = self.suspects.lock().unwrap();
        if suspects.len() < SUSPECTS_MAX {
            suspects.entry(address).or_insert(PROBES);
            self.suspected.notify_one();
        }
    }

    /// Returns the addresses for one round of probes, and uses up one probe of each.
    pub fn next_round(&self) -> Vec<Address> {
        let mut suspects = self.suspects.lock().unwrap();
        suspects.retain(|_, left| *left > 0);
        suspects.values_mut().for_each(|left| *left -= 1);
        suspects.keys().cloned().collect()
    }

    /// Records that a probe has found a clone at this address.
    pub fn confirm(&self, address: &Address, clone: ClonedCard, now: Instant) {
        if let Some(left) = self.suspects.lock().unwrap().get_mut(address) {
            *left = PROBES_AFTER_PROOF;
        }
        *self.proof.lock().unwrap() = Some((clone, now));
    }

    /// Returns the clone that was proven last, unless that proof has expired.
    pub fn proven(&self, now: Instant) -> Option<ClonedCard> {
        let (clone, at) = self.proof.lock().unwrap().clone()?;
        (now - at < PROOF_LIFETIME).then_some(clone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suspects_probes_and_proofs_are_bounded() {
        let clones = CloneSuspects::default();
        let address = |port: usize| Address::from(format!("pi:{port}"));
        (0..=SUSPECTS_MAX).for_each(|port| clones.suspect(address(port)));
        let now = Instant::now();
        assert_eq!(clones.proven(now), None);

        clones.confirm(&address(0), ClonedCard::default(), now);
        for round in 0..PROBES_AFTER_PROOF {
            assert_eq!(clones.next_round().len(), if round < PROBES { SUSPECTS_MAX } else { 1 });
        }
        assert_eq!(clones.next_round(), []);

        assert!(clones.proven(now).is_some());
        assert_eq!(clones.proven(now + PROOF_LIFETIME), None);
    }
}
