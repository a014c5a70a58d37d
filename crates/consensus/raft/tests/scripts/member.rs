//! The member under test. The script plays its peers and its disk.

use std::collections::VecDeque;

use raft::{
    Append, Batch, Change, Config, DiskSpace, Entry, Envelope, Fetch, HardState, Index, LogId, Membership,
    Message, NeedEntries, Node, NodeId, Payload, ReadDone, ReadId, Recovered, Report, RoleName, Seq,
    Snapshot, StateHash, Term, Terms,
};

/// The id of the member under test; its peers are 2, 3 and so on.
pub const ME: u64 = 1;

/// A Raft core, and the output that it has produced. Most fields collect their counterparts in `Output`.
pub struct Member {
    pub node: Node,
    /// Batches started and not yet completed, oldest first.
    pub writing: VecDeque<(Seq, Batch)>,
    pub reads: Vec<ReadDone>,
    /// All requests so far to read entries from the disk.
    pub need: Vec<NeedEntries>,
    pub apply_through: Index,
    /// The snapshot to be fetched, as of the last input.
    pub fetch: Option<Fetch>,
    pub need_snapshot: bool,
    pub forgot: Option<Index>,
    pub contradicted: Option<LogId>,
    pub agreed: Option<StateHash>,
    sent: Vec<Envelope>,
}

impl Member {
    /// A new member of a cluster with `voters` voters, including itself.
    pub fn of(voters: u64) -> Member {
        Member::with(voters, &[], |_| {})
    }

    /// A member that finds entries of these terms on its disk, with settings that differ from the defaults.
    pub fn with(voters: u64, terms: &[u64], configure: impl FnOnce(&mut Config)) -> Member {
        let membership = Membership::of_voters((1..=voters).map(NodeId));
        let term = Term(terms.last().copied().unwrap_or(0));
        Member::recover(membership, HardState { term, vote: None }, log(terms), configure)
    }

    /// A member that starts with this hard state and log on its disk. `membership` is the configuration
    /// before the first entry.
    pub fn recover(
        membership: Membership,
        hard: HardState,
        log: Vec<Entry>,
        configure: impl FnOnce(&mut Config),
    ) -> Member {
        let mut config = Config::with_defaults(NodeId(ME), 7, 1);
        configure(&mut config);

        let terms = Terms::of(LogId::ZERO, log.iter().map(|entry| entry.id));
        let in_log = log.iter().filter_map(|entry| match &entry.payload {
            Payload::Membership(membership) => Some((entry.id.index, membership.clone())),
            _ => None,
        });
        let memberships = std::iter::once((0, membership)).chain(in_log).collect();
        Member::start(config, Recovered { hard, terms, tail: log, applied: 0, memberships })
    }

    /// A member whose log begins after `mark`, which is applied, and is empty.
    pub fn cut_at(mark: LogId, membership: Membership) -> Member {
        let hard = HardState { term: mark.term, vote: None };
        let memberships = vec![(0, membership)];
        let terms = Terms::new(mark, mark.index);
        let recovered = Recovered { hard, terms, tail: Vec::new(), applied: mark.index, memberships };
        Member::start(Config::with_defaults(NodeId(ME), 7, 1), recovered)
    }

    fn start(config: Config, recovered: Recovered) -> Member {
        Member {
            node: Node::new(config, recovered),
            writing: VecDeque::new(),
            reads: Vec::new(),
            need: Vec::new(),
            apply_through: 0,
            fetch: None,
            need_snapshot: false,
            forgot: None,
            contradicted: None,
            agreed: None,
            sent: Vec::new(),
        }
    }

    /// Collects the output of the inputs since the last call. Needed after an input directly to `node`.
    pub fn collect_output(&mut self) {
        let out = self.node.output();
        self.writing.extend(out.persist);
        self.sent.extend(out.send);
        self.reads.extend(out.reads);
        self.need.extend(out.need_entries);
        self.apply_through = out.apply_through;
        self.fetch = out.fetch;
        self.need_snapshot = out.need_snapshot;
        self.forgot = self.forgot.or(out.forgot);
        self.contradicted = self.contradicted.or(out.contradicted);
        self.agreed = out.agreed;
    }

    /// Delivers a message that member `from` has sent in `term`.
    pub fn hear(&mut self, from: u64, term: u64, message: Message) {
        self.node.receive(Envelope { from: NodeId(from), to: NodeId(ME), term: Term(term), message });
        self.collect_output();
    }

    pub fn ticks(&mut self, ticks: u64) {
        for _ in 0..ticks {
            self.node.tick();
            self.collect_output();
        }
    }

    /// Lets time pass until the member sends something. Returns how many ticks that took.
    pub fn tick_until_it_sends(&mut self) -> u64 {
        assert!(self.sent.is_empty(), "something is unheard: {:?}", self.sent);
        (1..100_000)
            .find(|_| {
                self.ticks(1);
                !self.sent.is_empty()
            })
            .expect("it never spoke")
    }

    /// Completes all writes in progress, and those that follow from them.
    pub fn sync(&mut self) {
        while let Some((seq, _)) = self.writing.front() {
            let seq = *seq;
            self.sync_only(seq);
        }
    }

    /// Completes this batch alone, perhaps ahead of earlier ones.
    pub fn sync_only(&mut self, seq: Seq) {
        self.writing.retain(|(writing, _)| *writing != seq);
        self.node.persisted(seq);
        self.collect_output();
    }

    pub fn propose(&mut self, command: &str) -> Index {
        let id = self.node.propose(command.as_bytes().into()).expect("the leader takes it");
        self.collect_output();
        id.index
    }

    /// Begins a membership change. Returns the index of its entry.
    pub fn change(&mut self, change: Change) -> Index {
        let id = self.node.change(change).expect("the leader takes it");
        self.collect_output();
        id.index
    }

    /// Installs a snapshot at `mark`. Returns false if the core has no use for it.
    pub fn install(&mut self, mark: LogId) -> bool {
        let installed = self.node.install(Snapshot { mark, generation: 1, membership: None });
        self.collect_output();
        installed
    }

    /// Cuts the log as far as it is committed. Returns the new mark.
    pub fn cut(&mut self) -> LogId {
        let index = self.node.commit();
        let mark = LogId::new(self.node.term_at(index).expect("committed"), index);
        self.node.compact(mark);
        self.collect_output();
        mark
    }

    /// Lets each of these peers report that it has the whole log and every blob.
    pub fn all_hold(&mut self, peers: &[u64]) {
        let term = self.node.term().0;
        let last = self.last();
        for peer in peers {
            self.hear(*peer, term, accepted(last));
        }
    }

    pub fn read(&mut self, token: u64) {
        self.node.read(token);
        self.collect_output();
    }

    /// Takes all messages sent since the last call, as `(receiver, term, message)`.
    pub fn take_sent(&mut self) -> Vec<(u64, u64, Message)> {
        self.sent.drain(..).map(|envelope| (envelope.to.0, envelope.term.0, envelope.message)).collect()
    }

    /// Takes all sent messages, and returns the appends to `peer`. Messages to other peers are discarded.
    pub fn appends_to(&mut self, peer: u64) -> Vec<Append> {
        let sent = self.take_sent().into_iter().filter(|(to, _, _)| *to == peer);
        sent.filter_map(
            |(_, _, message)| if let Message::Append(append) = message { Some(append) } else { None },
        )
        .collect()
    }

    pub fn role(&self) -> RoleName {
        self.node.status().role
    }

    /// Wins the next election with the votes of members 2 and 3, on a disk that keeps up. Returns the term.
    pub fn elect(&mut self) -> u64 {
        while self.role() != RoleName::PreCandidate && self.role() != RoleName::Leader {
            self.ticks(1);
            self.sync();
        }

        let old_term = self.node.term().0;
        self.hear(2, old_term, Message::PreVoteReply { granted: true, asked: Term(old_term) });
        self.hear(3, old_term, Message::PreVoteReply { granted: true, asked: Term(old_term) });
        self.sync();

        let term = self.node.term().0;
        self.hear(2, term, Message::RequestVoteReply { granted: true });
        self.hear(3, term, Message::RequestVoteReply { granted: true });
        assert!(self.node.is_leader(), "the election was to be won");
        self.take_sent();
        term
    }

    /// Becomes a leader of three whose no-op is durable everywhere, with no messages left to take. Returns
    /// the term.
    pub fn lead(&mut self) -> u64 {
        let term = self.elect();
        self.sync();
        let last = self.last();
        for peer in [2, 3] {
            self.hear(peer, term, accepted(last));
        }

        assert!(self.node.is_settled_leader());
        self.take_sent();
        term
    }

    pub fn last(&self) -> Index {
        self.node.status().last.index
    }

    /// The terms of the log, first to last.
    pub fn terms(&self) -> Vec<u64> {
        (1..=self.last()).map(|index| self.node.term_at(index).expect("in the log").0).collect()
    }
}

pub fn id(term: u64, index: Index) -> LogId {
    LogId::new(Term(term), index)
}

pub fn entry(term: u64, index: Index) -> Entry {
    Entry { id: id(term, index), payload: Payload::Command(format!("{index}@{term}").into_bytes().into()) }
}

/// A log with entries of these terms.
pub fn log(terms: &[u64]) -> Vec<Entry> {
    (1..).zip(terms).map(|(index, term)| entry(*term, index)).collect()
}

/// An append of entries of these terms after `prev`.
pub fn append(prev: LogId, terms: &[u64], commit: Index) -> Message {
    let entries = (prev.index + 1..).zip(terms).map(|(index, term)| entry(*term, index)).collect();
    Message::Append(Append { prev, entries, commit, round: 0, refusing: false, offer: None, agreed: None })
}

/// An append of one configuration after `prev`.
pub fn append_membership(prev: LogId, term: u64, membership: &Membership, commit: Index) -> Message {
    let entries =
        vec![Entry { id: id(term, prev.index + 1), payload: Payload::Membership(membership.clone()) }];
    Message::Append(Append { prev, entries, commit, round: 0, refusing: false, offer: None, agreed: None })
}

/// A heartbeat of a leader that has cut its log and offers a snapshot.
pub fn offering(mark: LogId, offer: LogId) -> Message {
    Message::Append(Append {
        prev: mark,
        entries: Vec::new(),
        commit: mark.index,
        round: 0,
        refusing: false,
        offer: Some(offer),
        agreed: None,
    })
}

pub fn voters(ids: &[u64]) -> Membership {
    Membership::of_voters(ids.iter().map(|id| NodeId(*id)))
}

pub fn heartbeat(prev: LogId, commit: Index) -> Message {
    append(prev, &[], commit)
}

/// The answer of a peer that has the log up to `index`, all of it durable.
pub fn accepted(index: Index) -> Message {
    held(index, index)
}

/// The answer of a peer that has the log up to `matched`, and on its disk up to `durable`.
pub fn held(matched: Index, durable: Index) -> Message {
    answered(matched, durable, 0)
}

/// Like `held`, in answer to a heartbeat round.
pub fn answered(matched: Index, durable: Index, round: u64) -> Message {
    Message::Accepted { matched, durable, round, report: report(DiskSpace::Enough, durable) }
}

/// The report of a peer in boot 1 that lacks no blob and whose log ends at `end`.
pub fn report(disk_space: DiskSpace, end: Index) -> Report {
    Report { boot: 1, end, disk_space, complete_through: end, ..Report::default() }
}

pub fn rejected(prev: Index, hint: LogId) -> Message {
    Message::Rejected { prev, hint, round: 0, report: report(DiskSpace::Enough, u64::MAX) }
}

/// A granted vote.
pub fn granted() -> Message {
    Message::RequestVoteReply { granted: true }
}

pub fn read_id(node: u64, boot: u64, counter: u64) -> ReadId {
    ReadId { node: NodeId(node), boot, counter }
}

/// The last acknowledgement among these messages: `(matched, durable)`.
pub fn acknowledged(sent: &[(u64, u64, Message)]) -> Option<(Index, Index)> {
    sent.iter().rev().find_map(|(_, _, message)| match message {
        Message::Accepted { matched, durable, .. } => Some((*matched, *durable)),
        _ => None,
    })
}
