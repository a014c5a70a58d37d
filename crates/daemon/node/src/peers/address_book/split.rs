//! Addresses of boards that a recovery may have separated from this cluster.
//!
//! Anybody can claim that, so an address is only a suspect until a probe has confirmed it. A proof expires unless it is
//! repeated.

use std::{
    collections::BTreeMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use proto::v1::SplitBoard;
use raft::NodeId;
use tokio::sync::Notify;

use super::Address;

/// Further suspects are ignored until one is dropped.
const SUSPECTS_MAX: usize = 32;
/// A suspect is dropped after this many probes without an answer.
const PROBES: u32 = 3;
/// The same limit for a proven board. It is higher because the board does not announce itself again when a
/// router between the two comes back.
const PROBES_AFTER_PROOF: u32 = 200;
const PROOF_LIFETIME: Duration = Duration::from_secs(20);

/// A node that is said to belong to another cluster with this cluster's name.
#[derive(Clone, Debug)]
pub struct SplitClaim {
    pub id: NodeId,
    pub name: String,
    /// Whether the node has shown a certificate of this cluster's authority.
    pub is_certified: bool,
}

#[derive(Debug)]
struct Suspect {
    claim: SplitClaim,
    probes_left: u32,
    /// The result of the last successful probe, and its time.
    proof: Option<(SplitBoard, Instant)>,
}

impl Suspect {
    fn proven(&self, now: Instant) -> Option<&SplitBoard> {
        let (board, at) = self.proof.as_ref()?;
        (now - *at < PROOF_LIFETIME).then_some(board)
    }
}

#[derive(Debug, Default)]
pub struct SplitSuspects {
    suspects: Mutex<BTreeMap<Address, Suspect>>,
    /// Wakes the probing task when an address is suspected.
    pub suspected: Notify,
}

impl SplitSuspects {
    /// Schedules probes of an address. The claim replaces an earlier one, unless that is proven.
    pub fn suspect(&self, address: Address, claim: SplitClaim, now: Instant) {
        let mut suspects = self.suspects.lock().unwrap();
        let is_accepted = match suspects.get(&address) {
            Some(earlier) => earlier.proven(now).is_none(),
            None => suspects.len() < SUSPECTS_MAX,
        };
        if is_accepted {
            suspects.insert(address, Suspect { claim, probes_left: PROBES, proof: None });
            self.suspected.notify_one();
        }
    }

    /// Returns the suspects for one round of probes, and uses up one probe of each.
    pub fn next_round(&self) -> Vec<(Address, SplitClaim)> {
        let mut suspects = self.suspects.lock().unwrap();
        suspects.retain(|_, suspect| suspect.probes_left > 0);
        suspects.values_mut().for_each(|suspect| suspect.probes_left -= 1);
        suspects.iter().map(|(address, suspect)| (address.clone(), suspect.claim.clone())).collect()
    }

    /// Records that a probe has found `board` at this address. A board is watched at one address only.
    pub fn confirm(&self, address: &Address, board: SplitBoard, now: Instant) {
        let mut suspects = self.suspects.lock().unwrap();
        let Some(suspect) = suspects.remove(address) else { return };
        let mut proven = suspects.values().filter_map(|other| other.proven(now));
        if proven.all(|other| other.node_id != board.node_id) {
            let suspect = Suspect { probes_left: PROBES_AFTER_PROOF, proof: Some((board, now)), ..suspect };
            suspects.insert(address.clone(), suspect);
        }
    }

    /// Drops an address at which the suspected board does not run.
    pub fn dismiss(&self, address: &Address) {
        self.suspects.lock().unwrap().remove(address);
    }

    /// Returns the boards whose proofs have not expired.
    pub fn proven(&self, now: Instant) -> Vec<SplitBoard> {
        self.suspects.lock().unwrap().values().filter_map(|suspect| suspect.proven(now)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: usize) -> Address {
        Address::from(format!("pi:{port}"))
    }

    fn claim() -> SplitClaim {
        SplitClaim { id: NodeId(2), name: "pi2".into(), is_certified: false }
    }

    #[test]
    fn suspects_probes_and_proofs_are_bounded() {
        let split = SplitSuspects::default();
        let now = Instant::now();
        (0..=SUSPECTS_MAX).for_each(|port| split.suspect(address(port), claim(), now));
        assert_eq!(split.proven(now), []);

        split.confirm(&address(0), SplitBoard::default(), now);
        assert_eq!(split.proven(now).len(), 1);
        assert_eq!(split.proven(now + PROOF_LIFETIME), []);

        for round in 0..PROBES_AFTER_PROOF {
            assert_eq!(split.next_round().len(), if round < PROBES { SUSPECTS_MAX } else { 1 });
        }
        assert!(split.next_round().is_empty());
    }

    #[test]
    fn board_is_listed_once_and_no_claim_erases_its_proof() {
        let split = SplitSuspects::default();
        let now = Instant::now();
        for port in [1, 2] {
            split.suspect(address(port), claim(), now);
            split.confirm(&address(port), SplitBoard::default(), now);
        }
        split.suspect(address(1), SplitClaim { id: NodeId(9), ..claim() }, now);
        assert_eq!(split.proven(now).len(), 1);

        split.dismiss(&address(1));
        assert!(split.proven(now).is_empty() && split.next_round().is_empty());
    }
}
