//! Proves that the sender of a request knows a token's secret, in a way that cannot be used for anything
//! else.
//!
//! A proof is bound to three things: the hash of the secret, this TLS session, and the request whose key is
//! to be signed. The session is identified by its exporter, which differs on the two sides of a man in the
//! middle.

use ring::{digest, hmac};
use rustls::ConnectionCommon;

use crate::Error;

const EXPORTER_LABEL: &[u8] = b"EXPORTER-rusty-kv-admission";

/// Returns the session's exported keying material, a value that only its two ends know. Fails until the
/// handshake is complete.
pub fn exporter<Side>(session: &ConnectionCommon<Side>) -> Result<[u8; 32], Error> {
    session.export_keying_material([0; 32], EXPORTER_LABEL, None).map_err(Error::Tls)
}

/// Computes the proof for the certificate request `csr` in one TLS session: an HMAC-SHA256 that is keyed with
/// the hash of the token's secret.
pub fn prove(secret_hash: &[u8; 32], exporter: &[u8; 32], csr: &[u8]) -> [u8; 32] {
    hmac::sign(&key(secret_hash), &message(exporter, csr))
        .as_ref()
        .try_into()
        .expect("HMAC-SHA256 has 32 bytes")
}

/// Returns whether `proof` is valid for this secret, session and request. Compares in constant time, so that
/// a proof cannot be guessed byte by byte.
pub fn verify_proof(secret_hash: &[u8; 32], exporter: &[u8; 32], csr: &[u8], proof: &[u8]) -> bool {
    hmac::verify(&key(secret_hash), &message(exporter, csr), proof).is_ok()
}

/// Separates this message from any others that may one day be authenticated with the same key.
const PURPOSE: &[u8] = b"rusty-kv admission v1";

fn key(secret_hash: &[u8; 32]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, secret_hash)
}

fn message(exporter: &[u8; 32], csr: &[u8]) -> Vec<u8> {
    [PURPOSE, exporter, digest::digest(&digest::SHA256, csr).as_ref()].concat()
}
