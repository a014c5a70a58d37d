//! A command on its way to the leader, and one attempt to write it there.
//!
//! Only the leader can read the expiry clock exactly. It converts a time to live into an expiry time at each
//! attempt, so the time that earlier attempts took does not shorten the value's life.

use std::{sync::Arc, time::Duration};

use proto::v1::Reason;
use replica::{BlobAcks, Command, Operation, state::Outcome};
use tokio::time::{Instant, sleep};

use crate::{
    Error, Node,
    engine::requests::{self, member, not_leader},
    error::not_executed,
};

/// How long a write waits for the entry that starts the expiry clock.
const CLOCK_START_TIMEOUT: Duration = Duration::from_secs(5);
const CLOCK_START_POLL_PERIOD: Duration = Duration::from_millis(10);

/// A command to be written, whose times to live the leader may still have to convert.
#[derive(Clone, Debug)]
pub struct Proposal {
    pub(crate) command: Command,
    /// The command is a transaction whose expiry times are still times to live.
    pub(crate) has_ttl: bool,
}

impl Proposal {
    /// Wraps a command. In a transaction, `expires` of each write is taken as its time to live in seconds.
    pub fn new(mut command: Command) -> Proposal {
        let has_ttl = expiries(&mut command).next().is_some();
        Proposal { command, has_ttl }
    }

    /// Wraps a command whose expiry times are already times on the expiry clock.
    pub(crate) fn with_absolute_expiry(command: Command) -> Proposal {
        Proposal { command, has_ttl: false }
    }

    /// Converts the times to live, and makes one attempt to write the command. Fails unless this node leads.
    pub(crate) async fn write(mut self, node: &Arc<Node>, acks: Option<BlobAcks>) -> Result<Outcome, Error> {
        if self.has_ttl {
            let now = expiry_clock_now(node).await?;
            for expires in expiries(&mut self.command) {
                *expires = now.saturating_add(*expires);
            }
        }

        let first_expiry = expiries(&mut self.command).map(|expires| *expires).min();
        let outcome = requests::write(node, self.command, acks).await?;
        if let Some(expires) = first_expiry {
            node.timekeeper.schedule_expiry(expires);
        }
        Ok(outcome)
    }
}

/// Iterates over the expiry times of a transaction's writes. Yields nothing for any other command.
fn expiries(command: &mut Command) -> impl Iterator<Item = &mut u64> {
    let expiries = match &mut command.operation {
        Operation::Transact(transaction) => Some(transaction.expiries_mut()),
        _ => None,
    };
    expiries.into_iter().flatten()
}

/// Returns the time on the expiry clock, rounded up to a second, and starts the clock if necessary. Fails
/// unless this node leads.
pub async fn expiry_clock_now(node: &Node) -> Result<u64, Error> {
    let engine = &member(node)?.engine;
    let deadline = Instant::now() + CLOCK_START_TIMEOUT;

    loop {
        let status = engine.status();
        if status.leader != Some(node.id) {
            return Err(not_leader(node, status.leader));
        }
        if let Some(now) = node.timekeeper.state().clock.date(status.term, Instant::now()) {
            return Ok(now);
        }

        if Instant::now() >= deadline {
            let message =
                "the leader could not start the expiry clock: fewer than a quorum of nodes answer it";
            return Err(not_executed(Reason::TimedOut, message));
        }
        node.timekeeper.wake.notify_one();
        sleep(CLOCK_START_POLL_PERIOD).await;
    }
}
