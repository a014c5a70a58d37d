//! The state of eviction, which the retention task publishes for the rest of the node.

use std::sync::Mutex;

use super::SignedBytes;

/// What eviction can free, and where it stops.
#[derive(Clone, Copy, Debug, Default)]
pub struct EvictionState {
    /// Whether full disks regain space without intervention. If so, new data waits for that space.
    pub is_reclaiming: bool,
    /// The bytes that the evicting buckets keep, however full the disks are.
    pub protected_bytes: u64,
    /// How far the eviction of a whole file has taken those buckets below `protected_bytes`.
    pub overshoot_bytes: u64,
    /// By how much the sizes of those buckets and of the trashes exceed what deleting them would free.
    pub shared_bytes: SignedBytes,
}

/// The latest [`EvictionState`]. Readers always get figures that belong together.
#[derive(Debug, Default)]
pub struct Eviction(Mutex<EvictionState>);

impl Eviction {
    pub fn get(&self) -> EvictionState {
        *self.0.lock().unwrap()
    }

    pub fn publish(&self, state: EvictionState) {
        *self.0.lock().unwrap() = state;
    }
}
