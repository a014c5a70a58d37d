//! The TLS configuration with which nodes and clients call: the caller shows its certificate and accepts only
//! a node of its own cluster.

use std::sync::Arc;

use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use webpki::EndEntityCert;

use crate::clock::GivenTime;
use crate::verifier::{Verifier, only_our_signatures, to_tls_error};
use crate::{Clock, Credentials, Error, tls};

/// Builds the configuration for calls that use the name from [`server_name`](crate::server_name). The clock
/// is read in each handshake. Changed credentials need a new configuration.
pub fn client_config(credentials: &Credentials, clock: Clock) -> Result<Arc<ClientConfig>, Error> {
    let verifier =
        Arc::new(ServerVerifier(Verifier::new(credentials.subject()?.cluster_id, &credentials.authorities)?));
    let config = ClientConfig::builder_with_details(tls::provider(), Arc::new(GivenTime(clock)))
        .with_protocol_versions(tls::VERSIONS)
        .expect("ring speaks TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_client_auth_cert(credentials.chain()?, credentials.key())
        .map_err(Error::Tls)?;
    Ok(Arc::new(hardened(config)))
}

/// Applies the settings that all callers share: HTTP/2 only, no session resumption, and no SNI.
pub(crate) fn hardened(mut config: ClientConfig) -> ClientConfig {
    config.alpn_protocols = tls::protocols();
    // A resumed session would not be checked again.
    config.resumption = Resumption::disabled();
    // A node has only one certificate, so it does not need the name to choose one. Sending it would only
    // reveal the cluster to eavesdroppers.
    config.enable_sni = false;
    config
}

/// Accepts a server that is a node of the cluster, and whose certificate covers the requested name.
#[derive(Debug)]
struct ServerVerifier(Verifier);

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        _others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.0.check_server(leaf, now)?;
        EndEntityCert::try_from(leaf)
            .and_then(|cert| cert.verify_is_valid_for_subject_name(name))
            .map_err(to_tls_error)?;
        Ok(ServerCertVerified::assertion())
    }

    only_our_signatures!();
}
