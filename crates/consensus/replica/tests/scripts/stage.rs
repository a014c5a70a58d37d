//! The harness of the scripted tests: one member, with simulated peers and disk. By default the member syncs
//! and applies at once. Its peers answer only when the test lets them, and then agree to everything.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft::{
    Append, Config, DiskSpace, Entry, Envelope, Fetch, HardState, Index, LogId, Membership, Message, NodeId,
    Payload, Report, Seq, StateHash, Term,
};
use replica::{
    ApplyJob, Command, Condition, Effects, Input, Key, Limits, LogLimits, Operation, Replica, Reply, Stamp,
    SuspectReason, Ticket, Value,
    state::{self, Position, Rules},
};
use storage::{Formation, LogImage, MemState, Started, StateStore};

pub const ME: NodeId = NodeId(1);

/// The member under test; its peers are 2, 3 and so on.
pub struct Stage {
    pub replica: Replica,
    pub state: MemState,
    pub rules: Rules,
    /// Outgoing messages that the peers have not handled yet.
    pub sent: Vec<Envelope>,
    /// Log batches that were started and are not yet synced.
    pub writing: VecDeque<Seq>,
    /// Whether log batches are synced at once. If false, they wait in `writing`.
    pub syncs: bool,
    /// The pending job on the state: a switch, which the test must answer, or entries that were held back.
    pub job: Option<ApplyJob>,
    /// Whether entries are applied at once. If false, they wait in `job`.
    pub applies: bool,
    /// How many flushes of the state the member has requested.
    pub flushes: u64,
    /// The index up to which the last requested flush must make the state durable.
    pub flush_through: Option<Index>,
    /// How many checkpoints the member has requested.
    pub checkpoints: u64,
    /// The snapshot that the member currently wants to fetch.
    pub fetch: Option<Fetch>,
    pub suspect: Option<SuspectReason>,
    /// How often the member has reported that the states differ and no majority agrees.
    pub alarms: u64,
    /// The indexes of the `collect` entries that the member has reported as applied.
    pub collected: Vec<Index>,
    /// The report that each peer sends with its answers. A peer without one is healthy and lacks no blob.
    pub reports: BTreeMap<u64, Report>,
    /// Peers that answer nothing.
    pub silent: BTreeSet<u64>,
    replies: Vec<(Ticket, Reply)>,
}

impl Stage {
    /// A member of a new cluster, with an empty log and an empty state. It has no floor, so its log holds only
    /// the test's own commands.
    pub fn new(voters: &[u64], limits: Limits) -> Stage {
        Stage::with_floor(voters, Limits { floor: 0, ..limits })
    }

    /// Like `new`, with the floor of `limits`.
    pub fn with_floor(voters: &[u64], limits: Limits) -> Stage {
        let membership = Membership::of_voters(voters.iter().map(|id| NodeId(*id)));
        let image = LogImage {
            hard: HardState::default(),
            mark: LogId::ZERO,
            last: LogId::ZERO,
            terms: Vec::new(),
            tail: Vec::new(),
            memberships: Vec::new(),
            generation: 0,
            formation: Formation {
                node: ME,
                cluster_name: "home".into(),
                promised: None,
                started: Some(Started { cluster_id: [1; 16], membership }),
            },
        };
        let position =
            Position { applied: LogId::ZERO, hash: [0; 32], collect: 0, level: 0, membership: None };

        Stage {
            replica: Replica::open(Config::with_defaults(ME, 7, 1), limits, image, position).unwrap(),
            state: MemState::new(),
            rules: Rules::default(),
            sent: Vec::new(),
            writing: VecDeque::new(),
            syncs: true,
            job: None,
            applies: true,
            flushes: 0,
            flush_through: None,
            checkpoints: 0,
            fetch: None,
            suspect: None,
            alarms: 0,
            collected: Vec::new(),
            reports: BTreeMap::new(),
            silent: BTreeSet::new(),
            replies: Vec::new(),
        }
    }

    /// A leader whose peers agree to everything.
    pub fn leader(voters: &[u64], limits: Limits) -> Stage {
        let mut stage = Stage::new(voters, limits);
        stage.lead();
        stage
    }

    /// Limits under which the log keeps this many applied entries.
    pub fn keeping(entries: u64) -> Limits {
        Limits { keep: LogLimits { bytes: u64::MAX, entries }, ..Limits::default() }
    }

    /// Lets 300 ticks pass, in which the member must become the leader.
    pub fn lead(&mut self) {
        self.give(Input::DiskSpace(DiskSpace::Enough));
        for _ in 0..300 {
            self.tick();
        }
        assert!(self.replica.node().is_settled_leader());
    }

    /// Lets one tick pass, and the peers answer.
    pub fn tick(&mut self) {
        self.give(Input::Tick);
        self.peers_agree();
    }

    /// Passes an input to the replica, and runs its effects.
    pub fn give(&mut self, input: Input) {
        self.replica.handle(input);
        self.run_effects();
    }

    /// Records the replica's effects, and syncs and applies as far as `syncs` and `applies` allow.
    pub fn run_effects(&mut self) {
        loop {
            let Effects {
                persist,
                send,
                apply,
                replies,
                flush,
                checkpoint,
                fetch,
                suspect,
                alarm,
                collected,
                ..
            } = self.replica.effects();

            self.sent.extend(send);
            self.replies.extend(replies);
            self.flushes += u64::from(flush.is_some());
            self.flush_through = flush.or(self.flush_through);
            self.checkpoints += u64::from(checkpoint);
            self.fetch = fetch;
            self.suspect = suspect;
            self.alarms += u64::from(alarm.is_some());
            self.collected.extend(collected);
            self.writing.extend(persist.map(|(seq, _)| seq));
            if apply.is_some() {
                self.job = apply;
            }

            if self.syncs
                && let Some(seq) = self.writing.front().copied()
            {
                self.writing.pop_front();
                self.replica.handle(Input::Persisted(seq));
            } else if !self.try_apply() {
                return;
            }
        }
    }

    /// Runs the pending job if it holds entries and `applies` is set. Returns whether it did.
    fn try_apply(&mut self) -> bool {
        match self.job.take_if(|job| self.applies && matches!(job, ApplyJob::Entries(_))) {
            Some(ApplyJob::Entries(entries)) => {
                self.replica
                    .handle(Input::Applied(state::apply_by(&self.rules, &self.state, &entries).unwrap()));
                true
            }
            _ => false,
        }
    }

    /// Flushes the state, as the member requested.
    pub fn flush(&mut self) {
        self.state.flush().unwrap();
        self.give(Input::Flushed(self.state.applied_durable().unwrap()));
    }

    /// Delivers a message from a peer.
    pub fn hear(&mut self, from: u64, term: u64, message: Message) {
        self.give(Input::Message(Envelope { from: NodeId(from), to: ME, term: Term(term), message }));
    }

    /// Lets the peers grant every vote and accept every append, until no message is left. Other messages, and
    /// those to `silent` peers, are dropped.
    pub fn peers_agree(&mut self) {
        while !self.sent.is_empty() {
            for Envelope { to, term, message, .. } in std::mem::take(&mut self.sent) {
                if self.silent.contains(&to.0) {
                    continue;
                }
                let answer = match message {
                    Message::PreVote { .. } => Message::PreVoteReply { granted: true, asked: term },
                    Message::RequestVote { .. } => Message::RequestVoteReply { granted: true },
                    Message::Append(append) => {
                        let end = append.entries.last().map_or(append.prev.index, |entry| entry.id.index);
                        let healthy = Report {
                            boot: 1,
                            disk_space: DiskSpace::Enough,
                            complete_through: Index::MAX,
                            ..Report::default()
                        };
                        let report = self.reports.get(&to.0).copied().unwrap_or(healthy);
                        Message::Accepted {
                            matched: end,
                            durable: end,
                            round: append.round,
                            report: Report { end, ..report },
                        }
                    }
                    _ => continue,
                };
                self.hear(to.0, term.0, answer);
            }
        }
    }

    /// Makes the peer report this state hash with every answer from now on.
    pub fn reports_hash(&mut self, peer: u64, hash: StateHash) {
        self.reports.insert(
            peer,
            Report { boot: 1, disk_space: DiskSpace::Enough, hash: Some(hash), ..Report::default() },
        );
    }

    pub fn write(&mut self, ticket: Ticket, operation: Operation) {
        self.give(Input::Write {
            ticket,
            command: Command { session: None, operation, origin: None },
            acks: None,
        });
    }

    /// Returns the reply to a ticket, or `None` if there is none yet. Panics if there are two.
    pub fn reply(&self, ticket: Ticket) -> Option<Reply> {
        let mut all =
            self.replies.iter().filter(|(other, _)| *other == ticket).map(|(_, reply)| reply.clone());
        let first = all.next();
        assert_eq!(all.next(), None, "answered twice");
        first
    }

    pub fn term(&self) -> u64 {
        self.replica.node().term().0
    }

    pub fn last(&self) -> LogId {
        self.replica.status().last
    }
}

pub fn id(term: u64, index: Index) -> LogId {
    LogId::new(Term(term), index)
}

pub fn put(key: &str, value: &str) -> Operation {
    Operation::Put {
        key: Key::new(key.as_bytes()).unwrap(),
        value: Value::Inline(value.as_bytes().to_vec()),
        condition: Condition::Always,
        expires: None,
    }
}

/// The write number `serial` of a session that was opened at the log index `opened`.
pub fn stamped(session: u64, opened: u64, serial: u64, operation: Operation) -> Command {
    Command { session: Some(Stamp { session, opened, serial }), operation, origin: None }
}

/// An append from another leader: no-ops of these terms after `prev`, with the commit index `commit`.
pub fn noops(prev: LogId, terms: &[u64], commit: Index) -> Message {
    let entries = (prev.index + 1..)
        .zip(terms)
        .map(|(index, term)| Entry { id: id(*term, index), payload: Payload::Noop })
        .collect();
    Message::Append(Append { prev, entries, commit, round: 0, refusing: false, offer: None, agreed: None })
}
