//! The generations of one member's state.
//!
//! A *generation* is a numbered state database. An installed snapshot becomes the next generation, beside the
//! active one, and only a batch in the log activates it. So a crash at any time leaves one complete state:
//! the old one or the new one.
//!
//! | step | done by |
//! |---|---|
//! | [`stage`](StateGenerations::stage) makes an empty state of the next generation, which is filled and flushed | the code that fetches the snapshot |
//! | a batch in the log names the generation (`Install`) | the log |
//! | [`open`](StateGenerations::open) opens it, [`remove`](StateGenerations::remove) deletes the old one | the member |
//! | [`keep_only`](StateGenerations::keep_only) deletes every state that the log does not name | the next start |

use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::{Error, Fallback, StateStore};

/// Holds the states of one member.
///
/// Invariants that every engine keeps:
/// - a generation is open only once: opening it again returns the same state;
/// - generation 0 is created if it is missing, because every node begins with it. A later generation is
///   created only by [`stage`](StateGenerations::stage): if it is missing, the disk has lost it, and that is an
///   error;
/// - a checkpoint never changes, whatever is written to the state it was made from.
pub trait StateGenerations: Send + Sync + 'static {
    /// Opens the state of this generation.
    fn open(&self, generation: u64) -> Result<Arc<dyn StateStore>, Error>;

    /// Opens a generation that is not in use, only for reading and without changing any file. Returns `None` if it
    /// does not exist. A damaged value is [`Error::DamagedValue`].
    fn open_to_read(&self, generation: u64) -> Result<Option<Arc<dyn StateStore>>, Error>;

    /// Returns a frozen copy of the generation's current state, which is deleted when its last reader drops
    /// it. Writing to the copy panics. Earlier checkpoints stay available to their readers.
    fn checkpoint(&self, generation: u64) -> Result<Arc<dyn StateStore>, Error>;

    /// Creates an empty state, replacing anything left of that generation. It exists permanently only after
    /// its first flush, which makes both its files and their names durable.
    fn stage(&self, generation: u64) -> Result<Arc<dyn StateStore>, Error>;

    /// Deletes a generation, which must not be open any more. A missing generation is not an error.
    fn remove(&self, generation: u64) -> Result<(), Error>;

    /// Deletes all other generations, checkpoints and leftovers. Call it at startup, before any generation is
    /// open. Fails without deleting anything if the disk has lost `generation`.
    fn keep_only(&self, generation: u64) -> Result<(), Error>;

    /// Returns the disk space that a generation takes, or 0 if the engine does not measure it.
    fn size_bytes(&self, _generation: u64) -> u64 {
        0
    }

    /// Frees the space of a generation that the log still names. The generation must not be open.
    ///
    /// With an engine on a disk, opening it then fails with [`Error::DamagedTables`], also after a crash, so
    /// the node waits for another state and keeps its id. The default only removes the generation.
    fn discard(&self, generation: u64) -> Result<(), Error> {
        self.remove(generation)
    }

    /// Sets the fallback of all generations and checkpoints, once. Without a fallback, a damaged value counts
    /// as damage of the whole state.
    fn set_fallback(&self, _fallback: Arc<dyn Fallback>) {}
}

/// The prefix of every directory that holds a state.
pub const STATE_PREFIX: &str = "state.";

/// Returns the directory of a generation in the data directory `dir`.
pub fn state_path(dir: &Path, generation: u64) -> PathBuf {
    dir.join(format!("{STATE_PREFIX}{generation}"))
}

/// Returns whether this name in a data directory belongs to a state, a checkpoint or a leftover of one.
pub fn is_state(name: &OsStr) -> bool {
    name.to_string_lossy().starts_with(STATE_PREFIX)
}

/// Builds the error for a generation that the log refers to and the disk no longer has.
pub fn missing_generation(path: &Path, generation: u64) -> Error {
    let detail = format!("the log refers to generation {generation} of the state, and it is missing");
    crate::codec::corrupt(path, "state", &detail)
}
