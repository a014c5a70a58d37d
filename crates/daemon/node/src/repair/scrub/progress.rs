//! The progress of the scrub that an operator has asked for.

use std::sync::{Arc, Mutex};

use tokio::sync::watch;

use crate::blobs::lost_blob::LostBlob;

/// Lets operators who ask at the same time share one run.
#[derive(Default)]
pub struct Scrub {
    /// Publishes the progress of the current run; `None` while there is no run.
    pub(super) run: Mutex<Option<Arc<watch::Sender<ScrubProgress>>>>,
}

/// The progress of a run.
#[derive(Clone, Debug, Default)]
pub struct ScrubProgress {
    /// The total number of blobs to read.
    pub blobs: u64,
    /// The total size of those blobs.
    pub bytes: u64,
    pub read_blobs: u64,
    pub read_bytes: u64,
    /// Bytes of the state read so far.
    pub database_bytes: u64,
    pub has_damaged_tables: bool,
    /// The number of damaged blobs and values found. Damaged tables count as one.
    pub damaged: u64,
    /// How many of the damaged ones have an intact copy here again.
    pub repaired: u64,
    /// Blobs and values that are damaged or missing here at the end.
    pub not_repaired: u64,
    /// Details of some of the unrepaired blobs and values.
    pub named: Vec<LostBlob>,
    /// The result of the run; `None` until it has ended.
    pub ended: Option<Result<(), String>>,
}
