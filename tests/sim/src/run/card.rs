//! The contents of one board's storage: exactly what remains after a power cut.

use std::collections::{BTreeMap, BTreeSet};

use raft::{HardState, Index, LogId, NodeId};
use replica::{
    blobs::{Folder, GarbageCandidates},
    state::{self, Position},
};
use storage::{AnchorRecord, Formation, LogImage, MemState, Pair, Scan, StateStore, Write};

use crate::log_model::LogModel;

/// The hash that names a blob.
pub type Hash = [u8; 32];

/// A board's simulated disk, with the notes about its past that the properties need.
#[derive(Debug)]
pub struct Card {
    pub formation: Formation,
    pub log: LogModel,
    /// Records how far the log once reached, so that a start can detect lost data.
    pub anchor: AnchorRecord,
    /// The state databases, by generation. Installing a snapshot starts a new generation.
    states: BTreeMap<u64, MemState>,
    /// The checkpoints that peers can fetch as snapshots, by generation. A crash discards them.
    frozen: BTreeMap<u64, FrozenState>,
    /// Complete blobs that are synced and have durable names.
    pub blobs: BTreeSet<Hash>,
    /// Blobs that were here once and have been unlinked since.
    pub unlinked: BTreeSet<Hash>,
    /// The generation of the state that allowed the blobs to be unlinked.
    pub unlinked_in: u64,
    /// From a clean stop: the hash of the state, and the folders that lacked none of its blobs.
    pub complete: Option<([u8; 32], BTreeSet<Folder>)>,
    /// The garbage at the last clean stop.
    pub released: GarbageCandidates,
    /// The index of a damaged entry. Neither it nor later entries can be read back.
    pub rotten: Option<Index>,
    /// The highest applied index at which no blob was missing.
    pub complete_through: Index,
    /// The log that a killed process left in the page cache. A start with a planted bug takes it for durable.
    pub cached_log: Option<LogModel>,
    /// With a planted bug: the older data that stays on the disk although a flush has saved the newer applied
    /// index.
    pub stale_state: Option<(u64, FrozenState)>,
    /// The log as it was before this disk lost or damaged a part of it; `None` if the disk is intact.
    pub log_before_loss: Option<LogModel>,
}

/// A read-only copy of a state.
#[derive(Clone, Debug)]
pub struct FrozenState {
    pub applied: LogId,
    pairs: Vec<Pair>,
}

impl Card {
    pub fn blank(node: NodeId) -> Card {
        let formation = Formation { node, cluster_name: "home".into(), promised: None, started: None };
        Card {
            formation,
            log: LogModel::default(),
            anchor: AnchorRecord::blank(node),
            states: BTreeMap::new(),
            frozen: BTreeMap::new(),
            blobs: BTreeSet::new(),
            unlinked: BTreeSet::new(),
            unlinked_in: 0,
            complete: None,
            released: GarbageCandidates::default(),
            rotten: None,
            complete_through: 0,
            cached_log: None,
            stale_state: None,
            log_before_loss: None,
        }
    }

    /// Returns a shared handle to the state of this generation, creating an empty state if there is none.
    pub fn state(&mut self, generation: u64) -> MemState {
        self.states.entry(generation).or_default().clone()
    }

    /// Makes a frozen copy of a state, in place of any earlier copy. Returns the copy's last applied entry.
    pub fn freeze(&mut self, generation: u64) -> LogId {
        let frozen = FrozenState::of(&self.state(generation));
        let applied = frozen.applied;
        self.frozen.insert(generation, frozen);
        applied
    }

    pub fn frozen(&self, generation: u64) -> Option<&FrozenState> {
        self.frozen.get(&generation)
    }

    /// Deletes the frozen copy, which is not needed any more.
    pub fn release(&mut self, generation: u64) {
        self.frozen.remove(&generation);
    }

    /// Stores a fetched state durably, in place of any earlier state of that generation.
    pub fn stage(&mut self, generation: u64, frozen: &FrozenState) -> Position {
        let state = MemState::new();
        let writes: Vec<_> =
            frozen.pairs.iter().cloned().map(|(key, value)| Write::Put(key, value)).collect();
        state.write(&writes, frozen.applied).and_then(|()| state.flush()).expect("memory can be written");
        let position = state::position(&state).expect("a state that another member wrote");
        self.states.insert(generation, state);
        position
    }

    /// Deletes the states and frozen copies of all other generations.
    pub fn keep_only(&mut self, generation: u64) {
        self.states.retain(|stored, _| *stored == generation);
        self.frozen.retain(|stored, _| *stored == generation);
    }

    /// Cuts the power: all unflushed data is lost.
    pub fn crash(&mut self) {
        if let Some((generation, frozen)) = self.stale_state.take() {
            self.states.values().for_each(MemState::crash);
            let applied = self.state(generation).applied().expect("memory can be read");
            self.stage(generation, &FrozenState { applied, ..frozen });
        }
        self.states.values().for_each(MemState::crash);
        self.frozen.clear();
    }

    /// Loads the log for a starting process. If an entry is damaged, the log is cut off before it.
    pub fn load(&mut self, tail_bytes_max: usize) -> LogImage {
        // If the damaged entry was compacted away in the meantime, nothing is missing.
        let rotten = self.rotten.take();
        if rotten.is_some_and(|rotten| rotten <= self.log.mark.index) {
            self.log_before_loss = None;
        } else if let Some(rotten) = rotten {
            self.log_before_loss = Some(self.log.clone());
            self.log.lose_after(rotten - 1);
        }
        self.log.image(&self.formation, tail_bytes_max)
    }

    /// Removes the log after `index`, as if it had never been synced.
    pub fn forget_after(&mut self, index: Index) {
        self.log_before_loss.get_or_insert_with(|| self.log.clone());
        self.log.lose_after(index);
    }

    /// Damages the entry at `index`, so that it can no longer be read.
    pub fn rot(&mut self, index: Index) {
        self.log_before_loss.get_or_insert_with(|| self.log.clone());
        self.rotten = Some(index);
    }

    pub fn write_anchor(&mut self, hard: HardState, reached: LogId) {
        let cluster_id = self.formation.started.as_ref().map(|started| started.cluster_id);
        self.anchor = AnchorRecord { cluster_id, node: self.formation.node, hard, reached };
    }

    /// Whether this disk has the entry or had it before it lost data. An entry may have been committed on the
    /// basis of such a disk.
    pub fn had_entry(&self, id: LogId) -> bool {
        self.log.covers(id) || self.log_before_loss.as_ref().is_some_and(|log| log.covers(id))
    }
}

impl FrozenState {
    pub fn of(state: &MemState) -> FrozenState {
        let all = Scan { start: Vec::new(), end: None, max_items: usize::MAX, max_bytes: usize::MAX };
        let pairs = state.scan(&all).expect("memory can be read");
        FrozenState { applied: state.applied().expect("memory can be read"), pairs }
    }
}
