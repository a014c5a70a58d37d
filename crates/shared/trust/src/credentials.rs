//! The credentials of a node or client: the certificate that it shows, and the authorities that it trusts.

use std::fmt;

use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

use crate::certificate::{expires, issued, labelled_pem};
use crate::verifier::Verifier;
use crate::{Error, Principal, Subject, UnixSecs, hash_of, subject_of};

/// Everything that a node or client needs for mutual TLS. All fields are DER-encoded.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The certificate of this node or client.
    pub leaf: Vec<u8>,
    /// Its private key, as PKCS 8.
    pub key: Vec<u8>,
    /// The certificates of all trusted authorities. There are two while one is being replaced.
    pub authorities: Vec<Vec<u8>>,
}

impl Credentials {
    pub fn subject(&self) -> Result<Subject, Error> {
        subject_of(&self.leaf)
    }

    /// The last second in which this certificate is valid.
    pub fn expires(&self) -> Result<UnixSecs, Error> {
        expires(&self.leaf)
    }

    /// Returns when to renew the certificate. For a client, that is after a twelfth of its lifetime, so that
    /// most of it is left after each use. For a node, it is after two thirds.
    pub fn renew_at(&self) -> Result<UnixSecs, Error> {
        let (start, end) = (issued(&self.leaf)?.0, self.expires()?.0);
        let life = end.saturating_sub(start);
        let is_client = matches!(self.subject(), Ok(Subject { who: Principal::Client { .. }, .. }));
        let age = if is_client { life / 12 } else { life - life / 3 };
        Ok(UnixSecs(start.min(end) + age))
    }

    /// Returns the hash of the trusted authority that signed this certificate, or `NoSigner` if there is
    /// none.
    pub fn signer(&self) -> Result<[u8; 32], Error> {
        self.signer_cert().map(|signer| hash_of(signer))
    }

    /// The certificates sent in a handshake: this one and that of its signer. So a peer that knows only the
    /// signer's hash can verify them.
    pub(crate) fn chain(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        Ok(vec![CertificateDer::from(self.leaf.clone()), CertificateDer::from(self.signer_cert()?.clone())])
    }

    fn signer_cert(&self) -> Result<&Vec<u8>, Error> {
        self.authorities.iter().find(|authority| is_signed_by(&self.leaf, authority)).ok_or(Error::NoSigner)
    }

    /// Returns the private key as PEM text (RFC 7468).
    pub fn key_pem(&self) -> String {
        labelled_pem("PRIVATE KEY", &self.key)
    }

    pub(crate) fn key(&self) -> PrivateKeyDer<'static> {
        PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(self.key.clone()))
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = self.subject().map(|subject| subject.to_uri());
        f.debug_struct("Credentials")
            .field("subject", &subject)
            .field("authorities", &self.authorities.len())
            .finish_non_exhaustive()
    }
}

/// Whether `authority` has signed `leaf`, regardless of its expiry.
fn is_signed_by(leaf: &[u8], authority: &[u8]) -> bool {
    Verifier::of_one(authority).is_ok_and(|verifier| verifier.has_signed(leaf))
}
