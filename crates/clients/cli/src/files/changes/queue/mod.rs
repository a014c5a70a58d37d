//! Schedules the work of a watched folder. Pure: the time comes in as an argument.
//!
//! A changed path waits in a [`Lane`], and is *in flight* while a [`Job`] of that lane has it. Jobs of
//! different lanes run at the same time. Every change starts in the lane of the small files. A job first looks
//! at its paths on the disk, and [`ChangeQueue::triage`] moves those that belong in another lane.
//!
//! Invariants:
//! - A file waits for a moment after its writer has closed it, so one that is written under a temporary name
//!   is stored only under its final name. Repeated closes delay it by at most [`DELAY_MAX`].
//! - A new small file waits for no large one, no folder and no deletion.
//! - No path is in flight twice. A change during a job is synced after that job.
//! - A deletion waits for the uploads of all earlier changes, because one of them may be its file under a new
//!   name. It does not wait for later changes, or for files that are still being written.
//! - A file that has only grown waits for the end of its [rest](super::growth).
//! - A change is not queued beyond [`PATHS_MAX`] paths. A scan of the whole folder replaces them then, so no
//!   change is lost.

#[cfg(test)]
mod properties;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::growth::{Growth, Sample, UploadHistory};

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
/// The largest file that may delay a new picture: two seconds at 16 Mbit/s.
pub const SMALL_MAX_BYTES: u64 = 4 << 20;
/// Maximum number of new large files in flight. More would leave little of a slow link to the pictures.
const LARGE_JOBS_MAX: usize = 4;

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

/// A kind of work. Except for large files, a lane has one job at a time, which takes all of its due paths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// New files up to [`SMALL_MAX_BYTES`], and changes that no job has looked at yet.
    Small,
    /// New larger files, each in a job of its own.
    Large,
    /// Files so old that a full bucket may have to skip them. Two jobs would both count on the same free space,
    /// and evict newer files, so this lane and that of the folders take turns.
    OldFiles,
    /// Folders whose files are to be stored.
    Folders,
    /// Paths that are gone, and stored folders, which may have replaced a file or another folder.
    Deletions,
}

/// Paths that are synced together, sorted by path.
#[derive(Debug)]
pub struct Job {
    pub lane: Lane,
    pub paths: Vec<DuePath>,
}

#[derive(Clone, Debug)]
pub struct DuePath {
    pub path: PathBuf,
    pub change_kind: ChangeKind,
    /// The file's sample from its last upload, if that is remembered.
    pub last_sample: Option<Sample>,
}

/// What a job has found at a path.
#[derive(Clone, Copy, Debug)]
pub enum Finding {
    File {
        size: u64,
        is_new: bool,
        /// `None` if the file cannot be read.
        growth: Option<Growth>,
    },
    /// A file that was modified too recently to be stored yet.
    StillChanging,
    Folder,
    Gone,
    /// Nothing to sync, such as a link or an excluded file.
    Ignored,
}

/// The changed paths and the next scan, each with the time at which it is due.
#[derive(Default)]
pub struct ChangeQueue {
    /// Whether the keys of files that are gone are deleted.
    deletes: bool,
    waiting: BTreeMap<PathBuf, Change>,
    in_flight: BTreeMap<PathBuf, Flight>,
    /// The files that a scan or the walk of a folder is uploading.
    claimed: BTreeSet<PathBuf>,
    history: UploadHistory,
    /// When the whole folder is to be scanned.
    scan_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct Change {
    kind: ChangeKind,
    lane: Lane,
    /// The time from which `DELAY_MAX` is counted.
    first_change_at: Instant,
    last_change_at: Instant,
    /// The time of the oldest change that the upload will store, including those under the file's former
    /// names. `None` if deletions need not wait for this path.
    unstored_since: Option<Instant>,
    /// Whether the file was renamed to this path, so that the key of its former name may be its only copy.
    is_renamed: bool,
    due: Instant,
}

struct Flight {
    change: Change,
    /// Set once a file has passed its triage.
    growth: Option<Growth>,
    /// Whether the queue has overflowed meanwhile. A deletion no longer knows what to wait for then, so the
    /// rest of the path's work is left to the scan.
    is_left_to_scan: bool,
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

    fn is_finished(self) -> bool {
        matches!(self, ChangeKind::Ended | ChangeKind::Removed)
    }
}

impl ChangeQueue {
    pub fn new(deletes: bool) -> ChangeQueue {
        ChangeQueue { deletes, ..ChangeQueue::default() }
    }

    /// Queues a changed path, or reschedules it if it is queued already.
    pub fn record(&mut self, path: PathBuf, kind: ChangeKind, now: Instant) {
        let due = now + kind.pause();
        if self.waiting.len() >= PATHS_MAX && !self.waiting.contains_key(&path) {
            self.waiting.clear();
            self.in_flight.values_mut().for_each(|flight| flight.is_left_to_scan = true);
            self.scan(due);
            return;
        }

        let earlier = self.waiting.get(&path);
        // Repeated closes and removals share one `DELAY_MAX`. Any other change starts it anew.
        let first_change_at = match earlier {
            Some(earlier) if earlier.kind.is_finished() && kind.is_finished() => earlier.first_change_at,
            _ => now,
        };
        let unstored_since = earlier.and_then(|earlier| earlier.unstored_since).unwrap_or(now);

        let change = Change {
            kind,
            lane: Lane::Small,
            first_change_at,
            last_change_at: now,
            unstored_since: (kind != ChangeKind::Created).then_some(unstored_since),
            is_renamed: earlier.is_some_and(|earlier| earlier.is_renamed),
            due: due.min((first_change_at + DELAY_MAX).max(now)),
        };
        self.waiting.insert(path, change);
    }

    /// Queues a path that has had no event. An existing entry takes precedence.
    pub fn record_unless_queued(&mut self, path: PathBuf, kind: ChangeKind, now: Instant) {
        if !self.waiting.contains_key(&path) {
            self.record(path, kind, now);
        }
    }

    /// Makes the deletions that wait for an upload at or below `from` wait for `to` as well. Both paths must
    /// have been recorded.
    pub fn record_rename(&mut self, from: &Path, to: &Path) {
        let waiting = at_or_below(&self.waiting, from);
        let in_flight = at_or_below(&self.in_flight, from).map(|flight| &flight.change);
        let since = waiting.chain(in_flight).filter_map(|change| change.unstored_since).min();
        if let Some(change) = self.waiting.get_mut(to) {
            change.unstored_since = earliest(change.unstored_since, since);
            change.is_renamed = true;
        }
    }

    /// Schedules a scan of the whole folder at `due`, unless an earlier one is scheduled.
    pub fn scan(&mut self, due: Instant) {
        self.scan_at = earliest(self.scan_at, Some(due));
    }

    /// Returns whether a scan is due, and if so removes it from the queue.
    pub fn take_scan(&mut self, now: Instant) -> bool {
        self.scan_at.take_if(|due| *due <= now).is_some()
    }

    /// Starts the next job; `None` if none can start now. The caller passes each of its paths to `triage`, and
    /// then calls `finish` or `put_back` for those that it has kept.
    pub fn take_job(&mut self, now: Instant) -> Option<Job> {
        let jobs_in = |lanes: &[Lane]| {
            self.in_flight.values().filter(|flight| lanes.contains(&flight.change.lane)).count()
        };
        let is_small_free = jobs_in(&[Lane::Small]) == 0;
        let is_large_free = jobs_in(&[Lane::Large]) < LARGE_JOBS_MAX;
        let is_old_free = jobs_in(&[Lane::OldFiles, Lane::Folders]) == 0;
        let is_deletions_free = jobs_in(&[Lane::Deletions]) == 0;

        let changes = self.waiting.values().chain(self.in_flight.values().map(|flight| &flight.change));
        let unstored_since = changes.filter_map(|change| change.unstored_since).min();
        let may_start = |change: &Change| match change.lane {
            Lane::Small => is_small_free,
            Lane::Large => is_large_free,
            Lane::OldFiles | Lane::Folders => is_old_free,
            Lane::Deletions => {
                is_deletions_free
                    && unstored_since.is_none_or(|since| since > change.last_change_at + RENAME_WINDOW)
            }
        };
        let ready = self.waiting.iter().filter(|(path, change)| {
            change.due <= now
                && may_start(change)
                && !self.in_flight.contains_key(*path)
                && !self.claimed.contains(*path)
        });

        // The oldest change chooses the lane, so that none starves.
        let (oldest_path, oldest) = ready.clone().min_by_key(|(_, change)| change.first_change_at)?;
        let lane = oldest.lane;
        let paths: Vec<PathBuf> = if lane == Lane::Large {
            vec![oldest_path.clone()]
        } else {
            ready.filter(|(_, change)| change.lane == lane).map(|(path, _)| path.clone()).collect()
        };
        Some(Job { lane, paths: paths.into_iter().map(|path| self.start(path)).collect() })
    }

    fn start(&mut self, path: PathBuf) -> DuePath {
        let change = self.waiting.remove(&path).expect("the path waits");
        self.in_flight.insert(path.clone(), Flight { change, growth: None, is_left_to_scan: false });
        DuePath { last_sample: self.history.last_sample(&path), change_kind: change.kind, path }
    }

    /// Decides on a path in flight by what its job has found there. Returns true if the job is to sync it.
    /// Otherwise the job no longer has the path, which waits again or needs no work.
    pub fn triage(&mut self, path: &Path, finding: Finding, now: Instant) -> bool {
        let flight = self.in_flight.get_mut(path).expect("a job has the path");
        let change = flight.change;
        let (lane, due) = match finding {
            Finding::File { size, is_new, growth } => {
                flight.growth = growth;
                let has_grown = growth.is_some_and(|growth| growth.has_grown);
                let rests_until = if has_grown { self.history.rests_until(path) } else { None };
                (lane_of_file(size, is_new), rests_until.unwrap_or(now))
            }
            Finding::Folder if change.lane == Lane::Deletions => (Lane::Deletions, now),
            Finding::Folder => (Lane::Folders, now),
            Finding::Gone if self.deletes => {
                (Lane::Deletions, now.max(change.last_change_at + RENAME_WINDOW))
            }
            Finding::StillChanging => {
                self.in_flight.remove(path);
                self.record_unless_queued(path.into(), change.kind, now);
                return false;
            }
            Finding::Gone | Finding::Ignored => {
                self.in_flight.remove(path);
                return false;
            }
        };

        let is_for_this_job = lane == change.lane && due <= now;
        if !is_for_this_job {
            self.requeue(path, lane, due);
        }
        is_for_this_job
    }

    /// Ends the work on a path, whether or not its file could be stored.
    pub fn finish(&mut self, path: &Path, now: Instant) {
        if self.deletes && self.in_flight[path].change.lane == Lane::Folders {
            return self.requeue(path, Lane::Deletions, now);
        }
        if let Some(growth) = self.in_flight.remove(path).and_then(|flight| flight.growth) {
            self.history.record(path.into(), growth, now);
        }
    }

    /// Ends an attempt that may have failed because the file has changed meanwhile. A renamed file is queued
    /// again, and deletions go on waiting for it: its size no longer shows which key had its former name.
    pub fn finish_changed(&mut self, path: &Path, now: Instant) {
        let Flight { change, growth, .. } = self.in_flight[path];
        if !(self.deletes && change.is_renamed) {
            return self.finish(path, now);
        }

        if let Some(growth) = growth {
            self.history.record(path.into(), growth, now);
        }
        self.requeue(path, change.lane, now + SETTLE_DELAY);
    }

    /// Returns the number of paths that wait or are in flight.
    pub fn unfinished_paths(&self) -> usize {
        self.waiting.len() + self.in_flight.keys().filter(|path| !self.waiting.contains_key(*path)).count()
    }

    /// Queues a path for another attempt at `due`, because the cluster was unavailable.
    pub fn put_back(&mut self, path: &Path, due: Instant) {
        self.requeue(path, self.in_flight[path].change.lane, due);
    }

    /// Moves a path from its job into `lane`. A change that has arrived meanwhile keeps its lane and its time.
    fn requeue(&mut self, path: &Path, lane: Lane, due: Instant) {
        let Flight { change, is_left_to_scan, .. } = self.in_flight.remove(path).expect("a job has the path");
        if is_left_to_scan && lane == Lane::Deletions {
            return self.scan(due);
        }

        let unstored_since = if lane == Lane::Deletions { None } else { change.unstored_since };
        match self.waiting.get_mut(path) {
            Some(newer) if newer.kind == ChangeKind::Created => {}
            Some(newer) => {
                newer.unstored_since = earliest(newer.unstored_since, unstored_since);
                newer.is_renamed |= change.is_renamed;
            }
            None => drop(self.waiting.insert(path.into(), Change { lane, unstored_since, due, ..change })),
        }
    }

    /// Returns whether the path or a folder above it was removed, and its deletion has yet to start.
    pub fn is_removal_queued(&self, path: &Path) -> bool {
        path.ancestors().any(|path| {
            let in_flight = self.in_flight.get(path).map(|flight| &flight.change);
            let in_triage = in_flight.filter(|change| change.lane != Lane::Deletions);
            self.waiting
                .get(path)
                .into_iter()
                .chain(in_triage)
                .any(|change| change.kind == ChangeKind::Removed)
        })
    }

    /// Reserves a file that a walk has found for its upload. Returns false if the file is in flight.
    pub fn claim(&mut self, path: &Path) -> bool {
        // A job for folders uploads only by claims, and would wait for itself if one has become a file.
        let is_in_job = self.in_flight.get(path).is_some_and(|flight| flight.change.lane != Lane::Folders);
        !is_in_job && self.claimed.insert(path.into())
    }

    pub fn release(&mut self, path: &Path) {
        self.claimed.remove(path);
    }

    /// Returns the first time after `now` at which a path or a scan is due. What is due already can start only
    /// when other work ends.
    pub fn next(&self, now: Instant) -> Option<Instant> {
        self.waiting.values().map(|change| change.due).chain(self.scan_at).filter(|due| *due > now).min()
    }
}

fn lane_of_file(size: u64, is_new: bool) -> Lane {
    if !is_new {
        Lane::OldFiles
    } else if size > SMALL_MAX_BYTES {
        Lane::Large
    } else {
        Lane::Small
    }
}

fn at_or_below<'a, T>(entries: &'a BTreeMap<PathBuf, T>, top: &'a Path) -> impl Iterator<Item = &'a T> {
    let from_top = entries.range::<Path, _>((Bound::Included(top), Bound::Unbounded));
    from_top.take_while(move |(path, _)| path.starts_with(top)).map(|(_, entry)| entry)
}

fn earliest(one: Option<Instant>, other: Option<Instant>) -> Option<Instant> {
    one.into_iter().chain(other).min()
}
