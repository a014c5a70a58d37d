//! Chooses the entries of the trashes that are due. Those that are purged earlier, for space, are chosen by
//! `order`.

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
use crate::expiry_clock::ExpiryClock;

/// The trashes in which nothing was due, with the inputs of that result. Their lists are not read again until
/// an input changes.
#[derive(Debug, Default)]
pub struct TrashExpiry(BTreeMap<String, (Trash, Option<BucketRules>, i64)>);

impl TrashExpiry {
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

fn is_due(trash: &Trash, entry: &TrashEntry, rules: Option<BucketRules>, clock: &ExpiryClock) -> bool {
    let elapsed_s = |since| clock.now().saturating_sub(clock.written_by(since));
    // A bucket's size bounds its trash too. Without one, an eviction has left this entry because its bytes were live.
    let is_bounded = rules.is_some_and(|rules| rules.deletes_above().is_some());
    trash.is_expired(entry, rules, elapsed_s) || is_bounded && trash.has_evicted_past(entry)
}
