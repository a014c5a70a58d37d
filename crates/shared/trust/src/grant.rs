//! The permissions that a client's certificate grants.
//!
//! Invariants:
//! - A higher role allows everything that a lower one does.
//! - A prefix restricts every role: no key outside of it can be read, written or listed. For a listing, the
//!   listed prefix is checked like a key. So a listing that would reach beyond the grant is refused
//!   completely, not shortened silently.
//! - An action that concerns no single key (membership, tokens, the authorities) needs a grant without a
//!   prefix. The only exception is reading the cluster's status: it names no key, and a client needs it to
//!   find the leader.

use crate::Role;

/// Longest prefix of a grant. It is limited because it is sent in every handshake.
pub const PREFIX_MAX_BYTES: usize = 256;

/// A client's permissions: a role, limited to the keys with a prefix.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Grant {
    pub role: Role,
    /// The prefix of the keys that may be used; empty for all keys.
    pub prefix: Vec<u8>,
}

impl Grant {
    /// Returns whether this grant allows an action that needs the role `needed` and touches `key`. `key` is
    /// `None` for an action that concerns no single key.
    pub fn allows(&self, needed: Role, key: Option<&[u8]>) -> bool {
        let is_within_prefix = match key {
            Some(key) => key.starts_with(&self.prefix),
            None => self.prefix.is_empty() || needed == Role::Read,
        };
        self.role >= needed && is_within_prefix
    }
}
