//! Fuzzes the signing of a certificate request, which anybody who has a token can send.

use trust::{
    CERTIFICATE_MAX_BYTES, Credentials, Grant, PREFIX_MAX_BYTES, Principal, Role, Subject, UnixSecs,
};

use crate::{der, pki, script::Script};

/// 9999-12-31 23:59:59, the latest expiry time that a certificate can contain.
const LAST_END: UnixSecs = UnixSecs(253_402_300_799);

/// The choice for a request that names the node's key, but is signed with the client's.
const SIGNED_BY_ANOTHER: u64 = 1;

/// Checks that a signed certificate has the subject and expiry that the signer intended, is for the key in
/// the request, and is accepted, whatever else the request contains.
pub fn certificate_request(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    let request_kind = script.below(4);
    let subject = subject(&mut script);
    let now = UnixSecs(script.near(pki::NOW.0));
    let life_s = script.near(pki::LIFE_S);

    let mut part = || der::edited(pki::signed_part(pki::REQUEST), &mut script);
    let request = match request_kind {
        0 => pki::signed(&part(), pki::NODE_KEY),
        SIGNED_BY_ANOTHER => pki::signed(&part(), pki::CLIENT_KEY),
        2 => der::edited(pki::REQUEST, &mut script),
        _ => script.rest().to_vec(),
    };

    let signed = pki::authority().sign(&request, &subject, now, life_s);
    let too_long =
        matches!(&subject.who, Principal::Client { grant, .. } if grant.prefix.len() > PREFIX_MAX_BYTES);
    let Ok(leaf) = signed else {
        assert!(
            request != pki::REQUEST || too_long || subject.cluster_id != pki::CLUSTER,
            "an honest request is refused"
        );
        return;
    };

    assert!(!too_long && subject.cluster_id == pki::CLUSTER, "signed for whom it must not");
    assert!(request_kind != SIGNED_BY_ANOTHER, "signed for a key whose holder did not ask");
    assert!(leaf.len() <= CERTIFICATE_MAX_BYTES, "signed, and too long to be read");
    assert_eq!(trust::subject_of(&leaf).as_ref(), Ok(&subject), "signed for somebody else");

    let end = UnixSecs(now.0.saturating_add(life_s)).min(LAST_END);
    // The node's key is the only one here that can sign a valid request.
    let credentials =
        Credentials { leaf, key: pki::NODE_KEY.to_vec(), authorities: vec![pki::AUTHORITY.to_vec()] };
    assert_eq!(credentials.expires(), Ok(end), "another end");
    assert!(credentials.renew_at().expect("just signed") <= end, "renewed after its end");
    trust::client_config(&credentials, pki::clock()).expect("signed, and not believed");
    let serves = trust::server_config(&credentials, pki::clock()).is_ok();
    assert_eq!(serves, matches!(subject.who, Principal::Node(_)), "a client serves, or a node does not");
}

/// Chooses a node or a client, sometimes of another cluster or with a prefix that is too long.
fn subject(script: &mut Script<'_>) -> Subject {
    let cluster_id = if script.byte() == 255 { [8; 16] } else { pki::CLUSTER };
    let id = script.near(pki::NODE_ID);
    let who = match script.below(5) {
        0..=2 => Principal::Node(id),
        choice => {
            let role = [Role::Read, Role::Write, Role::Admin][script.below(3) as usize];
            let prefix = script.bytes().repeat(if choice == 3 { 1 } else { 2 });
            Principal::Client { id, grant: Grant { role, prefix } }
        }
    };
    Subject { cluster_id, who }
}
