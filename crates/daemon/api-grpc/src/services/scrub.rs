//! The service `Scrub`: verifies this node's blobs and database on request.

use node::{
    Error,
    access::security::caller::Caller,
    blobs::lost_blob::LostBlob,
    engine::requests::member,
    error::not_executed,
    net::stream::{Reply, ResponseStream, response_stream},
    repair::scrub::{ScrubProgress, verify_now},
};
use proto::v1::{self as wire, Reason, scrub_server};
use tonic::{Request, Response};
use trust::Role;

use super::Services;

#[tonic::async_trait]
impl scrub_server::Scrub for Services {
    type ScrubNowStream = ResponseStream<wire::ScrubNowResponse>;

    /// Starts a scrub, or joins one that was requested earlier and still runs, and streams its progress.
    async fn scrub_now(&self, request: Request<wire::ScrubNowRequest>) -> Reply<Self::ScrubNowStream> {
        Caller::of(&request).may(Role::Admin, None)?;
        member(&self.node)?;

        let mut updates = verify_now(&self.node, &self.scrub);
        let (sender, stream) = response_stream();
        let node = self.node.clone();
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    changed = updates.changed() => if changed.is_err() { break },
                    () = node.stopped() => break,
                }

                let progress = updates.borrow_and_update().clone();
                let is_last = progress.ended.is_some();
                if sender.send(progress_to_wire(progress)).await.is_err() || is_last {
                    return;
                }
            }

            let stopping = not_executed(Reason::Stopping, "this node is shutting down");
            let _ = sender.send(Err(stopping)).await;
        });
        Ok(Response::new(stream))
    }
}

/// Converts a progress report, or returns the error with which the scrub has ended.
fn progress_to_wire(progress: ScrubProgress) -> Result<wire::ScrubNowResponse, Error> {
    if let Some(Err(error)) = progress.ended {
        let message = format!("this node cannot read its database: {error}");
        return Err(not_executed(Reason::Unreadable, message));
    }

    Ok(wire::ScrubNowResponse {
        images: progress.blobs,
        bytes: progress.bytes,
        read_images: progress.read_blobs,
        read_bytes: progress.read_bytes,
        damaged: progress.damaged,
        repaired: progress.repaired,
        not_repaired: progress.not_repaired,
        named: progress.named.iter().map(LostBlob::to_wire).collect(),
        database_bytes: Some(progress.database_bytes),
        database_damaged: progress.has_damaged_tables,
        done: progress.ended.is_some(),
        parts: progress.named.iter().flat_map(LostBlob::parts_to_wire).collect(),
    })
}
