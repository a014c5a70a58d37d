//! A join token, which an operator carries from one board to the next. Its text is
//! `rkv1.<hash>.<id and secret>`, in base64url without padding.
//!
//! Invariants:
//! - The hash is that of the authority's certificate, so that the holder of the token can recognise the
//!   cluster.
//! - Only `Display` shows the secret, on purpose. The cluster stores only its hash.
//! - Each token has exactly one spelling.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest;

use crate::{Error, random};

/// Length of every token's text.
pub const TOKEN_BYTES: usize = VERSION_PREFIX.len() + HASH_CHARS + 1 + ID_AND_SECRET_CHARS;

/// A secret that admits boards or clients to a cluster.
#[derive(Clone)]
pub struct Token {
    /// The hash of the certificate of the authority that the token's holder is to trust.
    pub ca_hash: [u8; 32],
    /// Identifies the token in the cluster's records. Not secret.
    pub id: [u8; 8],
    secret: [u8; 16],
}

impl Token {
    /// Makes a new token for boards or clients that are to trust the authority with this hash.
    pub fn make(ca_hash: [u8; 32]) -> Result<Token, Error> {
        Ok(Token { ca_hash, id: random::bytes()?, secret: random::bytes()? })
    }

    /// The hash of the secret, which the cluster stores and with which proofs are made. The secret is 128
    /// random bits, so a plain hash is enough.
    pub fn secret_hash(&self) -> [u8; 32] {
        digest::digest(&digest::SHA256, &self.secret).as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id_and_secret = [&self.id[..], &self.secret].concat();
        write!(
            f,
            "{VERSION_PREFIX}{}.{}",
            URL_SAFE_NO_PAD.encode(self.ca_hash),
            URL_SAFE_NO_PAD.encode(id_and_secret)
        )
    }
}

impl FromStr for Token {
    type Err = Error;

    fn from_str(text: &str) -> Result<Token, Error> {
        let rest =
            text.strip_prefix(VERSION_PREFIX).ok_or_else(|| malformed("it does not begin with rkv1."))?;
        let (hash, id_and_secret) = rest.split_once('.').ok_or_else(|| malformed("it has no second part"))?;
        if (hash.len(), id_and_secret.len()) != (HASH_CHARS, ID_AND_SECRET_CHARS) {
            return Err(malformed("it is not of the right length; was it copied in full?"));
        }

        let id_and_secret: [u8; ID_BYTES + SECRET_BYTES] = decode(id_and_secret)?;
        let (id, secret) = id_and_secret.split_at(ID_BYTES);
        Ok(Token {
            ca_hash: decode(hash)?,
            id: id.try_into().expect("an id is as long as an id"),
            secret: secret.try_into().expect("the rest is as long as a secret"),
        })
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Token").field("id", &hex::encode(self.id)).finish_non_exhaustive()
    }
}

const VERSION_PREFIX: &str = "rkv1.";
const ID_BYTES: usize = 8;
const SECRET_BYTES: usize = 16;
const HASH_CHARS: usize = 43;
const ID_AND_SECRET_CHARS: usize = 32;

/// Decodes one base64url part of a token into exactly `N` bytes.
fn decode<const N: usize>(text: &str) -> Result<[u8; N], Error> {
    // The error does not repeat the text, which may be a secret with one mistyped character.
    let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| malformed("a part of it is not base64url"))?;
    bytes.try_into().map_err(|_| malformed("a part of it is not of the right length"))
}

fn malformed(why: &'static str) -> Error {
    Error::malformed("token", why)
}
