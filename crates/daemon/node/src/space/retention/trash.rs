//! Chooses the trash entries that are due to be purged. `order` chooses those that are purged early, for
//! space.

use std::collections::BTreeMap;

use replica::{
    Error,
    state::{self, BucketRules, PurgeCause, Trash, TrashEntry, TrashList},
};
use storage::StateStore;

use super::{
    deletion::{Choice, DELETED_MAX, Deletion},
    view::StateView,
};
use crate::data::expiry_clock::ExpiryClock;

/// Remembers the trashes in which nothing was due, by name, with the inputs of that result: the trash, its
/// bucket's rules and the expiry time. Their lists are not read again until an input changes.
#[derive(Debug, Default)]
pub struct TrashExpiry(BTreeMap<String, (Trash, Option<BucketRules>, i64)>);

impl TrashExpiry {
    /// Returns the next batch of entries to purge, all from one trash; `None` if no entry is due.
    pub fn next_due(
        &mut self,
        state: &dyn StateStore,
        view: &StateView,
        clock: &ExpiryClock,
    ) -> Result<Option<Choice>, Error> {
        self.0.retain(|name, _| view.trashes.iter().any(|trash| trash.name == *name));

        for trash in view.filled_trashes() {
            let rules = view.rules_of(trash);
            let inputs = (trash.clone(), rules, clock.now());
            if self.0.get(&trash.name) == Some(&inputs) {
                continue;
            }

            for list in [TrashList::All, TrashList::ByAge] {
                let mut deletion = Deletion::new(state, &view.buckets, PurgeCause::Due);
                for id in state::oldest_trash_ids(state, &trash.name, list, DELETED_MAX)? {
                    let entry = state::trash_entry(state, &trash.name, id)?;
                    let Some(entry) = entry.filter(|entry| is_due(trash, entry, rules, clock)) else { break };
                    deletion.add_entry(&entry)?;
                }
                if let Some(choice) = deletion.finish() {
                    return Ok(Some(choice));
                }
            }

            self.0.insert(trash.name.clone(), inputs);
        }
        Ok(None)
    }
}

/// Returns whether the entry has expired, or its bucket's size limit has already deleted a newer value.
fn is_due(trash: &Trash, entry: &TrashEntry, rules: Option<BucketRules>, clock: &ExpiryClock) -> bool {
    let elapsed_s = |since| clock.now().saturating_sub(clock.written_by(since));
    // A bucket's size limit bounds its trash too. Without a limit, an eviction that has passed this entry
    // left it because its bytes were live.
    let is_bounded = rules.is_some_and(|rules| rules.deletes_above().is_some());
    trash.is_expired(entry, rules, elapsed_s) || is_bounded && trash.has_evicted_past(entry)
}
