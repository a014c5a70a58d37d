//! The pending work of a watched folder. Pure: the time comes in as an argument.
//!
//! Invariants:
//! - A file waits for a moment after its writer has closed it, but never longer than [`DELAY_MAX`] if that
//!   happens again and again. So one that is written under another name first is stored only under its last
//!   one.
//! - At most [`PATHS_MAX`] paths wait. Beyond that, the whole folder is scanned, and no path is forgotten.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Maximum number of paths that wait, a few MiB together.
const PATHS_MAX: usize = 10_000;
/// How long after the end of a file it is stored: a program that renames it does so at once.
const SETTLE_DELAY: Duration = Duration::from_millis(500);
/// The two events of a rename arrive within this time.
const RENAME_WINDOW: Duration = Duration::from_millis(250);
/// How long a file must be unchanged if no close event is expected.
const QUIET_DELAY: Duration = Duration::from_secs(5);
/// The same for a new file. Its close event may never come, because it may be a hard link to a finished file.
const UNCLOSED_DELAY: Duration = Duration::from_secs(60);
/// A log that is opened and closed for each line is stored in between.
const DELAY_MAX: Duration = Duration::from_secs(30);

/// What is known of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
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
pub struct ChangeQueue {
    paths: BTreeMap<PathBuf, PendingFile>,
    /// When the whole folder is to be scanned.
    scan_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct PendingFile {
    change_kind: ChangeKind,
    first_change_at: Instant,
    due: Instant,
}

impl ChangeKind {
    /// How long to wait after such a change.
    pub fn pause(self) -> Duration {
        match self {
            ChangeKind::Ended | ChangeKind::Removed => SETTLE_DELAY,
            ChangeKind::Changed => QUIET_DELAY,
            ChangeKind::Created => UNCLOSED_DELAY,
        }
    }
}

impl ChangeQueue {
    pub fn record(&mut self, path: PathBuf, change_kind: ChangeKind, now: Instant) {
        self.put(path, change_kind, now, now + change_kind.pause());
    }

    /// Records a file that was found in passing, and may still change. Whatever else is known of it counts
    /// more.
    pub fn record_found(&mut self, path: PathBuf, now: Instant) {
        if !self.paths.contains_key(&path) {
            self.record(path, ChangeKind::Changed, now);
        }
    }

    /// Looks at a path again at this time, because it could not be stored.
    pub fn put_back(&mut self, path: PathBuf, change_kind: ChangeKind, now: Instant, due: Instant) {
        if !self.paths.contains_key(&path) {
            let change_kind =
                if change_kind == ChangeKind::Removed { change_kind } else { ChangeKind::Ended };
            self.put(path, change_kind, now, due);
        }
    }

    fn put(&mut self, path: PathBuf, change_kind: ChangeKind, now: Instant, due: Instant) {
        if self.paths.len() >= PATHS_MAX && !self.paths.contains_key(&path) {
            self.paths.clear();
            self.scan(due);
            return;
        }
        let new = PendingFile { change_kind, first_change_at: now, due };
        let waiting = self.paths.entry(path).or_insert(new);
        // Only what ends again and again must not wait for ever.
        let is_finished = |kind: ChangeKind| matches!(kind, ChangeKind::Ended | ChangeKind::Removed);
        if !is_finished(waiting.change_kind) || !is_finished(change_kind) {
            *waiting = new;
        }
        waiting.change_kind = change_kind;
        let latest = waiting.first_change_at + DELAY_MAX;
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
    pub fn take_due(&mut self, now: Instant) -> Vec<(PathBuf, ChangeKind)> {
        // The new name of a renamed file must be uploaded before its old key is deleted.
        let has_removal = self
            .paths
            .values()
            .any(|waiting| waiting.change_kind == ChangeKind::Removed && waiting.due <= now);
        let rename_cutoff = now + if has_removal { RENAME_WINDOW } else { Duration::ZERO };
        let due = self.paths.extract_if(.., |_, waiting| {
            waiting.due <= if waiting.change_kind == ChangeKind::Ended { rename_cutoff } else { now }
        });
        due.map(|(path, waiting)| (path, waiting.change_kind)).collect()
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
        let mut queue = ChangeQueue::default();
        let start = Instant::now();
        queue.record("a".into(), ChangeKind::Created, start);
        queue.record_found("a".into(), start);
        assert!(queue.take_due(start + QUIET_DELAY).is_empty(), "it is still being written");
        queue.record("a".into(), ChangeKind::Ended, start + ms(40_000));
        let due = start + ms(40_000) + SETTLE_DELAY;
        assert_eq!(queue.next(), Some(due));
        assert_eq!(queue.take_due(due), [("a".into(), ChangeKind::Ended)]);
        assert_eq!(queue.next(), None);
    }

    #[test]
    fn a_file_that_never_comes_to_rest_is_stored_in_between() {
        let mut queue = ChangeQueue::default();
        let start = Instant::now();
        let mut now = start;
        while now < start + DELAY_MAX {
            queue.record("log".into(), ChangeKind::Ended, now);
            assert!(queue.take_due(now).is_empty());
            now += SETTLE_DELAY / 2;
        }
        queue.record("log".into(), ChangeKind::Ended, now);
        assert_eq!(queue.take_due(now).len(), 1);
    }

    #[test]
    fn overflow_triggers_a_scan() {
        let mut queue = ChangeQueue::default();
        let now = Instant::now();
        for number in 0..PATHS_MAX {
            queue.record(number.to_string().into(), ChangeKind::Ended, now);
        }
        assert!(!queue.take_scan(now + DELAY_MAX));
        queue.record("one more".into(), ChangeKind::Ended, now);
        assert!(queue.take_due(now + DELAY_MAX).is_empty());
        assert!(!queue.take_scan(now) && queue.take_scan(now + SETTLE_DELAY));
        assert!(!queue.take_scan(now + DELAY_MAX), "once");
    }

    #[test]
    fn what_waits_for_the_cluster_does_not_delay_a_newer_change() {
        let mut queue = ChangeQueue::default();
        let now = Instant::now();
        queue.record("a".into(), ChangeKind::Ended, now);
        queue.put_back("a".into(), ChangeKind::Ended, now, now + ms(20_000));
        queue.put_back("b".into(), ChangeKind::Ended, now, now + ms(20_000));
        assert_eq!(queue.take_due(now + SETTLE_DELAY), [("a".into(), ChangeKind::Ended)]);
        assert_eq!(queue.next(), Some(now + ms(20_000)));
    }

    #[test]
    fn both_names_of_a_rename_are_due_together() {
        let mut queue = ChangeQueue::default();
        let now = Instant::now();
        queue.record("old".into(), ChangeKind::Removed, now);
        queue.record("new".into(), ChangeKind::Ended, now + ms(1));
        assert_eq!(queue.take_due(now + SETTLE_DELAY).len(), 2);
    }
}
