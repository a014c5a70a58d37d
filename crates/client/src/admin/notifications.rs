//! The receivers of notifications. For administrators; any node answers, from feature level 7 on. Changes are sent
//! again if a response was lost.

use std::time::Duration;

use proto::v1::{self, Reason, test_receivers_response::Attempt};

use crate::client::Client;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;

/// How long a node waits for a receiver, with a margin.
const RECEIVER_TIMEOUT: Duration = Duration::from_secs(15);

impl Client {
    /// Adds a receiver, or changes the one that has this URL. `after_s`: how long a condition lasts before the
    /// receiver is notified; `None` for 2 minutes. A receiver that exists keeps what is unspecified.
    pub async fn add_receiver(
        &self,
        url: &str,
        format: v1::ReceiverFormat,
        after_s: Option<u64>,
    ) -> Result<v1::AddReceiverResponse, Error> {
        let request = v1::AddReceiverRequest { url: url.into(), format: format.into(), after_s };
        self.send_change(with_advice, request, async |node, request| {
            node.notifications().add_receiver(request).await
        })
        .await
    }

    /// All receivers, with their URLs and the state of their deliveries.
    pub async fn list_receivers(&self) -> Result<Vec<v1::Receiver>, Error> {
        let response = self.send_admin(Effect::None, v1::ListReceiversRequest {}, async |node, request| {
            node.notifications().list_receivers(request).await
        });
        response.await.map(|response| response.receivers).map_err(with_advice)
    }

    /// Removes a receiver and its undelivered notifications. Returns whether the last attempt found it.
    pub async fn remove_receiver(&self, id: u64) -> Result<bool, Error> {
        let request = v1::RemoveReceiverRequest { id };
        let response = self.send_change(with_advice, request, async |node, request| {
            node.notifications().remove_receiver(request).await
        });
        response.await.map(|response| response.existed)
    }

    /// Has one node send a test notification to this receiver, or to all. Waits up to 15 s longer than other calls.
    pub async fn test_receivers(&self, id: Option<u64>) -> Result<Vec<Attempt>, Error> {
        let response = Retry::for_admin(&self.pool, self.options.timeout + RECEIVER_TIMEOUT).send(
            Effect::None,
            Retry::deadline,
            v1::TestReceiversRequest { id: id.unwrap_or(0) },
            async |node, request| node.notifications().test_receivers(request).await,
        );
        response.await.map(|response| response.attempts).map_err(with_advice)
    }
}

fn with_advice(error: Error) -> Error {
    let next = match (error.kind, error.reason) {
        (Kind::Unknown, _) => "run the command again, or see `rusty-kv notify list`",
        (_, Reason::Busy | Reason::ProtocolVersion) => {
            "notifications need feature level 7, and the formats for chats level 8: try again when all members are \
             up and have this version"
        }
        _ => return error,
    };
    Error { next: next.into(), ..error }
}
