//! Fetches and formats the cluster's alerts. Only the nodes evaluate the conditions, never a command.

use std::time::Duration;

use client::{Client, Error, Kind, Survey, local_alerts, view::Verdict};
use proto::v1::{Alert, ListAlertsResponse};
use rules::health::{Condition, Effect};

use crate::{
    input::settings::Settings,
    json_output,
    local_node::socket,
    terminal::text::{clean, timestamp},
};

/// The time limit for listing the alerts. It leaves time to ask a second node if the first one hangs.
const LIST_TIMEOUT: Duration = Duration::from_secs(8);

pub type AlertListResult = Result<ListAlertsResponse, Error>;

/// Fetches the alerts from the nodes that answered the survey. Without a client, asks this board's node.
pub async fn fetch(client: Option<&Client>, survey: &Survey, settings: &Settings) -> AlertListResult {
    let timeout = settings.timeout.unwrap_or(Duration::MAX).min(LIST_TIMEOUT);
    let listed = match (client, socket::present()) {
        (Some(client), _) => client.list_alerts(survey, timeout).await,
        (None, Some(socket)) => local_alerts(&socket, timeout).await,
        (None, None) => Err(Error::new(Kind::NotExecuted, "this board's node stopped", socket::START)),
    };
    listed.map(Option::unwrap_or_default)
}

/// Fetches the alerts for a command that must not fail for lack of them: an error becomes an entry in
/// `unchecked`. Returns `None` if no member answered the survey.
pub async fn fetch_best_effort(
    client: Option<&Client>,
    survey: &Survey,
    settings: &Settings,
) -> Option<ListAlertsResponse> {
    survey.answers.iter().find(|(_, status)| !status.cluster_id.is_empty())?;
    Some(fetch(client, survey, settings).await.unwrap_or_else(|error| ListAlertsResponse {
        alerts: Vec::new(),
        unchecked: vec![format!("all alerts: {}", error.message)],
    }))
}

/// Returns whether the alert has this effect; false for an alert that this version does not know.
pub fn has_effect(alert: &Alert, effect: Effect) -> bool {
    Condition::from_name(&alert.alert).is_some_and(|condition| condition.spec().effect == effect)
}

/// Adds the alerts that stop uploads to the verdict on the boards. They make a healthy cluster degraded.
pub fn with_outcomes(verdict: Verdict, alerts: &[Alert]) -> Verdict {
    let stopping = alerts.iter().filter(|alert| has_effect(alert, Effect::StopsUploads));
    let reasons: Vec<String> = stopping.map(|alert| alert.message.clone()).collect();
    match verdict {
        Verdict::Healthy { can_lose } if !reasons.is_empty() => Verdict::Degraded { can_lose, why: reasons },
        Verdict::Degraded { can_lose, why } => Verdict::Degraded { can_lose, why: [reasons, why].concat() },
        other => other,
    }
}

/// Returns the alert's message, followed by the time at which it began if that is known.
pub fn headline(alert: &Alert) -> String {
    let since = alert.since.map(|since| format!(" (since {})", timestamp(since.ms))).unwrap_or_default();
    format!("{}{since}", alert.message)
}

/// Formats each alert with its advice below it, and then the checks that could not be made.
pub fn report(response: &ListAlertsResponse) -> String {
    let mut text = String::new();
    for alert in &response.alerts {
        let severity = json_output::severity(alert.severity());
        text += &format!("{severity} [{}]: {}\n", clean(&alert.alert), clean(&headline(alert)));
        if !alert.advice.is_empty() {
            text += &format!("  {}\n", clean(&alert.advice));
        }
    }

    for why in &response.unchecked {
        text += &format!("not checked: {}\n", clean(why));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_whose_uploads_fail_is_not_healthy() {
        let verdict = |name: &str| {
            let alert = Alert { alert: name.into(), message: "why".into(), ..Alert::default() };
            with_outcomes(Verdict::Healthy { can_lose: 1 }, &[alert])
        };
        for name in ["backup-old", "cannot-take-over", "camera-refused", "of-a-later-version"] {
            assert_eq!(verdict(name), Verdict::Healthy { can_lose: 1 });
        }
        for name in ["uploads-failing", "address-unheld"] {
            assert_eq!(verdict(name), Verdict::Degraded { can_lose: 1, why: vec!["why".into()] });
        }
    }
}
