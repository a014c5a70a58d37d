//! What a report says about each board, for display.

use proto::v1::{BoardHealth, Refill, SharedEndpoint};
use raft::NodeId;

/// One member of the cluster, as the reporting node sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct Board {
    pub id: NodeId,
    pub name: String,
    pub role: BoardRole,
    pub state: BoardState,
    /// When the board went down or came up, in milliseconds since 1970; `None` if unknown.
    pub since_ms: Option<u64>,
    /// `None` if the board did not respond.
    pub readings: Option<BoardReadings>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoardRole {
    /// No board leads in a report without a quorum.
    Leader,
    Voter,
    Learner,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoardState {
    Up,
    /// The board did not respond, but has no `board-down` alert yet.
    Unresponsive,
    Down,
}

/// The part of a board's status that names no keys.
#[derive(Clone, Debug, PartialEq)]
pub struct BoardReadings {
    pub version: String,
    pub free_bytes: u64,
    /// The free space above the low mark: how much the board can store before it refuses new data.
    pub available_bytes: u64,
    pub full_in_s: Option<u64>,
    pub refill: Option<Refill>,
    /// `None` if the node's version is too old to report it. The same applies to `shared`.
    pub health: Option<BoardHealth>,
    pub shared: Option<SharedEndpoint>,
}
