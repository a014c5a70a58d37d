//! When a member *abstains*, so that it neither campaigns nor votes, and when it retires as an old copy (safety rule 9).
//!
//! After a recovery on one board, the other boards may still be a majority of the old cluster. Whatever they
//! acknowledged would be erased when they join the recovered one. So a member without a leader abstains while a
//! voter *disowns* it, by saying that it was removed.
//!
//! A peer *refuses* a member that it takes for an old copy of its data. That peer may be the copy itself, so the member
//! only abstains for a while, in which a board with the lost writes can be elected.
//!
//! Invariants:
//! - a member that leads, or hears a leader, never abstains;
//! - neither a claim nor a refusal is stored, and each ends by itself. The owner keeps the old cluster by switching the
//!   claimant off;
//! - a member retires only while a quorum of its voters refuses it;
//! - one peer's refusals, however they come and go, delay an election only once.

use crate::{
    Node, NodeId,
    planted::{Bug, is_planted},
};

/// How long a claim that this member was removed counts after its last repetition.
pub const DISOWNED_S: u64 = 5;
/// How long a refusal counts after its last repetition.
const REFUSAL_S: u64 = 5;
/// How long a voter must have refused this member before that counts towards retiring. A copy of that voter may answer
/// at one of its addresses, and the original at the next.
const LASTING_S: u64 = 3;
/// How long a refused member abstains.
pub const REFUSED_DELAY_S: u64 = 15;

impl Node {
    /// Makes a member that has just started abstain until each voter has accepted a connection, refused it or disowned
    /// it, but for no longer than the shortest election timeout.
    pub fn await_answers(&mut self) {
        if !is_planted(Bug::VotesBeforeAnswers) {
            self.unanswered = self.other_voters().into_iter().collect();
        }
    }

    /// Reports that `by`, which has proven its id, says that this member was removed.
    pub fn disowned(&mut self, by: NodeId) {
        self.unanswered.remove(&by);
        if self.membership().is_voter(by) && !is_planted(Bug::DisownedVotes) {
            self.disowned_until =
                if is_planted(Bug::ClaimStays) { u64::MAX } else { self.in_seconds(DISOWNED_S) };
        }
    }

    /// Reports that `by` has refused a connection, because it takes this member for an old copy. Returns true if this
    /// member must retire: it must never send a message again.
    #[must_use]
    pub fn refused(&mut self, by: NodeId) -> bool {
        // A copy from before that peer joined may have gone on as a cluster of its own.
        if !self.membership().contains(by) {
            return false;
        }

        self.unanswered.remove(&by);
        self.refusals.runs.entry(by).or_insert((self.now, self.now)).1 = self.now;
        if self.refusals.delayed_until.is_none() || is_planted(Bug::EachRefusalDelays) {
            self.delay();
        }

        let lasting_ticks = LASTING_S * self.config.ticks_per_second;
        let is_lasting =
            |id| self.refusals.runs.get(&id).is_some_and(|(first, last)| last - first >= lasting_ticks);
        self.membership().has_quorum(is_lasting) || is_planted(Bug::OneRefusalRetires)
    }

    /// Records that `by` has accepted a connection. A voter that has only just come up may lack the lost writes too, so
    /// the delay of a refused member begins again.
    pub(crate) fn record_acceptance(&mut self, by: NodeId) {
        self.unanswered.remove(&by);
        self.refusals.runs.remove(&by);
        if !self.refusals.runs.is_empty()
            && self.membership().is_voter(by)
            && !is_planted(Bug::DelayNotRenewed)
        {
            self.delay();
        }
    }

    /// Forgets the refusals that were not repeated in time.
    pub(crate) fn expire_refusals(&mut self) {
        let counted_from = self.now.saturating_sub(REFUSAL_S * self.config.ticks_per_second);
        self.refusals.runs.retain(|_, (_, last)| *last >= counted_from);
        if self.refusals.runs.is_empty() && self.hears_leader() {
            self.refusals.delayed_until = None;
        }
    }

    pub(crate) fn abstains(&self) -> bool {
        let awaits_answers = !self.unanswered.is_empty() && self.now < self.config.election_min_ticks;
        let is_delayed = self.refusals.delayed_until.is_some_and(|until| self.now < until);
        (awaits_answers || is_delayed || self.now < self.disowned_until) && !self.hears_leader()
    }

    fn delay(&mut self) {
        if !is_planted(Bug::RefusedVotes) {
            self.refusals.delayed_until = Some(self.in_seconds(REFUSED_DELAY_S));
        }
    }

    fn in_seconds(&self, seconds: u64) -> u64 {
        self.now + seconds * self.config.ticks_per_second
    }
}
