//! Decides who may speak to whom: the certificate authorities of a cluster, the certificates they sign, join
//! tokens, and a TLS setup that trusts nothing else.
//!
//! Guarantees:
//! - Clusters are separate. A certificate counts only if an authority of this cluster has signed it directly,
//!   its [`Subject`] names this cluster, and it is used for the purpose it was signed for: a client is never
//!   accepted as a node.
//! - No board's own clock is trusted. Every certificate is valid from 1970 on, and its expiry is checked
//!   against the [`Clock`] that the caller provides. In a cluster, that is the newest time recorded in its
//!   log.
//! - A certificate request determines only its own public key: [`Authority::sign`] uses the subject that the
//!   caller gives.
//! - A [`Token`] works in both directions. It names the authority that a joining board can trust, and
//!   [`prove`] proves its secret for one TLS session and one request only, so that the proof can be neither
//!   replayed nor relayed.
//! - All bytes from outside are limited in size and parsed once, into types, or refused with an [`Error`].
//!   None of them causes a panic.
//! - Only TLS 1.3 with ECDSA P-256 is used. No session is resumed, so that every connection is verified in
//!   full. The only exception is https, for devices that others made: see [`WebAuthority`] and
//!   [`CustomCertificate`].
//! - `Debug` never shows a private key or secret.
//!
//! This crate does no IO. It does not decide where keys are stored, who is a member, which ids are removed,
//! or which tokens exist.

mod authority;
mod certificate;
mod ciphers;
mod client_config;
mod clock;
mod credentials;
pub mod credentials_file;
mod custom;
mod error;
mod grant;
mod key_pair;
mod pinned;
mod proof;
mod random;
mod role;
mod server_config;
mod subject;
mod tls;
mod token;
mod verifier;
mod web;

pub use authority::{AUTHORITIES_MAX, Authority, CLUSTER_NAME_MAX_BYTES, hash_of};
pub use certificate::{
    CERTIFICATE_MAX_BYTES, NODE_LIFE_S, RECORDED_CLIENT_LIFE_S, expires, issued, subject_of, to_pem,
};
pub use ciphers::crypto_provider;
pub use client_config::client_config;
pub use clock::{Clock, UnixSecs};
pub use credentials::Credentials;
pub use custom::{CustomCertificate, PEM_FILE_MAX_BYTES};
pub use error::Error;
pub use grant::{Grant, PREFIX_MAX_BYTES};
pub use key_pair::{KEY_MAX_BYTES, KeyPair, REQUEST_MAX_BYTES};
pub use pinned::pinned_config;
pub use proof::{exporter, prove, verify_proof};
pub use role::Role;
pub use server_config::server_config;
pub use subject::{Principal, Subject};
pub use tls::{joining_name, server_name};
pub use token::{TOKEN_BYTES, Token};
pub use web::{WebAuthority, is_legacy_web_root, is_private_address};
