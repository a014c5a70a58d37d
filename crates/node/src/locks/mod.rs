//! Locks, as the leader keeps them.
//!
//! The state says who holds a lock, and only entries of the log change that. That a holder is alive costs no
//! entry: the leader remembers when it last heard from each holder, and frees a lock by an entry once its
//! holder has been silent for the lock's time.
//!
//! Invariants, for a holder that counts this time from the start of its last successful renewal:
//! - nobody else gets the lock before the holder's time is over. The leader counts from a later time, the
//!   arrival of the renewal; a new leader counts again from when it has become the leader;
//! - a renewal succeeds only if this node still led after it had arrived, which a read index proves. So each
//!   later leader begins to count after that;
//! - once the leader has begun to free a lock, the lock cannot be renewed;
//! - the entry that frees a silent holder's lock counts only in the log of the term in which the leader has
//!   listened.

mod holding;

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

use crate::{
    Error, Node,
    engine::EngineStatus,
    requests::{blocking, write},
    shared::locks::leases::Silent,
};

pub use holding::{Asked, free, list, renew, take};

/// Between two looks for silent holders.
const PERIOD_MS: u64 = 1_000;
/// Locks of silent holders that are freed at a time.
const FREED_AT_ONCE_MAX: usize = 64;

/// Frees the locks of silent holders while this node is the leader. Runs as long as the node.
pub async fn keep_locks(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let mut seen = None;
    while timeout(Duration::from_millis(PERIOD_MS), node.stopped()).await.is_err() {
        node.locks.queue.lock().unwrap().forget(Instant::now());
        let status = member.engine.status();
        if !status.settled_leader {
            // They have to wait at the new leader.
            node.locks.queue.lock().unwrap().wake_all();
        } else if node.features.level() >= 3
            && let Err(why) = look(&node, &status, &mut seen).await
        {
            log::debug!(reason = why.message(); "the locks of silent holders stay for now");
        }
    }
    node.locks.queue.lock().unwrap().wake_all();
}

/// `status`: that of a settled leader. `seen`: the term at the last look at the state, and the last entry that
/// had changed the locks then. The state is read only if one of them is another now.
async fn look(node: &Arc<Node>, status: &EngineStatus, seen: &mut Option<(u64, Index)>) -> Result<(), Error> {
    let now = (status.term.0, node.changes.locks_changed());
    if *seen != Some(now) {
        let state = node.state.get();
        let held = blocking(move || state::locks(&*state)).await?;
        // Whoever frees a lock wakes the next one, unless its own call ended before the entry took effect.
        let is_free = |name: &str| held.binary_search_by(|lock| (*lock.name).cmp(name)).is_err();
        node.locks.queue.lock().unwrap().wake_free(is_free);
        node.locks.leases.lock().unwrap().see(status.term.0, held, Instant::now);
        *seen = Some(now);
    }
    let silent = node.locks.leases.lock().unwrap().give_up(Instant::now());
    for some in silent.chunks(FREED_AT_ONCE_MAX) {
        let mut freeing: JoinSet<_> = some.iter().cloned().map(|lock| expire(node.clone(), lock)).collect();
        while let Some(freed) = freeing.join_next().await {
            // Otherwise the node is stopping.
            if let Ok(freed) = freed {
                freed?;
            }
        }
    }
    Ok(())
}

async fn expire(node: Arc<Node>, Silent { name, fence, term }: Silent) -> Result<(), Error> {
    let change = LockChange::Expire { name: name.clone(), fence, term };
    let freed = write(&node, Command { session: None, operation: Operation::Lock(change) }, None).await;
    node.locks.queue.lock().unwrap().wake(&name);
    if freed? == Outcome::Lock(LockOutcome::Freed) {
        log::info!(lock = name.as_str(), fence; "nothing was heard from the holder of a lock, so it is free");
    }
    Ok(())
}
