//! A value that a client deletes or replaces in the bucket stays in its trash, and can be restored until it
//! is purged. The expected entries are a plain table, implemented independently of the state machine.
//!
//! A value's *arrival* is its first write, by which the bucket's rules measure its age. Of these rules, only
//! those that an admin has set can bypass the trash.

use std::collections::BTreeMap;

use raft::NodeId;
use replica::{
    Origin,
    state::{BucketRules, DeleteReason, ObjectOutcome, PurgeCause, Record, TrashEntry, WhenFull},
};

use super::{Property, Verdict};

/// The number of trash ids for each log entry. The ids of an entry's values begin at its index times this.
const IDS_PER_INDEX: u64 = 1 << 16;
const HOUR_MS: u64 = 3_600_000;

#[derive(Debug, Default)]
pub struct Trash {
    /// The trash's settings; `None` while it is off and empty.
    settings: Option<Settings>,
    /// All values that ever entered the trash, by id, including the purged ones.
    entries: BTreeMap<u64, TrashedValue>,
    /// The bucket's current rules.
    rules: BucketRules,
    /// The index of the bucket's first rules, if it has had any. Older values count as written then.
    rules_since: Option<u64>,
    /// The expiry time from each index on.
    times: BTreeMap<u64, u64>,
}

#[derive(Debug)]
struct Settings {
    /// How long the trash keeps a value; 0 if it is off.
    keep_s: u64,
    /// The bucket's rules when the trash was switched on, with only the changes that admins have made since.
    admin_rules: BucketRules,
    /// The newest arrival among the values that an admin's rules have deleted.
    evicted_through: u64,
}

#[derive(Clone, Debug)]
pub struct TrashedValue {
    pub key: Vec<u8>,
    pub record: Record,
    pub origin: Origin,
    /// The revision and the ordinal of the value's first write.
    pub arrival: (u64, u16),
    /// Whether the value was moved or restored already, so that no further restore inherits its arrival.
    pub has_successor: bool,
    /// The index of the entry that purged the value; `None` while it is in the trash.
    pub purged: Option<u64>,
}

impl Trash {
    pub fn is_on(&self) -> bool {
        self.settings.as_ref().is_some_and(|settings| settings.keep_s > 0)
    }

    /// The value with this id, unless it was purged.
    pub fn get(&self, id: u64) -> Option<&TrashedValue> {
        self.entries.get(&id).filter(|entry| entry.purged.is_none())
    }

    /// The entries, by id, when `index` was the last applied index.
    pub fn at(&self, index: u64) -> impl Iterator<Item = (&u64, &TrashedValue)> {
        let entered = self.entries.iter().take_while(move |(id, _)| **id / IDS_PER_INDEX <= index);
        entered.filter(move |(_, entry)| entry.purged.is_none_or(|purged| purged > index))
    }

    /// Compares a member's entries, sorted by id, and their records with the expected ones.
    pub fn check(&self, node: NodeId, index: u64, actual: &[(TrashEntry, Record)]) -> Verdict {
        let expected = self
            .at(index)
            .map(|(id, entry)| (*id, &entry.key, &entry.origin.actor, entry.origin.at, &entry.record));
        let same = actual
            .iter()
            .map(|(entry, record)| (entry.id, &entry.key, &entry.by, entry.at, record))
            .eq(expected);

        Property::Trash.holds(same, || {
            let actual: Vec<u64> = actual.iter().map(|(entry, _)| entry.id).collect();
            let expected: Vec<&u64> = self.at(index).map(|(id, _)| id).collect();
            format!("at {index}, the entries {actual:x?} in the trash of {node:?} differ from {expected:x?}")
        })
    }

    /// Sets how long the trash keeps values; 0 switches it off. A shorter time needs `may_shorten`.
    pub(super) fn set(&mut self, keep_s: u64, may_shorten: bool) -> ObjectOutcome {
        let settings =
            self.settings.get_or_insert(Settings { keep_s: 0, admin_rules: self.rules, evicted_through: 0 });
        let changes = keep_s > settings.keep_s || may_shorten && keep_s < settings.keep_s;
        if changes {
            settings.keep_s = keep_s;
        }
        self.forget_if_unused();
        if changes { ObjectOutcome::Changed } else { ObjectOutcome::Unchanged }
    }

    pub(super) fn record_time(&mut self, index: u64, time: u64) {
        self.times.insert(index, time);
    }

    /// Records the bucket's new rules. If an admin set them, the age rule and the size rule each become the
    /// admin's, but only if that rule changed.
    pub(super) fn record_rules(&mut self, index: u64, new: BucketRules, is_admin: bool) {
        let old = std::mem::replace(&mut self.rules, new);
        if old != new {
            self.rules_since.get_or_insert(index);
        }

        if !is_admin {
            return;
        }
        let Some(Settings { admin_rules, .. }) = &mut self.settings else { return };
        if old.keep_s != new.keep_s {
            admin_rules.keep_s = new.keep_s;
        }
        if size_rule(old) != size_rule(new) {
            *admin_rules = BucketRules { keep_s: admin_rules.keep_s, ..new };
        }
    }

    /// Offers a deleted or replaced value to the trash. Returns true if the trash keeps it.
    pub(super) fn offer(&mut self, index: u64, entry: TrashedValue, why: DeleteReason) -> bool {
        let rules = self.rules;
        let is_too_old = self.is_older(&entry, self.rules.keep_s);
        let Some(settings) = &mut self.settings else { return false };

        // A value that an admin's rules delete bypasses the trash.
        let admin = settings.admin_rules;
        let evicts = rules.when_full == WhenFull::DeleteOldest;
        let are_admin_rules = (rules.keep_s.is_none() || rules.keep_s == admin.keep_s)
            && (!evicts || size_rule(rules) == size_rule(admin));
        if why == DeleteReason::Rule && (are_admin_rules || settings.keep_s == 0) && (evicts || is_too_old) {
            settings.evicted_through = settings.evicted_through.max(entry.arrival.0);
            return false;
        }

        let keeps_value = why != DeleteReason::Expired && settings.keep_s > 0;
        if keeps_value {
            let first = index * IDS_PER_INDEX;
            let id = first + self.entries.range(first..).count() as u64;
            self.entries.insert(id, entry);
        }
        keeps_value
    }

    /// Marks the first value that entered the trash at `index`, if any, as the source of a move.
    pub(super) fn record_move(&mut self, index: u64) {
        self.entries.entry(index * IDS_PER_INDEX).and_modify(|entry| entry.has_successor = true);
    }

    /// Marks a value as restored; it stays in the trash. Returns the arrival that the new value inherits, or
    /// `None` if the value already has a successor or the rules have evicted that far.
    pub(super) fn restore(&mut self, id: u64) -> Option<(u64, u16)> {
        let entry = self.entries.get_mut(&id)?;
        let settings = self.settings.as_ref()?;
        let had_successor = std::mem::replace(&mut entry.has_successor, true);
        (!had_successor && entry.arrival.0 > settings.evicted_through).then_some(entry.arrival)
    }

    /// Purges those of `ids` that `cause` allows, and returns their records.
    pub(super) fn purge(&mut self, index: u64, ids: &[u64], cause: PurgeCause) -> Vec<Record> {
        let mut purged_records = Vec::new();
        for id in ids {
            let may_purge = self.get(*id).is_some_and(|entry| match cause {
                PurgeCause::Asked | PurgeCause::Space => true,
                PurgeCause::Due => self.is_due(*id, entry),
                PurgeCause::ShortLived => self.is_short_lived(*id, entry),
            });
            if may_purge && let Some(entry) = self.entries.get_mut(id) {
                entry.purged = Some(index);
                purged_records.push(entry.record.clone());
            }
        }

        self.forget_if_unused();
        purged_records
    }

    /// Whether the value's time in the trash is over, or an admin's rules would have deleted it by now.
    fn is_due(&self, id: u64, entry: &TrashedValue) -> bool {
        let settings = self.settings.as_ref().expect("it has an entry");
        let admin_s = settings.admin_rules.keep_s;
        let age_max_s = admin_s.filter(|admin_s| self.rules.keep_s.is_some_and(|keep_s| keep_s <= *admin_s));
        self.elapsed_s(id / IDS_PER_INDEX) >= settings.keep_s
            || entry.arrival.0 <= settings.evicted_through
            || self.is_older(entry, age_max_s)
    }

    /// Whether the value was deleted or replaced within an hour of its write, and is neither the oldest nor
    /// the newest version of its key in the trash.
    fn is_short_lived(&self, id: u64, entry: &TrashedValue) -> bool {
        let versions: Vec<u64> =
            self.at(u64::MAX).filter(|(_, other)| other.key == entry.key).map(|(id, _)| *id).collect();
        let is_between = versions.first() != Some(&id) && versions.last() != Some(&id);
        let written_ms = entry.record.metadata.as_ref().map_or(0, |metadata| metadata.written.ms);
        let replaced_ms = entry.origin.at.ms;
        is_between && written_ms > 0 && replaced_ms > 0 && replaced_ms.abs_diff(written_ms) < HOUR_MS
    }

    /// Whether the value arrived at least `age_s` seconds ago; false without an age limit.
    fn is_older(&self, entry: &TrashedValue, age_s: Option<u64>) -> bool {
        self.rules_since
            .zip(age_s)
            .is_some_and(|(rules_since, age_s)| self.elapsed_s(entry.arrival.0.max(rules_since)) >= age_s)
    }

    /// How far the expiry clock has advanced since the entry at `since_index`.
    fn elapsed_s(&self, since_index: u64) -> u64 {
        let time_at = |index| self.times.range(..=index).next_back().map_or(0, |(_, time)| *time);
        time_at(u64::MAX) - time_at(since_index)
    }

    /// Drops the settings of a trash that is off and empty.
    fn forget_if_unused(&mut self) {
        if !self.is_on() && self.at(u64::MAX).next().is_none() {
            self.settings = None;
        }
    }
}

fn size_rule(rules: BucketRules) -> (Option<u64>, WhenFull) {
    (rules.max_bytes, rules.when_full)
}
