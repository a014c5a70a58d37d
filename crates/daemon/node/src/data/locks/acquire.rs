//! Acquires, renews and releases locks at the leader.

use std::{sync::Arc, time::Duration};

use proto::v1::Reason;
use raft::Index;
use replica::{
    Command, Operation,
    state::{self, LOCKS_MAX, Lock, LockChange, LockOutcome, Outcome},
};
use tokio::time::{Instant, timeout_at};

use super::{leader_state::Locks, queue::Ticket};
use crate::{
    Error, Node,
    cluster::membership::features::leader_changed,
    engine::requests::{fate_unknown, leads, read_barrier, read_current, read_state, write},
    error::{not_executed, rejected},
};

/// The result of a request for a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcquireResult {
    Taken(Lock),
    /// Somebody else holds the lock or, with `None`, is about to.
    Held(Option<Lock>),
}

/// A ticket that leaves the wait queue when it is dropped, however the call ends.
struct QueuedTicket<'a> {
    locks: &'a Locks,
    ticket: Ticket,
    /// Whether the caller got the lock, and so gives up its position.
    is_served: bool,
}

impl Drop for QueuedTicket<'_> {
    fn drop(&mut self) {
        self.locks.queue.lock().unwrap().leave(&self.ticket, self.is_served, Instant::now());
    }
}

impl QueuedTicket<'_> {
    fn is_first(&self) -> bool {
        self.locks.queue.lock().unwrap().is_first(&self.ticket)
    }
}

/// Acquires a lock, waiting in the queue if `wait` is not zero. Nobody overtakes earlier waiters, except the
/// current holder: acquiring the lock again renews it.
pub async fn take(
    node: &Arc<Node>,
    locks: &Locks,
    wanted: Lock,
    wait: Duration,
) -> Result<AcquireResult, Error> {
    let deadline = Instant::now() + wait;
    leads(node)?;
    let mut waiting = if wait.is_zero() { None } else { Some(queue_up(locks, &wanted)?) };

    loop {
        let is_last_attempt = Instant::now() >= deadline;
        let held = read_lock(node, &wanted.name).await?;
        let acquired_lock = match &held {
            Some(lock) if lock.holder != wanted.holder => None,
            Some(lock) => renew(node, locks, &lock.name, lock.fence).await?.then(|| lock.clone()),
            None if is_next(locks, &wanted, waiting.as_ref()) => {
                match change_lock(node, LockChange::Take(wanted.clone())).await? {
                    LockOutcome::Taken { fence } => Some(Lock { fence, ..wanted.clone() }),
                    _ => None,
                }
            }
            None => None,
        };

        if let Some(acquired_lock) = acquired_lock {
            waiting.iter_mut().for_each(|waiting| waiting.is_served = true);
            return Ok(AcquireResult::Taken(acquired_lock));
        }

        match &waiting {
            Some(waiting) if !is_last_attempt => {
                let _ = timeout_at(deadline, waiting.ticket.wakeup.notified()).await;
            }
            _ => return Ok(AcquireResult::Held(held)),
        }
    }
}

/// Whether no waiter for a free lock is ahead of this caller.
fn is_next(locks: &Locks, wanted: &Lock, waiting: Option<&QueuedTicket<'_>>) -> bool {
    match waiting {
        Some(waiting) => waiting.is_first(),
        None => locks.queue.lock().unwrap().may_go_first(&wanted.name, wanted.holder),
    }
}

fn queue_up<'a>(locks: &'a Locks, wanted: &Lock) -> Result<QueuedTicket<'a>, Error> {
    let ticket = locks.queue.lock().unwrap().join(&wanted.name, wanted.holder, &wanted.who);
    let message = "too many clients are waiting for locks; try again";
    let ticket = ticket.ok_or_else(|| not_executed(Reason::Overloaded, message))?;
    Ok(QueuedTicket { locks, ticket, is_served: false })
}

/// Records that the holder is alive. Returns false if the lock is lost.
pub async fn renew(node: &Arc<Node>, locks: &Locks, name: &str, fence: Index) -> Result<bool, Error> {
    let term = leads(node)?;
    if !locks.leases.lock().unwrap().renew(term.0, fence, Instant::now()) {
        return Ok(false);
    }

    let held = read_lock(node, name).await?;
    // Another leader may have served the read, and that one does not know of this renewal.
    if leads(node)? != term {
        return Err(leader_changed());
    }
    Ok(held.is_some_and(|held| held.fence == fence))
}

/// Releases a lock, and wakes its next waiter. Returns false if the lock was not held with this fencing
/// number.
pub async fn free(node: &Arc<Node>, locks: &Locks, name: String, fence: Index) -> Result<bool, Error> {
    leads(node)?;
    let outcome = change_lock(node, LockChange::Free { name: name.clone(), fence }).await;
    locks.queue.lock().unwrap().wake(&name);
    Ok(outcome? == LockOutcome::Freed)
}

/// Reads a lock linearizably at the leader; `None` if it is free.
async fn read_lock(node: &Arc<Node>, name: &str) -> Result<Option<Lock>, Error> {
    read_barrier(node).await?;
    leads(node)?;
    let name = name.to_owned();
    read_state(node, move |state| state::lock(state, &name)).await
}

/// Writes the change to the log, and returns its outcome.
async fn change_lock(node: &Arc<Node>, change: LockChange) -> Result<LockOutcome, Error> {
    match write(node, Command { session: None, operation: Operation::Lock(change), origin: None }, None)
        .await?
    {
        Outcome::Lock(LockOutcome::TooMany) => {
            Err(rejected(Reason::Overloaded, format!("the cluster has its maximum of {LOCKS_MAX} locks")))
        }
        Outcome::Lock(outcome) => Ok(outcome),
        _ => Err(fate_unknown()),
    }
}

/// All locks that are held, by name.
pub async fn list(node: &Arc<Node>) -> Result<Vec<Lock>, Error> {
    read_current(node, state::locks).await
}
