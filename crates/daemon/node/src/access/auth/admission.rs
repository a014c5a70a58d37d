//! Admission: issues certificates to applicants that prove a token's secret, and renews the certificates of
//! nodes and clients that have one.
//!
//! An *applicant* is a board or a client without a certificate. It sends a certificate signing request (CSR)
//! and a *proof* that it knows the token's secret. An *authority* is one of the cluster's CAs.
//!
//! Invariants:
//! - the proof is bound to this TLS session and this request, so a recorded or relayed proof is useless;
//! - a use of the token is in the log before anything is signed. Each request counts as one use, however
//!   often it is sent;
//! - an applicant gets a node's certificate only if that node is not a voter and was never removed: no token
//!   takes over a voter's vote;
//! - wrong proofs are limited per minute, for each address and in total.

use std::{net::IpAddr, sync::Arc, time::Duration};

use proto::v1::{self as wire, Reason, admit_request::Who as Applicant};
use replica::state::{self, AuthorityRecord, Login, TokenGrant, TokenRecord, TrustChange, TrustOutcome};
use tokio::{sync::Mutex, time::Instant};
use trust::{Authority, Grant, NODE_LIFE_S, Principal, Subject, UnixSecs};

use super::{
    cluster_time, logins, proof_limiter::ProofLimiter, summary::summarize, token_uses::CountedTokenUses,
    trust_state,
};
use crate::{
    Error, Node,
    access::security::{
        caller::{Caller, ProvenIdentity},
        tls::TlsConfigs,
    },
    cluster::membership::changes::add_learner,
    convert::{Identity, PROTOCOL_VERSION, logins::stored_role},
    engine::requests::{leads, member, read_barrier},
    error::{malformed, not_admitted, not_executed, rejected, unreadable},
    peers::address_book::{Address, Origin},
};

/// The size limit of a certificate signing request. Real ones are small.
const CSR_MAX_BYTES: usize = 8 << 10;
/// How long after installing a new authority this node assumes that every reachable node trusts it. The log
/// spreads the authority as fast as any write, and nodes poll for it every second. A client with a certificate of
/// the new authority may connect to any node.
const AUTHORITY_SPREAD_TIME: Duration = Duration::from_secs(5);

/// Why a token admits nobody.
#[derive(Clone, Copy)]
enum TokenFault {
    Unknown,
    Revoked,
    UsedUp,
    Expired,
}

impl TokenFault {
    /// Returns the refusal, with the command that makes a token for this kind of applicant.
    fn refusal(self, is_client: bool) -> Error {
        let command = if is_client { "rusty-kv token new --client" } else { "rusty-kv token new" };
        let state = match self {
            TokenFault::Unknown => {
                let state = "is not known here: it was revoked or belongs to another cluster";
                let message = format!("this token {state}; `{command}` makes one");
                return not_admitted(message).with_cause(wire::Cause::TokenUnknown);
            }
            TokenFault::Revoked => "was revoked",
            TokenFault::UsedUp => "is used up",
            TokenFault::Expired => "has expired",
        };
        not_admitted(format!("this token {state}; `{command}` makes another"))
    }
}

/// The authorities that sign certificates, and the cluster that they sign for.
pub struct Signer {
    /// The id in certificates. A recovery from the loss of a majority gives the cluster a new id, but
    /// certificates keep this one.
    pub cluster_id: [u8; 16],
    /// Signs nodes' certificates. While two authorities are trusted, this is at first the older one, so that
    /// peers and clients that trust only that one accept the node.
    for_nodes: Authority,
    /// Signs clients' certificates. This is the newest authority, so that the certificates outlive the older
    /// one; it is used as soon as every reachable node certainly trusts it.
    for_clients: Authority,
    /// Certificates of the trusted authorities, the newest first.
    trusted: Vec<Vec<u8>>,
}

impl Signer {
    /// Signs a certificate that lasts `life_s` seconds, with the authority for the subject's kind.
    pub fn sign(&self, csr: &[u8], subject: &Subject, now: UnixSecs, life_s: u64) -> Result<Vec<u8>, Error> {
        let authority = match subject.who {
            Principal::Node(_) => &self.for_nodes,
            Principal::Client { .. } => &self.for_clients,
        };
        authority.sign(csr, subject, now, life_s).map_err(malformed)
    }
}

/// The state that a node keeps between admissions. All its listeners must share one instance.
#[derive(Default)]
pub struct Admissions {
    proof_limiter: ProofLimiter,
    /// Held during an admission, so that callers with the same token are handled one after another: a board
    /// becomes a member before its use of the token is counted.
    token_uses: Mutex<CountedTokenUses>,
}

/// Admits a board or a client that has a valid token.
pub async fn admit(
    node: &Arc<Node>,
    admissions: &Admissions,
    caller: &Caller,
    request: wire::AdmitRequest,
) -> Result<wire::AdmitResponse, Error> {
    let (ProvenIdentity::Unauthenticated { exporter }, Some(remote)) = (&caller.proven, caller.remote) else {
        return Err(malformed("admission requires a TLS connection without a client certificate"));
    };
    if request.csr.len() > CSR_MAX_BYTES {
        return Err(malformed("the certificate request is too large"));
    }

    let proven_token = || -> Result<Option<TokenRecord>, Error> {
        let (id, proof): (Result<[u8; 8], _>, Result<[u8; 32], _>) =
            (request.token_id[..].try_into(), request.proof[..].try_into());
        let (Ok(id), Ok(proof)) = (id, proof) else { return Ok(None) };
        let record = state::token(&*node.state.get(), id).map_err(|error| unreadable(&error))?;
        Ok(record.filter(|token| trust::verify_proof(&token.secret_hash, exporter, &request.csr, &proof)))
    };
    // A caller that knows the secret is not guessing, so wrong guesses of others do not lock it out.
    let check_rate_limit = || {
        if proven_token()?.is_some() || admissions.proof_limiter.may_try(remote.ip(), Instant::now()) {
            Ok(())
        } else {
            Err(not_executed(Reason::Overloaded, "too many wrong tokens lately; try again in a minute"))
        }
    };
    check_rate_limit()?;

    // Only the leader admits callers, because it knows every use of the token.
    leads(node)?;
    let mut token_uses = admissions.token_uses.lock().await;
    // Check again: many callers may have been waiting for the lock, and their wrong proofs have been counted since.
    check_rate_limit()?;

    read_barrier(node).await?;
    let is_client = matches!(request.who, Some(Applicant::Client(_)));
    let Some(token) = proven_token()? else {
        admissions.proof_limiter.record_failure(remote.ip(), Instant::now());
        node.tls.record_refusal(remote.ip(), "a wrong token");
        return Err(TokenFault::Unknown.refusal(is_client));
    };
    if token.uses_left == Some(0) && !token_uses.contains(&token.id, &request.csr) {
        return Err(TokenFault::UsedUp.refusal(is_client));
    }
    if token.expires.is_some_and(|expires| expires <= cluster_time::now(node)) {
        return Err(TokenFault::Expired.refusal(is_client));
    }

    match (request.who, &token.grants) {
        (Some(Applicant::Node(applicant)), TokenGrant::Node) => {
            admit_node(node, &mut token_uses, &token.id, applicant, &request.csr, remote.ip()).await
        }
        (Some(Applicant::Inquirer(applicant)), TokenGrant::Node) => {
            drop(token_uses);
            answer_inquirer(node, applicant).await
        }
        (
            Some(Applicant::Client(applicant)),
            TokenGrant::Client { role, prefix } | TokenGrant::NamedClient { role, prefix, .. },
        ) => {
            let role = stored_role(*role).map_err(|error| unreadable(&error))?;
            use_token(node, &mut token_uses, &token.id, &request.csr, is_client).await?;

            let signer = signer(node)?;
            let grant = Grant { role, prefix: prefix.clone() };
            let name = match &token.grants {
                TokenGrant::NamedClient { name, .. } => name,
                _ => &applicant.name,
            };
            let id = client_id(node, &token.id, &request.csr);
            let login = Login { token: Some(token.id), ..logins::record(node, id, name, &grant) };

            let subject = Subject { cluster_id: signer.cluster_id, who: Principal::Client { id, grant } };
            let now = UnixSecs(cluster_time::now(node));
            let certificate =
                logins::issue(node, login, |life_s| signer.sign(&request.csr, &subject, now, life_s)).await?;
            log::info!(address:% = remote.ip(); "a client logged in");
            Ok(response(node, &signer, certificate))
        }
        (Some(Applicant::Node(_) | Applicant::Inquirer(_)), _) => Err(not_admitted(
            "this token is for clients: `rusty-kv login TOKEN`; boards need one of `rusty-kv token new`",
        )),
        (Some(Applicant::Client(_)), TokenGrant::Node) => Err(not_admitted(
            "this token is for boards; clients need one of `rusty-kv token new --client --role ROLE`",
        )),
        (None, _) => Err(malformed("the applicant is neither a board nor a client")),
    }
}

/// Adds a board whose token was verified as a learner, counts the token's use, and signs its certificate.
async fn admit_node(
    node: &Arc<Node>,
    token_uses: &mut CountedTokenUses,
    token: &[u8; 8],
    applicant: wire::NodeApplicant,
    csr: &[u8],
    from: IpAddr,
) -> Result<wire::AdmitResponse, Error> {
    let identity = check_board(node, applicant)?;
    let membership = member(node)?.engine.status().membership.clone();
    if membership.is_voter(identity.id) || identity.id == node.id {
        return Err(rejected(Reason::NotAMember, format!("node {} is a voter already", identity.id)));
    }
    if state::is_removed(&*node.state.get(), identity.id).map_err(|error| unreadable(&error))? {
        return Err(rejected(
            Reason::Removed,
            format!("node {} was removed, and its id cannot be reused; wipe the board", identity.id),
        ));
    }

    let address = Address::from(std::net::SocketAddr::new(from, identity.port));
    node.book.suggest(address.clone(), Origin::Heard);
    node.book.record_caller(address.clone(), identity.clone());
    // The board is running, so its silence is measured from now on.
    node.book.nodes.record_contact(identity.id);

    let voters_wanted = trust_state::read(node)?.voters_wanted;
    let future_voters =
        membership.learners.values().filter(|intent| **intent == raft::Intent::Promote).count();
    let as_voter = membership.leave_joint().voters.len() + future_voters < usize::from(voters_wanted);
    // This comes before the token is used: another membership change may be in progress, and a failure because
    // of that must not use up a token for one board.
    add_learner(node, identity.id, identity.level, as_voter, &address).await?;
    use_token(node, token_uses, token, csr, false).await?;

    let signer = signer(node)?;
    let subject = Subject { cluster_id: signer.cluster_id, who: Principal::Node(identity.id.0) };
    let certificate = signer.sign(csr, &subject, UnixSecs(cluster_time::now(node)), NODE_LIFE_S)?;
    log::info!(peer:% = identity.id, name = identity.name.as_str(), address:%; "let a board in");
    Ok(response(node, &signer, certificate))
}

/// Describes this cluster to a board with a valid token, which is about to leave its own.
async fn answer_inquirer(
    node: &Arc<Node>,
    applicant: wire::NodeApplicant,
) -> Result<wire::AdmitResponse, Error> {
    let identity = check_board(node, applicant)?;
    let member = member(node)?;
    let is_member = identity.cluster_id == Some(member.cluster_id)
        && member.engine.status().membership.contains(identity.id);

    let summary = Some(summarize(node, member).await);
    Ok(wire::AdmitResponse {
        certificate: None,
        summary,
        is_member,
        ..response(node, &signer(node)?, Vec::new())
    })
}

/// Returns the identity of a board, unless its version or its configuration rule out that it joins.
fn check_board(node: &Node, applicant: wire::NodeApplicant) -> Result<Identity, Error> {
    let identity = applicant.me.ok_or_else(|| malformed("the board did not identify itself"))?;
    let identity = crate::convert::identity_from_wire(identity).map_err(malformed)?;
    if identity.protocol_version != PROTOCOL_VERSION {
        let message = format!(
            "it speaks protocol version {}, this cluster {PROTOCOL_VERSION}; upgrade the older one",
            identity.protocol_version
        );
        return Err(rejected(Reason::ProtocolVersion, message));
    }
    if identity.cluster_name != node.config.cluster_name.as_str() {
        let message = format!(
            "it is configured for cluster \"{}\", and the token is of \"{}\"; set cluster.name there",
            identity.cluster_name, node.config.cluster_name
        );
        return Err(rejected(Reason::OtherCluster, message));
    }
    Ok(identity)
}

/// Issues a new certificate to a node or client that already has one.
pub async fn renew(node: &Arc<Node>, caller: &Caller, csr: &[u8]) -> Result<wire::Certificate, Error> {
    if csr.len() > CSR_MAX_BYTES {
        return Err(malformed("the certificate request is too large"));
    }

    let signer = signer_for_others(node)?;
    let now = UnixSecs(cluster_time::now(node));
    let sign = |who, life_s| signer.sign(csr, &Subject { cluster_id: signer.cluster_id, who }, now, life_s);

    let leaf = match &caller.proven {
        ProvenIdentity::Node(id) => {
            if state::is_removed(&*node.state.get(), *id).map_err(|error| unreadable(&error))? {
                return Err(rejected(Reason::Removed, format!("node {id} was removed from this cluster")));
            }
            sign(Principal::Node(id.0), NODE_LIFE_S)?
        }
        ProvenIdentity::Client { id, grant } => {
            let login = logins::unnamed(node, *id, grant, caller.remote.map(|remote| remote.ip()));
            let who = Principal::Client { id: *id, grant: grant.clone() };
            logins::issue(node, login, |life_s| sign(who, life_s)).await?
        }
        _ => return Err(rejected(Reason::Permission, "there is no certificate to be renewed")),
    };
    Ok(certificate(node, &signer, leaf))
}

/// Builds the signer from the authorities in the replicated state.
pub fn signer(node: &Arc<Node>) -> Result<Signer, Error> {
    member(node)?;
    let trust = trust_state::read(node)?;
    let newest = trust.authorities.first().ok_or_else(|| trust_state::no_authority(node))?;

    let is_settled = |tls_configs: Arc<TlsConfigs>| {
        tls_configs.credentials.tls.authorities.contains(&newest.cert)
            && tls_configs.since.is_none_or(|since| since.elapsed() >= AUTHORITY_SPREAD_TIME)
    };
    let newest = if node.tls.current().is_some_and(is_settled) { newest } else { trust.shown() };

    let authority = |AuthorityRecord { cert, key, .. }: &AuthorityRecord| {
        Authority::from_der(cert, key).map_err(|error| not_executed(Reason::Stopping, error.to_string()))
    };
    let for_nodes = authority(trust.shown())?;
    let for_clients = authority(newest)?;
    Ok(Signer {
        cluster_id: for_nodes.cluster_id(),
        for_nodes,
        for_clients,
        trusted: trust.authorities.iter().map(|authority| authority.cert.clone()).collect(),
    })
}

/// Like [`signer`], but fails if the state does not know the authority that signed this node's own
/// certificate. Such a state is older than the node's credentials and may name an authority that no node
/// trusts any more.
pub fn signer_for_others(node: &Arc<Node>) -> Result<Signer, Error> {
    member(node)?;
    let trust = trust_state::read(node)?;
    let is_known = |tls_configs: Arc<TlsConfigs>| {
        trust.authorities.iter().any(|authority| authority.hash == tls_configs.signer)
    };
    if node.tls.current().is_some_and(is_known) { signer(node) } else { Err(trust_state::no_authority(node)) }
}

/// Builds the response to an admitted applicant: its certificate `leaf`, and the members' addresses.
pub fn response(node: &Node, signer: &Signer, leaf: Vec<u8>) -> wire::AdmitResponse {
    let membership =
        node.member().map(|member| member.engine.status().membership.clone()).unwrap_or_default();
    let addresses = membership
        .members()
        .flat_map(|id| node.book.addresses_of(id))
        .map(|address| address.to_string())
        .collect();

    wire::AdmitResponse {
        certificate: Some(certificate(node, signer, leaf)),
        cluster_id: signer.cluster_id.to_vec().into(),
        cluster_name: node.config.cluster_name.to_string(),
        addresses,
        formed_id: node.member().map(|member| member.cluster_id.to_vec()).unwrap_or_default().into(),
        ..Default::default()
    }
}

/// Derives the id of a new login from its request. A repeated request gets the same id from this process, so
/// a lost response creates no second login. Applicants cannot choose the id, and its top bit keeps it apart
/// from those of local logins.
fn client_id(node: &Node, token: &[u8; 8], csr: &[u8]) -> u64 {
    let hash = blake3::hash(&[&node.boot.to_be_bytes()[..], &token[..], csr].concat());
    u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes")) | 1 << 63
}

pub fn random_id() -> Result<u64, Error> {
    getrandom::u64().map_err(|error| {
        not_executed(Reason::Stopping, format!("cannot get random bytes from the system: {error}"))
    })
}

/// Bundles the certificate `leaf` with the trusted authorities and the cluster time.
pub fn certificate(node: &Node, signer: &Signer, leaf: Vec<u8>) -> wire::Certificate {
    let authorities = signer.trusted.iter().map(|authority| authority.clone().into()).collect();
    wire::Certificate { leaf: leaf.into(), authorities, time_s: cluster_time::now(node) }
}

/// Writes one use of the token to the log, unless this request was counted before. Fails if the token has
/// expired, is used up, or was revoked.
async fn use_token(
    node: &Arc<Node>,
    token_uses: &mut CountedTokenUses,
    id: &[u8; 8],
    csr: &[u8],
    is_client: bool,
) -> Result<(), Error> {
    if token_uses.contains(id, csr) {
        return Ok(());
    }

    match trust_state::change(node, TrustChange::UseToken { id: *id, at: cluster_time::now(node) }).await? {
        TrustOutcome::TokenExpired => Err(TokenFault::Expired.refusal(is_client)),
        TrustOutcome::TokenUsedUp => Err(TokenFault::UsedUp.refusal(is_client)),
        TrustOutcome::TokenUnknown => Err(TokenFault::Revoked.refusal(is_client)),
        _ => {
            token_uses.insert(id, csr);
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_token_is_refused_in_the_words_that_boards_of_0_11_0_match() {
        assert_eq!(TokenFault::Unknown.refusal(false).message(), proto::pinned_messages::TOKEN_UNKNOWN);
        assert!(TokenFault::Unknown.refusal(true).message().contains("`rusty-kv token new --client`"));
    }
}
