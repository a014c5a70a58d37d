//! A disk that has lost data on which others rely is detected at the next start, and an intact disk is never
//! suspected.

use raft::NodeId;

use super::{Property, Verdict};

/// Checks that the sender of a message has an intact disk. `forgot` is whether the disk has lost data.
pub fn check_may_send(id: NodeId, forgot: bool) -> Verdict {
    Property::HonestDisks
        .holds(!forgot, || format!("{id:?} speaks on although its disk has forgotten a part of the log"))
}

/// Checks that a node is suspect if and only if its disk has lost data (`forgot`). `suspect` is the reason
/// for the suspicion, if any.
pub fn suspected(id: NodeId, suspect: Option<&str>, forgot: bool) -> Verdict {
    Property::HonestDisks.holds(suspect.is_some() == forgot, || match suspect {
        Some(why) => format!("{id:?} is suspect although its disk is honest: {why}"),
        None => format!("{id:?} starts although its disk has forgotten a part of the log"),
    })
}
