//! Feature levels: new commands and record formats are used only once every member understands them.
//!
//! Released versions exit on a command that they do not know. So each node reports its highest level with its
//! identity, and the leader raises the active level with a log entry once all members support it.
//!
//! Invariants:
//! - the level never decreases, and nodes of a lower level are no longer admitted (`newcomers`);
//! - every node that receives the leader's log counts, including those joining or leaving. Each must have
//!   reported its level on its current stream. So the level waits for members that are off: their boards may
//!   come back with any version;
//! - raising the level and admitting nodes are mutually exclusive: each needs the `LevelGuard`. The guard is
//!   granted once the leader's whole log is applied here, because an earlier change may still take effect
//!   after its caller has stopped waiting.

use std::{sync::Arc, time::Duration};

use proto::v1::{Outcome, Reason};
use raft::{NodeId, Term};
use replica::{Command, Condition, Key, LEVEL, Operation, state};
use tokio::{
    sync::MutexGuard,
    time::{sleep, timeout},
};

use crate::{
    Error, Member, Node,
    engine::EngineStatus,
    error::{not_executed, unreadable},
    requests::{blocking, member, read_barrier, write},
};

/// Poll interval until this node's own level is active.
const PERIOD: Duration = Duration::from_secs(1);
/// How long to wait for another holder to release the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns whether `level` is active. A node that has just started learns the level from its log, so the call
/// may have to wait until the node has caught up.
pub async fn is_active(node: &Arc<Node>, level: u32) -> Result<bool, Error> {
    if node.features.level() >= level {
        return Ok(true);
    }

    read_barrier(node).await?;
    let own_node = node.clone();
    let state = node.state.get();
    Ok(blocking(move || own_node.features.reload(&*state)).await? >= level)
}

/// The exclusive right, on this node, to raise the level or to admit a node.
#[derive(Debug)]
pub struct LevelGuard<'a> {
    _guard: MutexGuard<'a, ()>,
    /// The active level.
    pub level: u32,
    /// The term in which `level` is certain; `None` if the level cannot rise while this node is a member.
    term: Option<Term>,
}

impl LevelGuard<'_> {
    /// Returns whether `level` is still certain. After a change of term, another leader may have raised it.
    pub fn is_valid(&self, status: &EngineStatus) -> bool {
        self.term.is_none_or(|term| term == status.term)
    }
}

/// Waits for the lock on the level. This node must be the leader.
pub async fn lock_level(node: &Arc<Node>) -> Result<LevelGuard<'_>, Error> {
    let locked = timeout(LOCK_TIMEOUT, node.features.level_lock.lock()).await;
    let _guard = locked.map_err(|_| not_executed(Reason::Busy, "another node is being added; try again"))?;
    let level = node.features.level();
    if level >= LEVEL {
        return Ok(LevelGuard { _guard, level, term: None });
    }

    let engine = &member(node)?.engine;
    let term = engine.status().term;
    // Once this is applied, so is everything before it in the log.
    write(node, no_op(), None).await.map_err(to_not_executed)?;
    let level = state::level(&*node.state.get()).map_err(|error| unreadable(&error))?;

    let level_guard = LevelGuard { _guard, level, term: Some(term) };
    if level_guard.is_valid(&engine.status()) { Ok(level_guard) } else { Err(leader_changed()) }
}

/// The error for an operation that was not executed because the leader changed meanwhile.
pub fn leader_changed() -> Error {
    not_executed(Reason::LeaderChanged, "the leader changed meanwhile; try again")
}

/// Turns an unknown outcome of the preparing no-op into "not executed": the caller's own operation has not
/// started, whatever becomes of the no-op.
fn to_not_executed(error: Error) -> Error {
    match error.outcome() {
        Outcome::Unknown => {
            not_executed(Reason::TimedOut, "fewer than a quorum of nodes answer the leader; try again")
        }
        _ => error,
    }
}

/// Returns a command that changes nothing: a delete whose condition never holds.
pub fn no_op() -> Command {
    let key = Key::new("-").expect("a byte is enough for a key");
    Command {
        session: None,
        operation: Operation::Delete { key, condition: Condition::Revision(u64::MAX) },
        origin: None,
    }
}

/// Follows the active level, and raises it while this node is the leader. Ends when this node's own level
/// is active.
pub async fn raise_level_when_supported(node: Arc<Node>) {
    while !node.is_stopping() {
        // Read errors are left for other readers of the state to report.
        let _ = node.features.reload(&*node.state.get());
        if node.features.level() >= LEVEL {
            return;
        }

        match raise(&node).await {
            Ok(true) => continue,
            Ok(false) => {}
            Err(error) => log::debug!(reason = error.message(); "the feature level was not raised"),
        }
        sleep(PERIOD).await;
    }
}

/// Raises the level to the highest that all members support. Returns whether it increased.
async fn raise(node: &Arc<Node>) -> Result<bool, Error> {
    let Some(member) = node.member() else { return Ok(false) };
    let higher_than = |active: u32, status: &EngineStatus| -> Result<Option<u32>, Error> {
        if !status.settled_leader || status.changing {
            return Ok(None);
        }
        Ok(Some(supported_by_all(node, status)?).filter(|level| *level > active))
    };

    if higher_than(node.features.level(), &member.engine.status())?.is_none() {
        return Ok(false);
    }

    let level_guard = lock_level(node).await?;
    let status = member.engine.status();
    let Some(level) = higher_than(level_guard.level, &status)? else { return Ok(false) };
    if !level_guard.is_valid(&status) {
        return Ok(false);
    }

    write(node, Command { session: None, operation: Operation::Level(level), origin: None }, None).await?;
    log::info!(level; "all members understand this feature level; it is active");
    Ok(true)
}

/// The highest level supported by every node that receives this leader's log.
fn supported_by_all(node: &Node, status: &EngineStatus) -> Result<u32, Error> {
    // The status lags and may lack the newest member. While the level is locked, the state has it.
    let applied = state::membership(&*node.state.get()).map_err(|error| unreadable(&error))?;
    let applied = applied.map(|(_, membership)| membership).unwrap_or_default();

    // A leader's peers include removed members that have yet to learn of their removal.
    let peers = status.peers.iter().map(|peer| peer.id);
    let receivers = status.membership.members().chain(applied.members()).chain(peers);
    Ok(common_level(receivers.filter(|id| *id != node.id), |id| node.book.streams.level_of(id)))
}

/// Returns the lowest of this node's level and those of `receivers`. `reported` gives the level that a node
/// reported on its current stream; a node without a stream counts as level 0.
fn common_level(receivers: impl Iterator<Item = NodeId>, reported: impl Fn(NodeId) -> Option<u32>) -> u32 {
    receivers.map(|id| reported(id).unwrap_or(0)).fold(LEVEL, u32::min)
}

/// Fails unless this feature level is active. The error names the members that hold it back.
pub async fn require_level(node: &Arc<Node>, level: u32) -> Result<(), Error> {
    if is_active(node, level).await? { Ok(()) } else { Err(needs_upgrade(node, member(node)?, level)) }
}

/// The error for a level that is not active. It names the members that lack it.
pub fn needs_upgrade(node: &Node, member: &Member, level: u32) -> Error {
    let status = member.engine.status();
    let understands = |id| node.book.streams.level_of(id).is_some_and(|known| known >= level);
    let behind = status.membership.members().filter(|id| *id != node.id && !understands(*id));
    let names = node.book.names(behind);

    let message = if names.is_empty() {
        "the cluster is still enabling this feature; try again".into()
    } else {
        format!(
            "the cluster can do this once all members understand it; these are of an earlier version, or \
             off: {names}"
        )
    };
    not_executed(Reason::Busy, message)
}

#[cfg(test)]
mod tests {
    use raft::{Entry, LogId, Payload};
    use storage::MemState;

    use super::*;
    use crate::live_state::feature_level::FeatureLevel;

    #[test]
    fn a_look_at_the_state_is_remembered_and_an_older_state_lowers_nothing() {
        let features = FeatureLevel::default();
        let state = MemState::new();
        assert_eq!(features.reload(&state).unwrap(), 0);

        let raise: Command = Command { session: None, operation: Operation::Level(LEVEL), origin: None };
        let entry = Entry { id: LogId::new(Term(1), 1), payload: Payload::Command(raise.encode().into()) };
        state::apply(&state, &[entry]).unwrap();
        assert_eq!(features.level(), 0);
        assert_eq!(features.reload(&state).unwrap(), LEVEL);
        assert_eq!(features.level(), LEVEL);

        features.reload(&MemState::new()).unwrap();
        assert_eq!(features.level(), LEVEL);
    }

    #[test]
    fn the_level_waits_for_whoever_is_older_or_off() {
        let [newer, equal, released, off] = [1, 2, 3, 4].map(NodeId);
        let reported = |id: NodeId| [Some(LEVEL + 1), Some(LEVEL), Some(0), None][id.0 as usize - 1];
        let common = |receivers: &[NodeId]| common_level(receivers.iter().copied(), reported);
        assert_eq!(common(&[]), LEVEL, "a cluster of one waits for nobody");
        assert_eq!(common(&[newer, equal]), LEVEL, "nobody raises it to more than it understands itself");
        assert_eq!(common(&[newer, released, equal]), 0);
        assert_eq!(common(&[equal, off]), 0);
    }
}
