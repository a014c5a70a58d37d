//! The boards, their cards and their streams. Several boards may run copies of one card.

use std::collections::BTreeMap;

use raft::{
    Config, DiskSpace, Entry, Envelope, HardState, LogId, Membership, Node, NodeId, Payload, Recovered,
    Terms,
    planted::{Bug, is_planted},
};
use storage::{OldCopy, StartHistory, StreamId, Witness};

use crate::{
    Rng,
    properties::{Property, Verdict, Violation},
};

/// The longest time that it takes to open a stream, or to be refused. It is below the election timeout.
const DIAL_MAX_TICKS: u64 = 10;

/// The index of a board in the world.
pub type BoardIndex = usize;

/// What remains of a board after a power cut.
#[derive(Clone, Debug)]
pub struct Card {
    pub id: NodeId,
    hard: HardState,
    log: Vec<Entry>,
    pub starts: Option<StartHistory>,
    pub peer_starts: BTreeMap<NodeId, StartHistory>,
}

/// The circumstances of a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    Ordinary,
    /// The start cannot be recorded.
    FullDisk,
    /// The program neither records nor sends its starts.
    OldVersion,
}

#[derive(Debug)]
struct Process {
    node: Node,
    boot: u64,
    /// The history that the process sends.
    starts: Option<StartHistory>,
    witness: Witness,
    /// The stream to each peer, and the board that has accepted it.
    streams: BTreeMap<NodeId, (BoardIndex, StreamId)>,
    /// The tick at which each dial in progress ends.
    dials: BTreeMap<NodeId, u64>,
}

#[derive(Debug)]
pub struct Board {
    pub card: Card,
    process: Option<Process>,
    /// The node has retired as an old copy, and never starts again.
    pub is_suspect: bool,
    /// The board runs a recovered cluster, and disowns the others.
    pub is_recovered: bool,
    /// The board is not part of the history that the world checks. What it commits as a leader does not count.
    pub is_aside: bool,
}

#[derive(Debug)]
pub struct World {
    pub rng: Rng,
    now: u64,
    pub boards: Vec<Board>,
    founders: Membership,
    /// The first board cannot open a stream to the second.
    pub cut: Option<(BoardIndex, BoardIndex)>,
    /// The messages of the last tick, each with its receiver.
    in_flight: Vec<(BoardIndex, Envelope)>,
    /// The last entry that any leader has committed.
    pub committed: LogId,
}

impl Card {
    pub fn blank(id: NodeId) -> Card {
        Card { id, hard: HardState::default(), log: Vec::new(), starts: None, peer_starts: BTreeMap::new() }
    }
}

impl World {
    /// Creates a cluster whose boards are all off.
    pub fn new(rng: Rng, voters: u64) -> World {
        let ids = (1..=voters).map(NodeId);
        let mut world = World {
            rng,
            now: 0,
            boards: Vec::new(),
            founders: Membership::of_voters(ids.clone()),
            cut: None,
            in_flight: Vec::new(),
            committed: LogId::ZERO,
        };
        ids.for_each(|id| _ = world.add_board(Card::blank(id)));
        world
    }

    /// Adds a board with this card, which is off.
    pub fn add_board(&mut self, card: Card) -> BoardIndex {
        self.boards.push(Board {
            card,
            process: None,
            is_suspect: false,
            is_recovered: false,
            is_aside: false,
        });
        self.boards.len() - 1
    }

    /// Returns the boards that are not aside, in random order.
    pub fn shuffled_boards(&mut self) -> Vec<BoardIndex> {
        let mut boards = Vec::from_iter((0..self.boards.len()).filter(|at| !self.boards[*at].is_aside));
        boards.sort_by_cached_key(|_| self.rng.draw());
        boards
    }

    /// Starts the board's node, after cutting its power if it runs.
    pub fn start(&mut self, at: BoardIndex, start: Start) {
        self.stop(at);
        let boot = self.rng.draw();
        let Board { card, process, is_suspect: false, .. } = &mut self.boards[at] else { return };

        let next = Some(StartHistory::after(card.starts.as_ref(), boot));
        let starts = match start {
            Start::Ordinary => {
                card.starts.clone_from(&next);
                next
            }
            Start::FullDisk if is_planted(Bug::StartNotDurable) => next,
            Start::FullDisk => card.starts.clone(),
            Start::OldVersion => None,
        };

        let changes = card.log.iter().filter_map(|entry| match &entry.payload {
            Payload::Membership(membership) => Some((entry.id.index, membership.clone())),
            _ => None,
        });
        let recovered = Recovered {
            hard: card.hard,
            terms: Terms::of(LogId::ZERO, card.log.iter().map(|entry| entry.id)),
            tail: card.log.clone(),
            applied: 0,
            memberships: [(0, self.founders.clone())].into_iter().chain(changes).collect(),
        };
        let mut node = Node::new(Config::with_defaults(card.id, boot, boot), recovered);
        node.set_disk_space(DiskSpace::Enough);
        node.await_answers();

        let witness = Witness::new(card.peer_starts.clone());
        *process =
            Some(Process { node, boot, starts, witness, streams: BTreeMap::new(), dials: BTreeMap::new() });
    }

    pub fn start_if_off(&mut self, at: BoardIndex) {
        if self.boards[at].process.is_none() {
            self.start(at, Start::Ordinary);
        }
    }

    /// Cuts the board's power.
    pub fn stop(&mut self, at: BoardIndex) {
        let Some(stopped) = self.boards[at].process.take() else { return };
        self.in_flight.retain(|(to, envelope)| {
            *to != at
                && !(envelope.from == stopped.node.id()
                    && stopped.streams.values().any(|(peer, _)| peer == to))
        });
        for (receiver, stream) in stopped.streams.into_values() {
            self.process(receiver).witness.close(stream);
        }
        for process in self.boards.iter_mut().filter_map(|board| board.process.as_mut()) {
            process.streams.retain(|_, (receiver, _)| *receiver != at);
        }
    }

    /// Returns the core of the leader, once that has committed an entry of its term.
    pub fn leader(&mut self) -> Option<&mut Node> {
        let boards = self.boards.iter_mut().filter(|board| !board.is_aside);
        let nodes = boards.filter_map(|board| Some(&mut board.process.as_mut()?.node));
        nodes.filter(|node| node.is_settled_leader()).max_by_key(|node| node.term())
    }

    /// Runs for up to `ticks`, until a new entry is committed. Returns whether that has happened.
    pub fn write(&mut self, ticks: u64) -> Result<bool, Violation> {
        let mut proposed = None;
        for _ in 0..ticks {
            if let Some(leader) = self.leader()
                && proposed.is_none_or(|entry: LogId| entry.term != leader.term())
            {
                proposed = leader.propose(b"x"[..].into()).ok();
            }
            self.run(1)?;
            if proposed.is_some_and(|entry| self.committed >= entry) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Lets time pass, and checks that every leader has what earlier ones have committed.
    pub fn run(&mut self, ticks: u64) -> Verdict {
        for _ in 0..ticks {
            self.now += 1;
            for (to, envelope) in std::mem::take(&mut self.in_flight) {
                self.process(to).node.receive(envelope);
            }
            for at in 0..self.boards.len() {
                self.dial_peers(at);
                self.tick(at)?;
            }
        }
        Ok(())
    }

    fn process(&mut self, at: BoardIndex) -> &mut Process {
        self.boards[at].process.as_mut().expect("it runs")
    }

    /// Advances the attempts to open a stream to each peer without one. A node also answers those that it does not know.
    fn dial_peers(&mut self, from: BoardIndex) {
        let own_id = self.boards[from].card.id;
        let last_id = self.boards.iter().map(|board| board.card.id.0).max().unwrap_or(0);
        for peer in (1..=last_id).map(NodeId).filter(|peer| *peer != own_id) {
            let Some(sender) = &self.boards[from].process else { return };
            let mut boards = self.boards.iter().filter(|board| board.card.id == peer);
            if sender.streams.contains_key(&peer)
                || !boards.any(|board| board.process.is_some() || board.is_recovered)
            {
                continue;
            }

            let (now, ticks) = (self.now, self.rng.between(1, DIAL_MAX_TICKS));
            if now >= *self.process(from).dials.entry(peer).or_insert(now + ticks) {
                self.process(from).dials.remove(&peer);
                self.connect(from, peer);
            }
        }
    }

    /// Asks any of the boards that run `peer` for a stream.
    fn connect(&mut self, from: BoardIndex, peer: NodeId) {
        let answers = |to: &BoardIndex| {
            let board = &self.boards[*to];
            board.card.id == peer
                && (board.process.is_some() || board.is_recovered)
                && self.cut != Some((from, *to))
        };
        let receivers = Vec::from_iter((0..self.boards.len()).filter(answers));
        if receivers.is_empty() {
            return;
        }
        let to = receivers[self.rng.index(receivers.len())];
        if self.boards[to].is_recovered {
            return self.process(from).node.disowned(peer);
        }

        let sender = self.process(from);
        let (id, boot, starts) = (sender.node.id(), sender.boot, sender.starts.clone());
        match self.process(to).witness.open(id, boot, starts) {
            Ok(stream) => {
                self.process(from).streams.insert(peer, (to, stream));
                self.process(from).node.reconnected(peer);
            }
            Err(OldCopy) => {
                if self.process(from).node.refused(peer) {
                    self.boards[from].is_suspect = true;
                    self.stop(from);
                }
            }
        }
    }

    /// Gives a tick to the board's core, and carries out its output.
    fn tick(&mut self, at: BoardIndex) -> Verdict {
        let Board { card, process: Some(Process { node, witness, streams, .. }), is_aside, .. } =
            &mut self.boards[at]
        else {
            return Ok(());
        };
        if card.peer_starts != *witness.known() {
            card.peer_starts = witness.known().clone();
        }

        node.set_complete_through(node.settled().index);
        node.tick();
        let output = node.output();
        let sent =
            output.send.into_iter().filter_map(|envelope| Some((streams.get(&envelope.to)?.0, envelope)));
        self.in_flight.extend(sent);
        if let Some((seq, batch)) = output.persist {
            card.hard = batch.hard.unwrap_or(card.hard);
            card.log.retain(|entry| batch.truncate.is_none_or(|from| entry.id.index < from));
            card.log.extend(batch.entries);
            node.persisted(seq);
        }

        if output.contradicted.is_some() {
            self.stop(at);
            return Ok(());
        }
        if *is_aside || !node.is_settled_leader() {
            return Ok(());
        }
        let (id, committed) = (card.id, self.committed);
        let is_complete =
            node.term() < committed.term || node.term_at(committed.index) == Some(committed.term);
        self.committed = committed.max(node.settled());
        Property::LeaderCompleteness
            .holds(is_complete, || format!("{id:?} leads without the committed {committed}"))
    }
}
