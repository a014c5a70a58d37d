//! Advances the expiry clock. The rules are in [`ExpiryClock`](crate::data::expiry_clock::ExpiryClock).
//!
//! The leader wakes when the next key expires, so a key is deleted within about a second of its expiry.

use std::{sync::Arc, time::Duration};

use raft::{Index, Term};
use replica::{Command, Operation, state};
use tokio::time::{Instant, timeout};

use crate::{
    Error, Member, Node,
    data::expiry_clock::ClockInput,
    engine::requests::{read_barrier, read_state, write},
};

/// The interval between passes until the clock has started, and after an error.
const STARTUP_PERIOD: Duration = Duration::from_secs(1);
/// The interval between passes while no key has a time to live.
const PERIOD: Duration = Duration::from_secs(5);
/// The longest interval while keys have a time to live, so that a new leader soon notices that it leads.
const FAST_PERIOD: Duration = Duration::from_secs(1);
/// After writing the time, the leader pauses for this multiple of the write's duration, because thousands of
/// keys may expire at once.
const REST_FACTOR: u32 = 3;

/// The task's last reading of the state.
#[derive(Default)]
struct ClockState {
    applied: Index,
    /// The time of the expiry clock at `applied`.
    time: u64,
    /// The term in which this node led at that reading; `None` if it did not lead.
    leader_term: Option<Term>,
}

/// Follows the expiry clock, and advances it while this node is the leader. Runs as long as the node.
pub async fn run_expiry_clock(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let mut last_read = ClockState::default();
    while !node.is_stopping() {
        let pause = run_pass(&node, member, &mut last_read).await.unwrap_or_else(|status| {
            log::debug!(reason = status.message(); "the expiry clock cannot advance now");
            STARTUP_PERIOD
        });
        let _woken_early = timeout(pause, node.timekeeper.wake.notified()).await;
    }
}

/// Updates the local clock and, on the leader, writes the time to the log if that is due. Returns the delay
/// until the next pass.
async fn run_pass(node: &Arc<Node>, member: &Member, last_read: &mut ClockState) -> Result<Duration, Error> {
    let status = member.engine.status();
    let leader_term = status.settled_leader.then_some(status.term);
    if leader_term.is_some() && leader_term != last_read.leader_term {
        // A new leader may not have applied everything that the previous one wrote and timestamped.
        read_barrier(node).await?;
    }

    // Avoid rereading the state of an idle cluster.
    let is_stale = std::mem::take(&mut node.timekeeper.state().is_stale);
    if is_stale
        || last_read.applied == 0
        || leader_term != last_read.leader_term
        || status.applied != last_read.applied
    {
        read_clock_state(node, last_read).await?;
        last_read.leader_term = leader_term;
    }

    let (due, input) = {
        let mut expiry = node.timekeeper.state();
        let input = ClockInput {
            time: last_read.time,
            pause_s: expiry.pause_s,
            next_expiry: expiry.next_expiry,
            leads: leader_term,
        };
        (expiry.clock.observe(&input, Instant::now()), input)
    };

    if let (Some(due), Some(term)) = (due, leader_term) {
        let started_at = Instant::now();
        let operation = Operation::Clock { at: due.at };
        write(node, Command { session: None, operation, origin: None }, None).await?;
        read_clock_state(node, last_read).await?;
        node.timekeeper.state().clock.record_written(due, term, last_read.time);
        // More keys may have expired than one entry deletes.
        return Ok(started_at.elapsed() * REST_FACTOR);
    }

    let Some(next_expiry) = input.next_expiry else { return Ok(PERIOD) };
    let until_expiry = node.timekeeper.state().clock.until(next_expiry, Instant::now());
    Ok(if leader_term.is_some() { until_expiry.min(FAST_PERIOD) } else { FAST_PERIOD })
}

/// Reads the state into `last_read`, and tells the timekeeper when the next key expires.
async fn read_clock_state(node: &Node, last_read: &mut ClockState) -> Result<(), Error> {
    let (applied, time, next_expiry) = read_state(node, move |state| {
        Ok((state.applied()?.index, state::expiry_time(state)?, state::next_expiry(state)?))
    })
    .await?;
    last_read.applied = applied;
    last_read.time = time;

    let mut expiry = node.timekeeper.state();
    // An earlier expiry that was scheduled meanwhile must not be overwritten.
    if !expiry.is_stale {
        expiry.next_expiry = next_expiry;
    }
    Ok(())
}
