//! Chooses what bucket rules delete next: values that are too old, exceed the bucket's size, or must be
//! evicted because the disks are nearly full. `trash` and `order` say when the entries of trashes are
//! deleted.
//!
//! The state keeps a *list* of each such bucket's values in write order (the age index), and deletion always
//! starts at its head. Dates do not affect the order: a value with an earlier date than its predecessors was
//! still written after them.
//!
//! Invariants:
//! - no value is deleted before it has been kept as long as the rules say, whatever any clock said;
//! - nothing is deleted from a bucket while values that predate its rules are not on its list yet: they are
//!   older;
//! - only buckets whose rules allow it are evicted from for disk space;
//! - the newest value of a bucket is deleted only for its age;
//! - a list is read only when something on it may be due for deletion.

use std::collections::BTreeMap;

use raft::Index;
use replica::{
    Error,
    state::{self, AgeEntry, Bucket, BucketChange, BucketRules, PurgeCause},
};
use storage::StateStore;

use super::{
    buckets::{evicts_oldest, holds_values},
    deletion::{Choice, DELETED_MAX, Deletion},
    order::{EvictionOrder, OldestFiles},
    planner::Quota,
    trash::TrashExpiry,
    view::StateView,
};
use crate::{
    data::expiry_clock::ExpiryClock,
    space::disk::planted::{Bug, is_planted},
};

/// When disks are full, up to this many buckets have a full page of their list read; with more buckets, the
/// pages are shorter.
const PAGES_MAX: usize = 4;

/// Chooses the next deletion. Remembers its position in each list, so that lists need not be read again.
#[derive(Debug, Default)]
pub struct Chooser {
    /// The position in each bucket's list, by the bucket's name.
    cursors: BTreeMap<String, ListCursor>,
    trashes: TrashExpiry,
    order: EvictionOrder,
}

/// The chooser's position in one bucket's list.
#[derive(Debug)]
struct ListCursor {
    /// The rules for which `next_due_at` was computed.
    rules: BucketRules,
    /// The trash's count of restores when this cursor was created.
    restores: u64,
    /// No value up to this revision is on the list any more.
    deleted_through: Index,
    /// The time on the expiry clock before which no value on the list is too old.
    next_due_at: i64,
}

impl Chooser {
    /// Returns the next changes to propose, or `None` if there is nothing to do.
    ///
    /// Trash entries and values that are due come first, then evictions within `quota`, and last the indexing
    /// of values that predate their bucket's rules.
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
            if let Some(choice) = self.next_due(state, view, bucket, clock)? {
                return Ok(Some(choice));
            }
        }

        self.order.rewind_if_due();
        if quota.wanted_bytes > 0 {
            let evictable =
                indexed_buckets().filter(|bucket| evicts_oldest(bucket) && quota.above_limit_bytes > 0);
            let oldest = self.oldest_files(state, evictable.collect())?;
            if let Some(choice) = self.order.next(state, view, oldest, quota)? {
                return Ok(Some(choice));
            }
        }

        let Some(unindexed) = view.buckets.iter().find(|bucket| bucket.is_being_indexed) else {
            return Ok(None);
        };
        let changes = vec![BucketChange::ListOlder { name: unindexed.name.clone() }];
        Ok(Some(Choice { changes, ..Choice::default() }))
    }

    /// Chooses the oldest values of `bucket` that are too old or exceed its maximum size. `None` if there are
    /// none.
    fn next_due(
        &mut self,
        state: &dyn StateStore,
        view: &StateView,
        bucket: &Bucket,
        clock: &ExpiryClock,
    ) -> Result<Option<Choice>, Error> {
        let excess = excess_bytes(bucket);
        let keep_s = bucket.rules.keep_s;
        let cursor = self.cursor(bucket);
        if excess == 0 && (keep_s.is_none() || clock.now() < cursor.next_due_at) {
            return Ok(None);
        }

        let page = cursor.read_oldest(state, &bucket.name, DELETED_MAX)?;
        let is_too_old = |value: &AgeEntry| {
            let age_s = clock.now().saturating_sub(clock.written_by(value.at));
            keep_s.is_some_and(|keep_s| u64::try_from(age_s).is_ok_and(|age_s| age_s >= keep_s))
        };
        let newest = newest_revision(bucket, &page);

        let mut deletion = Deletion::new(state, &view.buckets, PurgeCause::Due);
        let mut chosen_bytes = 0;
        for value in &page {
            let is_excess = chosen_bytes < excess && value.revision < newest;
            if !is_excess && !is_too_old(value) {
                break;
            }
            deletion.add_file(bucket, value)?;
            chosen_bytes += value.size;
        }

        let choice = deletion.finish();
        if choice.is_none() {
            // Nothing changes before the clock advances.
            let next = clock.now().saturating_add(1);
            let due = page.first().map(|oldest| oldest.at.saturating_add_unsigned(keep_s.unwrap_or(0)));
            cursor.next_due_at = due.map_or(next, |due| due.max(next));
        }
        Ok(choice)
    }

    /// Merges the first pages of these buckets' lists, without the newest value of each.
    fn oldest_files<'a>(
        &mut self,
        state: &dyn StateStore,
        buckets: Vec<&'a Bucket>,
    ) -> Result<OldestFiles<'a>, Error> {
        let page_size = (PAGES_MAX * DELETED_MAX / buckets.len().max(1)).clamp(1, DELETED_MAX);
        let mut files = Vec::new();
        let mut page_ends = Vec::new();
        for bucket in buckets {
            let page = self.cursor(bucket).read_oldest(state, &bucket.name, page_size)?;
            let newest = newest_revision(bucket, &page);
            // Beyond a full page, its bucket may have values older than those of the others.
            if page.len() >= page_size && newest == Index::MAX {
                page_ends.extend(page.last().map(|last| last.revision));
            }
            files.extend(page.into_iter().filter(|file| file.revision < newest).map(|file| (bucket, file)));
        }

        files.sort_by_key(|(_, file)| file.revision);
        Ok(OldestFiles { files: files.into(), end: page_ends.into_iter().min() })
    }

    /// Returns the cursor of `bucket`, after resetting any part of it that is out of date.
    fn cursor(&mut self, bucket: &Bucket) -> &mut ListCursor {
        let restores = bucket.trash.as_ref().map_or(0, |trash| trash.restores);
        let new_cursor =
            || ListCursor { rules: bucket.rules, restores, deleted_through: 0, next_due_at: i64::MIN };
        let cursor = self.cursors.entry(bucket.name.clone()).or_insert_with(new_cursor);

        // A restored value returns to its old place on the list, which may be before the cursor.
        if cursor.restores != restores {
            *cursor = new_cursor();
        }
        if cursor.rules != bucket.rules {
            cursor.rules = bucket.rules;
            cursor.next_due_at = i64::MIN;
        }
        cursor
    }
}

impl ListCursor {
    /// Reads the first page of the list. The scan starts after the values already deleted, because a database
    /// is slow to skip many tombstones.
    fn read_oldest(
        &mut self,
        state: &dyn StateStore,
        bucket: &str,
        page_size: usize,
    ) -> Result<Vec<AgeEntry>, Error> {
        let page = state::age_entries(state, bucket, self.deleted_through, page_size)?;
        if let Some(first) = page.first() {
            self.deleted_through = first.revision - 1;
        }
        Ok(page)
    }
}

/// Returns the revision of the bucket's newest value if `page`, the first of its list, has that value.
/// Otherwise returns `Index::MAX`.
fn newest_revision(bucket: &Bucket, page: &[AgeEntry]) -> Index {
    let is_whole_list = bucket.usage.is_none_or(|usage| usage.values <= page.len() as u64);
    if !is_whole_list || is_planted(Bug::NewestEvicted) {
        return Index::MAX;
    }
    page.last().map_or(Index::MAX, |last| last.revision)
}

/// Returns the bytes to delete from a bucket that exceeds its maximum size, including some slack. Returns 0
/// if the bucket is within its size, or refuses new data instead.
fn excess_bytes(bucket: &Bucket) -> u64 {
    let (Some(usage), Some(max)) = (bucket.usage, bucket.rules.deletes_above()) else { return 0 };
    if usage.bytes > max { usage.bytes - (max - rules::eviction_slack_bytes(max)) } else { 0 }
}
