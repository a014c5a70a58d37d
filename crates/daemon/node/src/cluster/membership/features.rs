//! Feature levels: new commands and record formats are used only once every member understands them.
//!
//! Released versions exit on a command that they do not know. So each node reports its highest level with its
//! identity, and the leader raises the active level with a log entry once all members support it.
//!
//! That applies only above the *floor* (`replica::FLOOR`). A leader raises the level to the floor at once, and a
//! peer below it gets no Raft stream (`peers::link`). So no other code needs to ask for a level up to the floor.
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
use replica::{Command, Condition, FLOOR, Key, LEVEL, Operation, state};
use tokio::{
    sync::MutexGuard,
    time::{sleep, timeout},
};

use crate::{
    Error, Node,
    engine::{
        EngineStatus,
        requests::{member, read_current, write},
    },
    error::{not_executed, unreadable},
};

/// Poll interval until this node's own level is active.
const PERIOD: Duration = Duration::from_secs(1);
/// How long to wait for another holder to release the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

const _: () = assert!(FLOOR == rules::floor::LEVEL, "nodes and clients have the same floor");

/// Returns the highest level whose commands this node may propose. It may lag behind a level that has just been
/// raised.
pub fn usable_level(node: &Node) -> u32 {
    node.member().map_or(0, |member| member.engine.status().level).max(FLOOR)
}

/// Runs `task` once this node has applied the entry that raises the level to the floor. Until then its state is
/// empty, or was written by the rules of an old version.
pub async fn from_floor(node: Arc<Node>, task: impl Future<Output = ()>) {
    let Some(member) = node.member() else { return };
    let has_reached_floor = member.engine.watch().wait_for(|status| status.level >= FLOOR).await.is_ok();
    if has_reached_floor {
        task.await;
    }
}

/// Says what this node waits for, if the floor keeps it from serving: it has no leader and some voters are too old,
/// or its leader has not raised the level.
pub fn floor_wait(node: &Node, status: &EngineStatus) -> Option<String> {
    let Some(leader) = status.leader else {
        let is_too_old = |id: &NodeId| node.book.level_of(*id).is_some_and(|level| level < FLOOR);
        let names = node.book.nodes.names(status.membership.voters.iter().copied().filter(is_too_old));
        return (!names.is_empty())
            .then(|| format!("a leader, but cannot work with the old version on {names}; upgrade there"));
    };

    // A leader of this version raises the level with the first entries of its term.
    let has_caught_up = status.last.term == status.term && status.applied >= status.commit.max(1);
    (status.level < FLOOR && leader != node.id && has_caught_up).then(|| {
        format!(
            "feature level {FLOOR}, without which it serves no reads; restart the leader {} with this version, or \
             run `sudo rusty-kv leader transfer {}`",
            node.book.nodes.names([leader]),
            node.config.node_name
        )
    })
}

/// Logs whenever the floor has kept this node from serving for some seconds. Ends when the floor is reached.
pub async fn warn_below_floor(node: Arc<Node>) {
    /// Even a leader of this version needs a moment to raise the level.
    const PATIENCE_POLLS: u32 = 3;

    let Some(member) = node.member() else { return };
    let mut polls = 0;
    while !node.is_stopping() && member.engine.status().level < FLOOR {
        if let Some(wait) = floor_wait(&node, &member.engine.status()) {
            polls += 1;
            if polls == PATIENCE_POLLS {
                log::warn!("this node waits for {wait}");
            }
        } else {
            polls = 0;
        }
        sleep(PERIOD).await;
    }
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
    let locked = timeout(LOCK_TIMEOUT, node.level_lock.lock()).await;
    let _guard = locked.map_err(|_| not_executed(Reason::Busy, "another node is being added; try again"))?;
    let level = usable_level(node);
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

/// Raises the level above the floor while this node is the leader. Ends when this node's own level is active.
pub async fn raise_level_when_supported(node: Arc<Node>) {
    while !node.is_stopping() && usable_level(&node) < LEVEL {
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

    if higher_than(usable_level(node), &member.engine.status())?.is_none() {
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
    // A node that has just started learns the level from its log, and may have to catch up first.
    if usable_level(node) >= level || read_current(node, state::level).await? >= level {
        return Ok(());
    }

    let status = member(node)?.engine.status();
    let understands = |id| node.book.streams.level_of(id).is_some_and(|known| known >= level);
    let behind = status.membership.members().filter(|id| *id != node.id && !understands(*id));
    let names = node.book.nodes.names(behind);

    if names.is_empty() {
        return Err(not_executed(Reason::Busy, "the cluster is still enabling this feature; try again"));
    }
    let message = format!(
        "the cluster can do this once all members have version {}; upgrade or start these: {names}",
        env!("CARGO_PKG_VERSION")
    );
    Err(not_executed(Reason::ProtocolVersion, message))
}

#[cfg(test)]
mod tests {
    use super::*;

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
