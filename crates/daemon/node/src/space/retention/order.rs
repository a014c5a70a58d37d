//! The order in which files and trash entries are deleted when space is short (rule 22 in `docs/internals/safety.md`).
//!
//! The first step, reclaiming data that is already deleted, is part of the eviction target (`space`). The
//! others are the [`STEPS`] here. An *entry* is a trash entry; its bytes are *live* if a key or an upload has
//! them too.
//!
//! Invariants:
//! - a step deletes nothing until those before it have nothing left;
//! - files are evicted oldest first across all buckets that allow it, each one whole, while these are above
//!   their limit. Those within a camera's share are skipped;
//! - an entry whose bytes are live frees only its records, and may become the only copy. So it stays until
//!   its last live copy is evicted, unless it is short-lived or nothing else is left.

use std::collections::{BTreeMap, VecDeque};

use raft::Index;
use replica::{
    Error,
    state::{self, AgeEntry, Bucket, PurgeCause, Trash, TrashEntry, TrashList, TrashPosition},
};
use storage::StateStore;

use super::{
    buckets::evicting_buckets,
    deletion::{Choice, Deletion},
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
pub struct EvictionOrder(BTreeMap<Step, Cursor>);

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
        self.0.retain(|_, cursor| {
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
        for step in STEPS {
            // Files that are not indexed yet must be evicted before the rest of the trash is purged.
            if step > Step::Oldest && view.buckets.iter().any(|bucket| bucket.is_being_indexed) {
                return Ok(None);
            }
            if step == Step::Records && quota.urgent_bytes == 0 {
                break;
            }

            let files =
                if step == Step::Oldest { std::mem::take(&mut oldest) } else { OldestFiles::default() };
            let search = Search::begin(state, view, clock, step, self.0.entry(step).or_default())?;
            if let Some(choice) = search.choose(files, quota)? {
                return Ok(Some(Choice { is_short_lived: step == Step::ShortLived, ..choice }));
            }
        }

        // If the trashes still have bytes of their own, a skipped entry has become the only copy. Start over.
        if view.held.trash_bytes > 0 {
            self.0.clear();
        }
        Ok(None)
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

/// One step's search, which merges the lists of all trashes that the step covers.
struct Search<'a> {
    state: &'a dyn StateStore,
    view: &'a StateView,
    clock: &'a ExpiryClock,
    step: Step,
    cursor: &'a mut Cursor,
    /// The next entry of each trash, with the trash's name.
    heads: BTreeMap<TrashPosition, (&'a str, TrashEntry)>,
    deletion: Deletion<'a>,
}

impl<'a> Search<'a> {
    /// Resumes the search at `cursor`, by reading the next entry of each trash.
    fn begin(
        state: &'a dyn StateStore,
        view: &'a StateView,
        clock: &'a ExpiryClock,
        step: Step,
        cursor: &'a mut Cursor,
    ) -> Result<Search<'a>, Error> {
        let cause = if step == Step::ShortLived { PurgeCause::ShortLived } else { PurgeCause::Space };
        let deletion = Deletion::new(state, &view.buckets, cause);

        let mut search = Search { state, view, clock, step, cursor, heads: BTreeMap::new(), deletion };
        for trash in view.filled_trashes().filter(|trash| step.covers(trash, view)) {
            search.read_next(&trash.name)?;
        }
        Ok(search)
    }

    /// Adds entries and `oldest` files to the deletion, in order, until it has enough. Returns `None` if none
    /// qualifies. After `SKIPPED_MAX` skipped entries, returns the choice so far even if it is empty.
    fn choose(mut self, mut oldest: OldestFiles<'_>, quota: Quota) -> Result<Option<Choice>, Error> {
        let skipped_end = self.cursor.skipped + SKIPPED_MAX;
        while !self.has_enough(quota) {
            if self.cursor.skipped >= skipped_end {
                return Ok(Some(self.deletion.finish().unwrap_or_default()));
            }

            let entry_arrival = self.heads.first_key_value().map(|((arrival, _), _)| *arrival);
            let file_arrival = oldest.files.front().map(|(_, file)| file.revision);
            let Some(arrival) = entry_arrival.into_iter().chain(file_arrival).min() else { break };
            if oldest.end.is_some_and(|end| arrival > end) {
                break;
            }

            // The files of a transaction share one revision, and are deleted together.
            while let Some((bucket, file)) = oldest.files.pop_front_if(|(_, file)| file.revision == arrival) {
                self.deletion.add_file(bucket, &file)?;
            }
            if entry_arrival == Some(arrival) {
                self.take_entry()?;
            }
        }

        Ok(self.deletion.finish())
    }

    /// Returns whether the deletion frees the wanted bytes, takes the buckets down to their limit, or is
    /// full.
    fn has_enough(&self, quota: Quota) -> bool {
        let Deletion { freed_bytes, evicted_bytes, .. } = self.deletion;
        let is_at_limit = evicted_bytes > 0 && evicted_bytes >= quota.above_limit_bytes;
        freed_bytes >= quota.wanted_bytes || is_at_limit || self.deletion.is_full()
    }

    /// Adds the first entry of `heads` to the deletion if it qualifies for this step, and skips it otherwise.
    fn take_entry(&mut self) -> Result<(), Error> {
        let (position, (name, entry)) = self.heads.pop_first().expect("the caller has seen it");
        let qualifies = match self.step {
            Step::ShortLived => state::is_short_lived(self.state, &entry)?,
            Step::Oldest if is_spared(self.view, &entry, self.clock) => false,
            Step::Oldest | Step::LaterVersions | Step::Remaining => !self.deletion.is_live(&entry)?,
            Step::SecondCopies => is_second_copy(self.state, &entry)?,
            Step::Records => true,
        };

        if qualifies {
            self.deletion.add_entry(&entry)?;
        } else {
            self.cursor.skipped += 1;
        }

        self.cursor.positions.insert(name.to_owned(), position);
        self.read_next(name)
    }

    /// Reads the entry after the cursor in the trash `name`, if any, into `heads`.
    fn read_next(&mut self, name: &'a str) -> Result<(), Error> {
        let list = self.step.list();
        let after = self.cursor.positions.get(name).copied().unwrap_or_default();
        if let Some(entry) = state::next_trash_entry(self.state, name, list, after)? {
            self.heads.insert(entry.position(list), (name, entry));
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
