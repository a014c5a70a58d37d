//! Obtains a login to a closed cluster, in one of two ways:
//!
//! - With a token. The node proves that it belongs to the token's cluster, and the client then proves that it
//!   knows the token's secret.
//! - As root on a board, through the node's local socket. Helpers for other calls to that socket are here
//!   too.

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use dial::{Cause, Channel, Proof};
use discovery::Peer;
use proto::v1::admin_client::AdminClient;
use proto::v1::admit_request::Who;
use proto::v1::trust_client::TrustClient;
use proto::v1::{self, Outcome, Reason};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tonic::transport::Endpoint;
use trust::{KeyPair, Token};

use crate::error::{Error, Kind};
use crate::fault::{Effect, Fault};
use crate::login::file::Login;
use crate::wording::wording;

/// How long a round waits for the next connection. Slower dials go on during the later rounds.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const ADMIT_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest wait at the local socket. A node answers its own board at once or not at all.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of nodes that one round dials, in parallel. Anybody can announce nodes that never
/// answer, so the next round continues with the nodes after them.
const DIALLED_MAX: usize = 32;
/// The maximum number of redirects to a leader that one round follows.
const REDIRECTS_MAX: usize = 4;
/// The least number of rounds of dialling. There are several, so that an election can end in between.
const ROUNDS: usize = 4;
const ROUND_PAUSE: Duration = Duration::from_millis(700);

/// Exchanges a token for a login, at one of `peers` or at the leader that they name. Ends within `time`. The
/// login is not stored.
pub async fn log_in(token: &Token, name: &str, peers: &[Peer], time: Duration) -> Result<Login, Error> {
    let mut applicant = Applicant::new(token, name, peers)?;
    let rounds = async {
        for round in 0.. {
            // Once a member has answered, the link is not the reason why other addresses are silent.
            if round >= ROUNDS && (applicant.reached_member || applicant.dials.is_empty()) {
                break;
            }
            if round > 0 {
                sleep(ROUND_PAUSE).await;
            }
            let batch = peers.iter().cycle().skip(round * DIALLED_MAX).take(peers.len().min(DIALLED_MAX));
            if let Some(login) = applicant.try_peers(batch.cloned()).await? {
                return Ok(Some(login));
            }
        }
        Ok(None)
    };

    let login = timeout(time, rounds).await.unwrap_or(Ok(None))?;
    login.ok_or(applicant.last_error)
}

/// The state of one `log_in` call, across all its attempts.
struct Applicant<'a> {
    token: &'a Token,
    name: &'a str,
    key: KeyPair,
    /// The certificate signing request. Every attempt sends the same one, so that a retry after a lost answer
    /// does not count as another use of the token.
    csr: Vec<u8>,
    /// Why there is no login yet. A member's answer takes precedence over an address without a member.
    last_error: Error,
    reached_member: bool,
    dials: JoinSet<(Peer, Result<PinnedConnection, Error>)>,
    /// The addresses that are being dialled, the oldest first.
    dialling: VecDeque<(Peer, AbortHandle)>,
}

/// An error, and the leader's address if the node redirected to it.
type ErrorWithLeader = (Error, Option<String>);
/// A connection to a node that has proven that it belongs to the token's cluster.
type PinnedConnection = (Channel, Proof);

impl<'a> Applicant<'a> {
    fn new(token: &'a Token, name: &'a str, peers: &[Peer]) -> Result<Applicant<'a>, Error> {
        let key = KeyPair::make().map_err(key_error)?;
        let csr = key.csr().map_err(key_error)?;
        let last_error = match peers {
            [peer] => unreachable(peer, "no answer"),
            _ => Error::new(
                Kind::NotExecuted,
                "no node answers",
                format!("name one with {}", wording().addr_host),
            ),
        };
        Ok(Applicant {
            token,
            name,
            key,
            csr,
            last_error,
            reached_member: false,
            dials: JoinSet::new(),
            dialling: VecDeque::new(),
        })
    }

    /// Starts a dial, unless one to `peer` is running. Beyond `DIALLED_MAX`, the oldest is given up.
    fn dial(&mut self, peer: Peer) {
        if self.dialling.iter().any(|(dialled, _)| *dialled == peer) {
            return;
        }
        if self.dialling.len() == DIALLED_MAX
            && let Some((_, oldest)) = self.dialling.pop_front()
        {
            oldest.abort();
        }

        let ca_hash = self.token.ca_hash;
        let dialled = peer.clone();
        let task = self.dials.spawn(async move { (dialled.clone(), connect_pinned(dialled, ca_hash).await) });
        self.dialling.push_back((peer, task));
    }

    /// Runs one round: dials `peers` in parallel, and asks them for a login in the order in which they
    /// connect. Returns `None` if another round may succeed. An error is final.
    async fn try_peers(&mut self, peers: impl Iterator<Item = Peer>) -> Result<Option<Login>, Error> {
        peers.for_each(|peer| self.dial(peer));
        let mut redirects = 0;
        while let Ok(Some(joined)) = timeout(CONNECT_TIMEOUT, self.dials.join_next()).await {
            // A dial that was given up has no result.
            let Ok((peer, connection)) = joined else { continue };
            self.dialling.retain(|(dialled, _)| *dialled != peer);
            let (channel, proof) = match connection {
                Ok(connection) => connection,
                Err(error) => {
                    if !self.reached_member {
                        self.last_error = error;
                    }
                    continue;
                }
            };

            self.reached_member = true;
            match self.request_login(&peer, channel, &proof).await {
                Ok(mut login) => {
                    if !login.peers.contains(&peer) {
                        login.peers.push(peer);
                    }
                    return Ok(Some(login));
                }
                Err((error, _)) if matches!(error.kind, Kind::Rejected | Kind::Verification) => {
                    return Err(error);
                }
                Err((error, leader)) => {
                    if let Some(leader) = leader.and_then(|address| address.parse().ok())
                        && redirects < REDIRECTS_MAX
                    {
                        redirects += 1;
                        self.dial(leader);
                    }
                    self.last_error = error;
                }
            }
        }
        Ok(None)
    }

    /// Proves the token's secret to one node, and checks that the resulting login trusts the token's
    /// authority.
    async fn request_login(
        &self,
        peer: &Peer,
        channel: Channel,
        proof: &Proof,
    ) -> Result<Login, ErrorWithLeader> {
        let request = v1::AdmitRequest {
            token_id: self.token.id.to_vec().into(),
            proof: trust::prove(&self.token.secret_hash(), &proof.exporter, &self.csr).to_vec().into(),
            csr: self.csr.clone().into(),
            who: Some(Who::Client(v1::ClientApplicant { name: self.name.into() })),
        };

        let mut client = TrustClient::new(channel);
        let answer = timeout(ADMIT_TIMEOUT, client.admit(request)).await;
        let answer = answer.map_err(|_| (unreachable(peer, "no answer"), None))?;
        let answer = answer.map_err(|status| {
            let fault = Fault::of(&status, Effect::None);
            match fault.reason {
                Reason::NotLeader => (Error::new(Kind::NotExecuted, fault.message, ""), fault.leader),
                Reason::Unspecified => (unreachable(peer, status.message()), None),
                // The node's removal concerns only the node itself, not the applicant.
                Reason::Removed if fault.outcome == Outcome::NotExecuted => {
                    (unreachable(peer, "it was removed from its cluster itself"), None)
                }
                reason if is_final(reason) => {
                    let message = proto::pinned_messages::with_client_advice(&fault.message);
                    (Error::new(Kind::Rejected, message, "").because(reason), None)
                }
                reason => (Error::new(Kind::NotExecuted, fault.message, "try again").because(reason), None),
            }
        })?;

        let login = Login::of(answer.into_inner(), &self.key).map_err(|error| (error, None))?;
        if !login.trusts(&self.token.ca_hash) {
            let message = "the node's certificate is of another authority than the token's";
            return Err((Error::new(Kind::Verification, message, ""), None));
        }
        Ok(login)
    }
}

/// Connects to a node and makes it prove that it belongs to the token's cluster.
async fn connect_pinned(peer: Peer, ca_hash: [u8; 32]) -> Result<PinnedConnection, Error> {
    let endpoint = Endpoint::from_shared(format!("http://{peer}"))
        .map_err(|why| unreachable(&peer, &why.to_string()))?;

    let connection = dial::race(|| {
        dial::one_session(endpoint.clone(), trust::pinned_config(ca_hash), trust::joining_name())
    })
    .await;
    let (channel, proof) = connection.map_err(|error| match dial::cause(&error) {
        Cause::Untrusted(_) => other_cluster_error(&peer),
        Cause::NotTls => {
            let message =
                format!("{peer}: it belongs to an open cluster, where nobody needs a login, or to none yet");
            Error::new(
                Kind::NotExecuted,
                message,
                format!("name a node of the token's cluster with {}", wording().addr_host),
            )
        }
        cause => unreachable(&peer, &cause.to_string()),
    })?;
    Ok((channel, proof))
}

fn unreachable(peer: &Peer, why: &str) -> Error {
    Error::new(
        Kind::NotExecuted,
        format!("{peer}: {why}"),
        format!("name another node with {}", wording().addr_host),
    )
}

fn other_cluster_error(peer: &Peer) -> Error {
    let message = format!(
        "{peer}: it is of another cluster than this token, or that cluster has rotated its authority since"
    );
    Error::new(
        Kind::Rejected,
        message,
        "`sudo rusty-kv token new --client` on one of its boards makes another",
    )
    .because(Reason::OtherCluster)
}

/// Logs in as an administrator through the node's socket. A user who may read a node's files is its
/// administrator.
pub async fn log_in_locally(socket: &Path, time: Duration) -> Result<Login, Error> {
    with_local_timeout(socket, time, request_local_login(socket)).await
}

async fn request_local_login(socket: &Path) -> Result<Login, Error> {
    let channel = local(socket).await?;
    let mut trust = TrustClient::new(channel.clone());
    let mut admin = AdminClient::new(channel);

    let key = KeyPair::make().map_err(key_error)?;
    let csr = key.csr().map_err(key_error)?;
    let answer = response_body(trust.local_login(v1::RenewRequest { csr: csr.into() }).await)?;
    let status = response_body(admin.status(v1::StatusRequest {}).await)?;

    let mut login = Login::of(answer, &key)?;
    let local_peer = Peer { host: "127.0.0.1".into(), port: u16::try_from(status.port).unwrap_or_default() };
    login.peers.insert(0, local_peer);
    login.socket = Some(socket.into());
    Ok(login)
}

/// Fetches the status of this board's node, which needs no other nodes.
pub async fn local_status(socket: &Path, time: Duration) -> Result<v1::StatusResponse, Error> {
    let call =
        async { response_body(AdminClient::new(local(socket).await?).status(v1::StatusRequest {}).await) };
    with_local_timeout(socket, time, call).await
}

/// Fetches the certificate authorities of this board's cluster, with their private keys.
#[doc(hidden)]
pub async fn saved_authority(socket: &Path, time: Duration) -> Result<v1::SavedAuthority, Error> {
    let call = async {
        response_body(
            TrustClient::new(local(socket).await?).save_authority(v1::SaveAuthorityRequest {}).await,
        )
    };
    with_local_timeout(socket, time, call).await
}

fn response_body<T>(answer: Result<tonic::Response<T>, tonic::Status>) -> Result<T, Error> {
    answer.map(tonic::Response::into_inner).map_err(|status| refused(&status))
}

/// Waits for an answer from the local socket for `time`, but at most for `LOCAL_TIMEOUT`. A timeout is
/// necessary because the kernel accepts connections even for a node that hangs.
pub(crate) async fn with_local_timeout<T>(
    socket: &Path,
    time: Duration,
    answer: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let time = time.min(LOCAL_TIMEOUT);
    timeout(time, answer).await.unwrap_or_else(|_| {
        let message = format!(
            "the node at {} does not answer (waited for {:.1} s)",
            socket.display(),
            time.as_secs_f32()
        );
        Err(Error::new(Kind::NotExecuted, message, "sudo journalctl -xeu rusty-kv"))
    })
}

/// Connects to this board's node through its local socket.
#[doc(hidden)]
pub async fn local(socket: &Path) -> Result<Channel, Error> {
    let endpoint = Endpoint::from_static("http://local").connect_timeout(CONNECT_TIMEOUT);
    let connection = dial::local(endpoint, socket).await;
    connection.map_err(|error| {
        let message =
            format!("no node of this board answers at {}: {}", socket.display(), dial::cause(&error));
        Error::new(
            Kind::NotExecuted,
            message,
            "check that it runs (systemctl status rusty-kv), and be root; where its socket is elsewhere, \
             RUSTY_KV_SOCKET=PATH says so",
        )
    })
}

/// Converts a node's refusal to an error, which is `Kind::Rejected` if retrying cannot help.
#[doc(hidden)]
pub fn refused(status: &tonic::Status) -> Error {
    let fault = Fault::of(status, Effect::None);
    let kind = if is_final(fault.reason) { Kind::Rejected } else { Kind::NotExecuted };
    Error::new(kind, fault.message, "").because(fault.reason)
}

/// Returns whether retrying cannot help after a refusal for this reason.
fn is_final(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::NotAdmitted
            | Reason::Permission
            | Reason::LocalOnly
            | Reason::Malformed
            | Reason::OtherCluster
            | Reason::Removed
            | Reason::ProtocolVersion
            | Reason::NotAMember
            | Reason::KeySize
    )
}

fn key_error(error: trust::Error) -> Error {
    Error::new(Kind::File, error.to_string(), "")
}
