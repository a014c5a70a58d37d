//! A process that belongs to no cluster yet and takes part in forming one.
//!
//! A *sighting* is a node's answer to the question who it is. A node's formation *record* stores the members
//! with which it has promised to form a cluster, and the cluster once that has started.

use std::collections::BTreeMap;

use raft::{
    NodeId,
    planted::{Bug, is_planted},
};
use replica::{Formation, Plan, Sighting, Step};
use storage::Formation as Record;

/// How long a node's answer stays valid, in ticks of this node.
const SIGHTING_MAX_TICKS: u64 = 30;

/// The name of the only cluster.
const NAME: &str = "home";

#[derive(Debug)]
pub struct Forming {
    formation: Formation,
    /// The latest sighting of each node, with the tick at which it arrived.
    sightings: BTreeMap<NodeId, (u64, Sighting)>,
    /// The record that is being written to the disk.
    pub writing: Option<Record>,
    ticks: u64,
}

impl Forming {
    pub fn new(record: Record, nodes: usize) -> Forming {
        Forming {
            formation: Formation::new(record, Plan::Expect { nodes }),
            sightings: BTreeMap::new(),
            writing: None,
            ticks: 0,
        }
    }

    /// Returns the sighting that this node sends to others. It must reveal only durable promises.
    pub fn identify(&self) -> Sighting {
        let writing = if is_planted(Bug::PromiseNotDurable) { self.writing.as_ref() } else { None };
        identify(writing.unwrap_or(self.formation.record()))
    }

    pub fn on_sighting(&mut self, sighting: Sighting) {
        self.sightings.insert(sighting.id, (self.ticks, sighting));
    }

    /// Processes a message from a member of a started cluster. Returns the record to write, if any.
    pub fn on_member_message(&mut self, from: NodeId, cluster: [u8; 16]) -> Option<Record> {
        let step = self.formation.heard_started(from, cluster, NAME);
        if matches!(step, Step::Start(_)) { self.begin_write(step) } else { None }
    }

    /// Processes one tick. Returns the record to write, if any.
    pub fn tick(&mut self) -> Option<Record> {
        self.ticks += 1;
        let now = self.ticks;
        self.sightings.retain(|_, (at, _)| *at + SIGHTING_MAX_TICKS >= now);
        let seen: Vec<Sighting> = self.sightings.values().map(|(_, sighting)| sighting.clone()).collect();
        let step = self.formation.step(&seen);
        self.begin_write(step)
    }

    /// Completes the write in progress, if any, and returns the record that is now durable.
    pub fn written(&mut self) -> Option<Record> {
        let record = self.writing.take()?;
        self.formation.written(record.clone());
        Some(record)
    }

    /// Begins the write that `step` asks for, and returns its record. Returns `None` if the step needs no
    /// write, or if another write is in progress.
    fn begin_write(&mut self, step: Step) -> Option<Record> {
        if self.writing.is_some() {
            return None;
        }
        self.writing = match step {
            Step::Promise(promised) => Some(self.formation.with_promise(promised)),
            Step::Start(started) => Some(self.formation.with_start(started)),
            Step::Wait(_) | Step::Formed => None,
        };
        self.writing.clone()
    }
}

/// Returns the sighting of the node that has this record.
pub fn identify(record: &Record) -> Sighting {
    Sighting {
        id: record.node,
        cluster_name: record.cluster_name.clone(),
        cluster_id: record.started.as_ref().map(|started| started.cluster_id),
        promised: record.promised.clone(),
    }
}
