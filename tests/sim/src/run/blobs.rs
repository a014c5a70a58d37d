//! Simulates how a member fetches missing blobs and deletes unreferenced ones. It uses the product's own
//! lists, often with limits so low that they overflow.
//!
//! A *folder* holds the blobs whose hashes have the same first byte. A *collection* deletes unreferenced
//! blobs after a `collect` log entry.

use std::collections::{BTreeMap, BTreeSet};

use raft::{
    Index, NodeId,
    planted::{Bug, is_planted},
};
use replica::{
    Input,
    blobs::{GarbageBlobs, GarbageCandidates, MissingBlobs},
    state::{self, BlobRef, Position},
};
use storage::MemState;

use super::{
    board::{Member, Process},
    card::{Card, Hash},
    jobs::{Job, flush_up_to},
    plan::TICK,
    world::{Event, World},
};
use crate::properties::{BlobsAreHeld, Property, Verdict};

/// How often a board looks for blobs that it lacks.
const PULL_TICKS: u64 = 6;
/// The most folders that one pull checks.
const CHECKED_FOLDERS: usize = 160;
/// The possible capacities of the lists of missing and garbage blobs. Each process picks one.
const LIMITS_BLOBS: [usize; 3] = [2, 8, 1_000];

/// A process's in-memory bookkeeping of its blobs.
#[derive(Debug)]
pub struct Inventory {
    pub missing: MissingBlobs,
    pub garbage: GarbageBlobs,
    /// For each blob, the collect entry at which this member last confirmed that it has the blob.
    pub promised: BTreeMap<Hash, Index>,
    /// The applied index at the first read since the start. Only collections after it are carried out.
    pub collects_from: Option<Index>,
    /// The index of the `collect` entry whose collection has yet to run.
    collecting: Option<Index>,
    /// Whether a `Job::Pull` is scheduled.
    pulling: bool,
    /// The last `Input::Garbage` that the replica was given.
    reported_garbage: bool,
    /// The last `Input::CompleteThrough` that the replica was given.
    reported_complete: Index,
}

impl Inventory {
    /// Builds the inventory of a starting process from the lists that a clean stop saved on the card.
    pub fn open(card: &mut Card, position: &Position, seed: u64) -> Inventory {
        let limit = LIMITS_BLOBS[seed as usize % LIMITS_BLOBS.len()];
        let applied = position.applied.index;
        let complete = card.complete.take().filter(|(hash, _)| *hash == position.hash);
        let mut garbage = GarbageBlobs::new(limit, applied);
        garbage.add_all(card.released.clone());

        Inventory {
            missing: MissingBlobs::new(limit, applied, &complete.unwrap_or_default().1),
            garbage,
            promised: BTreeMap::new(),
            collects_from: None,
            collecting: None,
            pulling: false,
            reported_garbage: false,
            reported_complete: 0,
        }
    }
}

impl World {
    /// Handles a change in a board's blobs, or in its state's references to blobs: schedules a pull if there
    /// is work, and tells the replica about garbage and completeness.
    pub(super) fn on_blobs_changed(&mut self, board: usize) -> Verdict {
        let now = self.now;
        let host = &mut self.boards[board];
        let boot = host.boots;
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };
        let blobs = &mut member.blobs;
        let files = &host.card.blobs;

        for blob in
            blobs.missing.take_unchecked_blobs().into_iter().filter(|blob| !files.contains(&blob.hash))
        {
            blobs.missing.lacks(blob, 0);
        }

        let has_work = !blobs.missing.is_settled() || blobs.missing.next_folder().is_some();
        if (has_work || blobs.garbage.has_arrivals()) && !std::mem::replace(&mut blobs.pulling, true) {
            self.queue.post(now + PULL_TICKS * TICK, Event::Done { board, boot, job: Job::Pull });
        }

        let garbage = blobs.garbage.exists();
        let complete = blobs.missing.complete_through();
        let garbage_changed = std::mem::replace(&mut blobs.reported_garbage, garbage) != garbage;
        if std::mem::replace(&mut blobs.reported_complete, complete) != complete {
            BlobsAreHeld::complete(host.id, complete, &references(&member.state), files)?;
            host.card.complete_through = host.card.complete_through.max(complete);
            self.feed(board, Input::CompleteThrough(complete))?;
        }
        if garbage_changed { self.feed(board, Input::Garbage(garbage)) } else { Ok(()) }
    }

    /// Compares some folders with the state's references, and fetches missing blobs from reachable boards.
    pub(super) fn pull(&mut self, board: usize) -> Verdict {
        let reachable =
            |from: &usize| !self.network.is_cut(*from, board) && !self.network.is_cut(board, *from);
        let sources = (0..self.boards.len()).filter(|from| *from != board).filter(reachable);
        let sources: Vec<usize> = sources.filter(|from| self.boards[*from].process.is_some()).collect();
        let Some(member) = self.boards[board].member() else { return Ok(()) };
        let referenced = references(&member.state);
        let is_offered =
            |hash: &Hash| sources.iter().any(|from| self.boards[*from].card.blobs.contains(hash));
        let wanted: BTreeSet<Hash> = referenced.iter().map(|blob| blob.hash).collect();
        let offered: BTreeSet<Hash> = wanted.iter().copied().filter(is_offered).collect();

        let host = &mut self.boards[board];
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };
        let Inventory { missing, garbage, pulling, .. } = &mut member.blobs;
        *pulling = false;
        garbage.take_overdue().difference(&wanted).for_each(|hash| garbage.add(*hash));

        let mut checked = [false; 256];
        for folder in std::iter::from_fn(|| missing.take_folder()).take(CHECKED_FOLDERS) {
            checked[usize::from(folder)] = true;
        }
        let is_checked = |hash: &Hash| checked[usize::from(hash[0])];
        host.card
            .blobs
            .difference(&wanted)
            .filter(|hash| is_checked(hash))
            .for_each(|hash| garbage.arrived(*hash));
        for blob in
            referenced.iter().filter(|blob| is_checked(&blob.hash) && !host.card.blobs.contains(&blob.hash))
        {
            missing.lacks(*blob, 0);
        }

        while let Some(blob) = missing.begin_fetch(self.now, |_| true) {
            if offered.contains(&blob.hash) {
                host.card.blobs.insert(blob.hash);
                host.card.unlinked.remove(&blob.hash);
            }
            let is_missing = wanted.contains(&blob.hash) && !host.card.blobs.contains(&blob.hash);
            missing.end_fetch(blob, is_missing.then_some(self.now + 1));
        }

        self.on_blobs_changed(board)
    }

    /// Schedules the collection for the applied `collect` entry at `at`. Unreferenced blobs may be deleted
    /// only once the state that released them is durable.
    pub(super) fn begin_collection(&mut self, board: usize, at: Index) -> Verdict {
        let host = &mut self.boards[board];
        let boot = host.boots;
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };
        if member.blobs.collects_from.is_none_or(|from| at <= from) {
            return Ok(());
        }

        self.answers.collected += 1;
        member.blobs.collecting = Some(at);
        if is_planted(Bug::UnlinkBeforeFlush) {
            unlink(member, &mut host.card);
            return Ok(());
        }
        self.begin_job(board, boot, Job::Collect, TICK, 10 * TICK);
        Ok(())
    }

    /// Runs a collection: makes the state durable, and then deletes unreferenced blobs.
    pub(super) fn collect(&mut self, board: usize) -> Verdict {
        let host = &mut self.boards[board];
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };
        let applied = member.replica.applied();
        flush_up_to(member, &mut host.card, applied)?;
        unlink(member, &mut host.card);
        self.check_garbage(board)?;
        self.on_blobs_changed(board)
    }

    /// Flushes the state and saves the inventory on the card, as a process does before a clean stop.
    pub(super) fn save_inventory(&mut self, board: usize) -> Verdict {
        let host = &mut self.boards[board];
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };
        let position =
            state::position(&member.state).map_err(|error| Property::Asserts.broken(error.to_string()))?;
        flush_up_to(member, &mut host.card, position.applied.index)?;
        host.card.complete = Some((position.hash, member.blobs.missing.complete_folders()));
        host.card.released = member.blobs.garbage.to_save();
        Ok(())
    }

    /// Checks that no unreferenced blob on this board is forgotten.
    pub(super) fn check_garbage(&self, board: usize) -> Verdict {
        let host = &self.boards[board];
        let Some(member) = host.member() else { return Ok(()) };
        let mut known = member.blobs.garbage.to_save();
        known.folders.extend(member.blobs.missing.unchecked());
        BlobsAreHeld::garbage_is_known(host.id, &references(&member.state), &host.card.blobs, &known)
    }

    /// Checks that every blob to which the newest state refers is on the board of a current member.
    pub(super) fn check_all_blobs(&mut self) -> Verdict {
        self.count_check(Property::BlobsAreHeld);
        let membership = self.ledger.membership();
        BlobsAreHeld::recount(&self.model.blobs_at(self.ledger.end()), |hash| {
            self.boards.iter().any(|board| membership.contains(board.id) && board.card.blobs.contains(hash))
        })
    }
}

/// Updates the inventory after a snapshot at `applied` has replaced the state `old`. Checks that the member
/// does not report the space of released blobs as free while it still has them.
pub fn state_replaced(
    id: NodeId,
    member: &mut Member,
    old: &MemState,
    card: &Card,
    applied: Index,
) -> Verdict {
    member.blobs.missing.replaced(applied);
    member.blobs.garbage.replaced(applied);

    let is_garbage =
        |hash: &Hash| card.blobs.contains(hash) && !state::refers_to(&member.state, hash).unwrap_or(true);
    let released = references(old).into_iter().map(|blob| blob.hash).find(is_garbage);
    Property::BlobsAreHeld.holds(released.is_none() || member.blobs.garbage.swept() < applied, || {
        format!("{id:?} reports the space of {released:x?} as free, and still has it")
    })
}

/// Deletes the unreferenced candidates of the pending collection, if any. Keeps blobs that the member has
/// confirmed since that `collect` entry, because a write may be about to refer to them.
fn unlink(member: &mut Member, card: &mut Card) {
    let Some(at) = member.blobs.collecting.take() else { return };
    let candidates = member.blobs.garbage.begin_collection();

    let is_garbage = |hash: &Hash| {
        is_planted(Bug::ReleasedCountsAsUnreferenced) && candidates.blobs.contains(hash)
            || candidates.contains(hash) && !state::refers_to(&member.state, hash).unwrap_or(true)
    };
    let is_promised = |hash: &Hash| member.blobs.promised.get(hash).is_some_and(|collect| *collect >= at);
    let (kept, to_unlink): (BTreeSet<Hash>, _) =
        card.blobs.iter().copied().filter(is_garbage).partition(is_promised);

    for hash in to_unlink {
        card.blobs.remove(&hash);
        card.unlinked.insert(hash);
        card.unlinked_in = member.generation;
    }
    member
        .blobs
        .garbage
        .end_collection(GarbageCandidates { blobs: kept, folders: BTreeSet::new() }, Some(at));
}

/// Returns all blobs to which the state refers.
fn references(state: &MemState) -> Vec<BlobRef> {
    state::blobs(state, None, usize::MAX).unwrap_or_default()
}
