//! Chooses what bucket rules delete next: values that are too old, exceed the bucket's size, or must be
//! evicted because the disks are nearly full. `trash` and `order` say when the entries of trashes are
//! deleted.
//!
//! The state keeps a *list* of each such bucket's values in write order (the age index). Deletion for age starts at
//! its head, and eviction at its first file that no share protects (`shares`). Dates do not affect the order: a value
//! with an earlier date than its predecessors was still written after them.
//!
//! Invariants:
//! - no value is deleted before it has been kept as long as the rules say, whatever any clock said;
//! - nothing is deleted from a bucket while values that predate its rules are not on its list yet: they are
//!   older;
//! - only buckets whose rules allow it are evicted from for disk space;
//! - the newest value of a bucket is deleted only for its age;
//! - a file within its camera's share is evicted only if no other file can be;
//! - a list is read only when something on it may be due for deletion.

use std::collections::BTreeMap;

use replica::{
    Error,
    state::{AgeEntry, Bucket, BucketChange, BucketRules, PurgeCause},
};
use storage::StateStore;

use super::{
    buckets::{evicts_oldest, holds_values},
    deletion::{Choice, DELETED_MAX, Deletion},
    list_cursor::ListCursor,
    order::{EvictionOrder, OldestFiles},
    planner::Quota,
    trash::TrashExpiry,
    view::StateView,
};
use crate::data::expiry_clock::ExpiryClock;

/// When disks are full, up to this many buckets have a full page of their list read; with more buckets, the
/// pages are shorter.
const PAGES_MAX: usize = 4;

/// Chooses the next deletion. Remembers its position in each list, so that lists need not be read again.
#[derive(Debug, Default)]
pub struct Chooser {
    /// The position in each bucket's list, by the bucket's name.
    cursors: BTreeMap<String, BucketCursor>,
    trashes: TrashExpiry,
    order: EvictionOrder,
}

/// The chooser's position in one bucket's list, and when that has to be read again.
#[derive(Debug)]
struct BucketCursor {
    list: ListCursor,
    /// The rules for which `next_due_at` was computed.
    rules: BucketRules,
    /// The time on the expiry clock before which no value on the list is too old.
    next_due_at: i64,
}

impl Chooser {
    /// Returns the next changes to propose, or `None` if there is nothing to do.
    ///
    /// Trash entries and values that are due come first, then evictions within `quota`, then the indexing
    /// of values that predate their bucket's rules, and last the purges that evictions went ahead of.
    pub fn next(
        &mut self,
        state: &dyn StateStore,
        view: &StateView,
        clock: &ExpiryClock,
        quota: Quota,
    ) -> Result<Option<Choice>, Error> {
        let indexed_buckets =
            || view.buckets.iter().filter(|bucket| !bucket.is_being_indexed && holds_values(bucket));
        self.cursors.retain(|name, _| indexed_buckets().any(|bucket| bucket.name == *name));

        if let Some(choice) = self.trashes.next_due(state, view, clock)? {
            return Ok(Some(choice));
        }
        for bucket in indexed_buckets() {
            let cursor = self.cursor(view, bucket);
            if let Some(choice) = cursor.next_too_old(state, view, bucket, clock)? {
                return Ok(Some(choice));
            }
            if let Some(choice) = cursor.next_excess(state, view, bucket)? {
                return Ok(Some(choice));
            }
        }

        let unindexed = view.buckets.iter().find(|bucket| bucket.is_being_indexed);
        let indexing = unindexed.map(|bucket| BucketChange::ListOlder { name: bucket.name.clone() });

        self.order.rewind_if_due();
        if quota.wanted_bytes > 0 {
            let evictable =
                indexed_buckets().filter(|bucket| evicts_oldest(bucket) && quota.above_limit_bytes > 0);
            let evictable = Vec::from_iter(evictable);
            let mut oldest = self.oldest_files(state, view, &evictable, quota.peak_bytes)?;
            if oldest.files.is_empty() && oldest.end.is_none() && !view.camera_folders.is_empty() {
                oldest = self.oldest_files(state, view, &evictable, 0)?;
            }

            if oldest.is_paused() {
                return Ok(Some(Choice::default()));
            }
            if let Some(mut choice) = self.order.next(state, view, clock, oldest, quota)? {
                // Tiny entries must not hold up the indexing either, because pictures can be evicted only after it.
                if choice.bytes < quota.wanted_bytes {
                    choice.changes.extend(indexing);
                }
                return Ok(Some(choice));
            }
        }

        match indexing {
            Some(change) => Ok(Some(Choice { changes: vec![change], ..Choice::default() })),
            None => self.order.catch_up(state, view, clock),
        }
    }

    /// Returns whether purges remain that evictions went ahead of.
    pub fn is_catching_up(&self) -> bool {
        self.order.is_catching_up()
    }

    /// Merges the first evictable files of these buckets. The cameras' shares are parts of `space_bytes`.
    fn oldest_files<'a>(
        &mut self,
        state: &dyn StateStore,
        view: &StateView,
        buckets: &[&'a Bucket],
        space_bytes: u64,
    ) -> Result<OldestFiles<'a>, Error> {
        let page_size = (PAGES_MAX * DELETED_MAX / buckets.len().max(1)).clamp(1, DELETED_MAX);
        let mut files = Vec::new();
        let mut page_ends = Vec::new();
        for bucket in buckets.iter().copied() {
            let page = self.cursor(view, bucket).list.read_evictable(state, space_bytes, page_size)?;
            // Beyond the end of its page, a bucket may have values older than those of the others.
            page_ends.extend(page.end);
            files.extend(page.files.into_iter().map(|file| (bucket, file)));
        }

        files.sort_by_key(|(_, file)| file.revision);
        Ok(OldestFiles { files: files.into(), end: page_ends.into_iter().min() })
    }

    /// Returns the cursor of `bucket`, after resetting any part of it that is out of date.
    fn cursor(&mut self, view: &StateView, bucket: &Bucket) -> &mut BucketCursor {
        let new_cursor = || BucketCursor {
            list: ListCursor::new(&bucket.name),
            rules: bucket.rules,
            next_due_at: i64::MIN,
        };
        let cursor = self.cursors.entry(bucket.name.clone()).or_insert_with(new_cursor);

        if cursor.list.update(bucket, view.camera_folders_in(&bucket.name)) || cursor.rules != bucket.rules {
            cursor.rules = bucket.rules;
            cursor.next_due_at = i64::MIN;
        }
        cursor
    }
}

impl BucketCursor {
    /// Chooses the oldest values of `bucket` that are too old. `None` if there are none.
    fn next_too_old(
        &mut self,
        state: &dyn StateStore,
        view: &StateView,
        bucket: &Bucket,
        clock: &ExpiryClock,
    ) -> Result<Option<Choice>, Error> {
        let Some(keep_s) = bucket.rules.keep_s.filter(|_| clock.now() >= self.next_due_at) else {
            return Ok(None);
        };
        let is_too_old =
            |value: &&AgeEntry| u64::try_from(clock.elapsed_s(value.at)).is_ok_and(|age_s| age_s >= keep_s);

        let page = self.list.read_oldest(state, DELETED_MAX)?;
        let mut deletion = Deletion::new(state, &view.buckets, PurgeCause::Due);
        for value in page.iter().take_while(is_too_old) {
            deletion.add_file(bucket, value)?;
        }

        let choice = deletion.finish();
        if choice.is_none() {
            // Nothing changes before the clock advances.
            let next = clock.now().saturating_add(1);
            let due = page.first().map(|oldest| oldest.at.saturating_add_unsigned(keep_s));
            self.next_due_at = due.map_or(next, |due| due.max(next));
        }
        Ok(choice)
    }

    /// Chooses the files that take `bucket` back below its maximum size, with some slack. `None` if the bucket is
    /// within its size, or refuses new data instead.
    fn next_excess(
        &mut self,
        state: &dyn StateStore,
        view: &StateView,
        bucket: &Bucket,
    ) -> Result<Option<Choice>, Error> {
        let (Some(usage), Some(max_bytes)) = (bucket.usage, bucket.rules.deletes_above()) else {
            return Ok(None);
        };
        if usage.bytes <= max_bytes {
            return Ok(None);
        }

        let mut goal_bytes = max_bytes - rules::eviction_slack_bytes(max_bytes);
        let mut page = self.list.read_evictable(state, max_bytes, DELETED_MAX)?;
        if page.files.is_empty() && page.end.is_none() {
            // Only protected files are left, and of those no more go than necessary.
            goal_bytes = max_bytes;
            page = self.list.read_evictable(state, 0, DELETED_MAX)?;
        }

        let mut deletion = Deletion::new(state, &view.buckets, PurgeCause::Due);
        let mut left_bytes = usage.bytes;
        for file in &page.files {
            if left_bytes <= goal_bytes {
                break;
            }
            deletion.add_file(bucket, file)?;
            left_bytes = left_bytes.saturating_sub(file.size);
        }
        Ok(deletion.finish().or(page.end.map(|_| Choice::default())))
    }
}
