//! The state of the cluster for the page: its boards, its free space and its alerts. All judgements come from the
//! monitor's report, which needs no quorum.

use alerts::{Alert, Condition, Report};
use node::{Node, clock, peers::http_address_of, retention::disk_of};
use serde::Serialize;
use store::{AccessKey, Principal};

#[derive(Debug, Serialize)]
pub struct Cluster {
    name: String,
    boards: Vec<Board>,
    #[serde(rename = "room")]
    space: LeastSpace,
    alerts: Vec<ShownAlert>,
    // The rest is for a page that was loaded before an upgrade, and is still open.
    unchanged_s: u64,
    is_short: bool,
    is_full: bool,
    is_led: bool,
    alarm: String,
}

#[derive(Debug, Serialize)]
struct Board {
    name: String,
    /// It is the one that answers.
    is_here: bool,
    is_up: bool,
    /// For how long it is down; `None` if it is up, or if that is unknown.
    silent_s: Option<u64>,
    /// Where it is taken to show this page, `host:port`.
    address: Option<String>,
}

/// A picture is stored on each board, so the one with the least free space decides how many more fit.
#[derive(Debug, Serialize)]
struct LeastSpace {
    board: String,
    spare_bytes: u64,
    /// All boards that are up have reported.
    is_certain: bool,
}

#[derive(Debug, Serialize)]
struct ShownAlert {
    alert: &'static str,
    subject: String,
    severity: &'static str,
    message: String,
    advice: String,
    /// In milliseconds since 1970, so that every board shows the same time.
    since_ms: Option<u64>,
}

impl Cluster {
    /// `None` if the node belongs to no cluster. `uptime_s`: of the page.
    pub fn of(node: &Node, report: &Report, viewer: &AccessKey, uptime_s: u64) -> Option<Cluster> {
        let status = node.member()?.engine.status();
        let name_of = |id| match id == node.id() {
            true => node.config().node_name.to_string(),
            false => node.book().name_of(id).unwrap_or_else(|| id.to_string()),
        };
        let outage = |id| {
            report
                .alerts
                .iter()
                .find(|alert| alert.condition == Condition::BoardDown && alert.node == Some(id))
        };
        let now_ms = clock::now().ms;
        let board = |id| Board {
            name: name_of(id),
            is_here: id == node.id(),
            is_up: outage(id).is_none(),
            silent_s: outage(id).and_then(|alert| alert.since_ms).map(|ms| now_ms.saturating_sub(ms) / 1_000),
            address: http_address_of(node, id),
        };
        let mut boards: Vec<Board> = status.membership.members().map(board).collect();
        boards.sort_by(|a, b| a.name.cmp(&b.name));
        let spare = report.spare_bytes.iter().map(|(id, bytes)| (*bytes, *id));
        let own = || (disk_of(node).spare_bytes, node.id());
        let (spare_bytes, fullest) = spare.min().unwrap_or_else(own);
        let spare_bytes = u64::try_from(spare_bytes).unwrap_or(0);
        let is_certain = status
            .membership
            .members()
            .all(|id| outage(id).is_some() || report.spare_bytes.contains_key(&id));
        Some(Cluster {
            name: node.config().cluster_name.to_string(),
            unchanged_s: boards.iter().filter_map(|board| board.silent_s).min().unwrap_or(uptime_s),
            boards,
            space: LeastSpace { board: name_of(fullest), spare_bytes, is_certain },
            alerts: shown_to(viewer, report),
            is_short: spare_bytes == 0,
            is_full: status.refusing,
            is_led: status.leader.is_some(),
            alarm: node.alarm(),
        })
    }
}

/// A key for one folder gets the alerts about its own files, and those that explain why the page
/// or the cameras do not work. Hardware and backups are for the owner.
fn shown_to(viewer: &AccessKey, report: &Report) -> Vec<ShownAlert> {
    use Condition::{BoardDown, CameraSilent, DiskFull, NoQuorum, RetentionShort, StatesDiffer};
    let is_shown = |alert: &Alert| {
        viewer.prefix.is_empty()
            || matches!(
                alert.condition,
                NoQuorum | BoardDown | DiskFull | StatesDiffer | CameraSilent | RetentionShort
            )
    };
    let show = |alert: Alert| ShownAlert {
        alert: alert.name(),
        severity: alert.severity().name(),
        subject: alert.subject,
        message: alert.message,
        advice: alert.advice,
        since_ms: alert.since_ms,
    };
    report.visible_to(&Principal::Key(viewer.clone())).alerts.into_iter().filter(is_shown).map(show).collect()
}

#[cfg(test)]
mod tests {
    use store::{AccessRole, fixture::access_key};

    use super::*;

    #[test]
    fn key_for_one_folder_sees_only_what_concerns_it() {
        let mut report = Report::default();
        report.alerts.extend(Condition::ALL.map(|condition| Alert {
            condition,
            subject: "front".into(),
            node: None,
            message: String::new(),
            advice: String::new(),
            since_ms: None,
        }));
        let seen = |prefix| -> Vec<&str> {
            shown_to(&access_key(AccessRole::Read, prefix), &report).iter().map(|shown| shown.alert).collect()
        };
        assert_eq!(seen(""), Condition::ALL.map(Condition::name));
        assert_eq!(seen("cams/yard/"), ["no-quorum", "states-differ", "disk-full", "board-down"]);
        assert_eq!(seen("cams/front/")[4..], ["camera-silent"]);
    }
}
