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
    /// Records a new leader, and checks that it has every entry that was committed in an earlier term.
    pub fn elected(&mut self, id: NodeId, term: Term, log: &LogModel, ledger: &Ledger) -> Verdict {
        self.leaders.insert(id, term);

        // By log matching, the newest entry implies all entries before it.
        let newest = ledger.all().iter().rev().find(|committed| committed.by < term);
        let holds = newest.is_none_or(|committed| log.covers(committed.id));
        Property::LeaderCompleteness.holds(holds, || {
            format!("{id:?} leads {term:?} without {:?}", newest.map(|committed| committed.id))
        })
    }

    /// Checks that the first member to commit an entry did so as a leader. All others must learn it from
    /// there.
    pub fn decides(id: NodeId, entry: LogId, was_leader: bool) -> Verdict {
        Property::LeaderCompleteness
            .holds(was_leader, || format!("{id:?} commits {entry} before any leader does"))
    }

    /// Checks that a leader, which commits by counting replicas, commits only up to an entry of its own term.
    pub fn counts(id: NodeId, term: Term, newest: LogId) -> Verdict {
        Property::LeaderCompleteness
            .holds(newest.term == term, || format!("{id:?} in {term:?} commits up to {newest} by counting"))
    }

    /// Checks that leadership is transferred only to a member that has the leader's last entry on its disk.
    pub fn hands_over(to: NodeId, last_entry: LogId, is_on_disk: bool) -> Verdict {
        Property::LeaderCompleteness
            .holds(is_on_disk, || format!("{to:?} is to lead without {last_entry} on its disk"))
    }

    /// Records that a member no longer leads.
    pub fn resigned(&mut self, id: NodeId) {
        self.leaders.remove(&id);
    }

    /// Checks that an entry that is committed in term `by` is in the log of each current leader of a later
    /// term.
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
