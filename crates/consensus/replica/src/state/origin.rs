//! The origin of a command, which the receiving node adds: who sent the command and when, for the trash to
//! record, and which of its values are pictures or videos.

use serde::{Deserialize, Serialize};

use super::Media;
use crate::WallTime;

/// The context in which a node received a command. The default stands in for a command without an origin, so
/// it has no privileges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub actor: Actor,
    pub is_admin: bool,
    pub at: WallTime,
    /// The pictures and videos that the command stores. The number is the write's position in a transaction,
    /// from 1, or 0 outside a transaction. If this is `None`, apply classifies the values by the rules of
    /// feature level 6.
    pub media: Option<Vec<(u16, Media)>>,
}

/// Who or what caused a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Actor {
    /// An unidentified caller, such as any client of an open cluster.
    #[default]
    Unknown,
    /// Root on a board.
    Board,
    Login(u64),
    /// An access key. Its name is included, because a revoked key has no record to look it up in.
    AccessKey {
        id: String,
        name: String,
    },
    /// The rules of a bucket.
    Rule,
    /// The restore of a backup.
    Backup,
}
