//! All members that apply a log index apply the same entry there, with the same outcome and the same
//! resulting state.

use std::collections::BTreeMap;

use raft::{Entry, Index, LogId, NodeId};
use replica::state::Applied;

use super::{ExactlyOnce, Ledger, Property, Verdict, digest};
use crate::log_model::LogModel;

#[derive(Debug, Default)]
pub struct StateMachineSafety {
    /// The first state hash that any member reported at each index.
    hashes: BTreeMap<Index, [u8; 32]>,
}

impl StateMachineSafety {
    /// Checks that a member has applied the committed entries, with the expected outcomes and state hash.
    pub fn applied(&mut self, id: NodeId, entries: &[Entry], applied: &Applied, ledger: &Ledger) -> Verdict {
        let property = Property::StateMachineSafety;
        property.holds(applied.outcomes.len() == entries.len(), || format!("{id:?} leaves out outcomes"))?;

        for (entry, (at, outcome)) in entries.iter().zip(&applied.outcomes) {
            let known = ledger.at(entry.id.index);
            let Some(known) = known else {
                return Err(
                    property.broken(format!("{id:?} applies {}, which nobody has committed", entry.id))
                );
            };
            let same = known.id == entry.id && *at == entry.id && known.digest == digest(entry);
            property.holds(same, || format!("{id:?} applies {}, but {} is committed", entry.id, known.id))?;
            ExactlyOnce::agrees(entry.id.index, known.outcome, *outcome)?;
        }

        self.hash(id, applied.through.index, applied.hash)
    }

    /// Checks that the entries through `last`, which a member is about to apply, are on its own disk.
    pub fn begins(id: NodeId, last: LogId, disk: &LogModel) -> Verdict {
        Property::StateMachineSafety.holds(disk.covers(last), || {
            format!("{id:?} applies {last}, which its disk lacks; it ends at {}", disk.last())
        })
    }

    /// Checks that a member's state hash at `index` equals the first one that was reported there.
    pub fn hash(&mut self, id: NodeId, index: Index, hash: [u8; 32]) -> Verdict {
        let first = *self.hashes.entry(index).or_insert(hash);
        Property::StateMachineSafety.holds(first == hash, || format!("{id:?} has another state at {index}"))
    }
}
