//! What the scrub has verified, and the progress of a run.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicU64, Ordering},
};

use tokio::sync::watch;

use super::lost_blob::Named;

/// This node's scrub totals and current run.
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

/// The progress of a run.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The total to read.
    pub blobs: u64,
    pub bytes: u64,
    pub read_blobs: u64,
    pub read_bytes: u64,
    /// Bytes of the state read so far.
    pub database_bytes: u64,
    pub has_damaged_tables: bool,
    pub damaged: u64,
    /// How many of the damaged ones have an intact copy here again.
    pub repaired: u64,
    /// Blobs and values that are damaged or missing here at the end.
    pub not_repaired: u64,
    /// Some of them.
    pub named: Vec<Named>,
    /// Set at the end: the result of the run.
    pub ended: Option<Result<(), String>>,
}
