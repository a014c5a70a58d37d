//! The service `Notifications`. Any node serves it, reading at the read index and forwarding writes to the leader.

use std::sync::Arc;

use alerts::notify::{AFTER_DEFAULT_S, check_url, send_test};
use node::{
    Error, Node,
    caller::Caller,
    convert::receivers::{format_from_wire, to_wire},
    error::{not_executed, rejected},
    requests::try_permit,
};
use proto::v1::{self as wire, Reason, notifications_server, test_receivers_response::Attempt};
use replica::state::{RECEIVERS_MAX, ReceiverFormat, ReceiverSettings};
use store::{Handle, Store};
use tokio::{sync::Semaphore, task::JoinSet};
use tonic::{Request, Response, Status};

use super::messages;

/// Tests that one node runs at a time.
const TESTS_MAX: usize = 4;

#[derive(Clone)]
pub struct NotificationsService {
    store: Store,
    tests: Arc<Semaphore>,
}

impl NotificationsService {
    pub fn new(node: Arc<Node>) -> NotificationsService {
        NotificationsService { store: Store::new(node), tests: Arc::new(Semaphore::new(TESTS_MAX)) }
    }

    fn handle<T>(&self, request: &Request<T>) -> Handle {
        self.store.handle(Caller::of(request))
    }
}

#[tonic::async_trait]
impl notifications_server::Notifications for NotificationsService {
    async fn add_receiver(
        &self,
        request: Request<wire::AddReceiverRequest>,
    ) -> Result<Response<wire::AddReceiverResponse>, Status> {
        let store = self.handle(&request);
        let wire::AddReceiverRequest { url, format, after_s } = request.into_inner();
        check_url(&url).map_err(|invalid| rejected(Reason::Malformed, invalid.to_string()))?;
        let format = format_from_wire(format)
            .ok_or_else(|| rejected(Reason::Malformed, "a format that this node does not know"))?;
        let after_s =
            if format == ReceiverFormat::Heartbeat { 0 } else { after_s.unwrap_or(AFTER_DEFAULT_S) };
        let (receiver, existed) =
            store.add_receiver(ReceiverSettings { url, format, after_s }).await.map_err(failure)?;
        Ok(Response::new(wire::AddReceiverResponse { receiver: Some(to_wire(receiver)), existed }))
    }

    async fn list_receivers(
        &self,
        request: Request<wire::ListReceiversRequest>,
    ) -> Result<Response<wire::ListReceiversResponse>, Status> {
        let receivers = self.handle(&request).receivers().await.map_err(failure)?;
        Ok(Response::new(wire::ListReceiversResponse {
            receivers: receivers.into_iter().map(to_wire).collect(),
        }))
    }

    async fn remove_receiver(
        &self,
        request: Request<wire::RemoveReceiverRequest>,
    ) -> Result<Response<wire::RemoveReceiverResponse>, Status> {
        let existed = self.handle(&request).remove_receiver(request.get_ref().id).await.map_err(failure)?;
        Ok(Response::new(wire::RemoveReceiverResponse { existed }))
    }

    async fn test_receivers(
        &self,
        request: Request<wire::TestReceiversRequest>,
    ) -> Result<Response<wire::TestReceiversResponse>, Status> {
        let id = request.get_ref().id;
        let receivers = self.handle(&request).receivers().await.map_err(failure)?;
        let _permit = try_permit(&self.tests, "tests of receivers")?;
        let mut tests = JoinSet::new();
        for receiver in receivers.into_iter().filter(|receiver| id == 0 || receiver.id == id) {
            let node = self.store.node().clone();
            tests.spawn(async move {
                let error = send_test(&node, &receiver.settings).await.err().map(|error| error.to_string());
                Attempt { receiver: Some(to_wire(receiver)), error: error.unwrap_or_default() }
            });
        }
        let mut attempts = tests.join_all().await;
        attempts.sort_by_key(|attempt| attempt.receiver.as_ref().map(|receiver| receiver.id));
        Ok(Response::new(wire::TestReceiversResponse { attempts }))
    }
}

fn failure(error: store::Error) -> Error {
    match error {
        // For this reason the client keeps the message, which names the old nodes, over their "unimplemented".
        store::Error::NeedsUpgrade(error) => not_executed(Reason::ProtocolVersion, error.message()),
        store::Error::TooMany => {
            let message = format!(
                "a cluster has at most {RECEIVERS_MAX} receivers; `rusty-kv notify remove` removes one"
            );
            rejected(Reason::Overloaded, message)
        }
        other => messages::failure(other),
    }
}
