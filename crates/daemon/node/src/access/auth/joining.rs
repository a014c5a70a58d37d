//! How a board joins a closed cluster: it finds a member, verifies the cluster against the token, proves the
//! token's secret, and joins as a learner.
//!
//! The token names the authority, so the board does not trust whichever node answers first. The proof is bound to
//! the TLS session, so a man in the middle cannot use it. The credentials are durable before the formation record
//! says that this node belongs to the cluster; if the node is interrupted in between, running the same command
//! again resumes the join.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use dial::{Cause, Channel, Proof};
use proto::v1::{self as wire, Outcome, Reason, admit_request::Who as Applicant, trust_client::TrustClient};
use raft::Membership;
use replica::state;
use rustls::{CertificateError, OtherError};
use storage::Started;
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use tonic::transport::Endpoint;
use trust::{KeyPair, Token};

use super::membership_check::check_membership;
use crate::{
    Error, Node,
    access::security::credentials::NodeCredentials,
    error::{not_executed, rejected},
    net::staggered::Staggered,
    peers::{
        address_book::{Address, Origin},
        race_dials,
    },
};

/// The most addresses that are asked in one round.
pub(super) const CANDIDATES_MAX: usize = 32;
/// The most addresses that one mDNS search collects.
const ANNOUNCED_MAX: usize = 256;
/// If no member has answered for this long, only a new address is worth another round.
const UNANSWERED_TIMEOUT: Duration = Duration::from_secs(20);
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(20);
const SEARCH_TIME: Duration = Duration::from_secs(3);
/// How often the addresses are tried, with pauses in between. An election or another membership change may be
/// in progress, or a new cluster may not have announced itself yet.
pub(super) const ROUNDS: usize = 5;
pub(super) const ROUND_PAUSE: Duration = Duration::from_secs(1);
const START_TIMEOUT: Duration = Duration::from_secs(10);
const AUTHORITY_POLL_PERIOD: Duration = Duration::from_millis(100);

/// Joins the token's cluster, or reports that this node already belongs to it.
pub async fn join(
    node: &Arc<Node>,
    request: wire::JoinClusterRequest,
) -> Result<wire::JoinClusterResponse, Error> {
    let _guard = node.tls.entering.lock().await;
    let token = parse_token(&request.token)?;

    // A board with credentials is a member already, or was interrupted while it joined.
    if let Some(tls_configs) = node.tls.current() {
        let authorities = &tls_configs.credentials.tls.authorities;
        if !authorities.iter().any(|authority| trust::hash_of(authority) == token.ca_hash) {
            let message = "this board belongs to another cluster than the token, or to one that has rotated its \
                           authority since: then `sudo rusty-kv token new` makes another";
            return Err(rejected(Reason::OtherCluster, message));
        }

        let member = node.member();
        match member {
            Some(member) => {
                let mut announced = search(node, true).await;
                announced.truncate(CANDIDATES_MAX);
                check_membership(node, member, &token, &request.addresses, announced).await?
            }
            None => start_as_member(node, tls_configs.credentials.formed_id).await?,
        }
        return Ok(response(node, tls_configs.credentials.formed_id, member.is_none()));
    }

    if node.member().is_some() || node.unformed.has_promised() {
        return Err(rejected(
            Reason::OtherCluster,
            format!(
                "this board belongs to an open cluster, or has promised to form one. To enter another \
                 cluster {}",
                node.how_to_start_blank()
            ),
        ));
    }

    let (credentials, members) = obtain_credentials(node, &token, request.addresses).await?;
    let cluster_id = credentials.formed_id;
    let task_node = node.clone();
    match spawn_blocking(move || task_node.tls.install(credentials)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => return Err(not_executed(Reason::NoRoom, error.to_string())),
        Err(_) => return Err(not_executed(Reason::Stopping, "this node is shutting down")),
    }

    for address in members {
        node.book.suggest(Address::from(address), Origin::Heard);
    }
    start_as_member(node, cluster_id).await?;
    wait_for_authority(node).await;
    Ok(response(node, cluster_id, true))
}

pub(super) fn parse_token(text: &str) -> Result<Token, Error> {
    text.parse().map_err(|error: trust::Error| rejected(Reason::NotAdmitted, error.to_string()))
}

/// Waits until the log has delivered the authority, because only then can root on this board log in locally.
/// The board has joined even if this takes too long.
async fn wait_for_authority(node: &Arc<Node>) {
    let has_authority_in_state = async {
        while !matches!(state::trust(&*node.state.get()), Ok(Some(_))) {
            sleep(AUTHORITY_POLL_PERIOD).await;
        }
    };
    let _in_time = timeout(START_TIMEOUT, has_authority_in_state).await;
}

fn response(node: &Node, cluster_id: [u8; 16], joined: bool) -> wire::JoinClusterResponse {
    wire::JoinClusterResponse {
        cluster_id: cluster_id.to_vec().into(),
        cluster_name: node.config.cluster_name.to_string(),
        joined,
    }
}

/// Starts this node as a member. It learns the membership from the log.
async fn start_as_member(node: &Arc<Node>, cluster_id: [u8; 16]) -> Result<(), Error> {
    if node.member().is_none() {
        node.unformed.start_as(Started { cluster_id, membership: Membership::default() });
    }
    let mut formed = node.formed();
    match timeout(START_TIMEOUT, formed.wait_for(|formed| *formed)).await {
        Ok(Ok(_)) => Ok(()),
        _ => Err(not_executed(
            Reason::TimedOut,
            "this node has its credentials and is not up yet; run the command again",
        )),
    }
}

/// Searches by mDNS for addresses of members. The announcements are only hints and are not trusted. If
/// `is_thorough`, the search collects everything announced within [`SEARCH_TIME`]; otherwise it ends with the first
/// address.
pub(super) async fn search(node: &Node, is_thorough: bool) -> Vec<String> {
    let Some(scope) = node.config.network.mdns_when_closed.clone() else { return Vec::new() };
    let name = &node.config.cluster_name;
    let is_ours = |sighting: &&discovery::Sighting| {
        sighting.record.cluster_name == *name && sighting.record.cluster_id.is_some()
    };

    // Keeps every address that was ever announced, because a false announcement of a member at another
    // address replaces the member's own.
    let announced: Mutex<Vec<String>> = Mutex::default();
    let collect = |seen: &[discovery::Sighting]| {
        let mut announced = announced.lock().unwrap();
        for address in
            seen.iter().filter(is_ours).flat_map(|sighting| &sighting.addresses).map(ToString::to_string)
        {
            if announced.len() < ANNOUNCED_MAX && !announced.contains(&address) {
                announced.push(address);
            }
        }
        !is_thorough && !announced.is_empty()
    };

    let _already_collected = discovery::find(scope, SEARCH_TIME, collect).await;
    announced.into_inner().unwrap()
}

/// Asks one member after another for admission, and the leader as soon as a member names it. Searches for
/// members if no addresses are `given`. Returns this node's new credentials and the members' addresses.
async fn obtain_credentials(
    node: &Arc<Node>,
    token: &Token,
    given: Vec<String>,
) -> Result<(NodeCredentials, Vec<String>), Error> {
    let key = KeyPair::make().map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;
    // The same request is sent each time, so that a lost response does not cost a second use of the token.
    let csr = key.csr().map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;

    let is_given = !given.is_empty();
    let mut addresses = given;
    let mut tried: BTreeSet<String> = BTreeSet::new();
    let message = "no cluster of this name is in sight by mDNS; name a member's address: `sudo rusty-kv \
                  cluster join TOKEN --addr HOST`";
    let mut last_error = not_executed(Reason::UnknownNode, message);
    let mut met_a_member = false;
    // The leaders that do not know the token. They are not asked again, because they count wrong tokens.
    let mut unknown_at = BTreeMap::new();
    let started_at = Instant::now();
    let dial = |address: String| async move { (connect(&address, token.ca_hash).await, address) };

    for round in 0..ROUNDS {
        // The search is repeated, because anybody can announce nodes that do not exist. And after a recovery, the
        // first to answer may be an old board, which has the cluster's name and authority too.
        if !is_given {
            for announced in search(node, round > 0).await {
                if !addresses.contains(&announced) {
                    addresses.push(announced);
                }
            }
        } else if round > 0 {
            sleep(ROUND_PAUSE).await;
        }

        let (already_tried, untried): (Vec<&String>, Vec<&String>) =
            addresses.iter().partition(|address| tried.contains(*address));
        if !met_a_member && untried.is_empty() && started_at.elapsed() >= UNANSWERED_TIMEOUT {
            break;
        }

        let mut dials =
            Staggered::new(untried.into_iter().chain(already_tried).take(CANDIDATES_MAX).cloned().map(dial));
        for _ in 0..CANDIDATES_MAX {
            let Some((connection, address)) = dials.next().await else { break };
            if unknown_at.contains_key(&address) {
                continue;
            }
            tried.insert(address.clone());
            match request_admission(node, token, (&key, &csr), &address, connection).await {
                Ok((credentials, mut members)) => {
                    members.push(address);
                    return Ok((credentials, members));
                }
                Err(status) => {
                    let detail = status.detail();
                    met_a_member |= detail.reason() != Reason::UnknownNode;
                    match detail.reason() {
                        Reason::NotAdmitted if !is_given && status.cause() == wire::Cause::TokenUnknown => {
                            unknown_at.insert(address, status.clone());
                        }
                        Reason::NotAdmitted
                        | Reason::Removed
                        | Reason::OtherCluster
                        | Reason::ProtocolVersion
                        | Reason::NotAMember => return Err(status),
                        Reason::NotLeader if !detail.leader_address.is_empty() => {
                            dials.push_front(dial(detail.leader_address.clone()))
                        }
                        _ => {}
                    }
                    last_error = status;
                }
            }
        }

        // From the second round on, the search has found all boards.
        if round > 0
            && let Some((_, refusal)) = unknown_at.pop_first()
        {
            return Err(refusal);
        }
    }

    if met_a_member || addresses.is_empty() {
        return Err(last_error);
    }
    let advice = "check the address, and on that board: systemctl status rusty-kv";
    Err(not_executed(Reason::UnknownNode, format!("{}; {advice}", last_error.message())))
}

/// Asks the node at `address` for admission, and returns the credentials and the members' addresses.
async fn request_admission(
    node: &Arc<Node>,
    token: &Token,
    (key, csr): (&KeyPair, &[u8]),
    address: &str,
    connection: Result<(Channel, Proof), Cause>,
) -> Result<(NodeCredentials, Vec<String>), Error> {
    let who =
        Applicant::Node(wire::NodeApplicant { me: Some(crate::convert::identity_to_wire(&node.identity())) });
    let admitted = call_admit(token, csr, who, address, connection).await?;
    crate::access::security::credentials::admitted(admitted, node.id, token.ca_hash, key)
        .map_err(|error| not_executed(Reason::UnknownNode, format!("{address}: {error}")))
}

/// Proves the token to the node at `address`, and returns its response. `Reason::UnknownNode` means that no member
/// of the token's cluster gave a usable answer there.
pub(super) async fn call_admit(
    token: &Token,
    csr: &[u8],
    who: Applicant,
    address: &str,
    connection: Result<(Channel, Proof), Cause>,
) -> Result<wire::AdmitResponse, Error> {
    let unreachable =
        |error: &dyn std::fmt::Display| not_executed(Reason::UnknownNode, format!("{address}: {error}"));
    let (channel, proof) = connection.map_err(|cause| match cause {
        cause if is_of_another_authority(&cause) => unreachable(
            &"it is of another cluster than this token, or its cluster has rotated its \
                          authority since; `sudo rusty-kv token new` makes another",
        ),
        cause => unreachable(&cause),
    })?;

    let request = wire::AdmitRequest {
        token_id: token.id.to_vec().into(),
        proof: trust::prove(&token.secret_hash(), &proof.exporter, csr).to_vec().into(),
        csr: csr.to_vec().into(),
        who: Some(who),
    };

    let mut client = TrustClient::new(channel);
    let admitted = timeout(ADMISSION_TIMEOUT, client.admit(request)).await;
    let admitted = admitted.map_err(|_| unreachable(&"no answer in time"))?.map_err(|refusal| {
        match Error::from_peer(&refusal) {
            Some(error) if is_from_removed_node(&error) => {
                unreachable(&"it was removed from its cluster itself")
            }
            Some(error) => error,
            None => unreachable(&refusal.message()),
        }
    });
    Ok(admitted?.into_inner())
}

/// Whether the node at this address presents a certificate issued by this authority.
pub(super) async fn has_authority(address: &str, ca_hash: [u8; 32]) -> bool {
    connect(address, ca_hash).await.is_ok()
}

/// Opens a TLS session without a certificate, to a node whose own was issued by this authority.
pub(super) async fn connect(address: &str, ca_hash: [u8; 32]) -> Result<(Channel, Proof), Cause> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| Cause::Other(error.to_string()))?;
    let dial = || dial::one_session(endpoint.clone(), trust::pinned_config(ca_hash), trust::joining_name());
    race_dials(dial).await.ok_or(Cause::NoAnswer)?.map_err(|error| dial::cause(&error))
}

/// Whether the presented chain lacks the authority that the token names.
fn is_of_another_authority(cause: &Cause) -> bool {
    let Cause::Untrusted(CertificateError::Other(OtherError(why))) = cause else { return false };
    why.downcast_ref::<trust::Error>() == Some(&trust::Error::NotPinned)
}

/// Whether the refusing board was itself removed. Such a board announces itself as long as it runs, but does
/// not speak for the cluster.
fn is_from_removed_node(refusal: &Error) -> bool {
    refusal.reason() == Reason::Removed && refusal.outcome() == Outcome::NotExecuted
}
