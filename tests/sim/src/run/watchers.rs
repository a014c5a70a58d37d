//! Watchers of the keys, and the changes that members send them.
//!
//! Each member keeps what the entries changed that it has applied. A watcher follows one member, and goes on
//! with another one when that member ends or the connection breaks. It then names the last entry that it
//! has received completely. A member that does not know all changes since then refuses it.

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

/// A member remembers only so many changes.
const KEPT_MAX: usize = 100;
const PAUSE_MAX_TICKS: u64 = 25;
/// One message carries at most so many changes, so that connections break in the middle of an entry.
const MESSAGE_MAX_CHANGES: u64 = 3;
const MOVES_PERMILLE: u64 = 150;
/// A watcher that is refused so often, and receives nothing in between, restarts from the present keys. A
/// member that was removed and does not know it yet refuses nobody, but has no news either.
const REFUSED_MAX: u32 = 12;
/// Rounds in which every watcher must have received everything, once all members agree.
const LAST_ROUNDS: usize = 2_000;

/// The changes that a member can report.
#[derive(Debug)]
pub struct ChangeHistory {
    /// It knows the changes of all entries after this one, up to `through`.
    since: Index,
    through: Index,
    changes: Vec<Change>,
    /// With a planted bug: it does not report the next changes.
    is_silent: bool,
}

#[derive(Debug, Default)]
pub struct Watcher {
    /// Everything up to this entry was received.
    after: Index,
    /// What was received of later entries, the last of which may have changed more.
    partial: Vec<Change>,
    /// The board, and the run of its process.
    follows: Option<(usize, u64)>,
    refused: u32,
}

impl ChangeHistory {
    /// A member begins with a state, and does not know what led to it.
    pub fn begin(applied: Index) -> ChangeHistory {
        ChangeHistory { since: applied, through: applied, changes: Vec::new(), is_silent: false }
    }

    /// The state was replaced by a snapshot.
    pub fn jump_to(&mut self, applied: Index) {
        if is_planted(Bug::SnapshotHidesChanges) {
            self.through = applied;
        } else {
            *self = ChangeHistory::begin(applied);
        }
    }

    /// The member does not lead any more, which must make no difference.
    pub fn deposed(&mut self) {
        self.is_silent = is_planted(Bug::DeposedHidesChanges);
    }

    /// Takes the changes out of `applied`.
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

    /// The next changes after an entry, and the entry that is complete with them. `None` if this member does
    /// not know all of them. `received`: how many of them this connection has delivered already.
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
    pub(super) fn watch(&mut self, watcher: usize) -> Verdict {
        let pause = self.client_rng.between(1, PAUSE_MAX_TICKS) * TICK;
        self.queue.post(self.now + pause, Event::Watch { watcher });
        self.listen(watcher)
    }

    /// The watcher receives something, or looks for another member.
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

    /// Looks for a member. What was received of an incomplete entry does not count.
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

    fn complete(&mut self, watcher: usize, through: Index) -> Verdict {
        self.count_check(Property::Watches);
        let observer = &mut self.watchers[watcher];
        observer.refused = 0;
        let after = std::mem::replace(&mut observer.after, through);
        let received = std::mem::take(&mut observer.partial);
        self.answers.watched += received.len() as u64;
        all_delivered(&self.model, after, through, &received)
    }

    /// Once all members agree, every watcher hears of the last change.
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
