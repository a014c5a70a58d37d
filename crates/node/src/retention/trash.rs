//! Chooses the entries that leave the trashes.
//!
//! Invariants:
//! - an entry stays until it is due (`Trash::is_due`), unless the disks are nearly full;
//! - for space, a bucket with an admin's `delete-oldest` loses entries by their age, together with its values;
//! - other entries go only when no value may be evicted, and later versions of all keys before any earliest one;
//! - bytes that something else still refers to do not count as freed.

use std::collections::BTreeMap;

use raft::Index;
use replica::{
    Error, Value,
    state::{self, Bucket, BucketChange, BucketRules, HeadValue, PurgeCause, Trash, TrashEntry, TrashList},
};
use storage::StateStore;

use super::choice::{Choice, held_by_giving};
use crate::shared::expiry_clock::Clock;

/// What the records of an entry take in the database, roughly. Tiny values fill a disk by these.
const ENTRY_BYTES: u64 = 200;

/// The space that evicting values and purging all trashes would free, at most.
pub fn deletable_bytes(buckets: &[Bucket], trashes: &[Trash]) -> u64 {
    let held = |trash: &Trash| trash.bytes.saturating_add(trash.entries.saturating_mul(ENTRY_BYTES));
    trashes.iter().map(held).fold(held_by_giving(buckets), u64::saturating_add)
}

/// The shortest time after which an entry can become due.
pub fn shortest_keep_s(trashes: &[Trash], buckets: &[Bucket]) -> Option<u64> {
    let times = |trash: &Trash| [Some(trash.keep_s), trash.age_max_s(rules_of(buckets, trash))];
    holding(trashes).flat_map(times).flatten().min()
}

/// The trashes in which nothing was due, with all that this depends on. Their lists are not read again.
#[derive(Debug, Default)]
pub struct Quiet(BTreeMap<String, (Trash, Option<BucketRules>, i64)>);

impl Quiet {
    pub fn next_due(
        &mut self,
        state: &dyn StateStore,
        trashes: &[Trash],
        buckets: &[Bucket],
        clock: &Clock,
    ) -> Result<Option<Choice>, Error> {
        self.0.retain(|name, _| trashes.iter().any(|trash| trash.name == *name));
        let elapsed_s = |since| clock.now().saturating_sub(clock.written_by(since));
        for trash in holding(trashes) {
            let rules = rules_of(buckets, trash);
            let facts = (trash.clone(), rules, clock.now());
            if self.0.get(&trash.name) == Some(&facts) {
                continue;
            }
            for list in [TrashList::All, TrashList::ByAge] {
                let is_due = |entry: &TrashEntry, _| trash.is_due(entry, rules, elapsed_s);
                if let Some(choice) = take(state, trash, list, PurgeCause::Due, is_due)? {
                    return Ok(Some(choice));
                }
            }
            self.0.insert(trash.name.clone(), facts);
        }
        Ok(None)
    }
}

/// For space: entries that are evicted by age, and arrived before the revision `oldest_value`.
pub fn older_than<'a>(
    state: &dyn StateStore,
    buckets: impl Iterator<Item = &'a Bucket>,
    oldest_value: Index,
    wanted_bytes: u64,
) -> Result<Option<Choice>, Error> {
    let evicted = buckets
        .filter_map(|bucket| bucket.trash.as_ref().filter(|trash| trash.is_evicted_by_age(bucket.rules)));
    oldest_of(state, evicted, TrashList::ByAge, TrashEntry::arrival, oldest_value, wanted_bytes)
}

/// For space, as the last resort.
pub fn before_their_time(
    state: &dyn StateStore,
    trashes: &[Trash],
    buckets: &[Bucket],
    wanted_bytes: u64,
) -> Result<Option<Choice>, Error> {
    let mut choice = older_than(state, buckets.iter(), Index::MAX, wanted_bytes)?;
    for list in [TrashList::Later, TrashList::All] {
        if choice.is_none() {
            choice = oldest_of(state, holding(trashes), list, |entry| entry.id, u64::MAX, wanted_bytes)?;
        }
    }
    Ok(choice)
}

/// The first entries before `end` of these lists together, as far as they are in one trash. `position` is their order.
fn oldest_of<'a>(
    state: &dyn StateStore,
    trashes: impl Iterator<Item = &'a Trash>,
    list: TrashList,
    position: fn(&TrashEntry) -> u64,
    end: u64,
    wanted_bytes: u64,
) -> Result<Option<Choice>, Error> {
    let mut firsts = Vec::new();
    for trash in trashes {
        for id in state::oldest_trash_ids(state, &trash.name, list, 1)? {
            firsts.extend(state::trash_entry(state, &trash.name, id)?.map(|entry| (position(&entry), trash)));
        }
    }
    // A whole log entry's worth comes from the trash with the oldest one. Taking turns by entry would be too slow to
    // keep up with a writer.
    let Some((_, trash)) = firsts.into_iter().min_by_key(|(position, _)| *position) else { return Ok(None) };
    take(state, trash, list, PurgeCause::Space, |entry, bytes| bytes < wanted_bytes && position(entry) < end)
}

/// The first entries of a list, while `goes` returns true for the next one and the bytes freed before it.
fn take(
    state: &dyn StateStore,
    trash: &Trash,
    list: TrashList,
    cause: PurgeCause,
    goes: impl Fn(&TrashEntry, u64) -> bool,
) -> Result<Option<Choice>, Error> {
    let (mut ids, mut bytes, mut dropped) = (Vec::new(), 0_u64, BTreeMap::new());
    for id in state::oldest_trash_ids(state, &trash.name, list, rules::TRASH_PURGED_MAX)? {
        let entry = state::trash_entry(state, &trash.name, id)?;
        let Some(entry) = entry.filter(|entry| goes(entry, bytes)) else { break };
        let is_freed = match first_blob(state, &entry.head.value)? {
            Some(hash) => {
                let references = dropped.entry(hash).and_modify(|count| *count += 1).or_insert(1);
                state::reference_count(state, &hash, *references + 1)? <= *references
            }
            None => true,
        };
        // The eviction of a moved value has counted the blob that its entry shares.
        let size = if cause == PurgeCause::Due { entry.own_bytes() } else { entry.head.meta.size };
        bytes = bytes.saturating_add(ENTRY_BYTES).saturating_add(if is_freed { size } else { 0 });
        ids.push(id);
    }
    let values = ids.len();
    let change = BucketChange::Purge { name: trash.name.clone(), ids, cause };
    Ok((values > 0).then_some(Choice { change, values, bytes, shared_bytes: 0 }))
}

/// Values that share this blob share all of their bytes, as a rule.
pub fn first_blob(state: &dyn StateStore, value: &HeadValue) -> Result<Option<[u8; 32]>, Error> {
    Ok(match value {
        HeadValue::Whole(Value::Blob { hash, .. }) => Some(*hash),
        HeadValue::Whole(Value::Parts { list, .. }) => {
            state::parts(state, *list, 0, 1)?.first().map(|part| part.hash)
        }
        HeadValue::Whole(Value::Inline(_)) | HeadValue::Hash(_) => None,
    })
}

fn holding(trashes: &[Trash]) -> impl Iterator<Item = &Trash> {
    trashes.iter().filter(|trash| trash.entries > 0)
}

fn rules_of(buckets: &[Bucket], trash: &Trash) -> Option<BucketRules> {
    buckets.iter().find(|bucket| bucket.name == trash.name).map(|bucket| bucket.rules)
}
