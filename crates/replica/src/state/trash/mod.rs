//! A trash for each bucket (feature level 8): what users delete or replace stays there for a time.
//!
//! - this module: a trash's settings, and when an entry is due;
//! - `entries`: how entries are stored and read;
//! - `formats`: the stored structs;
//! - `apply`: how entries enter and come back;
//! - `purge`: how they leave.
//!
//! Invariants:
//! - while a trash is on, every value of its bucket that goes gets an entry, unless its time to live is over or an
//!   admin's rules delete it;
//! - an entry takes over the value's bytes: its part list, its separate value, and a blob reference of its own;
//! - only a purge removes an entry. A restore leaves it, so a restore can be repeated;
//! - a trash outlives its bucket.

mod apply;
mod entries;
mod formats;
mod purge;

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::StateStore;

pub(super) use apply::TrashCache;
pub use entries::{
    Departure, TrashEntry, TrashList, TrashPosition, Whereabouts, live_copy, newest_trash_ids,
    next_trash_entry, oldest_trash_ids, trash_entries, trash_entry, trashed_record, trashed_revision,
    whereabouts,
};
pub(super) use entries::{entry_after, entry_of, first_id_at};
pub use purge::is_short_lived;

use super::{BUCKETS_MAX, BucketRules, WhenFull, layout, table::VersionedTable};
use crate::{Error, WallTime};

/// Includes those of deleted buckets. At the limit, an empty one of these makes way.
pub const TRASHES_MAX: usize = 2 * BUCKETS_MAX;

const TRASHES: VersionedTable<str, Trash> = VersionedTable::versioned(layout::TRASHES, "trash");

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trash {
    /// Of its bucket.
    pub name: String,
    /// 0 while it is off and still has entries.
    pub keep_s: u64,
    /// The rules as admins have set them, if the bucket has other ones or is gone.
    pub(super) admin_rules: Option<BucketRules>,
    /// An admin's rules have deleted the values that arrived up to this revision.
    evicted_through: Index,
    pub entries: u64,
    /// The entries that were neither moved nor restored.
    pub files: u64,
    /// The sum of [`TrashEntry::own_bytes`].
    pub bytes: u64,
    /// Counts the restores, each of which may put a value before the oldest one of the bucket.
    pub restores: u64,
    /// Until an admin empties or sets the trash.
    pub purged: Option<PurgedFiles>,
    /// The same for the files that an admin's `delete-oldest` has evicted from it, which raises no alert. The count
    /// starts again after a pause of `keep_s`.
    pub evicted: Option<PurgedFiles>,
    /// The rules that its bucket had when it was last deleted.
    pub last_rules: Option<BucketRules>,
}

/// Files that were purged before their time, because the disks were nearly full.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PurgedFiles {
    pub last: WallTime,
    pub files: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PurgeCause {
    /// By an admin.
    Asked,
    /// Apply checks that again, because the settings may have changed since the leader read them.
    Due,
    Space,
    /// For space, without an alert. Apply checks [`is_short_lived`].
    ShortLived,
}

pub fn trash(store: &dyn StateStore, name: &str) -> Result<Option<Trash>, Error> {
    TRASHES.get(store, name)
}

/// In the order of their names.
pub fn trashes(store: &dyn StateStore) -> Result<Vec<Trash>, Error> {
    TRASHES.list(store, TRASHES_MAX)
}

impl Trash {
    /// Whether it takes what these rules of its bucket delete: somebody other than an admin has set one of them.
    pub fn takes_retired(&self, rules: BucketRules) -> bool {
        let admin = self.admin_rules.unwrap_or(rules);
        let is_keep_foreign = rules.keep_s.is_some() && rules.keep_s != admin.keep_s;
        let is_size_foreign = rules.when_full == WhenFull::DeleteOldest
            && (rules.when_full, rules.max_bytes) != (admin.when_full, admin.max_bytes);
        self.keep_s > 0 && (is_keep_foreign || is_size_foreign)
    }

    /// Whether an admin has allowed the bucket to lose its oldest values, and so its oldest entries, for disk space.
    pub fn is_evicted_by_age(&self, rules: BucketRules) -> bool {
        [rules, self.admin_rules.unwrap_or(rules)]
            .iter()
            .all(|rules| rules.when_full == WhenFull::DeleteOldest)
    }

    /// The age beyond which an admin wants no value kept. `rules`: the bucket's, unless it is gone.
    pub fn age_max_s(&self, rules: Option<BucketRules>) -> Option<u64> {
        let admin_s = self.admin_rules.or(rules)?.keep_s?;
        // A trash does not delete sooner than its bucket.
        rules.is_none_or(|rules| rules.keep_s.is_some_and(|keep_s| keep_s <= admin_s)).then_some(admin_s)
    }

    /// Whether an admin's rules have deleted a value that arrived after this entry's.
    pub fn has_evicted_past(&self, entry: &TrashEntry) -> bool {
        entry.arrival() <= self.evicted_through
    }

    /// Whether the entry's time is over. `elapsed_s`: how long ago an expiry time was, at least.
    pub fn is_expired(
        &self,
        entry: &TrashEntry,
        rules: Option<BucketRules>,
        elapsed_s: impl Fn(i64) -> i64,
    ) -> bool {
        let has_passed =
            |since, span_s| u64::try_from(elapsed_s(since)).is_ok_and(|elapsed_s| elapsed_s >= span_s);
        self.keep_s == 0
            || has_passed(entry.trashed_at(), self.keep_s)
            || entry.written_at().zip(self.age_max_s(rules)).is_some_and(|(at, max_s)| has_passed(at, max_s))
    }

    /// A request carries all rules, so an admin adopts only those that it changes.
    pub(super) fn update_admin_rules(&mut self, old: BucketRules, new: BucketRules, is_admin: bool) {
        let mut admin = self.admin_rules.unwrap_or(old);
        if is_admin && new.keep_s != old.keep_s {
            admin.keep_s = new.keep_s;
        }
        if is_admin && (new.max_bytes, new.when_full) != (old.max_bytes, old.when_full) {
            admin.max_bytes = new.max_bytes;
            admin.when_full = new.when_full;
        }
        self.admin_rules = (admin != new).then_some(admin);
    }

    /// For when its bucket, which has these rules, is deleted.
    pub(super) fn record_bucket_deletion(&mut self, rules: BucketRules) {
        self.last_rules = Some(rules);
        self.admin_rules =
            Some(BucketRules { keep_s: self.age_max_s(Some(rules)), ..BucketRules::default() });
    }
}
