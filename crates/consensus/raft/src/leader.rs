//! Leading: replication, commit, heartbeats, stepping down.
//!
//! Invariants:
//! - only entries of the leader's own term are committed by counting (the paper's section 5.4.2); the leader
//!   counts itself at its own durable index;
//! - the total size of the entries sent to a peer and not yet durable there is limited;
//! - a leader that does not hear from a quorum for an election timeout steps down (CheckQuorum);
//! - a leader steps down if its disk has still not written what the others committed long ago, see
//!   [`Node::detect_disk_stall`];
//! - new data is refused unless the leader and a quorum have reported enough free space in this term.
//!
//! A peer's *window* is that limit on its entries in flight. Its *floor* is the free disk space below which
//! it accepts entries only from a leader that refuses new data. The log's *mark* is the last compacted entry.

use std::collections::{BTreeMap, VecDeque};

use crate::{
    Append, DiskSpace, EntriesRead, Entry, Index, LogId, Message, NeedEntries, Node, NodeId, Payload, Report,
    planted::{Bug, is_planted},
    progress::{Mode, Progress, Validity},
    reads::ReadRounds,
    role::{CommitSamples, Leader, Role},
    slow_disk::SlowDiskDetector,
};

/// A disk counts as hung if a write takes longer than this many times `disk_stall_ticks`, even if the others
/// cannot commit without it.
const HUNG_DISK_FACTOR: u64 = 5;

/// How long a silent peer's free-space report stays valid, in election timeouts.
const SPACE_REPORT_ELECTION_TIMEOUTS: u64 = 4;

impl Node {
    /// Takes the entries that [`crate::Output::need_entries`] asked for. They are dropped if the term or the
    /// role has changed meanwhile.
    pub fn entries_read(&mut self, read: EntriesRead) {
        let term = self.hard_state.term;
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(peer) = leader.peers.get_mut(&read.peer) else { return };
        if read.term != term {
            return;
        }

        peer.is_reading_entries = false;
        if peer.mode == Mode::Replicate
            && read.entries.first().is_some_and(|entry| entry.id.index == peer.next_index)
        {
            self.send_entries(read.peer, read.entries);
        }
    }

    /// Reports a new connection to a peer. Messages on the old one may be lost, so no entries are sent until
    /// it is known where to continue.
    pub fn reconnected(&mut self, id: NodeId) {
        self.record_acceptance(id);
        if let Role::Leader(leader) = &mut self.role
            && let Some(peer) = leader.peers.get_mut(&id)
        {
            peer.become_probe(peer.next_index);
            self.probe(id);
        }
    }

    pub(crate) fn become_leader(&mut self) {
        let last = self.log.last().index;
        let me = self.config.id;
        let peers: BTreeMap<NodeId, Progress> = self
            .membership()
            .members()
            .filter(|id| *id != me)
            .map(|id| (id, Progress::new(last + 1, self.now)))
            .collect();
        let uncommitted_bytes = self.log.bytes_within(self.commit_index + 1, last);

        self.failed_candidacies = 0;
        self.role = Role::Leader(Box::new(Leader {
            peers,
            noop_index: last + 1,
            rounds: ReadRounds::default(),
            heartbeat_deadline: self.now,
            uncommitted_bytes,
            syncs: VecDeque::new(),
            slow_disk: SlowDiskDetector::default(),
            transfer: None,
            step_down_deadline: None,
            tried_transfer_before_removal: false,
            next_space_transfer_at: self.now,
            offer: None,
            agreed: None,
            commit_samples: CommitSamples { older: last + 1, newer: last + 1, at: self.now },
        }));

        // The first message to the peers is an empty append: it ends their candidacies and finds out where
        // the logs agree.
        self.heartbeat();
        self.append_as_leader(Payload::Noop);
    }

    pub(crate) fn append_as_leader(&mut self, payload: Payload) -> LogId {
        let entry = Entry { id: LogId::new(self.hard_state.term, self.log.last().index + 1), payload };
        let id = entry.id;
        if let Role::Leader(leader) = &mut self.role {
            leader.uncommitted_bytes += entry.size_bytes();
        }
        self.push_entry(entry);
        id
    }

    /// Does a leader's periodic work: checks whether to step down or to transfer leadership, tracks how far
    /// the peers lag, and sends the heartbeat or a new commit index when they are due.
    pub(crate) fn tick_leader(&mut self) {
        if !self.is_quorum_active_at(self.now) {
            self.become_follower(None);
            return;
        }
        let must_step_down = self.detect_disk_stall() || self.is_own_removal_committed();
        if must_step_down && self.try_step_down() {
            return;
        }

        self.transfer_if_low_on_space();
        self.transfer_if_disk_is_slow();
        self.drop_removed_peers();

        let now = self.now;
        let commit = self.commit_index;
        let window = self.catch_up_window();
        let Role::Leader(leader) = &mut self.role else { return };
        if !must_step_down {
            leader.step_down_deadline = None;
        }
        if leader.transfer.is_some_and(|transfer| now >= transfer.deadline) {
            leader.transfer = None;
            // New entries may follow at once, and the successor would campaign without them.
            self.out.send.retain(|envelope| !matches!(envelope.message, Message::TimeoutNow));
        }

        if now >= leader.commit_samples.at + window {
            leader.commit_samples = CommitSamples {
                older: leader.commit_samples.newer,
                newer: commit.max(leader.noop_index),
                at: now,
            };
        }
        for peer in leader.peers.values_mut() {
            peer.lag.tick(now, peer.match_index, commit, self.config.disk_stall_ticks);
        }

        if now >= leader.heartbeat_deadline || leader.rounds.has_unasked_peers() {
            self.heartbeat();
            self.send_timeout_now_if_caught_up();
        }
        self.announce_commit();
    }

    /// Sends the commit index to the peers that wait for it, so that their watches need not wait for the next
    /// heartbeat. This happens at a tick, and not at each commit, because under load the next append carries
    /// the index anyway.
    fn announce_commit(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let waiting = leader.peers.iter().filter(|(_, peer)| peer.awaits_commit(self.commit_index));
        let peers: Vec<NodeId> = waiting.map(|(id, _)| *id).collect();
        for peer in peers {
            self.probe(peer);
        }
    }

    /// Handles a peer's acknowledgement, which may commit entries, confirm reads or let a transfer proceed.
    pub(crate) fn on_accepted(
        &mut self,
        from: NodeId,
        matched: Index,
        durable: Index,
        round: u64,
        report: Report,
    ) {
        let last = self.log.last().index;
        if durable > last || matched > last {
            // Only a member with another history would report this, so it does not count.
            return;
        }

        let mark = self.log.mark().index;
        if let Some(peer) = self.record_response(from, round, report) {
            if peer.mode == Mode::Snapshot {
                // The peer now needs the entries after its snapshot: see `is_needed_to_catch_up`.
                let backlog = last - matched;
                peer.catch_up_limit = last.saturating_add(backlog);
            }
            peer.record_accepted(matched, durable);
            if peer.next_index <= mark {
                peer.become_snapshot(mark);
            }

            self.advance_commit();
            self.confirm_round();
            self.send_timeout_now_if_caught_up();
        }
    }

    /// Handles a rejected append: probes again where the logs may still agree, or switches the peer to a
    /// snapshot if that is before the mark. A rejection also confirms leadership for reads.
    pub(crate) fn on_rejected(&mut self, from: NodeId, prev: Index, hint: LogId, round: u64, report: Report) {
        let possible_match = self.log.last_possible_match(hint.index, hint.term).index;
        let mark = self.log.mark().index;
        let Some(peer) = self.record_response(from, round, report) else { return };

        let is_stale = match peer.mode {
            Mode::Probe => prev.checked_add(1) != Some(peer.next_index),
            Mode::Replicate => prev <= peer.match_index,
            // The peer repeats this answer until it has fetched the snapshot.
            Mode::Snapshot => hint.index < mark,
        };

        // A peer that holds the entry at the mark hints at this entry or a later one.
        if !is_stale && hint.index < mark {
            peer.become_snapshot(mark);
            self.probe(from);
            self.confirm_round();
            return;
        }

        // A probe that brought nothing new is repeated with the next heartbeat, not at once. Otherwise a peer
        // whose disk has lost acknowledged entries would keep both ends busy at the speed of the network.
        if !is_stale && peer.become_probe(possible_match + 1) {
            self.probe(from);
        }
        self.confirm_round();
    }

    /// Commits up to the highest index that is durable on a quorum, if that entry is of the current term.
    pub(crate) fn advance_commit(&mut self) {
        let me = self.config.id;
        let own_index =
            if is_planted(Bug::LeaderCountsUnsynced) { self.log.last().index } else { self.durable.index() };
        let Role::Leader(leader) = &self.role else { return };
        let quorum_index = self.membership().quorum_value(|id| {
            if id == me { own_index } else { leader.peers.get(&id).map_or(0, Progress::counted_index) }
        });

        let is_own_term = self.log.term_at(quorum_index) == Some(self.hard_state.term)
            || is_planted(Bug::PriorTermByCounting);
        if quorum_index <= self.commit_index || !is_own_term {
            return;
        }

        let committed_bytes = self.log.bytes_within(self.commit_index + 1, quorum_index);
        self.advance_commit_to(quorum_index);
        if let Role::Leader(leader) = &mut self.role {
            leader.uncommitted_bytes = leader.uncommitted_bytes.saturating_sub(committed_bytes);
        }
    }

    /// Whether new data is refused. Free space counts only if it was reported in this term and within the
    /// last few election timeouts: a peer that is down stores nothing, however much space it had. A peer
    /// below its floor accepts entries only from a leader that refuses new data.
    pub(crate) fn lacks_space_for_data(&self) -> bool {
        let me = self.config.id;
        let Role::Leader(leader) = &self.role else { return false };
        let window = SPACE_REPORT_ELECTION_TIMEOUTS * self.config.election_max_ticks;
        let reported_space = |peer: &Progress| {
            if peer.is_active(self.now, window) { peer.disk_space() } else { DiskSpace::Unknown }
        };
        let disk_space_of = |id: NodeId| {
            if id == me {
                self.disk_space
            } else {
                leader.peers.get(&id).map_or(DiskSpace::Unknown, reported_space)
            }
        };

        self.disk_space != DiskSpace::Enough
            || !self.membership().has_quorum(|id| disk_space_of(id) == DiskSpace::Enough)
    }

    /// Sends each peer the entries that it lacks, as far as its window allows.
    pub(crate) fn flush_appends(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let peers: Vec<NodeId> = leader.peers.keys().copied().collect();
        for peer in peers {
            self.replicate_to(peer);
        }
    }

    /// Sends a peer entries until it has been sent all or its window is full. Entries that have left memory
    /// are requested from the driver.
    fn replicate_to(&mut self, id: NodeId) {
        let last = self.log.last().index;
        let durable = self.durable.index();
        let window = self.config.inflight_max_bytes;
        let max_bytes = self.config.append_max_bytes;
        let refusing = self.lacks_space_for_data();
        let is_needed = self.is_needed_for_quorum(id);

        loop {
            let Role::Leader(leader) = &mut self.role else { return };
            let Some(peer) = leader.peers.get_mut(&id) else { return };
            // A peer below its floor would not accept the entries; repeating them would only load the
            // network.
            let would_reject = peer.disk_space() == DiskSpace::Floor && !refusing;
            if peer.next_index > last || would_reject || !peer.is_window_open(window) {
                return;
            }

            match self.log.entries(peer.next_index, last, max_bytes) {
                Some(entries) => self.send_entries(id, entries),
                // The peer's reserve of disk space is meant for new entries, not for hours of missed ones,
                // unless nothing can be committed without this peer.
                None if peer.disk_space() == DiskSpace::Floor && !is_needed => return,
                None => {
                    peer.is_reading_entries = true;
                    let term = self.hard_state.term;
                    let first = peer.next_index;
                    // Entries leave memory only once they are durable. Those that are not durable exist only
                    // in memory.
                    assert!(first <= durable, "entry {first} is neither in memory nor durable");
                    self.out.need_entries.push(NeedEntries {
                        peer: id,
                        term,
                        first,
                        last: durable,
                        max_bytes,
                    });
                }
            }
        }
    }

    /// Whether nothing can be committed without this voter, because the others that respond and are above
    /// their floor are no quorum.
    fn is_needed_for_quorum(&self, id: NodeId) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let window = SPACE_REPORT_ELECTION_TIMEOUTS * self.config.election_max_ticks;
        let accepts_entries =
            |peer: &Progress| peer.is_active(self.now, window) && peer.disk_space() > DiskSpace::Floor;
        let is_available = |other: NodeId| {
            other == self.config.id || other != id && leader.peers.get(&other).is_some_and(accepts_entries)
        };
        self.membership().is_voter(id) && !self.membership().has_quorum(is_available)
    }

    fn send_entries(&mut self, id: NodeId, entries: Vec<Entry>) {
        let Some((first, last)) =
            entries.first().zip(entries.last()).map(|(first, last)| (first.id.index, last.id.index))
        else {
            return;
        };

        let bytes = entries.iter().map(Entry::size_bytes).sum();
        let append = self.build_append(first - 1, entries);
        if let Role::Leader(leader) = &mut self.role
            && let Some(peer) = leader.peers.get_mut(&id)
        {
            peer.record_sent(last, append.entries.len(), bytes);
        }
        self.send_append(id, append);
    }

    /// Probes every peer, and restarts the heartbeat timer.
    pub(crate) fn heartbeat(&mut self) {
        let due = self.now + self.config.heartbeat_ticks;
        let Role::Leader(leader) = &mut self.role else { return };
        leader.heartbeat_deadline = due;
        leader.rounds.record_all_asked();
        let peers: Vec<NodeId> = leader.peers.keys().copied().collect();
        for peer in peers {
            self.probe(peer);
        }
    }

    /// Sends an empty append that ends just before the peer's next entry. It is a heartbeat and asks whether
    /// the logs agree up to there.
    pub(crate) fn probe(&mut self, id: NodeId) {
        let Role::Leader(leader) = &self.role else { return };
        let Some(peer) = leader.peers.get(&id) else { return };
        let offer =
            leader.offer.filter(|offer| peer.mode == Mode::Snapshot && offer.index >= self.log.mark().index);
        let append = Append { offer, ..self.build_append(peer.next_index - 1, Vec::new()) };
        self.send_append(id, append);
    }

    fn build_append(&self, prev: Index, entries: Vec<Entry>) -> Append {
        let Role::Leader(leader) = &self.role else { unreachable!("only a leader appends") };
        let term =
            self.log.term_at(prev).expect("a peer's next index is never before the mark or past the end");
        Append {
            prev: LogId::new(term, prev),
            entries,
            commit: self.commit_index,
            round: leader.rounds.latest(),
            refusing: self.lacks_space_for_data(),
            offer: None,
            agreed: leader.agreed,
        }
    }

    /// Records a peer's response to an append. Returns the peer's progress, or `None` if the response must be
    /// ignored. Also probes a peer that has restarted, and notifies one whose disk has lost entries.
    fn record_response(&mut self, from: NodeId, round: u64, report: Report) -> Option<&mut Progress> {
        let now = self.now;
        let interval = now / self.config.heartbeat_ticks.max(1);
        let Role::Leader(leader) = &mut self.role else { return None };
        let latest = leader.rounds.latest();
        let peer = leader.peers.get_mut(&from)?;

        match peer.check_report(report, round.min(latest), latest, interval) {
            Validity::Valid => {}
            Validity::Outdated => return None,
            Validity::Unproven => {
                leader.rounds.advance();
                self.probe(from);
                return None;
            }
        }

        if peer.forgot {
            let durable = peer.match_index;
            self.send(from, Message::Forgot { durable });
            return None;
        }

        let Role::Leader(leader) = &mut self.role else { return None };
        // An answer to an append of another leadership carries round 0. A round beyond the latest one is
        // invalid.
        let latest = leader.rounds.latest();
        let peer = leader.peers.get_mut(&from)?;
        peer.heard_at = Some(now);
        peer.round = peer.round.max(round.min(latest));
        Some(peer)
    }

    /// CheckQuorum: whether a quorum has responded within the election timeout before `tick`.
    pub(crate) fn is_quorum_active_at(&self, tick: u64) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let me = self.config.id;
        let window = self.config.election_max_ticks;
        let is_active = |id: NodeId| {
            id == me
                || leader
                    .peers
                    .get(&id)
                    .is_some_and(|peer| tick <= peer.heard_at.unwrap_or(peer.since) + window)
        };
        self.membership().has_quorum(is_active)
    }

    /// Returns whether this disk lags far behind those of the other voters, and if so records the stalled
    /// batch.
    ///
    /// The time counts from when the others committed an entry without this disk. Before that,
    /// no other node would lead better: if all SD cards need a second for a sync, a write that waits for the
    /// previous sync takes two. If the others needed long themselves, this disk is given the same time in
    /// addition.
    ///
    /// A leader that reaches too few voters commits nothing without its own disk, although another voter that
    /// reaches more of them could. So a sync that hangs for much longer also makes the leader step down, as
    /// soon as one other voter has the entry.
    fn detect_disk_stall(&mut self) -> bool {
        let now = self.now;
        let commit = self.commit_index;
        let stall_ticks = self.config.disk_stall_ticks;
        let Role::Leader(leader) = &mut self.role else { return false };

        // Stamp the pending syncs whose first entry the others have committed since the last tick.
        let stamped_count = leader.syncs.partition_point(|sync| sync.committed_at.is_some());
        let committed_count = leader.syncs.partition_point(|sync| sync.first <= commit);
        leader
            .syncs
            .range_mut(stamped_count..committed_count.max(stamped_count))
            .for_each(|sync| sync.committed_at = Some(now));

        let Some(oldest) = leader.syncs.front().copied() else { return false };
        let quorum_ticks = oldest.committed_at.map(|at| at - oldest.since);
        let lags = quorum_ticks.is_some_and(|ticks| now - oldest.since > stall_ticks + 2 * ticks);

        let elapsed = now - oldest.since;
        let Role::Leader(leader) = &self.role else { return false };
        let mut voters = leader.peers.iter().filter(|(id, _)| self.membership().is_voter(**id));
        let is_on_other_voter = voters.any(|(_, peer)| peer.counted_index() >= oldest.first);
        let hangs = elapsed > HUNG_DISK_FACTOR * stall_ticks
            && is_on_other_voter
            && !is_planted(Bug::HungLeaderStays);

        let too_soon = is_planted(Bug::StallCountsWaiting) && elapsed > stall_ticks && is_on_other_voter;
        let stalls = lags || hangs || too_soon;
        if stalls {
            self.stalled_seq = Some(oldest.seq);
        }
        stalls
    }
}
