//! Fuzzes the messages with which a node or client is admitted to a cluster, both from the applicant, which
//! has only a token, and from the node that answers.

use client::{Login, Logins};
use node::access::security::credentials::NodeCredentials;
use prost::Message as _;
use proto::v1 as wire;
use raft::NodeId;
use trust::{KeyPair, Principal, Subject, Token};

use crate::{der, pki, scratch::Scratch, script::Script};

/// Stands in for the hash of the token's secret.
const SECRET_HASH: [u8; 32] = [5; 32];
/// Stands in for the secret exported from the TLS connection, to which a proof is bound.
const EXPORTER: [u8; 32] = [6; 32];

/// Checks that only the correct proof of a token is accepted, and that no response produces credentials that
/// cannot be stored.
pub fn admission(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    match script.below(8) {
        0 => wire::AdmitRequest::decode(script.rest()).ok().into_iter().for_each(check_request),
        1 => drop(wire::AdmitResponse::decode(script.rest()).map(check_response)),
        2 => drop(wire::Certificate::decode(script.rest()).map(check_renewal)),
        3 => drop(wire::NewTokenRequest::decode(script.rest()).map(check_token_request)),
        4 => drop(
            wire::JoinClusterRequest::decode(script.rest()).map(|request| request.token.parse::<Token>()),
        ),
        _ => check_response(scripted_response(script)),
    }
}

/// Checks that only the correct proof passes, and that a certificate signed for the request names the
/// intended node.
fn check_request(request: wire::AdmitRequest) {
    let correct_proof = trust::prove(&SECRET_HASH, &EXPORTER, &request.csr);
    let is_accepted = trust::verify_proof(&SECRET_HASH, &EXPORTER, &request.csr, &request.proof);
    assert_eq!(is_accepted, request.proof == correct_proof[..], "a wrong proof, or none that is right");
    assert!(
        trust::verify_proof(&SECRET_HASH, &EXPORTER, &request.csr, &correct_proof),
        "the right proof is refused"
    );

    let id = match request.who {
        Some(wire::admit_request::Who::Node(node)) => match node.me.map(node::convert::identity_from_wire) {
            Some(Ok(me)) => me.id.0,
            _ => return,
        },
        _ => pki::NODE_ID,
    };
    let subject = Subject { cluster_id: pki::CLUSTER, who: Principal::Node(id) };
    if let Ok(leaf) = pki::authority().sign(&request.csr, &subject, pki::NOW, pki::LIFE_S) {
        assert_eq!(trust::subject_of(&leaf), Ok(subject), "signed for somebody else");
    }
}

/// Builds a response from edits of the fixed certificates, which random bytes would hardly ever resemble.
fn scripted_response(mut script: Script<'_>) -> wire::AdmitResponse {
    let leaf = [pki::NODE, pki::CLIENT, pki::ROGUE_NODE, pki::AUTHORITY][script.below(4) as usize];
    let leaf = der::edited(leaf, &mut script);
    let authorities = (0..script.below(6)).map(|_| match script.below(3) {
        0 => pki::ROGUE.to_vec(),
        1 => der::edited(pki::AUTHORITY, &mut script),
        _ => pki::AUTHORITY.to_vec(),
    });
    let authorities = authorities.map(Into::into).collect();
    let certificate = wire::Certificate { leaf: leaf.into(), authorities, time_s: script.near(pki::NOW.0) };

    let mut id = || if script.byte() == 255 { script.bytes().to_vec() } else { pki::CLUSTER.to_vec() };
    let (cluster_id, formed_id) = (id().into(), id().into());
    let addresses =
        (0..script.below(20)).map(|_| String::from_utf8_lossy(script.bytes()).into_owned()).collect();
    let cluster_name = String::from_utf8_lossy(script.bytes()).into_owned();
    wire::AdmitResponse {
        certificate: Some(certificate),
        cluster_id,
        cluster_name,
        addresses,
        formed_id,
        ..Default::default()
    }
}

/// Handles the response both as a joining node and as a client that logs in.
fn check_response(response: wire::AdmitResponse) {
    let pinned = trust::hash_of(pki::AUTHORITY);
    let key = KeyPair::from_pkcs8(pki::NODE_KEY).expect("made by us");
    if let Ok((credentials, _)) =
        node::access::security::credentials::admitted(response.clone(), NodeId(pki::NODE_ID), pinned, &key)
    {
        assert_eq!(
            credentials.tls.subject().map(|subject| subject.who),
            Ok(Principal::Node(pki::NODE_ID)),
            "credentials of somebody else"
        );
        install(&credentials);
    }

    let key = KeyPair::from_pkcs8(pki::CLIENT_KEY).expect("made by us");
    if let Ok(login) = Login::of(response, &key) {
        assert_ne!(login.grant(), "nothing", "a login that is none");
        let has_tls = login.tls().is_ok();

        let scratch = Scratch::new();
        let logins = Logins::at(scratch.path().to_owned());
        logins.store(&login).expect("memory can be written");
        let reloaded = logins.matching(None).expect("in order").pop().expect("just written");
        assert_eq!(
            (reloaded.grant(), reloaded.tls().is_ok(), reloaded.peers),
            (login.grant(), has_tls, login.peers),
            "another login"
        );
    }
}

fn check_renewal(certificate: wire::Certificate) {
    let key = KeyPair::from_pkcs8(pki::NODE_KEY).expect("made by us");
    if let Ok(credentials) =
        node::access::security::credentials::credentials_of(certificate, &key, pki::CLUSTER)
    {
        install(&credentials);
    }
}

/// Validates credentials as a node does before it uses them. Valid ones must be read back from a file
/// unchanged.
fn install(node_credentials: &NodeCredentials) {
    let credentials = &node_credentials.tls;
    let _ = (credentials.expires(), credentials.renew_at());
    if trust::server_config(credentials, pki::clock()).is_err()
        || trust::client_config(credentials, pki::clock()).is_err()
    {
        return;
    }

    let scratch = Scratch::new();
    let path = scratch.path().join("papers.toml");
    node_credentials.write(&path).expect("memory can be written");
    let reloaded = NodeCredentials::read(&path).expect("just written").expect("just written");
    assert_eq!(
        (&reloaded.tls, reloaded.time_s),
        (credentials, node_credentials.time_s),
        "credentials differ after a round"
    );
}

/// Checks that only a request without a role yields a token that admits boards.
fn check_token_request(request: wire::NewTokenRequest) {
    if let Ok(role) = node::convert::token_role(request.role) {
        assert_eq!(role.is_none(), request.role == 0, "a client's token lets in boards");
    }
}
