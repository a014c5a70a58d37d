//! How entries leave a trash. The leader or an admin names them, and apply checks the reason where it can.

use std::collections::{BTreeMap, BTreeSet};

use raft::planted::{Bug, is_planted};
use storage::{StateStore, Write};

use super::{
    PurgeCause, PurgedFiles, Trash, TrashEntry, TrashList, entries::entries_of, entry_after, trash_entry,
};
use crate::{
    Error, WallTime, levels,
    state::{ApplyBatch, BucketRules, ObjectOutcome, age_index::RETIRE_WRITES_MAX, head},
};

/// A version that was replaced sooner than this is short-lived.
const SHORT_LIFE_S: u64 = 3_600;
/// The longest that a short life can seem on the expiry clock, which advances in steps of up to two hours.
const SHORT_LIFE_EXPIRY_MAX_S: i64 = 3 * 3_600;

/// Returns whether the entry was live for under an hour, and is neither the earliest nor the newest one of
/// its key. Such entries are a webcam's old frames, and the beginnings of a growing video.
///
/// The newest entry counts too if the live file begins with its bytes. Otherwise each video that came in
/// pieces would take twice its size.
pub fn is_short_lived(store: &dyn StateStore, entry: &TrashEntry) -> Result<bool, Error> {
    Ok(had_short_life(entry)
        && store.get(&entry.list_key(TrashList::Later))?.is_some()
        && (entry_after(store, &entry.key, entry.id)?.is_some() || is_continued(store, entry)?))
}

/// Returns whether the key's live value is marked as beginning with the entry's bytes.
fn is_continued(store: &dyn StateStore, entry: &TrashEntry) -> Result<bool, Error> {
    let live = head(store, &entry.key)?.and_then(|live| live.metadata);
    Ok(live.is_some_and(|metadata| metadata.continues(entry.head.hash())))
}

/// Returns whether the value was live for less than `SHORT_LIFE_S` by the boards' clocks, which alone are
/// exact enough. Returns false if a time is unknown, or if the expiry clock shows that they were set back.
fn had_short_life(entry: &TrashEntry) -> bool {
    let written_ms = entry.head.metadata.as_ref().map_or(0, |metadata| metadata.written.ms);
    let are_known = written_ms > 0 && entry.at.ms > 0;
    // The two times may come from different boards.
    let life_s = entry.at.ms.abs_diff(written_ms) / 1_000;
    let expiry_life_s = entry.written_at().map_or(0, |at| entry.trashed_at().saturating_sub(at));
    are_known && life_s < SHORT_LIFE_S && expiry_life_s <= SHORT_LIFE_EXPIRY_MAX_S
}

impl ApplyBatch<'_> {
    /// Deletes the entries `ids` from the trash of the bucket `name` for good, as far as `cause` allows it.
    /// `rules` are the bucket's, or `None` if it was deleted. Stops early once the batch has
    /// `RETIRE_WRITES_MAX` writes.
    pub(in crate::state) fn purge(
        &mut self,
        name: &str,
        mut trash: Trash,
        rules: Option<BucketRules>,
        ids: &[u64],
        cause: PurgeCause,
    ) -> Result<ObjectOutcome, Error> {
        let now = self.now()?.saturating_add(u64::from(is_planted(Bug::TrashPurgedEarly)));
        let elapsed_s = |since: i64| i64::try_from(now).unwrap_or(i64::MAX).saturating_sub(since);

        let mut lost_files = 0;
        // For each key, the ids of its purged entries, and when those had been made.
        let mut purged: BTreeMap<Vec<u8>, BTreeMap<u64, WallTime>> = BTreeMap::new();
        for id in ids.iter().copied().collect::<BTreeSet<u64>>() {
            if self.writes.len() >= RETIRE_WRITES_MAX {
                break;
            }
            let Some(entry) = trash_entry(self.store, name, id)? else { continue };

            let is_expired = trash.is_expired(&entry, rules, elapsed_s);
            let is_allowed = match cause {
                PurgeCause::Asked | PurgeCause::Space => true,
                PurgeCause::Due => is_expired || trash.has_evicted_past(&entry),
                PurgeCause::ShortLived => is_short_lived(self.store, &entry)?,
            };
            if is_allowed {
                let is_early = cause == PurgeCause::Space || cause == PurgeCause::Due && !is_expired;
                lost_files += u64::from(is_early && entry.departure.is_none());
                trash.subtract(&entry)?;
                self.remove_entry(&entry)?;
                purged.entry(entry.key).or_default().insert(id, entry.at);
            }
        }

        let is_for_space = matches!(cause, PurgeCause::Space | PurgeCause::ShortLived);
        for (key, ids) in &purged {
            // The key's first remaining entry has no earlier one now, so it leaves the list `Later`.
            let mut earliest = entries_of(self.store, key, 0, ids.len() + 1)?.into_iter();
            let first_remaining = earliest.find(|entry| !ids.contains_key(&entry.id));
            self.writes.extend(first_remaining.map(|entry| Write::Delete(entry.list_key(TrashList::Later))));
            if is_for_space && self.level()? >= levels::TRASH_ORDER {
                self.mark_gaps(key, ids)?;
            }
        }

        if cause == PurgeCause::Asked {
            trash.purged = None;
            trash.evicted = None;
        }
        if lost_files > 0 {
            let is_evicted =
                cause == PurgeCause::Due || rules.is_some_and(|rules| trash.is_evicted_by_age(rules));
            trash.record_loss(lost_files, is_evicted, self.origin.at);
        }
        self.save_trash(trash)?;
        Ok(if purged.is_empty() { ObjectOutcome::Unchanged } else { ObjectOutcome::Changed })
    }

    /// Marks the entry after each run of purged ones, so that a restore can tell that a version is missing.
    fn mark_gaps(&mut self, key: &[u8], purged: &BTreeMap<u64, WallTime>) -> Result<(), Error> {
        for (id, at) in purged {
            if let Some(mut next) = entry_after(self.store, key, *id)?
                && !purged.contains_key(&next.id)
            {
                next.gap_until = next.gap_until.max(Some(*at));
                self.save_entry(&next)?;
            }
        }
        Ok(())
    }
}

impl Trash {
    /// Counts files that were purged before their time: in `evicted` if an admin's rules allow that
    /// (`is_evicted`), and otherwise in `purged`.
    fn record_loss(&mut self, files: u64, is_evicted: bool, now: WallTime) {
        let loss = if is_evicted {
            self.evicted.take_if(|before| now.ms.abs_diff(before.last.ms) / 1_000 > self.keep_s);
            &mut self.evicted
        } else {
            &mut self.purged
        };
        let files = loss.map_or(0, |before| before.files).saturating_add(files);
        *loss = Some(PurgedFiles { last: now, files });
    }
}
