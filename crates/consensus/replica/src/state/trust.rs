//! The cluster's certificate authorities, the tokens that it has issued, and the cluster time.
//!
//! An authority's private key is part of the state, so any member can sign, and the loss of one board loses
//! nothing. These records do not define what a certificate means, what proves possession of a token or who
//! may request a change; a role is only a number here. There is no clock either: times come with the entries,
//! in seconds since 1970.
//!
//! Invariants:
//! - nothing can be changed until the cluster is founded. Founding it again changes nothing, so asking twice
//!   does no harm;
//! - the cluster has one authority, or two while one takes over from the other. Both are trusted. The newest
//!   signs for clients, and the one that is *shown* signs for nodes, so that a client has time to learn the
//!   new one before the first node shows it. The authority that is shown is never dropped;
//! - a token names the authority that is shown when the token is made. When another authority is shown, all
//!   earlier tokens are deleted;
//! - a token is granted no more often than it allows, and not from its expiry on. A token in the table is
//!   never overwritten, because that would bring back one that is used up;
//! - cluster time never goes back. Only founding the cluster and [`TrustChange::Time`] move it, so a member
//!   whose clock is ahead cannot age certificates by admitting a node or a client;
//! - debug output shows neither a private key nor the hash of a secret, because that hash is enough to prove
//!   possession of the secret;
//! - both tables and every record have a size limit. A change that would exceed it has no effect.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

use super::{
    ApplyBatch, decode, encode, end_of_prefix,
    layout::{TOKENS, TRUST},
};
use crate::{Error, KEY_MAX_BYTES, Malformed};

/// How many authorities a cluster can have: a new one, and the one that it takes over from.
pub const AUTHORITIES_MAX: usize = 2;
/// Total size of the certificate and the private key of one authority.
pub const AUTHORITY_MAX_BYTES: usize = 8 << 10;
/// How many tokens the table can hold. When it is full, tokens that no longer grant anything are deleted.
pub const TOKENS_MAX: usize = 64;
/// The longest name of a login, and so of the logins that a token names.
pub const LOGIN_NAME_MAX_BYTES: usize = 128;

/// Identifies a token; drawn at random by its creator.
pub type TokenId = [u8; 8];

/// A change of what the cluster trusts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TrustChange {
    /// Founds the cluster, with its first authority.
    Found {
        authority: AuthorityRecord,
        voters_wanted: u8,
        at: u64,
    },
    /// From now on this authority is trusted too and signs for clients. Nodes still show certificates of the
    /// previous one.
    AddAuthority(AuthorityRecord),
    /// Stops trusting an authority, unless it is the one that nodes show.
    DropAuthority {
        hash: [u8; 32],
    },
    /// Sets the number of voters that the cluster should have.
    WantVoters(u8),
    AddToken(TokenRecord),
    RevokeToken {
        id: TokenId,
    },
    /// A node or client has proved that it has the token. A time before cluster time counts as cluster time.
    UseToken {
        id: TokenId,
        at: u64,
    },
    /// Advances the cluster time. An earlier time has no effect.
    Time {
        at: u64,
    },
    /// From now on nodes show certificates of the newest authority. Tokens that name the other one are
    /// deleted.
    ShowNewest,
}

/// A certificate authority, with its private key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthorityRecord {
    /// Hash of the certificate.
    pub hash: [u8; 32],
    pub cert: Vec<u8>,
    pub key: Vec<u8>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRecord {
    pub id: TokenId,
    pub secret_hash: [u8; 32],
    pub grants: TokenGrant,
    /// From this cluster time on the token grants nothing; `None` if it never expires.
    pub expires: Option<u64>,
    /// `None` if the number of uses is not limited.
    pub uses_left: Option<u32>,
}

/// Whom a token admits, and with which rights.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenGrant {
    Node,
    /// Admits a client to the keys below `prefix`, or to all if that is empty. Roles: 0 read, 1 write, 2
    /// admin.
    Client {
        role: u8,
        prefix: Vec<u8>,
    },
    /// Level 7: as `Client`, and its logins get this name.
    NamedClient {
        role: u8,
        prefix: Vec<u8>,
        name: String,
    },
}

/// The outcome of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TrustOutcome {
    /// The change was made. For the use of a token: granted, even if the number of uses is not limited.
    Changed,
    /// Nothing changed: it is so already, or the change is not possible.
    Unchanged,
    TokenUnknown,
    TokenExpired,
    TokenUsedUp,
    /// The addition would exceed a limit, in number or in size.
    TooMany,
}

/// The cluster's authorities, the number of voters that it should have, and the cluster time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trust {
    /// Newest first.
    pub authorities: Vec<AuthorityRecord>,
    /// Hash of the authority whose certificates the nodes show.
    pub shown: [u8; 32],
    pub voters_wanted: u8,
    pub time: u64,
}

/// Reads the cluster's trust record. Returns `None` until the cluster is founded.
pub fn trust(store: &dyn StateStore) -> Result<Option<Trust>, Error> {
    Ok(store.peek(TRUST, Trust::decode)?.transpose()?)
}

/// Every token in the table, including those that no longer grant anything, in order of id.
pub fn tokens(store: &dyn StateStore) -> Result<Vec<TokenRecord>, Error> {
    let all = Scan {
        start: TOKENS.to_vec(),
        end: end_of_prefix(TOKENS),
        max_items: TOKENS_MAX + 1,
        max_bytes: usize::MAX,
    };
    let records = store.scan(&all)?;
    if records.len() > TOKENS_MAX {
        return Err(Malformed("table of tokens").into());
    }
    records.iter().map(|(key, record)| Ok(TokenRecord::decode(key, record)?)).collect()
}

pub fn token(store: &dyn StateStore, id: TokenId) -> Result<Option<TokenRecord>, Error> {
    let key = token_key(&id);
    Ok(store.peek(&key, |record| TokenRecord::decode(&key, record))?.transpose()?)
}

impl fmt::Debug for AuthorityRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuthorityRecord").field("hash", &self.hash).finish_non_exhaustive()
    }
}

impl fmt::Debug for TokenRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TokenRecord { id, secret_hash: _, grants, expires, uses_left } = self;
        f.debug_struct("TokenRecord")
            .field("id", id)
            .field("grants", grants)
            .field("expires", expires)
            .field("uses_left", uses_left)
            .finish_non_exhaustive()
    }
}

/// The trust records while entries are being applied.
#[derive(Debug)]
pub(super) struct TrustRecords {
    cluster: Option<Trust>,
    tokens: BTreeMap<TokenId, TokenRecord>,
}

impl ApplyBatch<'_> {
    pub(super) fn apply_trust_change(&mut self, change: TrustChange) -> Result<TrustOutcome, Error> {
        let records = match &mut self.trust {
            Some(records) => records,
            none => none.insert(TrustRecords::read(self.store)?),
        };
        Ok(records.apply(change, &mut self.writes))
    }
}

impl TrustRecords {
    fn read(store: &dyn StateStore) -> Result<TrustRecords, Error> {
        let tokens = tokens(store)?.into_iter().map(|token| (token.id, token)).collect();
        Ok(TrustRecords { cluster: trust(store)?, tokens })
    }

    fn apply(&mut self, change: TrustChange, writes: &mut Vec<Write>) -> TrustOutcome {
        match change {
            TrustChange::Found { .. } if self.cluster.is_some() => TrustOutcome::Unchanged,
            TrustChange::Found { authority, .. } if authority.is_too_large() => TrustOutcome::TooMany,
            TrustChange::Found { authority, voters_wanted, at } => {
                let founded =
                    Trust { shown: authority.hash, authorities: vec![authority], voters_wanted, time: at };
                writes.push(founded.write());
                self.cluster = Some(founded);
                TrustOutcome::Changed
            }
            TrustChange::AddAuthority(authority) => self.edit(writes, |trust| trust.add(authority)),
            TrustChange::DropAuthority { hash } => self.edit(writes, |trust| trust.remove(&hash)),
            TrustChange::ShowNewest => self.show_newest(writes),
            TrustChange::WantVoters(count) => self.edit(writes, |trust| set(&mut trust.voters_wanted, count)),
            TrustChange::Time { at } => self.edit(writes, |trust| trust.advance(at)),
            TrustChange::AddToken(token) => self.add_token(token, writes),
            TrustChange::RevokeToken { id } => match self.tokens.remove(&id) {
                Some(_) => {
                    writes.push(Write::Delete(token_key(&id)));
                    TrustOutcome::Changed
                }
                None => TrustOutcome::TokenUnknown,
            },
            TrustChange::UseToken { id, at } => self.use_token(id, at, writes),
        }
    }

    /// Runs `edit` on the trust record, and writes the record if it changed. Does nothing until the cluster
    /// is founded.
    fn edit(
        &mut self,
        writes: &mut Vec<Write>,
        edit: impl FnOnce(&mut Trust) -> TrustOutcome,
    ) -> TrustOutcome {
        let Some(trust) = &mut self.cluster else { return TrustOutcome::Unchanged };
        let outcome = edit(trust);
        if outcome == TrustOutcome::Changed {
            writes.push(trust.write());
        }
        outcome
    }

    fn add_token(&mut self, token: TokenRecord, writes: &mut Vec<Write>) -> TrustOutcome {
        let Some(Trust { time, .. }) = self.cluster else { return TrustOutcome::Unchanged };
        if self.tokens.contains_key(&token.id) {
            return TrustOutcome::Unchanged;
        }
        if token.is_too_large() {
            return TrustOutcome::TooMany;
        }

        if self.tokens.len() >= TOKENS_MAX {
            let spent =
                self.tokens.extract_if(.., |_, token| token.outcome_at(time) != TrustOutcome::Changed);
            writes.extend(spent.map(|(id, _)| Write::Delete(token_key(&id))));
        }
        if self.tokens.len() >= TOKENS_MAX {
            return TrustOutcome::TooMany;
        }

        writes.push(token.write());
        self.tokens.insert(token.id, token);
        TrustOutcome::Changed
    }

    fn show_newest(&mut self, writes: &mut Vec<Write>) -> TrustOutcome {
        let outcome = self.edit(writes, |trust| {
            let newest = trust.authorities[0].hash;
            set(&mut trust.shown, newest)
        });
        if outcome == TrustOutcome::Changed {
            let old_tokens = std::mem::take(&mut self.tokens);
            writes.extend(old_tokens.keys().map(|id| Write::Delete(token_key(id))));
        }
        outcome
    }

    fn use_token(&mut self, id: TokenId, at: u64, writes: &mut Vec<Write>) -> TrustOutcome {
        let now = at.max(self.cluster.as_ref().map_or(0, |trust| trust.time));
        let Some(token) = self.tokens.get_mut(&id) else { return TrustOutcome::TokenUnknown };
        let outcome = token.outcome_at(now);
        if let (TrustOutcome::Changed, Some(left)) = (outcome, &mut token.uses_left) {
            *left -= 1;
            writes.push(token.write());
        }
        outcome
    }
}

impl Trust {
    /// The authority whose certificates the nodes show.
    pub fn shown(&self) -> &AuthorityRecord {
        self.authorities
            .iter()
            .find(|authority| authority.hash == self.shown)
            .expect("the one shown is never dropped")
    }

    fn add(&mut self, authority: AuthorityRecord) -> TrustOutcome {
        if self.authorities.iter().any(|known| known.hash == authority.hash) {
            return TrustOutcome::Unchanged;
        }
        if self.authorities.len() >= AUTHORITIES_MAX || authority.is_too_large() {
            return TrustOutcome::TooMany;
        }
        self.authorities.insert(0, authority);
        TrustOutcome::Changed
    }

    fn remove(&mut self, hash: &[u8; 32]) -> TrustOutcome {
        match self.authorities.iter().position(|known| known.hash == *hash) {
            Some(at) if *hash != self.shown => {
                self.authorities.remove(at);
                TrustOutcome::Changed
            }
            _ => TrustOutcome::Unchanged,
        }
    }

    fn advance(&mut self, at: u64) -> TrustOutcome {
        let newest = at.max(self.time);
        set(&mut self.time, newest)
    }

    fn write(&self) -> Write {
        Write::Put(TRUST.to_vec(), encode(self))
    }

    fn decode(bytes: &[u8]) -> Result<Trust, Malformed> {
        let trust: Trust = decode(bytes, "trust")?;
        let has_shown = trust.authorities.iter().any(|authority| authority.hash == trust.shown);
        if has_shown { Ok(trust) } else { Err(Malformed("trust")) }
    }
}

impl AuthorityRecord {
    fn is_too_large(&self) -> bool {
        self.cert.len() + self.key.len() > AUTHORITY_MAX_BYTES
    }
}

impl TokenRecord {
    fn is_too_large(&self) -> bool {
        match &self.grants {
            TokenGrant::Node => false,
            TokenGrant::Client { prefix, .. } => prefix.len() > KEY_MAX_BYTES,
            TokenGrant::NamedClient { prefix, name, .. } => {
                prefix.len() > KEY_MAX_BYTES || name.len() > LOGIN_NAME_MAX_BYTES
            }
        }
    }

    /// Returns the outcome of using the token at `now`; `Changed` means granted.
    fn outcome_at(&self, now: u64) -> TrustOutcome {
        match (self.expires, self.uses_left) {
            (Some(end), _) if end <= now => TrustOutcome::TokenExpired,
            (_, Some(0)) => TrustOutcome::TokenUsedUp,
            _ => TrustOutcome::Changed,
        }
    }

    fn write(&self) -> Write {
        Write::Put(token_key(&self.id), encode(self))
    }

    /// Decodes a token, and checks that `key`, under which it is stored, matches its id. Otherwise the token
    /// would be listed but not found, and a use of it would be written to another record: the number of times
    /// it grants would depend on where batches end.
    fn decode(key: &[u8], bytes: &[u8]) -> Result<TokenRecord, Malformed> {
        let token: TokenRecord = decode(bytes, "token")?;
        if token_key(&token.id) == key { Ok(token) } else { Err(Malformed("token")) }
    }
}

/// Assigns `value` to `field`, and reports whether that changed it.
fn set<T: PartialEq>(field: &mut T, value: T) -> TrustOutcome {
    if *field == value {
        return TrustOutcome::Unchanged;
    }
    *field = value;
    TrustOutcome::Changed
}

fn token_key(id: &TokenId) -> Vec<u8> {
    [TOKENS, id].concat()
}
