//! A committed entry never changes, and no log that holds it removes it.

use raft::{Index, LogId, NodeId};

use super::{Ledger, Property, Verdict};
use crate::log_model::LogModel;

#[derive(Debug, Default)]
pub struct CommittedIsImmutable;

impl CommittedIsImmutable {
    /// Checks that truncating `log` from index `from` on removes no committed entry.
    pub fn truncates(id: NodeId, from: Index, log: &LogModel, ledger: &Ledger) -> Verdict {
        let removed_entry = ledger.at(from).filter(|committed| log.holds(committed.id));
        Property::CommittedIsImmutable.holds(removed_entry.is_none(), || {
            format!("{id:?} removes {from} and all later entries, which is committed")
        })
    }

    /// Checks that a member commits the same entry as the ledger already has at that index. If `digest` is
    /// `None`, only the ids are compared.
    pub fn again(id: NodeId, entry: LogId, digest: Option<u64>, ledger: &Ledger) -> Verdict {
        let known = ledger.at(entry.index).expect("asked only of what is committed");
        let same = known.id == entry && digest.is_none_or(|digest| digest == known.digest);
        Property::CommittedIsImmutable
            .holds(same, || format!("{id:?} commits {entry}, but {} is committed", known.id))
    }
}
