//! The order in which files and trash entries are deleted when space is short (rule 22 in `docs/internals/safety.md`).
//!
//! The first step, reclaiming data that is already deleted, is part of the eviction target (`space`). The
//! others are the [`STEPS`] here. An *entry* is a trash entry; its bytes are *live* if a key or an upload has
//! them too.
//!
//! Purging a *tiny* entry frees nothing at once, and a trash may have millions. So a step takes only a few of them for
//! each choice. A trash that has more is *backlogged*: the choice goes on to the next step without it, and the step
//! catches up afterwards.
//!
//! Invariants:
//! - a step deletes nothing until those before it have nothing left, except in backlogged trashes. The steps after
//!   the files wait for those too, unless writes are about to be refused;
//! - files are evicted oldest first across all buckets that allow it, each one whole, while these are above
//!   their limit. Those within a camera's share are skipped;
//! - an entry whose bytes are live frees only its records, and may become the only copy. So it stays until
//!   its last live copy is evicted, unless it is short-lived or nothing else is left.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft::Index;
use replica::{
    Error,
    state::{self, AgeEntry, Bucket, PurgeCause, Trash, TrashEntry, TrashList, TrashPosition},
};
use storage::StateStore;

use super::{
    buckets::evicting_buckets,
    deletion::{Choice, DELETED_MAX, Deletion, ENTRY_BYTES, is_tiny},
    planner::Quota,
    trash::is_spared,
    view::StateView,
};
use crate::{
    data::expiry_clock::ExpiryClock,
    space::disk::planted::{Bug, is_planted},
};

/// The most entries that a step skips in one choice. The next choice continues behind them.
pub const SKIPPED_MAX: usize = 2_000;
/// Skipped entries may qualify later. Up to this many are simply read again for each choice.
const REREAD_MAX: usize = SKIPPED_MAX / 2;
/// If more were skipped, reading them again is delayed by one choice per this many entries, so that a moved
/// archive costs little.
const REREAD_PER_CHECK: usize = 100;
/// Purging a tiny entry costs as much of a step's `SKIPPED_MAX` as skipping this many.
const TINY_PURGE_COST: usize = SKIPPED_MAX / DELETED_MAX;

const STEPS: [Step; 6] =
    [Step::ShortLived, Step::SecondCopies, Step::Oldest, Step::LaterVersions, Step::Remaining, Step::Records];

/// A class of files or entries to delete. The variants are declared in the order of deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    /// Versions that were live for under an hour, such as a webcam's old frames.
    ShortLived,
    /// The bytes that moves and restores within a bucket have stored twice, as old versions did.
    SecondCopies,
    /// The files and entries of the buckets with `delete-oldest`, by age.
    Oldest,
    /// The entries whose key has an earlier entry, unless their bytes are live.
    LaterVersions,
    /// All other entries whose bytes are not live.
    Remaining,
    /// The entries whose bytes are live, if their records would otherwise stop the writes.
    Records,
}

/// The files that are evicted next, the oldest first.
#[derive(Default)]
pub struct OldestFiles<'a> {
    pub files: VecDeque<(&'a Bucket, AgeEntry)>,
    /// Files that arrived after this revision may be missing from `files`; `None` if no list was cut short.
    pub end: Option<Index>,
}

impl OldestFiles<'_> {
    /// Returns whether the search of some list has paused before the first of `files`, so that the oldest file is not
    /// known yet.
    pub fn is_paused(&self) -> bool {
        self.end.is_some_and(|end| self.files.front().is_none_or(|(_, file)| file.revision > end))
    }
}

/// Chooses the deletions for disk space, and remembers how far each step has searched.
#[derive(Debug, Default)]
pub struct EvictionOrder {
    cursors: BTreeMap<Step, Cursor>,
    /// The bytes of short-lived versions that are still to be purged, because later steps went ahead of them.
    owed_bytes: u64,
}

/// How far a step has searched the trashes.
#[derive(Debug, Default)]
struct Cursor {
    /// The last entry that was visited in each trash, by the name of its bucket.
    positions: BTreeMap<String, TrashPosition>,
    /// The number of skipped entries. `rewind_if_due` counts it down.
    skipped: usize,
}

impl EvictionOrder {
    /// Restarts the search of each step whose skipped entries are due to be read again. Call this once before
    /// each choice, whether space is short or not.
    pub fn rewind_if_due(&mut self) {
        self.cursors.retain(|_, cursor| {
            cursor.skipped = cursor.skipped.saturating_sub(REREAD_PER_CHECK);
            cursor.skipped > REREAD_MAX
        });
    }

    /// Returns the choice of the first step that has one, or `None` if nothing can be deleted now.
    pub fn next(
        &mut self,
        state: &dyn StateStore,
        view: &StateView,
        clock: &ExpiryClock,
        mut oldest: OldestFiles<'_>,
        quota: Quota,
    ) -> Result<Option<Choice>, Error> {
        let is_indexing = view.buckets.iter().any(|bucket| bucket.is_being_indexed);
        let is_urgent = quota.urgent_bytes > 0;

        let mut search = Search::new(state, view, clock, quota);
        for step in STEPS {
            let has_backlog = !search.backlogged.is_empty();
            let must_wait = if step > Step::Oldest {
                // Files that are not indexed yet must be evicted before the rest of the trash is purged.
                is_indexing || search.deletion.has_others() || (search.has_progress() && !is_urgent)
            } else {
                search.deletion.has_others() && !has_backlog
            };
            if must_wait || search.is_paused || search.has_enough() {
                return Ok(search.finish());
            }
            if step == Step::Records && !is_urgent {
                break;
            }

            let files =
                if step == Step::Oldest { std::mem::take(&mut oldest) } else { OldestFiles::default() };
            search.run(step, self.cursors.entry(step).or_default(), files)?;
            if step == Step::ShortLived && !search.backlogged.is_empty() {
                self.owed_bytes = self.owed_bytes.max(quota.wanted_bytes);
            }
        }

        // If the trashes still have bytes of their own, a skipped entry has become the only copy. Start over.
        if !search.has_progress() && view.held.trash_bytes > 0 {
            self.cursors.clear();
        }
        Ok(search.finish())
    }

    /// Returns whether short-lived versions are still to be purged, although no space is wanted any more.
    pub fn is_catching_up(&self) -> bool {
        self.owed_bytes > 0
    }

    /// Chooses short-lived versions that later steps went ahead of; `None` once enough of them are purged.
    pub fn catch_up(
        &mut self,
        state: &dyn StateStore,
        view: &StateView,
        clock: &ExpiryClock,
    ) -> Result<Option<Choice>, Error> {
        if !self.is_catching_up() {
            return Ok(None);
        }

        let quota = Quota { wanted_bytes: self.owed_bytes, ..Quota::default() };
        let mut search = Search::new(state, view, clock, quota);
        search.run(
            Step::ShortLived,
            self.cursors.entry(Step::ShortLived).or_default(),
            OldestFiles::default(),
        )?;

        let purged_bytes = search.deletion.freed_bytes + search.deletion.tiny_entries as u64 * ENTRY_BYTES;
        self.owed_bytes =
            if search.has_progress() { self.owed_bytes.saturating_sub(purged_bytes) } else { 0 };
        Ok(search.finish())
    }
}

impl Step {
    /// Returns the list of each trash that this step searches.
    fn list(self) -> TrashList {
        match self {
            Step::ShortLived | Step::LaterVersions => TrashList::Later,
            Step::Oldest => TrashList::ByAge,
            Step::SecondCopies | Step::Remaining | Step::Records => TrashList::All,
        }
    }

    /// Returns whether this step searches `trash`.
    fn covers(self, trash: &Trash, view: &StateView) -> bool {
        match self {
            Step::ShortLived => !is_planted(Bug::OldFramesStay),
            Step::SecondCopies => trash.entries > trash.files && trash.bytes > 0,
            Step::Oldest => evicting_buckets(&view.buckets)
                .any(|bucket| bucket.name == trash.name && trash.is_evicted_by_age(bucket.rules)),
            Step::LaterVersions | Step::Remaining | Step::Records => true,
        }
    }
}

/// The search for one choice. Each step merges the lists of all trashes that it covers.
struct Search<'a> {
    state: &'a dyn StateStore,
    view: &'a StateView,
    clock: &'a ExpiryClock,
    quota: Quota,
    deletion: Deletion<'a>,
    /// The names of the backlogged trashes.
    backlogged: BTreeSet<&'a str>,
    /// Whether a step has skipped `SKIPPED_MAX` entries that are not tiny. The next choice continues behind them.
    is_paused: bool,
}

/// The next entry of each trash that a step covers, with the trash's name.
type Heads<'a> = BTreeMap<TrashPosition, (&'a str, TrashEntry)>;

impl<'a> Search<'a> {
    fn new(
        state: &'a dyn StateStore,
        view: &'a StateView,
        clock: &'a ExpiryClock,
        quota: Quota,
    ) -> Search<'a> {
        let deletion = Deletion::new(state, &view.buckets, PurgeCause::Space);
        Search { state, view, clock, quota, deletion, backlogged: BTreeSet::new(), is_paused: false }
    }

    /// Adds the entries of `step` after `cursor` and the `oldest` files to the deletion, in order, until it has enough.
    fn run(&mut self, step: Step, cursor: &mut Cursor, mut oldest: OldestFiles<'_>) -> Result<(), Error> {
        let mut heads = Heads::new();
        for trash in self.view.filled_trashes().filter(|trash| step.covers(trash, self.view)) {
            // The last steps would take a backlog's short-lived versions for a loss, and purge its earliest ones.
            if step <= Step::Oldest || !self.backlogged.contains(trash.name.as_str()) {
                self.read_next(step, cursor, &trash.name, &mut heads)?;
            }
        }

        let mut tiny_cost = 0;
        let mut skipped = 0;
        while !self.has_enough() && !self.is_paused {
            let entry_arrival = heads.first_key_value().map(|((arrival, _), _)| *arrival);
            let file_arrival = oldest.files.front().map(|(_, file)| file.revision);
            let Some(arrival) = entry_arrival.into_iter().chain(file_arrival).min() else { break };
            if oldest.end.is_some_and(|end| arrival > end) {
                break;
            }

            // The files of a transaction share one revision, and are deleted together.
            while let Some((bucket, file)) = oldest.files.pop_front_if(|(_, file)| file.revision == arrival) {
                self.deletion.add_file(bucket, &file)?;
            }
            if entry_arrival != Some(arrival) {
                continue;
            }

            let (position, (name, entry)) = heads.pop_first().expect("it has an arrival");
            if is_tiny(&entry) && tiny_cost >= SKIPPED_MAX {
                self.backlogged.insert(name);
                continue;
            }
            let is_taken = self.take_if_qualified(step, &entry)?;
            if is_tiny(&entry) {
                tiny_cost += if is_taken { TINY_PURGE_COST } else { 1 };
            } else if !is_taken {
                skipped += 1;
                self.is_paused = skipped >= SKIPPED_MAX;
            }

            cursor.skipped += usize::from(!is_taken);
            cursor.positions.insert(name.to_owned(), position);
            self.read_next(step, cursor, name, &mut heads)?;
        }
        Ok(())
    }

    /// Returns whether the deletion frees the wanted bytes, takes the buckets down to their limit, or is
    /// full.
    fn has_enough(&self) -> bool {
        let Deletion { freed_bytes, evicted_bytes, .. } = self.deletion;
        let is_at_limit = evicted_bytes > 0 && evicted_bytes >= self.quota.above_limit_bytes;
        freed_bytes >= self.quota.wanted_bytes || is_at_limit || self.deletion.is_full()
    }

    /// Returns whether the search has found something, or has more to read.
    fn has_progress(&self) -> bool {
        !self.deletion.is_empty() || self.is_paused || !self.backlogged.is_empty()
    }

    /// Returns the choice, which is empty if the search has only skipped entries and has more to read.
    fn finish(self) -> Option<Choice> {
        self.has_progress().then(|| self.deletion.finish().unwrap_or_default())
    }

    /// Adds `entry` to the deletion if it qualifies for `step`, and returns whether it does.
    fn take_if_qualified(&mut self, step: Step, entry: &TrashEntry) -> Result<bool, Error> {
        let qualifies = match step {
            Step::ShortLived => state::is_short_lived(self.state, entry)?,
            Step::Oldest if is_spared(self.view, entry, self.clock) => false,
            Step::Oldest | Step::LaterVersions | Step::Remaining => !self.deletion.is_live(entry)?,
            Step::SecondCopies => is_second_copy(self.state, entry)?,
            Step::Records => true,
        };

        if qualifies && step == Step::ShortLived {
            self.deletion.add_short_lived(entry)?;
        } else if qualifies {
            self.deletion.add_entry(entry)?;
        }
        Ok(qualifies)
    }

    /// Reads the entry after the cursor in the trash `name`, if any, into `heads`.
    fn read_next(
        &self,
        step: Step,
        cursor: &Cursor,
        name: &'a str,
        heads: &mut Heads<'a>,
    ) -> Result<(), Error> {
        let list = step.list();
        let after = cursor.positions.get(name).copied().unwrap_or_default();
        if let Some(entry) = state::next_trash_entry(self.state, name, list, after)? {
            heads.insert(entry.position(list), (name, entry));
        }
        Ok(())
    }
}

/// Returns whether `entry` was moved or restored, and duplicates the bytes of its live file. Purging it is
/// safe: that file is in the same bucket, so it cannot be deleted without making another entry.
fn is_second_copy(state: &dyn StateStore, entry: &TrashEntry) -> Result<bool, Error> {
    let has_own_bytes = entry.own_bytes() >= state::SHARED_MIN_BYTES as u64;
    Ok(entry.departure.is_some() && has_own_bytes && state::live_copy(state, entry)?.is_some())
}
