//! The steps that every data call has in common: find the cluster, ask the engine, and wait for a limited
//! time. The engine's failures become errors for the client here.
//!
//! A *read barrier* waits until this node has applied every write that was acknowledged before it. A read of
//! the local state that follows a barrier is linearizable.

use std::{sync::Arc, time::Duration};

use proto::v1::{self as wire, ErrorDetail, Reason};
use replica::{BlobAcks, Command, Failure, Reply, state::Outcome};
use storage::StateStore;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::spawn_blocking,
    time::{Instant, sleep, timeout_at},
};

use crate::{
    Error, Member, Node,
    access::security::{caller::revoked, current_login},
    engine::Request,
    error::{
        not_executed, redirect, rejected, session_expired, space_reserved, stopping, unknown, unreadable,
    },
};

/// A write whose entry is not applied after this time has an unknown outcome.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// A read waits this long for a leader to confirm it: longer than an election.
pub const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest wait of a [`patient_read_barrier`]: as long as that of the write behind it.
pub const PATIENT_READ_TIMEOUT: Duration = RETRY_TIMEOUT;
const READ_RETRY_PAUSE: Duration = Duration::from_millis(10);
/// How long to retry a write if its caller has set no deadline.
pub const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// No retry begins this close to the deadline, so that the caller still learns that its write was not
/// executed.
pub const RESPONSE_MARGIN: Duration = Duration::from_millis(150);

/// Returns this node's part in its cluster. Fails if the node is stopping, was removed, or has no cluster
/// yet.
pub fn member(node: &Node) -> Result<&Member, Error> {
    if node.is_stopping() {
        return Err(stopping());
    }
    // A removed node no longer has a leader, so each of its reads would wait in vain.
    if node.is_removed() {
        return Err(not_executed(Reason::Removed, node.removed_message()));
    }

    node.member().ok_or_else(|| {
        not_executed(
            Reason::Unformed,
            format!("this node belongs to no cluster yet: {}", node.unformed.waits_for()),
        )
    })
}

/// Returns the term in which this node leads. On any other member, fails as `not_leader` does.
pub fn leads(node: &Node) -> Result<raft::Term, Error> {
    let status = member(node)?.engine.status();
    if status.leader == Some(node.id) { Ok(status.term) } else { Err(not_leader(node, status.leader)) }
}

/// Takes a permit without waiting, or fails with `Overloaded`. `what` names the limited operations in the
/// message, such as "uploads".
pub fn try_permit(permits: &Arc<Semaphore>, what: &str) -> Result<OwnedSemaphorePermit, Error> {
    let permit = permits.clone().try_acquire_owned();
    permit
        .map_err(|_| not_executed(Reason::Overloaded, format!("too many {what} are in progress; try again")))
}

/// Proposes a command and returns once it is applied here. Only the leader accepts it. If the command refers
/// to a blob, `acks` are the nodes' confirmations that they hold the blob.
pub async fn write(node: &Arc<Node>, command: Command, acks: Option<BlobAcks>) -> Result<Outcome, Error> {
    let started_at = Instant::now();
    let result = propose(node, command, acks).await;
    count_write(node, started_at, result.as_ref().err().map(Error::detail));
    result
}

/// Records a write's duration or failure in the metrics. Call it once for each write, when it is answered.
pub fn count_write(node: &Node, started_at: Instant, error: Option<&ErrorDetail>) {
    match error.map(|error| (error.outcome(), error.reason())) {
        None => node.counts.writes.add(started_at.elapsed()),
        Some((wire::Outcome::Unknown, _)) => node.counts.writes_unknown.add_one(),
        // A caller that is redirected to the leader retries its write there.
        Some((wire::Outcome::NotExecuted, reason)) if reason != Reason::NotLeader => {
            node.counts.writes_not_executed.add_one()
        }
        Some(_) => {}
    }
}

/// Hands a command to the engine, and waits up to `WRITE_TIMEOUT` for its outcome.
async fn propose(node: &Arc<Node>, command: Command, acks: Option<BlobAcks>) -> Result<Outcome, Error> {
    let engine = &member(node)?.engine;
    let answer = engine
        .request(|reply| Request::Write { command, acks, login: current_login::get(), reply })
        .map_err(|_| refused(node, Failure::Overloaded))?;

    match timeout_at(Instant::now() + WRITE_TIMEOUT, answer).await {
        Ok(Ok(Reply::Written(Outcome::Expired { index }))) => Err(session_expired(index)),
        Ok(Ok(Reply::Written(outcome))) => Ok(outcome),
        Ok(Ok(Reply::Unknown)) => Err(fate_unknown()),
        Ok(Ok(Reply::NotExecuted(failure))) => Err(refused(node, failure)),
        Ok(Ok(_)) => unreachable!("a write is not answered as anything else"),
        Ok(Err(_)) => Err(unknown(Reason::Stopping, "the node stopped while the write was in flight")),
        Err(_) => Err(unconfirmed_write()),
    }
}

/// The error for a write whose outcome can no longer be found out: a later write of the session was applied
/// first, or a snapshot replaced the entries that would show it.
pub fn fate_unknown() -> Error {
    unknown(Reason::LeaderChanged, "what became of the write is not known here any more")
}

/// The error for a write whose deadline has passed. The write may still take effect.
pub fn unconfirmed_write() -> Error {
    unknown(
        Reason::TimedOut,
        "the write was not confirmed in time: fewer than a quorum of nodes answer the leader",
    )
}

/// Runs work that reads the disk on a thread that may block.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, replica::Error> + Send + 'static,
) -> Result<T, Error> {
    match spawn_blocking(work).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(unreadable(&error)),
        Err(_) => Err(stopping()),
    }
}

/// Reads this node's state, which may lag behind the cluster's, on a thread that may block.
pub async fn read_state<T: Send + 'static>(
    node: &Node,
    read: impl FnOnce(&dyn StateStore) -> Result<T, replica::Error> + Send + 'static,
) -> Result<T, Error> {
    let state = node.state.get();
    blocking(move || read(&*state)).await
}

/// A linearizable read: [`read_barrier`], then [`read_state`].
pub async fn read_current<T: Send + 'static>(
    node: &Arc<Node>,
    read: impl FnOnce(&dyn StateStore) -> Result<T, replica::Error> + Send + 'static,
) -> Result<T, Error> {
    read_barrier(node).await?;
    read_state(node, read).await
}

/// The error for a read that no leader has confirmed by its deadline.
pub fn unconfirmed_read() -> Error {
    not_executed(
        Reason::TimedOut,
        "no leader confirmed the read in time: fewer than a quorum of nodes answer each other",
    )
}

/// Returns once everything acknowledged before the call is applied here. Refusals, as during an election, are
/// retried for up to `READ_TIMEOUT`.
pub async fn read_barrier(node: &Arc<Node>) -> Result<(), Error> {
    let deadline = Instant::now() + READ_TIMEOUT;
    read_barrier_until(node, || deadline).await
}

/// Like [`read_barrier`], for a client that may not try again, such as a camera. On a busy link it waits up to
/// `PATIENT_READ_TIMEOUT`, but it ends once it has waited for `READ_TIMEOUT` without a sign of a leader.
pub async fn patient_read_barrier(node: &Arc<Node>) -> Result<(), Error> {
    let started_at = Instant::now();
    let mut heard_at = started_at;
    read_barrier_until(node, || {
        heard_at = node.leader_contact().map_or(heard_at, |contact| contact.at.max(heard_at));
        (heard_at + READ_TIMEOUT).min(started_at + PATIENT_READ_TIMEOUT)
    })
    .await
}

/// Waits for a read barrier until `deadline`, which may be postponed meanwhile.
async fn read_barrier_until(node: &Arc<Node>, mut deadline: impl FnMut() -> Instant) -> Result<(), Error> {
    let engine = &member(node)?.engine;

    loop {
        let mut answer = engine
            .request(|reply| Request::Read { reply })
            .map_err(|_| refused(node, Failure::Overloaded))?;
        let answer = loop {
            match timeout_at(deadline(), &mut answer).await {
                Ok(answer) => break answer,
                Err(_) if Instant::now() >= deadline() => return Err(unconfirmed_read()),
                Err(_) => {}
            }
        };

        match answer {
            Ok(Reply::ReadNow) => return Ok(()),
            Ok(Reply::NotExecuted(failure)) if Instant::now() >= deadline() => {
                return Err(refused(node, failure));
            }
            Ok(Reply::NotExecuted(_)) => sleep(READ_RETRY_PAUSE).await,
            Ok(_) => unreachable!("a read is not answered as anything else"),
            Err(_) => return Err(stopping()),
        }
    }
}

/// Waits for a read barrier, and then fails if the current request's login has been revoked. A request
/// without a login passes at once.
pub async fn confirm_login(node: &Arc<Node>) -> Result<(), Error> {
    let Some(login) = current_login::get() else { return Ok(()) };
    read_barrier(node).await?;
    if node.revocations.contains(login) { Err(revoked()) } else { Ok(()) }
}

/// Repeats [`confirm_login`] while this node is behind or has no leader, until the caller's deadline.
pub async fn confirm_login_until(node: &Arc<Node>, deadline: Option<Instant>) -> Result<(), Error> {
    let now = Instant::now();
    let time_left = deadline.map_or(RETRY_TIMEOUT, |deadline| deadline - now);
    let give_up_at = now + time_left - RESPONSE_MARGIN.min(time_left / 2);

    loop {
        match timeout_at(give_up_at, confirm_login(node)).await {
            Ok(Err(error))
                if matches!(error.reason(), Reason::TimedOut | Reason::NoLeader | Reason::NotLeader) => {}
            Ok(result) => return result,
            Err(_) => {
                let message =
                    "this node has not caught up with a leader in time; try again, or at another node";
                return Err(not_executed(Reason::TimedOut, message));
            }
        }
    }
}

/// Converts the engine's refusal of a request into the error for the client.
pub fn refused(node: &Node, failure: Failure) -> Error {
    match failure {
        Failure::NotLeader(leader) => not_leader(node, leader),
        Failure::Overloaded => {
            not_executed(Reason::Overloaded, "too many writes wait for their commit; try again")
        }
        Failure::NoSpace => not_executed(
            Reason::NoRoom,
            "the leader or a quorum of nodes is short of disk space (`rusty-kv status` shows which); delete \
             data or free space there. If none is, a quorum has not reported its space yet; try again",
        ),
        Failure::SpaceReserved => space_reserved(),
        Failure::Revoked => revoked(),
        // Clients give up on `Busy` after two seconds, but wait out a change of the leader until their
        // timeout.
        Failure::NewLeader => not_executed(
            Reason::LeaderChanged,
            "the leader is new, and waits until a quorum of nodes has caught up; try again",
        ),
        Failure::LevelInactive => {
            not_executed(Reason::Busy, "the cluster is still enabling this feature; try again")
        }
        Failure::BelowFloor => not_executed(
            Reason::LeaderChanged,
            "the leader has not raised the cluster's feature level yet; try again, and if this lasts, upgrade and \
             restart all boards",
        ),
        Failure::Overwritten => {
            not_executed(Reason::LeaderChanged, "the leader changed and the write was dropped; try again")
        }
        Failure::Busy => not_executed(
            Reason::Busy,
            "another change of the membership is in progress, or the leader is new; try again",
        ),
        Failure::Invalid(why) => rejected(Reason::Malformed, why),
        Failure::BlobNotHeld => {
            not_executed(Reason::LeaderChanged, "the leader changed during the upload; try again")
        }
    }
}

/// The error for a request that needs the leader: a redirect to it, or `NoLeader` if none is known.
pub fn not_leader(node: &Node, leader: Option<raft::NodeId>) -> Error {
    let Some(leader) = leader else {
        return not_executed(
            Reason::NoLeader,
            "no leader is known: an election is running, or fewer than a quorum of nodes are up",
        );
    };

    let address = if leader == node.id {
        Some(format!("127.0.0.1:{}", node.config.port))
    } else {
        node.book.addresses_of(leader).first().map(ToString::to_string)
    };
    redirect(leader, address.unwrap_or_default())
}
