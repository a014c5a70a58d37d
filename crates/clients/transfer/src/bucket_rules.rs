//! Reads the retention rules of buckets, and predicts how much a bucket loses at once when they change.
//!
//! The cluster decides by itself what it deletes, and when. This predicts it, as exactly as the dates of the
//! objects allow.

use client::{Client, Error, Kind};
use proto::v1::{self, BucketRules, WhenFull};
use rules::cli_values::Retention;

/// The lowest rank of an object that eviction has skipped.
const SKIPPED_RANK: u64 = 1 << 63;

/// The attributes of an object that retention rules depend on.
#[derive(Clone, Copy, Debug)]
struct AgedObject {
    /// See [`eviction_rank`].
    rank: u64,
    bytes: u64,
    /// Milliseconds since the last write; `None` if that is not certain.
    age_ms: Option<u64>,
}

/// The number and total size of the objects that new rules would delete at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RuleChangeLoss {
    pub objects: u64,
    pub bytes: u64,
    /// How many of `objects` are counted only because their age is not certain.
    pub uncertain: u64,
}

/// Returns the buckets that this user may see. A cluster that rejects the call counts as having none.
pub async fn buckets(client: &Client) -> Result<Vec<v1::Bucket>, Error> {
    match client.list_buckets().await {
        Err(error) if error.kind == Kind::Rejected => Ok(Vec::new()),
        result => result,
    }
}

/// Whether the rules can delete anything.
pub fn can_delete(rules: &BucketRules) -> bool {
    rules.keep_s > 0 || rules.max_bytes > 0 && rules.when_full() == WhenFull::DeleteOldest
}

/// Converts rules from their wire form.
pub fn retention_of(rules: BucketRules) -> Retention {
    Retention {
        keep_s: rules.keep_s,
        max_bytes: rules.max_bytes,
        deletes_oldest: rules.when_full() == WhenFull::DeleteOldest,
    }
}

/// Whether the bucket deletes its oldest objects when it is full, instead of refusing new ones.
pub fn deletes_oldest(bucket: &v1::Bucket) -> bool {
    bucket.rules.is_some_and(|rules| rules.when_full() == WhenFull::DeleteOldest)
}

/// Returns the place of the object with this revision in the order of eviction. One that eviction has passed is
/// within its camera's share, and comes after all others.
pub(crate) fn eviction_rank(bucket: &v1::Bucket, revision: u64) -> u64 {
    if revision <= bucket.evicted_through { revision | SKIPPED_RANK } else { revision }
}

/// Computes the loss when `rules` replace `old`. An object of uncertain age counts as too old if the new
/// rules keep objects for a shorter time: without a synchronized clock, nothing proves that it is young.
fn loss(mut objects: Vec<AgedObject>, old: &BucketRules, rules: &BucketRules) -> RuleChangeLoss {
    let is_shorter = rules.keep_s > 0 && (old.keep_s == 0 || rules.keep_s < old.keep_s);
    let is_old = |object: &AgedObject| match object.age_ms {
        Some(age_ms) => rules.keep_s > 0 && age_ms > rules.keep_s.saturating_mul(1_000),
        None => is_shorter,
    };
    // A share protects no object from its age.
    objects.sort_unstable_by_key(
        |object| if is_old(object) { object.rank & !SKIPPED_RANK } else { object.rank },
    );

    let mut remaining_bytes: u64 = objects.iter().map(|object| object.bytes).sum();
    let deletes_oldest = rules.when_full() == WhenFull::DeleteOldest && rules.max_bytes > 0;

    let mut loss = RuleChangeLoss::default();
    for object in objects {
        let is_over_limit = deletes_oldest && remaining_bytes > rules.max_bytes;
        if is_old(&object) || is_over_limit {
            remaining_bytes -= object.bytes;
            loss.objects += 1;
            loss.bytes += object.bytes;
            loss.uncertain += u64::from(object.age_ms.is_none() && !is_over_limit);
        }
    }
    loss
}

/// Predicts how much the bucket `name` would lose at once under `rules`. `buckets` is the current list of all
/// buckets.
pub async fn loss_by(
    client: &Client,
    buckets: &[v1::Bucket],
    name: &str,
    rules: &BucketRules,
) -> Result<RuleChangeLoss, Error> {
    if !can_delete(rules) {
        return Ok(RuleChangeLoss::default());
    }
    Ok(loss(list_objects(client, buckets, name).await?, &rules_of(buckets, name), rules))
}

/// Returns the rules of the bucket `name`. For an unknown bucket, returns the default, which deletes nothing.
pub fn rules_of(buckets: &[v1::Bucket], name: &str) -> BucketRules {
    buckets.iter().find(|bucket| bucket.name == name).and_then(|bucket| bucket.rules).unwrap_or_default()
}

/// Lists the objects of a bucket with their ages. An object without a certain time counts from when the
/// cluster began to keep such times: the creation of its first bucket, or now if it has no bucket yet.
async fn list_objects(client: &Client, buckets: &[v1::Bucket], name: &str) -> Result<Vec<AgedObject>, Error> {
    let creation_times = buckets.iter().filter_map(|bucket| bucket.created).filter(|time| time.certain);
    let first_date = creation_times.map(|time| time.ms).min();
    let bucket = buckets.iter().find(|bucket| bucket.name == name).cloned().unwrap_or_default();

    let mut listing = client.list(format!("{name}/").as_bytes(), b"", None);
    let mut objects = Vec::new();
    while let Some(page) = listing.next_page().await? {
        let now = listing.now().and_then(|now| now.certain_ms());
        let first_date = if buckets.is_empty() { now } else { first_date };
        objects.extend(page.iter().map(|item| {
            let written = item.written.and_then(|written| written.certain_ms()).or(first_date);
            let age_ms = now.zip(written).map(|(now, written)| now.saturating_sub(written));
            AgedObject {
                rank: eviction_rank(&bucket, item.meta.modify_revision),
                bytes: item.meta.size,
                age_ms,
            }
        }));
    }
    Ok(objects)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(keep_s: u64, max_bytes: u64, when_full: WhenFull) -> BucketRules {
        BucketRules { keep_s, max_bytes, when_full: when_full.into() }
    }

    #[test]
    fn what_is_too_old_and_then_the_oldest_go() {
        let objects: Vec<AgedObject> = (0..10)
            .rev()
            .map(|number| AgedObject { rank: number, bytes: 100, age_ms: Some((10 - number) * 60_000) })
            .collect();
        let loss_with = |rules| {
            let loss = loss(objects.clone(), &BucketRules::default(), &rules);
            (loss.objects, loss.bytes)
        };

        assert_eq!(loss_with(rules(0, 0, WhenFull::DeleteOldest)), (0, 0));
        assert_eq!(loss_with(rules(300, 0, WhenFull::Refuse)), (5, 500));
        assert_eq!(loss_with(rules(0, 250, WhenFull::Refuse)), (0, 0), "a full bucket refuses what is new");
        assert_eq!(loss_with(rules(0, 250, WhenFull::DeleteOldest)), (8, 800));
        assert_eq!(loss_with(rules(300, 250, WhenFull::DeleteOldest)), (8, 800));
        assert_eq!(loss_with(rules(300, 5_000, WhenFull::DeleteOldest)), (5, 500));
    }

    #[test]
    fn an_object_of_uncertain_age_may_go_when_objects_are_kept_for_a_shorter_time() {
        let objects = [None, Some(60_000), Some(0), None];
        let objects = (0..).zip(objects).map(|(rank, age_ms)| AgedObject { rank, bytes: 100, age_ms });
        let objects: Vec<AgedObject> = objects.collect();

        for (old_s, new_s, lost, uncertain) in
            [(0, 30, 3, 2), (60, 30, 3, 2), (30, 30, 1, 0), (0, 90, 2, 2), (30, 90, 0, 0), (30, 0, 0, 0)]
        {
            let [old, new] = [old_s, new_s].map(|keep_s| rules(keep_s, 0, WhenFull::Refuse));
            let loss = loss(objects.clone(), &old, &new);
            assert_eq!((loss.objects, loss.uncertain), (lost, uncertain), "from {old_s} s to {new_s} s");
        }

        let small = rules(30, 200, WhenFull::DeleteOldest);
        let small_loss = loss(objects, &BucketRules::default(), &small);
        assert_eq!((small_loss.objects, small_loss.uncertain), (3, 1), "the first goes for the size anyway");
    }

    #[test]
    fn objects_that_eviction_has_skipped_go_last_but_expire_first() {
        let bucket = v1::Bucket { evicted_through: 5, ..v1::Bucket::default() };
        let object = |(revision, bytes, age_ms)| AgedObject {
            rank: eviction_rank(&bucket, revision),
            bytes,
            age_ms: Some(age_ms),
        };
        let objects = [(1, 10, 90_000), (6, 100, 2_000), (7, 100, 1_000)].map(object).to_vec();
        let lost_bytes = |rules| loss(objects.clone(), &BucketRules::default(), &rules).bytes;

        assert_eq!(lost_bytes(rules(0, 200, WhenFull::DeleteOldest)), 100);
        assert_eq!(lost_bytes(rules(60, 200, WhenFull::DeleteOldest)), 10);
    }

    #[test]
    fn a_limit_alone_deletes_nothing() {
        assert!(!can_delete(&rules(0, 5, WhenFull::Refuse)));
        assert!(
            can_delete(&rules(0, 5, WhenFull::DeleteOldest)) && can_delete(&rules(5, 0, WhenFull::Refuse))
        );
    }
}
