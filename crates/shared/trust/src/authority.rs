//! The certificate authority, which signs the certificates of one cluster.
//!
//! Invariants:
//! - An authority belongs to one cluster, named in its own certificate, and signs for no other.
//! - It never expires, because a cluster must not stop working just because nobody maintained it for years.
//!   Its use ends when the cluster no longer trusts it.
//! - It signs certificates of nodes and clients, never of other authorities. A chain has exactly one link.
//! - A node's certificate is valid for serving and calling, a client's only for calling.

use std::fmt;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyUsagePurpose, PublicKeyData, SanType, SerialNumber,
};
use ring::digest;
use rustls::pki_types::CertificateDer;

use crate::clock::{BEGINNING, NO_END};
use crate::grant::PREFIX_MAX_BYTES;
use crate::key_pair::{no_randomness, requested_key};
use crate::subject::{SCHEME, decode_hex};
use crate::{Error, KeyPair, Principal, Subject, UnixSecs, certificate, tls};

/// Longest cluster name that a certificate can carry.
pub const CLUSTER_NAME_MAX_BYTES: usize = 64;

/// Most authorities that are trusted at a time: the current one, and earlier ones whose certificates are
/// still in use.
pub const AUTHORITIES_MAX: usize = 4;

/// A cluster's certificate authority (CA): its self-signed certificate and its private key.
pub struct Authority {
    cluster_id: [u8; 16],
    cert: Vec<u8>,
    issuer: Issuer<'static, rcgen::KeyPair>,
}

impl Authority {
    /// Creates an authority with a new key.
    pub fn make(cluster_id: [u8; 16], cluster_name: &str, now: UnixSecs) -> Result<Authority, Error> {
        Error::check_size("cluster name", cluster_name.len(), CLUSTER_NAME_MAX_BYTES)?;
        let key = KeyPair::make()?;
        let serial = certificate::new_serial(now)?;

        // The serial gives two authorities of one cluster different names, so that only one of them has to be
        // tried to find the signer of a certificate.
        let mut params = base_params(&format!("rusty-kv authority {}", hex::encode(serial)), &serial, NO_END);
        params.distinguished_name.push(DnType::OrganizationName, cluster_name);
        params.subject_alt_names.push(uri(&authority_uri(&cluster_id)));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];

        let cert = params.self_signed(key.inner()).map_err(no_randomness)?.der().to_vec();
        Ok(Authority { cluster_id, cert, issuer: Issuer::new(params, key.into_inner()) })
    }

    /// Loads an existing authority. Fails if the key does not belong to the certificate.
    pub fn from_der(cert_der: &[u8], key_pkcs8_der: &[u8]) -> Result<Authority, Error> {
        let key = KeyPair::from_pkcs8(key_pkcs8_der)?.into_inner();
        let cluster_id = cluster_of(cert_der)?;
        let certified_key = certificate::read(cert_der, |cert| Ok(cert.subject_public_key_info().to_vec()))?;
        if certified_key != key.subject_public_key_info() {
            return Err(Error::KeyMismatch);
        }

        let issuer = Issuer::from_ca_cert_der(&CertificateDer::from(cert_der), key)
            .map_err(|why| Error::malformed("authority", why))?;
        Ok(Authority { cluster_id, cert: cert_der.to_vec(), issuer })
    }

    pub fn cluster_id(&self) -> [u8; 16] {
        self.cluster_id
    }

    pub fn cert_der(&self) -> &[u8] {
        &self.cert
    }

    /// The private key, as PKCS 8. Anyone who has it can sign for the cluster.
    pub fn key_der(&self) -> &[u8] {
        self.issuer.key().serialized_der()
    }

    /// The hash by which tokens identify this authority.
    pub fn hash(&self) -> [u8; 32] {
        hash_of(&self.cert)
    }

    /// Signs a certificate for the public key of a request, with the given subject, valid until `life_s`
    /// seconds after `now`. Everything else in the request is ignored.
    pub fn sign(
        &self,
        csr_der: &[u8],
        subject: &Subject,
        now: UnixSecs,
        life_s: u64,
    ) -> Result<Vec<u8>, Error> {
        if subject.cluster_id != self.cluster_id {
            return Err(Error::OtherCluster { ours: self.cluster_id, theirs: subject.cluster_id });
        }

        let (name, usages) = match &subject.who {
            Principal::Node(id) => (
                format!("node {id:016x}"),
                vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
            ),
            Principal::Client { id, grant } => {
                Error::check_size("prefix", grant.prefix.len(), PREFIX_MAX_BYTES)?;
                (format!("client {id:016x}"), vec![ExtendedKeyUsagePurpose::ClientAuth])
            }
        };
        let key = requested_key(csr_der)?;

        let mut params =
            base_params(&name, &certificate::new_serial(now)?, UnixSecs(now.0.saturating_add(life_s)));
        params.subject_alt_names =
            vec![uri(&subject.to_uri()), SanType::DnsName(ia5(&tls::host_name(&self.cluster_id)))];
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = usages;
        // Strict verifiers, such as that of Python 3.13, reject a certificate without it.
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(&key, &self.issuer).map_err(no_randomness)?.der().to_vec())
    }
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authority")
            .field("cluster_id", &hex::encode(self.cluster_id))
            .field("hash", &hex::encode(self.hash()))
            .finish()
    }
}

/// The SHA-256 hash of an authority's certificate, by which a token identifies it.
pub fn hash_of(cert_der: &[u8]) -> [u8; 32] {
    digest::digest(&digest::SHA256, cert_der).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// Returns the id of the cluster that an authority's certificate names. A certificate of a node or client is
/// refused.
pub(crate) fn cluster_of(cert_der: &[u8]) -> Result<[u8; 16], Error> {
    certificate::read(cert_der, |cert| {
        let id = certificate::only_uri(cert)?
            .strip_prefix(SCHEME)
            .and_then(|rest| rest.strip_suffix(AUTHORITY_SUFFIX));
        id.and_then(decode_hex).ok_or_else(|| Error::malformed("authority", "it names no cluster"))
    })
}

const AUTHORITY_SUFFIX: &str = "/authority";

fn authority_uri(cluster_id: &[u8; 16]) -> String {
    format!("{SCHEME}{}{AUTHORITY_SUFFIX}", hex::encode(cluster_id))
}

/// Returns the parameters that all these certificates share: a name, a serial, and validity from 1970 to
/// `end`.
fn base_params(name: &str, serial: &[u8], end: UnixSecs) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.serial_number = Some(SerialNumber::from_slice(serial));
    params.not_before = system_time(BEGINNING).into();
    // A certificate cannot express a later time; trying to would panic.
    params.not_after = system_time(end.min(NO_END)).into();
    params
}

fn system_time(time: UnixSecs) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(time.0)
}

fn uri(text: &str) -> SanType {
    SanType::URI(ia5(text))
}

/// Converts `text` to IA5String, the ASCII string type of certificates.
fn ia5(text: &str) -> rcgen::string::Ia5String {
    text.try_into().expect("names of ours are ASCII")
}
