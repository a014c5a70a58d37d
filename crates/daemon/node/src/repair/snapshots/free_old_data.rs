//! Frees the space that this board's earlier node still takes in `aside.<n>/`, when the disk needs it.
//!
//! A suspect node's files are moved there when the board starts over as a new node. They may be the last
//! remains of a cluster, so they are deleted only when that same cluster, by its id, has a leader that has
//! supplied its whole state. No quorum ever shrinks for a suspect node, so that state lacks nothing
//! committed.
//!
//! The files of a node that has left another cluster for this one were given up by the owner. They are kept only
//! while there is space for a second database of their size, so that no picture is evicted for them.

use std::{path::Path, sync::Arc, time::Duration};

use storage::DataDir;
use tokio::{task::spawn_blocking, time::sleep};

use crate::{Node, engine::requests::read_barrier};

/// The disk is short of space below this multiple of the low mark. Buckets begin to evict at about that
/// point.
const SHORT_LOW_MARKS: u64 = 2;
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Deletes the old data, if there is any, once the disk is short of space and this node is up to date.
pub async fn free_old_data_when_short(node: Arc<Node>, cluster_id: [u8; 16]) {
    let dir = node.config.data_dir.clone();
    if !matches!(spawn_blocking(move || DataDir::has_set_aside(&dir)).await, Ok(Ok(true))) {
        return;
    }

    let dir = node.config.data_dir.clone();
    let left_bytes = spawn_blocking(move || DataDir::bytes_left_behind(&dir, cluster_id)).await;
    let mut left_bytes = left_bytes.ok().and_then(Result::ok).unwrap_or(0);

    while !node.is_stopping() {
        let space = *node.disk.space.borrow();
        let short_bytes = space.low_mark_bytes.saturating_mul(SHORT_LOW_MARKS);
        if left_bytes > 0 && space.free_bytes < short_bytes.saturating_add(left_bytes) {
            delete(&node, cluster_id, DataDir::clear_left_behind).await;
            left_bytes = 0;
        } else if space.free_bytes < short_bytes && read_barrier(&node).await.is_ok() {
            free_old_data(&node, cluster_id).await;
            return;
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Deletes the states and logs that this board's earlier nodes had in this cluster. Returns false if there
/// were none, or on an error.
pub(super) async fn free_old_data(node: &Node, cluster_id: [u8; 16]) -> bool {
    delete(node, cluster_id, DataDir::clear_set_aside).await
}

async fn delete(
    node: &Node,
    cluster_id: [u8; 16],
    clear: fn(&Path, [u8; 16]) -> Result<bool, storage::Error>,
) -> bool {
    let dir = node.config.data_dir.clone();
    match spawn_blocking(move || clear(&dir, cluster_id)).await {
        Ok(Ok(true)) => {
            log::info!(
                "deleted the database and the log of this board's earlier node, because the disk needs the space"
            );
            true
        }
        Ok(Err(error)) => {
            log::warn!(error:%; "the files of this board's earlier node could not be deleted");
            false
        }
        _ => false,
    }
}
