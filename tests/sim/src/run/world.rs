//! The main loop: processes the earliest event, then checks the changes against the properties.

use std::collections::BTreeMap;

use raft::{Index, Membership, NodeId};
use replica::{Input, Limits, Reply, state::Rules};
use storage::Started;

use super::{
    admin::Admin,
    board::{Board, Process},
    card::Card,
    clients::{Client, Ticket, TicketOwner},
    fault::{Fault, FaultCounts},
    jobs::Job,
    network::{Network, Packet},
    phases::GOAL_CHECK_TICKS,
    plan::{Plan, Settings, TICK},
    queue::Queue,
    report::{AnswerCounts, Report},
    watchers::Watcher,
};
use crate::{
    Rng, cards,
    formation::{self, Scenario},
    properties::{
        CheckCounts, ElectionSafety, ExactlyOnce, LeaderCompleteness, Ledger, Linearizability, LogMatching,
        Monotonic, OneCluster, Property, StateMachineSafety, Verdict, Violation,
    },
};

/// The number of events between two complete recounts.
const RECOUNT_EVENTS: u64 = 1_000;
/// The time limit of a safety phase with few events.
const SAFETY_TICKS_MAX: u64 = 6_000;
/// How often a board asks others who they are, while there is no cluster.
const ASK_TICKS: u64 = 4;
/// The number of clients that watch the keys, in a run with transactions.
const WATCHERS: usize = 2;
/// The duration of the separate formation.
const SEPARATE_FORMATION_TICKS: u64 = 250;

/// The whole state of one run: the simulated cluster, its clients, and the checkers of the properties.
pub struct World {
    pub(super) plan: Plan,
    /// The virtual time. One tick is `TICK` units.
    pub(super) now: u64,
    /// A logical clock that orders calls and answers.
    pub(super) clock: u64,
    pub(super) queue: Queue<Event>,
    pub(super) boards: Vec<Board>,
    pub(super) network: Network,
    pub(super) clients: Vec<Client>,
    pub(super) watchers: Vec<Watcher>,
    /// All requests that members were given. A ticket's number is its index here.
    pub(super) tickets: Vec<Ticket>,
    pub(super) admin: Admin,
    pub(super) disk_rng: Rng,
    pub(super) fault_rng: Rng,
    pub(super) client_rng: Rng,
    pub(super) phase: Phase,
    /// The deadline of the current phase.
    pub(super) phase_ends: u64,
    pub(super) rules: Rules,
    pub(super) limits: Limits,
    /// The cluster's id; `None` until it has formed.
    pub(super) cluster: Option<[u8; 16]>,
    /// The cards of node ids that are never used again.
    pub(super) dead_cards: BTreeMap<NodeId, Card>,
    /// The simulator's own record of the committed log, which survives every crash.
    pub(super) ledger: Ledger,
    /// The reference state machine, which executes each committed command.
    pub(super) model: ExactlyOnce,
    pub(super) linearizability: Linearizability,
    pub(super) one_cluster: OneCluster,
    pub(super) state_machine: StateMachineSafety,
    pub(super) election: ElectionSafety,
    pub(super) matching: LogMatching,
    pub(super) completeness: LeaderCompleteness,
    pub(super) monotonic: Monotonic,
    pub(super) fault_counts: FaultCounts,
    pub(super) checks: CheckCounts,
    pub(super) answers: AnswerCounts,
    pub(super) events: u64,
    /// The number of events at which the next complete check is due.
    recount_at: u64,
    /// The number of committed entries whose durability a recount skips. It stays 0.
    pub(super) recounted: Index,
    /// A running hash of the events, which shows whether two runs were the same.
    pub(super) trace: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Faults occur, and the cluster need not make progress.
    Safety,
    /// There are no more faults, and every client must be served.
    Served,
    /// Clients begin no more calls, and all members must come to agree.
    Silent,
    Over,
}

/// An event in virtual time. One with a `boot` is ignored if that process of the board has ended.
#[derive(Debug)]
pub enum Event {
    Tick { board: usize, boot: u64 },
    Deliver { to: usize, packet: Packet },
    Synced { board: usize, boot: u64, group: u64 },
    Done { board: usize, boot: u64, job: Job },
    Start { board: usize },
    Client { client: usize, wake: u64 },
    Watch { watcher: usize },
    InjectFault,
    Die { board: usize, boot: u64 },
    Reconnect,
    Admin,
    CheckGoal,
}

impl World {
    pub fn new(plan: Plan) -> World {
        let mut seeds = Rng::new(plan.seed ^ 0x5eed);
        let mut client_rng = Rng::new(seeds.draw());
        let voters: Vec<NodeId> = (0..plan.voters).map(|index| NodeId(index as u64 + 1)).collect();
        let membership = Membership::of_voters(voters.iter().copied());
        let boards = plan.boards();

        let rules = Rules {
            hash_period: client_rng.between(4, 40),
            sessions_max: client_rng.between(4, 40) as usize,
            separate_min_bytes: 24,
        };
        let keep_entries = if plan.has(Fault::Compact) { client_rng.between(8, 160) } else { 1 << 20 };
        let mut limits = Limits { collect_ticks: client_rng.between(20, 200), ..Limits::default() };
        limits.keep.entries = keep_entries;

        let mut world = World {
            now: 0,
            clock: 0,
            queue: Queue::default(),
            boards: (0..boards).map(|index| Board::new(index, plan.settings)).collect(),
            network: Network::new(seeds.draw(), boards),
            clients: (0..plan.clients).map(|_| Client::default()).collect(),
            watchers: (0..if plan.transactions { WATCHERS } else { 0 }).map(|_| Watcher::default()).collect(),
            tickets: Vec::new(),
            admin: Admin::default(),
            disk_rng: Rng::new(seeds.draw()),
            fault_rng: Rng::new(seeds.draw()),
            client_rng,
            phase: Phase::Safety,
            phase_ends: SAFETY_TICKS_MAX * TICK,
            rules,
            limits,
            cluster: None,
            dead_cards: BTreeMap::new(),
            ledger: Ledger::started(membership.clone()),
            model: ExactlyOnce::new(rules.sessions_max),
            linearizability: Linearizability::default(),
            one_cluster: OneCluster::default(),
            state_machine: StateMachineSafety::default(),
            election: ElectionSafety::default(),
            matching: LogMatching::default(),
            completeness: LeaderCompleteness::default(),
            monotonic: Monotonic::default(),
            fault_counts: FaultCounts::default(),
            checks: CheckCounts::default(),
            answers: AnswerCounts::default(),
            events: 0,
            recount_at: RECOUNT_EVENTS,
            recounted: 0,
            trace: plan.seed,
            plan,
        };
        world.set_up(membership);
        world
    }

    /// Runs to the end, or until a property is violated.
    pub fn run(&mut self) -> Result<Report, Violation> {
        if self.plan.has(Fault::Formation) {
            self.run_separate_formation()?;
        }
        if self.plan.cards {
            self.count_check(Property::Responsiveness);
            cards::Scenario::of_seed(self.plan.seed).map_err(|what| Property::Responsiveness.broken(what))?;
        }
        if self.plan.returns {
            crate::returns::run(self.plan.seed)?;
        }

        while self.phase != Phase::Over {
            let (now, event) = self.queue.pop().expect("boards tick for ever");
            self.now = now;
            self.handle_event(event)?;
            if self.events >= self.recount_at {
                self.recount_at += RECOUNT_EVENTS;
                self.recount()?;
            }
            if now >= self.phase_ends || self.phase == Phase::Safety && self.events >= self.plan.events_max {
                self.next_phase()?;
            }
        }

        self.recount()?;
        self.watch_to_the_end()?;
        self.check_all_blobs()?;
        self.count_check(Property::Linearizability);
        self.linearizability.check()?;
        Ok(self.report())
    }

    pub fn report(&self) -> Report {
        Report {
            trace: self.trace,
            events: self.events,
            fault_counts: self.fault_counts,
            checks: self.checks,
            answers: self.answers,
            committed: self.ledger.end(),
            ticks: self.now / TICK,
        }
    }

    /// Runs a separate formation with other boards on another LAN, in any constellation. This run does not
    /// use the clusters that they form.
    fn run_separate_formation(&mut self) -> Verdict {
        let mut rng = Rng::new(self.plan.seed ^ 0xf0);
        let scenario = Scenario::any(&mut rng);
        let mut apart = formation::World::new(scenario, rng);
        self.count_check(Property::OneCluster);
        apart.run(SEPARATE_FORMATION_TICKS).map_err(|what| Property::OneCluster.broken(what))
    }

    pub fn now(&self) -> u64 {
        self.now
    }

    /// Prepares the boards, and schedules the first events.
    fn set_up(&mut self, membership: Membership) {
        let forms_itself = self.plan.has(Fault::Formation);
        for board in 0..self.boards.len() {
            let is_voter = board < self.plan.voters;
            self.boards[board].is_newcomer = !is_voter;
            if self.plan.has(Fault::ClockSkew) {
                self.fault_counts.increment(Fault::ClockSkew);
                self.boards[board].interval = self.fault_rng.between(TICK * 6 / 10, TICK * 16 / 10);
            }
            if is_voter && !forms_itself {
                let started = Started { cluster_id: [1; 16], membership: membership.clone() };
                self.boards[board].card.formation.promised =
                    Some(membership.voters.iter().copied().collect());
                self.boards[board].card.formation.started = Some(started);
            }
            if self.plan.mixed_settings {
                self.boards[board].settings = Settings::any(&mut self.fault_rng);
            }
            let at = self.fault_rng.between(1, 10 * TICK);
            self.queue.post(at, Event::Start { board });
        }
        self.cluster = (!forms_itself).then_some([1; 16]);

        for client in 0..self.clients.len() {
            let at = self.client_rng.between(20, 60) * TICK;
            self.wake_client(client, at);
        }
        for watcher in 0..self.watchers.len() {
            self.queue.post(50 * TICK, Event::Watch { watcher });
        }
        self.queue.post(self.plan.fault_interval_max, Event::InjectFault);
        self.queue.post(50 * TICK, Event::Admin);
        self.queue.post(GOAL_CHECK_TICKS * TICK, Event::CheckGoal);
    }

    /// Dispatches an event, or postpones it if its board is paused.
    fn handle_event(&mut self, event: Event) -> Verdict {
        if let Some((board, paused_until)) = self.paused_board(&event) {
            self.boards[board].paused_until = paused_until;
            self.queue.post(paused_until, event);
            return Ok(());
        }

        match event {
            Event::Tick { board, boot } => self.tick(board, boot),
            Event::Deliver { to, packet } => {
                self.count_event(1, to as u64);
                self.deliver(to, packet)
            }
            Event::Synced { board, boot, group } => {
                self.count_event(2, board as u64);
                self.on_synced(board, boot, group)
            }
            Event::Done { board, boot, job } => {
                self.count_event(3, board as u64);
                if self.boards[board].boots == boot && self.boards[board].process.is_some() {
                    self.job_done(board, job)
                } else {
                    Ok(())
                }
            }
            Event::Start { board } => self.start(board),
            Event::Client { client, wake } => self.client_wakes(client, wake),
            Event::Watch { watcher } => self.watch(watcher),
            Event::InjectFault => self.inject_fault(),
            Event::Die { board, boot } => self.die(board, boot),
            Event::Reconnect => self.reconnect(),
            Event::Admin => self.administer(),
            Event::CheckGoal => self.check_phase_goal(),
        }
    }

    /// Counts an event and adds it to the trace. `kind` is an arbitrary tag that only feeds the hash, and
    /// `subject` usually identifies a board or a client.
    pub(super) fn count_event(&mut self, kind: u64, subject: u64) {
        self.events += 1;
        self.add_to_trace(kind << 32 | subject);
    }

    pub(super) fn add_to_trace(&mut self, word: u64) {
        self.trace = (self.trace ^ word ^ self.now).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    }

    pub(super) fn count_check(&mut self, property: Property) {
        self.checks.increment(property);
    }

    /// Returns the event's board and the end of its pause, if the event has to wait for that.
    fn paused_board(&self, event: &Event) -> Option<(usize, u64)> {
        let board = match event {
            Event::Tick { board, .. } | Event::Synced { board, .. } | Event::Done { board, .. } => *board,
            Event::Deliver { to, .. } => *to,
            _ => return None,
        };
        let until = self.boards[board].paused_until;
        (until > self.now).then_some((board, until))
    }

    fn tick(&mut self, board: usize, boot: u64) -> Verdict {
        let host = &mut self.boards[board];
        if host.boots != boot || host.process.is_none() {
            return Ok(());
        }

        self.queue.post(self.now + host.interval, Event::Tick { board, boot });
        match &mut host.process {
            Some(Process::Forming(forming)) => {
                let record = forming.tick();
                self.write_record(board, record);
                if (self.now / TICK + board as u64).is_multiple_of(ASK_TICKS) {
                    for other in (0..self.plan.voters).filter(|other| *other != board) {
                        self.post(board, other, Packet::WhoAreYou { from: board });
                    }
                }
                Ok(())
            }
            _ => self.feed(board, Input::Tick),
        }
    }

    /// Registers a request to the board's current process, and returns the ticket that its reply will carry.
    pub(super) fn issue_ticket(&mut self, owner: TicketOwner, board: usize) -> u64 {
        let floor = self.ledger.end();
        self.tickets.push(Ticket { owner, board, boot: self.boards[board].boots, answered: false, floor });
        self.tickets.len() as u64 - 1
    }

    /// Marks a request as answered, and returns its owner. Checks that this is the first reply, that it comes
    /// from the process that was asked, and that a read is not stale.
    pub(super) fn take_ticket(
        &mut self,
        board: usize,
        ticket: u64,
        reply: &Reply,
    ) -> Result<TicketOwner, Violation> {
        let boot = self.boards[board].boots;
        let request = &mut self.tickets[ticket as usize];
        let was_answered = std::mem::replace(&mut request.answered, true);
        let is_same_process = request.board == board && request.boot == boot;
        let owner = request.owner;
        let floor = request.floor;
        Property::ExactlyOnce
            .holds(is_same_process && !was_answered, || format!("a second or foreign answer: {reply:?}"))?;

        if let (Reply::ReadNow, Some(member)) = (reply, self.boards[board].member()) {
            let at = member.replica.applied();
            self.count_check(Property::Linearizability);
            Linearizability::read(at, floor)?;
        }
        Ok(owner)
    }
}
