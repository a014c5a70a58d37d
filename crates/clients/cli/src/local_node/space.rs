//! Finds out whether a job's target is on the disk of this board's node. That needs neither a quorum nor root.

use std::{path::Path, time::Duration};

use client::{Client, admission};
use tokio::time::timeout;
use transfer::space_guard::SpaceGuard;

use super::socket;

/// How long each way of asking the node may take.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the guard for a job that writes to `target`; `None` if it needs none, or no node of this board answers.
/// `cluster` is called only if the node's socket cannot be used, as by a user other than root.
pub async fn guard_for(target: &Path, cluster: impl AsyncFnOnce() -> Option<Client>) -> Option<SpaceGuard> {
    if !socket::may_have_node() {
        return None;
    }
    if let Some(socket) = socket::present()
        && let Ok(status) = Box::pin(admission::local_status(&socket, ASK_TIMEOUT)).await
    {
        return SpaceGuard::among(&[status], target);
    }

    let client = timeout(ASK_TIMEOUT, Box::pin(cluster())).await.ok()??;
    let answers = Box::pin(client.survey(ASK_TIMEOUT)).await.answers;
    SpaceGuard::among(&Vec::from_iter(answers.into_iter().map(|(_, status)| status)), target)
}
