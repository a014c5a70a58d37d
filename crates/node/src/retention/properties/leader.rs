//! The real state, and a leader that decides as `RetentionTask` does, without a cluster around them.

use raft::{Entry, Index, LogId, Payload, Term};
use replica::{
    Command, Operation, Origin, WallTime,
    state::{self, Outcome},
};
use storage::{MemState, StateStore};
use tokio::time::Instant;

use crate::{
    disk::allowance::Allowance,
    expiry_clock::ExpiryClock,
    local_blobs::dirty_shards::DirtyShards,
    retention::{
        account::Account,
        choice::Chooser,
        deletion::Choice,
        peak::{Peak, SavedPeak},
        space::{Disk, EvictionPlanner, EvictionTarget, Load},
        view::StateView,
    },
};

pub struct Leader {
    pub state: MemState,
    pub wall_time: WallTime,
    low_mark_bytes: u64,
    /// Stands in for the file `retention`, which survives a restart.
    saved_peak: SavedPeak,
    pub memory: Memory,
}

/// The part of the leader that a restart loses.
#[derive(Default)]
pub struct Memory {
    pub peak: Peak,
    pub allowance: Allowance,
    planner: EvictionPlanner,
    chooser: Chooser,
    account: Account,
    dirty_shards: DirtyShards,
}

impl Leader {
    pub fn new(low_mark_bytes: u64) -> Leader {
        let wall_time = WallTime { ms: 1_000, is_certain: true };
        Leader {
            state: MemState::new(),
            wall_time,
            low_mark_bytes,
            saved_peak: SavedPeak::default(),
            memory: Memory::default(),
        }
    }

    pub fn restart(&mut self) {
        self.memory = Memory { peak: Peak::resumed(self.saved_peak), ..Memory::default() };
    }

    pub fn applied(&self) -> Index {
        self.state.applied().unwrap().index
    }

    /// Applies `operation` as an admin. Returns the index of its entry, and whether it wrote or deleted a
    /// key.
    pub fn apply(&mut self, operation: Operation) -> (Index, bool) {
        let id = LogId::new(Term(1), self.applied() + 1);
        let origin = Some(Origin { at: self.wall_time, is_admin: true, ..Origin::default() });
        let payload = Payload::Command(Command { session: None, operation, origin }.encode().into());
        let applied = state::apply(&self.state, &[Entry { id, payload }]).unwrap();
        self.memory.dirty_shards.add(&applied.touched);
        (id.index, matches!(applied.outcomes[0].1, Some(Outcome::Done(_))))
    }

    /// Reads the state, and updates the account, the reservation and the peak from it.
    pub fn observe(&mut self) -> StateView {
        let view = StateView::read(&self.state, &mut self.memory.account, &self.memory.dirty_shards).unwrap();
        self.memory.allowance.reserve(view.reservation(self.low_mark_bytes));
        self.saved_peak = self.memory.peak.observe(&view).unwrap_or(self.saved_peak);
        view
    }

    /// Computes the eviction target, and updates the allowance. `rate` is the incoming bytes per second.
    pub fn plan(&mut self, disks: &[Disk], rate: u64, now: Instant) -> EvictionTarget {
        let view = self.observe();
        let load = Load {
            held: view.held,
            is_estimate: view.is_estimate,
            protected_bytes: self.memory.peak.protected_bytes(&view),
            quorum: disks.len() / 2 + 1,
            rate,
            recent_bytes: 60 * rate,
            low_mark_bytes: self.low_mark_bytes,
        };

        let target = self.memory.planner.plan(disks, load, 0, now);
        self.memory.allowance.measured(target.allowance_bytes, now.into_std());
        target
    }

    /// Makes the next choice, applies it, and deducts it from `target`. Returns `None` if there is nothing to
    /// do.
    pub fn delete_next(&mut self, target: &mut EvictionTarget, now: Instant) -> Option<Choice> {
        let view = self.observe();
        let quota = target.quota(view.held.file_bytes, self.memory.peak.protected_bytes(&view));
        let choice = self.memory.chooser.next(&self.state, &view, &ExpiryClock::new(now), quota).unwrap()?;

        self.memory.peak.record_eviction(choice.evicted_bytes);
        for change in &choice.changes {
            self.apply(Operation::Bucket(change.clone()));
        }

        let through = self.applied();
        self.memory.planner.record_deletion(choice.bytes, through, now);
        target.record_freed(choice.bytes);
        Some(choice)
    }
}

/// Seeded random numbers.
pub struct Random(pub blake3::OutputReader);

impl Random {
    pub fn new(seed: u64) -> Random {
        Random(blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof())
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        let mut bytes = [0; 8];
        self.0.fill(&mut bytes);
        u64::from_le_bytes(bytes) % bound
    }

    pub fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }
}
