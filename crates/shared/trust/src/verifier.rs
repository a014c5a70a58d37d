//! Decides whether to accept a certificate shown in a handshake.
//!
//! An accepted certificate meets these conditions:
//! - It was signed directly by one of the trusted authorities. Any other certificates that a peer sends are
//!   not used to build a chain.
//! - It was signed for the role that its holder plays: serving for a server, calling for a caller. A
//!   certificate that names no purpose allows nothing.
//! - It names a node or client of the cluster that this verifier is for, and a server's certificate names a
//!   node.
//! - It has not expired at the given time.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use rustls::{CertificateError, OtherError};
use webpki::{EndEntityCert, KeyUsage};

use crate::certificate::read;
use crate::clock::BEGINNING;
use crate::tls::ALGORITHMS;
use crate::{AUTHORITIES_MAX, Error, Principal, Subject, authority, subject_of};

/// Expands to the methods with which every verifier checks signatures, so that one policy applies to all
/// peers. They fit both verifier traits of rustls.
macro_rules! only_our_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _message: &[u8],
            _leaf: &rustls::pki_types::CertificateDer<'_>,
            _signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            Err($crate::tls::too_old())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            leaf: &rustls::pki_types::CertificateDer<'_>,
            signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            rustls::crypto::verify_tls13_signature(message, leaf, signature, &$crate::tls::ALGORITHMS)
        }

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            $crate::tls::ALGORITHMS.supported_schemes()
        }
    };
}

pub(crate) use only_our_signatures;

/// Checks certificates against the trusted authorities of one cluster.
#[derive(Debug)]
pub struct Verifier {
    cluster_id: [u8; 16],
    anchors: Vec<TrustAnchor<'static>>,
}

impl Verifier {
    /// Trusts all of `authorities`, for one cluster.
    pub fn new(cluster_id: [u8; 16], authorities: &[Vec<u8>]) -> Result<Verifier, Error> {
        let count = authorities.len();
        if !(1..=AUTHORITIES_MAX).contains(&count) {
            return Err(Error::Authorities { count, most: AUTHORITIES_MAX });
        }
        let anchors = authorities.iter().map(|cert| anchor(cert)).collect::<Result<_, _>>()?;
        Ok(Verifier { cluster_id, anchors })
    }

    /// Trusts one authority, for the cluster that its certificate names.
    pub fn of_one(authority: &[u8]) -> Result<Verifier, Error> {
        Ok(Verifier { cluster_id: authority::cluster_of(authority)?, anchors: vec![anchor(authority)?] })
    }

    /// Checks a server's certificate: only a node may serve.
    pub fn check_server(&self, leaf: &CertificateDer<'_>, now: UnixTime) -> Result<(), rustls::Error> {
        match self.verified_subject(leaf, SERVER_AUTH, now)?.who {
            Principal::Node(_) => Ok(()),
            Principal::Client { .. } => Err(refused(Error::NotANode)),
        }
    }

    /// Checks a caller's certificate, which may be a node's or a client's.
    pub fn check_caller(&self, leaf: &CertificateDer<'_>, now: UnixTime) -> Result<(), rustls::Error> {
        self.verified_subject(leaf, CLIENT_AUTH, now).map(|_| ())
    }

    /// Returns whether a trusted authority has signed `leaf`, regardless of its expiry.
    pub fn has_signed(&self, leaf: &[u8]) -> bool {
        self.verify_chain(&CertificateDer::from(leaf), CLIENT_AUTH, BEGINNING.for_tls()).is_ok()
    }

    /// Verifies `leaf` for `usage`, and returns its subject, which must belong to this cluster.
    fn verified_subject(
        &self,
        leaf: &CertificateDer<'_>,
        usage: &'static [u8],
        now: UnixTime,
    ) -> Result<Subject, rustls::Error> {
        self.verify_chain(leaf, usage, now)?;
        let subject = subject_of(leaf).map_err(refused)?;
        if subject.cluster_id != self.cluster_id {
            return Err(refused(Error::OtherCluster { ours: self.cluster_id, theirs: subject.cluster_id }));
        }
        Ok(subject)
    }

    /// Checks that a trusted authority has signed `leaf` directly, for the extended key usage `usage`, and
    /// that `leaf` is valid at `now`.
    fn verify_chain(
        &self,
        leaf: &CertificateDer<'_>,
        usage: &'static [u8],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        // Limits the size of the certificate before anything about it is proven.
        read(leaf, |_| Ok(())).map_err(refused)?;

        let cert = EndEntityCert::try_from(leaf).map_err(to_tls_error)?;
        cert.verify_for_usage(ALGORITHMS.all, &self.anchors, &[], now, KeyUsage::required(usage), None, None)
            .map_err(to_tls_error)?;
        Ok(())
    }
}

/// Wraps a refusal for which TLS has no specific alert. The peer learns only that its certificate is not
/// acceptable.
pub fn refused(why: Error) -> rustls::Error {
    CertificateError::Other(OtherError(Arc::new(why))).into()
}

/// Extended key usage `id-kp-serverAuth` and `id-kp-clientAuth`, RFC 5280, section 4.2.1.12.
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

/// Converts an authority's certificate into a trust anchor.
fn anchor(cert: &[u8]) -> Result<TrustAnchor<'static>, Error> {
    // Refuses the certificate of a node or client, which would otherwise become an authority.
    authority::cluster_of(cert)?;
    let der = CertificateDer::from(cert);
    let anchor = webpki::anchor_from_trusted_cert(&der).map_err(|why| Error::malformed("authority", why))?;
    Ok(anchor.to_owned())
}

/// Converts the error into a specific TLS error where there is one, so that, for example, the alert alone
/// informs a peer that its certificate has expired.
pub fn to_tls_error(why: webpki::Error) -> rustls::Error {
    match why {
        webpki::Error::CertExpired { time, not_after } => {
            CertificateError::ExpiredContext { time, not_after }
        }
        webpki::Error::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }
        }
        webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
        webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        webpki::Error::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        webpki::Error::CertNotValidForName(_) => CertificateError::NotValidForName,
        other => CertificateError::Other(OtherError(Arc::new(other))),
    }
    .into()
}
