//! This node's history of starts, and its check of the other nodes' histories. [`Witness`] explains both.
//!
//! When two nodes refuse each other, only the owner can tell which is right. So each reports when it was last written to.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use raft::{Entry, Index, NodeId, Payload};
use replica::{Actor, Command, Operation};
use storage::{LogStore, OldCopy, StartHistory, StreamId, Witness};
use tokio::{sync::Notify, task::spawn_blocking, time::sleep};

use crate::Node;

/// How often the time of the newest write is read again while refusals go on.
const DATING_PERIOD: Duration = Duration::from_secs(5);
/// How many log entries are searched for the newest write. Beyond that, its time is unknown.
const DATING_ENTRIES_MAX: usize = 4_096;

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

/// Keeps [`Starts::newest_write_ms`] up to date while there are refusals. Runs as long as the engine.
pub async fn date_newest_write(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let mut dated_through = 0;
    loop {
        node.starts.refused.notified().await;
        let Some(log) = member.engine.log() else { return };
        let last = member.engine.status().durable;

        let read = spawn_blocking(move || newest_write_ms(&*log, dated_through, last));
        if let Ok(Some(ms)) = read.await {
            *node.starts.newest_write_ms.lock().unwrap() = Some(ms);
        }
        dated_through = last;
        sleep(DATING_PERIOD).await;
    }
}

/// Returns the time of the newest write among the entries after `after` and up to `last`. The state cannot tell: without
/// a leader, it stays at its last flush.
fn newest_write_ms(log: &dyn LogStore, after: Index, last: Index) -> Option<u64> {
    let indexes = (after + 1..=last).rev().take(DATING_ENTRIES_MAX);
    indexes.map_while(|index| log.entries(index, index, 0).ok()?.pop()).find_map(|entry| write_ms(&entry))
}

/// Returns when an entry arrived, if it is a client's write and says so.
fn write_ms(entry: &Entry) -> Option<u64> {
    let Payload::Command(bytes) = &entry.payload else { return None };
    match Command::decode(bytes).ok()? {
        Command { origin: Some(origin), .. } => (origin.actor != Actor::Rule).then_some(origin.at.ms),
        Command { operation: Operation::Store { metadata, .. }, .. } => Some(metadata.written.ms),
        _ => None,
    }
}
