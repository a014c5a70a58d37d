//! The TLS configuration for a caller that has only a token, and so knows nothing but the hash of an
//! authority.
//!
//! Invariants:
//! - The server must send the authority's certificate, and this authority must have signed the server's
//!   certificate directly. It is not enough that the authority's certificate is in the chain, because anyone
//!   who has ever called a node can send a copy of it.
//! - The server is a node of the cluster that this authority belongs to.
//! - Validity is checked as of 1970, when every certificate is already valid, because a joining board may
//!   have no correct clock yet and no cluster to get the time from. So an expired certificate is accepted
//!   here. The expiry of the token itself is checked by the node that receives it.
//! - The caller shows no certificate, and the name that was dialled is not checked.

use std::sync::Arc;

use rustls::ClientConfig;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use crate::client_config::hardened;
use crate::clock::{BEGINNING, GivenTime};
use crate::verifier::{Verifier, only_our_signatures, refused};
use crate::{Error, authority, tls};

/// Builds the configuration for calls that use [`joining_name`](crate::joining_name). The server's
/// certificate identifies the cluster that answered: see [`subject_of`](crate::subject_of).
pub fn pinned_config(ca_hash: [u8; 32]) -> Arc<ClientConfig> {
    let config =
        ClientConfig::builder_with_details(tls::provider(), Arc::new(GivenTime(Arc::new(|| BEGINNING))))
            .with_protocol_versions(tls::VERSIONS)
            .expect("ring speaks TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(PinnedVerifier { ca_hash }))
            .with_no_client_auth();
    Arc::new(hardened(config))
}

/// How many certificates after the server's own are searched for the pinned authority. A node sends two
/// certificates in all.
const CHAIN_MAX: usize = 4;

/// Accepts a node whose certificate was signed by the authority with the hash `ca_hash`.
#[derive(Debug)]
struct PinnedVerifier {
    ca_hash: [u8; 32],
}

impl ServerCertVerifier for PinnedVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let ca_cert = others.iter().take(CHAIN_MAX).find(|cert| authority::hash_of(cert) == self.ca_hash);
        let verifier =
            Verifier::of_one(ca_cert.ok_or_else(|| refused(Error::NotPinned))?).map_err(refused)?;
        verifier.check_server(leaf, now).map(|()| ServerCertVerified::assertion())
    }

    only_our_signatures!();
}
