//! A committed entry never changes, and no log that holds it removes it.

use raft::{Index, LogId, NodeId};

use super::{Ledger, Property, Verdict};
use crate::log_model::LogModel;

#[derive(Debug, Default)]
pub struct CommittedIsImmutable;

impl CommittedIsImmutable {
    pub fn truncates(id: NodeId, from: Index, log: &LogModel, ledger: &Ledger) -> Verdict {
        let removed_entry = ledger.at(from).filter(|committed| log.holds(committed.id));
        Property::CommittedIsImmutable.holds(removed_entry.is_none(), || {
            format!("{id:?} removes {from} and all later entries, which is committed")
        })
    }

    /// Checks another member's report that an already committed entry is committed.
    pub fn again(id: NodeId, entry: LogId, digest: Option<u64>, ledger: &Ledger) -> Verdict {
        let known = ledger.at(entry.index).expect("asked only of what is committed");
        let same = known.id == entry && digest.is_none_or(|digest| digest == known.digest);
        Property::CommittedIsImmutable
            .holds(same, || format!("{id:?} commits {entry}, but {} is committed", known.id))
    }
}
