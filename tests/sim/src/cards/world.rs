//! A few boards with slow cards, and a client that writes at regular intervals.

use std::collections::{BTreeMap, VecDeque};

use raft::{
    Change, Config, DiskSpace, Envelope, HardState, Index, LogId, Membership, Node, NodeId, Recovered,
    Refusal, Seq, Terms,
};

use crate::Rng;

/// Length of the core's tick.
const TICK_MS: u64 = 10;
/// The time that a message takes between two boards.
const NETWORK_MS: u64 = 2;
/// A write that is not answered within this time has an unknown outcome, as on a real node.
pub const WRITE_TIMEOUT_MS: u64 = 10_000;

/// After a leader has stayed for this long, it has no rival left from its election.
const SETTLED_MS: u64 = 10_000;

/// The timing configuration of the boards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    /// The defaults of a node without a configuration file.
    BuiltIn,
    /// The values in `packaging/rusty-kv.toml`, for boards with memory cards and Wi-Fi.
    Packaged,
}

/// The duration of one sync: a random time between these limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Speed {
    pub least_ms: u64,
    pub most_ms: u64,
}

/// Pauses that every card makes now and then, each in place of an ordinary sync.
#[derive(Clone, Copy, Debug)]
pub struct Pauses {
    /// How many of a thousand syncs are a pause.
    pub per_mille: u64,
    pub length: Speed,
}

/// One board: its core, and the batches that are on their way to its card. Here cards lose no data, and no
/// board restarts.
#[derive(Debug)]
struct Board {
    node: Node,
    speed: Speed,
    /// Neither the sync in progress nor any later one ever ends.
    hangs: bool,
    /// The batches that wait for the next sync.
    waiting: Vec<Seq>,
    /// The end of the sync in progress, and the newest batch in it.
    syncing: Option<(u64, Seq)>,
    /// The newest batch that the core knows to be durable.
    synced: Seq,
    /// The messages on their way to this board, each with its time of arrival.
    inbox: VecDeque<(u64, Envelope)>,
    applied: Index,
    /// The successor of each transfer that the core has attributed to its slow disk.
    slow_disk_successors: Vec<NodeId>,
}

/// A write that the leader `by` accepted at the time `at`, and has not answered yet.
#[derive(Clone, Copy, Debug)]
struct PendingWrite {
    by: NodeId,
    id: LogId,
    at: u64,
}

/// The boards, their network and the client. Times are in milliseconds since the start.
#[derive(Debug)]
pub struct World {
    pub now: u64,
    rng: Rng,
    timing: Timing,
    boards: BTreeMap<NodeId, Board>,
    /// Two boards between which no messages pass. The lower id must come first.
    pub cut: Option<(NodeId, NodeId)>,
    pub pauses: Option<Pauses>,
    /// The time between two writes; `None` while the client does not write.
    pub write_every_ms: Option<u64>,
    in_flight: Vec<PendingWrite>,
    /// The number of writes that the client has attempted.
    pub tried: u64,
    /// The times at which writes were acknowledged, in order.
    pub answered: Vec<u64>,
}

impl World {
    /// Starts blank boards with the ids `1..=voters`. Those in `off` are members but are not running.
    pub fn new(seed: u64, timing: Timing, voters: u64, speed: Speed, off: &[u64]) -> World {
        let mut world = World {
            now: 0,
            rng: Rng::new(seed),
            timing,
            boards: BTreeMap::new(),
            cut: None,
            pauses: None,
            write_every_ms: None,
            in_flight: Vec::new(),
            tried: 0,
            answered: Vec::new(),
        };

        let members = Membership::of_voters((1..=voters).map(NodeId));
        for id in (1..=voters).filter(|id| !off.contains(id)) {
            world.start(NodeId(id), members.clone(), speed);
        }
        world
    }

    /// Starts a blank board that knows these members.
    pub fn start(&mut self, id: NodeId, members: Membership, speed: Speed) {
        let defaults = Config::with_defaults(id, self.rng.draw(), 1);
        let config = match self.timing {
            Timing::BuiltIn => defaults,
            Timing::Packaged => {
                Config { heartbeat_ticks: 20, election_min_ticks: 100, election_max_ticks: 200, ..defaults }
            }
        };

        let recovered = Recovered {
            hard: HardState::default(),
            terms: Terms::default(),
            tail: Vec::new(),
            applied: 0,
            memberships: vec![(0, members)],
        };
        let mut node = Node::new(config, recovered);
        node.set_disk_space(DiskSpace::Enough);

        let waiting = Vec::new();
        let inbox = VecDeque::new();
        let board = Board {
            node,
            speed,
            hangs: false,
            waiting,
            syncing: None,
            synced: Seq(0),
            inbox,
            applied: 0,
            slow_disk_successors: Vec::new(),
        };
        self.boards.insert(id, board);
    }

    /// Cuts the power of this board permanently.
    pub fn switch_off(&mut self, id: NodeId) {
        self.boards.remove(&id);
    }

    /// Makes the board's card hang: from now on, none of its syncs ends.
    pub fn hang(&mut self, id: NodeId) {
        if let Some(board) = self.boards.get_mut(&id) {
            board.hangs = true;
        }
    }

    /// Returns the boards that are running.
    pub fn ids(&self) -> Vec<NodeId> {
        self.boards.keys().copied().collect()
    }

    pub fn set_speed(&mut self, id: NodeId, speed: Speed) {
        self.boards.get_mut(&id).expect("the board runs").speed = speed;
    }

    pub fn set_disk_space(&mut self, id: NodeId, space: DiskSpace) {
        self.boards.get_mut(&id).expect("the board runs").node.set_disk_space(space);
    }

    /// Proposes a membership change to the current leader.
    pub fn change(&mut self, change: Change) -> Result<LogId, Refusal> {
        let leader = self.leader().ok_or(Refusal::NotLeader(None))?;
        self.boards.get_mut(&leader).map_or(Err(Refusal::Busy), |board| board.node.change(change))
    }

    /// The leader of the newest term.
    pub fn leader(&self) -> Option<NodeId> {
        let leaders = self.boards.values().map(|board| &board.node).filter(|node| node.is_leader());
        leaders.max_by_key(|node| node.term()).map(Node::id)
    }

    /// The leader of the newest term, once it has committed an entry of that term.
    pub fn settled_leader(&self) -> Option<NodeId> {
        self.leader().filter(|id| self.boards[id].node.is_settled_leader())
    }

    /// The successor of each transfer that this board has attributed to its slow disk.
    pub fn slow_disk_successors(&self, id: NodeId) -> &[NodeId] {
        &self.boards[&id].slow_disk_successors
    }

    /// The newest term that any board knows.
    pub fn term(&self) -> u64 {
        self.boards.values().map(|board| board.node.term().0).max().unwrap_or(0)
    }

    /// The configuration that the leader uses; `None` if there is no leader.
    pub fn members(&self) -> Option<&Membership> {
        self.leader().map(|id| self.boards[&id].node.membership())
    }

    pub fn run(&mut self, ms: u64) {
        let end = self.now + ms;
        while self.now < end {
            self.step();
        }
    }

    /// Runs until the condition is true. Returns how long that took, or `None` if it took longer than
    /// `most_ms`.
    pub fn until(&mut self, most_ms: u64, condition: impl Fn(&World) -> bool) -> Option<u64> {
        let started_at = self.now;
        while !condition(self) {
            if self.now - started_at >= most_ms {
                return None;
            }
            self.step();
        }
        Some(self.now - started_at)
    }

    /// Runs until a leader has stayed for `SETTLED_MS`, and returns it; `None` if `most_ms` pass first.
    ///
    /// On slow cards, the first leader is often deposed by a board that became a candidate before hearing of
    /// it.
    pub fn settle(&mut self, most_ms: u64) -> Option<NodeId> {
        let until = self.now + most_ms;
        while self.now < until {
            let leader = self.settled_leader();
            let term = self.term();
            self.run(SETTLED_MS);
            if leader.is_some() && (self.settled_leader(), self.term()) == (leader, term) {
                return leader;
            }
        }
        None
    }

    /// The longest period without an acknowledged write between these two times.
    pub fn longest_gap(&self, from: u64, to: u64) -> u64 {
        let within = self.answered.iter().copied().filter(|at| (from..to).contains(at));
        let times: Vec<u64> = [from].into_iter().chain(within).chain([to]).collect();
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0)
    }

    /// Simulates one millisecond. As on a real node, a board's core processes all waiting input before it
    /// produces output.
    fn step(&mut self) {
        self.now += 1;
        let now = self.now;
        if self.write_every_ms.is_some_and(|every| now.is_multiple_of(every)) {
            self.write();
        }

        let mut sent = Vec::new();
        for (id, board) in &mut self.boards {
            let mut had_input = board.process_input(now);
            if (now + id.0).is_multiple_of(TICK_MS) {
                board.node.tick();
                had_input = true;
            }
            if had_input {
                sent.append(&mut board.output(now, self.pauses, &mut self.rng));
            }
        }

        for envelope in sent {
            let ends = (envelope.from.min(envelope.to), envelope.from.max(envelope.to));
            if let Some(board) = self.boards.get_mut(&envelope.to)
                && self.cut != Some(ends)
            {
                board.inbox.push_back((now + NETWORK_MS, envelope));
            }
        }

        self.settle_writes();
    }

    /// Sends one write to the current leader. The client does not retry, so a write that no leader accepts is
    /// missing at the end.
    fn write(&mut self) {
        self.tried += 1;
        let Some(by) = self.leader() else { return };
        let board = self.boards.get_mut(&by).expect("it leads");
        if let Ok(id) = board.node.propose(b"x"[..].into()) {
            self.in_flight.push(PendingWrite { by, id, at: self.now });
        }
    }

    /// Acknowledges the writes that their leader has applied. Drops those that timed out, whose board is off,
    /// or whose entry was replaced.
    fn settle_writes(&mut self) {
        let now = self.now;
        let boards = &self.boards;
        let answered = &mut self.answered;
        self.in_flight.retain(|write| {
            let Some(board) = boards.get(&write.by) else { return false };
            if now - write.at >= WRITE_TIMEOUT_MS {
                return false;
            }

            if board.applied < write.id.index {
                return true;
            }
            if board.node.term_at(write.id.index) == Some(write.id.term) {
                answered.push(now);
            }
            false
        });
    }
}

impl Board {
    /// Processes received messages and the end of a sync. Returns false if there was nothing to process.
    fn process_input(&mut self, now: u64) -> bool {
        let mut had_input = false;
        if let Some((ends_at, newest)) = self.syncing
            && ends_at <= now
            && !self.hangs
        {
            self.syncing = None;
            while self.synced < newest {
                self.synced = self.synced.next();
                self.node.persisted(self.synced);
            }
            had_input = true;
        }

        while self.inbox.front().is_some_and(|(due, _)| *due <= now) {
            let (_, envelope) = self.inbox.pop_front().expect("just seen");
            self.node.receive(envelope);
            had_input = true;
        }
        had_input
    }

    /// Takes the core's output, and starts a sync if batches wait and the card is idle. Returns the messages
    /// to send.
    fn output(&mut self, now: u64, pauses: Option<Pauses>, rng: &mut Rng) -> Vec<Envelope> {
        let out = self.node.output();
        assert!(out.need_entries.is_empty() && !out.need_snapshot, "so few entries all stay in memory");

        self.slow_disk_successors.extend(out.slow_disk_successor);
        self.waiting.extend(out.persist.map(|(seq, _)| seq));
        if self.syncing.is_none()
            && let Some(newest) = self.waiting.last().copied()
        {
            // One sync writes all waiting batches.
            self.waiting.clear();
            let speed = match pauses {
                Some(pauses) if rng.chance(pauses.per_mille) => pauses.length,
                _ => self.speed,
            };
            self.syncing = Some((now + rng.between(speed.least_ms, speed.most_ms), newest));
        }

        // There is no state machine and there are no blobs, so applying takes no time.
        self.applied = out.apply_through;
        self.node.set_complete_through(self.applied);
        out.send
    }
}
