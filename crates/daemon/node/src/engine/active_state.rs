//! The current state, which serves reads. A snapshot replaces it as a whole.

use std::sync::{Arc, PoisonError, RwLock};

use storage::StateStore;

/// A handle to the current state. Cheap to clone; all clones refer to the same state.
#[derive(Clone)]
pub struct ActiveState(Arc<RwLock<Arc<dyn StateStore>>>);

impl ActiveState {
    pub fn new(state: Arc<dyn StateStore>) -> ActiveState {
        ActiveState(Arc::new(RwLock::new(state)))
    }

    /// The current state. Keep it for a single read only: as long as a replaced state is in use,
    /// its files stay on the disk.
    pub fn get(&self) -> Arc<dyn StateStore> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Makes `state` the current state and returns the previous one.
    pub fn replace(&self, state: Arc<dyn StateStore>) -> Arc<dyn StateStore> {
        std::mem::replace(&mut *self.0.write().unwrap_or_else(PoisonError::into_inner), state)
    }
}
