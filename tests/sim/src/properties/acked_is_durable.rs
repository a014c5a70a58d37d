//! No node claims more than is on its own disk: no term, no vote, no entry. The entries that it acknowledges
//! are those of the leader.

use raft::{Envelope, HardState, Index, Message, NodeId, Term};

use super::{Property, Verdict};
use crate::log_model::LogModel;

/// The highest index that a node has acknowledged as durable, in the term of its last acknowledgement.
#[derive(Clone, Copy, Debug, Default)]
pub struct AckedEntries {
    term: Term,
    durable: Index,
}

impl AckedEntries {
    pub fn record_sent(&mut self, envelope: &Envelope) {
        if let Message::Accepted { durable, .. } = &envelope.message {
            let before = if self.term == envelope.term { self.durable } else { 0 };
            *self = AckedEntries { term: envelope.term, durable: before.max(*durable) };
        }
    }

    /// Checks that a truncation from index `from` on removes no entry that was acknowledged in the same term.
    pub fn truncates(&self, id: NodeId, term: Term, from: Index) -> Verdict {
        let removes_acked = self.term == term && from <= self.durable;
        Property::AckedIsDurable.holds(!removes_acked, || {
            format!("{id:?} removes {from} and all later entries, having acknowledged {self:?}")
        })
    }
}

/// Checks that the term, vote or entries that a message claims are on its sender's disk. `view` is the log as
/// the sender's process sees it; `disk` is what would remain after a power cut.
pub fn acked_is_durable(envelope: &Envelope, view: &LogModel, disk: &LogModel) -> Verdict {
    let me = envelope.from;
    let term = envelope.term;
    let hard = disk.hard;
    let voted_for = |id| hard.term > term || hard == HardState { term, vote: Some(id) };
    let claim_is_durable = match &envelope.message {
        Message::RequestVoteReply { granted: true } => voted_for(envelope.to),
        Message::RequestVote { .. } => voted_for(me),
        Message::Accepted { durable, .. } => match view.term_at(*durable) {
            Some(term) => disk.covers(raft::LogId::new(term, *durable)),
            None => *durable <= view.mark.index && *durable <= disk.last().index,
        },
        _ => true,
    };

    Property::AckedIsDurable.holds(claim_is_durable && hard.term >= term, || {
        format!(
            "{me:?} says {:?} in {term:?}, but its disk ends at {} with {hard:?}",
            envelope.message,
            disk.last()
        )
    })
}

/// Checks that a follower acknowledges the same entries as its leader has at those indexes. Both logs are as
/// their processes see them. Where one of them is already cut, there is nothing to compare.
pub fn acked_is_the_leaders(envelope: &Envelope, view: &LogModel, leader: &LogModel) -> Verdict {
    let Message::Accepted { matched, durable, .. } = envelope.message else { return Ok(()) };
    let differs = |index: &Index| {
        view.term_at(*index).zip(leader.term_at(*index)).is_some_and(|(own, other)| own != other)
    };
    let wrong = [matched, durable].into_iter().find(differs);

    Property::AckedIsDurable.holds(wrong.is_none(), || {
        format!(
            "{:?} acknowledges {wrong:?} to {:?}, which has another entry there",
            envelope.from, envelope.to
        )
    })
}
