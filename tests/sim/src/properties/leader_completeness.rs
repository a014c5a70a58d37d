//! Every committed entry is in the log of every leader of a later term. Three rules ensure this and are also
//! checked separately: only a leader decides that an entry is committed, a leader that commits by counting
//! replicas counts an entry of its own term, and leadership is transferred only to a member with a complete
//! log.

use std::collections::BTreeMap;

use raft::{LogId, NodeId, Term};

use super::{Ledger, Property, Verdict};
use crate::log_model::LogModel;

#[derive(Debug, Default)]
pub struct LeaderCompleteness {
    /// The current leaders.
    leaders: BTreeMap<NodeId, Term>,
}

impl LeaderCompleteness {
    pub fn elected(&mut self, id: NodeId, term: Term, log: &LogModel, ledger: &Ledger) -> Verdict {
        self.leaders.insert(id, term);
        // By log matching, the newest entry implies all entries before it.
        let newest = ledger.all().iter().rev().find(|committed| committed.by < term);
        let holds = newest.is_none_or(|committed| log.covers(committed.id));
        Property::LeaderCompleteness.holds(holds, || {
            format!("{id:?} leads {term:?} without {:?}", newest.map(|committed| committed.id))
        })
    }

    /// Checks the first member to commit an entry. All others must learn it from this one.
    pub fn decides(id: NodeId, entry: LogId, was_leader: bool) -> Verdict {
        Property::LeaderCompleteness
            .holds(was_leader, || format!("{id:?} commits {entry} before any leader does"))
    }

    /// A leader that commits by counting replicas may commit only up to an entry of its own term.
    pub fn counts(id: NodeId, term: Term, newest: LogId) -> Verdict {
        Property::LeaderCompleteness
            .holds(newest.term == term, || format!("{id:?} in {term:?} commits up to {newest} by counting"))
    }

    /// Leadership may be transferred only to a member that has every entry.
    pub fn hands_over(to: NodeId, last_entry: LogId, is_on_disk: bool) -> Verdict {
        Property::LeaderCompleteness
            .holds(is_on_disk, || format!("{to:?} is to lead without {last_entry} on its disk"))
    }

    pub fn resigned(&mut self, id: NodeId) {
        self.leaders.remove(&id);
    }

    /// Checks an entry that is committed while other members lead in later terms.
    pub fn committed<'a>(
        &self,
        entry: LogId,
        by: Term,
        log_of: impl Fn(NodeId) -> Option<&'a LogModel>,
    ) -> Verdict {
        for (id, term) in &self.leaders {
            let holds = *term <= by || log_of(*id).is_none_or(|log| log.covers(entry));
            Property::LeaderCompleteness.holds(holds, || {
                format!("{entry} is committed in {by:?}, but {id:?} leads {term:?} without it")
            })?;
        }
        Ok(())
    }
}
