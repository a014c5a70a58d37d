//! The board with the least free space. A picture is stored on each board, so that one decides how many more fit.
//!
//! The others are asked only while somebody looks at the page.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use node::{
    Node,
    retention::{disk_of, disk_of_member},
};
use raft::NodeId;
use serde::Serialize;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

const PERIOD_MS: u64 = 30_000;
const ANSWER_TIMEOUT_MS: u64 = 2_000;
/// How long a board's report is valid.
const KNOWN_FOR: Duration = Duration::from_millis(3 * PERIOD_MS);

/// The free space that the other boards have reported.
#[derive(Debug, Default)]
pub struct FreeSpace {
    reported: Mutex<BTreeMap<NodeId, (Instant, i64)>>,
    requested: Notify,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Least {
    pub board: NodeId,
    /// What it takes in before it refuses new data; not above zero if it does.
    pub spare_bytes: i64,
    /// All boards that are up have reported.
    pub is_certain: bool,
}

/// The same for the page.
#[derive(Debug, Serialize)]
pub struct LeastSpace {
    pub board: String,
    pub spare_bytes: u64,
    pub is_certain: bool,
}

impl FreeSpace {
    /// Asks the other boards for as long as somebody looks, until the node stops.
    pub async fn watch(&self, node: &Node) {
        let asking = async {
            loop {
                self.requested.notified().await;
                self.ask(node).await;
                sleep(Duration::from_millis(PERIOD_MS)).await;
            }
        };
        tokio::select! {
            () = asking => {}
            () = node.stopped() => {}
        }
    }

    async fn ask(&self, node: &Node) {
        let Some(member) = node.member() else { return };
        let others =
            member.engine.status().membership.members().filter(|id| *id != node.id()).collect::<Vec<_>>();
        for id in others {
            let answer = disk_of_member(node, member, id);
            // Boards of older versions do not report it, and those that are off do not answer.
            if let Ok(Some(disk)) = timeout(Duration::from_millis(ANSWER_TIMEOUT_MS), answer).await {
                self.reported.lock().unwrap().insert(id, (Instant::now(), disk.spare_bytes));
            }
        }
    }

    /// `up`: the boards that count.
    pub fn least(&self, node: &Node, up: impl Iterator<Item = NodeId>) -> Least {
        self.requested.notify_one();
        let here = Least { board: node.id(), spare_bytes: disk_of(node).spare_bytes, is_certain: true };
        self.least_of(here, up.filter(|id| *id != node.id()), Instant::now())
    }

    fn least_of(&self, here: Least, others: impl Iterator<Item = NodeId>, now: Instant) -> Least {
        let reported = self.reported.lock().unwrap();
        others.fold(here, |least, id| match reported.get(&id) {
            Some((at, spare)) if now.duration_since(*at) < KNOWN_FOR => match *spare < least.spare_bytes {
                true => Least { board: id, spare_bytes: *spare, ..least },
                false => least,
            },
            _ => Least { is_certain: false, ..least },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_space_is_certain_once_all_boards_report() {
        let (space, begun) = (FreeSpace::default(), Instant::now());
        let here = Least { board: NodeId(1), spare_bytes: 50, is_certain: true };
        let least = |after| {
            let found = space.least_of(here, [2, 3].map(NodeId).into_iter(), begun + after);
            (found.board.0, found.spare_bytes, found.is_certain)
        };
        let report =
            |id, after, spare| space.reported.lock().unwrap().insert(NodeId(id), (begun + after, spare));
        assert_eq!(least(Duration::ZERO), (1, 50, false));
        report(2, Duration::ZERO, 60);
        report(3, KNOWN_FOR / 2, -1);
        assert_eq!(least(KNOWN_FOR / 2), (3, -1, true));
        assert_eq!(least(KNOWN_FOR), (3, -1, false), "the second board's report is too old");
        assert_eq!(least(2 * KNOWN_FOR), (1, 50, false));
    }
}
