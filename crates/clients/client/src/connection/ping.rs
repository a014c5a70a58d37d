//! Asks a node for a sign of life, or for the progress of an upload, beside the requests that wait there.
//!
//! A connection *drains* once the node has sent GOAWAY, as it does after an hour: its streams go on, but it takes no
//! new calls, and the HTTP/2 library stops its pings. The questions then go over a newer connection to that node.

use std::sync::Arc;
use std::time::Duration;

use proto::v1::{UploadProgressRequest, UploadProgressResponse};
use tokio::time::{Instant, sleep, timeout};

use crate::connection::liveness::SILENCE_MAX;
use crate::connection::node::Node;
use crate::connection::pool::Pool;

/// How often a question that waits checks whether there is a newer connection.
const CHECK_PERIOD: Duration = Duration::from_secs(1);

/// Makes the node send a few bytes, unless an earlier ping is unanswered. This is a call, because tonic sends no
/// HTTP/2 ping on demand.
pub fn start(pool: &Arc<Pool>, node: &Arc<Node>) {
    if !node.begin_ping() {
        return;
    }

    // A ping may wait for minutes, and must not keep the connection from being aborted meanwhile.
    let weak_pool = Arc::downgrade(pool);
    let weak_node = Arc::downgrade(node);
    let question = ask(node, 0);
    tokio::spawn(async move {
        let sent_at = Instant::now();
        let is_answered = question.await.is_some();
        let (Some(pool), Some(node)) = (weak_pool.upgrade(), weak_node.upgrade()) else { return };

        if !is_answered {
            node.record_draining();
            pool.disconnect(&node);
            let _answer_or_not = timeout(SILENCE_MAX, upload_progress(&pool, &node, 0)).await;
        }
        node.end_ping(sent_at.elapsed());
    });
}

/// Asks for the progress of an upload that runs on the connection `node`. Returns `None` without an answer.
///
/// The question takes the newest connection to that node, where it does not wait behind the upload's bytes.
pub async fn upload_progress(
    pool: &Arc<Pool>,
    node: &Node,
    upload_id: u64,
) -> Option<UploadProgressResponse> {
    let newest = pool.dial(&node.peer, node.lane).result().await.ok()?;
    if newest.identity.node_id != node.identity.node_id {
        return None;
    }

    let until_replaced = async {
        while pool.connection(&node.peer, node.lane).is_some_and(|open| Arc::ptr_eq(&open, &newest)) {
            sleep(CHECK_PERIOD).await;
        }
    };
    let answer = tokio::select! {
        biased;
        answer = ask(&newest, upload_id) => answer,
        () = until_replaced => return None,
    };

    match answer {
        Some(_) => {
            pool.dropouts.record_contact(Instant::now());
            node.record_answer_elsewhere();
        }
        None => {
            newest.record_draining();
            pool.disconnect(&newest);
        }
    }
    answer
}

/// Makes the call over this very connection. Returns `None` if that takes no calls. An error from the node
/// counts as an answer without progress.
fn ask(node: &Node, upload_id: u64) -> impl Future<Output = Option<UploadProgressResponse>> + use<> {
    let mut uploads = node.uploads();
    async move {
        match uploads.upload_progress(UploadProgressRequest { upload_id }).await {
            Ok(progress) => Some(progress.into_inner()),
            // Only an error of the connection has a cause.
            Err(status) => std::error::Error::source(&status).is_none().then(UploadProgressResponse::default),
        }
    }
}
