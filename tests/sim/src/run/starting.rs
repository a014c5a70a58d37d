//! Starting boards: those that still form a cluster, and members, which continue from what their card holds.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use raft::{Membership, planted};
use replica::{FLOOR, Input, Limits, Replica, state::Applier};
use storage::Started;

use super::{
    blobs::Inventory,
    board::{Member, ObservedStatus, Process},
    forming::Forming,
    jobs::Job,
    plan::TICK,
    watchers::ChangeHistory,
    world::{Event, World},
};
use crate::properties::{AckedEntries, Property, Verdict, suspected};

impl World {
    /// Starts the board's process, unless it is running. Without a cluster on its card, an initial voter
    /// takes part in forming one, and a newcomer waits until one exists.
    pub(super) fn start(&mut self, board: usize) -> Verdict {
        if self.boards[board].process.is_some() {
            return Ok(());
        }

        let is_voter_board = !self.boards[board].is_newcomer;
        if self.boards[board].card.formation.started.is_none() {
            if is_voter_board {
                let host = &mut self.boards[board];
                host.boots += 1;
                host.process = Some(Process::Forming(Box::new(Forming::new(
                    host.card.formation.clone(),
                    self.plan.voters,
                ))));
                self.queue.post(self.now + host.interval, Event::Tick { board, boot: host.boots });
                return Ok(());
            }

            // There is no cluster yet that could add the board.
            let Some(cluster_id) = self.cluster else {
                self.queue.post(self.now + 100 * TICK, Event::Start { board });
                return Ok(());
            };
            self.boards[board].card.formation.started =
                Some(Started { cluster_id, membership: Membership::default() });
        }

        self.start_member(board)
    }

    /// Recovers a member from the board's card, and checks the recovery. If the card has lost data, the board
    /// starts over as a new node instead.
    pub(super) fn start_member(&mut self, board: usize) -> Verdict {
        let seed = self.fault_rng.draw();
        let host = &mut self.boards[board];
        let cache_max_bytes = host.settings.cache_max_bytes;
        let mut image = host.card.load(cache_max_bytes);
        let cached_log = host.card.cached_log.take();
        if let Some(cached_log) = &cached_log {
            image = cached_log.image(&host.card.formation, cache_max_bytes);
        }

        let forgot = host.card.log_before_loss.is_some();
        let generation = image.generation;
        let state = host.card.state(generation);
        let position =
            replica::state::position(&state).map_err(|error| Property::Asserts.broken(error.to_string()))?;
        let suspicion =
            storage::detect_loss(&host.card.anchor, &image, position.applied).map(|why| why.to_string());
        self.count_check(Property::HonestDisks);
        suspected(self.boards[board].id, suspicion.as_deref(), forgot)?;
        if suspicion.is_some() && !planted::is_planted(planted::Bug::SuspectCounted) {
            self.answers.suspected += 1;
            return self.set_aside(board);
        }

        let host = &mut self.boards[board];
        host.boots += 1;
        host.card.keep_only(generation);
        let boot = host.boots;
        let mut view = cached_log.unwrap_or_else(|| host.card.log.clone());
        let started = host.card.formation.started.as_ref().expect("only members are started here");
        view.set_base(position.membership.clone().or(Some((0, started.membership.clone()))));

        let config = host.settings.config(host.id, seed, boot);
        let blobs = Inventory::open(&mut host.card, &position, seed);
        let floor = if self.events < self.plan.old_events { 0 } else { FLOOR };
        let opened = Replica::open(config, Limits { floor, ..self.limits }, image, position);
        let mut replica = opened.map_err(|error| {
            Property::HonestDisks.broken(format!("{:?} does not start: {error}", host.id))
        })?;
        replica.handle(Input::DiskSpace(host.disk_space));
        let seen = ObservedStatus { applied: replica.applied(), ..ObservedStatus::default() };

        // The recovered state may lack blobs, but none that this node has deleted itself.
        let mut missing = BTreeSet::new();
        for blob in replica::state::blobs(&state, None, usize::MAX).unwrap_or_default() {
            if !host.card.blobs.contains(&blob.hash) {
                missing.insert(blob.hash);
            }
        }
        if generation != host.card.unlinked_in {
            // The state was replaced by a snapshot, which may refer to these blobs again.
            host.card.unlinked.clear();
        }
        let wrongly_unlinked = missing.iter().find(|hash| host.card.unlinked.contains(*hash)).copied();

        let member = Member {
            replica,
            applier: Applier::new(self.rules, Arc::new(state.clone())),
            state,
            generation,
            view,
            pending_batches: VecDeque::new(),
            groups: 0,
            in_flight: 0,
            applying: None,
            change_history: ChangeHistory::begin(seen.applied),
            staged: None,
            fetching: None,
            seen,
            blobs,
            acked: AckedEntries::default(),
            flushed: None,
        };
        host.process = Some(Process::Member(Box::new(member)));
        let at = self.now + host.interval;
        let id = host.id;
        self.queue.post(at, Event::Tick { board, boot });

        self.count_check(Property::BlobsAreHeld);
        Property::BlobsAreHeld.holds(wrongly_unlinked.is_none(), || {
            format!("{id:?} has unlinked a blob that its recovered state refers to")
        })?;
        let cluster = self.boards[board]
            .card
            .formation
            .started
            .as_ref()
            .map(|started| started.cluster_id)
            .unwrap_or_default();
        self.one_cluster.belongs(id, cluster)?;

        self.on_blobs_changed(board)?;
        self.schedule_repeated_crash(board);
        self.connect(board)?;
        self.request_read(board)
    }

    /// Schedules the end of the write if there is a formation record. The forming process holds the record
    /// until then.
    pub(super) fn write_record(&mut self, board: usize, record: Option<storage::Formation>) {
        if record.is_some() {
            let at = self.now + self.disk_rng.between(TICK / 2, 3 * TICK);
            self.queue.post(at, Event::Done { board, boot: self.boards[board].boots, job: Job::Record });
        }
    }

    /// Opens new streams between this board and all others.
    pub(super) fn connect(&mut self, board: usize) -> Verdict {
        let id = self.boards[board].id;
        for other in (0..self.boards.len()).filter(|other| *other != board) {
            let other_id = self.boards[other].id;
            self.feed(other, Input::Connected(id))?;
            self.feed(board, Input::Connected(other_id))?;
        }
        Ok(())
    }
}
