//! Keeps old files from evicting newer ones, for clients that do not check this themselves.
//!
//! A bucket with `delete-oldest` deletes in the order of arrival. A tool that sends whatever the bucket lacks, as
//! `rclone copy` does, would bring back the evicted pictures, and they would push out today's. Our own client has
//! the finer rule of `transfer::eviction`.
//!
//! A file's *stated time* is the modification time among its headers. A time that is in doubt refuses nothing.
//!
//! A camera whose clock is behind states old times for new pictures, and must not be stopped. So a file also has to
//! be old by its sender's own clock. An access key that cannot list is never refused: it does not know what the
//! bucket lacks.

use node::{
    clock::now,
    data::media::{credible_mtime_ms, is_plausible, mtime_ns},
    space::retention::has_headroom_for,
};
use replica::{
    Key, Metadata, WallTime,
    state::{self, Bucket, Upload as Multipart, WhenFull},
};

use crate::{error::Result, handle::Handle, keys::bucket_of, principal::Access, view::View};

/// A file that a client is about to send.
struct NewFile {
    key: Key,
    /// `None` if the client has not announced the size.
    size: Option<u64>,
    stated_ms: i64,
    /// How far the sender's clock is behind this board's; 0 if that is unknown.
    sender_lag_ms: u64,
}

impl Handle {
    /// Returns whether a file with this metadata is older than the oldest file of its bucket, and could be stored
    /// only by evicting. Such an upload is to be refused before its body. `size` is `None` if it is unknown.
    /// `sender_lag_ms` is how far the sender's clock is known to be behind this board's.
    pub async fn would_evict_newer(
        &self,
        key: &Key,
        size: Option<u64>,
        metadata: &Metadata,
        sender_lag_ms: u64,
    ) -> Result<bool> {
        let are_disks_full = !has_headroom_for(self.node(), size.unwrap_or(0));
        self.judge_age(key, size, metadata, sender_lag_ms, are_disks_full).await
    }

    /// Like [`Handle::would_evict_newer`], for a multipart upload whose `size` is known at last. Its parts are on the
    /// disks already, so only the bucket's maximum size can still cost a file.
    pub async fn would_displace_newer(
        &self,
        upload: &Multipart,
        size: u64,
        sender_lag_ms: u64,
    ) -> Result<bool> {
        self.judge_age(&upload.key, Some(size), &upload.metadata, sender_lag_ms, false).await
    }

    async fn judge_age(
        &self,
        key: &Key,
        size: Option<u64>,
        metadata: &Metadata,
        sender_lag_ms: u64,
        are_disks_full: bool,
    ) -> Result<bool> {
        self.principal().check(Access::Add, key.as_bytes())?;
        let Some(stated_ms) = credible_mtime_ms(metadata) else { return Ok(false) };

        let file = NewFile { key: key.clone(), size, stated_ms, sender_lag_ms };
        self.view(move |view| file.would_evict_newer(view, are_disks_full, now())).await
    }
}

impl NewFile {
    // This reads files that the principal may not see. It reveals only that they are newer.
    fn would_evict_newer(&self, view: View<'_>, are_disks_full: bool, now: WallTime) -> Result<bool> {
        if !view.principal.may(Access::Read, self.key.as_bytes()) {
            return Ok(false);
        }
        let Some(bucket) = state::bucket(view.state, &bucket_of(self.key.as_bytes()))? else {
            return Ok(false);
        };
        // The oldest file is not known before the index is complete.
        if bucket.rules.when_full != WhenFull::DeleteOldest || bucket.is_being_indexed {
            return Ok(false);
        }
        if !are_disks_full && !self.fills(view, &bucket)? {
            return Ok(false);
        }

        // Files before the mark were skipped for their camera's share. They are evicted only if no others are left.
        let mut first_files = state::age_entries(view.state, &bucket.name, bucket.evicted_through, 1)?;
        if first_files.is_empty() {
            first_files = state::age_entries(view.state, &bucket.name, 0, 1)?;
        }
        let Some(oldest) = first_files.first() else { return Ok(false) };
        let Some(oldest) = state::head(view.state, &oldest.key)?.and_then(|head| head.metadata) else {
            return Ok(false);
        };

        // The oldest file's stated time may come from the sender's clock too, so only its arrival is compared with
        // the corrected time.
        let corrected_ms = self.stated_ms.saturating_add_unsigned(self.sender_lag_ms);
        let precedes_arrival = corrected_ms < oldest.written.ms.cast_signed();
        Ok(precedes_arrival && earliest_ms(&oldest, now).is_some_and(|ms| self.stated_ms < ms))
    }

    /// Whether this file takes the bucket to its maximum size. A file of unknown size counts as an average one.
    fn fills(&self, view: View<'_>, bucket: &Bucket) -> Result<bool> {
        let (Some(max_bytes), Some(usage)) = (bucket.rules.deletes_above(), bucket.usage) else {
            return Ok(false);
        };
        let size = self.size.unwrap_or(usage.bytes / usage.values.max(1));
        let replaced_bytes = state::head(view.state, self.key.as_bytes())?.map_or(0, |head| head.meta.size);
        let growth_bytes = size.saturating_sub(replaced_bytes);

        // Each eviction frees some slack. Old files would take that again and again.
        let full_bytes = max_bytes - rules::eviction_slack_bytes(max_bytes);
        Ok(growth_bytes > 0 && usage.bytes.saturating_add(growth_bytes) > full_bytes)
    }
}

/// Returns the earlier of a stored file's arrival and its stated time; `None` if either is in doubt or in the
/// future. Without a stated time the arrival counts alone, but only if it is from a synchronized clock.
fn earliest_ms(stored: &Metadata, now: WallTime) -> Option<i64> {
    let arrival_ms = i64::try_from(stored.written.ms).ok()?;
    let now_ms = i64::try_from(now.ms).ok()?;
    if !is_plausible(stored.written) || arrival_ms > now_ms {
        return None;
    }
    if mtime_ns(stored).is_none() {
        // Stated times are compared in whole seconds.
        return stored.written.is_certain.then_some(arrival_ms - arrival_ms % 1_000);
    }

    let stated_ms = credible_mtime_ms(stored)?;
    (stated_ms <= now_ms).then_some(stated_ms.min(arrival_ms - arrival_ms % 1_000))
}

#[cfg(test)]
mod tests {
    use node::data::media::with_mtime;
    use replica::{
        Condition, Operation, Value,
        state::{AccessRole, BucketChange, BucketRules},
    };

    use super::*;
    use crate::fixture::Fixture;

    const DAY_MS: i64 = 86_400_000;
    const NOW: WallTime = WallTime { ms: 1_800_000_000_000, is_certain: true };
    const FILE_BYTES: u64 = 1_000;

    fn days_ago(days: i64) -> i64 {
        NOW.ms.cast_signed() - days * DAY_MS
    }

    fn metadata(arrival_ms: i64, is_certain: bool, stated_ms: Option<i64>) -> Metadata {
        let written = WallTime { ms: arrival_ms.cast_unsigned(), is_certain };
        with_mtime(Metadata::written(written), stated_ms.map(|ms| ms * 1_000_000))
    }

    /// A bucket with room for two and a half files, seen by an access key with this role.
    fn bucket(role: AccessRole, when_full: WhenFull, files: &[Metadata]) -> Fixture {
        let rules = BucketRules { max_bytes: Some(FILE_BYTES * 5 / 2), when_full, keep_s: None };
        let set_rules = Operation::Bucket(BucketChange::SetRules { name: "cams".into(), rules, now: NOW });
        let index = Operation::Bucket(BucketChange::ListOlder { name: "cams".into() });
        let stores = files.iter().enumerate().map(|(number, metadata)| Operation::Store {
            key: Key::new(format!("cams/door/{number}").into_bytes()).unwrap(),
            value: Value::Inline(vec![0; FILE_BYTES as usize]),
            condition: Condition::Always,
            metadata: metadata.clone(),
            in_bucket: true,
        });
        Fixture::applying([set_rules, index].into_iter().chain(stores)).with_access_key(role, "cams/")
    }

    fn file(key: &str, size: Option<u64>, age_days: i64) -> NewFile {
        let key = Key::new(key.as_bytes().to_vec()).unwrap();
        NewFile { key, size, stated_ms: days_ago(age_days), sender_lag_ms: 0 }
    }

    #[test]
    fn an_old_file_is_refused_only_if_it_would_evict() {
        let stored = [10, 1].map(|days| metadata(days_ago(days), true, None));
        let refuses = |when_full, count: usize, file: NewFile, are_disks_full| {
            let bucket = bucket(AccessRole::Write, when_full, &stored[..count]);
            file.would_evict_newer(bucket.view(), are_disks_full, NOW).unwrap()
        };
        let old = |size| file("cams/garden/a", size, 11);
        let evicts = WhenFull::DeleteOldest;

        assert!(refuses(evicts, 2, old(Some(FILE_BYTES)), false));
        assert!(refuses(evicts, 2, old(None), false));
        assert!(refuses(evicts, 1, old(Some(FILE_BYTES)), true));

        assert!(!refuses(evicts, 2, file("cams/garden/a", Some(FILE_BYTES), 9), true), "the oldest is older");
        assert!(!refuses(evicts, 2, old(Some(FILE_BYTES / 4)), false), "it fits");
        assert!(!refuses(evicts, 1, old(None), false), "an average file fits");
        assert!(!refuses(evicts, 2, file("cams/door/1", Some(FILE_BYTES), 11), false), "it replaces a file");
        assert!(!refuses(evicts, 0, old(Some(FILE_BYTES)), true), "the bucket is empty");
        assert!(!refuses(WhenFull::Refuse, 2, old(Some(FILE_BYTES)), true));
    }

    #[test]
    fn a_file_that_eviction_has_skipped_lets_no_old_file_in() {
        let stored = [100, 10, 5].map(|days| metadata(days_ago(days), true, None));
        let bucket = bucket(AccessRole::Write, WhenFull::DeleteOldest, &stored);
        let refuses = |age_days| {
            let file = file("cams/garden/a", Some(FILE_BYTES), age_days);
            file.would_evict_newer(bucket.view(), true, NOW).unwrap()
        };
        assert!(!refuses(10));

        bucket.evict("cams/door/1");
        assert!(refuses(10));
        assert!(!refuses(4));
    }

    #[test]
    fn a_camera_whose_clock_is_behind_is_not_stopped() {
        let refuses = |role, oldest_stated_days, stated_days, lag_days: u64| {
            let oldest = metadata(days_ago(10), true, Some(days_ago(oldest_stated_days)));
            let bucket = bucket(role, WhenFull::DeleteOldest, &[oldest]);
            let sender_lag_ms = lag_days * DAY_MS.cast_unsigned();
            let file = NewFile { sender_lag_ms, ..file("cams/garden/a", Some(FILE_BYTES), stated_days) };
            file.would_evict_newer(bucket.view(), true, NOW).unwrap()
        };

        assert!(refuses(AccessRole::Write, 10, 100, 0));
        assert!(!refuses(AccessRole::Add, 10, 100, 0), "it cannot know what the bucket lacks");
        assert!(!refuses(AccessRole::Write, 10, 100, 100), "the picture was taken just now");
        assert!(!refuses(AccessRole::Write, 10, 109, 100), "it was taken after the oldest one");
        assert!(refuses(AccessRole::Write, 10, 111, 100), "it is old by the camera's clock too");
        assert!(refuses(AccessRole::Write, 110, 111, 100), "the oldest file is the camera's own");
    }

    #[test]
    fn the_oldest_file_counts_with_its_earlier_time_unless_one_is_in_doubt() {
        let ago = |days| Some(days_ago(days));
        for (arrival_ms, is_certain, stated_ms, expected) in [
            (days_ago(2), true, ago(30), ago(30)),
            (days_ago(2), false, ago(30), ago(30)),
            (days_ago(2), false, ago(1), ago(2)),
            (days_ago(2), true, None, ago(2)),
            (days_ago(2), false, None, None),
            (days_ago(-1), true, ago(30), None),
            (days_ago(2), false, ago(-1), None),
            (days_ago(2), true, Some(DAY_MS), None),
            (DAY_MS, false, ago(30), None),
        ] {
            let stored = metadata(arrival_ms, is_certain, stated_ms);
            assert_eq!(earliest_ms(&stored, NOW), expected, "{stored:?}");
        }
    }

    #[test]
    fn a_camera_whose_clock_was_never_set_states_no_time() {
        for unset_ms in [0, 40 * DAY_MS, 946_684_800_000] {
            assert_eq!(credible_mtime_ms(&metadata(days_ago(0), true, Some(unset_ms))), None);
        }
    }
}
