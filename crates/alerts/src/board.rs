//! What a report says about each board, for display.

use proto::v1::{BoardHealth, Refill, SharedEndpoint};
use raft::NodeId;

#[derive(Clone, Debug, PartialEq)]
pub struct Board {
    pub id: NodeId,
    pub name: String,
    pub role: BoardRole,
    pub state: BoardState,
    /// When it went down or came up, in milliseconds since 1970.
    pub since_ms: Option<u64>,
    /// `None` if it did not respond.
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
    /// It did not respond, but has no alert yet.
    Unresponsive,
    Down,
}

/// The part of a board's status that names no keys.
#[derive(Clone, Debug, PartialEq)]
pub struct BoardReadings {
    pub version: String,
    pub free_bytes: u64,
    pub available_bytes: u64,
    pub full_in_s: Option<u64>,
    pub refill: Option<Refill>,
    /// Older nodes report neither of these.
    pub health: Option<BoardHealth>,
    pub shared: Option<SharedEndpoint>,
}
