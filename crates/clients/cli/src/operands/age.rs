//! Selects keys by the time of their last write.
//!
//! Ages are counted by the clock of the node that lists the keys, so a wrong clock on this machine does no
//! harm. A time is *certain* if its clock was synchronized. Many home networks have no time server, so
//! uncertain times count too, except for deletion.
//!
//! A key has no age if the time of its write or of the listing is missing, or if only one of the two comes
//! from a clock that was ever set.

use std::time::Duration;

use client::{Item, WallTime};

use crate::{input::args::Ages, terminal::text::counted};

/// The filter of `--older-than` and `--newer-than`. It counts the keys that it cannot judge.
#[derive(Clone)]
pub struct AgeFilter {
    older_than: Option<Duration>,
    newer_than: Option<Duration>,
    needs_certainty: bool,
    /// The time of the first page, from which all ages are counted.
    now: Option<WallTime>,
    /// The number of keys that were left out because they have no age.
    unknown: u64,
    /// The number of keys whose age matches, but that were left out because it is not certain.
    uncertain: u64,
}

impl AgeFilter {
    /// Creates a filter that also accepts uncertain times.
    pub fn of(ages: &Ages) -> AgeFilter {
        let Ages { older_than, newer_than } = *ages;
        AgeFilter { older_than, newer_than, needs_certainty: false, now: None, unknown: 0, uncertain: 0 }
    }

    /// Creates a filter that accepts only certain times.
    pub fn certain(ages: &Ages) -> AgeFilter {
        AgeFilter { needs_certainty: true, ..AgeFilter::of(ages) }
    }

    /// Whether an age limit was given. Without one, every key passes.
    pub fn is_needed(&self) -> bool {
        self.older_than.is_some() || self.newer_than.is_some()
    }

    /// Returns whether the key passes, and counts it if it fails for an unknown or uncertain age. `now` is
    /// the time at the node that listed it.
    pub fn has(&mut self, item: &Item, now: Option<WallTime>) -> bool {
        if !self.is_needed() {
            return true;
        }

        self.now = self.now.or(now);
        let is_set = |time: &WallTime| time.plausible_ms().is_some();
        let Some((now, written)) = self.now.zip(item.written).filter(|(a, b)| is_set(a) == is_set(b)) else {
            self.unknown += 1;
            return false;
        };

        let ago = |age: Duration| now.ms.saturating_sub(age.as_millis() as u64);
        let is_in_range =
            (self.newer_than.map_or(0, ago)..self.older_than.map_or(u64::MAX, ago)).contains(&written.ms);
        let is_reliable = !self.needs_certainty || now.is_certain && written.is_certain;
        self.uncertain += u64::from(is_in_range && !is_reliable);
        is_in_range && is_reliable
    }

    /// Returns a message about the keys that were left out for an unknown or uncertain age, if there are any.
    pub fn remark(&self) -> Option<String> {
        let reasons = [
            (
                self.unknown,
                "the age is unknown, because a board's clock was not set, or its version kept no times",
            ),
            (
                self.uncertain,
                "the age is not certain, because a board's clock was not synchronized; \
                              --trust-clock deletes by such ages too",
            ),
        ];

        let line = |(keys, why): (u64, &str)| {
            let was = if keys == 1 { "was" } else { "were" };
            (keys > 0).then(|| format!("{} {was} left out: {why}\n  ", counted(keys, "key")))
        };
        let lines: String = reasons.into_iter().filter_map(line).collect();
        (!lines.is_empty()).then(|| lines + "`sudo rusty-kv doctor` on each board checks its clock")
    }
}

#[cfg(test)]
mod tests {
    use client::Meta;

    use super::*;

    const NOW: WallTime = WallTime { ms: 1_000_000, is_certain: true };

    fn item(written: Option<WallTime>) -> Item {
        let meta = Meta { create_revision: 1, modify_revision: 1, size: 0, hash: None };
        Item { key: b"k"[..].into(), meta, written, hash: None }
    }

    fn selection(older_s: Option<u64>, newer_s: Option<u64>) -> AgeFilter {
        let span = |seconds: Option<u64>| seconds.map(Duration::from_secs);
        AgeFilter::of(&Ages { older_than: span(older_s), newer_than: span(newer_s) })
    }

    #[test]
    fn selects_by_age() {
        let aged = |s: u64| item(Some(WallTime { ms: NOW.ms - s * 1_000, is_certain: true }));
        for (older, newer, age, is_meant) in [
            (Some(60), None, 61, true),
            (Some(60), None, 60, false),
            (None, Some(60), 60, true),
            (None, Some(60), 61, false),
            (Some(10), Some(60), 30, true),
            (Some(10), Some(60), 5, false),
            (None, None, 5, true),
        ] {
            assert_eq!(
                selection(older, newer).has(&aged(age), Some(NOW)),
                is_meant,
                "{older:?} {newer:?} {age}"
            );
        }
    }

    #[test]
    fn unknown_ages_are_skipped_and_counted() {
        let wrong = Some(WallTime { ms: 7, is_certain: false });
        for (written, now) in [(None, Some(NOW)), (wrong, Some(NOW)), (Some(NOW), wrong), (Some(NOW), None)] {
            for mut selection in [selection(Some(1), None), selection(None, Some(1))] {
                assert!(!selection.has(&item(written), now));
                assert_eq!(selection.unknown, 1);
                assert!(selection.remark().unwrap().starts_with("1 key was left out"));
            }
        }

        let mut all = selection(None, None);
        assert!(all.has(&item(None), None) && all.remark().is_none());
    }

    #[test]
    fn only_deletion_needs_certain_times() {
        const TODAY_MS: u64 = 1_798_761_599_000;
        let ages = Ages { older_than: Some(Duration::from_secs(60)), newer_than: None };
        for (ms, certain_now, certain_write) in [
            (TODAY_MS, false, false),
            (TODAY_MS, true, false),
            (TODAY_MS, false, true),
            (NOW.ms, false, false),
        ] {
            let now = Some(WallTime { ms, is_certain: certain_now });
            let aged = |s: u64| item(Some(WallTime { ms: ms - s * 1_000, is_certain: certain_write }));
            let mut listed = AgeFilter::of(&ages);
            let mut deleted = AgeFilter::certain(&ages);

            assert!(listed.has(&aged(61), now) && !listed.has(&aged(59), now));
            assert!(!deleted.has(&aged(61), now) && !deleted.has(&aged(59), now));
            assert_eq!(listed.remark(), None);
            let remark = deleted.remark().unwrap();
            assert!(remark.starts_with("1 key was left out") && remark.contains("--trust-clock"), "{remark}");
        }
    }

    #[test]
    fn the_limit_stays_where_it_was_when_the_listing_began() {
        let mut selection = selection(Some(60), None);
        let young = item(Some(WallTime { ms: NOW.ms - 59_000, is_certain: true }));
        assert!(!selection.has(&young, Some(NOW)));
        assert!(!selection.has(&young, Some(WallTime { ms: NOW.ms + 10_000, ..NOW })));
    }
}
