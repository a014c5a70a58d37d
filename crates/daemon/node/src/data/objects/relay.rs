//! Writes at the leader for a client that cannot retry its request, or only at great cost.
//!
//! Invariants:
//! - a write is retried until its outcome is known or its deadline has passed, whichever node leads
//!   meanwhile, and is executed at most once: all attempts have the same *stamp* (session and serial number);
//! - once the outcome of an attempt is unknown, only a definite outcome resolves that; a later refusal does
//!   not;
//! - a session of the client is never reopened, because only the client knows of all its attempts;
//! - an attempt does not wait for a node that has been replaced as leader, whose disk may hang;
//! - a blob is confirmed again when the leader has changed or a collection ran in between. Until the write
//!   has ended, this node keeps its copy.

use std::{future::pending, sync::Arc, time::Duration};

use proto::v1::{self as wire, Reason};
use replica::{BlobAcks, Command, Operation, Proposer, state::Outcome};
use tokio::time::{Instant, sleep};

use super::{deposed, forward::forward, incoming::ConfirmedBlob, proposal::Proposal};
use crate::{
    Error, Node,
    blobs::{confirm, sleep_until_postponed, upload_failed},
    engine::requests::{RESPONSE_MARGIN, RETRY_TIMEOUT, member, not_leader, try_permit, unconfirmed_write},
    error::unknown,
};

const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How often `write_here` has a blob confirmed again, before the client gets the refusal.
const RECONFIRMATIONS_MAX: usize = 2;
/// How long a former leader may still respond. A healthy one does, and its refusal leaves no doubt.
const FORMER_LEADER_TIMEOUT: Duration = Duration::from_millis(200);
/// How long writes may be refused for lack of space before the client gets the error.
const NO_SPACE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a write is retried.
#[derive(Clone, Copy)]
enum RelayLimit {
    /// Until the client's own deadline.
    Deadline(Instant),
    /// For this long, not counting the time in which the blob is on its way to the peers.
    Stall(Duration),
}

/// Writes an operation at whichever node leads, retrying for up to `RETRY_TIMEOUT`. `blob` is the blob that
/// the operation refers to, if any.
pub async fn write(
    node: &Arc<Node>,
    operation: Operation,
    blob: Option<&mut ConfirmedBlob>,
) -> Result<Outcome, Error> {
    write_proposal(node, Proposal::new(Command { session: None, operation, origin: None }), blob).await
}

/// Like [`write()`], but takes a whole proposal, whose command may have an origin.
pub async fn write_proposal(
    node: &Arc<Node>,
    proposal: Proposal,
    blob: Option<&mut ConfirmedBlob>,
) -> Result<Outcome, Error> {
    // The future is large, and would otherwise be part of every request's.
    Box::pin(relay(node, proposal, blob, RelayLimit::Stall(RETRY_TIMEOUT))).await
}

/// Writes for a gRPC client that has no session: directly if this node leads, or else relayed and retried
/// until `deadline`. A command that only the leader may propose is never relayed; the client gets a redirect.
pub async fn write_for_plain_client(
    node: &Arc<Node>,
    proposal: Proposal,
    mut blob: Option<&mut ConfirmedBlob>,
    deadline: Option<Instant>,
) -> Result<Outcome, Error> {
    if proposal.command.spec().proposer == Proposer::Leader {
        return write_here(node, proposal, blob).await;
    }

    // A single attempt needs no session, which would cost a record. But a new leader refuses writes until a
    // quorum has answered it, and so has reported its free space.
    if member(node)?.engine.status().settled_leader {
        match write_here(node, proposal.clone(), blob.as_deref_mut()).await {
            Err(error) if may_be_election(&error) => {}
            outcome => return outcome,
        }
    }

    let _permit = try_permit(&node.relay.calls, "relayed writes")?;
    let limit = deadline.map_or(RelayLimit::Stall(RETRY_TIMEOUT), RelayLimit::Deadline);
    Box::pin(relay(node, proposal, blob, limit)).await
}

/// Returns whether the write was refused for a reason that a change of leader can cause.
fn may_be_election(error: &Error) -> bool {
    error.outcome() == wire::Outcome::NotExecuted
        && matches!(
            error.reason(),
            Reason::NotLeader | Reason::NoLeader | Reason::LeaderChanged | Reason::Busy
        )
}

/// Repeats a write until it has an outcome, a retry is pointless, or the deadline is near. If any attempt may have
/// been executed, the error says that the outcome is unknown.
///
/// A write that comes without its client's stamp gets one from this node's sessions.
async fn relay(
    node: &Arc<Node>,
    mut proposal: Proposal,
    mut blob: Option<&mut ConfirmedBlob>,
    limit: RelayLimit,
) -> Result<Outcome, Error> {
    let started_at = Instant::now();
    let progress = blob.as_ref().map(|blob| blob.progress.clone());
    let deadline = || match (limit, &progress) {
        (RelayLimit::Deadline(deadline), _) => deadline,
        (RelayLimit::Stall(time), Some(progress)) => progress.stalls_at(started_at, time),
        (RelayLimit::Stall(time), None) => started_at + time,
    };

    let mut own_session = None;
    if proposal.command.session.is_none() {
        let session = own_session.insert(node.relay.session(member(node)?.engine.status().applied)?);
        proposal.command.session = Some(session.stamp);
    }

    let mut unknown_outcome = None;
    let mut refused_since = None;
    loop {
        let attempt = async { propose(node, &proposal, acks(node, blob.as_deref_mut()).await?).await };
        let result = tokio::select! {
            biased;
            result = attempt => result,
            () = sleep_until_postponed(deadline) => return Err(unknown_outcome.unwrap_or_else(unconfirmed_write)),
        };
        let Err(error) = result else { return result };

        let is_full = lacks_space(&mut refused_since, error.reason(), Instant::now());
        match (error.outcome(), error.reason()) {
            // The write may have been executed. A retry with the same stamp finds out.
            (wire::Outcome::Unknown, _) => unknown_outcome = Some(error.clone()),
            (wire::Outcome::NotExecuted, Reason::SessionExpired) => match &mut own_session {
                // No attempt was executed, so it is safe to start over in a new session.
                Some(session) if unknown_outcome.is_none() => {
                    session.reopen(error.detail().session_index)?;
                    proposal.command.session = Some(session.stamp);
                }
                // A new session would not show what became of an earlier attempt, here or at another node.
                _ => return Err(unknown_outcome.unwrap_or(error)),
            },
            // Other refusals are retried, unless the disks stay full.
            (wire::Outcome::NotExecuted, _) if is_full && unknown_outcome.is_none() => return Err(error),
            (wire::Outcome::NotExecuted, _) => {}
            _ => return Err(unknown_outcome.unwrap_or(error)),
        }

        if Instant::now() + RESPONSE_MARGIN >= deadline() || node.is_stopping() {
            return Err(unknown_outcome.unwrap_or(error));
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Returns true once every attempt for `NO_SPACE_TIMEOUT` has been refused for lack of space.
///
/// One refusal proves nothing: a new leader refuses writes until a quorum has reported its free space. Any
/// other error resets `refused_since`.
fn lacks_space(refused_since: &mut Option<Instant>, reason: Reason, now: Instant) -> bool {
    *refused_since = (reason == Reason::NoRoom).then(|| refused_since.unwrap_or(now));
    refused_since.is_some_and(|since| now - since >= NO_SPACE_TIMEOUT)
}

/// Writes for a client that follows redirects and retries by itself. If the leader has changed while that client
/// uploaded the blob, the write is relayed with its stamp, which saves it from sending the bytes again.
pub async fn write_for_direct_client(
    node: &Arc<Node>,
    proposal: Proposal,
    blob: Option<&mut ConfirmedBlob>,
) -> Result<Outcome, Error> {
    let upload_began_at = blob.as_ref().and_then(|blob| blob.upload_began_at);
    match upload_began_at.filter(|_| proposal.command.session.is_some()) {
        Some(began_at) => Box::pin(write_here_or_relay(node, proposal, blob, began_at)).await,
        None => write_here(node, proposal, blob).await,
    }
}

/// Writes the blob that a direct client has been uploading since `began_at`.
async fn write_here_or_relay(
    node: &Arc<Node>,
    proposal: Proposal,
    mut blob: Option<&mut ConfirmedBlob>,
    began_at: Instant,
) -> Result<Outcome, Error> {
    // The leader's own refusals go to the client at once, as those of its other writes do.
    let mut unknown_outcome = None;
    let status = member(node)?.engine.status();
    if status.leader == Some(node.id) && blob.as_ref().is_some_and(|blob| blob.acks.is_some()) {
        let has_term_changed =
            || node.member().is_some_and(|member| member.engine.status().term != status.term);
        match write_here(node, proposal.clone(), blob.as_deref_mut()).await {
            Err(error) if may_be_election(&error) => {}
            Err(error) if error.outcome() == wire::Outcome::Unknown && has_term_changed() => {
                unknown_outcome = Some(error);
            }
            outcome => return outcome,
        }
    }

    let limit = RelayLimit::Stall(deposed::patience(began_at.elapsed()));
    Box::pin(relay(node, proposal, blob, limit)).await.map_err(|error| unknown_outcome.unwrap_or(error))
}

/// Writes on this node, and fails unless it leads.
///
/// Only the write of a blob is repeated here. A `collect` entry can invalidate its confirmations at any moment,
/// and a client that reads from a pipe cannot send the bytes again.
pub async fn write_here(
    node: &Arc<Node>,
    proposal: Proposal,
    blob: Option<&mut ConfirmedBlob>,
) -> Result<Outcome, Error> {
    let Some(blob) = blob else { return proposal.write(node, None).await };

    for _ in 0..RECONFIRMATIONS_MAX {
        match proposal.clone().write(node, acks(node, Some(blob)).await?).await {
            Err(error) if may_need_confirmation(node, &error) => sleep(RETRY_PAUSE).await,
            outcome => return outcome,
        }
    }
    proposal.write(node, acks(node, Some(blob)).await?).await
}

/// Returns whether a write may have been refused only for outdated confirmations. That refusal has the reason
/// `LeaderChanged`, although this node still leads.
fn may_need_confirmation(node: &Node, error: &Error) -> bool {
    error.outcome() == wire::Outcome::NotExecuted
        && error.reason() == Reason::LeaderChanged
        && node.member().is_some_and(|member| member.engine.status().leader == Some(node.id))
}

/// Returns the nodes' confirmations that they hold the write's blob, or `None` if it has no blob. The first
/// attempt uses those from the upload, if any. A retry asks the nodes again.
async fn acks(node: &Arc<Node>, blob: Option<&mut ConfirmedBlob>) -> Result<Option<BlobAcks>, Error> {
    let Some(blob) = blob else { return Ok(None) };
    match blob.acks.take() {
        Some(acks) => Ok(Some(acks)),
        None => Box::pin(confirm(node, blob.hash, blob.size, &blob.progress))
            .await
            .map(Some)
            .map_err(|error| upload_failed(node, error)),
    }
}

/// Makes one attempt at the current leader, which may be this node. Gives up with an unknown outcome shortly
/// after another node has become the leader.
async fn propose(node: &Arc<Node>, proposal: &Proposal, acks: Option<BlobAcks>) -> Result<Outcome, Error> {
    let mut status = member(node)?.engine.watch();
    let leader = status.borrow().leader.ok_or_else(|| not_leader(node, None))?;

    let attempt = async {
        if leader == node.id {
            proposal.clone().write(node, acks).await
        } else {
            forward(node, leader, proposal, acks).await
        }
    };
    let leader_replaced = async {
        if status.wait_for(|status| status.leader.is_some_and(|current| current != leader)).await.is_err() {
            // The engine has stopped, which the attempt reports.
            pending::<()>().await;
        }
        sleep(FORMER_LEADER_TIMEOUT).await;
    };

    tokio::select! {
        biased;
        outcome = attempt => outcome,
        // The entry may be committed. If so, a retry with the same stamp gets its outcome from the new
        // leader.
        () = leader_replaced => Err(unknown(Reason::LeaderChanged, "the leader changed")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_of_two_new_leaders_are_no_full_disk() {
        let mut since = None;
        let start = Instant::now();
        let mut after =
            |timeouts, reason| lacks_space(&mut since, reason, start + NO_SPACE_TIMEOUT * timeouts);
        assert!(!after(0, Reason::NoRoom) && !after(1, Reason::NotLeader) && !after(2, Reason::NoRoom));
        assert!(after(3, Reason::NoRoom));
    }
}
