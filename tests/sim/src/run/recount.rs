//! Checks the complete state of all members from time to time. Otherwise only changes are checked.

use raft::{LogId, NodeId};
use replica::{
    Key, Value,
    state::{self, Meta, Record, TrashEntry},
};
use storage::StateStore;

use super::world::World;
use crate::properties::{
    BlobsAreHeld, CommittedIsImmutable, DurableOnAQuorum, ExactlyOnce, Property, Verdict,
    active_configuration,
};

impl World {
    /// Compares every member's log with the committed log, and its state with the reference model.
    pub(super) fn recount(&mut self) -> Verdict {
        for property in [Property::DurableOnAQuorum, Property::LogMatching, Property::StateMachineSafety] {
            self.count_check(property);
        }
        DurableOnAQuorum::recount(&self.ledger, self.recounted, |id, at| self.had_entry(id, at))?;

        // Otherwise, input that a member has received but not yet acted on would look like a difference.
        (0..self.boards.len()).try_for_each(|board| self.execute_effects(board))?;

        for board in 0..self.boards.len() {
            let host = &self.boards[board];
            let Some(member) = host.member() else { continue };
            let id = host.id;
            let node = member.replica.node();

            // The log and the configuration.
            for entry in &member.view.entries {
                let same = node.term_at(entry.id.index) == Some(entry.id.term);
                Property::LogMatching.holds(same, || {
                    format!("{id:?} has handed out another log than it works with at {}", entry.id)
                })?;
            }
            let own = node.status().last;
            let handed_out = member.view.last();
            Property::LogMatching.holds(own == handed_out, || {
                format!("{id:?} works with a log up to {own} and has handed out one up to {handed_out}")
            })?;
            active_configuration(id, member.view.membership(), node.membership())?;
            for committed in self
                .ledger
                .all()
                .iter()
                .skip(member.view.mark.index as usize)
                .take_while(|entry| entry.id.index <= member.seen.commit)
            {
                CommittedIsImmutable::again(
                    id,
                    LogId::new(node.term_at(committed.id.index).unwrap_or_default(), committed.id.index),
                    None,
                    &self.ledger,
                )?;
            }

            // The listing of the keys, and the trash.
            let applied =
                member.state.applied().map_err(|error| Property::Asserts.broken(error.to_string()))?;
            let listed = state::list(&member.state, b"", b"", usize::MAX, usize::MAX);
            let listed = listed.map_err(|error| Property::StateMachineSafety.broken(error.to_string()))?;
            self.model.lists(applied.index, &listed)?;
            let trashed =
                trashed(&member.state).map_err(|error| Property::Trash.broken(error.to_string()))?;
            self.model.trash.check(id, applied.index, &trashed)?;
            if !trashed.is_empty() {
                self.checks.increment(Property::Trash);
            }

            // The blobs, and the indexes by age and by expiry.
            let references = state::blobs(&member.state, None, usize::MAX);
            let references = references.map_err(|error| Property::BlobsAreHeld.broken(error.to_string()))?;
            BlobsAreHeld::referred(id, &self.model.blobs_at(applied.index), &references)?;
            self.check_garbage(board)?;
            check_age_index(id, &member.state, &listed, &self.model)?;
            let next = state::next_expiry(&member.state)
                .map_err(|error| Property::StateMachineSafety.broken(error.to_string()))?;
            let ends = listed.iter().filter_map(|(key, _)| self.model.at(key, applied.index)?.expires);
            Property::StateMachineSafety.holds(next == ends.min(), || {
                format!("{id:?} takes {next:?} for the next end at {applied}")
            })?;

            // Each record, and its parts.
            for (key, _) in &listed {
                let key = Key::new(key.clone()).expect("a key that was written");
                let record = state::get(&member.state, &key)
                    .map_err(|error| Property::Asserts.broken(error.to_string()))?;
                let same = record.as_ref() == self.model.at(key.as_bytes(), applied.index);
                Property::StateMachineSafety
                    .holds(same, || format!("{id:?} holds {record:?} under {key:?} at {applied}"))?;
                if let Some(Record { value: Value::Parts { list, .. }, .. }) = record {
                    let parts = state::parts(&member.state, list, 0, usize::MAX)
                        .map_err(|error| Property::Asserts.broken(error.to_string()))?;
                    let known = self.model.uploads.list_at(list, applied.index).into_iter().flatten();
                    let same = parts.iter().map(|part| (&part.number, &part.hash)).eq(known);
                    Property::StateMachineSafety
                        .holds(same, || format!("{id:?} has {parts:x?} in the list {list} at {applied}"))?;
                }
            }
        }
        Ok(())
    }
}

/// Returns the entries of the trash with their records, sorted by id.
fn trashed(store: &dyn StateStore) -> Result<Vec<(TrashEntry, Record)>, replica::Error> {
    let mut entries = state::trash_entries(store, b"", None, usize::MAX, usize::MAX)?;
    entries.sort_by_key(|entry| entry.id);
    entries
        .into_iter()
        .map(|entry| state::trashed_record(store, &entry).map(|record| (entry, record)))
        .collect()
}

/// Checks, for each bucket that tracks its usage, that the entries of its age index match values in `listed`
/// and add up to that usage.
fn check_age_index(
    id: NodeId,
    store: &dyn StateStore,
    listed: &[(Vec<u8>, Meta)],
    model: &ExactlyOnce,
) -> Verdict {
    let to_violation = |error: replica::Error| Property::StateMachineSafety.broken(error.to_string());
    for bucket in state::buckets(store).map_err(to_violation)? {
        let Some(usage) = bucket.usage else { continue };
        let aged = state::age_entries(store, &bucket.name, 0, usize::MAX).map_err(to_violation)?;

        let is_there = |value: &state::AgeEntry| {
            listed.iter().any(|(key, meta)| {
                (key, model.arrival(meta.modified), meta.size) == (&value.key, value.revision, value.size)
            })
        };
        let counted = (aged.len() as u64, aged.iter().map(|value| value.size).sum());
        Property::StateMachineSafety
            .holds(aged.iter().all(is_there) && counted == (usage.values, usage.bytes), || {
                format!("{id:?} has {usage:?} and lists {aged:?}, but its keys are {listed:?}")
            })?;
    }
    Ok(())
}
