//! The background jobs of a member's threads, and the crashes that cancel them.
//!
//! A job is scheduled with a random duration, and takes effect all at once when that time has passed.

use std::sync::Arc;

use raft::{
    EntriesRead, Entry, Fetch, Index, LogId, NeedEntries, Snapshot,
    planted::{Bug, is_planted},
};
use replica::{
    ApplyJob, Input,
    state::{self, Applier},
};
use storage::StateStore;

use super::{
    blobs,
    board::{Member, Process, index_of},
    card::{Card, FrozenState},
    clients::TicketOwner,
    fault::Fault,
    plan::TICK,
    world::{Event, Phase, World},
};
use crate::properties::{Property, StateMachineSafety, Verdict, Violation};

/// The state flushes by itself once more than this many applied entries are not durable.
const BUFFER_ENTRIES: u64 = 40;

#[derive(Debug)]
pub enum Job {
    /// A formation record reaches the disk.
    Record,
    /// Run the apply job in `Member::applying`.
    Apply,
    /// Read log entries that a peer needs.
    Read(NeedEntries),
    /// Make the state durable up to this entry at least.
    Flush(Index),
    /// The replica learns that the flush is done.
    Flushed(LogId),
    /// Make a checkpoint of the state, for peers to fetch.
    Freeze,
    /// Fetch a snapshot from a peer.
    Fetch(Fetch),
    /// Check some folders, and fetch missing blobs.
    Pull,
    /// Retry the read that a member must complete before it collects blobs.
    InitialRead,
    /// Make the whole state durable, and delete the blobs that nothing refers to.
    Collect,
}

impl World {
    /// Schedules the end of a job, after a random time between `shortest` and `longest`.
    pub(super) fn begin_job(&mut self, board: usize, boot: u64, job: Job, shortest: u64, longest: u64) {
        let at = self.now + self.disk_rng.between(shortest, longest.max(shortest));
        self.queue.post(at, Event::Done { board, boot, job });
    }

    pub(super) fn begin_apply(&mut self, board: usize, boot: u64, job: ApplyJob) -> Verdict {
        let host = &mut self.boards[board];
        let Some(Process::Member(member)) = &mut host.process else { unreachable!("it asks for work") };

        let last = match &job {
            ApplyJob::Entries(entries) => entries.last().map(|entry| entry.id),
            ApplyJob::FromLog { last, .. } => member.view.term_at(*last).map(|term| LogId::new(term, *last)),
            ApplyJob::Switch { .. } => None,
        };
        last.map_or(Ok(()), |last| StateMachineSafety::begins(host.id, last, &host.card.log))?;

        assert!(member.applying.is_none(), "one apply job at a time");
        member.applying = Some(job);
        self.begin_job(board, boot, Job::Apply, 100, self.plan.apply_max);
        Ok(())
    }

    /// Schedules the fetch of a snapshot, unless one is in progress.
    pub(super) fn begin_fetch(&mut self, board: usize, boot: u64, fetch: Fetch) {
        let member = self.boards[board].member_mut().expect("it asks for work");
        if member.fetching.is_none() {
            member.fetching = Some(fetch);
            let longest = if self.disk_rng.chance(500) { 2 } else { 15 };
            self.begin_job(board, boot, Job::Fetch(fetch), 100, longest * TICK);
        }
    }

    /// Carries out a job whose time has passed.
    pub(super) fn job_done(&mut self, board: usize, job: Job) -> Verdict {
        match job {
            Job::Record => self.record_written(board),
            Job::Apply => self.apply(board),
            Job::Read(need) => self.read(board, need),
            Job::Flush(index) => self.flush(board, index),
            Job::Flushed(flushed) => self.feed(board, Input::Flushed(flushed)),
            Job::Freeze => {
                let host = &mut self.boards[board];
                let Some(generation) = host.member().map(|member| member.generation) else { return Ok(()) };
                let applied = host.card.freeze(generation);
                self.feed(board, Input::Checkpointed(applied))
            }
            Job::Fetch(fetch) => self.fetch(board, fetch),
            Job::Pull => self.pull(board),
            Job::InitialRead => self.request_read(board),
            Job::Collect => self.collect(board),
        }
    }

    /// Submits the read that a newly started member must complete before it collects blobs.
    pub(super) fn request_read(&mut self, board: usize) -> Verdict {
        let ticket = self.issue_ticket(TicketOwner::Start, board);
        self.feed(board, Input::Read { ticket })
    }

    /// Stores the pending formation record on the card. If the record starts the cluster, the board restarts
    /// as a member.
    fn record_written(&mut self, board: usize) -> Verdict {
        let host = &mut self.boards[board];
        let Some(Process::Forming(forming)) = &mut host.process else { return Ok(()) };
        let Some(record) = forming.written() else { return Ok(()) };

        host.card.formation = record.clone();
        self.fault_counts.increment(Fault::Formation);
        self.count_check(Property::OneCluster);
        self.one_cluster.stored(&record)?;

        if let Some(started) = record.started {
            self.cluster = Some(started.cluster_id);
            self.boards[board].process = None;
            return self.start_member(board);
        }
        Ok(())
    }

    /// Runs the pending apply job, checks its result, and reports it to the replica. The board crashes if the
    /// job has to read from a damaged log.
    fn apply(&mut self, board: usize) -> Verdict {
        let host = &mut self.boards[board];
        let id = host.id;
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };
        let job = member.applying.take().expect("a job that ends was begun");

        let entries: Vec<Entry> = match job {
            ApplyJob::Entries(entries) => entries,
            ApplyJob::FromLog { first, last, max_bytes } => {
                // The log may return fewer entries than requested.
                let max_bytes = max_bytes.min(self.disk_rng.between(1, 4_000) as usize);
                if host.card.rotten.is_some_and(|rotten| rotten <= last) {
                    return self.crash(board);
                }
                let entries = host.card.log.read(first, last, max_bytes);
                if entries.is_empty() {
                    return self.feed(board, Input::NothingApplied);
                }
                entries
            }
            ApplyJob::Switch { generation } => return self.switch(board, generation),
        };

        let applied = member.applier.apply(&entries);
        let mut applied = applied.map_err(|error| Property::StateMachineSafety.broken(error.to_string()))?;
        member.change_history.add(&mut applied);
        // A database also writes by itself, when its buffer is full.
        flush_up_to(member, &mut host.card, applied.through.index.saturating_sub(BUFFER_ENTRIES))?;

        for blob in &applied.blobs {
            // A blob that is referred to again does not count as unlinked any more.
            host.card.unlinked.remove(&blob.hash);
        }
        member.blobs.missing.applied(&applied);
        member.blobs.garbage.applied(&applied);

        self.count_check(Property::StateMachineSafety);
        self.state_machine.applied(id, &entries, &applied, &self.ledger)?;
        self.feed(board, Input::Applied(applied))?;
        self.on_blobs_changed(board)
    }

    /// Replaces the member's state with the installed snapshot of this generation.
    fn switch(&mut self, board: usize, generation: u64) -> Verdict {
        let host = &mut self.boards[board];
        let id = host.id;
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };
        assert_eq!(host.card.log.generation, generation, "the log on the disk names what is switched to");

        let old = std::mem::replace(&mut member.state, host.card.state(generation));
        member.applier = Applier::new(self.rules, Arc::new(member.state.clone()));
        member.generation = generation;
        host.card.keep_only(generation);

        let position =
            state::position(&member.state).map_err(|error| Property::Asserts.broken(error.to_string()))?;
        member.change_history.jump_to(position.applied.index);
        blobs::state_replaced(id, member, &old, &host.card, position.applied.index)?;
        for blob in state::blobs(&member.state, None, usize::MAX).unwrap_or_default() {
            host.card.unlinked.remove(&blob.hash);
        }

        self.state_machine.hash(id, position.applied.index, position.hash)?;
        self.feed(board, Input::Switched(position))?;
        self.on_blobs_changed(board)
    }

    /// Reads log entries from the card for a peer. The board crashes if the log is damaged up to there.
    fn read(&mut self, board: usize, need: NeedEntries) -> Verdict {
        let host = &self.boards[board];
        if host.card.rotten.is_some_and(|rotten| rotten <= need.last) {
            return self.crash(board);
        }
        // If the log was truncated or compacted in the meantime, the answer is useless.
        let entries = host.card.log.read(need.first, need.last, need.max_bytes);
        self.feed(board, Input::EntriesRead(EntriesRead { peer: need.peer, term: need.term, entries }))
    }

    fn flush(&mut self, board: usize, index: Index) -> Verdict {
        let host = &mut self.boards[board];
        let boot = host.boots;
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };
        let flushed = flush_up_to(member, &mut host.card, index)?;
        // More entries are applied before the replica learns of the flush.
        self.begin_job(board, boot, Job::Flushed(flushed), 100, 8 * TICK);
        Ok(())
    }

    /// Copies a peer's checkpoint and stages it as the next generation. Gives up if the checkpoint is
    /// unreachable or gone, or if another snapshot is being installed.
    fn fetch(&mut self, board: usize, fetch: Fetch) -> Verdict {
        let from = index_of(fetch.from);
        let reachable = !self.network.is_cut(from, board) && !self.network.is_cut(board, from);
        let source = &self.boards[from];
        let copy = match source.member() {
            Some(member) if source.id == fetch.from && reachable => {
                source.card.frozen(member.generation).filter(|frozen| frozen.applied == fetch.mark).cloned()
            }
            _ => None,
        };

        let host = &mut self.boards[board];
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };
        member.fetching = None;
        let Some(copy) = copy else { return Ok(()) };

        let generation = member.replica.next_generation();
        if generation <= member.generation
            || member.applying.as_ref().is_some_and(|job| matches!(job, ApplyJob::Switch { .. }))
        {
            return Ok(());
        }
        // A generation that the log already names must not be overwritten.
        if generation == member.generation || host.card.log.generation >= generation {
            return Ok(());
        }

        let position = host.card.stage(generation, &copy);
        member.staged = Some((generation, position.membership.clone()));
        let snapshot = Snapshot { mark: position.applied, generation, membership: position.membership };
        self.feed(board, Input::Staged(snapshot))
    }

    /// Cuts the power and restores it some time later.
    pub(super) fn crash(&mut self, board: usize) -> Verdict {
        let down_time = if self.phase == Phase::Safety { self.down_time() } else { TICK };
        self.power_off(board)?;
        self.queue.post(self.now + down_time, Event::Start { board });
        Ok(())
    }

    /// Chooses how long a crashed board stays off. Often the time is so short that an election is still in
    /// progress when the board returns.
    fn down_time(&mut self) -> u64 {
        let longest = if self.fault_rng.chance(500) { 8 } else { 150 };
        self.fault_rng.between(TICK / 2, longest * TICK)
    }

    /// Cuts the power without scheduling a restart. With `Fault::LostWrites`, writes in progress may be lost.
    pub(super) fn power_off(&mut self, board: usize) -> Verdict {
        if self.boards[board].process.is_none() {
            return Ok(());
        }

        let survival_permille = if self.plan.has(Fault::LostWrites) { 500 } else { 1_000 };
        let written = match &self.boards[board].process {
            Some(Process::Forming(forming))
                if forming.writing.is_some() && self.disk_rng.chance(survival_permille) =>
            {
                forming.writing.clone()
            }
            _ => None,
        };

        let rng = &mut self.disk_rng;
        let lost = self.boards[board].crash(|| rng.chance(survival_permille));
        if lost {
            self.fault_counts.increment(Fault::LostWrites);
        }

        if let Some(record) = written {
            self.boards[board].card.formation = record.clone();
            self.one_cluster.stored(&record)?;
            if let Some(started) = record.started {
                self.cluster = Some(started.cluster_id);
            }
        }

        self.abandon_requests(board);
        Ok(())
    }

    /// Restarts a suspect node's board as a new node, because the old id must not send messages again. Its
    /// files are set aside, but its blobs are used again.
    pub(super) fn set_aside(&mut self, board: usize) -> Verdict {
        let id = self.boards[board].id;
        if self.boards[board].process.is_some() {
            self.power_off(board)?;
        }
        let old = self.boards[board].start_over(true);
        self.dead_cards.insert(id, old);
        self.queue.post(self.now + 10 * TICK, Event::Start { board });
        Ok(())
    }
}

/// Makes the state durable up to `index` at least, and returns the last durable entry.
pub(super) fn flush_up_to(member: &mut Member, card: &mut Card, index: Index) -> Result<LogId, Violation> {
    let flushes = member.state.applied_durable().is_ok_and(|durable| durable.index < index);
    if flushes && is_planted(Bug::AppliedNotAtomic) {
        // The planted bug: of the writes since the last flush, only the applied index is saved.
        let newest = FrozenState::of(&member.state);
        let older = member.flushed.replace(newest);
        card.stale_state = older.map(|older| (member.generation, older));
    }
    member.state.flush_up_to(index).map_err(|error| Property::Asserts.broken(error.to_string()))
}
