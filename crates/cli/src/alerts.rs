//! Fetches the cluster's list of alerts, and formats it. The nodes judge the conditions; no command does.

use std::time::Duration;

use client::{Client, Error, Kind, Survey, local_alerts};
use proto::v1::{Alert, ListAlertsResponse};

use crate::{
    json_output,
    local_node::socket,
    settings::Settings,
    terminal::text::{clean, timestamp},
};

/// The only alert that means that the cluster does not serve.
pub const NO_QUORUM: &str = "no-quorum";
pub const TOO_OLD: &str = "the nodes that answer run a version without alerts";
pub const UPGRADE: &str = "on each board, one at a time: sudo apt update && sudo apt install rusty-kv";
/// Enough for a second node if the first one hangs.
const LIST_MS: u64 = 8_000;

/// `Ok(None)` if the nodes are too old to have alerts.
pub type Listed = Result<Option<ListAlertsResponse>, Error>;

/// Asks the nodes that answered the survey, or without a client the node of this board.
pub async fn fetch(client: Option<&Client>, survey: &Survey, settings: &Settings) -> Listed {
    let time = settings.timeout.unwrap_or(Duration::MAX).min(Duration::from_millis(LIST_MS));
    match (client, socket::present()) {
        (Some(client), _) => client.list_alerts(survey, time).await,
        (None, Some(socket)) => local_alerts(&socket, time).await,
        (None, None) => Err(Error::new(Kind::NotExecuted, "this board's node stopped", socket::START)),
    }
}

/// For commands that show the alerts beside something else, and must not fail for lack of them. `None` if there
/// is no cluster yet, or if its nodes are too old.
pub async fn beside(
    client: Option<&Client>,
    survey: &Survey,
    settings: &Settings,
) -> Option<ListAlertsResponse> {
    survey.answers.iter().find(|(_, status)| !status.cluster_id.is_empty())?;
    fetch(client, survey, settings).await.unwrap_or_else(|error| {
        let unchecked = vec![format!("all alerts: {}", error.message)];
        Some(ListAlertsResponse { alerts: Vec::new(), unchecked })
    })
}

/// What is wrong, and since when.
pub fn headline(alert: &Alert) -> String {
    let since = alert.since.map(|since| format!(" (since {})", timestamp(since.ms))).unwrap_or_default();
    format!("{}{since}", alert.message)
}

/// Each alert with its advice below it, and then what could not be checked.
pub fn report(listed: &ListAlertsResponse) -> String {
    let mut text = String::new();
    for alert in &listed.alerts {
        let severity = json_output::severity(alert.severity());
        text += &format!("{severity} [{}]: {}\n", clean(&alert.alert), clean(&headline(alert)));
        if !alert.advice.is_empty() {
            text += &format!("  {}\n", clean(&alert.advice));
        }
    }
    for why in &listed.unchecked {
        text += &format!("not checked: {}\n", clean(why));
    }
    text
}
