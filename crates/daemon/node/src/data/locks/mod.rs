//! The leader's management of locks.
//!
//! The state records who holds a lock, and only log entries change that. Renewals cost no entry: the leader
//! remembers each holder's last renewal, and writes an entry to release the lock once its lease has expired.
//! The clocks of holder and leader need not agree, but must run at about the same rate.
//!
//! Invariants, for a holder that counts its lease from the start of its last successful renewal:
//! - nobody else gets the lock before that lease ends. The leader counts from a later time, the arrival of
//!   the renewal; a new leader restarts the count when it becomes leader;
//! - a renewal succeeds only if this node was still leader after it arrived, which a read index proves. So
//!   every later leader starts counting after that;
//! - once the leader has started to release a lock, the lock cannot be renewed;
//! - the entry that releases an expired lock takes effect only if it is logged in the term in which the
//!   leader saw the lease expire.

mod acquire;
mod leader_state;
mod leases;
mod queue;

use std::{sync::Arc, time::Duration};

use raft::Index;
use replica::{
    Command, Operation,
    state::{self, LockChange, LockOutcome, Outcome},
};
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};

use self::leases::ExpiredLease;
use crate::{
    Error, Node,
    engine::{
        EngineStatus,
        requests::{read_state, write},
    },
};

pub use acquire::{AcquireResult, free, list, renew, take};
pub use leader_state::Locks;

/// Interval between checks for expired leases.
const PERIOD: Duration = Duration::from_secs(1);
/// Expired locks released at a time.
const FREED_AT_ONCE_MAX: usize = 64;

/// Releases expired locks while this node is the leader. Runs as long as the node.
pub async fn expire_leases(node: Arc<Node>, locks: Arc<Locks>) {
    let Some(member) = node.member() else { return };

    let mut last_read = None;
    while timeout(PERIOD, node.stopped()).await.is_err() {
        locks.queue.lock().unwrap().remove_absent(Instant::now());
        let status = member.engine.status();
        if !status.settled_leader {
            // The waiters must move to the new leader.
            locks.queue.lock().unwrap().wake_all();
        } else if let Err(why) = release_expired(&node, &locks, &status, &mut last_read).await {
            log::debug!(reason = why.message(); "expired locks cannot be released yet");
        }
    }

    locks.queue.lock().unwrap().wake_all();
}

/// Releases the locks whose leases have expired. `status` must be that of a settled leader.
///
/// `last_read` holds the term, and the last entry that changed the locks, as of the last read of the state.
/// The state is read again only if either has changed.
async fn release_expired(
    node: &Arc<Node>,
    locks: &Arc<Locks>,
    status: &EngineStatus,
    last_read: &mut Option<(u64, Index)>,
) -> Result<(), Error> {
    let version = (status.term.0, node.changes.locks_changed());
    if *last_read != Some(version) {
        let held = read_state(node, state::locks).await?;
        // Releasing a lock wakes the next waiter, unless the releasing call ended before its entry took
        // effect.
        let is_free = |name: &str| held.binary_search_by(|lock| (*lock.name).cmp(name)).is_err();
        locks.queue.lock().unwrap().wake_free(is_free);
        locks.leases.lock().unwrap().set_held_locks(status.term.0, held, Instant::now);
        *last_read = Some(version);
    }

    let expired = locks.leases.lock().unwrap().expire(Instant::now());
    for batch in expired.chunks(FREED_AT_ONCE_MAX) {
        let mut freeing: JoinSet<_> =
            batch.iter().cloned().map(|lock| expire(node.clone(), locks.clone(), lock)).collect();
        while let Some(result) = freeing.join_next().await {
            // A join error means that the node is stopping.
            if let Ok(result) = result {
                result?;
            }
        }
    }
    Ok(())
}

/// Writes the entry that releases one expired lock, and wakes its next waiter.
async fn expire(
    node: Arc<Node>,
    locks: Arc<Locks>,
    ExpiredLease { name, fence, term }: ExpiredLease,
) -> Result<(), Error> {
    let change = LockChange::Expire { name: name.clone(), fence, term };
    let outcome =
        write(&node, Command { session: None, operation: Operation::Lock(change), origin: None }, None).await;
    locks.queue.lock().unwrap().wake(&name);
    if outcome? == Outcome::Lock(LockOutcome::Freed) {
        log::info!(lock = name.as_str(), fence; "the lease of a lock expired; releasing it");
    }
    Ok(())
}
