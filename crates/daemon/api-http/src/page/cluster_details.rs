//! The details in the page's cluster view: roles, versions, disks and mirrors. They come from the monitor's
//! report and this node's own state, so they need no quorum. Only an access key that may read everything gets
//! them.

use alerts::{Board, BoardRole, BoardState, Report};
use node::{Node, peers::http_address_of};
use serde::Serialize;

#[derive(Debug, Serialize)]
pub struct ClusterDetails {
    boards: Vec<BoardDetails>,
    shared_address: Option<String>,
    /// The cluster's shared host name, including `.local`.
    shared_name: Option<String>,
    backup_age_s: Option<u64>,
    mirrors: Vec<MirrorDetails>,
    /// The checks that the monitor could not make, each with its reason.
    unchecked: Vec<String>,
}

#[derive(Debug, Serialize)]
struct MirrorDetails {
    name: String,
    is_running: bool,
    behind_s: u64,
    /// How many files the bucket's rules deleted before the mirror had covered them.
    missed: u64,
}

#[derive(Debug, Serialize)]
struct BoardDetails {
    name: String,
    /// Whether this is the board that sends the response.
    is_here: bool,
    address: Option<String>,
    role: ShownRole,
    state: ShownState,
    /// When the board went down or came up, in milliseconds since 1970.
    since_ms: Option<u64>,
    /// Whether the board holds the cluster's shared address.
    holds_address: bool,
    /// Whether the board announces the cluster's shared name.
    announces_name: bool,
    /// `None` if the board did not respond.
    readings: Option<ShownReadings>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
enum ShownRole {
    Leader,
    Voter,
    Learner,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
enum ShownState {
    Up,
    Down,
    Unresponsive,
}

#[derive(Debug, Serialize)]
struct ShownReadings {
    version: String,
    free_bytes: u64,
    /// The free space above the low mark.
    spare_bytes: u64,
    full_in_s: Option<u64>,
    disk_bytes: Option<u64>,
    uptime_s: Option<u64>,
    sync_p99_us: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    refill: Option<Refill>,
}

/// A board's progress in fetching the files that it lacks.
#[derive(Debug, Serialize)]
struct Refill {
    fetched: u64,
    total: u64,
    left_s: Option<u64>,
}

impl ClusterDetails {
    pub fn of(node: &Node, report: &Report) -> ClusterDetails {
        let shared = node.settings().shared();
        let mirrors = node.alerts().mirrors().into_iter().map(|status| MirrorDetails {
            is_running: status.worker.is_some(),
            behind_s: status.behind_s(store::now()),
            missed: status.mirror.missed,
            name: status.mirror.settings.name,
        });

        ClusterDetails {
            mirrors: mirrors.collect(),
            boards: report.boards.iter().map(|board| BoardDetails::of(node, board)).collect(),
            shared_address: shared.address.map(|address| address.to_string()),
            shared_name: shared.name.as_ref().map(|name| format!("{name}.local")),
            backup_age_s: report.backup_age_s,
            unchecked: report.unchecked.clone(),
        }
    }
}

impl BoardDetails {
    fn of(node: &Node, board: &Board) -> BoardDetails {
        let shared = board.readings.as_ref().and_then(|readings| readings.shared.as_ref());
        BoardDetails {
            name: board.name.clone(),
            is_here: board.id == node.id(),
            address: page_address(node, board),
            role: match board.role {
                BoardRole::Leader => ShownRole::Leader,
                BoardRole::Voter => ShownRole::Voter,
                BoardRole::Learner => ShownRole::Learner,
            },
            state: match board.state {
                BoardState::Up => ShownState::Up,
                BoardState::Unresponsive => ShownState::Unresponsive,
                BoardState::Down => ShownState::Down,
            },
            since_ms: board.since_ms,
            holds_address: shared.is_some_and(|shared| shared.holds_address),
            announces_name: shared.is_some_and(|shared| shared.announces_name),
            readings: board.readings.as_ref().map(|readings| ShownReadings {
                version: readings.version.clone(),
                free_bytes: readings.free_bytes,
                spare_bytes: readings.available_bytes,
                full_in_s: readings.full_in_s,
                disk_bytes: readings.health.map(|health| health.disk_bytes),
                uptime_s: readings.health.map(|health| health.uptime_s),
                sync_p99_us: readings.health.and_then(|health| health.sync_p99_us),
                refill: readings.refill.map(|refill| Refill {
                    fetched: refill.fetched,
                    total: refill.total,
                    left_s: refill.left_s,
                }),
            }),
        }
    }
}

/// Returns the `host:port` at which a board serves the page, or `None` if that is unknown or HTTP is off.
pub fn page_address(node: &Node, board: &Board) -> Option<String> {
    let shared = board.readings.as_ref().and_then(|readings| readings.shared.as_ref());
    http_address_of(node, board.id, shared.and_then(|shared| u16::try_from(shared.http_port).ok()))
}
