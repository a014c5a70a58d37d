//! Decides whether a node finishes the upload of a direct client after it has lost the leadership.
//!
//! It does, because a long upload may never fit between two elections. But the client can repeat its upload at the
//! new leader, so it is redirected if this disk is full, or if the upload has stood still for its *patience*: the
//! time that it had taken before, within bounds. So a picture soon leaves a card that hangs, and a video outlasts
//! a card's pause. A node that is cut off from the others knows no leader, and its client has to look for one.

use std::{pin::Pin, sync::Arc, time::Duration};

use proto::v1::Reason;
use tokio::time::Instant;

use crate::{
    Error, Node,
    blobs::{BlobProgress, sleep_until_postponed},
    engine::requests::{member, not_leader},
};

const PATIENCE_MIN: Duration = Duration::from_secs(1);
/// Half of the time after which a client gives up, and more than an upload waits for a stalled peer.
const PATIENCE_MAX: Duration = Duration::from_secs(15);

/// The upload of a client that follows redirects.
pub struct DirectUpload {
    pub node: Arc<Node>,
    pub began_at: Instant,
    pub progress: BlobProgress,
}

/// Returns how long an upload may stand still after it has advanced for `time`.
pub fn patience(time: Duration) -> Duration {
    time.clamp(PATIENCE_MIN, PATIENCE_MAX)
}

/// Returns the redirect to the leader, if that is another node.
pub fn redirect(node: &Node) -> Option<Error> {
    let leader = node.member()?.engine.status().leader?;
    (leader != node.id).then(|| not_leader(node, Some(leader)))
}

/// Runs one step of an upload. If that is a `direct` one, fails once this node neither leads nor can go on.
///
/// The step is boxed because it is large, and would overflow the stack of an unoptimized build.
pub async fn unless_redirected<T>(
    direct: Option<DirectUpload>,
    step: Pin<Box<impl Future<Output = Result<T, Error>>>>,
) -> Result<T, Error> {
    let Some(DirectUpload { node, began_at, progress }) = direct else { return step.await };
    let node = &*node;

    let mut status = member(node)?.engine.watch();
    let step_began_at = Instant::now();
    let gives_up_at = || {
        let moved_at = progress.stalls_at(step_began_at, Duration::ZERO);
        moved_at + patience(moved_at - began_at)
    };
    let until_stuck = async {
        // An engine that has stopped does not lead either.
        while status.wait_for(|status| status.leader != Some(node.id)).await.is_ok() {
            sleep_until_postponed(gives_up_at).await;
            let leader = status.borrow().leader;
            if leader != Some(node.id) {
                return not_leader(node, leader);
            }
        }
        not_leader(node, None)
    };

    tokio::select! {
        biased;
        result = step => match result {
            Err(error) if error.reason() == Reason::NoRoom => Err(redirect(node).unwrap_or(error)),
            result => result,
        },
        redirect = until_stuck => Err(redirect),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patience_grows_with_the_upload_within_its_bounds() {
        let times = [Duration::ZERO, 3 * PATIENCE_MIN, 2 * PATIENCE_MAX];
        assert_eq!(times.map(patience), [PATIENCE_MIN, 3 * PATIENCE_MIN, PATIENCE_MAX]);
    }
}
