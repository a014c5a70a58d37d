//! Finds out when this node was last written to.
//!
//! When two nodes refuse each other as old copies, only the owner can tell which is right. So each reports that time.

use std::{sync::Arc, time::Duration};

use raft::{Entry, Index, Payload};
use replica::{Actor, Command, Operation};
use storage::LogStore;
use tokio::{task::spawn_blocking, time::sleep};

use crate::Node;

/// How often the time of the newest write is read again while refusals go on.
const DATING_PERIOD: Duration = Duration::from_secs(5);
/// How many log entries are searched for the newest write. Beyond that, its time is unknown.
const DATING_ENTRIES_MAX: usize = 4_096;

/// Keeps `Starts::newest_write_ms` up to date while there are refusals. Runs as long as the engine.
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
