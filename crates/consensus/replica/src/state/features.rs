//! The active feature level (see `levels`), and the two replicated clocks: the cluster time and the expiry
//! clock.

use storage::{StateStore, Write};

use super::{
    ApplyBatch, Outcome,
    layout::{ACTIVE_LEVEL, CLOCK},
    table::number,
    trust,
};
use crate::{Error, LEVEL, levels};

/// The feature level that all members agreed on. It never decreases.
pub fn level(store: &dyn StateStore) -> Result<u32, Error> {
    Ok(number(store, ACTIVE_LEVEL)?.unwrap_or(0) as u32)
}

/// Returns the time against which a closed cluster checks certificates, in seconds since 1970; 0 if there is
/// none yet. For an open cluster it returns the expiry clock, which is not a time of day.
pub fn cluster_time(store: &dyn StateStore) -> Result<u64, Error> {
    match trust(store)? {
        Some(trust) => Ok(trust.time),
        None => Ok(number(store, CLOCK)?.unwrap_or(0)),
    }
}

/// Reads the expiry clock, by which values and uploads expire, in seconds; 0 if it has not started.
///
/// It follows no wall clock, but advances by the time that has passed while something could expire. So only
/// the difference between two readings has a meaning.
pub fn expiry_time(store: &dyn StateStore) -> Result<u64, Error> {
    Ok(number(store, CLOCK)?.unwrap_or(0))
}

/// Fails with `Error::TooNew` unless this version understands the level.
pub(super) fn check(level: u32) -> Result<(), Error> {
    if level > LEVEL { Err(Error::TooNew { level }) } else { Ok(()) }
}

impl ApplyBatch<'_> {
    /// Returns the active feature level. It can be cached, because an entry that raises it is alone in its
    /// batch.
    pub(super) fn level(&mut self) -> Result<u32, Error> {
        match self.level {
            Some(level) => Ok(level),
            None => Ok(*self.level.insert(level(self.store)?)),
        }
    }

    /// Activates the feature level, unless a higher one is active. Fails if this version does not understand
    /// it.
    pub(super) fn raise_level(&mut self, level: u32) -> Result<Outcome, Error> {
        check(level)?;
        self.counters.has_objects |= level >= levels::OBJECTS;
        self.raised_level = self.raised_level.max(level);

        // A state without keys has nothing to backfill, so its indexes are complete at once.
        if level >= levels::PICTURES {
            self.build_index(0)?;
        }
        if level >= levels::ALBUMS {
            self.complete_albums_if_empty()?;
        }

        self.raise_number(ACTIVE_LEVEL, level.into())
    }

    /// Sets the expiry clock to `at`, but never back.
    pub(super) fn advance_clock(&mut self, at: u64) -> Result<Outcome, Error> {
        self.raise_number(CLOCK, at)
    }

    /// Stores `to` under `key`, unless the stored number is at least as high.
    fn raise_number(&mut self, key: &[u8], to: u64) -> Result<Outcome, Error> {
        if number(self.store, key)?.is_none_or(|existing| existing < to) {
            self.writes.push(Write::Put(key.to_vec(), to.to_be_bytes().to_vec()));
        }
        Ok(Outcome::Housekeeping)
    }
}
