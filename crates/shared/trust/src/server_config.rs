//! The TLS configuration with which a node serves.
//!
//! Invariants:
//! - A caller without a certificate is accepted, because it may have a token. The service must limit what
//!   such a caller may do.
//! - A caller with an invalid certificate is refused. It is never treated as a caller without one.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DistinguishedName, ServerConfig};

use crate::clock::GivenTime;
use crate::verifier::{Verifier, only_our_signatures};
use crate::{Clock, Credentials, Error, Principal, ciphers, tls};

/// Builds the configuration with which a node serves; a client's credentials are refused. The clock is read
/// in each handshake. Changed credentials need a new configuration.
pub fn server_config(credentials: &Credentials, clock: Clock) -> Result<Arc<ServerConfig>, Error> {
    let subject = credentials.subject()?;
    if !matches!(subject.who, Principal::Node(_)) {
        return Err(Error::NotANode);
    }

    let verifier = Arc::new(CallerVerifier(Verifier::new(subject.cluster_id, &credentials.authorities)?));
    let mut config = ServerConfig::builder_with_details(tls::provider(), Arc::new(GivenTime(clock)))
        .with_protocol_versions(tls::VERSIONS)
        .expect("ring speaks TLS 1.3")
        .with_client_cert_verifier(verifier)
        .with_single_cert(credentials.chain()?, credentials.key())
        .map_err(Error::Tls)?;

    ciphers::set_server_order(&mut config);
    config.alpn_protocols = tls::protocols();
    // A resumed session would not be checked again.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Accepts the nodes and clients of the cluster, and callers without a certificate.
#[derive(Debug)]
struct CallerVerifier(Verifier);

impl ClientCertVerifier for CallerVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // A caller has at most one certificate, so it needs no hint to choose one. A hint would only reveal
        // the cluster's name to unauthenticated callers.
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        _others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.0.check_caller(leaf, now).map(|()| ClientCertVerified::assertion())
    }

    only_our_signatures!();
}
