//! Chooses the trash entries that are due to be purged. `order` chooses those that are purged early, for
//! space.

use std::collections::BTreeMap;

use replica::{
    Error,
    state::{self, Bucket, BucketRules, PurgeCause, Trash, TrashEntry, TrashList, TrashPosition},
};
use storage::StateStore;

use super::{
    deletion::{Choice, DELETED_MAX, Deletion},
    view::StateView,
};
use crate::data::expiry_clock::ExpiryClock;

/// How long an entry stays at least, if its picture was within its camera's share.
const SPARED_S: i64 = 3_600;
/// How often spared entries are read again, on the expiry clock.
const SPARED_REREAD_S: i64 = 600;

/// Finds the entries that are due, and remembers how far it has searched each trash.
#[derive(Debug, Default)]
pub struct TrashExpiry(BTreeMap<String, TrashCursor>);

#[derive(Debug, Default)]
struct TrashCursor {
    /// The inputs with which nothing was due: the trash, its bucket's rules and the expiry time. The lists are not
    /// read again until one of them changes.
    idle_with: Option<(Trash, Option<BucketRules>, i64)>,
    /// The last of the spared entries at the head of the list by age.
    spared_through: TrashPosition,
    /// The expiry time at which that list was last read from its head.
    rewound_at: i64,
}

impl TrashExpiry {
    /// Returns the next batch of entries to purge, all from one trash; `None` if no entry is due. The batch is empty
    /// if the search has only skipped spared entries, and continues with the next call.
    pub fn next_due(
        &mut self,
        state: &dyn StateStore,
        view: &StateView,
        clock: &ExpiryClock,
    ) -> Result<Option<Choice>, Error> {
        self.0.retain(|name, _| view.trashes.iter().any(|trash| trash.name == *name));

        for trash in view.filled_trashes() {
            let cursor = self.0.entry(trash.name.clone()).or_default();
            let inputs = Some((trash.clone(), view.rules_of(trash), clock.now()));
            if cursor.idle_with == inputs {
                continue;
            }
            if clock.now().saturating_sub(cursor.rewound_at) >= SPARED_REREAD_S {
                *cursor = TrashCursor { rewound_at: clock.now(), ..TrashCursor::default() };
            }

            for list in [TrashList::All, TrashList::ByAge] {
                if let Some(choice) = cursor.next_due_on(list, state, view, trash, clock)? {
                    return Ok(Some(choice));
                }
            }
            cursor.idle_with = inputs;
        }
        Ok(None)
    }
}

impl TrashCursor {
    /// Chooses the due entries at the head of one list: those that have expired, and those that the bucket's size
    /// limit has passed.
    fn next_due_on(
        &mut self,
        list: TrashList,
        state: &dyn StateStore,
        view: &StateView,
        trash: &Trash,
        clock: &ExpiryClock,
    ) -> Result<Option<Choice>, Error> {
        let rules = view.rules_of(trash);
        // A bucket's size limit bounds its trash too. Without a limit, an eviction that has passed an entry left it
        // because its bytes were live.
        let is_bounded = rules.is_some_and(|rules| rules.deletes_above().is_some());
        let after = if list == TrashList::ByAge { self.spared_through } else { TrashPosition::default() };

        let mut deletion = Deletion::new(state, &view.buckets, PurgeCause::Due);
        let mut has_advanced = false;
        for id in state::trash_ids_after(state, &trash.name, list, after, DELETED_MAX)? {
            let Some(entry) = state::trash_entry(state, &trash.name, id)? else { break };
            let is_expired = trash.is_expired(&entry, rules, |since| clock.elapsed_s(since));
            let is_passed = is_bounded && trash.has_evicted_past(&entry);

            if is_expired || is_passed && !is_spared(view, &entry, clock) {
                deletion.add_entry(&entry)?;
            } else if !is_passed || list == TrashList::All {
                break;
            } else if deletion.is_empty() {
                self.spared_through = entry.position(list);
                has_advanced = true;
            }
        }
        Ok(deletion.finish().or(has_advanced.then(Choice::default)))
    }
}

/// Returns whether `entry` is a camera's file that eviction has passed, and was deleted less than `SPARED_S` ago. By
/// its age it would be purged at once, and the deletion could not be undone.
pub fn is_spared(view: &StateView, entry: &TrashEntry, clock: &ExpiryClock) -> bool {
    let has_passed =
        |bucket: &Bucket| bucket.name == state::CAMERA_BUCKET && entry.arrival() <= bucket.evicted_through;
    view.camera_folders.iter().any(|folder| entry.key.starts_with(folder))
        && entry.departure.is_none()
        && view.buckets.iter().any(has_passed)
        && clock.elapsed_s(entry.trashed_at()) < SPARED_S
}
