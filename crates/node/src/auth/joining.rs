//! How a board joins a closed cluster: it finds a member, verifies the cluster against the token, proves the
//! token's secret, and joins as a learner.
//!
//! The token names the authority, so the board does not trust whichever node answers first. The proof is bound to
//! the TLS session, so a man in the middle cannot use it. The credentials are durable before the formation record
//! says that this node belongs to the cluster; if the node is interrupted in between, running the same command
//! again resumes the join.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::{Arc, Mutex},
    time::Duration,
};

use dial::Cause;
use proto::v1::{self as wire, Outcome, Reason, admit_request::Who as Applicant, trust_client::TrustClient};
use raft::Membership;
use replica::state;
use rustls::{CertificateError, OtherError};
use storage::Started;
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};
use tonic::transport::{self, Endpoint};
use trust::{KeyPair, Token};

use super::belonging::belongs;
use crate::{
    Error, Node,
    address_book::{Address, Origin},
    credentials::NodeCredentials,
    error::{not_executed, rejected},
};

/// Addresses asked in one round.
pub(super) const CANDIDATES_MAX: usize = 32;
/// Addresses collected in one search.
const HEARD_MAX: usize = 256;
const CONNECT_TIMEOUT_MS: u64 = 3_000;
const ADMISSION_TIMEOUT_MS: u64 = 20_000;
const SEARCH_MS: u64 = 3_000;
/// Attempts, with pauses between them: an election or another membership change may be in progress, or a new
/// cluster may not have announced itself yet.
const ROUNDS: usize = 5;
const ROUND_PAUSE_MS: u64 = 1_000;
const MEMBER_WITHIN_MS: u64 = 10_000;
const KNOWS_POLL_MS: u64 = 100;

/// Joins the token's cluster, or reports that this node already belongs to it.
pub async fn join(
    node: &Arc<Node>,
    asked: wire::JoinClusterRequest,
) -> Result<wire::JoinClusterResponse, Error> {
    let _alone = node.tls.entering.lock().await;
    let token: Token = asked
        .token
        .parse()
        .map_err(|error: trust::Error| rejected(Reason::NotAdmitted, error.to_string()))?;
    if let Some(secured) = node.tls.current() {
        let authorities = &secured.credentials.tls.authorities;
        if !authorities.iter().any(|authority| trust::hash_of(authority) == token.ca_hash) {
            let message = "this board belongs to another cluster than the token, or to one that has \
                           rotated its authority since";
            let message = format!(
                "{message}: then `rusty-kv token new` makes another. To enter another cluster {}",
                node.how_to_rejoin()
            );
            return Err(rejected(Reason::OtherCluster, message));
        }
        let member = node.member();
        match member {
            Some(member) => {
                let mut heard = search(node, true).await;
                heard.truncate(CANDIDATES_MAX);
                belongs(node, member, &token, &asked.addresses, heard).await?
            }
            None => come_in(node, secured.credentials.formed_id).await?,
        }
        return Ok(done(node, secured.credentials.formed_id, member.is_none()));
    }
    if node.member().is_some() || node.unformed.has_promised() {
        return Err(rejected(
            Reason::OtherCluster,
            format!(
                "this board belongs to an open cluster, or has promised to form one. To enter another \
                 cluster {}",
                node.how_to_rejoin()
            ),
        ));
    }
    let (credentials, members) = be_admitted(node, &token, asked.addresses).await?;
    let cluster_id = credentials.formed_id;
    let installing = node.clone();
    match spawn_blocking(move || installing.tls.install(credentials)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => return Err(not_executed(Reason::NoRoom, error.to_string())),
        Err(_) => return Err(not_executed(Reason::Stopping, "this node is shutting down")),
    }
    for address in members {
        node.book.suggest(Address::from(address), Origin::Heard);
    }
    come_in(node, cluster_id).await?;
    until_it_knows_whom_to_trust(node).await;
    Ok(done(node, cluster_id, true))
}

/// Waits until the log has delivered the authority, because only then can root on this board log in locally.
/// The board has joined even if this takes too long.
async fn until_it_knows_whom_to_trust(node: &Arc<Node>) {
    let knows = async {
        while !matches!(state::trust(&*node.state.get()), Ok(Some(_))) {
            sleep(Duration::from_millis(KNOWS_POLL_MS)).await;
        }
    };
    let _in_time = timeout(Duration::from_millis(MEMBER_WITHIN_MS), knows).await;
}

fn done(node: &Node, cluster_id: [u8; 16], joined: bool) -> wire::JoinClusterResponse {
    wire::JoinClusterResponse {
        cluster_id: cluster_id.to_vec().into(),
        cluster_name: node.config.cluster_name.to_string(),
        joined,
    }
}

/// Starts this node as a member. It learns the membership from the log.
async fn come_in(node: &Arc<Node>, cluster_id: [u8; 16]) -> Result<(), Error> {
    if node.member().is_none() {
        node.unformed.start_as(Started { cluster_id, membership: Membership::default() });
    }
    let mut formed = node.formed();
    match timeout(Duration::from_millis(MEMBER_WITHIN_MS), formed.wait_for(|formed| *formed)).await {
        Ok(Ok(_)) => Ok(()),
        _ => Err(not_executed(
            Reason::TimedOut,
            "this node has its credentials and is not up yet; run the command again",
        )),
    }
}

/// Searches by mDNS for addresses of members. The announcements are only hints and are not trusted. If
/// `is_thorough`, the search collects everything announced within [`SEARCH_MS`]; otherwise it ends with the first
/// address.
pub(super) async fn search(node: &Node, is_thorough: bool) -> Vec<String> {
    let Some(scope) = node.config.network.mdns_when_closed.clone() else { return Vec::new() };
    let name = &node.config.cluster_name;
    let is_ours = |sighting: &&discovery::Sighting| {
        sighting.record.cluster_name == *name && sighting.record.cluster_id.is_some()
    };
    // Keeps every address that was ever announced, because a false announcement of a member at another
    // address replaces the member's own.
    let heard: Mutex<Vec<String>> = Mutex::default();
    let note = |seen: &[discovery::Sighting]| {
        let mut heard = heard.lock().unwrap();
        for address in
            seen.iter().filter(is_ours).flat_map(|sighting| &sighting.addresses).map(ToString::to_string)
        {
            if heard.len() < HEARD_MAX && !heard.contains(&address) {
                heard.push(address);
            }
        }
        !is_thorough && !heard.is_empty()
    };
    let _all_is_noted = discovery::find(scope, Duration::from_millis(SEARCH_MS), note).await;
    heard.into_inner().unwrap()
}

/// Asks one member after another for admission, and the leader as soon as a member names it. Searches for
/// members if no addresses are given.
async fn be_admitted(
    node: &Arc<Node>,
    token: &Token,
    given: Vec<String>,
) -> Result<(NodeCredentials, Vec<String>), Error> {
    let key = KeyPair::make().map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;
    // The same request is sent each time, so that a lost response does not cost a second use of the token.
    let csr = key.csr().map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;
    let is_given = !given.is_empty();
    let mut addresses = given;
    let mut asked: BTreeSet<String> = BTreeSet::new();
    let unseen = "no cluster of this name is in sight by mDNS; name a member's address: `rusty-kv cluster \
                  join TOKEN --addr HOST`";
    let mut last = not_executed(Reason::UnknownNode, unseen);
    let mut met_a_member = false;
    for round in 0..ROUNDS {
        // The search is repeated until a member answers, because anybody can announce nodes that do not
        // exist.
        if !is_given && !met_a_member {
            for heard in search(node, round > 0).await {
                if !addresses.contains(&heard) {
                    addresses.push(heard);
                }
            }
        } else if round > 0 {
            sleep(Duration::from_millis(ROUND_PAUSE_MS)).await;
        }
        let (known, fresh): (Vec<&String>, Vec<&String>) =
            addresses.iter().partition(|address| asked.contains(*address));
        let mut to_ask: VecDeque<String> =
            fresh.into_iter().chain(known).take(CANDIDATES_MAX).cloned().collect();
        for _ in 0..CANDIDATES_MAX {
            let Some(address) = to_ask.pop_front() else { break };
            asked.insert(address.clone());
            match ask(node, token, (&key, &csr), &address).await {
                Ok((credentials, mut members)) => {
                    members.push(address);
                    return Ok((credentials, members));
                }
                Err(status) => {
                    let detail = status.detail();
                    met_a_member |= detail.reason() != Reason::UnknownNode;
                    match detail.reason() {
                        Reason::NotAdmitted
                        | Reason::Removed
                        | Reason::OtherCluster
                        | Reason::ProtocolVersion
                        | Reason::NotAMember => return Err(status),
                        Reason::NotLeader if !detail.leader_address.is_empty() => {
                            to_ask.push_front(detail.leader_address.clone())
                        }
                        _ => {}
                    }
                    last = status;
                }
            }
        }
    }
    if met_a_member || addresses.is_empty() {
        return Err(last);
    }
    let next = "check the address, and on that board: systemctl status rusty-kv";
    Err(not_executed(Reason::UnknownNode, format!("{}; {next}", last.message())))
}

async fn ask(
    node: &Arc<Node>,
    token: &Token,
    (key, csr): (&KeyPair, &[u8]),
    address: &str,
) -> Result<(NodeCredentials, Vec<String>), Error> {
    let unreachable =
        |error: &dyn std::fmt::Display| not_executed(Reason::UnknownNode, format!("{address}: {error}"));
    let endpoint = endpoint(address).map_err(|error| unreachable(&error))?;
    let connected =
        dial::one_session(endpoint, trust::pinned_config(token.ca_hash), trust::joining_name()).await;
    let (channel, proof) = connected.map_err(|error| match dial::cause(&error) {
        cause if is_of_another_authority(&cause) => unreachable(
            &"it is of another cluster than this token, or its cluster has rotated its \
                          authority since; `rusty-kv token new` makes another",
        ),
        cause => unreachable(&cause),
    })?;
    let request = wire::AdmitRequest {
        token_id: token.id.to_vec().into(),
        proof: trust::prove(&token.secret_hash(), &proof.exporter, csr).to_vec().into(),
        csr: csr.to_vec().into(),
        who: Some(Applicant::Node(wire::NodeApplicant {
            me: Some(crate::convert::identity_to_wire(&node.identity())),
        })),
    };
    let mut client = TrustClient::new(channel);
    let admitted = timeout(Duration::from_millis(ADMISSION_TIMEOUT_MS), client.admit(request)).await;
    let admitted = admitted.map_err(|_| unreachable(&"no answer in time"))?.map_err(|refusal| {
        match Error::from_peer(&refusal) {
            Some(error) if is_out_itself(&error) => unreachable(&"it was removed from its cluster itself"),
            Some(error) => error,
            None => unreachable(&refusal.message()),
        }
    });
    let admitted = admitted?.into_inner();
    crate::credentials::admitted(admitted, node.id, token.ca_hash, key).map_err(|error| unreachable(&error))
}

/// Whether the node at this address presents a certificate issued by this authority.
pub(super) async fn is_of(address: &str, ca_hash: [u8; 32]) -> bool {
    let Ok(endpoint) = endpoint(address) else { return false };
    dial::one_session(endpoint, trust::pinned_config(ca_hash), trust::joining_name()).await.is_ok()
}

fn endpoint(address: &str) -> Result<Endpoint, transport::Error> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    Ok(endpoint.connect_timeout(Duration::from_millis(CONNECT_TIMEOUT_MS)))
}

/// Whether the presented chain lacks the authority that the token names.
fn is_of_another_authority(cause: &Cause) -> bool {
    let Cause::Untrusted(CertificateError::Other(OtherError(why))) = cause else { return false };
    why.downcast_ref::<trust::Error>() == Some(&trust::Error::NotPinned)
}

/// Whether the refusing board was itself removed. Such a board announces itself as long as it runs, but does
/// not speak for the cluster.
fn is_out_itself(refusal: &Error) -> bool {
    refusal.reason() == Reason::Removed && refusal.outcome() == Outcome::NotExecuted
}
