//! Advances the expiry clock, and provides the exact time to writers of values with a time to live. The rules are
//! in [`Clock`].
//!
//! The leader wakes when the next key expires, so a key is deleted within about a second of its expiry.

use std::{sync::Arc, time::Duration};

use proto::v1::Reason;
use raft::{Index, Term};
use replica::{Operation, levels, state};
use tokio::time::{Instant, sleep, timeout};

use super::change;
use crate::{
    Error, Member, Node,
    error::not_executed,
    requests::{member, not_leader, read_barrier, read_state},
    shared::expiry_clock::View,
};

/// Intervals between checks: until the clock has started or after an error, normally, and while keys have a time
/// to live, so that a new leader soon notices that it leads.
const BEGIN_PERIOD: Duration = Duration::from_secs(1);
const PERIOD: Duration = Duration::from_secs(5);
const NEAR_PERIOD: Duration = Duration::from_secs(1);
/// After an entry, the leader pauses for this multiple of the time it took: thousands of keys may expire at once.
const REST_FACTOR: u32 = 3;
/// How long a write waits for the entry that must come before it.
const DATE_TIMEOUT: Duration = Duration::from_secs(5);
const DATE_PAUSE: Duration = Duration::from_millis(10);

/// The state at an index, and the term in which this node led then.
#[derive(Default)]
struct Seen {
    applied: Index,
    time: u64,
    leads: Option<Term>,
}

/// The expiry time now, rounded up to a second, for values that are written now. Only the leader knows it.
pub async fn date(node: &Node) -> Result<u64, Error> {
    let engine = &member(node)?.engine;
    let deadline = Instant::now() + DATE_TIMEOUT;
    loop {
        let status = engine.status();
        if status.leader != Some(node.id) {
            return Err(not_leader(node, status.leader));
        }
        if let Some(now) = node.timekeeper.known().clock.date(status.term, Instant::now()) {
            return Ok(now);
        }
        if Instant::now() >= deadline {
            let message =
                "the leader could not start the expiry clock: fewer than a quorum of nodes answer it";
            return Err(not_executed(Reason::TimedOut, message));
        }
        node.timekeeper.wake.notify_one();
        sleep(DATE_PAUSE).await;
    }
}

/// Follows the expiry clock, and advances it while this node is the leader. Runs as long as the node.
pub async fn keep_expiry_time(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let mut seen = Seen::default();
    while !node.is_stopping() {
        let pause = look(&node, member, &mut seen).await.unwrap_or_else(|status| {
            log::debug!(reason = status.message(); "the expiry clock cannot advance now");
            BEGIN_PERIOD
        });
        let _woken_early = timeout(pause, node.timekeeper.wake.notified()).await;
    }
}

/// Does what is due, and returns the delay until the next check.
async fn look(node: &Arc<Node>, member: &Member, seen: &mut Seen) -> Result<Duration, Error> {
    // Below that level, members may not understand time entries.
    if node.features.level() < levels::OBJECTS {
        return Ok(BEGIN_PERIOD);
    }
    let status = member.engine.status();
    let leads = status.settled_leader.then_some(status.term);
    if leads.is_some() && leads != seen.leads {
        // A new leader may not have applied everything that the previous one wrote and timestamped.
        read_barrier(node).await?;
    }
    // Avoid rereading the state of an idle cluster.
    let is_old = std::mem::take(&mut node.timekeeper.known().is_old);
    if is_old || seen.applied == 0 || leads != seen.leads || status.applied != seen.applied {
        read(node, seen).await?;
        seen.leads = leads;
    }
    let (due, view) = {
        let mut known = node.timekeeper.known();
        let view = View { time: seen.time, pause_s: known.pause_s, ends: known.ends, leads };
        (known.clock.look(&view, Instant::now()), view)
    };
    if let (Some(due), Some(term)) = (due, leads) {
        let begun = Instant::now();
        change(node, Operation::Clock { at: due.at }).await?;
        read(node, seen).await?;
        node.timekeeper.known().clock.wrote(due, term, seen.time);
        // More keys may have expired than one entry deletes.
        return Ok(begun.elapsed() * REST_FACTOR);
    }
    let Some(ends) = view.ends else { return Ok(PERIOD) };
    let left = node.timekeeper.known().clock.until(ends, Instant::now());
    Ok(if leads.is_some() { left.min(NEAR_PERIOD) } else { NEAR_PERIOD })
}

async fn read(node: &Node, seen: &mut Seen) -> Result<(), Error> {
    let (applied, time, ends) = read_state(node, move |state| {
        Ok((state.applied()?.index, state::expiry_time(state)?, state::next_expiry(state)?))
    })
    .await?;
    (seen.applied, seen.time) = (applied, time);
    let mut known = node.timekeeper.known();
    if !known.is_old {
        known.ends = ends;
    }
    Ok(())
}
