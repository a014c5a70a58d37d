//! Alerts, who may see them, and their forms in the API, the metrics and the state.

use std::collections::{BTreeMap, BTreeSet};

use node::monitoring::alerts::AlertSummary;
use proto::v1 as wire;
use raft::NodeId;
use replica::state::{CAMERA_BUCKET, Incident};
use rules::health::{Condition, Scope, Severity};
use store::{Access, Principal};

use crate::{advice::advice, board::Board};

/// A condition that holds. Condition and subject identify it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    pub condition: Condition,
    /// The name of a board, a camera, a bucket, a mirror, a backup or the cluster.
    pub subject: String,
    /// The board's id, if the subject is a board.
    pub node: Option<NodeId>,
    pub message: String,
    pub advice: String,
    /// When the alert began, in milliseconds since 1970; `None` if no board has a usable clock.
    pub since_ms: Option<u64>,
}

/// The result of evaluating all conditions on one node.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The alerts, the most severe first.
    pub alerts: Vec<Alert>,
    /// What could not be checked, and why, for display.
    pub unchecked: Vec<String>,
    /// Whether this node is a member, and does not report `no-quorum`.
    pub has_quorum: bool,
    /// All members, sorted by name.
    pub boards: Vec<Board>,
    /// The time since the last complete backup, as far as this node knows.
    pub backup_age_s: Option<u64>,
    /// The boards whose disks hang.
    pub(crate) hung: BTreeSet<NodeId>,
    /// The time since the cluster's last outage or start. `None` if a board that responds has sent
    /// `no-quorum` for that outage, or knows no leader.
    pub(crate) unreported_outage_ms: Option<u64>,
    /// The conditions whose facts are missing, each for one subject, or with `None` for all subjects.
    pub(crate) unknown: BTreeSet<(Condition, Option<String>)>,
}

impl Alert {
    pub fn name(&self) -> &'static str {
        self.condition.name()
    }

    pub fn severity(&self) -> Severity {
        self.condition.severity()
    }

    /// Returns the alert for an incident, with the standard advice. Returns `None` if the incident has ended,
    /// or if only a later version knows its condition.
    pub(crate) fn from_incident(incident: &Incident) -> Option<Alert> {
        if !incident.is_open() {
            return None;
        }
        let condition = Condition::from_name(&incident.alert)?;

        Some(Alert {
            condition,
            subject: incident.subject.clone(),
            node: incident.node(),
            message: incident.message.clone(),
            advice: advice(condition, incident.node()),
            since_ms: incident.since_ms,
        })
    }

    /// Returns the open incident that records this alert.
    pub(crate) fn incident(&self) -> Incident {
        Incident {
            alert: self.name().into(),
            subject: self.subject.clone(),
            node: self.node.map(|id| id.0),
            message: self.message.clone(),
            since_ms: self.since_ms,
            ended_ms: None,
        }
    }

    /// Whether both alerts have the same condition and subject.
    pub(crate) fn is_same(&self, other: &Alert) -> bool {
        self.condition == other.condition && self.subject == other.subject
    }
}

impl Report {
    /// Returns the report of a node that cannot evaluate anything: every condition is unknown.
    pub(crate) fn unable(why: &str) -> Report {
        let unknown = Condition::ALL.into_iter().map(|condition| (condition, None)).collect();
        Report { unchecked: vec![format!("all conditions: {why}")], unknown, ..Report::default() }
    }

    /// Whether the facts are missing, so that the absence of this alert does not mean that it has ended.
    pub fn is_unknown(&self, condition: Condition, subject: &str) -> bool {
        [None, Some(subject.to_owned())]
            .into_iter()
            .any(|subject| self.unknown.contains(&(condition, subject)))
    }

    /// Returns a copy without the alerts about keys that the principal may not read.
    pub fn visible_to(&self, principal: &Principal) -> Report {
        let is_visible = |alert: &&Alert| {
            let prefix = match alert.condition.spec().scope {
                Scope::Camera => format!("{CAMERA_BUCKET}/{}/", alert.subject),
                Scope::Bucket => format!("{}/", alert.subject),
                Scope::AllKeys => String::new(),
                Scope::Cluster | Scope::Board => return true,
            };
            principal.may(Access::Read, prefix.as_bytes())
        };
        let mut alerts: Vec<Alert> = self.alerts.iter().filter(is_visible).cloned().collect();

        if !principal.may(Access::Read, b"") {
            // The remedies in this alert's message name buckets.
            for alert in alerts.iter_mut().filter(|alert| alert.condition == Condition::DiskCrowded) {
                alert.message =
                    format!("the disk of {} is too small or too full for all files", alert.subject);
            }
        }
        Report { alerts, ..self.clone() }
    }

    /// Returns the part of the report that the node's status and metrics show.
    pub(crate) fn summary(&self) -> AlertSummary {
        let is_down = |alert: &&Alert| alert.condition == Condition::BoardDown;
        let mut gauges = BTreeMap::new();
        // To a board that is cut off, all others seem down.
        for alert in self.alerts.iter().filter(|alert| self.has_quorum || !is_down(alert)) {
            // Metrics need no login, and a camera's name is part of its keys.
            let subject = if alert.condition.spec().scope == Scope::Camera { "" } else { &alert.subject };
            let labels = [alert.name(), subject, alert.severity().name()].map(String::from);
            *gauges.entry(labels).or_insert(0) += 1;
        }

        let down = self.alerts.iter().filter(is_down);
        AlertSummary {
            down_since_ms: down.filter_map(|alert| alert.node.zip(alert.since_ms)).collect(),
            gauges: gauges.into_iter().collect(),
        }
    }
}

impl From<&Alert> for wire::Alert {
    fn from(alert: &Alert) -> wire::Alert {
        let severity = match alert.severity() {
            Severity::Warning => wire::Severity::Warning,
            Severity::Critical => wire::Severity::Critical,
        };
        wire::Alert {
            alert: alert.name().into(),
            subject: alert.subject.clone(),
            severity: severity.into(),
            message: alert.message.clone(),
            advice: alert.advice.clone(),
            // Times that are known to be wrong are absent.
            since: alert.since_ms.map(|ms| wire::WallTime { ms, certain: true }),
            node_id: alert.node.map_or(0, |id| id.0),
        }
    }
}

#[cfg(test)]
impl Alert {
    pub(crate) fn sample(condition: Condition, subject: &str, node: Option<u64>, since_ms: u64) -> Alert {
        let message = "as recorded".into();
        let node = node.map(NodeId);
        let advice = advice(condition, node);
        Alert { condition, subject: subject.into(), node, message, advice, since_ms: Some(since_ms) }
    }
}

#[cfg(test)]
mod tests {
    use store::{AccessRole, fixture::access_key};

    use super::*;

    fn report() -> Report {
        let alerts = vec![
            Alert::sample(Condition::DataLost, "home", None, 1),
            Alert::sample(Condition::BoardDown, "pi2", Some(2), 7),
            Alert::sample(Condition::CameraSilent, "front", None, 1),
            Alert::sample(Condition::CameraSilent, "front2", None, 1),
            Alert::sample(Condition::RetentionShort, "cams", None, 1),
        ];
        Report { alerts, has_quorum: true, ..Report::default() }
    }

    #[test]
    fn prefix_hides_other_cameras_and_buckets() {
        let subjects = |prefix| -> Vec<String> {
            let reader = Principal::Key(access_key(AccessRole::Read, prefix));
            report().visible_to(&reader).alerts.into_iter().map(|alert| alert.subject).collect()
        };
        assert_eq!(subjects(""), ["home", "pi2", "front", "front2", "cams"]);
        assert_eq!(subjects("cams/"), ["pi2", "front", "front2", "cams"]);
        assert_eq!(subjects("cams/front/"), ["pi2", "front"]);
        assert_eq!(subjects("docs/"), ["pi2"]);
    }

    #[test]
    fn refused_cameras_and_purged_trashes_are_private_too() {
        let alerts = [Condition::CameraRefused, Condition::TrashPurged]
            .map(|condition| Alert::sample(condition, "secret", None, 1));
        let report = Report { alerts: alerts.into(), ..report() };
        assert_eq!(report.visible_to(&Principal::Key(access_key(AccessRole::Read, "docs/"))).alerts, []);
        assert_eq!(report.summary().gauges[0].0, ["camera-refused", "", "warning"]);
    }

    #[test]
    fn the_ways_out_for_a_disk_are_private() {
        let message = "bucket set secret".into();
        let alerts = vec![Alert { message, ..Alert::sample(Condition::DiskCrowded, "pi2", Some(2), 1) }];
        let report = Report { alerts, ..report() };
        for (prefix, is_shown) in [("", true), ("docs/", false)] {
            let visible = report.visible_to(&Principal::Key(access_key(AccessRole::Read, prefix)));
            assert_eq!(visible.alerts[0].message.contains("secret"), is_shown);
        }
    }

    #[test]
    fn metrics_count_cameras_without_naming_them() {
        let AlertSummary { down_since_ms, gauges } = report().summary();
        assert_eq!(down_since_ms, [(NodeId(2), 7)]);
        assert_eq!(gauges[0], (["board-down", "pi2", "warning"].map(String::from), 1));
        assert_eq!(gauges[1], (["camera-silent", "", "warning"].map(String::from), 2));
        let cut_off = Report { has_quorum: false, ..report() }.summary();
        assert_eq!(cut_off.gauges, gauges[1..]);
    }
}
