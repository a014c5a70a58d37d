//! Errors that end the process.
//!
//! - *A disk fault.* A failed write or sync is never retried, because nobody knows what the disk holds after it.
//!   The thread that hits the fault reports it here and ends; what it was working on is never acknowledged. The
//!   main task logs the fault and ends the process at once.
//! - *A panic*, on any thread, because an invariant is broken. If only the engine ended, the process would keep
//!   listening, its clients would wait for responses that never come, and no supervisor would restart it.

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::monitoring::events;

/// From now on, a panic is logged and then ends the process.
pub fn abort_on_panic() {
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        default_hook(panic);
        log::error!(
            message_id = events::BUG, panic:%;
            "a bug in rusty-kv: an invariant is broken; stopping at once, what was acknowledged is on the \
             disk"
        );
        log::logger().flush();
        std::process::abort()
    }));
}

/// A handle through which any thread can report an error that ends the process.
#[derive(Clone, Debug)]
pub struct FatalErrors(UnboundedSender<String>);

impl FatalErrors {
    /// Returns a handle, and the receiver of the messages for the main task.
    pub fn channel() -> (FatalErrors, UnboundedReceiver<String>) {
        let (sender, receiver) = unbounded_channel();
        (FatalErrors(sender), receiver)
    }

    /// Reports a blob file error as fatal, unless the disk is full or the bytes are wrong, which fails only that
    /// transfer. Any other failed write or sync may have lost existing data.
    pub fn report_blob_error(&self, error: &storage::Error) {
        if !matches!(error, storage::Error::NoSpace { .. } | storage::Error::Corrupt { .. }) {
            self.report("the store of large values", error);
        }
    }

    /// Tells the main task that `part`, such as "the log", has failed. Returns without waiting for the exit.
    pub fn report(&self, part: &str, error: &dyn std::error::Error) {
        let _ = self.0.send(format!("{part} cannot go on: {error}"));
    }
}
