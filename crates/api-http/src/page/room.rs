//! The board with the least room. A picture is stored on each board, so that one decides how many more fit.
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
/// What a board has told counts for so long.
const KNOWN_FOR: Duration = Duration::from_millis(3 * PERIOD_MS);

/// What the other boards have told of their room.
#[derive(Debug, Default)]
pub struct Rooms {
    told: Mutex<BTreeMap<NodeId, (Instant, i64)>>,
    looked_at: Notify,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Least {
    pub board: NodeId,
    /// What it takes in before it refuses new data; not above zero if it does.
    pub spare_bytes: i64,
    /// All boards that are up have told their room.
    pub is_certain: bool,
}

/// The same for the page.
#[derive(Debug, Serialize)]
pub struct Room {
    pub board: String,
    pub spare_bytes: u64,
    pub is_certain: bool,
}

impl Rooms {
    /// Asks the other boards for as long as somebody looks, until the node stops.
    pub async fn watch(&self, node: &Node) {
        let asking = async {
            loop {
                self.looked_at.notified().await;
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
            // Boards of older versions do not tell it, and those that are off do not answer.
            if let Ok(Some(disk)) = timeout(Duration::from_millis(ANSWER_TIMEOUT_MS), answer).await {
                self.told.lock().unwrap().insert(id, (Instant::now(), disk.spare_bytes));
            }
        }
    }

    /// `up`: the boards that count.
    pub fn least(&self, node: &Node, up: impl Iterator<Item = NodeId>) -> Least {
        self.looked_at.notify_one();
        let here = Least { board: node.id(), spare_bytes: disk_of(node).spare_bytes, is_certain: true };
        self.least_of(here, up.filter(|id| *id != node.id()), Instant::now())
    }

    fn least_of(&self, here: Least, others: impl Iterator<Item = NodeId>, now: Instant) -> Least {
        let told = self.told.lock().unwrap();
        others.fold(here, |least, id| match told.get(&id) {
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
    fn the_least_room_is_certain_once_all_boards_have_told_theirs() {
        let (rooms, begun) = (Rooms::default(), Instant::now());
        let here = Least { board: NodeId(1), spare_bytes: 50, is_certain: true };
        let least = |after| {
            let found = rooms.least_of(here, [2, 3].map(NodeId).into_iter(), begun + after);
            (found.board.0, found.spare_bytes, found.is_certain)
        };
        let tell = |id, after, spare| rooms.told.lock().unwrap().insert(NodeId(id), (begun + after, spare));
        assert_eq!(least(Duration::ZERO), (1, 50, false));
        tell(2, Duration::ZERO, 60);
        tell(3, KNOWN_FOR / 2, -1);
        assert_eq!(least(KNOWN_FOR / 2), (3, -1, true));
        assert_eq!(least(KNOWN_FOR), (3, -1, false), "what the second one told is too old");
        assert_eq!(least(2 * KNOWN_FOR), (1, 50, false));
    }
}
