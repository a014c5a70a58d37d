//! A trash for each bucket (feature level 8): a value that users delete or replace stays there for a time, as
//! an *entry*. To *purge* an entry is to delete it for good.
//!
//! - this module: a trash's settings, and when an entry is due. `buckets` applies the changes of the
//!   settings;
//! - `entries`: how entries are stored and read;
//! - `formats`: the stored structs;
//! - `apply`: how entries enter and come back;
//! - `purge`: how they leave.
//!
//! Invariants:
//! - while a trash is on, every deleted or replaced value of its bucket gets an entry, unless its time to
//!   live is over or an admin's rules delete it;
//! - an entry takes over the value's bytes: its part list, its separate value, and its own blob reference;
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
    TrashEntry, TrashList, TrashPosition, Whereabouts, live_copy, moved_copy, newest_entry_with_blob,
    newest_trash_ids, next_trash_entry, trash_entries, trash_entry, trash_ids_after, trashed_record,
    whereabouts,
};
pub(super) use entries::{entry_after, entry_of, first_id_at};
pub use formats::Departure;
pub use purge::is_short_lived;

use super::{BUCKETS_MAX, BucketRules, WhenFull, layout, table::VersionedTable};
use crate::{Error, WallTime};

/// How many trashes a cluster can have, including those of deleted buckets. At the limit, an empty trash of a
/// deleted bucket is dropped to make room.
pub const TRASHES_MAX: usize = 2 * BUCKETS_MAX;

const TRASHES: VersionedTable<str, Trash> = VersionedTable::versioned(layout::TRASHES, "trash");

/// The settings and totals of one bucket's trash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trash {
    /// The name of the bucket.
    pub name: String,
    /// How long entries are kept; 0 if the trash is off but still has entries.
    pub keep_s: u64,
    /// The bucket's rules as admins have set them; `None` if the bucket exists and has exactly these rules.
    pub(super) admin_rules: Option<BucketRules>,
    /// The latest arrival, as a revision, among the values that an admin's rules have deleted.
    pub(super) evicted_through: Index,
    pub entries: u64,
    /// The number of entries that were neither moved nor restored.
    pub files: u64,
    /// The sum of [`TrashEntry::own_bytes`].
    pub bytes: u64,
    /// Counts the restores, each of which may put a value before the oldest one of the bucket.
    pub restores: u64,
    /// The files that were purged early for lack of space. Reset when an admin empties or sets the trash.
    pub purged: Option<PurgedFiles>,
    /// The files that an admin's `delete-oldest` has evicted early, which raises no alert. Reset when an
    /// admin empties the trash. The count also starts again after a pause of `keep_s`.
    pub evicted: Option<PurgedFiles>,
    /// The rules that its bucket had when it was last deleted.
    pub last_rules: Option<BucketRules>,
}

/// How many files were purged before their time to make space, and when that last happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PurgedFiles {
    pub last: WallTime,
    pub files: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PurgeCause {
    /// An admin asked for the purge.
    Asked,
    /// The entries have expired, or an admin's rules have evicted past them. Apply checks that again, because
    /// the settings may have changed since the leader read them.
    Due,
    /// The disks are nearly full.
    Space,
    /// As `Space`, for short-lived versions, whose loss raises no alert. Apply checks [`is_short_lived`].
    ShortLived,
}

pub fn trash(store: &dyn StateStore, name: &str) -> Result<Option<Trash>, Error> {
    TRASHES.get(store, name)
}

/// Returns all trashes, in the order of their names.
pub fn trashes(store: &dyn StateStore) -> Result<Vec<Trash>, Error> {
    TRASHES.list(store, TRASHES_MAX)
}

impl Trash {
    /// Returns whether the trash keeps the values that the bucket's `rules` delete. It does if it is on, and
    /// somebody other than an admin has set a rule that deletes.
    pub fn takes_retired(&self, rules: BucketRules) -> bool {
        let admin = self.admin_rules.unwrap_or(rules);
        let is_keep_foreign = rules.keep_s.is_some() && rules.keep_s != admin.keep_s;
        let is_size_foreign = rules.when_full == WhenFull::DeleteOldest
            && (rules.when_full, rules.max_bytes) != (admin.when_full, admin.max_bytes);
        self.keep_s > 0 && (is_keep_foreign || is_size_foreign)
    }

    /// Returns whether an admin has allowed the bucket to lose its oldest values, and so its oldest entries,
    /// for disk space.
    pub fn is_evicted_by_age(&self, rules: BucketRules) -> bool {
        [rules, self.admin_rules.unwrap_or(rules)]
            .iter()
            .all(|rules| rules.when_full == WhenFull::DeleteOldest)
    }

    /// Returns the age beyond which an admin wants no value kept, if such a limit applies. `rules` are the
    /// bucket's, or `None` if the bucket was deleted.
    pub fn age_max_s(&self, rules: Option<BucketRules>) -> Option<u64> {
        let admin_s = self.admin_rules.or(rules)?.keep_s?;
        // A trash does not delete sooner than its bucket.
        rules.is_none_or(|rules| rules.keep_s.is_some_and(|keep_s| keep_s <= admin_s)).then_some(admin_s)
    }

    /// Whether an admin's rules have deleted a value that arrived after this entry's.
    pub fn has_evicted_past(&self, entry: &TrashEntry) -> bool {
        entry.arrival() <= self.evicted_through
    }

    /// Returns whether the entry has been in the trash for `keep_s`, or its value has reached `age_max_s`.
    /// `elapsed_s` gives a lower bound of the seconds since a time on the expiry clock.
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

    /// Updates `admin_rules` when the bucket's rules change from `old` to `new`. A request carries all rules,
    /// so only those that an admin changes count as set by an admin.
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

    /// Remembers the rules of a bucket that is being deleted. Only an admin's age limit still applies
    /// afterwards.
    pub(super) fn record_bucket_deletion(&mut self, rules: BucketRules) {
        self.last_rules = Some(rules);
        self.admin_rules =
            Some(BucketRules { keep_s: self.age_max_s(Some(rules)), ..BucketRules::default() });
    }
}
