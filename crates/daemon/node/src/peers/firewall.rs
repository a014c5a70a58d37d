//! Moves the leadership away from a board that accepts no new connections (safety rule 11).
//!
//! A firewall that is turned on keeps the open connections. So Raft notices nothing, while no client reaches the
//! leader. Followers therefore try new connections, and tell the leader over the old ones if that fails.
//!
//! The leader hands over only to a voter that it has just connected to. A link that is merely busy fails in both
//! directions, and a leader never steps down without a successor.

use std::{sync::Arc, time::Duration};

use dial::REDIAL_PERIOD;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use raft::NodeId;
use replica::Input;
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};

use super::DIAL_TIMEOUT;
use crate::{Member, Node, engine::Request};

/// The pause between two checks of a follower.
const CHECK_PERIOD: Duration = Duration::from_secs(10);
/// How often the leader looks at the followers' reports.
const REPORTS_PERIOD: Duration = Duration::from_secs(2);
/// The least time between two attempts of one node to hand over for this reason.
const HAND_OVER_PAUSE: Duration = Duration::from_secs(60);

/// Checks the leader's port as a follower, and acts on the followers' reports as the leader. Runs as long as the
/// node.
pub async fn watch_for_firewall(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let as_follower = async {
        loop {
            sleep(CHECK_PERIOD).await;
            let unconnectable = unconnectable_leader(&node, member).await;
            member.engine.inbox().complete([Input::Unconnectable(unconnectable)]);
        }
    };
    let as_leader = async {
        loop {
            let has_tried = hand_over(&node, member).await;
            sleep(if has_tried { HAND_OVER_PAUSE } else { REPORTS_PERIOD }).await;
        }
    };

    tokio::select! {
        () = as_follower => {}
        () = as_leader => {}
        () = node.stopped() => {}
    }
}

/// Returns the leader if this node follows it, knows an address, and fails twice to connect.
async fn unconnectable_leader(node: &Node, member: &Member) -> Option<NodeId> {
    let leader = member.engine.status().leader.filter(|leader| *leader != node.id)?;
    let has_address = !node.book.addresses_of(leader).is_empty();
    (has_address && !connects(node, leader).await && !connects(node, leader).await).then_some(leader)
}

/// Starts to transfer the leadership if the voters cannot connect to this node, and it can connect to one of
/// them. Returns whether it has done so.
async fn hand_over(node: &Node, member: &Member) -> bool {
    let successors = || member.engine.status().successors_if_unconnectable.clone();
    for successor in successors() {
        // A busy link may have become free meanwhile, so a slow connection proves nothing.
        if timeout(REDIAL_PERIOD, connects(node, successor)).await == Ok(true)
            && successors().contains(&successor)
        {
            log::warn!(successor:%; "transferring the leadership: the other boards cannot connect to this one; check its firewall");
            return member
                .engine
                .request(|reply| Request::Transfer { to: Some(successor), login: None, reply })
                .is_ok();
        }
    }
    false
}

/// Returns whether a new TCP connection opens at any address of this peer. All are tried at once.
async fn connects(node: &Node, peer: NodeId) -> bool {
    let addresses = node.book.addresses_of(peer);
    let attempts: FuturesUnordered<_> =
        addresses.iter().map(|address| TcpStream::connect(address.to_string())).collect();
    let any = attempts.any(|attempt| std::future::ready(attempt.is_ok()));
    timeout(DIAL_TIMEOUT, any).await.unwrap_or(false)
}
