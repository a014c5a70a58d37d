//! How long certificates are valid, and how their contents are read. Nothing is verified here; `verifier`
//! does that.
//!
//! All certificates are valid from 1970 on, so this date does not show when one was signed. The holder needs
//! that time to know when to renew, so the serial number contains it: 8 bytes with the time in seconds,
//! followed by 8 random bytes.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;

use crate::{Error, Subject, UnixSecs, random};

/// Lifetime of a node's certificate, longer than any board lasts. A certificate that expired while its board
/// was switched off would lock the board out for ever, because the board learns the time from the others. A
/// removed node is refused by its id instead.
pub const NODE_LIFE_S: u64 = 100 * 365 * 86_400;
/// Lifetime of the certificate of a login that the cluster records, and so can revoke. It must not depend on a
/// renewal, because an exported login or one on a read-only card never keeps a new certificate.
pub const RECORDED_CLIENT_LIFE_S: u64 = NODE_LIFE_S;
/// Longest certificate that is read. The longest one that an authority signs, for a client with the longest
/// prefix, is less than a third of this.
pub const CERTIFICATE_MAX_BYTES: usize = 4 << 10;

/// Returns the subject that the certificate names. It is proven only for the first certificate of a TLS peer,
/// once the handshake is complete; for any other certificate it is an unverified claim.
pub fn subject_of(cert_der: &[u8]) -> Result<Subject, Error> {
    read(cert_der, |cert| only_uri(cert)?.parse())
}

/// Checks the size of a certificate, parses it, and passes it to `extract`.
pub(crate) fn read<T>(
    der: &[u8],
    extract: impl FnOnce(&EndEntityCert) -> Result<T, Error>,
) -> Result<T, Error> {
    Error::check_size("certificate", der.len(), CERTIFICATE_MAX_BYTES)?;
    let der = CertificateDer::from(der);
    let cert = EndEntityCert::try_from(&der).map_err(|why| Error::malformed("certificate", why))?;
    extract(&cert)
}

/// Returns the one URI among the certificate's alternative names. Fails if there is none, or if a second one
/// makes it ambiguous.
pub(crate) fn only_uri<'a>(cert: &EndEntityCert<'a>) -> Result<&'a str, Error> {
    let mut names = cert.valid_uri_names();
    match (names.next(), names.next()) {
        (Some(uri), None) => Ok(uri),
        (None, _) => Err(Error::malformed("certificate", "it names nobody")),
        (Some(_), Some(_)) => Err(Error::malformed("certificate", "it names more than one")),
    }
}

/// Encodes a certificate as PEM text (RFC 7468).
pub fn to_pem(der: &[u8]) -> String {
    labelled_pem("CERTIFICATE", der)
}

pub(crate) fn labelled_pem(label: &str, der: &[u8]) -> String {
    const LINE_CHARS: usize = 64;
    let text = STANDARD.encode(der);
    let lines: Vec<_> = text.as_bytes().chunks(LINE_CHARS).map(String::from_utf8_lossy).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

/// Returns the last second in which the certificate is valid.
pub fn expires(der: &[u8]) -> Result<UnixSecs, Error> {
    Error::check_size("certificate", der.len(), CERTIFICATE_MAX_BYTES)?;
    let (rest, cert) =
        x509_parser::parse_x509_certificate(der).map_err(|why| Error::malformed("certificate", why))?;
    if !rest.is_empty() {
        return Err(Error::malformed("certificate", "something follows it"));
    }

    let end = cert.validity().not_after.timestamp();
    u64::try_from(end).map(UnixSecs).map_err(|_| Error::malformed("certificate", "it ended before 1970"))
}

/// Returns when the certificate was signed, as recorded in its serial number.
pub fn issued(der: &[u8]) -> Result<UnixSecs, Error> {
    read(der, |cert| {
        // DER encodes the serial as a signed number: leading zeros are removed, and one is added if the
        // number would otherwise be negative.
        let digits = cert.serial();
        let digits = digits.strip_prefix(&[0]).unwrap_or(digits);
        let mut serial = [0; SERIAL_BYTES];
        let start = SERIAL_BYTES
            .checked_sub(digits.len())
            .ok_or_else(|| Error::malformed("certificate", "its serial is too long"))?;
        serial[start..].copy_from_slice(digits);

        Ok(UnixSecs(u64::from_be_bytes(*serial.first_chunk().expect("a serial is longer than its time"))))
    })
}

/// Creates a serial number: `now` in 8 big-endian bytes, followed by 8 random bytes.
pub(crate) fn new_serial(now: UnixSecs) -> Result<[u8; SERIAL_BYTES], Error> {
    let mut serial = [0; SERIAL_BYTES];
    let (time, rest) = serial.split_at_mut(size_of::<u64>());
    time.copy_from_slice(&now.0.to_be_bytes());
    rest.copy_from_slice(&random::bytes::<8>()?);
    Ok(serial)
}

pub(crate) const SERIAL_BYTES: usize = 16;
