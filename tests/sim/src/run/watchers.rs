//! Watchers of the keys, and the changes that members send them.
//!
//! Each member keeps the changes of its recently applied entries. A watcher follows one member, and
//! reconnects to any member when that one stops or the connection breaks. The watcher then names the last
//! entry that it has received completely. A member that does not know all changes since then refuses it.

use raft::{
    Index,
    planted::{Bug, is_planted},
};
use replica::state::{Applied, Change};

use super::{
    plan::TICK,
    world::{Event, World},
};
use crate::properties::{Property, Verdict, all_delivered};

/// The most changes that a member remembers.
const KEPT_MAX: usize = 100;
const PAUSE_MAX_TICKS: u64 = 25;
/// The most changes in one message. It is low so that connections break in the middle of an entry.
const MESSAGE_MAX_CHANGES: u64 = 3;
/// The chance that a watcher's connection breaks before a message.
const MOVES_PERMILLE: u64 = 150;
/// After more refusals than this without progress, a watcher restarts from the present keys. Only progress
/// resets the count: a member that was removed and does not know it yet refuses nobody, but has no news.
const REFUSED_MAX: u32 = 12;
/// Rounds in which every watcher must have received everything, once all members agree.
const LAST_ROUNDS: usize = 2_000;

/// The changes that a member can report.
#[derive(Debug)]
pub struct ChangeHistory {
    /// The history covers all entries after this one, up to `through`.
    since: Index,
    through: Index,
    changes: Vec<Change>,
    /// With a planted bug: the next changes are left out of the history.
    is_silent: bool,
}

#[derive(Debug, Default)]
pub struct Watcher {
    /// Everything up to this entry was received.
    after: Index,
    /// The changes received for later entries. The last of those entries may have more.
    partial: Vec<Change>,
    /// The board to which the watcher is connected, and its boot number.
    follows: Option<(usize, u64)>,
    /// The number of refusals since the watcher last made progress.
    refused: u32,
}

impl ChangeHistory {
    /// Creates an empty history at `applied`. A member does not know the changes that led to its first state.
    pub fn begin(applied: Index) -> ChangeHistory {
        ChangeHistory { since: applied, through: applied, changes: Vec::new(), is_silent: false }
    }

    /// Restarts the history at `applied`, after a snapshot has replaced the state.
    pub fn jump_to(&mut self, applied: Index) {
        if is_planted(Bug::SnapshotHidesChanges) {
            self.through = applied;
        } else {
            *self = ChangeHistory::begin(applied);
        }
    }

    /// Handles the loss of leadership, which makes a difference only with a planted bug.
    pub fn deposed(&mut self) {
        self.is_silent = is_planted(Bug::DeposedHidesChanges);
    }

    /// Moves the changes from `applied` into the history, and drops the oldest entries if it is full.
    pub fn add(&mut self, applied: &mut Applied) {
        self.through = applied.through.index;
        if !std::mem::take(&mut self.is_silent) {
            self.changes.append(&mut applied.changes.keys);
        }

        if let Some(last_dropped) = self.changes.len().checked_sub(KEPT_MAX + 1) {
            self.since = self.changes[last_dropped].revision;
            self.changes.retain(|change| change.revision > self.since);
        }
    }

    /// Returns the next changes after the entry `after`, skipping the `received` ones that this connection
    /// has delivered. If they end at an entry's boundary, also returns the index through which they are
    /// complete. Returns `None` if the history does not reach back to `after`.
    fn next(&self, after: Index, received: usize, changes_max: usize) -> Option<(&[Change], Option<Index>)> {
        if after < self.since {
            return None;
        }

        let is_known = |change: &Change| {
            if is_planted(Bug::ChangeReportedTwice) {
                change.revision < after
            } else {
                change.revision <= after
            }
        };
        let left = &self.changes[self.changes.partition_point(is_known) + received..];
        let (now, later) = left.split_at(changes_max.min(left.len()));

        let complete = match (now.last(), later.first()) {
            (_, None) => Some(self.through),
            (Some(last), Some(next)) if last.revision < next.revision => Some(last.revision),
            _ => None,
        };
        Some((now, complete))
    }
}

impl World {
    /// Runs one step of a watcher, and schedules the next.
    pub(super) fn watch(&mut self, watcher: usize) -> Verdict {
        let pause = self.client_rng.between(1, PAUSE_MAX_TICKS) * TICK;
        self.queue.post(self.now + pause, Event::Watch { watcher });
        self.listen(watcher)
    }

    /// Lets the watcher receive one message, or reconnect if its connection has broken.
    fn listen(&mut self, watcher: usize) -> Verdict {
        let is_running = |(board, boot): &(usize, u64)| {
            self.boards[*board].boots == *boot && self.boards[*board].member().is_some()
        };
        let changes_max = self.client_rng.between(1, MESSAGE_MAX_CHANGES) as usize;
        if self.client_rng.chance(MOVES_PERMILLE) {
            return self.move_on(watcher);
        }
        let Some((board, _)) = self.watchers[watcher].follows.filter(is_running) else {
            return self.move_on(watcher);
        };

        let observer = &mut self.watchers[watcher];
        let change_history = &self.boards[board].member().expect("it runs").change_history;
        let Some((changes, complete)) =
            change_history.next(observer.after, observer.partial.len(), changes_max)
        else {
            observer.follows = None;
            observer.refused += 1;
            if observer.refused > REFUSED_MAX {
                *observer = Watcher { after: change_history.through, ..Watcher::default() };
                self.answers.watch_restarts += 1;
            }
            return Ok(());
        };

        observer.partial.extend_from_slice(changes);
        match complete.filter(|complete| *complete > observer.after) {
            Some(complete) => self.complete(watcher, complete),
            None => Ok(()),
        }
    }

    /// Connects the watcher to a random member, and discards the changes that are not known to be complete.
    fn move_on(&mut self, watcher: usize) -> Verdict {
        let last = self.watchers[watcher].partial.last().map(|change| change.revision);
        if let Some(last) = last
            && is_planted(Bug::PartOfRevisionCounts)
        {
            self.complete(watcher, last)?;
        }

        self.answers.watched_on += u64::from(last.is_some());
        self.watchers[watcher].partial.clear();
        let board = self.any_member();
        self.watchers[watcher].follows = board.map(|board| (board, self.boards[board].boots));
        Ok(())
    }

    /// Advances the watcher to `through`, and checks that it has received exactly the changes up to there.
    fn complete(&mut self, watcher: usize, through: Index) -> Verdict {
        self.count_check(Property::Watches);
        let observer = &mut self.watchers[watcher];
        observer.refused = 0;
        let after = std::mem::replace(&mut observer.after, through);
        let received = std::mem::take(&mut observer.partial);
        self.answers.watched += received.len() as u64;
        all_delivered(&self.model, after, through, &received)
    }

    /// Checks that every watcher catches up with the end of the log. All members must agree by now.
    pub(super) fn watch_to_the_end(&mut self) -> Verdict {
        let end = self.ledger.end();
        for watcher in 0..self.watchers.len() {
            for _ in 0..LAST_ROUNDS {
                if self.watchers[watcher].after < end {
                    self.listen(watcher)?;
                }
            }

            let after = self.watchers[watcher].after;
            Property::Watches.holds(after == end, || {
                format!("a watcher hears nothing after {after}; the log ends at {end}")
            })?;
        }
        Ok(())
    }
}
