//! The records of users' logins (level 7). A *login* is a client certificate with its private key, and is
//! identified by the client id in the certificate. A user gets one by presenting a *token*.
//!
//! The command that records the use of a login or an access key (`last_used`) is applied here too, because it
//! adds the record of a login that has none.
//!
//! Invariants:
//! - no entry takes a revocation back;
//! - a record is deleted only to make space, and only when no certificate with its id can be valid any more: all
//!   have expired, or are from authorities that are no longer trusted;
//! - with `LOGINS_MAX` records, tokens admit nobody. A reserve beyond that is for logins that exist already.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{
    ApplyBatch, LOGIN_NAME_MAX_BYTES, ObjectOutcome, Table, TokenId, Trust, TrustChange, access_key,
    last_used::{Credential, LAST_USED},
    layout, token, trust,
};
use crate::{Error, KEY_MAX_BYTES, WallTime};

/// With this many records, revoked ones included, a token makes no further login.
pub const LOGINS_MAX: usize = 4_096;
/// The most records in all: `LOGINS_MAX`, and a reserve for logins of earlier versions and from backups.
pub const LOGIN_RECORDS_MAX: usize = LOGINS_MAX + 512;
/// How long a login stays current after it has expired, because nodes differ a little in the cluster time by
/// which they sign and verify.
const EXPIRY_MARGIN_S: u64 = 86_400;

const LOGINS: Table<u64, Login> = Table::new(layout::LOGINS, "login");

/// A command that changes logins. A login that is recorded already always keeps its name, rights and creation
/// time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginChange {
    /// Records a login for which a certificate is issued. The certificate may be sent only if the outcome is
    /// `Changed`. The outcome is `Unchanged` if the login is revoked, and `SourceChanged` if its token is.
    Issue(Login),
    Revoke {
        login: Login,
        at: WallTime,
        with_token: bool,
    },
    /// Adds logins from a backup: all revoked ones, and those others that are missing and still current here.
    Restore(Vec<Login>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub id: u64,
    /// A label for people, which need not be unique.
    pub name: String,
    /// The login's role, encoded as in [`TokenGrant`](super::TokenGrant).
    pub role: u8,
    /// Access is limited to the keys that begin with this prefix.
    pub prefix: Vec<u8>,
    pub created: WallTime,
    pub revoked: Option<WallTime>,
    /// The token with which the login was created, if that is known.
    pub token: Option<TokenId>,
    /// The cluster time by which all of the login's certificates have expired.
    pub valid_until: u64,
    /// The hash of the newest authority that may have signed one of its certificates. Apply sets it.
    pub authority: [u8; 32],
}

impl Login {
    /// Whether TLS may still accept a certificate of this login, regardless of any revocation.
    pub fn is_current(&self, trust: &Trust) -> bool {
        self.valid_until.saturating_add(EXPIRY_MARGIN_S) >= trust.time
            && trust.authorities.iter().any(|authority| authority.hash == self.authority)
    }
}

/// The credential in a command that records a use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UsedCredential {
    /// Carries the whole record, to add it if it is missing, as it is for a login of an earlier version.
    Login(Login),
    AccessKey(String),
}

impl UsedCredential {
    pub fn credential(&self) -> Credential {
        match self {
            UsedCredential::Login(login) => Credential::Login(login.id),
            UsedCredential::AccessKey(id) => Credential::AccessKey(id.clone()),
        }
    }
}

/// All records, in order of their ids.
pub fn logins(store: &dyn StateStore) -> Result<Vec<Login>, Error> {
    LOGINS.list(store, LOGIN_RECORDS_MAX)
}

pub fn login(store: &dyn StateStore, id: u64) -> Result<Option<Login>, Error> {
    LOGINS.get(store, &id)
}

/// Whether the login has a record that is current (see `Login::is_current`). It may still be revoked.
pub fn is_listed(store: &dyn StateStore, id: u64) -> Result<bool, Error> {
    Ok(login(store, id)?.zip(trust(store)?).is_some_and(|(login, trust)| login.is_current(&trust)))
}

/// A working copy of all logins, which one entry updates as it writes them.
struct LoginTable {
    logins: BTreeMap<u64, Login>,
    trust: Trust,
}

impl ApplyBatch<'_> {
    pub(super) fn change_logins(&mut self, change: LoginChange) -> Result<ObjectOutcome, Error> {
        let Some(trust) = trust(self.store)? else { return Ok(ObjectOutcome::Unchanged) };
        let logins = logins(self.store)?.into_iter().map(|login| (login.id, login)).collect();
        let mut table = LoginTable { logins, trust };

        Ok(match change {
            LoginChange::Issue(login) => match (table.logins.get(&login.id), login.token) {
                (Some(Login { revoked: Some(_), .. }), _) => ObjectOutcome::Unchanged,
                (_, Some(id)) if token(self.store, id)?.is_none() => ObjectOutcome::SourceChanged,
                (_, Some(_)) => self.merge_login(&mut table, login, LOGINS_MAX),
                (_, None) => self.merge_login(&mut table, login, LOGIN_RECORDS_MAX),
            },
            LoginChange::Revoke { login, at, with_token } => {
                if with_token && let Some(id) = login.token {
                    self.apply_trust_change(TrustChange::RevokeToken { id })?;
                }
                self.merge_login(&mut table, Login { revoked: Some(at), ..login }, LOGIN_RECORDS_MAX)
            }
            LoginChange::Restore(saved) => {
                let mut outcome = ObjectOutcome::Changed;
                for login in saved {
                    let is_missing = !table.logins.contains_key(&login.id) && login.is_current(&table.trust);
                    // A cluster made with an older authority accepts older certificates of a revoked login.
                    if (is_missing || login.revoked.is_some())
                        && self.merge_login(&mut table, login, LOGIN_RECORDS_MAX) == ObjectOutcome::TooMany
                    {
                        outcome = ObjectOutcome::TooMany;
                    }
                }
                outcome
            }
        })
    }

    /// Records that the credential was used at `at`, adding the record of an unlisted login first. The
    /// outcome is `Unchanged` if the credential is revoked, or has no record and cannot get one.
    pub(super) fn record_use(&mut self, used: UsedCredential, at: WallTime) -> Result<ObjectOutcome, Error> {
        let credential = used.credential();
        let exists = match used {
            UsedCredential::AccessKey(id) => access_key(self.store, &id)?.is_some(),
            UsedCredential::Login(used) if is_listed(self.store, used.id)? => {
                login(self.store, used.id)?.is_some_and(|login| login.revoked.is_none())
            }
            UsedCredential::Login(used) => {
                self.change_logins(LoginChange::Issue(used))? == ObjectOutcome::Changed
            }
        };
        if !exists {
            return Ok(ObjectOutcome::Unchanged);
        }

        self.writes.push(LAST_USED.put(&credential, &at));
        Ok(ObjectOutcome::Changed)
    }

    /// Merges the validity and the revocation of `new` into its record, or adds a record. If there are
    /// `max_records` already, it first deletes those that are not current. Returns `TooMany` if the login
    /// does not fit.
    fn merge_login(&mut self, table: &mut LoginTable, new: Login, max_records: usize) -> ObjectOutcome {
        let LoginTable { logins, trust } = table;
        let mut login = match logins.remove(&new.id) {
            Some(existing) => Login {
                valid_until: existing.valid_until.max(new.valid_until),
                revoked: existing.revoked.or(new.revoked),
                ..existing
            },
            None => {
                if logins.len() >= max_records {
                    for (id, _) in logins.extract_if(.., |_, login| !login.is_current(trust)) {
                        self.writes.push(LOGINS.delete(&id));
                        self.writes.push(LAST_USED.delete(&Credential::Login(id)));
                    }
                }
                if logins.len() >= max_records
                    || new.name.len() > LOGIN_NAME_MAX_BYTES
                    || new.prefix.len() > KEY_MAX_BYTES
                {
                    return ObjectOutcome::TooMany;
                }
                new
            }
        };

        login.authority = trust.authorities[0].hash;
        if login.revoked.is_some() {
            self.revoked_logins.push(login.id);
        }
        self.writes.push(LOGINS.put(&login.id, &login));
        logins.insert(login.id, login);
        ObjectOutcome::Changed
    }
}
