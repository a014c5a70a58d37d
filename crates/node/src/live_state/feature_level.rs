//! The active feature level, as far as this node knows it. The level is the version of what the log and the
//! state may contain, and never decreases.

use std::sync::atomic::{AtomicU32, Ordering};

use replica::{Actor, Origin, WallTime, levels, state};
use storage::StateStore;
use tokio::sync::Mutex;

use crate::clock;

#[derive(Debug, Default)]
pub struct FeatureLevel {
    active: AtomicU32,
    /// Held while the leader raises the level or admits a node.
    pub(crate) level_lock: Mutex<()>,
}

impl FeatureLevel {
    /// Returns the cached level, which may lag behind a level that has just been raised.
    pub fn level(&self) -> u32 {
        self.active.load(Ordering::Relaxed)
    }

    /// Reads the level from the state, and caches it.
    pub(crate) fn reload(&self, state: &dyn StateStore) -> Result<u32, replica::Error> {
        let level = state::level(state)?;
        self.active.fetch_max(level, Ordering::Relaxed);
        Ok(level)
    }

    /// The timestamp to store with a value written now; `None` if not all members support timestamps.
    pub fn time_of_write(&self) -> Option<WallTime> {
        (self.level() >= levels::OBJECTS).then(clock::now)
    }

    /// Returns the origin for a command that is made now; `None` if not all members support origins.
    pub fn origin(&self, actor: Actor, is_admin: bool) -> Option<Origin> {
        (self.level() >= levels::TRASH).then(|| Origin { actor, is_admin, at: clock::now(), media: None })
    }
}
