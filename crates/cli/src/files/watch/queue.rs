//! The pending work of a watched folder. Pure: the time comes in as an argument.
//!
//! Invariants:
//! - A file waits for a moment after its writer has closed it, so one that is written under a temporary name
//!   is stored only under its final name. Repeated closes delay it by at most [`DELAY_MAX`].
//! - At most [`PATHS_MAX`] paths wait. Beyond that, a scan of the whole folder replaces them, so no change is
//!   lost.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Maximum number of paths that wait, a few MiB together.
const PATHS_MAX: usize = 10_000;
/// How long a path waits after it was closed, renamed or removed. A writer that renames its file does so
/// within this time.
const SETTLE_DELAY: Duration = Duration::from_millis(500);
/// The two events of a rename arrive within this time.
const RENAME_WINDOW: Duration = Duration::from_millis(250);
/// How long a file must be unchanged if no close event is expected.
const QUIET_DELAY: Duration = Duration::from_secs(5);
/// How long a new file must be unchanged if its close event does not come, as for a hard link to a finished
/// file.
const UNCLOSED_DELAY: Duration = Duration::from_secs(60);
/// The longest delay by repeated closes, so that a log that is reopened for each line still gets stored.
const DELAY_MAX: Duration = Duration::from_secs(30);

/// The last known event on a path, which determines how long the path waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// The file was closed by its writer, was renamed to this path, or may be gone. Also used for a new
    /// folder.
    Ended,
    /// The kernel has reported that the path was deleted or moved away. An unplugged disk does not cause
    /// this.
    Removed,
    /// The file was written to, and no close event is expected.
    Changed,
    /// The file is new, and its writer will probably close it.
    Created,
}

/// The changed paths and the next scan, each with the time at which it is due.
#[derive(Default)]
pub struct ChangeQueue {
    paths: BTreeMap<PathBuf, PendingFile>,
    /// When the whole folder is to be scanned.
    scan_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct PendingFile {
    change_kind: ChangeKind,
    /// The time from which `DELAY_MAX` is counted.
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
    /// Queues a changed path, or reschedules it if it is queued already.
    pub fn record(&mut self, path: PathBuf, change_kind: ChangeKind, now: Instant) {
        self.put(path, change_kind, now, now + change_kind.pause());
    }

    /// Queues a path that was found without an event, and may still change. An existing entry takes
    /// precedence.
    pub fn record_found(&mut self, path: PathBuf, now: Instant) {
        if !self.paths.contains_key(&path) {
            self.record(path, ChangeKind::Changed, now);
        }
    }

    /// Queues a path that could not be synced for another attempt at `due`, unless it is queued again
    /// already.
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
        // Repeated closes and removals share one `DELAY_MAX`. Any other change starts it anew.
        let is_finished = |kind: ChangeKind| matches!(kind, ChangeKind::Ended | ChangeKind::Removed);
        if !is_finished(waiting.change_kind) || !is_finished(change_kind) {
            *waiting = new;
        }
        waiting.change_kind = change_kind;

        let latest = waiting.first_change_at + DELAY_MAX;
        waiting.due = due.min(latest.max(now));
    }

    /// Schedules a scan of the whole folder at `due`, unless an earlier one is scheduled.
    pub fn scan(&mut self, due: Instant) {
        self.scan_at = Some(self.scan_at.map_or(due, |planned| planned.min(due)));
    }

    /// Returns whether a scan is due, and if so removes it from the queue.
    pub fn take_scan(&mut self, now: Instant) -> bool {
        self.scan_at.take_if(|due| *due <= now).is_some()
    }

    /// Removes and returns the paths that are due, sorted by path.
    pub fn take_due(&mut self, now: Instant) -> Vec<(PathBuf, ChangeKind)> {
        // The new name of a renamed file must be uploaded before its old key is deleted, so a removal takes
        // along the paths that are about to be due.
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

    /// Returns when the next path or scan is due; `None` if the queue is empty.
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
