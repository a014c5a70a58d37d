//! The generations of an in-memory state, for simulations.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
};

use crate::{Error, MemState, StateGenerations, StateStore, generations};

/// States that fall back to their last flush at [`MemGenerations::crash`]. Clones share one disk.
#[derive(Clone, Debug, Default)]
pub struct MemGenerations(Arc<Mutex<BTreeMap<u64, Generation>>>);

#[derive(Debug)]
struct Generation {
    state: MemState,
    /// Whether `stage` created this generation. If so, it survives a crash only once it was flushed.
    staged: bool,
    /// The handle given to callers, shared as long as one of them holds it.
    handle: Weak<MemState>,
}

impl Generation {
    fn new(staged: bool) -> Generation {
        Generation { state: MemState::new(), staged, handle: Weak::new() }
    }

    /// Returns the handle that callers already hold, or else a new one.
    fn share(&mut self) -> Arc<dyn StateStore> {
        self.handle.upgrade().unwrap_or_else(|| {
            let handle = Arc::new(self.state.clone());
            self.handle = Arc::downgrade(&handle);
            handle
        })
    }

    fn assert_closed(&self, generation: u64) {
        assert_eq!(self.handle.strong_count(), 0, "generation {generation} goes while somebody has it open");
    }
}

impl MemGenerations {
    /// Creates a disk that holds no state yet.
    pub fn new() -> MemGenerations {
        MemGenerations::default()
    }

    /// Simulates a power cut: each state falls back to its last flush, and a staged one that was never
    /// flushed is lost.
    pub fn crash(&self) {
        let mut generations = self.generations();
        generations.retain(|_, generation| !generation.staged || generation.state.was_flushed());
        for generation in generations.values_mut() {
            generation.state.crash();
            generation.handle = Weak::new();
        }
    }

    /// Returns a generation's state, if it exists, for tests that break or inspect it. This does not count as
    /// opening the generation.
    pub fn state(&self, generation: u64) -> Option<MemState> {
        self.generations().get(&generation).map(|generation| generation.state.clone())
    }

    fn generations(&self) -> MutexGuard<'_, BTreeMap<u64, Generation>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StateGenerations for MemGenerations {
    fn open(&self, generation: u64) -> Result<Arc<dyn StateStore>, Error> {
        let mut generations = self.generations();
        if generation == 0 {
            generations.entry(0).or_insert_with(|| Generation::new(false));
        }
        generations.get_mut(&generation).map(Generation::share).ok_or_else(|| missing(generation))
    }

    fn open_to_read(&self, generation: u64) -> Result<Option<Arc<dyn StateStore>>, Error> {
        Ok(self.state(generation).map(|state| Arc::new(state.frozen()) as Arc<dyn StateStore>))
    }

    fn checkpoint(&self, generation: u64) -> Result<Arc<dyn StateStore>, Error> {
        let generations = self.generations();
        let original = generations.get(&generation).ok_or_else(|| missing(generation))?;
        Ok(Arc::new(original.state.frozen()))
    }

    fn stage(&self, generation: u64) -> Result<Arc<dyn StateStore>, Error> {
        let mut generations = self.generations();
        if let Some(leftover) = generations.get(&generation) {
            leftover.assert_closed(generation);
        }

        let mut staged = Generation::new(true);
        let handle = staged.share();
        generations.insert(generation, staged);
        Ok(handle)
    }

    fn remove(&self, generation: u64) -> Result<(), Error> {
        let mut generations = self.generations();
        if let Some(removed) = generations.get(&generation) {
            removed.assert_closed(generation);
            generations.remove(&generation);
        }
        Ok(())
    }

    fn keep_only(&self, generation: u64) -> Result<(), Error> {
        let mut generations = self.generations();
        // If this generation is lost, the others are the last remains of the state, so they are kept.
        if generation > 0 && !generations.contains_key(&generation) {
            return Err(missing(generation));
        }

        generations.retain(|number, _| *number == generation);
        Ok(())
    }
}

fn missing(generation: u64) -> Error {
    generations::missing_generation(Path::new("memory"), generation)
}
