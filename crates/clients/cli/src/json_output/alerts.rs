//! The JSON form of the cluster's alerts.

use proto::v1::{self, Severity};
use serde::Serialize;

use super::cluster::node_id;
use crate::terminal::text::timestamp;

#[derive(Serialize)]
pub struct Alerts {
    /// The active alerts, the most severe first.
    pub alerts: Vec<Alert>,
    /// What could not be checked and why, as text for people.
    pub unchecked: Vec<String>,
}

#[derive(Serialize)]
pub struct Alert {
    /// The condition, such as `board-down`. Later versions may add others.
    pub alert: String,
    /// The name of the board, camera, bucket or cluster that the alert is about.
    pub subject: String,
    /// `warning` or `critical`.
    pub severity: &'static str,
    /// What is wrong, as text for people.
    pub message: String,
    /// What to do, as text for people.
    pub advice: String,
    /// When the condition began by the boards' clocks, synchronized or not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
    /// The id of the node that the alert is about, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_id: Option<String>,
}

impl From<&v1::ListAlertsResponse> for Alerts {
    fn from(response: &v1::ListAlertsResponse) -> Alerts {
        Alerts {
            alerts: response.alerts.iter().map(Alert::from).collect(),
            unchecked: response.unchecked.clone(),
        }
    }
}

impl From<&v1::Alert> for Alert {
    fn from(alert: &v1::Alert) -> Alert {
        Alert {
            alert: alert.alert.clone(),
            subject: alert.subject.clone(),
            severity: severity(alert.severity()),
            message: alert.message.clone(),
            advice: alert.advice.clone(),
            since: alert.since.map(|since| timestamp(since.ms)),
            node_id: Some(alert.node_id).filter(|id| *id != 0).map(node_id),
        }
    }
}

pub fn severity(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical => "critical",
        Severity::Warning | Severity::Unspecified => "warning",
    }
}
