//! What the node that has received a command adds to it: who has asked and when, which a trash records, and which of
//! its values are pictures or videos.

use serde::{Deserialize, Serialize};

use super::Media;
use crate::WallTime;

/// The default stands in for a command without an origin, so it has no privileges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub actor: Actor,
    pub is_admin: bool,
    pub at: WallTime,
    /// Each with its ordinal in a transaction, or else with 0. With `None`, the rules of feature level 6 decide.
    pub media: Option<Vec<(u16, Media)>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Actor {
    /// Such as any client of an open cluster.
    #[default]
    Unknown,
    /// Root on a board.
    Board,
    Login(u64),
    /// With its name, because a revoked key has no record.
    AccessKey {
        id: String,
        name: String,
    },
    /// The rules of a bucket.
    Rule,
    /// The restore of a backup.
    Backup,
}
