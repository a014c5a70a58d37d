//! One member's core: its state, its inputs and its output. Elections, following and leading are in separate
//! files.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    Batch, Config, DiskSpace, Entry, Envelope, HardState, Index, LogId, Membership, Message, NodeId, Output,
    Payload, ReadDone, ReadId, Refusal, Report, RoleName, Seq, StateHash, Term, Terms,
    durable::Durable,
    log::Log,
    message::Append,
    planted::{Bug, is_planted},
    progress::{Mode, Progress},
    reads::{READ_TIMEOUTS_MAX, Reader},
    rng::Rng,
    role::{Follower, Role, Transfer},
    slow_disk::PendingSync,
};

/// How many messages may wait for this node's own disk. Further ones are dropped.
const WITHHELD_MAX_MESSAGES: usize = 1_024;

/// One member of a cluster. The crate's documentation lists its guarantees.
#[derive(Clone, Debug)]
pub struct Node {
    pub(crate) config: Config,
    pub(crate) hard_state: HardState,
    /// The batch that contains the newest hard state, which is durable once that batch has completed.
    pub(crate) hard_state_seq: Seq,
    pub(crate) log: Log,
    pub(crate) durable: Durable,
    pub(crate) commit_index: Index,
    /// The last entry seen to be committed and durable here.
    pub(crate) settled: LogId,
    /// Configurations by the index of their entry, ascending: the newest committed one, then the uncommitted
    /// ones. The last one is active; truncation restores the previous one.
    pub(crate) memberships: Vec<(Index, Membership)>,
    pub(crate) role: Role,

    /// The free space on this disk. The driver sets this field and the next four, which every `Report`
    /// repeats.
    pub(crate) disk_space: DiskSpace,
    pub(crate) complete_through: Index,
    pub(crate) hash: Option<StateHash>,
    pub(crate) garbage: bool,
    pub(crate) unconnectable: Option<NodeId>,

    /// Ticks since the start. All times and deadlines are on this clock.
    pub(crate) now: u64,
    pub(crate) election_deadline: u64,
    /// Number of candidacies lost in a row; lost pre-votes do not count.
    pub(crate) failed_candidacies: u32,
    /// Tick of the last append from a leader of the current or an earlier term.
    pub(crate) leader_heard_at: Option<u64>,
    /// Tick at which this node last tried to transfer its leadership because its disk is slow.
    pub(crate) slow_disk_transfer_at: Option<u64>,
    /// After a stalled sync, the node does not campaign until this batch is durable.
    pub(crate) stalled_seq: Option<Seq>,
    /// The batch that contains a vote just given: the election timer restarts once it is durable.
    pub(crate) vote_seq: Option<Seq>,
    /// The tick at which the latest claim ends that this member was removed.
    pub(crate) disowned_until: u64,
    /// The voters whose first answer since the start is awaited.
    pub(crate) unanswered: BTreeSet<NodeId>,
    pub(crate) refusals: Refusals,
    pub(crate) rng: Rng,

    /// The counter of the latest `ReadId`.
    pub(crate) read_counter: u64,
    /// The batch that the next output will ask the driver to persist.
    pub(crate) pending: Batch,
    /// The number that `pending` will get.
    pub(crate) next_seq: Seq,
    /// Messages that wait until the hard state they depend on is durable.
    pub(crate) withheld: BTreeMap<Seq, Vec<Envelope>>,
    /// The next output, as far as it has been collected.
    pub(crate) out: Output,
}

/// The state that a member finds on its disk at start.
#[derive(Clone, Debug)]
pub struct Recovered {
    pub hard: HardState,
    /// The terms of the whole log.
    pub terms: Terms,
    /// The newest entries, up to the end of the log.
    pub tail: Vec<Entry>,
    /// The last index that the state machine has applied, and that is therefore committed.
    pub applied: Index,
    /// The active configuration at `applied`, then every later one in the log, each with the index of its
    /// entry; ascending.
    pub memberships: Vec<(Index, Membership)>,
}

/// The core's current state, for display and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub role: RoleName,
    pub term: Term,
    pub leader: Option<NodeId>,
    /// The last entry of the log.
    pub last: LogId,
    pub durable: Index,
    pub commit: Index,
    /// Whether this node leads and refuses new data for lack of disk space.
    pub refusing: bool,
    /// On the leader: the latest heartbeat round.
    pub round: u64,
    /// On the leader: its peers.
    pub peers: Vec<PeerStatus>,
}

/// What a leader knows about a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    pub id: NodeId,
    /// Highest index known to be durable on the peer.
    pub durable: Index,
    /// Number of entries sent in this leadership, including repeats.
    pub entries_sent: u64,
    /// Ticks since the peer's last answer; `None` if it has not answered in this leadership.
    pub heard: Option<u64>,
    /// The latest heartbeat round that the peer has answered.
    pub round: u64,
    pub report: Option<Report>,
    /// The peer lacks entries that the log no longer has.
    pub needs_snapshot: bool,
    /// The peer has lacked a committed entry for long, and has not caught up since.
    pub stays_behind: bool,
    /// The peer's disk has lost entries that it had acknowledged in this term.
    pub forgot: bool,
}

/// The refusals of this member as an old copy. Times are in ticks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Refusals {
    /// When each member's latest run of refusals began, and when it was last repeated.
    pub runs: BTreeMap<NodeId, (u64, u64)>,
    /// The end of the delay; `None` unless there was a refusal since this member last had a leader and no refusal.
    pub delayed_until: Option<u64>,
}

impl Node {
    /// Creates a follower from the state found on the disk, all of which must have been synced by this
    /// process.
    pub fn new(config: Config, recovered: Recovered) -> Node {
        let log = Log::new(recovered.terms, recovered.tail);
        let mark = log.mark();
        let last = log.last();
        assert!((mark.index..=last.index).contains(&recovered.applied), "applied outside of the log");
        assert!(
            recovered.memberships.is_sorted_by_key(|(index, _)| *index) && !recovered.memberships.is_empty(),
            "configurations in order"
        );
        assert!(recovered.hard.term >= last.term, "a term in the log that was never voted on");

        let min = config.election_min_ticks;
        let max = config.election_max_ticks;
        assert!(0 < min && min <= max, "election timeouts are drawn from {min}..={max}");

        let mut node = Node {
            rng: Rng::new(config.seed),
            config,
            hard_state: if is_planted(Bug::RestartWithoutVote) {
                HardState { vote: None, ..recovered.hard }
            } else {
                recovered.hard
            },
            hard_state_seq: Seq(0),
            durable: Durable::new(last.index),
            settled: mark,
            log,
            commit_index: recovered.applied,
            memberships: recovered.memberships,
            role: Role::Follower(Follower::default()),
            disk_space: DiskSpace::Unknown,
            complete_through: 0,
            hash: None,
            garbage: false,
            unconnectable: None,
            now: 0,
            election_deadline: 0,
            failed_candidacies: 0,
            leader_heard_at: None,
            slow_disk_transfer_at: None,
            stalled_seq: None,
            vote_seq: None,
            disowned_until: 0,
            unanswered: BTreeSet::new(),
            refusals: Refusals::default(),
            read_counter: 0,
            pending: Batch::default(),
            next_seq: Seq(1),
            withheld: BTreeMap::new(),
            out: Output::default(),
        };
        node.restart_election_timer();
        node
    }

    /// Advances the clock by one tick.
    pub fn tick(&mut self) {
        self.now += 1;
        self.expire_refusals();
        match &mut self.role {
            Role::Leader(_) => self.tick_leader(),
            Role::Follower(follower) => {
                let patience = READ_TIMEOUTS_MAX * self.config.election_max_ticks;
                let overdue = follower.reads.take_overdue(self.now.saturating_sub(patience));
                self.refuse_reads(overdue);
                self.pre_vote_if_timed_out();
            }
            _ => self.pre_vote_if_timed_out(),
        }
    }

    /// Returns how many of the next ticks bring no message, no election and no loss of the quorum. A driver
    /// without input may report these ticks together. That delays all other timers by less than one heartbeat
    /// interval.
    pub fn idle_ticks(&self) -> u64 {
        let due = match &self.role {
            Role::Leader(leader)
                if leader.rounds.has_unasked_peers()
                    || leader.peers.values().any(|peer| peer.awaits_commit(self.commit_index)) =>
            {
                self.now
            }
            Role::Leader(leader) if self.is_quorum_active_at(leader.heartbeat_deadline) => {
                leader.heartbeat_deadline
            }
            Role::Leader(_) => self.now,
            _ => self.election_deadline.min(self.now + self.config.heartbeat_ticks),
        };
        due.saturating_sub(self.now + 1)
    }

    /// Handles a message. Its sender must have proved that it belongs to the cluster.
    pub fn receive(&mut self, envelope: Envelope) {
        assert_eq!(envelope.to, self.config.id, "a message for somebody else");
        let Envelope { from, term, message, .. } = envelope;
        if from == self.config.id || message.is_of_election() && self.abstains() {
            return;
        }

        if term > self.hard_state.term {
            self.adopt_term(term);
        }

        let is_current_term = term == self.hard_state.term;
        match message {
            Message::PreVote { last } => self.on_pre_vote(from, term, last),
            Message::PreVoteReply { granted, asked } => self.on_pre_vote_reply(from, granted, asked),
            Message::RequestVote { last } => self.on_request_vote(from, is_current_term, last),
            Message::RequestVoteReply { granted } if is_current_term => {
                self.on_request_vote_reply(from, granted)
            }
            Message::Append(append) => self.on_append(from, is_current_term, append),
            Message::Accepted { matched, durable, round, report } if is_current_term => {
                self.on_accepted(from, matched, durable, round, report)
            }
            Message::Rejected { prev, hint, round, report } if is_current_term => {
                self.on_rejected(from, prev, hint, round, report)
            }
            Message::TimeoutNow => self.on_timeout_now(from, is_current_term),
            Message::Forgot { durable } if is_current_term => self.on_forgot(from, durable),
            Message::ReadIndex { id } => self.on_read_index(from, is_current_term, id),
            Message::ReadIndexReply { id, index } if is_current_term => {
                self.on_read_index_reply(from, id, index)
            }
            // Answers from another term are ignored.
            _ => {}
        }
    }

    /// Reports that batch `seq` is on the disk. Batches may complete in any order, but each only once.
    pub fn persisted(&mut self, seq: Seq) {
        assert!(seq < self.next_seq, "batch {seq:?} was never handed out");
        let durable_before = self.durable.index();
        self.durable.complete(seq);
        let completed = self.durable.completed();

        while self.withheld.first_key_value().is_some_and(|(seq, _)| *seq <= completed) {
            let (_, messages) = self.withheld.pop_first().expect("just seen");
            self.out.send.extend(messages);
        }

        if self.vote_seq.is_some_and(|seq| seq <= completed) {
            self.vote_seq = None;
            self.restart_election_timer();
        }
        if self.stalled_seq.is_some_and(|seq| seq <= completed) {
            self.stalled_seq = None;
        }

        self.count_own_vote_if_durable();
        match &mut self.role {
            Role::Leader(leader) => {
                while let Some(sync) = leader.syncs.pop_front_if(|sync| sync.seq <= completed) {
                    leader.slow_disk.record(sync, self.now, self.config.ticks_per_second);
                }
                self.advance_commit();
            }
            Role::Follower(_) if self.durable.index() > durable_before => self.acknowledge(),
            _ => {}
        }
    }

    /// Appends a command to the leader's log. Returns the position of the entry, which is not committed yet.
    pub fn propose(&mut self, command: Arc<[u8]>) -> Result<LogId, Refusal> {
        self.check_can_propose().map(|()| self.append_as_leader(Payload::Command(command)))
    }

    /// Asks for a read index: the index that must be applied before a linearizable read may be served. The
    /// answer comes in a later output under `token`.
    pub fn read(&mut self, token: u64) {
        match &mut self.role {
            Role::Leader(leader) => leader.rounds.join(Reader::Own(token)),
            Role::Follower(follower) if follower.leader.is_some() => follower.reads.join(token),
            _ => self.refuse_reads(vec![token]),
        }
    }

    /// Sets how much free space the disk has.
    pub fn set_disk_space(&mut self, disk_space: DiskSpace) {
        self.disk_space = disk_space;
    }

    /// Sets the applied index up to which no blob that the state refers to is missing here.
    pub fn set_complete_through(&mut self, complete_through: Index) {
        self.complete_through = complete_through;
    }

    /// Sets the newest state hash for comparison between members.
    pub fn set_state_hash(&mut self, hash: StateHash) {
        self.hash = Some(hash);
    }

    /// Sets whether this disk holds blobs that nothing refers to.
    pub fn set_garbage(&mut self, garbage: bool) {
        self.garbage = garbage;
    }

    /// Sets the leader to which no new connection opens; `None` if there is no such problem.
    pub fn set_unconnectable(&mut self, leader: Option<NodeId>) {
        self.unconnectable = leader;
    }

    pub fn has_garbage(&self) -> bool {
        self.garbage
    }

    /// On the leader: sets the state hash that a majority of the voters has reported.
    pub fn set_agreed(&mut self, agreed: StateHash) {
        if let Role::Leader(leader) = &mut self.role {
            leader.agreed = Some(agreed);
        }
    }

    /// Returns everything that follows from the inputs since the last call.
    pub fn output(&mut self) -> Output {
        // Done here instead of for each input, so that all inputs since the last output share their messages.
        self.advance_membership_change();
        self.flush_reads();
        self.flush_appends();

        let mut out = std::mem::take(&mut self.out);
        out.need_snapshot = self.needs_checkpoint();
        out.apply_through = if is_planted(Bug::ApplyBeyondDurable) {
            self.commit_index
        } else {
            self.commit_index.min(self.durable.index())
        };
        if let Some(term) = self.log.term_at(out.apply_through) {
            self.settled = self.settled.max(LogId::new(term, out.apply_through));
        }

        if !self.pending.is_empty() {
            let batch = std::mem::take(&mut self.pending);
            let seq = self.next_seq;
            self.next_seq = seq.next();
            if let (Role::Leader(leader), Some(first)) = (&mut self.role, batch.entries.first()) {
                leader.syncs.push_back(PendingSync {
                    seq,
                    since: self.now,
                    first: first.id.index,
                    committed_at: None,
                });
            }
            out.persist = Some((seq, batch));
        }

        self.log.evict(out.apply_through, self.config.cache_max_bytes);
        self.check_invariants();
        out
    }

    /// Returns the entries `first..=last` that fit into `max_bytes`, and the first even if it is larger.
    /// Returns `None` if the first is no longer in memory.
    pub fn entries(&self, first: Index, last: Index, max_bytes: usize) -> Option<Vec<Entry>> {
        self.log.entries(first, last, max_bytes)
    }

    pub fn id(&self) -> NodeId {
        self.config.id
    }

    pub fn term(&self) -> Term {
        self.hard_state.term
    }

    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// The member that leads this term, as far as known here.
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Role::Leader(_) => Some(self.config.id),
            Role::Follower(follower) => follower.leader,
            _ => None,
        }
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Whether this node is a leader whose no-op is committed: its committed entries then include everything
    /// that was ever acknowledged.
    pub fn is_settled_leader(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if self.commit_index >= leader.noop_index)
    }

    /// On the leader: the index of the entry that opened its term. A node that has applied it has applied
    /// everything that earlier leaders committed.
    pub fn leads_since(&self) -> Option<Index> {
        match &self.role {
            Role::Leader(leader) => Some(leader.noop_index),
            _ => None,
        }
    }

    /// Returns the newest batch that is on the disk together with all earlier ones.
    pub fn completed(&self) -> Seq {
        self.durable.completed()
    }

    /// Whether this leader refuses new data because it is short of disk space itself, or because no quorum
    /// has enough. False on a node that does not lead.
    pub fn is_refusing(&self) -> bool {
        self.is_leader() && self.lacks_space_for_data()
    }

    pub fn commit(&self) -> Index {
        self.commit_index
    }

    /// The last entry that was committed and durable here at the last output.
    pub fn settled(&self) -> LogId {
        self.settled
    }

    /// Returns the term of the entry at `index`; `None` before the mark and after the last entry.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.log.term_at(index)
    }

    pub fn status(&self) -> Status {
        let status_of = |(id, peer): (&NodeId, &Progress)| PeerStatus {
            id: *id,
            durable: peer.match_index,
            entries_sent: peer.entries_sent,
            heard: peer.heard_at.map(|at| self.now - at),
            round: peer.round,
            report: peer.report,
            needs_snapshot: peer.mode == Mode::Snapshot,
            stays_behind: peer.lag.stays_behind,
            forgot: peer.forgot,
        };
        let (round, peers) = match &self.role {
            Role::Leader(leader) => (leader.rounds.latest(), leader.peers.iter().map(status_of).collect()),
            _ => (0, Vec::new()),
        };

        Status {
            role: self.role.name(),
            term: self.hard_state.term,
            leader: self.leader(),
            last: self.log.last(),
            durable: self.durable.index(),
            commit: self.commit_index,
            refusing: self.is_refusing(),
            round,
            peers,
        }
    }

    /// Queues a message, which is sent once the hard state that it depends on is durable. If the disk hangs
    /// for long, the newest messages are dropped: a network may lose them as well, and votes are queued
    /// first.
    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        let envelope = Envelope { from: self.config.id, to, term: self.hard_state.term, message };
        let too_early = is_planted(Bug::TermBeforeSync)
            || is_planted(Bug::VoteBeforeSync)
                && matches!(envelope.message, Message::RequestVoteReply { .. } | Message::RequestVote { .. });
        if self.is_hard_state_durable() || too_early {
            self.out.send.push(envelope);
        } else if self.withheld.values().map(Vec::len).sum::<usize>() < WITHHELD_MAX_MESSAGES {
            self.withheld.entry(self.hard_state_seq).or_default().push(envelope);
        }
    }

    pub(crate) fn is_hard_state_durable(&self) -> bool {
        self.hard_state_seq <= self.durable.completed()
    }

    /// Changes the term or the vote. Later messages are withheld until the change is durable.
    pub(crate) fn set_hard_state(&mut self, hard: HardState) {
        assert!(hard.term >= self.hard_state.term, "terms never go back");
        assert!(
            hard.term > self.hard_state.term
                || self.hard_state.vote.is_none()
                || self.hard_state.vote == hard.vote,
            "one vote a term"
        );

        if hard.term > self.hard_state.term {
            // Messages of an earlier term are of no use any more.
            self.withheld.clear();
        }
        self.hard_state = hard;
        self.hard_state_seq = self.next_seq;
        self.pending.hard = Some(hard);
    }

    /// Adopts a higher term that a message brought and becomes a follower, whatever the role was before.
    pub(crate) fn adopt_term(&mut self, term: Term) {
        self.set_hard_state(HardState { term, vote: None });
        self.become_follower(None);
    }

    /// Becomes a follower in the current term, and refuses the reads that waited in the old role. A candidacy
    /// that ends here counts as failed.
    pub(crate) fn become_follower(&mut self, leader: Option<NodeId>) {
        let was_leader = self.is_leader();
        let old_role =
            std::mem::replace(&mut self.role, Role::Follower(Follower { leader, ..Follower::default() }));

        match old_role {
            Role::Leader(mut old) => {
                for reader in old.rounds.drain() {
                    self.answer_read(reader, None);
                }
            }
            Role::Follower(mut old) => {
                let tokens = old.reads.drain();
                self.refuse_reads(tokens);
            }
            Role::Candidate { .. } => self.failed_candidacies += 1,
            Role::PreCandidate { .. } => {}
        }

        if was_leader {
            self.restart_election_timer();
        }
    }

    /// Appends an entry to the log and to the pending batch. A configuration takes effect at once.
    pub(crate) fn push_entry(&mut self, entry: Entry) {
        let membership = match &entry.payload {
            Payload::Membership(membership) => Some((entry.id.index, membership.clone())),
            _ => None,
        };

        self.durable.record_write(entry.id.index, self.next_seq);
        self.pending.entries.push(entry.clone());
        self.log.push(entry);

        if let Some(membership) = membership {
            self.memberships.push(membership);
            self.update_peers();
        }
    }

    pub(crate) fn report(&self) -> Report {
        Report {
            boot: self.config.boot,
            end: self.durable.end(),
            disk_space: self.disk_space,
            complete_through: self.complete_through,
            hash: self.hash,
            garbage: self.garbage,
            cannot_connect: self.unconnectable.is_some() && self.unconnectable == self.leader(),
        }
    }

    /// Checks that this node leads and is not overloaded. During a leadership transfer, the refusal names the
    /// successor as the leader.
    pub(crate) fn check_can_propose(&self) -> Result<(), Refusal> {
        let Role::Leader(leader) = &self.role else { return Err(Refusal::NotLeader(self.leader())) };
        match leader.transfer {
            Some(Transfer { to, .. }) => Err(Refusal::NotLeader(Some(to))),
            None if leader.uncommitted_bytes < self.config.uncommitted_max_bytes => Ok(()),
            None => Err(Refusal::Overloaded),
        }
    }

    /// Deletes all entries from `from` on, and reverts the configurations among them.
    pub(crate) fn truncate(&mut self, from: Index) {
        assert!(from > self.commit_index, "a committed entry is never removed");
        assert!(!self.is_leader(), "a leader never removes entries");

        self.log.truncate(from);
        self.durable.truncate(from);

        while self.memberships.last().is_some_and(|(index, _)| *index >= from) {
            self.memberships.pop();
        }
        assert!(!self.memberships.is_empty(), "a committed configuration is never truncated");

        self.pending.entries.retain(|entry| entry.id.index < from);
        self.pending.truncate = Some(self.pending.truncate.map_or(from, |earlier| earlier.min(from)));
    }

    /// Raises the commit index, and forgets the configurations before the newest committed one.
    pub(crate) fn advance_commit_to(&mut self, commit: Index) {
        assert!(
            commit >= self.commit_index && commit <= self.log.last().index,
            "commit moves forward, within the log"
        );
        self.commit_index = commit;
        let committed = self.memberships.partition_point(|(index, _)| *index <= commit);
        self.memberships.drain(..committed.saturating_sub(1));
    }

    pub(crate) fn next_read_id(&mut self) -> ReadId {
        self.read_counter += 1;
        ReadId { node: self.config.id, boot: self.config.boot, counter: self.read_counter }
    }

    pub(crate) fn refuse_reads(&mut self, tokens: Vec<u64>) {
        let refusal = Refusal::NotLeader(self.leader());
        self.out.reads.extend(tokens.into_iter().map(|token| ReadDone { token, result: Err(refusal) }));
    }

    pub(crate) fn send_append(&mut self, peer: NodeId, append: Append) {
        if let Role::Leader(leader) = &mut self.role
            && let Some(progress) = leader.peers.get_mut(&peer)
        {
            progress.sent_commit = progress.sent_commit.max(append.commit);
        }
        self.send(peer, Message::Append(append));
    }

    fn check_invariants(&self) {
        assert!(self.durable.index() <= self.log.last().index, "durable beyond the end of the log");
        assert!(self.commit_index <= self.log.last().index, "committed beyond the end of the log");
        assert!(self.hard_state.term >= self.log.last().term, "an entry of a term not adopted");
        assert!(self.commit_index >= self.log.mark().index, "the log is cut past the commit index");

        if let Role::Leader(leader) = &self.role {
            assert!(
                leader.peers.values().all(|peer| peer.match_index <= self.log.last().index),
                "a peer cannot hold what was never sent"
            );
            assert!(
                leader.peers.values().all(|peer| peer.next_index > self.log.mark().index),
                "a peer waits for entries that are gone"
            );
        }
    }
}
