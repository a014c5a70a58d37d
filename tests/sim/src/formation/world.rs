//! A LAN of boards with faults.

use std::collections::{BTreeMap, BTreeSet};

use raft::NodeId;
use replica::Sighting;

use super::{Board, FaultRates, Flaw, Ledger, Scenario, Setup};
use crate::Rng;

/// How often a board asks all others who they are.
const ASK_EVERY_TICKS: u64 = 5;
/// How often, on average, a started node contacts the other members.
const HELLO_EVERY_TICKS: u64 = 20;
/// The longest time until a crashed board restarts.
const DOWN_MAX_TICKS: u64 = 60;

/// The boards and their network. A board is identified by its index, which a wipe does not change.
pub struct World {
    pub boards: Vec<Board>,
    pub ledger: Ledger,
    pub fault_rates: FaultRates,
    /// The number of nodes that ever existed, by cluster name. Every wipe adds one.
    identities: BTreeMap<String, usize>,
    /// The smallest cluster that any board was ever configured to form, by cluster name.
    smallest_wanted: BTreeMap<String, usize>,
    rng: Rng,
    now: u64,
    /// For each board, the tick at which it starts if it is down.
    start_at: Vec<u64>,
    /// The packets on their way, by their tick of arrival and then in the order of sending.
    in_flight: BTreeMap<(u64, u64), Delivery>,
    packets_sent: u64,
    /// `(a, b)`: no message from `a` reaches `b`.
    cuts: BTreeSet<(usize, usize)>,
}

#[derive(Clone, Debug)]
struct Delivery {
    from: usize,
    to: usize,
    packet: Packet,
}

#[derive(Clone, Debug)]
enum Packet {
    WhoAreYou,
    IAm(Sighting),
    /// A started node's greeting to the member `to`. A board that has another id by now ignores it.
    Hello {
        to: NodeId,
        from: NodeId,
        cluster_id: [u8; 16],
        cluster_name: String,
    },
}

impl World {
    pub fn new(scenario: Scenario, rng: Rng) -> World {
        let mut world = World {
            boards: Vec::new(),
            ledger: Ledger::default(),
            fault_rates: scenario.fault_rates,
            identities: BTreeMap::new(),
            smallest_wanted: BTreeMap::new(),
            rng,
            now: 0,
            start_at: vec![0; scenario.boards.len()],
            in_flight: BTreeMap::new(),
            packets_sent: 0,
            cuts: BTreeSet::new(),
        };

        for setup in scenario.boards {
            let id = world.new_id(&setup);
            world.boards.push(Board::new(setup, id, scenario.flaw));
            // The boards are not all switched on at the same time.
            let board = world.boards.len() - 1;
            world.start_at[board] = world.rng.between(0, DOWN_MAX_TICKS);
        }
        world
    }

    /// Runs for this many ticks. Fails at the first tick that violates an invariant.
    pub fn run(&mut self, ticks: u64) -> Result<(), String> {
        for _ in 0..ticks {
            self.tick().map_err(|violation| format!("tick {}: {violation}", self.now))?;
        }
        Ok(())
    }

    /// Ends all faults. Boards that are down start at the next tick.
    pub fn calm_down(&mut self) {
        self.fault_rates = FaultRates::CALM;
        self.cuts.clear();
        self.start_at.fill(self.now);
    }

    pub fn all_formed(&self) -> bool {
        self.boards.iter().all(|board| board.disk().started.is_some())
    }

    /// Restarts a board as another node, as after `--forget-formation` or with a new card.
    pub fn wipe(&mut self, board: usize) {
        let setup = self.boards[board].setup.clone();
        let id = self.new_id(&setup);
        self.boards[board].wipe(id);
        self.start_at[board] = self.now + 1;
    }

    fn tick(&mut self) -> Result<(), String> {
        self.now += 1;
        while let Some(first) = self.in_flight.first_entry().filter(|first| first.key().0 <= self.now) {
            let delivery = first.remove();
            self.deliver(delivery)?;
        }

        for board in 0..self.boards.len() {
            if !self.boards[board].is_running() && self.start_at[board] <= self.now {
                self.boards[board].start();
            }
            let write_done_at = self.draw_write_end();
            self.boards[board].tick(self.now, write_done_at, &mut self.ledger)?;
            self.contact_peers(board);
            self.inject_fault(board)?;
        }

        self.check_cluster_count()
    }

    fn deliver(&mut self, delivery: Delivery) -> Result<(), String> {
        let Delivery { from, to, packet } = delivery;
        match packet {
            Packet::WhoAreYou => {
                if let Some(sighting) = self.boards[to].identify() {
                    self.ledger.check_sighting(&sighting, self.boards[to].disk())?;
                    self.send(to, from, Packet::IAm(sighting));
                }
            }
            Packet::IAm(sighting) => self.boards[to].receive_sighting(sighting, self.now),
            Packet::Hello { to: id, from, cluster_id, cluster_name } if id == self.boards[to].id() => {
                let write_done_at = self.draw_write_end();
                self.boards[to].receive_hello(from, cluster_id, &cluster_name, write_done_at);
            }
            Packet::Hello { .. } => {}
        }
        Ok(())
    }

    /// Sends the board's periodic identity questions and, once it has started its cluster, its hellos.
    fn contact_peers(&mut self, board: usize) {
        if self.boards[board].is_running() && (self.now + board as u64).is_multiple_of(ASK_EVERY_TICKS) {
            for other in self.boards[board].setup.asks.clone() {
                self.send(board, other, Packet::WhoAreYou);
            }
        }

        let Some(record) = self.boards[board].started().cloned() else { return };
        let Some(started) = &record.started else { return };
        for other in 0..self.boards.len() {
            let to = self.boards[other].id();
            if other != board && started.membership.contains(to) && self.rng.chance(1000 / HELLO_EVERY_TICKS)
            {
                let cluster_id = started.cluster_id;
                let cluster_name = record.cluster_name.clone();
                self.send(board, other, Packet::Hello { to, from: record.node, cluster_id, cluster_name });
            }
        }
    }

    /// Gives each kind of fault its chance to hit the board in this tick.
    fn inject_fault(&mut self, board: usize) -> Result<(), String> {
        if self.rng.chance(self.fault_rates.cut) {
            let pair = (board, self.rng.index(self.boards.len()));
            if !self.cuts.remove(&pair) {
                self.cuts.insert(pair);
            }
        }

        if self.rng.chance(self.fault_rates.crash) {
            self.crash(board)?;
        }
        if self.rng.chance(self.fault_rates.wipe) {
            self.wipe(board);
        }

        if self.rng.chance(self.fault_rates.replan) {
            self.crash(board)?;
            let count = self.boards.len();
            let wanted = self.rng.between(1, count as u64) as usize;
            let Setup { cluster_name, .. } = &self.boards[board].setup;
            let setup = Setup::new(&mut self.rng, board, count, wanted, &cluster_name.clone());
            self.record_plan(&setup);
            self.boards[board].replan(setup.plan, setup.asks);
        }
        Ok(())
    }

    fn crash(&mut self, board: usize) -> Result<(), String> {
        let survives = self.rng.chance(500);
        self.boards[board].crash(survives, &mut self.ledger)?;
        self.start_at[board] = self.now + self.rng.between(1, DOWN_MAX_TICKS);
        Ok(())
    }

    /// Puts a packet on the network, which may lose, duplicate or delay it.
    fn send(&mut self, from: usize, to: usize, packet: Packet) {
        if self.cuts.contains(&(from, to)) || self.rng.chance(self.fault_rates.lost) {
            return;
        }

        let copies = if self.rng.chance(self.fault_rates.doubled) { 2 } else { 1 };
        for _ in 0..copies {
            let due = self.now + self.rng.between(1, self.fault_rates.delay_max_ticks);
            self.packets_sent += 1;
            self.in_flight.insert((due, self.packets_sent), Delivery { from, to, packet: packet.clone() });
        }
    }

    /// Draws the tick at which a write that begins now would be durable.
    fn draw_write_end(&mut self) -> u64 {
        self.now + self.rng.between(1, self.fault_rates.write_max_ticks)
    }

    /// Draws the id of a new node, and counts the node for `check_cluster_count`.
    fn new_id(&mut self, setup: &Setup) -> NodeId {
        *self.identities.entry(setup.cluster_name.clone()).or_default() += 1;
        self.record_plan(setup);
        NodeId(self.rng.draw())
    }

    fn record_plan(&mut self, setup: &Setup) {
        let smallest_wanted = self.smallest_wanted.entry(setup.cluster_name.clone()).or_insert(usize::MAX);
        *smallest_wanted = (*smallest_wanted).min(setup.wanted());
    }

    /// Checks that fewer than 2N nodes with the same cluster name never form two clusters, where N is the
    /// smallest size that any of them was configured for.
    fn check_cluster_count(&self) -> Result<(), String> {
        for (name, identities) in &self.identities {
            let clusters = self.ledger.clusters(name);
            if clusters > 1 && *identities < 2 * self.smallest_wanted[name] {
                return Err(format!("{clusters} clusters of the name \"{name}\" out of {identities} nodes"));
            }
        }
        Ok(())
    }
}

/// Whether the checks detect a flaw in any run of `scenario_of` with the seeds `0..count`.
pub fn is_noticed(flaw: Flaw, count: u64, ticks: u64, scenario_of: impl Fn(&mut Rng) -> Scenario) -> bool {
    (0..count).any(|seed| {
        let mut rng = Rng::new(seed);
        let scenario = Scenario { flaw: Some(flaw), ..scenario_of(&mut rng) };
        World::new(scenario, rng).run(ticks).is_err()
    })
}
