//! The state of the cluster for its owner: which boards are up and since when, how much space is free, and
//! what is wrong. This node reports what it knows, even if it reaches too few others to do anything
//! else.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use node::{Node, engine::EngineStatus, peers::http_address_of};
use raft::{NodeId, RoleName};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::space::{FreeSpace, LeastSpace};

/// A board that was silent for so long is away.
const SILENT_MS: u64 = 5_000;
const LOOK_PERIOD_MS: u64 = 5_000;

/// Since when the same boards have been up, as far as this node has seen since its start.
#[derive(Debug)]
pub struct Since(Mutex<(BTreeSet<NodeId>, Instant)>);

#[derive(Debug, Serialize)]
pub struct Cluster {
    pub name: String,
    pub boards: Vec<Board>,
    /// So many seconds ago, a board came or went.
    pub unchanged_s: u64,
    /// Of the board that has the least.
    #[serde(rename = "room")]
    pub space: LeastSpace,
    /// That board is short of space.
    pub is_short: bool,
    /// The cluster takes no new files, because it is short of space.
    pub is_full: bool,
    /// Enough boards reach each other to store something.
    pub is_led: bool,
    /// What only people can solve; empty if there is nothing.
    pub alarm: String,
}

#[derive(Debug, Serialize)]
pub struct Board {
    pub name: String,
    /// It is the one that answers.
    pub is_here: bool,
    pub is_up: bool,
    /// `None` if it was not heard since this node started.
    pub silent_s: Option<u64>,
    /// Where it is taken to show this page, `host:port`.
    pub address: Option<String>,
}

impl Default for Since {
    fn default() -> Since {
        Since(Mutex::new((BTreeSet::new(), Instant::now())))
    }
}

impl Since {
    /// Looks at the boards until the node stops.
    pub async fn watch(&self, node: &Arc<Node>) {
        loop {
            if let Some(member) = node.member() {
                let status = member.engine.status();
                self.note(up(node, &status).collect(), Instant::now());
            }
            tokio::select! {
                () = sleep(Duration::from_millis(LOOK_PERIOD_MS)) => {}
                () = node.stopped() => return,
            }
        }
    }

    fn note(&self, up: BTreeSet<NodeId>, now: Instant) {
        let mut since = self.0.lock().unwrap();
        if since.0 != up {
            *since = (up, now);
        }
    }

    pub fn cluster(&self, node: &Node, space: &FreeSpace) -> Option<Cluster> {
        let status = node.member()?.engine.status();
        let name_of = |id| {
            let name = if id == node.id() {
                Some(node.config().node_name.to_string())
            } else {
                node.book().name_of(id)
            };
            name.unwrap_or_else(|| id.to_string())
        };
        let board = |id| {
            let silence = silence(node, id, &status);
            Board {
                name: name_of(id),
                is_here: id == node.id(),
                is_up: is_up(silence),
                silent_s: silence.map(|silence| silence.as_secs()),
                address: http_address_of(node, id),
            }
        };
        let mut boards: Vec<Board> = status.membership.members().map(board).collect();
        boards.sort_by(|a, b| a.name.cmp(&b.name));
        let least = space.least(node, up(node, &status));
        Some(Cluster {
            name: node.config().cluster_name.to_string(),
            boards,
            unchanged_s: self.0.lock().unwrap().1.elapsed().as_secs(),
            space: LeastSpace {
                board: name_of(least.board),
                spare_bytes: u64::try_from(least.spare_bytes).unwrap_or(0),
                is_certain: least.is_certain,
            },
            is_short: least.spare_bytes <= 0,
            is_full: status.refusing,
            is_led: status.leader.is_some(),
            alarm: node.alarm(),
        })
    }
}

/// The members that are up.
fn up(node: &Node, status: &EngineStatus) -> impl Iterator<Item = NodeId> {
    status.membership.members().filter(|id| is_up(silence(node, *id, status)))
}

fn is_up(silence: Option<Duration>) -> bool {
    silence.is_some_and(|silence| silence < Duration::from_millis(SILENT_MS))
}

/// For how long a member was not heard.
fn silence(node: &Node, id: NodeId, status: &EngineStatus) -> Option<Duration> {
    // Followers send each other nothing, but what is between them is pinged.
    let is_reached = status.role != RoleName::Leader && node.book().is_reached(id);
    if id == node.id() || is_reached { Some(Duration::ZERO) } else { node.book().since_contact(id) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_counts_from_the_last_board_that_came_or_went() {
        let (since, begun) = (Since::default(), Instant::now());
        let after = |seconds, boards: &[u64]| {
            let up = boards.iter().copied().map(NodeId).collect();
            since.note(up, begun + Duration::from_secs(seconds));
            (since.0.lock().unwrap().1 - begun).as_secs()
        };
        assert_eq!(after(1, &[1, 2, 3]), 1);
        assert_eq!(after(60, &[1, 2, 3]), 1);
        assert_eq!(after(61, &[1, 2]), 61);
        assert_eq!(after(70, &[1, 2]), 61);
        assert_eq!(after(71, &[1, 2, 3]), 71);
    }

    #[test]
    fn a_board_that_was_never_heard_is_away() {
        assert!(is_up(Some(Duration::ZERO)) && is_up(Some(Duration::from_secs(4))));
        assert!(!is_up(Some(Duration::from_secs(5))) && !is_up(None));
    }
}
