//! Who has asked for a command, and when. A trash records that for what the command deletes or replaces.

use serde::{Deserialize, Serialize};

use crate::WallTime;

/// The default stands in for a command without an origin, so it has no privileges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub actor: Actor,
    pub is_admin: bool,
    pub at: WallTime,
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
