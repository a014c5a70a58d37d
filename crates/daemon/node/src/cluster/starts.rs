//! This node's history of starts, and its check of the other nodes' histories. [`Witness`] explains both.

use std::sync::{Arc, Mutex};

use raft::NodeId;
use storage::{OldCopy, StartHistory, StreamId, Witness};
use tokio::sync::Notify;

#[derive(Default)]
pub struct Starts {
    /// The history that is durable on this disk, if any.
    pub own: Option<StartHistory>,
    pub witness: Mutex<Witness>,
    /// Notified when the witness may have something new to save.
    pub changed: Notify,
    /// Notified when this node refuses another as an old copy, or is refused.
    pub refused: Notify,
    /// When the newest write in the log arrived, in milliseconds since 1970; `None` before the first refusal.
    pub newest_write_ms: Mutex<Option<u64>>,
}

/// A stream that the witness has accepted. It counts as open until this is dropped.
pub struct WitnessedStream {
    starts: Arc<Starts>,
    id: StreamId,
}

impl Starts {
    /// Accepts or refuses a stream from the process `boot` of node `from`.
    pub fn admit(
        self: &Arc<Self>,
        from: NodeId,
        boot: u64,
        history: Option<StartHistory>,
    ) -> Result<WitnessedStream, OldCopy> {
        let id = self
            .witness
            .lock()
            .unwrap()
            .open(from, boot, history)
            .inspect_err(|_| self.refused.notify_one())?;
        self.changed.notify_one();
        Ok(WitnessedStream { starts: self.clone(), id })
    }
}

impl Drop for WitnessedStream {
    fn drop(&mut self) {
        self.starts.witness.lock().unwrap().close(self.id);
    }
}
