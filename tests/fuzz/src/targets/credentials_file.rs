//! Fuzzes the file with a node's credentials.

use std::cell::OnceCell;

use node::access::security::credentials::{FounderKeys, NodeCredentials};
use trust::{Credentials, Principal};

use crate::{der, pki, scratch::Scratch, script::Script};

thread_local! {
    static SCRATCH: OnceCell<Scratch> = const { OnceCell::new() };
}

/// Checks that any file yields credentials or an error with a message, and that credentials that the
/// authority has not signed are never valid.
///
/// Input that starts with a zero byte is a script for building credentials, instead of the file's contents.
pub fn credentials_file(bytes: &[u8]) {
    SCRATCH.with(|scratch| {
        let scratch = scratch.get_or_init(Scratch::new);
        match bytes.split_first() {
            Some((b'\0', script)) => check_credentials(&scripted_credentials(Script::new(script)), scratch),
            _ => {
                let path = scratch.put("papers.toml", bytes);
                match NodeCredentials::read(&path) {
                    Ok(credentials) => check_credentials(&credentials.expect("there is a file"), scratch),
                    Err(error) => assert!(!error.to_string().is_empty(), "a fault without a word"),
                }
            }
        }
    });
}

/// Builds credentials from the fixed ones. The leaf, the key and the authority may each be edited.
fn scripted_credentials(mut script: Script<'_>) -> NodeCredentials {
    let (leaf, key) = match script.below(3) {
        0 => (pki::NODE, pki::NODE_KEY),
        1 => (pki::CLIENT, pki::CLIENT_KEY),
        _ => (pki::ROGUE_NODE, pki::NODE_KEY),
    };

    let edits = script.byte();
    let mut maybe_edit = |bit: u8, der: &[u8]| {
        if edits >> bit & 1 == 1 { der::edited(der, &mut script) } else { der.to_vec() }
    };
    let credentials = Credentials {
        leaf: maybe_edit(0, leaf),
        key: maybe_edit(1, key),
        authorities: vec![maybe_edit(2, pki::AUTHORITY)],
    };

    let founding = script
        .flag()
        .then(|| FounderKeys { authority_key: pki::AUTHORITY_KEY.to_vec(), voters: script.byte() });
    // The time is halved to fit 63 bits: the file format cannot store larger times, and no node is given any.
    NodeCredentials {
        tls: credentials,
        formed_id: [script.byte(); 16],
        time_s: script.near(pki::NOW.0) >> 1,
        founding,
    }
}

/// Checks that the cluster's authority validates only the genuine leaves, and that any credentials are read
/// back from a file unchanged.
fn check_credentials(node_credentials: &NodeCredentials, scratch: &Scratch) {
    let credentials = &node_credentials.tls;
    let _ = (credentials.subject(), credentials.expires(), credentials.renew_at());
    let serves = trust::server_config(credentials, pki::clock()).is_ok();
    let calls = trust::client_config(credentials, pki::clock()).is_ok();
    if (serves || calls) && credentials.authorities == [pki::AUTHORITY] {
        assert!(
            credentials.leaf == pki::NODE || credentials.leaf == pki::CLIENT,
            "in order, and not signed by the authority"
        );
        let subject = credentials.subject().expect("in order, and names nobody");
        assert!(!serves || matches!(subject.who, Principal::Node(_)), "a client serves");
    }

    let path = scratch.path().join("again.toml");
    node_credentials.write(&path).expect("memory can be written");
    let reloaded = NodeCredentials::read(&path).expect("just written").expect("just written");
    let fields = |credentials: &NodeCredentials| {
        let founding =
            credentials.founding.as_ref().map(|founding| (founding.authority_key.clone(), founding.voters));
        (credentials.tls.clone(), credentials.formed_id, credentials.time_s, founding)
    };
    assert!(fields(&reloaded) == fields(node_credentials), "credentials differ after a round");
}
