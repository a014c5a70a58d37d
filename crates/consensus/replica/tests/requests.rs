//! The outcome of requests at one member; the tests play its peers. A *ticket* pairs a request with its
//! reply.

use std::collections::BTreeSet;

use raft::{
    Append, Config, DiskSpace, Entry, Envelope, HardState, Index, LogId, Membership, Message, NodeId,
    Payload, Report, Term,
};
use replica::{
    ApplyJob, BlobAcks, Command, Condition, Effects, Error, Failure, Input, Key, LEVEL, Limits, Operation,
    Origin, Replica, Reply, Ticket, Value,
    state::{self, Outcome, Position},
};
use samples::{Draw, Kind};
use storage::{Formation, LogImage, MemState, Started};

const ME: NodeId = NodeId(1);

/// The empty log of `ME` in a new cluster with these voters.
fn image(voters: &[u64]) -> LogImage {
    let membership = Membership::of_voters(voters.iter().map(|id| NodeId(*id)));
    LogImage {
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
    }
}

/// A log of no-ops with these terms.
fn image_of_terms(terms: &[u64]) -> LogImage {
    let tail: Vec<Entry> = terms
        .iter()
        .zip(1..)
        .map(|(term, index)| Entry { id: id(*term, index), payload: Payload::Noop })
        .collect();
    let term_starts =
        tail.iter().enumerate().filter(|(i, entry)| *i == 0 || tail[i - 1].id.term != entry.id.term);
    let last = tail.last().map_or(LogId::ZERO, |entry| entry.id);

    LogImage {
        terms: term_starts.map(|(_, entry)| (entry.id.index, entry.id.term)).collect(),
        hard: HardState { term: last.term, vote: None },
        last,
        tail,
        ..image(&[1])
    }
}

fn id(term: u64, index: Index) -> LogId {
    LogId::new(Term(term), index)
}

/// Opens a replica whose state has applied the log up to `applied`. It has no floor, so its log holds only the
/// tests' own commands.
fn open(config: Config, image: LogImage, applied: LogId) -> Result<Replica, Error> {
    Replica::open(
        config,
        Limits { floor: 0, ..Limits::default() },
        image,
        Position { applied, hash: [0; 32], collect: 0, level: 0, membership: None },
    )
}

/// A member whose disk syncs and applies at once.
struct Stage {
    replica: Replica,
    state: MemState,
    replies: Vec<(Ticket, Reply)>,
    /// Outgoing messages that the peers have not handled yet.
    sent: Vec<Envelope>,
    /// Whether log writes complete. A batch started while this is false never does.
    syncs: bool,
}

impl Stage {
    fn new(voters: &[u64]) -> Stage {
        let replica = open(Config::with_defaults(ME, 7, 1), image(voters), LogId::ZERO).unwrap();
        Stage { replica, state: MemState::new(), replies: Vec::new(), sent: Vec::new(), syncs: true }
    }

    /// A leader with `disk_space`, elected by peers that agree to everything and report `peers_space`.
    fn leader(voters: &[u64], disk_space: DiskSpace, peers_space: DiskSpace) -> Stage {
        let mut stage = Stage::new(voters);
        stage.give(Input::DiskSpace(disk_space));
        for _ in 0..200 {
            stage.give(Input::Tick);
            stage.peers_agree(peers_space);
        }
        assert!(stage.replica.node().is_settled_leader());
        stage
    }

    /// Passes an input to the replica, and executes its effects until nothing is left to persist or apply.
    fn give(&mut self, input: Input) {
        self.replica.handle(input);

        loop {
            let Effects { persist, send, apply, replies, .. } = self.replica.effects();
            self.sent.extend(send);
            self.replies.extend(replies);

            let persisted = if self.syncs { persist.map(|(seq, _)| Input::Persisted(seq)) } else { None };
            let applied = apply.map(|job| {
                let ApplyJob::Entries(entries) = job else { panic!("a short log is in memory") };
                Input::Applied(state::apply(&self.state, &entries).unwrap())
            });

            if persisted.is_none() && applied.is_none() {
                return;
            }
            persisted.into_iter().chain(applied).for_each(|input| self.replica.handle(input));
        }
    }

    /// Delivers a message from a peer.
    fn hear(&mut self, from: u64, term: u64, message: Message) {
        self.give(Input::Message(Envelope { from: NodeId(from), to: ME, term: Term(term), message }));
    }

    /// Lets the peers grant every vote and accept every append, until no message is left.
    fn peers_agree(&mut self, disk_space: DiskSpace) {
        while let Some(Envelope { to, term, message, .. }) = self.sent.pop() {
            let answer = match message {
                Message::PreVote { .. } => Message::PreVoteReply { granted: true, asked: term },
                Message::RequestVote { .. } => Message::RequestVoteReply { granted: true },
                Message::Append(append) => {
                    let end = append.entries.last().map_or(append.prev.index, |entry| entry.id.index);
                    Message::Accepted {
                        matched: end,
                        durable: end,
                        round: append.round,
                        report: Report { boot: 1, end, disk_space, ..Report::default() },
                    }
                }
                _ => continue,
            };
            self.hear(to.0, term.0, answer);
        }
    }

    fn write(&mut self, ticket: Ticket, operation: Operation, acks: Option<BlobAcks>) {
        self.give(Input::Write { ticket, command: Command { session: None, operation, origin: None }, acks });
    }

    /// Returns the reply to a ticket, or `None` if there is none yet. Panics if there are two.
    fn reply(&self, ticket: Ticket) -> Option<Reply> {
        let mut all =
            self.replies.iter().filter(|(other, _)| *other == ticket).map(|(_, reply)| reply.clone());
        let first = all.next();
        assert_eq!(all.next(), None, "answered twice");
        first
    }

    fn term(&self) -> u64 {
        self.replica.node().term().0
    }

    fn last(&self) -> LogId {
        self.replica.status().last
    }
}

fn put(value: Value) -> Operation {
    Operation::Put { key: Key::new(*b"k").unwrap(), value, condition: Condition::Always, expires: None }
}

fn small_put() -> Operation {
    put(Value::Inline(b"v".to_vec()))
}

fn delete() -> Operation {
    Operation::Delete { key: Key::new(*b"k").unwrap(), condition: Condition::Always }
}

fn refused(failure: Failure) -> Option<Reply> {
    Some(Reply::NotExecuted(failure))
}

/// The append with which the leader of `term` writes its no-op after `prev`, and commits it.
fn take_over(term: u64, prev: LogId) -> Message {
    let entries = vec![Entry { id: id(term, prev.index + 1), payload: Payload::Noop }];
    Message::Append(Append {
        prev,
        entries,
        commit: prev.index + 1,
        round: 0,
        refusing: false,
        offer: None,
        agreed: None,
    })
}

#[test]
fn a_write_is_answered_when_applied_and_a_read_after_it_is() {
    let mut stage = Stage::leader(&[1, 2, 3], DiskSpace::Enough, DiskSpace::Enough);
    stage.write(10, small_put(), None);
    stage.give(Input::Read { ticket: 11 });
    assert_eq!((stage.reply(10), stage.reply(11)), (None, None), "no quorum has it yet");
    stage.peers_agree(DiskSpace::Enough);
    assert!(matches!(stage.reply(10), Some(Reply::Written(Outcome::Done(Some(_))))));
    assert_eq!(stage.reply(11), Some(Reply::ReadNow));
}

#[test]
fn a_member_that_does_not_lead_refuses_and_names_who_does() {
    let mut stage = Stage::new(&[1, 2, 3]);
    stage.write(10, small_put(), None);
    stage.give(Input::Read { ticket: 11 });
    assert_eq!(
        (stage.reply(10), stage.reply(11)),
        (refused(Failure::NotLeader(None)), refused(Failure::NotLeader(None)))
    );

    stage.hear(2, 1, take_over(1, LogId::ZERO));
    stage.write(12, small_put(), None);
    assert_eq!(stage.reply(12), refused(Failure::NotLeader(Some(NodeId(2)))));
}

#[test]
fn replaced_write_fails_and_uncertain_write_stays_open() {
    let mut stage = Stage::leader(&[1, 2, 3], DiskSpace::Enough, DiskSpace::Enough);
    let (term, before) = (stage.term(), stage.last());
    stage.write(10, small_put(), None);
    stage.write(11, small_put(), None);

    // The leader of the next term has neither entry, and so far it has replaced only the first one.
    stage.hear(2, term + 1, take_over(term + 1, before));
    assert_eq!(stage.reply(10), refused(Failure::Overwritten));
    assert_eq!(stage.reply(11), None, "another member may still hold it and bring it back");
    stage.hear(2, term + 1, take_over(term + 1, id(term + 1, before.index + 1)));
    assert_eq!(stage.reply(11), refused(Failure::Overwritten));
}

#[test]
fn a_write_that_a_later_leader_brings_back_is_done() {
    let mut stage = Stage::leader(&[1, 2, 3], DiskSpace::Enough, DiskSpace::Enough);
    let (term, before) = (stage.term(), stage.last());
    stage.write(10, small_put(), None);
    let mine = stage.replica.node().entries(before.index + 1, before.index + 1, 1).unwrap();

    // The entry is truncated here by a leader two terms later, whose own entry is never committed...
    let entries = vec![Entry { id: id(term + 2, before.index + 1), payload: Payload::Noop }];
    stage.hear(
        2,
        term + 2,
        Message::Append(Append {
            prev: before,
            entries,
            commit: before.index,
            round: 0,
            refusing: false,
            offer: None,
            agreed: None,
        }),
    );
    assert_eq!(stage.reply(10), None);

    // ...and then restored by a leader that has it, with its original id.
    stage.hear(
        3,
        term + 3,
        Message::Append(Append {
            prev: before,
            entries: mine,
            commit: before.index + 1,
            round: 0,
            refusing: false,
            offer: None,
            agreed: None,
        }),
    );
    assert!(matches!(stage.reply(10), Some(Reply::Written(Outcome::Done(Some(_))))), "{:?}", stage.reply(10));
}

#[test]
fn writes_of_two_terms_may_wait_at_one_index() {
    let mut stage = Stage::leader(&[1, 2, 3], DiskSpace::Enough, DiskSpace::Enough);
    let (term, before) = (stage.term(), stage.last());
    (10..13).for_each(|ticket| stage.write(ticket, small_put(), None));
    let index = stage.last().index;

    // Another leader truncates all three and disappears. This member leads again, with its no-op before its
    // first write.
    let entries = vec![Entry { id: id(term + 1, before.index + 1), payload: Payload::Noop }];
    stage.hear(
        2,
        term + 1,
        Message::Append(Append {
            prev: before,
            entries,
            commit: before.index,
            round: 0,
            refusing: false,
            offer: None,
            agreed: None,
        }),
    );

    while !stage.replica.node().is_settled_leader() {
        stage.give(Input::Tick);
        stage.peers_agree(DiskSpace::Enough);
    }
    assert_eq!(
        [10, 11].map(|ticket| stage.reply(ticket)),
        [const { Some(Reply::NotExecuted(Failure::Overwritten)) }; 2]
    );

    stage.write(20, small_put(), None);
    assert_eq!(stage.last().index, index);
    assert_eq!((stage.reply(12), stage.reply(20)), (None, None));
    stage.peers_agree(DiskSpace::Enough);
    assert_eq!(stage.reply(12), refused(Failure::Overwritten));
    assert!(matches!(stage.reply(20), Some(Reply::Written(_))));
}

#[test]
fn entries_are_applied_only_once_durable_here() {
    let mut stage = Stage::leader(&[1, 2, 3], DiskSpace::Enough, DiskSpace::Enough);
    stage.syncs = false;
    stage.write(10, small_put(), None);
    stage.peers_agree(DiskSpace::Enough);
    assert_eq!(stage.replica.node().commit(), stage.last().index);
    assert_eq!(stage.reply(10), None);
}

#[test]
fn manifest_needs_a_quorum_of_acks_in_this_term() {
    let mut stage = Stage::leader(&[1, 2, 3], DiskSpace::Enough, DiskSpace::Enough);
    let now = stage.term();
    let mut ticket = 10;
    let mut upload = |term: u64, nodes: &[u64]| {
        ticket += 1;
        let nodes: BTreeSet<NodeId> = nodes.iter().map(|id| NodeId(*id)).collect();
        stage.write(
            ticket,
            put(Value::Blob { hash: [5; 32], size: 1 << 30 }),
            Some(BlobAcks { term: Term(term), collect: 0, nodes }),
        );
        stage.peers_agree(DiskSpace::Enough);
        stage.reply(ticket)
    };

    assert_eq!(upload(now, &[1]), refused(Failure::BlobNotHeld));
    assert_eq!(upload(now, &[1, 8, 9]), refused(Failure::BlobNotHeld), "non-members do not count");
    assert_eq!(upload(now - 1, &[1, 2, 3]), refused(Failure::BlobNotHeld), "said in another term");
    assert_eq!(upload(now + 1, &[1, 2, 3]), refused(Failure::BlobNotHeld));
    assert!(
        matches!(upload(now, &[2, 3]), Some(Reply::Written(_))),
        "the leader itself need not be among them"
    );

    stage.write(99, put(Value::Blob { hash: [5; 32], size: 1 }), None);
    assert_eq!(stage.reply(99), refused(Failure::BlobNotHeld));
}

#[test]
fn without_space_puts_are_refused_and_deletes_pass() {
    for (own, peers, takes_puts) in [
        (DiskSpace::Enough, DiskSpace::Enough, true),
        (DiskSpace::Low, DiskSpace::Enough, false),
        (DiskSpace::Floor, DiskSpace::Enough, false),
        (DiskSpace::Unknown, DiskSpace::Enough, false),
        (DiskSpace::Enough, DiskSpace::Low, false),
        (DiskSpace::Enough, DiskSpace::Unknown, false),
    ] {
        let mut stage = Stage::leader(&[1, 2, 3], own, peers);
        stage.write(10, small_put(), None);
        stage.write(11, delete(), None);
        stage.peers_agree(peers);

        match takes_puts {
            true => assert!(matches!(stage.reply(10), Some(Reply::Written(_)))),
            false => assert_eq!(stage.reply(10), refused(Failure::NoSpace), "{own:?} {peers:?}"),
        }
        assert!(matches!(stage.reply(11), Some(Reply::Written(_))), "{own:?} {peers:?}");
    }
}

#[test]
fn too_much_that_waits_for_its_commit_is_refused_as_overload() {
    let config = Config { uncommitted_max_bytes: 1_000, ..Config::with_defaults(ME, 7, 1) };
    let mut stage =
        Stage { replica: open(config, image(&[1, 2]), LogId::ZERO).unwrap(), ..Stage::new(&[1, 2]) };
    stage.give(Input::DiskSpace(DiskSpace::Enough));
    for _ in 0..200 {
        stage.give(Input::Tick);
        stage.peers_agree(DiskSpace::Enough);
    }

    for ticket in 0..100 {
        stage.write(ticket, small_put(), None);
    }
    assert_eq!(stage.reply(99), refused(Failure::Overloaded));

    stage.peers_agree(DiskSpace::Enough);
    assert!(matches!(stage.reply(0), Some(Reply::Written(_))));
    stage.write(100, small_put(), None);
    stage.peers_agree(DiskSpace::Enough);
    assert!(matches!(stage.reply(100), Some(Reply::Written(_))), "it passes");
}

#[test]
fn a_state_and_a_log_that_contradict_each_other_are_refused() {
    let open = |image, applied| open(Config::with_defaults(ME, 7, 1), image, applied);
    let log = || image_of_terms(&[1, 1, 3, 3]);
    for applied in [LogId::ZERO, id(1, 1), id(1, 2), id(3, 3), id(3, 4)] {
        assert_eq!(open(log(), applied).unwrap().applied(), applied.index);
    }

    assert!(matches!(open(log(), id(3, 5)), Err(Error::LogTooShort { .. })));
    assert!(matches!(open(image(&[1]), id(1, 1)), Err(Error::LogTooShort { .. })));
    assert!(matches!(open(log(), id(2, 3)), Err(Error::LogDiffers { .. })));
    let forgetful = LogImage { hard: HardState { term: Term(2), vote: None }, ..log() };
    let error = open(forgetful, id(1, 2)).unwrap_err();
    assert!(matches!(error, Error::TermTooOld { .. }) && error.to_string().contains("new node"), "{error}");
}

#[test]
fn a_command_enters_the_log_only_from_its_feature_level_on() {
    let mut stage = Stage::leader(&[1], DiskSpace::default(), DiskSpace::default());
    let (mut draw, mut ticket) = (Draw::new(1), 0);
    for level in 0..=LEVEL {
        stage.write(u64::MAX - u64::from(level), Operation::Level(level), None);
        for kind in Kind::ALL.iter().filter(|kind| **kind != Kind::Level) {
            let (operation, last) = (kind.sample(&stage.state, &mut draw), stage.last());
            let is_too_new = operation.spec().level > level;
            ticket += 1;
            stage.write(ticket, operation, None);
            assert_eq!(
                stage.reply(ticket) == refused(Failure::LevelInactive),
                is_too_new,
                "{kind:?} at {level}"
            );
            assert!(!is_too_new || stage.last() == last, "{kind:?} at {level}");
        }
    }
}

#[test]
fn an_origin_enters_the_log_only_from_level_8_on() {
    let mut stage = Stage::leader(&[1], DiskSpace::default(), DiskSpace::default());
    for level in 0..=LEVEL {
        stage.write(u64::MAX - u64::from(level), Operation::Level(level), None);
        let (ticket, last) = (level.into(), stage.last());
        let operation = delete();
        let command = Command { session: None, operation, origin: Some(Origin::default()) };
        stage.give(Input::Write { ticket, command, acks: None });

        assert_eq!(stage.reply(ticket) == refused(Failure::LevelInactive), level < 8, "at {level}");
        assert_eq!(stage.last() == last, level < 8, "at {level}");
    }
}
