//! Whether a node is alive, and whether it is ready. Both are tested at each request.

use std::{sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};

use crate::{
    Node,
    engine::requests::{read_barrier, unconfirmed_read},
};

/// How long the readiness check waits: for two heartbeats and a round trip, with plenty to spare.
const READY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the liveness check waits for a step of the engine, which makes one at each of its ticks.
const LIVE_TIMEOUT: Duration = Duration::from_secs(2);
const LIVE_POLL_PERIOD: Duration = Duration::from_millis(10);

/// Succeeds if the process makes progress; if not, a restart may help. A node that waits for other nodes
/// or for its disk is alive.
pub async fn live(node: &Node) -> Result<(), String> {
    let Some(member) = node.member() else { return Ok(()) };
    let watchdog = member.engine.watchdog();
    let before = watchdog.step();
    member.engine.inbox().wake();

    let progress = async {
        while watchdog.step() == before {
            sleep(LIVE_POLL_PERIOD).await;
        }
    };
    let progress = timeout(LIVE_TIMEOUT, progress).await;
    progress.map_err(|_| format!("the engine has not moved for {} s", LIVE_TIMEOUT.as_secs()))
}

/// Succeeds if a linearizable read works here. A write at the leader would then work as well.
pub async fn ready(node: &Arc<Node>) -> Result<(), String> {
    let read = timeout(READY_TIMEOUT, read_barrier(node)).await;
    read.unwrap_or_else(|_| Err(unconfirmed_read())).map_err(|status| status.message().to_owned())
}
