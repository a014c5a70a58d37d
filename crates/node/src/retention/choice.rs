//! Chooses what bucket rules delete next: values that are too old, exceed the bucket's size, or must be evicted
//! because the disks are nearly full. The entries of trashes take their turns as `trash` describes.
//!
//! The state lists the values of such buckets in write order, and deletion always starts at the head of a list.
//! Dates do not affect the order: a value with an earlier date than its predecessors was still written after
//! them.
//!
//! Invariants:
//! - no value is deleted before it has been kept as long as the rules say, whatever any clock said;
//! - nothing is deleted from a bucket while values that predate its rules are not on its list yet: they are older;
//! - only buckets whose rules allow it are evicted from for disk space, oldest values first across all of them;
//! - a value whose bytes another bucket or a trash keeps frees no space, so it does not count as freed;
//! - the newest value of a bucket is deleted only for its age;
//! - a list is read only when something on it may be due for deletion.

use std::collections::BTreeMap;

use raft::Index;
use replica::{
    Error,
    state::{self, Aged, Bucket, BucketChange, BucketRules, Trash, WhenFull},
};
use storage::StateStore;

use super::{
    planted::{Bug, is_planted},
    space::Quota,
    trash::{self, Quiet, first_blob},
};
use crate::shared::expiry_clock::Clock;

/// Values that one entry deletes. All members apply it in one step, and requests wait meanwhile.
const RETIRED_MAX: usize = 250;
/// When disks are full, up to this many buckets have a full page of their list read; with more buckets, the pages
/// are shorter.
const PAGES_MAX: usize = 4;
/// How many keys of a blob are looked at to find one in another bucket.
const SHARING_KEYS_MAX: usize = 16;

/// The next change that the leader should make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    pub change: BucketChange,
    pub values: usize,
    pub bytes: u64,
    /// Evicted besides `bytes`, and still kept by other buckets.
    pub shared_bytes: u64,
}

/// What is known of the lists, so that they need not be read again.
#[derive(Debug, Default)]
pub struct Lists {
    buckets: BTreeMap<String, Known>,
    trashes: Quiet,
}

#[derive(Debug)]
struct Known {
    rules: BucketRules,
    restores: u64,
    /// No value up to this revision is on the list any more.
    gone: Index,
    /// Before this time, nothing on the list is too old.
    quiet_until: i64,
}

impl Lists {
    /// `quota`: what to evict for disk space.
    pub fn next(
        &mut self,
        state: &dyn StateStore,
        buckets: &[Bucket],
        trashes: &[Trash],
        clock: &Clock,
        quota: Quota,
    ) -> Result<Option<Choice>, Error> {
        let listed = || buckets.iter().filter(|bucket| !bucket.is_being_listed && holds_values(bucket));
        self.buckets.retain(|name, _| listed().any(|bucket| bucket.name == *name));
        if let Some(choice) = self.trashes.next_due(state, trashes, buckets, clock)? {
            return Ok(Some(choice));
        }
        for bucket in listed() {
            if let Some(choice) = self.by_rules(state, bucket, clock)? {
                return Ok(Some(choice));
            }
        }
        if quota.wanted_bytes > 0
            && let Some(choice) = self.for_space(state, listed(), quota)?
        {
            return Ok(Some(choice));
        }
        let unlisted = buckets.iter().find(|bucket| bucket.is_being_listed);
        if let Some(bucket) = unlisted {
            let change = BucketChange::ListOlder { name: bucket.name.clone() };
            return Ok(Some(Choice { change, values: 0, bytes: 0, shared_bytes: 0 }));
        }
        match quota.wanted_bytes {
            0 => Ok(None),
            wanted_bytes => trash::before_their_time(state, trashes, buckets, wanted_bytes),
        }
    }

    fn by_rules(
        &mut self,
        state: &dyn StateStore,
        bucket: &Bucket,
        clock: &Clock,
    ) -> Result<Option<Choice>, Error> {
        let (excess, keep_s) = (excess(bucket), bucket.rules.keep_s);
        let known = self.known(bucket);
        if excess == 0 && (keep_s.is_none() || clock.now() < known.quiet_until) {
            return Ok(None);
        }
        let page = known.oldest(state, &bucket.name, RETIRED_MAX)?;
        let is_too_old = |value: &Aged| {
            let age_s = clock.now().saturating_sub(clock.written_by(value.at));
            keep_s.is_some_and(|keep_s| u64::try_from(age_s).is_ok_and(|age_s| age_s >= keep_s))
        };
        let newest = newest(bucket, &page);
        let choice = take(bucket, &page, |value, bytes| {
            bytes < excess && value.revision < newest || is_too_old(value)
        });
        if choice.is_none() {
            // Nothing changes before the clock advances.
            let next = clock.now().saturating_add(1);
            let due = page.first().map(|oldest| oldest.at.saturating_add_unsigned(keep_s.unwrap_or(0)));
            known.quiet_until = due.map_or(next, |due| due.max(next));
        }
        Ok(choice
            .map(|choice| Choice { bytes: if fills_trash(bucket) { 0 } else { choice.bytes }, ..choice }))
    }

    fn for_space<'a>(
        &mut self,
        state: &dyn StateStore,
        listed: impl Iterator<Item = &'a Bucket>,
        quota: Quota,
    ) -> Result<Option<Choice>, Error> {
        let giving: Vec<&Bucket> = listed.filter(|bucket| gives_way(bucket)).collect();
        let most = (PAGES_MAX * RETIRED_MAX / giving.len().max(1)).clamp(1, RETIRED_MAX);
        let mut pages = Vec::with_capacity(giving.len());
        for bucket in giving.iter().copied() {
            pages.push((bucket, self.known(bucket).oldest(state, &bucket.name, most)?));
        }
        let oldest = pages.iter().filter_map(|(_, page)| page.first()).map(|first| first.revision).min();
        if let Some(choice) =
            trash::older_than(state, giving.iter().copied(), oldest.unwrap_or(0), quota.wanted_bytes)?
        {
            return Ok(Some(choice));
        }
        // Beyond a full page, its bucket may have values older than those of the others.
        let is_full = |page: &&[Aged]| page.len() >= most;
        let ends = pages.iter().map(|(_, page)| &page[..]).filter(is_full).filter_map(<[Aged]>::last);
        let end = ends.map(|last| last.revision).min().unwrap_or(Index::MAX);
        for (bucket, page) in &mut pages {
            let newest = newest(bucket, page);
            page.retain(|value| value.revision < newest);
        }
        let mut oldest: Vec<&Aged> = pages.iter().flat_map(|(_, page)| page).collect();
        oldest.sort_by_key(|value| value.revision);
        let (mut last, mut bytes, mut shared) = (0, 0_u64, Vec::new());
        for together in oldest.chunk_by(|one, next| one.revision == next.revision) {
            if bytes >= quota.wanted_bytes || together[0].revision > end {
                break;
            }
            // A transaction writes only small values, which share nothing.
            if is_shared(state, &together[0].key, &giving)? {
                shared.push(together[0]);
            } else {
                let size: u64 = together.iter().map(|value| value.size).sum();
                if bytes.saturating_add(size) > quota.max_bytes && (last > 0 || size <= quota.blocking_bytes)
                {
                    break;
                }
                bytes = bytes.saturating_add(size);
            }
            last = together[0].revision;
        }
        Ok(pages.iter().find_map(|(bucket, page)| {
            let choice = take(bucket, page, |value, _| value.revision <= last)?;
            let shared = shared.iter().filter(|value| is_in(bucket, &value.key));
            let shared_bytes = shared.map(|value| value.size).sum();
            let bytes = if fills_trash(bucket) { 0 } else { choice.bytes - shared_bytes };
            Some(Choice { bytes, shared_bytes, ..choice })
        }))
    }

    fn known(&mut self, bucket: &Bucket) -> &mut Known {
        let restores = bucket.trash.as_ref().map_or(0, |trash| trash.restores);
        let new = || Known { rules: bucket.rules, restores, gone: 0, quiet_until: i64::MIN };
        let known = self.buckets.entry(bucket.name.clone()).or_insert_with(new);
        if known.restores != restores {
            *known = new();
        }
        if known.rules != bucket.rules {
            (known.rules, known.quiet_until) = (bucket.rules, i64::MIN);
        }
        known
    }
}

impl Known {
    /// The first values on the list. The scan starts after those already deleted, because a database is slow to
    /// skip many tombstones.
    fn oldest(&mut self, state: &dyn StateStore, bucket: &str, most: usize) -> Result<Vec<Aged>, Error> {
        let page = state::aged(state, bucket, self.gone, most)?;
        if let Some(first) = page.first() {
            self.gone = first.revision - 1;
        }
        Ok(page)
    }
}

/// Whether a key outside of these buckets is a copy of this one, and so keeps its bytes on the disks.
fn is_shared(state: &dyn StateStore, key: &[u8], giving: &[&Bucket]) -> Result<bool, Error> {
    let hash = state::head(state, key)?.map(|head| first_blob(state, &head.value)).transpose()?.flatten();
    let Some(hash) = hash else { return Ok(false) };
    let keys = state::keys_of_blob(state, &hash, SHARING_KEYS_MAX)?;
    Ok(keys.iter().any(|key| !giving.iter().any(|bucket| is_in(bucket, key))))
}

/// Whether what the bucket's rules delete goes to its trash.
fn fills_trash(bucket: &Bucket) -> bool {
    bucket.trash.as_ref().is_some_and(|trash| trash.takes_retired(bucket.rules))
}

fn is_in(bucket: &Bucket, key: &[u8]) -> bool {
    state::bucket_of(key) == Some(bucket.name.as_bytes())
}

/// The revision of the bucket's newest value if the first page of its list has it, and otherwise a later one.
fn newest(bucket: &Bucket, page: &[Aged]) -> Index {
    let is_all = bucket.usage.is_none_or(|usage| usage.values <= page.len() as u64);
    page.last().filter(|_| is_all && !is_planted(Bug::NewestGoes)).map_or(Index::MAX, |last| last.revision)
}

/// The buckets that can currently evict values for disk space.
pub fn giving(buckets: &[Bucket]) -> impl Iterator<Item = &Bucket> {
    buckets.iter().filter(|bucket| gives_way(bucket) && !bucket.is_being_listed)
}

pub fn held_by_giving(buckets: &[Bucket]) -> u64 {
    giving(buckets).filter_map(|bucket| bucket.usage).map(|usage| usage.bytes).sum()
}

/// All bytes ever written to these buckets, less those that users deleted.
pub fn taken_in<'a>(buckets: impl Iterator<Item = &'a Bucket>) -> u64 {
    buckets
        .filter_map(|bucket| bucket.usage)
        .map(|usage| usage.bytes.saturating_add(usage.retired_bytes))
        .sum()
}

/// Whether a bucket evicts its oldest values when the disks are nearly full.
pub fn gives_way(bucket: &Bucket) -> bool {
    bucket.rules.when_full == WhenFull::DeleteOldest
}

pub fn holds_values(bucket: &Bucket) -> bool {
    bucket.usage.is_some_and(|usage| usage.values > 0)
}

/// Bytes to delete to bring the bucket back within its size.
fn excess(bucket: &Bucket) -> u64 {
    let (Some(usage), Some(max)) = (bucket.usage, bucket.rules.deletes_above()) else { return 0 };
    if usage.bytes > max { usage.bytes - (max - rules::eviction_slack_bytes(max)) } else { 0 }
}

/// The first values of the list, while `goes` returns true for the next value and the bytes before it.
fn take(bucket: &Bucket, page: &[Aged], goes: impl Fn(&Aged, u64) -> bool) -> Option<Choice> {
    let (mut revisions, mut values, mut bytes) = (Vec::new(), 0, 0_u64);
    for value in page {
        if !goes(value, bytes) {
            break;
        }
        // The values of a transaction share one revision, and are deleted together.
        if revisions.last() != Some(&value.revision) {
            revisions.push(value.revision);
        }
        values += 1;
        bytes = bytes.saturating_add(value.size);
    }
    let change = BucketChange::Retire { name: bucket.name.clone(), revisions };
    (values > 0).then_some(Choice { change, values, bytes, shared_bytes: 0 })
}
