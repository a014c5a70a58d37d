//! Takes a board out of its cluster, so that it can join another one as a new node. That is how the old boards
//! return after `cluster recover`. The *target* is the cluster of the token.
//!
//! Joining erases what only this board has, which may be an only copy. So the board leaves only if:
//! - a leader of the target has accepted the token, and does not count this node as a member;
//! - the owner has confirmed with the name of the cluster that the board leaves, for this very target;
//! - the board is not the only voter of its cluster.
//!
//! Leaving itself deletes nothing. The node records durably that its id is retired, and restarts. That start sets its
//! files aside and keeps its blobs, as for a suspect. Until the blank node has joined, `cluster recover` can take the
//! files back.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use proto::v1::{self as wire, Reason, admit_request::Who as Applicant};
use storage::DataDir;
use tokio::{
    task::{JoinSet, spawn_blocking},
    time::sleep,
};
use trust::{KeyPair, Token};

use super::{
    joining::{CANDIDATES_MAX, ROUND_PAUSE, ROUNDS, call_admit, connect, parse_token, search},
    summary::summarize,
};
use crate::{
    Error, Member, Node,
    error::{malformed, not_executed, rejected, stopping},
};

/// The time in which the response reaches the caller, before the process restarts.
const RESPONSE_TIME: Duration = Duration::from_millis(200);

/// Describes both clusters, and leaves this board's if the request confirms that.
pub async fn leave(
    node: &Arc<Node>,
    request: wire::LeaveClusterRequest,
) -> Result<wire::LeaveClusterResponse, Error> {
    let _guard = node.tls.entering.lock().await;
    let token = parse_token(&request.token)?;
    let (Some(member), Some(_)) = (node.member(), node.tls.current()) else {
        return Err(rejected(Reason::NotAMember, "this board belongs to no closed cluster"));
    };
    refuse_only_voter(node, member)?;

    let (own, accepted) =
        tokio::join!(summarize(node, member), find_target(node, member, &token, request.addresses));
    let wire::AdmitResponse { summary: target, addresses, formed_id, .. } = accepted?;
    let response = wire::LeaveClusterResponse { own: Some(own), target, addresses };
    if request.confirmed_name.is_empty() {
        return Ok(response);
    }

    if request.confirmed_name != node.config.cluster_name.as_str() || request.confirmed_target_id != formed_id
    {
        return Err(rejected(
            Reason::OtherCluster,
            "the confirmation names other clusters; nothing was changed",
        ));
    }
    // The search took seconds, in which the other voters may have been removed.
    refuse_only_voter(node, member)?;

    // This runs to its end even if the caller is interrupted, so that no retired node goes on serving.
    let target_id = crate::convert::cluster_id(&formed_id).map_err(malformed)?;
    tokio::spawn(retire(node.clone(), target_id)).await.map_err(|_| stopping())??;
    Ok(response)
}

fn refuse_only_voter(node: &Node, member: &Member) -> Result<(), Error> {
    let membership = &member.engine.status().membership;
    if !membership.is_voter(node.id)
        || membership.members().any(|id| id != node.id && membership.is_voter(id))
    {
        return Ok(());
    }

    let message = format!(
        "this board is the only voter of its cluster, which would end with all its data. If the other boards are to \
         join this one, run `sudo rusty-kv token new` here. To give this cluster up, save it with `sudo rusty-kv \
         backup DIR` here; then {}",
        node.how_to_start_blank()
    );
    Err(rejected(Reason::LastVoter, message))
}

/// Records that the node must not start under its id again, and has the process restart soon.
async fn retire(node: Arc<Node>, target_id: [u8; 16]) -> Result<(), Error> {
    let data_dir = node.config.data_dir.clone();
    let recorded =
        spawn_blocking(move || DataDir::leave_for(&data_dir, target_id)).await.map_err(|_| stopping())?;
    recorded.map_err(|error| not_executed(Reason::NoRoom, error.to_string()))?;

    log::warn!(target:% = hex::encode(target_id); "this board leaves its cluster, and restarts as a new node");
    tokio::spawn(async move {
        sleep(RESPONSE_TIME).await;
        node.shutdown.request_restart();
    });
    Ok(())
}

/// Returns the answer of a leader that accepts the token, and of whose cluster this node is no member.
///
/// This board's own cluster may answer too, with the same name and authority. So all addresses are asked, and a
/// refusal counts only if nobody accepts. They are the `given` ones, or else those of mDNS and of the old members.
async fn find_target(
    node: &Arc<Node>,
    member: &Member,
    token: &Token,
    given: Vec<String>,
) -> Result<wire::AdmitResponse, Error> {
    let mut addresses = given;
    if addresses.is_empty() {
        let members = member.engine.status().membership.members().collect::<Vec<_>>();
        addresses.extend(
            members.into_iter().flat_map(|id| node.book.addresses_of(id)).map(|known| known.to_string()),
        );
        addresses.extend(search(node, true).await);
    }
    let mut waiting: BTreeSet<String> = addresses.into_iter().take(CANDIDATES_MAX).collect();

    let message = "no other cluster is in sight; name the address of one of its boards with --addr";
    let mut best_error = not_executed(Reason::UnknownNode, message);
    let mut settled = BTreeSet::new();
    for round in 0..ROUNDS {
        if round > 0 {
            sleep(ROUND_PAUSE).await;
        }

        let mut inquiries = JoinSet::new();
        for address in std::mem::take(&mut waiting).difference(&settled) {
            inquiries.spawn(inquire(node.clone(), token.clone(), address.clone()));
        }
        while let Some(Ok((address, answer))) = inquiries.join_next().await {
            let error = match answer {
                Ok(mut answer) if !answer.is_member => {
                    answer.addresses.insert(0, address);
                    return Ok(answer);
                }
                Ok(_) => {
                    rejected(Reason::NotAMember, "the token is of the cluster that this board belongs to")
                }
                Err(error) => error,
            };

            // Only an election is worth another round.
            match error.reason() {
                Reason::NotLeader if waiting.len() < CANDIDATES_MAX => {
                    waiting.insert(error.detail().leader_address.clone());
                }
                Reason::NoLeader | Reason::LeaderChanged | Reason::TimedOut => drop(waiting.insert(address)),
                _ => drop(settled.insert(address)),
            }
            if rank(&error) >= rank(&best_error) {
                best_error = error;
            }
        }
        if waiting.is_subset(&settled) {
            break;
        }
    }
    Err(best_error)
}

/// Orders the failures at several addresses by how much they say. This board's own cluster does not know a token of
/// the target, so that refusal comes after those of a leader that knows it.
fn rank(error: &Error) -> u8 {
    match error.reason() {
        Reason::UnknownNode => 0,
        Reason::NotLeader | Reason::NoLeader | Reason::LeaderChanged | Reason::TimedOut => 1,
        Reason::NotAdmitted if error.cause() == wire::Cause::TokenUnknown => 2,
        _ => 3,
    }
}

/// Asks the node at `address` whether it would admit this board with the token.
async fn inquire(
    node: Arc<Node>,
    token: Token,
    address: String,
) -> (String, Result<wire::AdmitResponse, Error>) {
    let answer = async {
        // The proof needs a request, although nothing is signed.
        let csr = KeyPair::make().and_then(|key| key.csr());
        let csr = csr.map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;
        let me = Some(crate::convert::identity_to_wire(&node.identity()));
        let who = Applicant::Inquirer(wire::NodeApplicant { me });

        let connection = connect(&address, token.ca_hash).await;
        call_admit(&token, &csr, who, &address, connection).await
    };
    let answer = answer.await;
    (address, answer)
}
