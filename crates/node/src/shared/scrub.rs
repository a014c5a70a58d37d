//! What the scrub has verified, and the progress of a run.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicU64, Ordering},
};

use tokio::sync::watch;

use super::lost_blob::Named;

/// What this node verifies, and has verified.
#[derive(Default)]
pub struct Scrub {
    pub(crate) verified: AtomicU64,
    /// Publishes the progress of the run that an operator has asked for.
    pub(crate) run: Mutex<Option<Arc<watch::Sender<Progress>>>>,
}

impl Scrub {
    /// Blobs found intact since the start of the process.
    pub fn verified(&self) -> u64 {
        self.verified.load(Ordering::Relaxed)
    }
}

/// How far a run is.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// What there is to read.
    pub blobs: u64,
    pub bytes: u64,
    pub read_blobs: u64,
    pub read_bytes: u64,
    /// What was read of the state.
    pub database_bytes: u64,
    pub has_damaged_tables: bool,
    pub damaged: u64,
    /// Those of the damaged ones of which there is an intact copy here again.
    pub repaired: u64,
    /// Blobs and values that are damaged or missing here at the end.
    pub not_repaired: u64,
    /// Some of them.
    pub named: Vec<Named>,
    /// Set at the end: the result of the run.
    pub ended: Option<Result<(), String>>,
}
