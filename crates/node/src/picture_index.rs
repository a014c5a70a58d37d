//! Builds the index of pictures for the keys from before its feature level, in small log entries.
//!
//! The progress is part of the state, so any leader continues. The task ends on every node when the index is
//! complete.

use std::{sync::Arc, time::Duration};

use replica::{
    Command, Operation, levels,
    state::{self},
};
use tokio::time::{Instant, sleep};

use crate::{
    Error, Node,
    requests::{member, read_state, write},
};

/// Keys that one entry looks at. Writes wait while it is applied.
const STEP_KEYS: u16 = 500;
/// After each step the leader pauses for this multiple of the time it took, to limit the effect on requests.
const REST_FACTOR: u32 = 3;
/// Poll interval while this node cannot take a step.
const PERIOD: Duration = Duration::from_secs(1);

pub async fn build_picture_index(node: Arc<Node>) {
    while !node.is_stopping() {
        match step(&node).await {
            Ok(None) => return,
            Ok(Some(pause)) => sleep(pause).await,
            Err(status) => {
                log::debug!(reason = status.message(); "the index of pictures cannot be built now");
                sleep(PERIOD).await;
            }
        }
    }
}

/// Returns the pause until the next step; `None` if the index is complete.
async fn step(node: &Arc<Node>) -> Result<Option<Duration>, Error> {
    if node.features.level() < levels::PICTURES {
        return Ok(Some(PERIOD));
    }
    if read_state(node, state::has_picture_index).await? {
        return Ok(None);
    }
    if !member(node)?.engine.status().settled_leader {
        return Ok(Some(PERIOD));
    }
    let started = Instant::now();
    let operation = Operation::IndexPictures { keys: STEP_KEYS };
    write(node, Command { session: None, operation, origin: None }, None).await?;
    Ok(Some(started.elapsed() * REST_FACTOR))
}
