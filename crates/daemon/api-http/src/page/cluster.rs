//! Summarizes the cluster for the page: its boards, its free space and its alerts. The data comes from the
//! monitor's report and this node's own status, so it needs no quorum.

use alerts::{Alert, BoardState, Condition, Report};
use node::{Node, clock, space::retention::disk_of};
use raft::NodeId;
use serde::Serialize;
use store::{Access, Principal};

use super::cluster_details::page_address;

/// The part of `/-/state` that every viewer gets about the cluster.
#[derive(Debug, Serialize)]
pub struct ClusterSummary {
    name: String,
    boards: Vec<BoardSummary>,
    #[serde(rename = "room")]
    space: LeastSpace,
    alerts: Vec<ShownAlert>,
}

#[derive(Debug, Serialize)]
struct BoardSummary {
    name: String,
    /// Whether this is the board that sends the response.
    is_here: bool,
    is_up: bool,
    /// How long the board has been down; 0 if it is up, and `None` if that is unknown.
    silent_s: Option<u64>,
    /// The `host:port` at which the board probably serves the page; `None` if unknown, or if `is_here`.
    address: Option<String>,
}

/// The board with the least free space. Each board stores every picture, so this one decides how many fit.
#[derive(Debug, Serialize)]
struct LeastSpace {
    board: String,
    /// The free space above the low mark.
    spare_bytes: u64,
    /// Whether all boards that are up have reported.
    is_certain: bool,
}

#[derive(Debug, Serialize)]
struct ShownAlert {
    alert: &'static str,
    subject: String,
    severity: &'static str,
    /// Whether cameras can store nothing, although the cluster has a quorum.
    stops_uploads: bool,
    message: String,
    advice: String,
    /// When the alert began, in milliseconds since 1970, so that every board shows the same time.
    since_ms: Option<u64>,
}

impl ClusterSummary {
    /// Summarizes `report` for a viewer. Returns `None` if the node belongs to no cluster, or the report has
    /// no boards.
    pub fn of(node: &Node, report: &Report, viewer: &Principal) -> Option<ClusterSummary> {
        if report.boards.is_empty() {
            return None;
        }
        node.member()?;

        let name_of = |id| {
            if id == node.id() {
                node.config().node_name.to_string()
            } else {
                node.book().nodes.name_of(id).unwrap_or_else(|| id.to_string())
            }
        };

        let now_ms = clock::now().ms;
        let summarize = |board: &alerts::Board| BoardSummary {
            name: board.name.clone(),
            is_here: board.id == node.id(),
            is_up: board.state != BoardState::Down,
            silent_s: match board.state {
                BoardState::Down => board.since_ms.map(|ms| now_ms.saturating_sub(ms) / 1_000),
                _ => Some(0),
            },
            address: if board.id == node.id() { None } else { page_address(node, board) },
        };
        let boards: Vec<BoardSummary> = report.boards.iter().map(summarize).collect();

        // Find the fullest board. If none has reported, use this node's own disk.
        let spaces = report.boards.iter().filter_map(|board| {
            board.readings.as_ref().map(|readings| (readings.available_bytes, readings.free_bytes, board.id))
        });
        let own_space = || (disk_of(node).spare_bytes.or_zero(), 0, node.id());
        let (spare_bytes, _, fullest) = spaces.min().unwrap_or_else(own_space);
        let is_certain = report.boards.iter().all(|board| board.state != BoardState::Unresponsive);

        Some(ClusterSummary {
            name: node.config().cluster_name.to_string(),
            boards,
            space: LeastSpace { board: name_of(fullest), spare_bytes, is_certain },
            alerts: alerts_for(viewer, report, fullest),
        })
    }
}

/// Returns the alerts that `viewer` may see.
///
/// An access key that may read everything gets them all. Any other learns only why the page or its cameras do
/// not work: no node ids, commands, rules or hardware. It is told of a full disk only on `fullest`, the one
/// board whose free space it sees.
fn alerts_for(viewer: &Principal, report: &Report, fullest: NodeId) -> Vec<ShownAlert> {
    let redact = |alert: Alert| {
        // The subject has the node id if two boards have the same name.
        let board = report.boards.iter().find(|board| Some(board.id) == alert.node);
        let subject = board.map_or(alert.subject, |board| board.name.clone());

        let (message, advice) = match alert.condition {
            Condition::NoQuorum => (alert.message, "Switch on the other boards, and check their network."),
            Condition::BoardDown => (alert.message, "Check its power and its network."),
            Condition::DiskFull if alert.node == Some(fullest) => {
                (alert.message, "Delete something that you do not need.")
            }
            Condition::UploadsFailing => ("uploads keep failing".into(), "Notify the owner of the cluster."),
            Condition::StatesDiffer | Condition::AddressUnheld => {
                (alert.message, "Notify the owner of the cluster.")
            }
            Condition::CameraSilent => {
                (format!("the camera {subject} is silent"), "Check its power and its network.")
            }
            Condition::CameraClockWrong => (alert.message, "Set its date and time."),
            Condition::CameraRefused => (
                format!("the uploads of the camera {subject} are refused"),
                "Notify the owner of the cluster.",
            ),
            _ => return None,
        };
        Some(Alert { subject, message, advice: advice.into(), ..alert })
    };

    let show = |alert: Alert| ShownAlert {
        alert: alert.name(),
        severity: alert.severity().name(),
        stops_uploads: alert.condition.stops_uploads(),
        subject: alert.subject,
        message: alert.message,
        advice: alert.advice,
        since_ms: alert.since_ms,
    };

    let alerts = report.visible_to(viewer).alerts.into_iter();
    if viewer.may(Access::Read, b"") {
        alerts.map(show).collect()
    } else {
        alerts.filter_map(redact).map(show).collect()
    }
}

#[cfg(test)]
mod tests {
    use store::{AccessRole, fixture::access_key};

    use super::*;

    const ADVICE: &str = "`rusty-kv member replace 0000000000000001 NEW`";

    /// Returns the alerts that an access key sees if every condition fires on node 1.
    fn shown(role: AccessRole, prefix: &str, fullest: u64) -> Vec<ShownAlert> {
        let mut report = Report::default();
        report.alerts.extend(Condition::ALL.map(|condition| Alert {
            condition,
            subject: "front".into(),
            node: Some(NodeId(1)),
            message: String::new(),
            advice: ADVICE.into(),
            since_ms: None,
        }));
        alerts_for(&Principal::Key(access_key(role, prefix)), &report, NodeId(fullest))
    }

    #[test]
    fn key_for_one_folder_sees_only_what_concerns_it() {
        let seen = |prefix, fullest| -> Vec<&str> {
            shown(AccessRole::Read, prefix, fullest).iter().map(|shown| shown.alert).collect()
        };
        assert_eq!(seen("", 2), Condition::ALL.map(Condition::name));
        assert_eq!(
            seen("cams/yard/", 1)[..4],
            ["no-quorum", "uploads-failing", "address-unheld", "states-differ"]
        );
        assert_eq!(seen("cams/yard/", 1)[4..], ["disk-full", "board-down"]);
        assert_eq!(seen("cams/yard/", 2)[4..], ["board-down"]);
        assert_eq!(seen("cams/front/", 1)[6..], ["camera-refused", "camera-silent", "camera-clock-wrong"]);
    }

    /// docs/http.md#stable-fields declares these fields stable.
    #[test]
    fn stable_fields_keep_their_names_and_types() {
        let cluster = ClusterSummary {
            name: "home".into(),
            boards: vec![BoardSummary {
                name: "pi1".into(),
                is_here: true,
                is_up: true,
                silent_s: Some(0),
                address: None,
            }],
            space: LeastSpace { board: "pi1".into(), spare_bytes: 7, is_certain: true },
            alerts: shown(AccessRole::Read, "", 1),
        };

        let state = serde_json::to_value(&cluster).unwrap();
        assert_eq!(state["boards"][0]["name"], "pi1");
        assert_eq!(state["boards"][0]["is_up"], true);
        assert_eq!(state["room"]["spare_bytes"], 7);

        let alerts = state["alerts"].as_array().unwrap();
        for (name, severity) in [("no-quorum", "critical"), ("board-down", "warning")] {
            let alert = alerts.iter().find(|alert| alert["alert"] == name).unwrap();
            assert_eq!(alert["severity"], severity);
            assert_eq!(alert["subject"], "front");
            assert!(alert["message"].is_string());
        }
    }

    #[test]
    fn only_the_owner_gets_commands() {
        assert!(shown(AccessRole::Read, "", 1).iter().all(|shown| shown.advice == ADVICE));
        for (role, prefix) in [(AccessRole::Write, "cams/"), (AccessRole::Add, "")] {
            let shown = shown(role, prefix, 1);
            assert!(!shown.is_empty() && !format!("{shown:?}").contains("rusty-kv"), "{shown:?}");
        }
    }
}
