//! Simulated operators, who add boards, replace lost ones, transfer leadership and compact logs. This module
//! also makes the leader collect blobs early, as it does when it is short of space.
//!
//! Operators never remove a voter if the remaining ones could not form a quorum.

use raft::{Change, Intent, Membership, NodeId};
use replica::{Input, LEVEL, Reply};

use super::{
    clients::TicketOwner,
    fault::Fault,
    inject_faults::with_successors,
    plan::TICK,
    world::{Event, Phase, World},
};
use crate::properties::Verdict;

/// The longest pause between two rounds of operator actions.
const PAUSE_MAX_TICKS: u64 = 60;

#[derive(Debug, Default)]
pub struct Admin {
    /// When the unanswered membership change was requested; `None` if there is none.
    waiting_since: Option<u64>,
}

/// Operators stop waiting for a membership change after this time.
const TIMEOUT_TICKS: u64 = 300;

impl World {
    /// Performs one round of random operator actions and schedules the next, until the safety phase ends.
    pub(super) fn administer(&mut self) -> Verdict {
        if self.phase != Phase::Safety {
            return Ok(());
        }

        let pause = self.fault_rng.between(5, PAUSE_MAX_TICKS) * TICK;
        self.queue.post(self.now + pause, Event::Admin);

        let draw = self.fault_rng.draw();
        let Some(leader) = self.boards.iter().position(|board| board.leads()) else { return Ok(()) };

        if self.plan.has(Fault::Compact) && draw.is_multiple_of(3) {
            let board = draw as usize / 3 % self.boards.len();
            if self.boards[board].member().is_some() {
                let ticket = self.issue_ticket(TicketOwner::Admin, board);
                self.count_event(8, board as u64);
                self.feed(board, Input::Compact { ticket })?;
            }
        }

        if self.plan.objects && draw % 7 == 2 {
            self.feed(leader, Input::CollectSoon)?;
        }
        if self.plan.transactions && self.model.level >= LEVEL && draw % 11 < 5 {
            self.advance_clock(leader)?;
        }
        if self.plan.objects && draw % 13 < 4 {
            self.propose_samples(leader, draw)?;
        }

        if self.plan.has(Fault::Transfer) && draw % 5 == 1 {
            self.fault_counts.increment(Fault::Transfer);
            let voters: Vec<NodeId> = self.ledger.membership().voters.iter().copied().collect();
            let to = (draw & 1 << 30 != 0).then(|| voters[draw as usize / 8 % voters.len()]);
            let ticket = self.issue_ticket(TicketOwner::Admin, leader);
            self.count_event(8, leader as u64);
            self.feed(leader, Input::Transfer { ticket, to })?;
        }

        let idle = self.admin.waiting_since.is_none_or(|since| self.now > since + TIMEOUT_TICKS * TICK);
        if self.plan.has(Fault::Membership) && idle && self.boards[leader].leads() {
            let Some(change) = self.choose_safe_change(draw >> 20) else { return Ok(()) };
            self.admin.waiting_since = Some(self.now);
            let ticket = self.issue_ticket(TicketOwner::Change, leader);
            self.count_event(8, leader as u64);
            self.feed(leader, Input::Change { ticket, change })?;
        }
        Ok(())
    }

    /// Handles the reply to a membership change, after which the next one may be requested.
    pub(super) fn change_answered(&mut self, reply: &Reply) {
        self.admin.waiting_since = None;
        if matches!(reply, Reply::Changed(_)) {
            self.fault_counts.increment(Fault::Membership);
            self.answers.changed += 1;
        }
    }

    /// Chooses a membership change from the random bits in `draw`. Returns `None` if no node suits the chosen
    /// kind of change, or if the change could leave the cluster without a quorum.
    fn choose_safe_change(&mut self, draw: u64) -> Option<Change> {
        let configurations = self.configurations();
        let membership = self.ledger.membership().clone();
        let pick = |ids: &[NodeId]| (!ids.is_empty()).then(|| ids[draw as usize / 16 % ids.len()]);

        let dead: Vec<NodeId> = membership.voters.iter().copied().filter(|id| !self.is_alive(*id)).collect();
        let is_known = |id: NodeId| configurations.iter().any(|other| other.contains(id));
        let spares: Vec<NodeId> =
            self.boards.iter().filter(|board| board.process.is_some()).map(|board| board.id).collect();
        let spares: Vec<NodeId> =
            spares.into_iter().filter(|id| !is_known(*id) && self.is_fresh(*id)).collect();
        let voters: Vec<NodeId> = membership.voters.iter().copied().collect();
        let learners: Vec<NodeId> =
            membership.learners.keys().copied().filter(|id| self.is_alive(*id)).collect();

        let change = match draw % 8 {
            0 | 1 if !dead.is_empty() => Change::AddLearner(pick(&spares)?, Intent::Replace(pick(&dead)?)),
            2 if !dead.is_empty() => Change::Remove(pick(&dead)?),
            0 | 3 => Change::AddLearner(pick(&spares)?, Intent::Promote),
            1 => Change::AddLearner(
                pick(&spares)?,
                if draw & 1 << 30 == 0 { Intent::Stay } else { Intent::Replace(pick(&voters)?) },
            ),
            2 | 4 => Change::Remove(pick(&voters)?),
            5 => Change::Promote(pick(&learners)?),
            6 => Change::Replace { old: pick(&voters)?, new: pick(&learners)? },
            _ => Change::Remove(pick(&membership.learners.keys().copied().collect::<Vec<_>>())?),
        };

        // Whichever configuration is active when the change arrives, the resulting ones must still be able
        // to form a quorum.
        let is_safe = |before: &Membership| match before.leave_joint().after(change) {
            Err(_) => true,
            Ok(next) => with_successors(vec![next]).iter().all(|next| self.has_quorum_without(next, &[])),
        };
        configurations.iter().all(is_safe).then_some(change)
    }

    /// Whether this node was never a member. Node ids are not used again.
    fn is_fresh(&self, id: NodeId) -> bool {
        self.ledger.memberships().iter().all(|(_, membership)| !membership.contains(id))
    }
}
