//! Following a leader: taking its entries, acknowledging what is durable, forwarding reads.
//!
//! Invariants:
//! - an acknowledgement is the smaller of the durable index and the last index matched by appends accepted in
//!   this term: entries on the disk beyond that may differ from the leader's log;
//! - the commit index follows the leader's only up to the last index matched in this term, for the same
//!   reason;
//! - a late append never truncates what a newer one of the same leader added: only a conflict does.
//!
//! The *floor* is the free disk space below which a follower accepts entries only from a leader that refuses
//! new data. The log's *mark* is the last compacted entry.

use crate::{
    Append, DiskSpace, Entry, Index, LogId, Message, Node, NodeId, ReadId,
    planted::{Bug, is_planted},
    role::Role,
};

impl Node {
    /// Returns whether this follower gets no new entries because its disk is below the floor, as of the last
    /// append.
    pub fn is_too_full_to_follow(&self) -> bool {
        matches!(&self.role, Role::Follower(follower) if follower.is_too_full)
    }

    /// Handles AppendEntries (the paper's figure 2): checks that the logs agree at `prev`, adds the new
    /// entries in place of any conflicting ones, and advances the commit index.
    pub(crate) fn on_append(&mut self, from: NodeId, is_current_term: bool, append: Append) {
        if !is_current_term {
            // A deposed leader learns of the newer term from the envelope. By the time this answer arrives,
            // it may lead again. It must not take a round of its earlier leadership for a new one, because it
            // would answer a read that no quorum has confirmed. So the answer carries round 0.
            self.send(
                from,
                Message::Rejected { prev: 0, hint: LogId::ZERO, round: 0, report: self.report() },
            );
            return;
        }
        if self.is_leader() {
            // Two leaders in one term mean that a member has lost its vote. This node cannot resolve that;
            // the rightful leader keeps its quorum.
            return;
        }

        self.follow(from);
        self.record_whether_too_full(&append);
        self.on_snapshot_offer(from, append.offer);
        self.out.agreed = append.agreed.or(self.out.agreed);

        let (prev, entries) = self.skip_compacted(append.prev, append.entries);
        if !self.log.contains(prev) {
            let hint = self.log.last_possible_match(prev.index.saturating_sub(1), prev.term);
            self.record_round(append.round);
            self.send(
                from,
                Message::Rejected { prev: prev.index, hint, round: append.round, report: self.report() },
            );
            return;
        }

        // Below the floor, entries are accepted only from a leader that refuses new data: what it still sends
        // fits into the reserve.
        let lacks_space = self.disk_space == DiskSpace::Floor && !append.refusing;
        let mut matched = prev.index;
        let had_entries = !entries.is_empty();
        for entry in entries {
            if !self.log.contains(entry.id) {
                if lacks_space {
                    break;
                }
                if matches!(&self.role, Role::Follower(follower) if entry.id.index <= follower.matched) {
                    // A leader never replaces what it has sent in its term. A node that does so is ignored.
                    return;
                }
                if entry.id.index <= self.commit_index {
                    // No legitimate leader lacks a committed entry, unless so many disks have lost data that
                    // no guarantee holds any more. A node that still holds the entry must not destroy it.
                    self.out.contradicted = Some(entry.id);
                    return;
                }
                if entry.id.index <= self.log.last().index {
                    self.truncate(entry.id.index);
                }
                self.push_entry(entry.clone());
            }
            matched = entry.id.index;
        }

        if is_planted(Bug::StaleAppendTruncates)
            && had_entries
            && matched < self.log.last().index
            && matched >= self.commit_index
        {
            self.truncate(matched + 1);
        }

        let last = self.log.last().index;
        let Role::Follower(follower) = &mut self.role else { return };
        follower.matched = follower.matched.max(matched);
        let commit_limit = if is_planted(Bug::CommitBeyondMatched) { last } else { follower.matched };
        let commit = append.commit.min(commit_limit).max(self.commit_index);
        self.advance_commit_to(commit);

        // An append with new entries is answered when they are durable, unless it also begins a new heartbeat
        // round.
        let is_new_round = self.record_round(append.round);
        let nothing_to_wait_for = !had_entries || self.acknowledgeable_index() >= matched;
        if is_new_round || nothing_to_wait_for {
            self.acknowledge();
        }
    }

    fn record_whether_too_full(&mut self, append: &Append) {
        // Even a leader that refuses new data sends a follower below the floor no snapshot, and old entries
        // only if the quorum needs that follower.
        let is_left_behind = append.commit > self.log.last().index + append.entries.len() as u64;
        if let Role::Follower(follower) = &mut self.role {
            follower.is_too_full =
                self.disk_space == DiskSpace::Floor && (!append.refusing || is_left_behind);
        }
    }

    /// Reports to the leader how far this log agrees with its own, and how much of that is on the disk.
    pub(crate) fn acknowledge(&mut self) {
        let durable = self.acknowledgeable_index();
        if let Role::Follower(follower) = &self.role
            && let Some(leader) = follower.leader
        {
            let accepted = Message::Accepted {
                matched: follower.matched,
                durable,
                round: follower.round,
                report: self.report(),
            };
            self.send(leader, accepted);
        }
    }

    /// Handles the leader's message that this disk has lost acknowledged entries. Only the driver can act on
    /// it: this member must never send a message again.
    pub(crate) fn on_forgot(&mut self, from: NodeId, durable: Index) {
        if self.leader() == Some(from) {
            self.out.forgot = Some(durable);
        }
    }

    /// Completes the reads that waited for the request `id`. `index` is `None` if the leader has refused it.
    pub(crate) fn on_read_index_reply(&mut self, from: NodeId, id: ReadId, index: Option<Index>) {
        let Role::Follower(follower) = &mut self.role else { return };
        let is_own =
            id.node == self.config.id && (id.boot == self.config.boot || is_planted(Bug::ReusedReadId));
        if follower.leader != Some(from) || !is_own {
            return;
        }

        let Some(request) = follower.reads.finish_request(id.counter) else { return };
        match index {
            Some(index) if index < request.commit => {
                // The leader lacks a committed entry: an old copy of the data was restored on a quorum. If
                // this log begins after the end of theirs, no append would reveal it, and clients would read
                // data here that the others have lost.
                self.out.contradicted =
                    self.log.term_at(request.commit).map(|term| LogId::new(term, request.commit));
                self.refuse_reads(request.tokens);
            }
            Some(index) => {
                let results =
                    request.tokens.into_iter().map(|token| crate::ReadDone { token, result: Ok(index) });
                self.out.reads.extend(results);
            }
            None => self.refuse_reads(request.tokens),
        }
    }

    /// Sends the leader one request for all reads that have arrived since the last one, or asks again if
    /// that one has had no answer for an election timeout.
    pub(crate) fn forward_reads(&mut self) {
        let id = self.next_read_id();
        let now = self.now;
        let commit = self.commit_index;
        if let Role::Follower(follower) = &mut self.role
            && let Some(leader) = follower.leader
            && follower.reads.start_request(id.counter, now, commit, self.config.election_max_ticks)
        {
            self.send(leader, Message::ReadIndex { id });
        }
    }

    /// Treats an append that begins before this log as if it began at the mark: everything up to the mark is
    /// committed, so the leader has it too.
    fn skip_compacted(&self, prev: LogId, mut entries: Vec<Entry>) -> (LogId, Vec<Entry>) {
        let mark = self.log.mark();
        if prev.index >= mark.index {
            return (prev, entries);
        }
        entries.retain(|entry| entry.id.index > mark.index);
        (mark, entries)
    }

    /// Returns the last index that is both durable and known to match the leader's log; 0 unless this node is
    /// a follower.
    fn acknowledgeable_index(&self) -> Index {
        match &self.role {
            Role::Follower(follower) if is_planted(Bug::AckBeyondDurable) => follower.matched,
            Role::Follower(_) if is_planted(Bug::AckBeyondMatched) => self.durable.index(),
            Role::Follower(follower) => follower.matched.min(self.durable.index()),
            _ => 0,
        }
    }

    /// Accepts `leader` as the leader of this term, and resets the election timer and its back-off.
    fn follow(&mut self, leader: NodeId) {
        if self.leader() != Some(leader) {
            self.become_follower(Some(leader));
        }
        self.failed_candidacies = 0;
        self.leader_heard_at = Some(self.now);
        self.restart_election_timer();
    }

    /// Records a heartbeat round. Returns true if it is new.
    fn record_round(&mut self, round: u64) -> bool {
        match &mut self.role {
            Role::Follower(follower) if round > follower.round => {
                follower.round = round;
                true
            }
            _ => false,
        }
    }
}
