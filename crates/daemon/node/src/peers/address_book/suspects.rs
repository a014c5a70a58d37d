//! Addresses at which a board may be running that the owner must know about: a *clone*, which was started from a copy of
//! this node's card, or a board that a recovery has separated from this cluster.
//!
//! Anybody can make such a *claim*, so an address is only a *suspect* until a probe has returned a *proof*. A proof
//! expires unless it is repeated.

use std::{
    collections::BTreeMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use proto::v1::{ClonedCard, SplitBoard};
use raft::NodeId;
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use super::Address;

/// Further suspects are ignored until one is dropped.
const SUSPECTS_MAX: usize = 32;
/// A suspect is dropped after this many probes without an answer.
const PROBES: u32 = 3;
/// The same limit for a proven board. It is higher because the board does not announce itself again when a
/// router between the two comes back.
const PROBES_AFTER_PROOF: u32 = 200;
const PROOF_LIFETIME: Duration = Duration::from_secs(20);
/// The pause between two rounds of probes, however many claims arrive.
const ROUND_PAUSE: Duration = Duration::from_secs(3);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The addresses at which this node's id was seen.
pub type CloneSuspects = Suspects<(), ClonedCard>;
/// The addresses of boards that may be on the other side of a recovery.
pub type SplitSuspects = Suspects<SplitClaim, SplitBoard>;

/// A node that is said to belong to another cluster with this cluster's name.
#[derive(Clone, Debug)]
pub struct SplitClaim {
    pub id: NodeId,
    pub name: String,
    /// Whether the node has shown a certificate of this cluster's authority.
    pub is_certified: bool,
}

/// What a successful probe has found.
pub trait Proof: Clone {
    /// Whether both proofs are about one board, which may have several addresses.
    fn is_same_board(&self, other: &Self) -> bool;
}

impl Proof for ClonedCard {
    fn is_same_board(&self, _: &ClonedCard) -> bool {
        // Every clone has this node's id, and a status names only one.
        true
    }
}

impl Proof for SplitBoard {
    fn is_same_board(&self, other: &SplitBoard) -> bool {
        self.node_id == other.node_id
    }
}

/// Why a probe has not confirmed a suspect.
pub enum Unconfirmed {
    NoAnswer,
    /// The claim is wrong, or is no longer true.
    Refuted,
}

#[derive(Debug)]
struct Suspect<C, P> {
    claim: C,
    probes_left: u32,
    /// The result of the last successful probe, and its time.
    proof: Option<(P, Instant)>,
}

impl<C, P> Suspect<C, P> {
    fn proven(&self, now: Instant) -> Option<&P> {
        let (proof, at) = self.proof.as_ref()?;
        (now - *at < PROOF_LIFETIME).then_some(proof)
    }
}

/// Suspected addresses, each with its claim `C`, and with a proof `P` once a probe has confirmed it.
#[derive(Debug)]
pub struct Suspects<C, P> {
    suspects: Mutex<BTreeMap<Address, Suspect<C, P>>>,
    /// Wakes the probing task when an address is suspected.
    suspected: Notify,
}

impl<C, P> Default for Suspects<C, P> {
    fn default() -> Self {
        Suspects { suspects: Mutex::default(), suspected: Notify::new() }
    }
}

impl<C: Clone, P: Proof> Suspects<C, P> {
    /// Schedules probes of an address. The claim replaces an earlier one, unless that is proven.
    pub fn suspect(&self, address: Address, claim: C, now: Instant) {
        let mut suspects = self.suspects.lock().unwrap();
        let probes_left = match suspects.get(&address) {
            Some(earlier) if earlier.proven(now).is_some() => return,
            Some(earlier) => earlier.probes_left.max(PROBES),
            None if suspects.len() >= SUSPECTS_MAX => return,
            None => PROBES,
        };
        suspects.insert(address, Suspect { claim, probes_left, proof: None });
        self.suspected.notify_one();
    }

    /// Returns the proofs that have not expired, one for each board.
    pub fn proven(&self, now: Instant) -> Vec<P> {
        self.suspects.lock().unwrap().values().filter_map(|suspect| suspect.proven(now)).cloned().collect()
    }

    /// Probes the suspects in rounds, and records the results. Never returns, and sleeps while there is no suspect.
    pub async fn keep_probing<F>(&self, probe: impl Fn(Address, C) -> F)
    where
        F: Future<Output = Result<P, Unconfirmed>>,
    {
        loop {
            let suspects = self.next_round();
            if suspects.is_empty() {
                self.suspected.notified().await;
                continue;
            }

            let probe_and_record = async |(address, claim): (Address, C)| match timeout(
                PROBE_TIMEOUT,
                probe(address.clone(), claim),
            )
            .await
            {
                Ok(Ok(proof)) => self.confirm(&address, proof, Instant::now()),
                Ok(Err(Unconfirmed::Refuted)) => self.dismiss(&address),
                Ok(Err(Unconfirmed::NoAnswer)) | Err(_) => {}
            };
            join_all(suspects.into_iter().map(probe_and_record)).await;
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Returns the suspects for one round of probes, and uses up one probe of each.
    fn next_round(&self) -> Vec<(Address, C)> {
        let mut suspects = self.suspects.lock().unwrap();
        suspects.retain(|_, suspect| suspect.probes_left > 0);
        suspects.values_mut().for_each(|suspect| suspect.probes_left -= 1);
        suspects.iter().map(|(address, suspect)| (address.clone(), suspect.claim.clone())).collect()
    }

    /// Records what a probe has found at this address. A board is watched only at the first of its proven addresses
    /// in their order, so that an alert does not depend on which probe was faster.
    fn confirm(&self, address: &Address, proof: P, now: Instant) {
        let mut suspects = self.suspects.lock().unwrap();
        let Some(suspect) = suspects.remove(address) else { return };
        let is_same_board =
            |other: &Suspect<C, P>| other.proven(now).is_some_and(|other| other.is_same_board(&proof));

        suspects.retain(|other_address, other| other_address < address || !is_same_board(other));
        if !suspects.values().any(is_same_board) {
            let suspect = Suspect { probes_left: PROBES_AFTER_PROOF, proof: Some((proof, now)), ..suspect };
            suspects.insert(address.clone(), suspect);
        }
    }

    /// Drops an address at which the suspected board does not run.
    fn dismiss(&self, address: &Address) {
        self.suspects.lock().unwrap().remove(address);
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

    #[test]
    fn clone_is_named_by_its_first_address_whichever_answers_first() {
        let at = |port| ClonedCard { other_address: address(port).to_string(), ..ClonedCard::default() };
        for ports in [[1, 2], [2, 1]] {
            let clones = CloneSuspects::default();
            let now = Instant::now();
            ports.iter().for_each(|port| clones.suspect(address(*port), (), now));
            ports.iter().for_each(|port| clones.confirm(&address(*port), at(*port), now));
            assert_eq!(clones.proven(now), [at(1)]);
        }
    }

    #[test]
    fn new_claim_does_not_shorten_the_search_for_a_board_that_was_proven() {
        let clones = CloneSuspects::default();
        let now = Instant::now();
        clones.suspect(address(1), (), now);
        clones.confirm(&address(1), ClonedCard::default(), now);

        clones.suspect(address(1), (), now + PROOF_LIFETIME);
        assert!((0..PROBES_AFTER_PROOF).all(|_| clones.next_round().len() == 1));
    }
}
