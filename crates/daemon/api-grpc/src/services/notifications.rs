//! The service `Notifications`: manages *receivers*, the URLs to which the cluster sends alerts or
//! heartbeats.
//!
//! Any node serves it, reading at the read index and forwarding writes to the leader.

use alerts::notify::{AFTER_DEFAULT_S, check_url, format_for, send_test};
use node::{
    Error,
    convert::receivers::{format_from_wire, to_wire},
    engine::requests::try_permit,
    error::{malformed, rejected},
    net::stream::Reply,
};
use proto::v1::{self as wire, Reason, notifications_server, test_receivers_response::Attempt};
use replica::state::{RECEIVERS_MAX, ReceiverFormat, ReceiverSettings};
use tokio::task::JoinSet;
use tonic::{Request, Response};

use super::{Services, convert};

/// The most `TestReceivers` calls that one node runs at a time.
pub const TESTS_MAX: usize = 4;

#[tonic::async_trait]
impl notifications_server::Notifications for Services {
    async fn add_receiver(
        &self,
        request: Request<wire::AddReceiverRequest>,
    ) -> Reply<wire::AddReceiverResponse> {
        let store = self.handle(&request);
        let wire::AddReceiverRequest { url, format, after_s } = request.into_inner();
        let unknown_format = || malformed("a format that this node does not know");
        let format =
            if format == 0 { None } else { Some(format_from_wire(format).ok_or_else(unknown_format)?) };

        let receivers = store.receivers().await.map_err(receiver_error)?;
        let existing =
            receivers.into_iter().map(|receiver| receiver.settings).find(|settings| settings.url == url);
        let settings = merge_settings(url, format, after_s, existing.as_ref())?;
        check_url(&settings.url, settings.format).map_err(malformed)?;

        let (receiver, existed) = store.add_receiver(settings).await.map_err(receiver_error)?;
        Ok(Response::new(wire::AddReceiverResponse { receiver: Some(to_wire(receiver)), existed }))
    }

    async fn list_receivers(
        &self,
        request: Request<wire::ListReceiversRequest>,
    ) -> Reply<wire::ListReceiversResponse> {
        let receivers = self.handle(&request).receivers().await.map_err(receiver_error)?;
        Ok(Response::new(wire::ListReceiversResponse {
            receivers: receivers.into_iter().map(to_wire).collect(),
        }))
    }

    async fn remove_receiver(
        &self,
        request: Request<wire::RemoveReceiverRequest>,
    ) -> Reply<wire::RemoveReceiverResponse> {
        let existed =
            self.handle(&request).remove_receiver(request.get_ref().id).await.map_err(receiver_error)?;
        Ok(Response::new(wire::RemoveReceiverResponse { existed }))
    }

    /// Sends a test message to one receiver, or to all of them if the id is 0.
    async fn test_receivers(
        &self,
        request: Request<wire::TestReceiversRequest>,
    ) -> Reply<wire::TestReceiversResponse> {
        let id = request.get_ref().id;
        let receivers = self.handle(&request).receivers().await.map_err(receiver_error)?;
        let _permit = try_permit(&self.receiver_test_permits, "tests of receivers")?;

        let mut tests = JoinSet::new();
        for receiver in receivers.into_iter().filter(|receiver| id == 0 || receiver.id == id) {
            let node = self.node.clone();
            tests.spawn(async move {
                let error = send_test(&node, &receiver.settings).await.err().map(|error| error.to_string());
                Attempt { receiver: Some(to_wire(receiver)), error: error.unwrap_or_default() }
            });
        }

        let mut attempts = node::tasks::join_all(tests).await;
        attempts.sort_by_key(|attempt| attempt.receiver.as_ref().map(|receiver| receiver.id));
        Ok(Response::new(wire::TestReceiversResponse { attempts }))
    }
}

/// Builds a receiver's settings. A value that the request omits comes from the `existing` receiver with this
/// URL, or else is the default. Fails if that receiver would switch between alerts and heartbeats.
fn merge_settings(
    url: String,
    format: Option<ReceiverFormat>,
    after_s: Option<u64>,
    existing: Option<&ReceiverSettings>,
) -> Result<ReceiverSettings, Error> {
    let is_heartbeat = format == Some(ReceiverFormat::Heartbeat);
    if existing.is_some_and(|existing| is_heartbeat != (existing.format == ReceiverFormat::Heartbeat)) {
        let message = "this URL is in use, and cannot get both alerts and heartbeats; to change what it gets, \
                       run `rusty-kv notify remove` first";
        return Err(malformed(message));
    }

    let format =
        format_for(&url, format.or(existing.map(|existing| existing.format)).unwrap_or(ReceiverFormat::Json));
    let after_s = after_s.or(existing.map(|existing| existing.after_s)).unwrap_or(AFTER_DEFAULT_S);
    Ok(ReceiverSettings { url, format, after_s: if is_heartbeat { 0 } else { after_s } })
}

/// Like `convert::api_error`, with the errors that are specific to receivers.
fn receiver_error(error: store::Error) -> Error {
    match error {
        store::Error::TooMany => {
            let message = format!(
                "the cluster has its maximum of {RECEIVERS_MAX} receivers; `rusty-kv notify remove` removes one"
            );
            rejected(Reason::Overloaded, message)
        }
        other => convert::api_error(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_receiver_keeps_what_is_not_given() {
        use ReceiverFormat::{Heartbeat, Json, Ntfy};
        let known = ReceiverSettings { url: String::new(), format: Ntfy, after_s: 5 };
        let set = |format, after_s, known| {
            merge_settings(String::new(), format, after_s, known).ok().map(|set| (set.format, set.after_s))
        };
        assert_eq!(set(None, None, None), Some((Json, AFTER_DEFAULT_S)));
        assert_eq!(set(None, Some(9), Some(&known)), Some((Ntfy, 9)));
        assert_eq!(set(Some(Json), None, Some(&known)), Some((Json, 5)));
        assert_eq!(set(Some(Heartbeat), None, Some(&known)), None);
    }

    #[test]
    fn new_receiver_gets_the_format_of_its_url() {
        let set = merge_settings("https://hooks.slack.com/services/T/B/x".into(), None, None, None);
        assert_eq!(set.ok().map(|set| set.format), Some(ReceiverFormat::Slack));
    }
}
