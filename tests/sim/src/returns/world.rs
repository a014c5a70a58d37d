//! The boards, their cards and their streams.

use std::collections::BTreeMap;

use raft::{
    Config, DiskSpace, Entry, Envelope, HardState, LogId, Membership, Node, NodeId, Recovered, Terms,
    planted::{Bug, is_planted},
};
use storage::{OldCopy, StartHistory, StreamId, Witness};

use crate::{
    Rng,
    properties::{Property, Verdict, Violation},
};

/// The longest time that it takes to open a stream, or to be refused. It is below the election timeout.
const DIAL_MAX_TICKS: u64 = 10;

/// What remains of a board after a power cut.
#[derive(Clone, Debug, Default)]
pub struct Card {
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
    /// The accepted streams, by their senders.
    streams: BTreeMap<NodeId, StreamId>,
    /// The tick at which each dial in progress ends.
    dials: BTreeMap<NodeId, u64>,
}

#[derive(Debug, Default)]
pub struct Board {
    pub card: Card,
    process: Option<Process>,
    /// The node has been refused as an old copy, and never starts again.
    pub is_suspect: bool,
    /// The board runs a recovered cluster, and disowns the others.
    pub is_recovered: bool,
}

#[derive(Debug)]
pub struct World {
    pub rng: Rng,
    now: u64,
    pub boards: BTreeMap<NodeId, Board>,
    /// The first board cannot open a stream to the second.
    pub cut: Option<(NodeId, NodeId)>,
    in_flight: Vec<Envelope>,
    /// The last entry that any leader has committed.
    committed: LogId,
}

impl World {
    /// Creates a cluster whose boards are all off.
    pub fn new(rng: Rng, voters: u64) -> World {
        let boards = (1..=voters).map(|id| (NodeId(id), Board::default())).collect();
        World { rng, now: 0, boards, cut: None, in_flight: Vec::new(), committed: LogId::ZERO }
    }

    /// Returns the ids of all boards, in random order.
    pub fn shuffled_ids(&mut self) -> Vec<NodeId> {
        let mut ids: Vec<NodeId> = self.boards.keys().copied().collect();
        ids.sort_by_cached_key(|_| self.rng.draw());
        ids
    }

    pub fn board(&mut self, id: NodeId) -> &mut Board {
        self.boards.get_mut(&id).expect("the board exists")
    }

    /// Starts the board's node, after cutting its power if it runs.
    pub fn start(&mut self, id: NodeId, start: Start) {
        self.stop(id);
        let boot = self.rng.draw();
        let members = Membership::of_voters(self.boards.keys().copied());
        let Board { card, process, is_suspect: false, .. } = self.board(id) else { return };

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

        let terms = Terms::of(LogId::ZERO, card.log.iter().map(|entry| entry.id));
        let recovered = Recovered {
            hard: card.hard,
            terms,
            tail: card.log.clone(),
            applied: 0,
            memberships: vec![(0, members)],
        };
        let mut node = Node::new(Config::with_defaults(id, boot, boot), recovered);
        node.set_disk_space(DiskSpace::Enough);
        node.await_answers();

        let witness = Witness::new(card.peer_starts.clone());
        *process =
            Some(Process { node, boot, starts, witness, streams: BTreeMap::new(), dials: BTreeMap::new() });
    }

    /// Cuts the board's power.
    pub fn stop(&mut self, id: NodeId) {
        self.board(id).process = None;
        self.in_flight.retain(|envelope| envelope.from != id);
        for process in self.boards.values_mut().filter_map(|board| board.process.as_mut()) {
            if let Some(stream) = process.streams.remove(&id) {
                process.witness.close(stream);
            }
        }
    }

    /// Returns the core of the leader, once that has committed an entry of its term.
    pub fn leader(&mut self) -> Option<&mut Node> {
        let nodes = self.boards.values_mut().filter_map(|board| Some(&mut board.process.as_mut()?.node));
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
        let ids: Vec<NodeId> = self.boards.keys().copied().collect();
        for _ in 0..ticks {
            self.now += 1;
            for (from, to) in ids.iter().flat_map(|from| ids.iter().map(move |to| (*from, *to))) {
                self.dial(from, to);
            }
            for envelope in std::mem::take(&mut self.in_flight) {
                if let Some(process) = &mut self.board(envelope.to).process
                    && process.streams.contains_key(&envelope.from)
                {
                    process.node.receive(envelope);
                }
            }
            ids.iter().try_for_each(|id| self.tick(*id))?;
        }
        Ok(())
    }

    /// Advances the attempt to open a stream, unless that is open or impossible.
    fn dial(&mut self, from: NodeId, to: NodeId) {
        let receiver = &self.boards[&to];
        let is_recovered = receiver.is_recovered;
        let is_due = receiver.process.as_ref().is_some_and(|process| !process.streams.contains_key(&from));
        if from == to || self.cut == Some((from, to)) || !(is_due || is_recovered) {
            return;
        }

        let (now, ticks) = (self.now, self.rng.between(1, DIAL_MAX_TICKS));
        let Some(sender) = &mut self.board(from).process else { return };
        if now < *sender.dials.entry(to).or_insert(now + ticks) {
            return;
        }
        sender.dials.remove(&to);
        if is_recovered {
            return sender.node.disowned(to);
        }

        let (boot, starts) = (sender.boot, sender.starts.clone());
        let receiver = self.board(to).process.as_mut().expect("it runs");
        match receiver.witness.open(from, boot, starts) {
            Ok(stream) => {
                receiver.streams.insert(from, stream);
                self.board(from).process.as_mut().expect("it runs").node.reconnected(to);
            }
            Err(OldCopy) => {
                self.board(from).is_suspect = true;
                self.stop(from);
            }
        }
    }

    /// Gives a tick to the board's core, and carries out its output.
    fn tick(&mut self, id: NodeId) -> Verdict {
        let Some(Board { card, process: Some(Process { node, witness, .. }), .. }) = self.boards.get_mut(&id)
        else {
            return Ok(());
        };
        if card.peer_starts != *witness.known() {
            card.peer_starts = witness.known().clone();
        }

        node.tick();
        let output = node.output();
        self.in_flight.extend(output.send);
        if let Some((seq, batch)) = output.persist {
            card.hard = batch.hard.unwrap_or(card.hard);
            card.log.retain(|entry| batch.truncate.is_none_or(|from| entry.id.index < from));
            card.log.extend(batch.entries);
            node.persisted(seq);
        }

        if !node.is_settled_leader() {
            return Ok(());
        }
        let committed = self.committed;
        let is_complete =
            node.term() < committed.term || node.term_at(committed.index) == Some(committed.term);
        self.committed = committed.max(node.settled());
        Property::LeaderCompleteness
            .holds(is_complete, || format!("{id:?} leads without the committed {committed}"))
    }
}
