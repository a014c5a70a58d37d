//! Handles a running node whose state is damaged in a part that it does not need to keep running. The node
//! exits to repair itself as soon as the others can do without it.

use std::{sync::Arc, time::Duration};

use raft::RoleName;
use storage::Error;
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};

use super::{
    repairs,
    request::{Requester, request_state},
};
use crate::{Node, monitoring::events};

const CHECK_PERIOD: Duration = Duration::from_secs(5);
/// The pause after a damaged leader was not allowed to stop. Each attempt hands over the lead, so two damaged
/// nodes would otherwise pass it back and forth.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);
/// The longest pause after a start that could not repair the state. Each attempt stops the node and wears its
/// card.
const FAILED_REPAIR_PAUSE: Duration = Duration::from_secs(3_600);
const BLOCKED_DETAIL: &str = "a log entry needs a damaged value, and no other node has a copy";
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Checks the state for damage periodically, and ends the process once the leader agrees to a repair.
pub async fn watch_for_damage(node: Arc<Node>) {
    // Damage that is known this early means that this start could not repair it.
    let dir = node.config.data_dir.clone();
    let lacked_leader = spawn_blocking(move || repairs::lacked_leader(&dir)).await.unwrap_or(false);
    if check_for_damage(&node).await.is_some() && !lacked_leader {
        pause_after_failed_repair(&node).await;
    }

    let mut is_reported = false;
    let mut logged_reason = String::new();
    loop {
        sleep(CHECK_PERIOD).await;
        let Some(detail) = check_for_damage(&node).await else { continue };
        if !is_reported {
            log::error!(
                message_id = events::STATE_DAMAGED, reason = detail.as_str();
                "the database on this disk is damaged; this node will exit to fetch a new copy of its state \
                 from the leader, as soon as the others can do without it"
            );
            is_reported = true;
        }

        let was_leader = node.member().is_some_and(|member| member.engine.status().role == RoleName::Leader);
        match prepare_to_stop(&node).await {
            Ok(()) => {
                // Not earlier: a blocked node is sound again as soon as a peer with the value returns.
                let state = node.state.get();
                let reason = detail.clone();
                let _ = spawn_blocking(move || state.mark_damaged(&reason)).await;
                let error = Error::DamagedTables { path: node.config.data_dir.clone(), detail };
                return node.fatal.report("the state", &error);
            }
            Err(reason) => {
                if reason != logged_reason {
                    log::info!(reason = reason.as_str(); "this node goes on with a damaged database for now");
                    logged_reason = reason;
                }
                if was_leader && !is_blocked(&node) {
                    sleep(REFUSED_PAUSE).await;
                }
            }
        }
    }
}

/// Waits until another repair is worth trying, for at most `FAILED_REPAIR_PAUSE`.
async fn pause_after_failed_repair(node: &Node) {
    let dir = node.config.data_dir.clone();
    let space_wait = spawn_blocking(move || repairs::space_wait(&dir)).await.ok().flatten();

    let started_at = Instant::now();
    while started_at.elapsed() < FAILED_REPAIR_PAUSE {
        let is_over = match space_wait {
            Some(wait) => wait.is_over(node.disk.space.borrow().free_bytes, started_at.elapsed()),
            // A node that cannot apply its log is of no use until it is repaired.
            None => is_blocked(node),
        };
        if is_over {
            return;
        }
        sleep(CHECK_PERIOD).await;
    }
}

/// Returns whether a damaged value keeps this node from applying the next log entry.
fn is_blocked(node: &Node) -> bool {
    node.member().is_some_and(|member| member.engine.is_blocked())
}

/// Returns a description of the damage, or `None` if none is known. Also updates the node's status.
async fn check_for_damage(node: &Node) -> Option<String> {
    let state = node.state.get();
    let damage = spawn_blocking(move || state.damage()).await.ok().flatten();
    let damage = damage.or_else(|| is_blocked(node).then(|| BLOCKED_DETAIL.to_owned()));
    node.damage.set_in_tables(damage.is_some());
    damage
}

/// Hands over the lead if this node has it, and asks the leader to reserve a transfer of the state. The error
/// says why this node may not stop yet.
async fn prepare_to_stop(node: &Node) -> Result<(), String> {
    let member = node.member().ok_or("this node belongs to no cluster")?;
    if member.engine.status().role == RoleName::Leader
        && member.engine.hand_over(HAND_OVER_TIMEOUT).await.is_err()
    {
        return Err("no other node can take the lead".into());
    }

    let leader = member.engine.status().leader.ok_or("no leader is known")?;
    let requester = Requester { cluster_id: member.cluster_id, node: node.id };
    let mut reason = "the leader's address is not known".to_owned();
    for address in node.book.addresses_of(leader) {
        match request_state(&node.tls, &address, requester, true).await {
            Ok(_) => return Ok(()),
            Err(refusal) => reason = refusal,
        }
    }
    Err(reason)
}
