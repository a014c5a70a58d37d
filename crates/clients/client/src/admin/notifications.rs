//! Manages receivers: the URLs to which the cluster sends notifications.
//!
//! These requests are for administrators. Any node answers them. Changes are sent again if a response was
//! lost.

use std::time::Duration;

use proto::v1::{self, test_receivers_response::Attempt};

use crate::client::Client;
use crate::connection::liveness::Patience;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;

/// How long a node waits for a receiver, with a margin.
const RECEIVER_TIMEOUT: Duration = Duration::from_secs(15);

impl Client {
    /// Adds a receiver, or changes the one that has this URL. An existing receiver keeps the settings that
    /// are left unspecified.
    ///
    /// `after_s` is how long a condition must last before the receiver is notified. The default is 2 minutes.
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

    /// Lists all receivers, with their URLs and the state of their deliveries.
    pub async fn list_receivers(&self) -> Result<Vec<v1::Receiver>, Error> {
        let response = self.send_admin(Effect::None, v1::ListReceiversRequest {}, async |node, request| {
            node.notifications().list_receivers(request).await
        });
        response.await.map(|response| response.receivers)
    }

    /// Removes a receiver and its undelivered notifications. Returns whether the last attempt found it.
    pub async fn remove_receiver(&self, id: u64) -> Result<bool, Error> {
        let request = v1::RemoveReceiverRequest { id };
        let response = self.send_change(with_advice, request, async |node, request| {
            node.notifications().remove_receiver(request).await
        });
        response.await.map(|response| response.existed)
    }

    /// Asks one node to send a test notification to the receiver `id`, or to all receivers if `id` is `None`.
    /// Waits up to 15 s longer than other calls.
    pub async fn test_receivers(&self, id: Option<u64>) -> Result<Vec<Attempt>, Error> {
        let response = Retry::for_admin(&self.pool, self.options.timeout + RECEIVER_TIMEOUT).send(
            Effect::None,
            Patience::LongPoll,
            v1::TestReceiversRequest { id: id.unwrap_or(0) },
            async |node, request| node.notifications().test_receivers(request).await,
        );
        response.await.map(|response| response.attempts)
    }
}

/// Replaces the general advice for an unknown outcome.
fn with_advice(error: Error) -> Error {
    if error.kind != Kind::Unknown {
        return error;
    }
    let next = "run the command again, or see `rusty-kv notify list`";
    Error { next: next.into(), ..error }
}
