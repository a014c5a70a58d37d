//! One board: a disk that keeps its data, and a process that starts and crashes.

use std::collections::BTreeMap;

use raft::NodeId;
use replica::{Formation, Plan, Sighting, Step};
use storage::Formation as Record;

use super::{Flaw, Ledger, Setup};

/// How long a node's answer stays valid.
pub const SIGHTING_MAX_TICKS: u64 = 30;

#[derive(Clone, Debug)]
pub struct Board {
    pub setup: Setup,
    disk: Record,
    /// The running process; `None` while the board is down.
    process: Option<Process>,
    flaw: Option<Flaw>,
}

/// The state that a crash destroys.
#[derive(Clone, Debug)]
struct Process {
    formation: Formation,
    /// The last answer received from each node, with the tick at which it arrived.
    sightings: BTreeMap<NodeId, (u64, Sighting)>,
    /// A record that is being written, and the tick at which it reaches the disk.
    writing: Option<(u64, Record)>,
    waits: String,
}

impl Board {
    pub fn new(setup: Setup, id: NodeId, flaw: Option<Flaw>) -> Board {
        let disk =
            Record { node: id, cluster_name: setup.cluster_name.clone(), promised: None, started: None };
        Board { setup, disk, process: None, flaw }
    }

    pub fn id(&self) -> NodeId {
        self.disk.node
    }

    /// What remains on the disk after a power cut.
    pub fn disk(&self) -> &Record {
        &self.disk
    }

    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// The board's explanation of what it is waiting for.
    pub fn waits(&self) -> &str {
        self.process.as_ref().map_or("", |process| &process.waits)
    }

    pub fn start(&mut self) {
        let formation = Formation::new(self.disk.clone(), self.setup.plan);
        self.process =
            Some(Process { formation, sightings: BTreeMap::new(), writing: None, waits: String::new() });
    }

    /// Ends the process. A write in progress reaches the disk if `write_survives` is set.
    pub fn crash(&mut self, write_survives: bool, ledger: &mut Ledger) -> Result<(), String> {
        let writing = self.process.take().and_then(|process| process.writing);
        match writing {
            Some((_, record)) if write_survives => self.store(record, ledger),
            _ => Ok(()),
        }
    }

    /// Replaces the card, which makes the board another node.
    pub fn wipe(&mut self, id: NodeId) {
        *self = Board::new(self.setup.clone(), id, self.flaw);
    }

    /// Changes the board's configuration. The new plan takes effect at the next start.
    pub fn replan(&mut self, plan: Plan, asks: Vec<usize>) {
        self.setup = Setup { plan, asks, ..self.setup.clone() };
    }

    /// The board's answer to the question who it is; `None` while it is down.
    pub fn identify(&self) -> Option<Sighting> {
        let process = self.process.as_ref()?;
        let mut record = process.formation.record();
        if let (Some(Flaw::SentBeforeDurable), Some((_, writing))) = (self.flaw, &process.writing) {
            record = writing;
        }

        Some(Sighting {
            id: record.node,
            cluster_name: record.cluster_name.clone(),
            cluster_id: record.started.as_ref().map(|started| started.cluster_id),
            promised: record.promised.clone(),
        })
    }

    /// The node's record, if it is running and has started its cluster. Such a node contacts all members.
    pub fn started(&self) -> Option<&Record> {
        let record = self.process.as_ref()?.formation.record();
        record.started.is_some().then_some(record)
    }

    pub fn receive_sighting(&mut self, sighting: Sighting, now: u64) {
        if let Some(process) = &mut self.process {
            process.sightings.insert(sighting.id, (now, sighting));
        }
    }

    /// Handles a hello from a node that has started its cluster. If this node can now start too, it begins a
    /// write that is done at `write_done_at`.
    pub fn receive_hello(
        &mut self,
        from: NodeId,
        cluster_id: [u8; 16],
        cluster_name: &str,
        write_done_at: u64,
    ) {
        if let Some(process) = &mut self.process {
            let step = process.formation.heard_started(from, cluster_id, cluster_name);
            if matches!(step, Step::Start(_)) {
                process.execute(step, write_done_at);
            }
        }
    }

    /// Completes a write if it is due, and otherwise takes the next step. A write that begins now is done at
    /// `write_done_at`.
    pub fn tick(&mut self, now: u64, write_done_at: u64, ledger: &mut Ledger) -> Result<(), String> {
        let Some(process) = &mut self.process else { return Ok(()) };
        if let Some((_, record)) = process.writing.take_if(|(due, _)| *due <= now) {
            process.formation.written(record.clone());
            return self.store(record, ledger);
        }

        process.sightings.retain(|_, (at, _)| *at + SIGHTING_MAX_TICKS >= now);
        let seen: Vec<Sighting> = process.sightings.values().map(|(_, sighting)| sighting.clone()).collect();
        let step = match self.flaw {
            Some(Flaw::SecondPromise) => process.flawed_second_promise(&seen, self.setup.plan),
            Some(Flaw::MajorityIsEnough) => process.flawed_majority(seen),
            _ => process.formation.step(&seen),
        };
        process.execute(step, write_done_at);
        Ok(())
    }

    /// Makes the record durable, and checks it against the ledger.
    fn store(&mut self, record: Record, ledger: &mut Ledger) -> Result<(), String> {
        self.disk = record;
        ledger.stored(&self.disk)
    }
}

impl Process {
    /// Carries out a step of the formation code. Steps are ignored while a write is in progress.
    fn execute(&mut self, step: Step, write_done_at: u64) {
        if self.writing.is_some() {
            return;
        }

        match step {
            Step::Promise(promised) => {
                self.writing = Some((write_done_at, self.formation.with_promise(promised)))
            }
            Step::Start(started) => self.writing = Some((write_done_at, self.formation.with_start(started))),
            Step::Wait(why) => self.waits = why,
            Step::Formed => self.waits.clear(),
        }
    }

    /// Returns the next step of a node with `Flaw::SecondPromise`.
    fn flawed_second_promise(&mut self, seen: &[Sighting], plan: Plan) -> Step {
        let step = self.formation.step(seen);
        if !matches!(step, Step::Wait(_)) {
            return step;
        }

        let forgetful = Formation::new(Record { promised: None, ..self.formation.record().clone() }, plan);
        match forgetful.step(seen) {
            Step::Promise(promised) => {
                self.formation = forgetful;
                Step::Promise(promised)
            }
            _ => step,
        }
    }

    /// Returns the next step of a node with `Flaw::MajorityIsEnough`: once a majority has promised, the
    /// missing promises are forged.
    fn flawed_majority(&mut self, mut seen: Vec<Sighting>) -> Step {
        let Some(promised) = self.formation.record().promised.clone() else {
            return self.formation.step(&seen);
        };

        let (mut agreeing, others): (Vec<Sighting>, Vec<Sighting>) =
            seen.drain(..).partition(|other| other.promised.as_deref() == Some(&promised[..]));
        if (agreeing.len() + 1) * 2 > promised.len() {
            let name = &self.formation.record().cluster_name;
            agreeing.extend(promised.iter().map(|id| Sighting {
                id: *id,
                cluster_name: name.clone(),
                cluster_id: None,
                promised: Some(promised.clone()),
            }));
        }

        agreeing.extend(others);
        self.formation.step(&agreeing)
    }
}
