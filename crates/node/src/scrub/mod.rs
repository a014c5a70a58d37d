//! Reads the blobs and the state on this disk again, to find what the disk has damaged.
//!
//! - [`keep_verified`] does so all the time, slowly: everything is read within a month;
//! - [`verify_now`] reads everything at once, when an operator asks for it.
//!
//! A damaged blob counts as missing from then on, and the keeper of the blobs fetches another one. The damaged
//! file stays until a whole one replaces it, so nothing is lost if no other node has the blob.

mod check;
mod database;
mod now;
mod rounds;

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicU64, Ordering},
};

use tokio::sync::watch;

pub use now::{Progress, verify_now};
pub use rounds::keep_verified;

/// What this node verifies, and has verified.
#[derive(Default)]
pub struct Scrub {
    verified: AtomicU64,
    /// Tells the progress of the run that an operator has asked for.
    run: Mutex<Option<Arc<watch::Sender<Progress>>>>,
}

impl Scrub {
    /// Blobs found whole since the start of the process.
    pub fn verified(&self) -> u64 {
        self.verified.load(Ordering::Relaxed)
    }
}
