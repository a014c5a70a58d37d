//! Selects keys by the time of their last write.
//!
//! Ages are counted by the clock of the node that lists the keys, so a wrong clock of this machine selects
//! none that are not meant. A key whose time is not certain is neither older nor newer than anything.

use std::time::Duration;

use client::{Item, WallTime};

use crate::{args::Ages, terminal::text::counted};

pub struct Selection {
    older_than: Option<Duration>,
    newer_than: Option<Duration>,
    /// Milliseconds since 1970 that divide older from newer keys, from the first page on.
    limits: Option<Limits>,
    /// Keys that were left out because their time is not certain.
    pub unknown: u64,
}

#[derive(Clone, Copy)]
struct Limits {
    before: u64,
    after: u64,
}

impl Selection {
    pub fn of(ages: &Ages) -> Selection {
        Selection { older_than: ages.older_than, newer_than: ages.newer_than, limits: None, unknown: 0 }
    }

    /// Whether anything is left out at all.
    pub fn is_needed(&self) -> bool {
        self.older_than.is_some() || self.newer_than.is_some()
    }

    /// Whether the key is meant. `now`: the time at the node that listed it.
    pub fn has(&mut self, item: &Item, now: Option<WallTime>) -> bool {
        if !self.is_needed() {
            return true;
        }
        if self.limits.is_none() {
            self.limits = now.and_then(|now| now.certain_ms()).map(|now| self.limits_at(now));
        }
        let written = item.written.and_then(|written| written.certain_ms());
        let (Some(limits), Some(written)) = (self.limits, written) else {
            self.unknown += 1;
            return false;
        };
        written < limits.before && written >= limits.after
    }

    fn limits_at(&self, now: u64) -> Limits {
        let ago = |age: Duration| now.saturating_sub(age.as_millis() as u64);
        Limits { before: self.older_than.map_or(u64::MAX, ago), after: self.newer_than.map_or(0, ago) }
    }

    /// What to say about the keys that were left out, if there are any.
    pub fn remark(&self) -> Option<String> {
        let (was, it_was) = if self.unknown == 1 { ("was", "it was") } else { ("were", "they were") };
        let why = match self.limits {
            None => "the board that was asked has no synchronized clock, so ages are unknown".into(),
            Some(_) => format!(
                "it is not certain when {it_was} written, because the clock of a board was not synchronized \
                 then, or the cluster did not keep such times yet"
            ),
        };
        (self.unknown > 0).then(|| {
            format!(
                "{} {was} left out: {why}\n  `rusty-kv doctor` on each board checks its clock",
                counted(self.unknown, "key")
            )
        })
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

    fn selection(older_s: Option<u64>, newer_s: Option<u64>) -> Selection {
        let span = |seconds: Option<u64>| seconds.map(Duration::from_secs);
        Selection::of(&Ages { older_than: span(older_s), newer_than: span(newer_s) })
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
    fn uncertain_times_are_skipped_and_counted() {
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
    fn the_limit_stays_where_it_was_when_the_listing_began() {
        let mut selection = selection(Some(60), None);
        let young = item(Some(WallTime { ms: NOW.ms - 59_000, is_certain: true }));
        assert!(!selection.has(&young, Some(NOW)));
        assert!(!selection.has(&young, Some(WallTime { ms: NOW.ms + 10_000, ..NOW })));
    }
}
