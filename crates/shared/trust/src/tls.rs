//! Settings that all handshakes among nodes and clients share. Those for https are in `web`.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{DnsName, ServerName};
use rustls::{PeerIncompatible, SignatureScheme, SupportedProtocolVersion};

use crate::ciphers;

/// The name under which the nodes of a cluster are verified, whatever address was dialled.
pub fn server_name(cluster_id: &[u8; 16]) -> ServerName<'static> {
    ServerName::DnsName(DnsName::try_from(host_name(cluster_id)).expect("hex digits and a suffix are a name"))
}

/// The name to use for a caller that has only a token. TLS requires a name, but
/// [`pinned_config`](crate::pinned_config) does not check it.
pub fn joining_name() -> ServerName<'static> {
    ServerName::DnsName(DnsName::try_from_str(JOINING_NAME).expect("this is a name"))
}

/// Returns the DNS name that the certificates of a cluster's nodes and clients carry.
pub(crate) fn host_name(cluster_id: &[u8; 16]) -> String {
    format!("{}.{DOMAIN}", hex::encode(cluster_id))
}

pub(crate) const VERSIONS: &[&SupportedProtocolVersion] = &[&rustls::version::TLS13];
/// The only signature algorithms accepted, for certificates and for handshakes.
pub const ALGORITHMS: WebPkiSupportedAlgorithms = WebPkiSupportedAlgorithms {
    all: &[webpki::ring::ECDSA_P256_SHA256],
    mapping: &[(SignatureScheme::ECDSA_NISTP256_SHA256, &[webpki::ring::ECDSA_P256_SHA256])],
};

const DOMAIN: &str = "rusty-kv.internal";
const JOINING_NAME: &str = "join.rusty-kv.internal";

/// Returns the crypto provider, restricted to verifying signatures with `ALGORITHMS`.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider { signature_verification_algorithms: ALGORITHMS, ..ciphers::crypto_provider() })
}

/// Returns the protocols for ALPN: only HTTP/2, which gRPC uses.
pub(crate) fn protocols() -> Vec<Vec<u8>> {
    vec![b"h2".to_vec()]
}

/// The error for TLS 1.2, in case a library ever asks about this version, which is never offered.
pub(crate) fn too_old() -> rustls::Error {
    PeerIncompatible::Tls12NotOfferedOrEnabled.into()
}
