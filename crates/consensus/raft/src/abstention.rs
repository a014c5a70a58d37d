//! When a member *abstains*: it neither campaigns nor votes (safety rule 9).
//!
//! After a recovery on one board, the other boards may still be a majority of the old cluster. Whatever they
//! acknowledged would be erased when they join the recovered one. So a member without a leader abstains while a
//! voter *disowns* it, by saying that it was removed.
//!
//! Invariants:
//! - a member that leads, or hears a leader, never abstains;
//! - a claim is not stored, and ends by itself. The owner keeps the old cluster by switching the claimant off.

use crate::{
    Node, NodeId,
    planted::{Bug, is_planted},
};

/// How long a claim that this member was removed counts after its last repetition.
pub const DISOWNED_S: u64 = 5;

impl Node {
    /// Makes a member that has just started abstain until each voter has accepted a connection or disowned it,
    /// but for no longer than the shortest election timeout.
    pub fn await_answers(&mut self) {
        if !is_planted(Bug::VotesBeforeAnswers) {
            self.unanswered = self.other_voters().into_iter().collect();
        }
    }

    /// Reports that `by`, which has proven its id, says that this member was removed.
    pub fn disowned(&mut self, by: NodeId) {
        self.unanswered.remove(&by);
        if self.membership().is_voter(by) && !is_planted(Bug::DisownedVotes) {
            let ticks = DISOWNED_S * self.config.ticks_per_second;
            self.disowned_until = if is_planted(Bug::ClaimStays) { u64::MAX } else { self.now + ticks };
        }
    }

    pub(crate) fn abstains(&self) -> bool {
        let awaits_answers = !self.unanswered.is_empty() && self.now < self.config.election_min_ticks;
        (awaits_answers || self.now < self.disowned_until) && !self.hears_leader()
    }
}
