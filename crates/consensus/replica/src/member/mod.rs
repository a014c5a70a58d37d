//! A member: the Raft core, the requests that wait for it, and the work in progress.
//!
//! A *manifest* is a log entry that assigns a blob to a key. After a `collect` entry, unreferenced blobs may
//! be deleted. A *checkpoint* is a frozen copy of the state, which peers fetch as a snapshot.
//!
//! Invariants:
//! - entries are applied in order, each once, and only when they are committed and durable here; one apply
//!   job is in progress at a time;
//! - a write is answered "done" only when its own entry (term and index) was applied. It is answered "not
//!   executed" only when another entry was applied at its index or it never entered the log. Otherwise it
//!   keeps waiting, whichever node leads, and its outcome stays unknown;
//! - a command enters the log only if its feature level is active, or an entry before it activates that level;
//! - a leader appends no write before the entry that raises the level to the floor;
//! - a read is answered when its read index is applied, and succeeds only if the level has reached the floor;
//! - a manifest enters the log only if a quorum has reported that it holds the blob, in the current term and
//!   since the newest `collect` entry of the log;
//! - the log is cut only at a position that the flushed state has reached;
//! - while a snapshot is being installed nothing is applied: the log already belongs to the new state, but
//!   the active state is still the old one.

mod io;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet};

use raft::{
    Config, Index, LogId, Node, NodeId, Recovered, Seq, Status, Term,
    planted::{Bug, is_planted},
};
use storage::LogImage;

pub use self::io::{
    ApplyJob, BlobAcks, Contradiction, Effects, Failure, Input, Reply, SuspectReason, Ticket,
};
use crate::{
    Command, Error, FLOOR, Operation,
    hashes::{HashComparison, StateHashes},
    log_retention::{LogLimits, LogRetention},
    state::{Applied, Outcome, Position},
};

/// The limit on the total size of the entries in one apply job.
const APPLY_MAX_BYTES: usize = 4 << 20;

/// Ticks between two comparisons of the members' states.
const COMPARE_TICKS: u64 = 10;

/// Limits of one member.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How much of the applied log is kept for peers that have to catch up.
    pub keep: LogLimits,
    /// Minimum number of ticks between two `collect` entries; a tenth of it while new data is refused
    /// for lack of disk space. [`Input::CollectSoon`] and the first garbage of a new member are exceptions.
    pub collect_ticks: u64,
    /// The lowest feature level at which the member serves: [`FLOOR`], unless a test needs the log of an older
    /// version.
    pub floor: u32,
}

/// 10 minutes at 10 ms a tick.
const COLLECT_TICKS: u64 = 60_000;

impl Default for Limits {
    fn default() -> Limits {
        Limits { keep: LogLimits::default(), collect_ticks: COLLECT_TICKS, floor: FLOOR }
    }
}

/// One member of a formed cluster.
#[derive(Debug)]
pub struct Replica {
    node: Node,
    /// Reused to encode each command.
    encode_buffer: Vec<u8>,
    /// Writes that this node appended as leader. The same index can occur with several terms: an entry that a
    /// truncation has removed from this log can still be committed from another member's log, so the outcome
    /// of its write is open until that index is applied.
    writes: BTreeMap<(Index, Term), Ticket>,
    /// Membership changes that this node appended as leader, keyed like `writes`.
    changes: BTreeMap<(Index, Term), Ticket>,
    /// Confirmed reads that wait for their index to be applied.
    reads: BTreeMap<Index, Vec<Ticket>>,
    applied: Index,
    /// The state hash at the applied index.
    hash: [u8; 32],
    /// The active feature level at the applied index.
    level: u32,
    /// The last term in which this node, as leader, appended the entry that raises the level to the floor.
    floor_term: Option<Term>,
    /// An apply job is in progress.
    applying: bool,
    replies: Vec<(Ticket, Reply)>,
    limits: Limits,
    retention: LogRetention,
    /// A flush of the state is in progress.
    flushing: bool,
    /// Requests that wait for the log to be cut as far as the state is flushed.
    compact_requests: Vec<Ticket>,
    /// The driver is making a checkpoint.
    checkpointing: bool,
    /// The tick at which a peer last needed the checkpoint; `None` if there is no checkpoint.
    checkpoint_used_at: Option<u64>,
    /// The next effects tell the driver to release the checkpoint.
    release_checkpoint: bool,
    checkpoints_paused: bool,
    /// The number of the newest state database. Each installed snapshot starts a new one.
    generation: u64,
    installing: Option<SnapshotInstall>,
    hashes: StateHashes,
    /// The newest `collect` entry applied.
    collect: Index,
    /// The newest `collect` entry that this node appended as leader. Another leader may have truncated it
    /// since.
    collect_proposed: LogId,
    /// The tick from which the next `collect` entry may be proposed.
    collect_due: u64,
    /// The members that are not new: they were members when this process started, or have reported garbage since.
    established: BTreeSet<NodeId>,
    ticks: u64,
    suspect: Option<SuspectReason>,
    alarm: Option<String>,
    /// The index of the last alarm about differing states, so that it is not repeated.
    alarmed_at: Option<Index>,
    /// A newly applied `collect` entry, to be reported in the next effects.
    collected: Option<Index>,
}

/// A snapshot that is being installed.
#[derive(Clone, Copy, Debug)]
struct SnapshotInstall {
    generation: u64,
    /// The batch that records the snapshot in the log, once known.
    seq: Option<Seq>,
    /// The driver has been asked to switch to the snapshot's state.
    switching: bool,
}

impl Replica {
    /// Opens a member from its log and its state, both of which this process must have synced. The caller
    /// must first check whether the disk has lost anything.
    ///
    /// Fails if log and state contradict each other.
    pub fn open(
        config: Config,
        limits: Limits,
        image: LogImage,
        position: Position,
    ) -> Result<Replica, Error> {
        let applied = position.applied;
        if applied.index > image.last.index {
            return Err(Error::LogTooShort { applied, last: image.last });
        }
        if applied.index < image.mark.index {
            return Err(Error::StateTooOld { applied, mark: image.mark });
        }
        let terms = image.terms();
        if let Some(held) = terms.at(applied.index).filter(|held| *held != applied) {
            return Err(Error::LogDiffers { applied, held: held.term });
        }
        if image.hard.term < image.last.term {
            return Err(Error::TermTooOld { term: image.hard.term, last: image.last.term });
        }

        // Raft needs the membership at the applied index, and all later ones in the log.
        let started = image.formation.started.expect("only a member of a formed cluster has a replica");
        let base = position.membership.unwrap_or((0, started.membership));
        let newer = image
            .memberships
            .into_iter()
            .map(|(id, membership)| (id.index, membership))
            .filter(|(index, _)| *index > applied.index && !is_planted(Bug::MembershipFromState));
        let memberships = std::iter::once(base).chain(newer).collect();

        let retention = LogRetention::new(limits.keep, image.mark.index, applied.index);
        let recovered =
            Recovered { hard: image.hard, terms, tail: image.tail, applied: applied.index, memberships };
        let node = Node::new(config, recovered);
        let established = node.membership().members().collect();
        Ok(Replica {
            node,
            encode_buffer: Vec::new(),
            writes: BTreeMap::new(),
            changes: BTreeMap::new(),
            reads: BTreeMap::new(),
            applied: applied.index,
            hash: position.hash,
            level: position.level,
            floor_term: None,
            applying: false,
            replies: Vec::new(),
            limits,
            retention,
            flushing: false,
            compact_requests: Vec::new(),
            checkpointing: false,
            checkpoint_used_at: None,
            release_checkpoint: false,
            checkpoints_paused: false,
            generation: image.generation,
            installing: None,
            hashes: StateHashes::default(),
            collect: position.collect,
            collect_proposed: LogId::ZERO,
            collect_due: 0,
            established,
            ticks: 0,
            suspect: None,
            alarm: None,
            alarmed_at: None,
            collected: None,
        })
    }

    /// Sets the size of the log on the disk when this member was opened, because the log's size limit
    /// includes it.
    pub fn set_initial_log_bytes(&mut self, bytes: u64) {
        self.retention.set_initial_bytes(bytes);
    }

    /// Takes one input; its effects are in the next [`Replica::effects`].
    pub fn handle(&mut self, input: Input) {
        match input {
            Input::Tick => self.tick(),
            Input::Message(envelope) => self.node.receive(envelope),
            Input::Connected(peer) => self.node.reconnected(peer),
            Input::RefusedAsOldCopy(by) => {
                if self.node.refused(by) {
                    self.suspect = Some(SuspectReason::OldCopy);
                }
            }
            Input::AwaitAnswers => self.node.await_answers(),
            Input::Disowned(by) => self.node.disowned(by),
            Input::Persisted(seq) => self.node.persisted(seq),
            Input::NothingApplied => {
                assert!(self.installing.is_some(), "committed entries are missing in the log");
                self.applying = false;
            }
            Input::ApplyPostponed => self.applying = false,
            Input::CheckpointsPaused(paused) => self.checkpoints_paused = paused,
            Input::CheckpointUnusable if self.checkpointing => {}
            Input::CheckpointUnusable => self.drop_checkpoint(),
            Input::Flushed(flushed) => self.cut_log(flushed),
            Input::Checkpointed(mark) => {
                self.checkpointing = false;
                self.checkpoint_used_at = Some(self.ticks);
                self.node.snapshot_ready(mark);
            }
            Input::Staged(snapshot) => self.install(snapshot),
            Input::Switched(position) => self.finish_install(position),
            Input::CompleteThrough(index) => self.node.set_complete_through(index),
            Input::Garbage(garbage) => self.node.set_garbage(garbage),
            Input::CollectSoon => self.collect_due = self.collect_due.min(self.ticks),
            Input::Change { ticket, change } => match self.node.change(change) {
                Ok(id) => drop(self.changes.insert((id.index, id.term), ticket)),
                Err(refusal) => self.replies.push((ticket, Reply::NotExecuted(refusal.into()))),
            },
            Input::Transfer { ticket, to } => {
                let reply = match self.node.transfer(to) {
                    Ok(successor) => Reply::Transferring(successor),
                    Err(refusal) => Reply::NotExecuted(refusal.into()),
                };
                self.replies.push((ticket, reply));
            }
            Input::Compact { ticket } => self.compact_requests.push(ticket),
            Input::EntriesRead(read) => self.node.entries_read(read),
            Input::DiskSpace(disk_space) => self.node.set_disk_space(disk_space),
            Input::Unconnectable(leader) => self.node.set_unconnectable(leader),
            Input::Applied(applied) => self.handle_applied(applied),
            Input::Read { ticket } => self.node.read(ticket),
            Input::Write { ticket, command, acks } => match self.write(&command, acks) {
                Ok(id) => {
                    self.writes.insert((id.index, id.term), ticket);
                }
                Err(failure) => self.replies.push((ticket, Reply::NotExecuted(failure))),
            },
        }
    }

    /// Returns the work and the replies that the inputs since the last call have caused.
    pub fn effects(&mut self) -> Effects {
        // If the entry is refused, the next call tries again.
        let _ = self.raise_to_floor();

        let mut output = self.node.output();
        if let (Some(installing), Some((seq, _))) =
            (&mut self.installing, output.persist.as_ref().filter(|(_, batch)| batch.install.is_some()))
        {
            installing.seq = Some(*seq);
        }

        // A suspect node must not send anything under its id again.
        if let Some(agreed) = output.agreed.filter(|agreed| self.hashes.contradicts(*agreed)) {
            self.suspect = Some(SuspectReason::StateDiffers { index: agreed.index });
        }
        if let Some(durable) = output.forgot {
            self.suspect = Some(SuspectReason::Forgot { durable });
        }
        if self.suspect.is_some() {
            output.send.clear();
        }

        // A cut of the log begins with a flush of the state, and ends in `cut_log`.
        let wanted_cut = if self.compact_requests.is_empty() { self.due_cut() } else { Some(self.applied) };
        let flush = if self.flushing || self.installing.is_some() { None } else { wanted_cut };
        self.flushing |= flush.is_some();

        let checkpoint = output.need_snapshot
            && !self.checkpointing
            && !self.checkpoints_paused
            && self.installing.is_none();
        self.checkpointing |= checkpoint;

        for read in output.reads {
            match read.result {
                Ok(index) if index <= self.applied => self.replies.push((read.token, self.read_reply())),
                Ok(index) => self.reads.entry(index).or_default().push(read.token),
                Err(refusal) => self.replies.push((read.token, Reply::NotExecuted(refusal.into()))),
            }
        }

        Effects {
            persist: output.persist,
            send: output.send,
            apply: self.next_apply(output.apply_through),
            need_entries: output.need_entries,
            replies: std::mem::take(&mut self.replies),
            flush,
            checkpoint,
            release_checkpoint: std::mem::take(&mut self.release_checkpoint),
            fetch: if self.installing.is_none() { output.fetch } else { None },
            suspect: self.suspect.clone(),
            contradiction: output.contradicted.map(Contradiction),
            alarm: self.alarm.take(),
            collected: self.collected.take(),
            slow_disk_successor: output.slow_disk_successor,
        }
    }

    pub fn status(&self) -> Status {
        self.node.status()
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    /// The last entry that is committed and durable here.
    pub fn settled(&self) -> LogId {
        self.node.settled()
    }

    pub fn applied(&self) -> Index {
        self.applied
    }

    /// The active feature level at the applied index.
    pub fn level(&self) -> u32 {
        self.level
    }

    /// Number of writes and membership changes whose outcome is still open.
    pub fn proposals(&self) -> usize {
        self.writes.len() + self.changes.len()
    }

    /// State hash at the applied index.
    pub fn state_hash(&self) -> [u8; 32] {
        self.hash
    }

    /// The generation under which a snapshot that is fetched now must be staged.
    pub fn next_generation(&self) -> u64 {
        self.generation + 1
    }

    /// Returns the index of the newest `collect` entry that this member's log can hold. `None` on a new
    /// leader that does not know it yet; such a leader does not yet ask which nodes hold a blob.
    pub fn collect_index(&self) -> Option<Index> {
        match self.node.leads_since() {
            Some(since) if self.applied < since => None,
            // An entry proposed in an earlier leadership is either applied or was never committed.
            Some(_) if self.collect_proposed.term == self.node.term() => {
                Some(self.collect.max(self.collect_proposed.index))
            }
            _ => Some(self.collect),
        }
    }

    fn tick(&mut self) {
        self.node.tick();
        self.ticks += 1;
        self.release_idle_checkpoint();
        self.abandon_proposals_if_removed();
        if self.node.is_leader() && self.ticks.is_multiple_of(COMPARE_TICKS) {
            self.compare_states();
            self.hasten_collect_for_new_members();
            self.propose_collect();
        }
    }

    /// Appends the command to the log if this node leads and may accept it, and returns the id of its entry.
    fn write(&mut self, command: &Command, acks: Option<BlobAcks>) -> Result<LogId, Failure> {
        if !self.node.is_leader() {
            return Err(Failure::NotLeader(self.node.leader()));
        }

        // The command follows this entry in the log, so it need not wait until the entry is applied.
        self.raise_to_floor()?;
        let spec = command.spec();
        if spec.level > self.level.max(self.limits.floor) {
            return Err(Failure::LevelInactive);
        }
        if spec.needs_space() && self.node.is_refusing() {
            return Err(Failure::NoSpace);
        }
        if spec.needs_blob().is_some()
            && !self.quorum_holds_blob(acks)
            && !is_planted(Bug::ManifestBeforeQuorum)
        {
            return Err(Failure::BlobNotHeld);
        }

        self.encode_buffer = command.encode_into(std::mem::take(&mut self.encode_buffer));
        Ok(self.node.propose(self.encode_buffer[..].into())?)
    }

    /// On a leader below the floor, appends the entry that raises the level, once in each term.
    ///
    /// It does not wait for members that are off: the driver gives a peer below the floor no messages. If an
    /// earlier entry has raised the level but is not applied yet, this one is redundant and harmless.
    fn raise_to_floor(&mut self) -> Result<(), Failure> {
        let term = Some(self.node.term());
        if self.level >= self.limits.floor || !self.node.is_leader() || self.floor_term == term {
            return Ok(());
        }

        let operation = Operation::Level(self.limits.floor);
        let raise: Command = Command { session: None, operation, origin: None };
        self.node.propose(raise.encode().into())?;
        self.floor_term = term;
        Ok(())
    }

    /// Returns whether a quorum has confirmed the blob in this term, and since the last `collect` entry.
    fn quorum_holds_blob(&self, acks: Option<BlobAcks>) -> bool {
        let Some(acks) = acks else { return false };

        let is_current = acks.term == self.node.term()
            && (Some(acks.collect) == self.collect_index() || is_planted(Bug::OldHaveCounted));
        if !is_current {
            return false;
        }

        // A peer whose disk has lost acknowledged data does not count.
        let peers = self.node.status().peers;
        let has_lost_data = |id: NodeId| peers.iter().any(|peer| peer.id == id && peer.forgot);
        self.node.membership().has_quorum(|id| acks.nodes.contains(&id) && !has_lost_data(id))
    }

    /// Takes over the result of an apply job, and answers the requests that waited for its entries.
    fn handle_applied(&mut self, applied: Applied) {
        assert!(self.applying && applied.through.index > self.applied, "an apply job that nobody asked for");

        self.applying = false;
        self.applied = applied.through.index;
        self.hash = applied.hash;
        self.level = self.level.max(applied.raised_level);
        self.retention.applied(self.applied, applied.bytes);
        for hash in applied.hashes {
            self.hashes.record_own(hash);
            self.node.set_state_hash(hash);
        }
        self.record_collect(applied.collect);

        for (id, outcome) in applied.outcomes {
            self.settle_writes(id, outcome);
        }
        self.settle_changes();
        self.release_reads();
    }

    /// Answers the writes that waited for the index of the applied entry `id`. Only the write of the same
    /// term gets the outcome; the others were overwritten.
    fn settle_writes(&mut self, id: LogId, outcome: Option<Outcome>) {
        while let Some(((index, term), ticket)) =
            self.writes.first_key_value().map(|(key, ticket)| (*key, *ticket))
        {
            if index > id.index {
                break;
            }

            self.writes.pop_first();
            let reply = match outcome {
                Some(Outcome::Superseded) if (index, term) == (id.index, id.term) => Reply::Unknown,
                Some(outcome) if (index, term) == (id.index, id.term) => Reply::Written(outcome),
                _ => Reply::NotExecuted(Failure::Overwritten),
            };
            self.replies.push((ticket, reply));
        }
    }

    /// Answers the membership changes whose index has been applied.
    fn settle_changes(&mut self) {
        while let Some(((index, term), ticket)) =
            self.changes.first_key_value().map(|(key, ticket)| (*key, *ticket))
        {
            if index > self.applied {
                break;
            }

            self.changes.pop_first();
            let reply = match self.node.term_at(index) {
                Some(logged_term) if logged_term == term => Reply::Changed(LogId::new(term, index)),
                Some(_) => Reply::NotExecuted(Failure::Overwritten),
                None => Reply::Unknown,
            };
            self.replies.push((ticket, reply));
        }
    }

    /// Answers the reads whose read index has been applied.
    fn release_reads(&mut self) {
        let waiting = self.reads.split_off(&(self.applied + 1));
        let ready = std::mem::replace(&mut self.reads, waiting);
        self.answer_all(ready.into_values().flatten(), self.read_reply());
    }

    /// Returns the reply to a read whose read index is applied. Below the floor the read is refused, and the
    /// driver repeats it: a leader of an older version may never raise the level, so reads must not pile up here.
    fn read_reply(&self) -> Reply {
        if self.level >= self.limits.floor { Reply::ReadNow } else { Reply::NotExecuted(Failure::BelowFloor) }
    }

    /// Answers all waiting writes and membership changes as unknown once this node has been removed and no
    /// longer leads, because it will never learn their outcomes.
    fn abandon_proposals_if_removed(&mut self) {
        let has_proposals = !self.writes.is_empty() || !self.changes.is_empty();
        let is_removed = !self.node.is_changing() && !self.node.membership().contains(self.node.id());
        if has_proposals && is_removed && !self.node.is_leader() {
            let writes = std::mem::take(&mut self.writes).into_values();
            let changes = std::mem::take(&mut self.changes).into_values();
            self.answer_all(writes.chain(changes).collect::<Vec<_>>(), Reply::Unknown);
        }
    }

    /// Records an applied `collect` entry, if it is new. Every member restarts the waiting time, so the next
    /// leader waits as long for the next collection as this one would.
    fn record_collect(&mut self, collect: Index) {
        if collect > self.collect {
            self.collect = collect;
            self.collected = Some(collect);
            self.collect_due = self.ticks + self.limits.collect_ticks;
        }
    }

    /// Compares the state hashes that this leader knows. It announces the majority's hash, becomes suspect if
    /// its own differs, or raises an alarm if no majority agrees.
    fn compare_states(&mut self) {
        if let Some(own) = self.hashes.newest() {
            self.hashes.report(self.node.id(), own);
        }
        for peer in self.node.status().peers.into_iter().filter(|peer| !peer.forgot) {
            if let Some(hash) = peer.report.and_then(|report| report.hash) {
                self.hashes.report(peer.id, hash);
            }
        }

        match self.hashes.compare(self.node.membership()) {
            Some(HashComparison::Agreed(agreed)) if self.hashes.contradicts(agreed) => {
                self.suspect = Some(SuspectReason::StateDiffers { index: agreed.index });
            }
            Some(HashComparison::Agreed(agreed)) => self.node.set_agreed(agreed),
            Some(HashComparison::Discord(index)) if self.alarmed_at != Some(index) => {
                self.alarmed_at = Some(index);
                self.alarm = Some(format!(
                    "the members' states differ at entry {index}, and no majority of the voters agrees"
                ));
            }
            _ => {}
        }
    }

    /// Makes a collection due when a new member first reports garbage. A board that returns with its old blobs
    /// may need their space for the current ones, and values must not be evicted instead.
    fn hasten_collect_for_new_members(&mut self) {
        let membership = self.node.membership();
        self.established.retain(|id| membership.contains(*id));

        for peer in self.node.status().peers {
            let has_garbage = peer.report.is_some_and(|report| report.garbage);
            if has_garbage && membership.contains(peer.id) && self.established.insert(peer.id) {
                self.collect_due = self.collect_due.min(self.ticks);
            }
        }
    }

    /// Proposes a `collect` entry from time to time, so that blobs to which nothing refers can be deleted.
    fn propose_collect(&mut self) {
        let peers = self.node.status().peers;
        let has_garbage = self.node.has_garbage()
            || peers.iter().any(|peer| peer.report.is_some_and(|report| report.garbage));
        // Collect sooner while writes are refused: the disks may be full only because of garbage.
        let early_ticks = if self.node.is_refusing() { self.limits.collect_ticks / 10 * 9 } else { 0 };
        if !has_garbage
            || self.ticks < self.collect_due.saturating_sub(early_ticks)
            || self.collect_index().is_none()
        {
            return;
        }

        let collect: Command = Command { session: None, operation: Operation::Collect, origin: None };
        if let Ok(id) = self.node.propose(collect.encode().into()) {
            self.collect_proposed = id;
            self.collect_due = self.ticks + self.limits.collect_ticks;
        }
    }

    /// Starts the next apply job: the switch to a snapshot that is being installed, or else the entries up to
    /// `through`. Returns `None` if a job is in progress or none is ready.
    fn next_apply(&mut self, through: Index) -> Option<ApplyJob> {
        if self.applying {
            return None;
        }

        if let Some(installing) = &mut self.installing {
            // The log must durably name the new generation before the state switches to it.
            let is_logged = installing.seq.is_some_and(|seq| seq <= self.node.completed());
            if !is_logged || installing.switching {
                return None;
            }
            installing.switching = true;
            self.applying = true;
            return Some(ApplyJob::Switch { generation: installing.generation });
        }

        if through <= self.applied {
            return None;
        }

        self.applying = true;
        let first = self.applied + 1;
        let last = through;
        let max_bytes = APPLY_MAX_BYTES;
        Some(match self.node.entries(first, last, max_bytes) {
            Some(entries) => ApplyJob::Entries(entries),
            None => ApplyJob::FromLog { first, last, max_bytes },
        })
    }

    fn answer_all(&mut self, tickets: impl IntoIterator<Item = Ticket>, reply: Reply) {
        self.replies.extend(tickets.into_iter().map(|ticket| (ticket, reply.clone())));
    }
}
