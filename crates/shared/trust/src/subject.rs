//! The subject of a certificate, written as one URI in it.
//!
//! There are two forms. Ids and prefix are written in lower-case hex, and ids have a fixed length, so each
//! subject has exactly one spelling:
//! - `rusty-kv://<cluster id>/node/<node id>`
//! - `rusty-kv://<cluster id>/client/<client id>?role=<read|write|admin>&prefix=<hex of the key prefix>`

use std::str::FromStr;

use crate::Error;
use crate::grant::{Grant, PREFIX_MAX_BYTES};

/// The holder of a certificate.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Subject {
    pub cluster_id: [u8; 16],
    pub who: Principal,
}

/// A node or a client, identified by its id within the cluster.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Principal {
    Node(u64),
    Client { id: u64, grant: Grant },
}

pub(crate) const SCHEME: &str = "rusty-kv://";

impl Subject {
    pub fn to_uri(&self) -> String {
        let cluster = hex::encode(self.cluster_id);
        match &self.who {
            Principal::Node(id) => format!("{SCHEME}{cluster}{NODE}{id:016x}"),
            Principal::Client { id, grant: Grant { role, prefix } } => {
                format!("{SCHEME}{cluster}{CLIENT}{id:016x}{ROLE}{role}{PREFIX}{}", hex::encode(prefix))
            }
        }
    }
}

impl FromStr for Subject {
    type Err = Error;

    fn from_str(uri: &str) -> Result<Subject, Error> {
        Error::check_size("subject", uri.len(), URI_MAX_BYTES)?;
        let rest = uri.strip_prefix(SCHEME).ok_or_else(|| malformed("it does not begin with rusty-kv://"))?;
        let (cluster, who) = rest.split_at_checked(CLUSTER_DIGITS).ok_or_else(|| malformed(CLUSTER_FORM))?;
        let cluster_id = decode_hex(cluster).ok_or_else(|| malformed(CLUSTER_FORM))?;

        let who = if let Some(id) = who.strip_prefix(NODE) {
            Principal::Node(read_id(id)?)
        } else if let Some(client) = who.strip_prefix(CLIENT) {
            read_client(client)?
        } else {
            return Err(malformed("it is neither a node nor a client"));
        };
        Ok(Subject { cluster_id, who })
    }
}

const NODE: &str = "/node/";
const CLIENT: &str = "/client/";
const ROLE: &str = "?role=";
const PREFIX: &str = "&prefix=";
const CLUSTER_DIGITS: usize = 32;
const CLUSTER_FORM: &str = "the cluster id is not 32 lower-case hex digits";
/// The longest URI that is parsed: the longest prefix in hex, and a generous 128 bytes for the other parts.
const URI_MAX_BYTES: usize = 128 + 2 * PREFIX_MAX_BYTES;

/// Parses the part of a client's URI after `/client/`.
fn read_client(text: &str) -> Result<Principal, Error> {
    let (id, rest) = text.split_once(ROLE).ok_or_else(|| malformed("it names no role"))?;
    let (role, prefix) = rest.split_once(PREFIX).ok_or_else(|| malformed("it names no prefix"))?;
    Error::check_size("prefix", prefix.len() / 2, PREFIX_MAX_BYTES)?;
    let prefix = decode_hex(prefix).ok_or_else(|| malformed("the prefix is not lower-case hex"))?;
    Ok(Principal::Client { id: read_id(id)?, grant: Grant { role: role.parse()?, prefix } })
}

fn read_id(text: &str) -> Result<u64, Error> {
    decode_hex(text)
        .map(u64::from_be_bytes)
        .ok_or_else(|| malformed("the id is not 16 lower-case hex digits"))
}

/// Decodes hex. Accepts only lower-case digits, so that each value has exactly one spelling.
pub(crate) fn decode_hex<T: hex::FromHex>(text: &str) -> Option<T> {
    if text.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return None;
    }
    T::from_hex(text).ok()
}

fn malformed(why: &'static str) -> Error {
    Error::malformed("subject", why)
}
