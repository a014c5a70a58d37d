//! Writes at the leader for a client that cannot retry its request.
//!
//! Invariants:
//! - a write is retried until its outcome is known or its deadline has passed, whichever node leads
//!   meanwhile, and is executed at most once: all attempts have the same stamp;
//! - once the outcome of an attempt is unknown, only a definite outcome resolves that; a later refusal does not;
//! - an attempt does not wait for a node that has been replaced as leader, whose disk may hang;
//! - a blob is confirmed again when the leader has changed or a collection ran in between. Until the write has
//!   ended, this node keeps its copy.

use std::{future::pending, sync::Arc, time::Duration};

use dial::Channel;
use proto::v1::{self as wire, Reason, raft_client::RaftClient};
use raft::NodeId;
use replica::{BlobAcks, Command, Operation, Origin, Proposer, state::Outcome};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::intake::Confirmed;
use crate::{
    Error, Node,
    blobs::{confirm, upload_failed},
    error::{not_executed, unknown},
    peers::dial_known,
    requests::{self, WRITE_TIMEOUT, member, not_leader, try_permit, unconfirmed_write},
};

/// How long a write is retried whose caller has set no deadline.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(50);
/// No retry begins this close to the deadline, so that the caller still learns that its write was not executed.
const RESPONSE_MARGIN: Duration = Duration::from_millis(150);
/// How long a former leader may still respond. A healthy one does, and its refusal leaves no doubt.
const FORMER_LEADER_TIMEOUT_MS: u64 = 200;
/// How long writes may be refused for lack of space before the client gets the error.
const NO_SPACE_TIMEOUT: Duration = Duration::from_secs(2);

/// Writes at the leader and returns the outcome. `blob`: what the operation refers to.
pub async fn write(
    node: &Arc<Node>,
    operation: Operation,
    blob: Option<&mut Confirmed>,
) -> Result<Outcome, Error> {
    write_as(node, None, operation, blob).await
}

/// As [`write()`], for an operation that may delete or replace values.
pub async fn write_as(
    node: &Arc<Node>,
    origin: Option<Origin>,
    operation: Operation,
    blob: Option<&mut Confirmed>,
) -> Result<Outcome, Error> {
    // The future is large, and would otherwise be part of every request's.
    Box::pin(relay(node, Command { session: None, operation, origin }, blob, None)).await
}

/// Writes for a gRPC client that has no session. What the leader would not accept from this node gets a redirect.
pub async fn write_for_plain_client(
    node: &Arc<Node>,
    command: Command,
    mut blob: Option<&mut Confirmed>,
    deadline: Option<Instant>,
) -> Result<Outcome, Error> {
    if command.spec().proposer == Proposer::Leader {
        return write_here(node, command, blob).await;
    }
    // A single attempt needs no session, which would cost a record.
    if member(node)?.engine.status().leader == Some(node.id) {
        match write_here(node, command.clone(), blob.as_deref_mut()).await {
            Err(error) if has_lost_leadership(&error) => {}
            outcome => return outcome,
        }
    }
    let _permit = try_permit(&node.relay.calls, "relayed writes")?;
    Box::pin(relay(node, command, blob, deadline)).await
}

fn has_lost_leadership(error: &Error) -> bool {
    error.outcome() == wire::Outcome::NotExecuted
        && matches!(error.reason(), Reason::NotLeader | Reason::NoLeader | Reason::LeaderChanged)
}

async fn relay(
    node: &Arc<Node>,
    mut command: Command,
    mut blob: Option<&mut Confirmed>,
    deadline: Option<Instant>,
) -> Result<Outcome, Error> {
    let deadline = deadline.unwrap_or_else(|| Instant::now() + RETRY_TIMEOUT);
    let mut session = node.relay.session(member(node)?.engine.status().applied)?;
    command.session = Some(session.stamp);
    let mut doubt = None;
    let mut refused_since = None;
    loop {
        let attempt = async { propose(node, &command, acks(node, blob.as_deref_mut()).await?).await };
        let error = match timeout_at(deadline, attempt).await {
            Ok(Ok(outcome)) => return Ok(outcome),
            Ok(Err(error)) => error,
            Err(_) => return Err(doubt.unwrap_or_else(unconfirmed_write)),
        };
        let is_full = lacks_space(&mut refused_since, error.reason(), Instant::now());
        match (error.outcome(), error.reason()) {
            (wire::Outcome::Unknown, _) => doubt = Some(error.clone()),
            // Another session would not show what became of the first attempt.
            (wire::Outcome::NotExecuted, Reason::SessionExpired) if doubt.is_none() => {
                session.reopen(error.detail().session_index)?;
                command.session = Some(session.stamp);
            }
            (wire::Outcome::NotExecuted, Reason::SessionExpired) => return Err(doubt.unwrap_or(error)),
            (wire::Outcome::NotExecuted, _) if is_full && doubt.is_none() => return Err(error),
            (wire::Outcome::NotExecuted, _) => {}
            _ => return Err(doubt.unwrap_or(error)),
        }
        if Instant::now() + RESPONSE_MARGIN >= deadline || node.is_stopping() {
            return Err(doubt.unwrap_or(error));
        }
        sleep(PAUSE).await;
    }
}

/// Every new leader refuses writes until a quorum has reported its free space, so only uninterrupted refusals count.
fn lacks_space(refused_since: &mut Option<Instant>, reason: Reason, now: Instant) -> bool {
    *refused_since = (reason == Reason::NoRoom).then(|| refused_since.unwrap_or(now));
    refused_since.is_some_and(|since| now - since >= NO_SPACE_TIMEOUT)
}

/// Writes once, if this node leads. For a client that follows redirects and retries by itself.
pub async fn write_here(
    node: &Arc<Node>,
    command: Command,
    blob: Option<&mut Confirmed>,
) -> Result<Outcome, Error> {
    requests::write(node, command, acks(node, blob).await?).await
}

/// The acknowledgements that the first attempt needs are those of the upload.
async fn acks(node: &Arc<Node>, blob: Option<&mut Confirmed>) -> Result<Option<BlobAcks>, Error> {
    let Some(blob) = blob else { return Ok(None) };
    match blob.acks.take() {
        Some(acks) => Ok(Some(acks)),
        None => Box::pin(confirm(node, blob.hash, blob.size))
            .await
            .map(Some)
            .map_err(|error| upload_failed(node, error)),
    }
}

async fn propose(node: &Arc<Node>, command: &Command, acks: Option<BlobAcks>) -> Result<Outcome, Error> {
    let mut status = member(node)?.engine.watch();
    let leader = status.borrow().leader.ok_or_else(|| not_leader(node, None))?;
    let attempt = async {
        match leader == node.id {
            true => requests::write(node, command.clone(), acks).await,
            false => ask(node, leader, command, acks).await,
        }
    };
    let replaced = async {
        if status.wait_for(|status| status.leader.is_some_and(|now| now != leader)).await.is_err() {
            // The engine has stopped, which the attempt reports.
            pending::<()>().await;
        }
        sleep(Duration::from_millis(FORMER_LEADER_TIMEOUT_MS)).await;
    };
    tokio::select! {
        biased;
        outcome = attempt => outcome,
        // The entry may be committed. If so, a retry with the same stamp gets its outcome from the new leader.
        () = replaced => Err(unknown(Reason::LeaderChanged, "the leader changed")),
    }
}

async fn ask(
    node: &Arc<Node>,
    leader: NodeId,
    command: &Command,
    acks: Option<BlobAcks>,
) -> Result<Outcome, Error> {
    let request = wire::ProposeRequest {
        cluster_id: member(node)?.cluster_id.to_vec().into(),
        from: node.id.0,
        command: command.encode().into(),
        answers: acks.map(|acks| wire::HaveAnswers {
            term: acks.term.0,
            collect: acks.collect,
            nodes: acks.nodes.into_iter().map(|id| id.0).collect(),
        }),
    };
    let mut client = connect(node, leader).await?;
    let answer = match timeout(2 * WRITE_TIMEOUT, client.propose(request)).await {
        Ok(Ok(answer)) => answer.into_inner(),
        failed => {
            // In an open cluster, another node may answer at the leader's address by now.
            node.relay.leader.lock().unwrap().take();
            let error = match failed {
                Ok(Err(status)) => Error::from_peer(&status),
                _ => None,
            };
            return Err(error.unwrap_or_else(|| unknown(Reason::LeaderChanged, "the leader did not answer")));
        }
    };
    Outcome::decode(&answer.outcome)
        .map_err(|_| unknown(Reason::Malformed, "the leader's answer is not understood"))
}

async fn connect(node: &Arc<Node>, leader: NodeId) -> Result<RaftClient<Channel>, Error> {
    let known = || node.relay.leader.lock().unwrap().clone().filter(|(id, _)| *id == leader);
    if let Some((_, client)) = known() {
        return Ok(client);
    }
    let _dialing = node.relay.dialing.lock().await;
    if let Some((_, client)) = known() {
        return Ok(client);
    }
    let client = Box::pin(dial_known(node, leader))
        .await
        .map_err(|_| not_executed(Reason::NoLeader, format!("node {leader} leads and cannot be reached")))?;
    *node.relay.leader.lock().unwrap() = Some((leader, client.clone()));
    Ok(client)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_of_two_new_leaders_are_no_full_disk() {
        let (mut since, start) = (None, Instant::now());
        let mut after =
            |timeouts, reason| lacks_space(&mut since, reason, start + NO_SPACE_TIMEOUT * timeouts);
        assert!(!after(0, Reason::NoRoom) && !after(1, Reason::NotLeader) && !after(2, Reason::NoRoom));
        assert!(after(3, Reason::NoRoom));
    }
}
