//! Only nodes that support the active feature level may become members.
//!
//! A released version would exit on the first command that it does not know, and again at every restart. While
//! such nodes are members the level is not raised, so they may admit more nodes of their version.

use std::sync::Arc;

use proto::v1::Reason;
use raft::NodeId;

use replica::levels;

use super::features::{Turn, take_turn};
use crate::{
    Error, Node,
    address_book::Address,
    error::{not_executed, rejected},
    peers::identify,
    requests::member,
};

/// What to do with a board whose node is too old.
pub const UPGRADE: &str =
    concat!("install version ", env!("CARGO_PKG_VERSION"), " of rusty-kv or a newer one on its board");

/// The source of a node's feature level.
#[derive(Clone, Debug)]
pub enum Newcomer {
    /// The node itself has just reported its level.
    Reported(u32),
    /// The node has to be asked. An operator may have named its address.
    Unasked(Option<Address>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LevelCheck {
    Welcome,
    TooOld,
    Unheard,
}

/// Checks that a node may become a member, or a learner a voter. The caller keeps the turn until the change is
/// committed, so that the level is not raised in between. This node must be the leader.
pub async fn let_in(node: &Arc<Node>, id: NodeId, newcomer: Newcomer) -> Result<Turn<'_>, Error> {
    let turn = take_turn(node).await?;
    let is_member = member(node)?.engine.status().membership.contains(id);
    let level = match newcomer {
        Newcomer::Reported(level) => Some(level),
        Newcomer::Unasked(_) if is_member => node.book.level_of(id),
        Newcomer::Unasked(_) if turn.level == levels::BASE => None,
        Newcomer::Unasked(named) => identify(node, id, named).await.map(|identity| identity.level),
    };
    let name = || node.book.name_of(id).unwrap_or_else(|| format!("node {id}"));
    match judge(turn.level, level, is_member) {
        LevelCheck::Welcome => Ok(turn),
        LevelCheck::TooOld => {
            let message = format!("{} is too old for what this cluster writes by now; {UPGRADE}", name());
            Err(rejected(Reason::ProtocolVersion, message))
        }
        LevelCheck::Unheard => {
            let message = "does not answer, and its version may be too old for this cluster; start it";
            Err(not_executed(Reason::UnknownNode, format!("{} {message}", name())))
        }
    }
}

/// `reported`: the level that the node understands, if it is known.
fn judge(active: u32, reported: Option<u32>, is_member: bool) -> LevelCheck {
    match reported {
        Some(level) if level < active => LevelCheck::TooOld,
        // A member that is off has received everything until now, so it understood the level once.
        None if active > 0 && !is_member => LevelCheck::Unheard,
        _ => LevelCheck::Welcome,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_comes_in_who_would_end_on_the_log() {
        for (active, reported, is_member, expected) in [
            (0, Some(0), false, LevelCheck::Welcome),
            (0, None, false, LevelCheck::Welcome),
            (1, Some(0), false, LevelCheck::TooOld),
            (1, None, false, LevelCheck::Unheard),
            (1, Some(1), false, LevelCheck::Welcome),
            (1, Some(2), false, LevelCheck::Welcome),
            (1, Some(0), true, LevelCheck::TooOld),
            (1, None, true, LevelCheck::Welcome),
        ] {
            assert_eq!(judge(active, reported, is_member), expected, "{active} {reported:?} {is_member}");
        }
    }
}
