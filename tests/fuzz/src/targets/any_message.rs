//! Fuzzes the Raft core with arbitrary messages in arbitrary states: it receives everything that the
//! conversion from the wire format lets through, at any time.
//!
//! The script controls one driver (ticks, completions of persists in any order, clients, compactions,
//! snapshots) and four peers, which may all be dishonest. A peer can only send what the conversion accepts: a
//! bounded term, consecutive entries, and neither entries nor a snapshot offer from a later term.
//!
//! Two kinds of false messages are excluded, because the process ends when it receives them, as intended:
//! - entries that contradict committed ones on this node: continuing would lose them;
//! - messages of a leader that contradict its own earlier ones in the same term.
//!
//! The log is kept in a store with its own assertions: there are no gaps, and no entry is lost after the
//! mark, the position up to which the log is compacted.

use std::collections::{BTreeMap, VecDeque};

use raft::{
    Append, Change, Config, DiskSpace, EntriesRead, Entry, Envelope, HardState, Index, Intent, LogId,
    Membership, Message, NeedEntries, Node, NodeId, Payload, ReadId, Recovered, Report, Seq, Snapshot,
    StateHash, Term, Terms,
};
use storage::{Formation, LogStore as _, MemLog};

use crate::script::Script;

const ME: NodeId = NodeId(1);
const STEPS_MAX: usize = 400;
const ENTRIES_MAX: u64 = 5;
/// The highest term that the conversion from the wire format accepts.
const TERM_MAX: u64 = 1 << 62;
/// The highest index of a snapshot offer that the conversion accepts.
const INDEX_MAX: u64 = 1 << 62;

/// Checks that the core does not panic, and that every batch that it wants to persist fits the log on its
/// disk.
pub fn any_message(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    let mut driver = Driver::start(&mut script);
    for _ in 0..STEPS_MAX {
        if script.is_over() {
            break;
        }
        driver.step(&mut script);
    }
}

/// One Raft core, with the disk and the unfinished work that a real node would manage for it.
struct Driver {
    node: Node,
    disk: MemLog,
    /// The applied index that the last output allowed.
    applied: Index,
    /// All configurations on the disk, in the log or in the state.
    memberships: Vec<(Index, Membership)>,
    /// The number of the core's current start, from 1.
    boot: u64,
    /// Batches that were handed out and are not reported as done yet.
    persisting: VecDeque<Seq>,
    /// The core's unanswered requests to read entries from the disk.
    entry_requests: VecDeque<NeedEntries>,
    /// The mark of a snapshot that the core wants.
    fetch: Option<LogId>,
    /// The number of snapshots installed so far.
    generation: u64,
    /// The index up to which each leader's log matches this one, according to its messages in its term.
    matched: BTreeMap<(Term, NodeId), Index>,
}

impl Driver {
    /// Starts a core in a cluster of one to four voters, with up to five entries in its log.
    fn start(script: &mut Script<'_>) -> Driver {
        let voters = Membership::of_voters((1..=script.below(4) + 1).map(NodeId));
        let formation = Formation { node: ME, cluster_name: "home".into(), promised: None, started: None };
        let disk = MemLog::create(&formation);

        let mut last = LogId::ZERO;
        let mut tail = Vec::new();
        for _ in 0..script.below(6) {
            last = LogId { term: Term(last.term.0.max(1) + script.below(2)), index: last.index + 1 };
            tail.push(Entry { id: last, payload: Payload::Noop });
        }
        let hard = HardState { term: Term(last.term.0 + script.below(2)), vote: None };
        let batch = raft::Batch { hard: Some(hard), entries: tail.clone(), ..raft::Batch::default() };
        disk.persist(&[batch]).expect("memory can be written");

        let applied = script.below(last.index + 1);
        let memberships = vec![(0, voters)];
        let terms = Terms::of(LogId::ZERO, tail.iter().map(|entry| entry.id));
        let recovered = Recovered { hard, terms, tail, applied, memberships: memberships.clone() };
        let persisting = VecDeque::new();
        let entry_requests = VecDeque::new();
        Driver {
            node: Node::new(config(1), recovered),
            disk,
            applied,
            memberships,
            boot: 1,
            persisting,
            entry_requests,
            fetch: None,
            generation: 0,
            matched: BTreeMap::new(),
        }
    }

    /// Performs one action that the script chooses. Except in a restart, the term and the commit index must
    /// not decrease.
    fn step(&mut self, script: &mut Script<'_>) {
        let term_before = self.node.term();
        let commit_before = self.node.commit();

        match script.below(25) {
            0..=9 => self.receive_message(script),
            10..=11 => (0..script.below(64)).for_each(|_| self.node.tick()),
            12..=14 => self.take_output(),
            15..=16 => self.complete_persist(script),
            17 => {
                let _ = self.node.propose(script.bytes().into());
            }
            18 => self.node.read(script.below(8)),
            19 => self.change(script),
            20 => self.set_own_report(script),
            21 => self.compact_log(script),
            22 => self.install(script),
            23 => self.give_entries(script),
            _ => return self.restart(),
        }

        if script.flag() {
            self.take_output();
        }
        assert!(
            self.node.term() >= term_before && self.node.commit() >= commit_before,
            "term or commit went back"
        );
    }

    /// Takes and checks the core's output. A batch is written at once, but only `complete_persist` tells the
    /// core so. Outgoing messages are dropped.
    fn take_output(&mut self) {
        let output = self.node.output();
        assert!(output.apply_through <= self.node.commit(), "applied before it is committed");

        if let Some((seq, batch)) = output.persist {
            self.memberships.retain(|(index, _)| batch.truncate.is_none_or(|from| *index < from));
            self.memberships.extend(batch.entries.iter().filter_map(|entry| match &entry.payload {
                Payload::Membership(membership) => Some((entry.id.index, membership.clone())),
                _ => None,
            }));
            self.disk.persist(&[batch]).expect("memory can be written");
            self.persisting.push_back(seq);
        }

        self.applied = output.apply_through;
        self.entry_requests.extend(output.need_entries);
        self.fetch = output.fetch.map(|fetch| fetch.mark).or(self.fetch);
        assert!(
            output.send.iter().all(|envelope| envelope.from == ME && envelope.term <= self.node.term()),
            "it speaks for others"
        );
    }

    /// Restarts the node with exactly what is on the disk.
    fn restart(&mut self) {
        self.disk.crash();
        let image = self.disk.load(usize::MAX).expect("memory can be read");
        let applied = self.applied.max(image.mark.index);

        // The core needs the configuration at the applied index, and all later ones.
        let applied_count = self.memberships.partition_point(|(index, _)| *index <= applied);
        let active = self.memberships[applied_count.saturating_sub(1)].clone();
        let terms = image.terms();
        let later = image.memberships.into_iter().map(|(id, membership)| (id.index, membership));
        let later: Vec<_> = later.filter(|(index, _)| *index > applied).collect();
        let recovered = Recovered {
            hard: image.hard,
            terms,
            tail: image.tail,
            applied,
            memberships: [vec![active], later].concat(),
        };

        self.boot += 1;
        self.node = Node::new(config(self.boot), recovered);
        self.persisting.clear();
        self.entry_requests.clear();
        self.fetch = None;
    }

    /// Reports one of the outstanding batches as durable, not necessarily the oldest.
    fn complete_persist(&mut self, script: &mut Script<'_>) {
        if self.persisting.is_empty() {
            return;
        }
        let at = script.below(self.persisting.len() as u64) as usize;
        if let Some(seq) = self.persisting.remove(at) {
            self.node.persisted(seq);
        }
    }

    /// Asks for a membership change or a transfer of leadership. The core may refuse.
    fn change(&mut self, script: &mut Script<'_>) {
        let (one, other) = (peer(script), peer(script));
        let change = match script.below(6) {
            0 => Change::AddLearner(one, Intent::Promote),
            1 => Change::AddLearner(one, Intent::Replace(other)),
            2 => Change::Promote(one),
            3 => Change::Replace { old: one, new: other },
            4 => Change::Remove(one),
            _ => {
                let _ = self.node.transfer(script.flag().then_some(one));
                return;
            }
        };
        let _ = self.node.change(change);
    }

    /// Tells the core one fact from its node, such as the disk space, a state hash, a reconnection or a
    /// snapshot.
    fn set_own_report(&mut self, script: &mut Script<'_>) {
        match script.below(7) {
            0 => self.node.set_disk_space(disk_space(script)),
            1 => self.node.set_complete_through(script.near(self.node.commit())),
            2 => self.node.set_state_hash(hash(self.node.commit(), script)),
            3 => self.node.set_agreed(hash(self.node.commit(), script)),
            4 => self.node.reconnected(peer(script)),
            5 => self.node.snapshot_gone(),
            _ => {
                let settled = self.node.settled();
                self.node.snapshot_ready(settled);
            }
        }
    }

    /// Compacts the log, at most up to the last entry that is committed and durable: a node compacts only
    /// applied entries, and applies no others.
    fn compact_log(&mut self, script: &mut Script<'_>) {
        self.take_output();
        let index = script.below(1 + self.node.settled().index.min(255));
        if let Some(term) = self.node.term_at(index) {
            self.node.compact(LogId { term, index });
        }
    }

    /// Installs the snapshot that was offered, with arbitrary contents.
    fn install(&mut self, script: &mut Script<'_>) {
        self.take_output();
        let Some(mark) = self.fetch.take() else { return };
        let membership = script.flag().then(|| (script.below(1 + mark.index.min(255)), membership(script)));
        if self.node.install(Snapshot { mark, generation: self.generation + 1, membership }) {
            self.generation += 1;
            self.memberships.retain(|(index, _)| *index > mark.index);
            self.memberships.insert(0, self.node.committed_membership().clone());
            self.take_output();
        }
    }

    /// Answers the core's oldest request for entries, sometimes with none.
    fn give_entries(&mut self, script: &mut Script<'_>) {
        let Some(request) = self.entry_requests.pop_front() else { return };
        let NeedEntries { peer, term, first, last, max_bytes } = request;
        let read = match script.below(4) {
            0 => Ok(Vec::new()),
            _ => self.disk.entries(first, last.max(first), max_bytes),
        };
        self.node.entries_read(EntriesRead { peer, term, entries: read.unwrap_or_default() });
    }

    /// Delivers one scripted message from a peer, usually in the core's current term.
    fn receive_message(&mut self, script: &mut Script<'_>) {
        let from = peer(script);
        let current_term = self.node.term().0;
        let term = match script.below(8) {
            0..=4 => current_term,
            5 => current_term + 1,
            6 => current_term.saturating_sub(1),
            _ => script.near(current_term),
        };
        let term = Term(term.min(TERM_MAX));

        let status = self.node.status();
        let last = status.last;
        let message = match script.below(16) {
            0 => Message::PreVote { last: log_id(last, script) },
            1 => Message::PreVoteReply { granted: script.flag(), asked: Term(script.near(current_term)) },
            2 => Message::RequestVote { last: log_id(last, script) },
            3..=4 => Message::RequestVoteReply { granted: true },
            5..=9 => match self.append(from, term, script) {
                Some(append) => Message::Append(append),
                None => return,
            },
            10..=11 => {
                let matched = script.near(last.index);
                Message::Accepted {
                    matched,
                    durable: script.near(matched),
                    round: script.near(1),
                    report: report(last.index, script),
                }
            }
            12 => {
                let prev = script.near(last.index);
                let hint = log_id(last, script);
                Message::Rejected { prev, hint, round: script.near(1), report: report(last.index, script) }
            }
            13 => Message::TimeoutNow,
            14 => Message::Forgot { durable: script.near(last.index) },
            _ => {
                if script.flag() {
                    Message::ReadIndex { id: read_id(script) }
                } else {
                    Message::ReadIndexReply {
                        id: read_id(script),
                        index: script.flag().then(|| script.near(last.index)),
                    }
                }
            }
        };

        let sent_ids = match &message {
            Message::Append(append) => {
                append.entries.iter().map(|entry| entry.id).chain([append.prev]).collect()
            }
            _ => Vec::new(),
        };
        self.node.receive(Envelope { from, to: ME, term, message });

        // Remember how far the leader has confirmed this log, so that `append` does not contradict it later.
        if (self.node.leader(), self.node.term()) == (Some(from), term) {
            let matching_indexes = sent_ids
                .into_iter()
                .filter(|id| self.node.term_at(id.index) == Some(id.term))
                .map(|id| id.index);
            let matched = self.matched.entry((term, from)).or_default();
            *matched = matching_indexes.chain([*matched]).max().unwrap_or(0);
        }
    }

    /// Builds an append, which usually starts near the end of the core's log. Returns `None` if it is one of
    /// the messages that the module excludes, if the chosen previous entry is compacted, or if a term
    /// overflows.
    fn append(&mut self, from: NodeId, term: Term, script: &mut Script<'_>) -> Option<Append> {
        let last = self.node.status().last;
        let prev = match script.below(4) {
            0..=2 => {
                let index = last.index.saturating_sub(script.below(6));
                self.node.term_at(index).map(|term| LogId { term, index })?
            }
            _ => log_id(last, script),
        };

        let mut entries = Vec::new();
        let mut before = prev;
        for _ in 0..script.below(ENTRIES_MAX) {
            let step = if script.below(4) == 0 { script.below(3) } else { 0 };
            let Some(index) = before.index.checked_add(1) else { break };
            before = LogId { term: Term(before.term.0.checked_add(step)?), index };
            if before.term > term {
                break;
            }
            let payload = match script.below(6) {
                0 => Payload::Membership(membership(script)),
                1..=2 => Payload::Command(script.bytes().into()),
                _ => Payload::Noop,
            };
            entries.push(Entry { id: before, payload });
        }

        let offer = (script.below(6) == 0)
            .then(|| log_id(last, script))
            .filter(|offer| offer.term <= term && offer.index <= INDEX_MAX);
        let append = Append {
            prev,
            entries,
            commit: script.near(last.index),
            round: script.near(1),
            refusing: script.flag(),
            offer,
            agreed: script.flag().then(|| hash(last.index, script)),
        };

        // No entry may contradict one that is committed, or that this leader has confirmed in this term.
        let settled = self.node.commit().max(self.matched.get(&(term, from)).copied().unwrap_or(0));
        let differs = |id: LogId| {
            id.index <= settled && self.node.term_at(id.index).is_some_and(|term| term != id.term)
        };
        let is_sound = !append.entries.iter().any(|entry| differs(entry.id));
        is_sound.then_some(append)
    }
}

/// Returns a configuration with small limits, so that a few entries already overflow the cache and fill the
/// windows.
fn config(boot: u64) -> Config {
    Config {
        cache_max_bytes: 150,
        append_max_bytes: 100,
        inflight_max_bytes: 300,
        uncommitted_max_bytes: 2_000,
        ..Config::with_defaults(ME, 7, boot)
    }
}

/// Chooses one of the four peers, which need not be a member.
fn peer(script: &mut Script<'_>) -> NodeId {
    NodeId(2 + script.below(4))
}

fn log_id(near: LogId, script: &mut Script<'_>) -> LogId {
    LogId { term: Term(script.near(near.term.0)), index: script.near(near.index) }
}

fn read_id(script: &mut Script<'_>) -> ReadId {
    ReadId { node: NodeId(script.below(3)), boot: script.below(3), counter: script.near(1) }
}

fn disk_space(script: &mut Script<'_>) -> DiskSpace {
    [DiskSpace::Unknown, DiskSpace::Floor, DiskSpace::Low, DiskSpace::Enough][script.below(4) as usize]
}

fn hash(index: Index, script: &mut Script<'_>) -> StateHash {
    StateHash { index: script.near(index), digest: script.below(3) }
}

fn report(index: Index, script: &mut Script<'_>) -> Report {
    Report {
        boot: script.below(3),
        end: script.near(index),
        disk_space: disk_space(script),
        complete_through: script.near(index),
        hash: script.flag().then(|| hash(index, script)),
        garbage: script.flag(),
        cannot_connect: false,
    }
}

/// Chooses a configuration of the nodes 1 to 6. Its sets may be empty or overlap.
fn membership(script: &mut Script<'_>) -> Membership {
    let subset = |script: &mut Script<'_>| {
        let mask = script.byte();
        (1..=6).filter(move |id| mask >> id & 1 == 1).map(NodeId)
    };

    let voters = subset(script).collect();
    let outgoing = if script.below(3) == 0 { subset(script).collect() } else { Default::default() };
    let intent = [Intent::Stay, Intent::Promote, Intent::Replace(NodeId(1 + script.below(6)))]
        [script.below(3) as usize];
    let learners =
        if script.below(3) == 0 { subset(script).map(|id| (id, intent)).collect() } else { BTreeMap::new() };
    Membership { voters, outgoing, learners }
}
