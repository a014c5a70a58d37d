//! Only nodes that support the active feature level may become members.
//!
//! A released version would exit on the first command that it does not know, and again at every restart. While
//! such nodes are members the level is not raised, so they may admit more nodes of their version.

use std::sync::Arc;

use proto::v1::Reason;
use raft::NodeId;

use super::features::{LevelGuard, lock_level};
use crate::{
    Error, Node,
    engine::requests::member,
    error::{not_executed, rejected},
    peers::{address_book::Address, identify},
};

/// Advice for the operator of a board whose node is too old.
pub const UPGRADE: &str =
    concat!("install version ", env!("CARGO_PKG_VERSION"), " of rusty-kv or a newer one on its board");

/// The source of a node's feature level.
#[derive(Clone, Debug)]
pub enum LevelSource {
    /// The node itself has just reported its level.
    Reported(u32),
    /// The node has to be asked, first at the address that an operator gave, if any.
    ToProbe(Option<Address>),
}

/// Whether a node supports the active feature level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LevelCheck {
    Supported,
    TooOld,
    Unknown,
}

/// Checks that a node may become a member, or a learner a voter. The caller keeps the guard until the change
/// is committed, so that the level is not raised in between. This node must be the leader.
pub async fn check_newcomer(
    node: &Arc<Node>,
    id: NodeId,
    source: LevelSource,
) -> Result<LevelGuard<'_>, Error> {
    let level_guard = lock_level(node).await?;

    let is_member = member(node)?.engine.status().membership.contains(id);
    let level = match source {
        LevelSource::Reported(level) => Some(level),
        LevelSource::ToProbe(_) if is_member => node.book.level_of(id),
        LevelSource::ToProbe(address) => identify(node, id, address).await.map(|identity| identity.level),
    };

    let name = || node.book.nodes.name_of(id).unwrap_or_else(|| format!("node {id}"));
    match check_level(level_guard.level, level, is_member) {
        LevelCheck::Supported => Ok(level_guard),
        LevelCheck::TooOld => {
            let message = format!("{} is too old for what this cluster writes by now; {UPGRADE}", name());
            Err(rejected(Reason::ProtocolVersion, message))
        }
        LevelCheck::Unknown => {
            let message = "does not answer, and its version may be too old for this cluster; start it";
            Err(not_executed(Reason::UnknownNode, format!("{} {message}", name())))
        }
    }
}

/// Compares the level that a node has reported with the active one. `reported` is `None` if it is unknown.
fn check_level(active: u32, reported: Option<u32>, is_member: bool) -> LevelCheck {
    match reported {
        Some(level) if level < active => LevelCheck::TooOld,
        // A member that is off has received everything until now, so it understood the level once.
        None if !is_member => LevelCheck::Unknown,
        _ => LevelCheck::Supported,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_comes_in_who_would_end_on_the_log() {
        for (active, reported, is_member, expected) in [
            (0, Some(0), false, LevelCheck::Supported),
            (1, Some(0), false, LevelCheck::TooOld),
            (1, None, false, LevelCheck::Unknown),
            (1, Some(1), false, LevelCheck::Supported),
            (1, Some(2), false, LevelCheck::Supported),
            (1, Some(0), true, LevelCheck::TooOld),
            (1, None, true, LevelCheck::Supported),
        ] {
            assert_eq!(
                check_level(active, reported, is_member),
                expected,
                "{active} {reported:?} {is_member}"
            );
        }
    }
}
