//! The pending work of a watched folder. Pure: the time comes in as an argument.
//!
//! Invariants:
//! - A file waits for a moment after its writer has closed it, but never longer than [`DELAY_MAX_MS`] if that
//!   happens again and again. So one that is written under another name first is stored only under its last
//!   one.
//! - At most [`PATHS_MAX`] paths wait. Beyond that, the whole folder is scanned, and no path is forgotten.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Maximum number of paths that wait, a few MiB together.
const PATHS_MAX: usize = 10_000;
/// How long after the end of a file it is stored: a program that renames it does so at once.
const SETTLE_MS: u64 = 500;
/// The two events of a rename are noted within this time.
const RENAME_MS: u64 = 250;
/// How long a file must be unchanged if no close event is expected.
const QUIET_MS: u64 = 5_000;
/// The same for a new file. Its close event may never come, because it may be a hard link to a finished file.
const UNCLOSED_MS: u64 = 60_000;
/// A log that is opened and closed for each line is stored in between.
const DELAY_MAX_MS: u64 = 30_000;

/// What is known of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sign {
    /// Its writer has closed it, it got this name, or it may be gone.
    Ended,
    /// The kernel has reported that it was deleted or moved away, which an unplugged disk does not cause.
    Removed,
    /// It was written to, and no close event will follow.
    Changed,
    /// It is new, and its writer will probably close it.
    Created,
}

#[derive(Default)]
pub struct Queue {
    paths: BTreeMap<PathBuf, PendingFile>,
    /// When the whole folder is to be scanned.
    scan_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct PendingFile {
    sign: Sign,
    first: Instant,
    due: Instant,
}

impl Sign {
    /// How long to wait after such a change.
    pub fn pause(self) -> Duration {
        Duration::from_millis(match self {
            Sign::Ended | Sign::Removed => SETTLE_MS,
            Sign::Changed => QUIET_MS,
            Sign::Created => UNCLOSED_MS,
        })
    }
}

impl Queue {
    pub fn note(&mut self, path: PathBuf, sign: Sign, now: Instant) {
        self.put(path, sign, now, now + sign.pause());
    }

    /// Notes a file that was found in passing, and may still change. Whatever else is known of it counts
    /// more.
    pub fn note_found(&mut self, path: PathBuf, now: Instant) {
        if !self.paths.contains_key(&path) {
            self.note(path, Sign::Changed, now);
        }
    }

    /// Looks at a path again at this time, because it could not be stored.
    pub fn put_back(&mut self, path: PathBuf, sign: Sign, now: Instant, due: Instant) {
        if !self.paths.contains_key(&path) {
            self.put(path, if sign == Sign::Removed { sign } else { Sign::Ended }, now, due);
        }
    }

    fn put(&mut self, path: PathBuf, sign: Sign, now: Instant, due: Instant) {
        if self.paths.len() >= PATHS_MAX && !self.paths.contains_key(&path) {
            self.paths.clear();
            self.scan(due);
            return;
        }
        let new = PendingFile { sign, first: now, due };
        let waiting = self.paths.entry(path).or_insert(new);
        // Only what ends again and again must not wait for ever.
        if ![waiting.sign, sign].iter().all(|sign| matches!(sign, Sign::Ended | Sign::Removed)) {
            *waiting = new;
        }
        waiting.sign = sign;
        let latest = waiting.first + Duration::from_millis(DELAY_MAX_MS);
        waiting.due = due.min(latest.max(now));
    }

    /// Scans the whole folder at this time, or earlier if that was planned.
    pub fn scan(&mut self, due: Instant) {
        self.scan_at = Some(self.scan_at.map_or(due, |planned| planned.min(due)));
    }

    /// Whether to scan the whole folder now.
    pub fn take_scan(&mut self, now: Instant) -> bool {
        self.scan_at.take_if(|due| *due <= now).is_some()
    }

    /// The paths that have waited long enough.
    pub fn take_due(&mut self, now: Instant) -> Vec<(PathBuf, Sign)> {
        // The new name of a renamed file must be uploaded before its old key is deleted.
        let has_removal =
            self.paths.values().any(|waiting| waiting.sign == Sign::Removed && waiting.due <= now);
        let early = now + Duration::from_millis(if has_removal { RENAME_MS } else { 0 });
        let due = self.paths.extract_if(.., |_, waiting| {
            waiting.due <= if waiting.sign == Sign::Ended { early } else { now }
        });
        due.map(|(path, waiting)| (path, waiting.sign)).collect()
    }

    /// When there is something to do, as far as that is known.
    pub fn next(&self) -> Option<Instant> {
        self.paths.values().map(|waiting| waiting.due).chain(self.scan_at).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn a_file_is_due_soon_after_its_writer_has_closed_it() {
        let (mut queue, start) = (Queue::default(), Instant::now());
        queue.note("a".into(), Sign::Created, start);
        queue.note_found("a".into(), start);
        assert!(queue.take_due(start + ms(QUIET_MS)).is_empty(), "it is still being written");
        queue.note("a".into(), Sign::Ended, start + ms(40_000));
        let due = start + ms(40_000 + SETTLE_MS);
        assert_eq!(queue.next(), Some(due));
        assert_eq!(queue.take_due(due), [("a".into(), Sign::Ended)]);
        assert_eq!(queue.next(), None);
    }

    #[test]
    fn a_file_that_never_comes_to_rest_is_stored_in_between() {
        let (mut queue, start) = (Queue::default(), Instant::now());
        let mut now = start;
        while now < start + ms(DELAY_MAX_MS) {
            queue.note("log".into(), Sign::Ended, now);
            assert!(queue.take_due(now).is_empty());
            now += ms(SETTLE_MS / 2);
        }
        queue.note("log".into(), Sign::Ended, now);
        assert_eq!(queue.take_due(now).len(), 1);
    }

    #[test]
    fn overflow_triggers_a_scan() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        for number in 0..PATHS_MAX {
            queue.note(number.to_string().into(), Sign::Ended, now);
        }
        assert!(!queue.take_scan(now + ms(DELAY_MAX_MS)));
        queue.note("one more".into(), Sign::Ended, now);
        assert!(queue.take_due(now + ms(DELAY_MAX_MS)).is_empty());
        assert!(!queue.take_scan(now) && queue.take_scan(now + ms(SETTLE_MS)));
        assert!(!queue.take_scan(now + ms(DELAY_MAX_MS)), "once");
    }

    #[test]
    fn what_waits_for_the_cluster_does_not_delay_a_newer_change() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        queue.note("a".into(), Sign::Ended, now);
        queue.put_back("a".into(), Sign::Ended, now, now + ms(20_000));
        queue.put_back("b".into(), Sign::Ended, now, now + ms(20_000));
        assert_eq!(queue.take_due(now + ms(SETTLE_MS)), [("a".into(), Sign::Ended)]);
        assert_eq!(queue.next(), Some(now + ms(20_000)));
    }

    #[test]
    fn both_names_of_a_rename_are_due_together() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        queue.note("old".into(), Sign::Removed, now);
        queue.note("new".into(), Sign::Ended, now + ms(1));
        assert_eq!(queue.take_due(now + ms(SETTLE_MS)).len(), 2);
    }
}
