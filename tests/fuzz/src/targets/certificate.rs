//! Fuzzes the verification of a certificate and its chain, as they are presented to a node or a client.

use std::{cell::OnceCell, sync::Arc};

use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection};
use trust::{Credentials, Principal, Subject};

use crate::{der, handshake::run_handshake, pki, script::Script};

/// The TLS configuration of each `VerifyingEnd`, built once per thread.
struct EndConfigs {
    server: Arc<ServerConfig>,
    caller: Arc<ClientConfig>,
    joiner: Arc<ClientConfig>,
}

thread_local! {
    static ENDS: OnceCell<EndConfigs> = const { OnceCell::new() };
}

/// The end that checks the chain.
#[derive(Clone, Copy, PartialEq)]
enum VerifyingEnd {
    /// A node that receives a connection.
    Server,
    /// A client that has opened a connection.
    Caller,
    /// A joining node or client that has only a token.
    Joiner,
}

/// Checks that a certificate is accepted only if the authority has signed it, and only for the identity that
/// it names. An intact chain must be accepted.
pub fn certificate(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    let verifier =
        [VerifyingEnd::Server, VerifyingEnd::Caller, VerifyingEnd::Joiner][script.below(3) as usize];
    let leaf_kind = script.below(7);
    let intermediates = match script.below(5) {
        0 => vec![],
        1 => vec![pki::ROGUE.to_vec(), pki::AUTHORITY.to_vec()],
        2 => vec![pki::ROGUE.to_vec()],
        3 => vec![der::edited(pki::AUTHORITY, &mut script)],
        _ => vec![pki::AUTHORITY.to_vec()],
    };

    let part = |cert: &[u8], script: &mut Script<'_>| der::edited(pki::signed_part(cert), script);
    let (leaf, key, is_signed_by_authority) = match leaf_kind {
        0 => (der::edited(pki::NODE, &mut script), pki::NODE_KEY, false),
        1 => (der::edited(pki::CLIENT, &mut script), pki::CLIENT_KEY, false),
        // The authority never signs anything this malformed, but the data that a peer presents may be
        // malformed.
        2 => (pki::signed(&part(pki::NODE, &mut script), pki::AUTHORITY_KEY), pki::NODE_KEY, true),
        3 => (pki::signed(&part(pki::CLIENT, &mut script), pki::AUTHORITY_KEY), pki::CLIENT_KEY, true),
        4 => (pki::signed(&part(pki::ROGUE_NODE, &mut script), pki::ROGUE_KEY), pki::NODE_KEY, false),
        5 => return check_uri(script.rest()),
        _ => (script.rest().to_vec(), pki::NODE_KEY, false),
    };
    let is_signed_by_authority = is_signed_by_authority || leaf == pki::NODE || leaf == pki::CLIENT;

    let credentials =
        Credentials { leaf: leaf.clone(), key: key.to_vec(), authorities: vec![pki::AUTHORITY.to_vec()] };
    read_as_owner(&credentials, is_signed_by_authority);

    let chain = [vec![leaf.clone()], intermediates.clone()].concat();
    let is_accepted = accepts_chain(&chain, key, verifier);
    if is_accepted {
        assert!(is_signed_by_authority, "believed, and not signed by the authority");
        let subject = trust::subject_of(&leaf).expect("believed, and names nobody");
        assert_eq!(subject.cluster_id, pki::CLUSTER, "believed, and of another cluster");
        assert!(
            verifier == VerifyingEnd::Server || matches!(subject.who, Principal::Node(_)),
            "a client serves"
        );
        assert!(
            verifier == VerifyingEnd::Joiner || credentials.expires().expect("believed") >= pki::NOW,
            "believed beyond its end"
        );
        assert!(
            verifier != VerifyingEnd::Joiner || intermediates.iter().any(|cert| cert == pki::AUTHORITY),
            "the token's authority is not there"
        );
    }

    let is_intact = leaf == pki::NODE || verifier == VerifyingEnd::Server && leaf == pki::CLIENT;
    assert!(is_accepted || !is_intact || intermediates != [pki::AUTHORITY], "an honest chain is refused");
}

/// Reads the certificate as its owner does, before anybody has verified it.
fn read_as_owner(credentials: &Credentials, is_signed_by_authority: bool) {
    if let Ok(subject) = credentials.subject() {
        assert_eq!(subject.to_uri().parse(), Ok(subject), "a subject is another one after a round");
    }
    if let (Ok(at), Ok(end)) = (credentials.renew_at(), credentials.expires()) {
        assert!(at <= end, "renewed after its end");
    }
    assert!(!format!("{credentials:?}").is_empty());

    let config = trust::server_config(credentials, pki::clock());
    assert!(
        is_signed_by_authority || config.is_err(),
        "credentials that the authority has not signed are accepted"
    );
}

/// Checks that a subject has only one valid spelling as a URI.
fn check_uri(bytes: &[u8]) {
    let Ok(text) = str::from_utf8(bytes) else { return };
    if let Ok(subject) = text.parse::<Subject>() {
        assert_eq!(subject.to_uri(), text, "a second spelling");
    }
}

/// Runs a handshake in which the other end presents `chain`, and returns whether `verifier` accepts it.
fn accepts_chain(chain: &[Vec<u8>], key: &[u8], verifier: VerifyingEnd) -> bool {
    ENDS.with(|ends| {
        let ends = ends.get_or_init(|| EndConfigs {
            server: pki::server(),
            caller: pki::caller(),
            joiner: trust::pinned_config(trust::hash_of(pki::AUTHORITY)),
        });

        let mut server = ends.server.clone();
        let mut caller = ends.caller.clone();
        let mut name = trust::server_name(&pki::CLUSTER);
        let resolver = pki::cert_resolver(chain, key);
        match verifier {
            VerifyingEnd::Server => Arc::make_mut(&mut caller).client_auth_cert_resolver = resolver,
            VerifyingEnd::Caller => Arc::make_mut(&mut server).cert_resolver = resolver,
            VerifyingEnd::Joiner => {
                Arc::make_mut(&mut server).cert_resolver = resolver;
                caller = ends.joiner.clone();
                name = trust::joining_name();
            }
        }

        let server = ServerConnection::new(server).expect("its configuration is in order");
        let caller = ClientConnection::new(caller, name).expect("its configuration is in order");
        let connected = run_handshake(server, caller, |_, wire| wire);
        match verifier {
            VerifyingEnd::Server => {
                connected.server.is_some_and(|server| server.peer_certificates().is_some())
            }
            VerifyingEnd::Caller | VerifyingEnd::Joiner => connected.caller.is_some(),
        }
    })
}
