//! When each login and access key was last used (level 7). A record exists only while its credential does.
//!
//! The leader decides how often a use is written; see `node::access::auth::last_used`.

use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{
    ApplyBatch, Login, LoginChange, ObjectOutcome, Table, access_key, is_listed, layout, login, table::Id,
};
use crate::{Error, WallTime};

pub(super) const LAST_USED: Table<Credential, WallTime> = Table::new(layout::LAST_USED, "last use");

/// A login or an access key, by its id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Credential {
    Login(u64),
    AccessKey(String),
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

pub fn last_use(store: &dyn StateStore, credential: &Credential) -> Result<Option<WallTime>, Error> {
    LAST_USED.get(store, credential)
}

impl ApplyBatch<'_> {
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
}

impl Id for Credential {
    fn key(&self, prefix: &[u8]) -> Vec<u8> {
        match self {
            Credential::Login(id) => [prefix, b"l", &id.to_be_bytes()].concat(),
            Credential::AccessKey(id) => [prefix, b"k", id.as_bytes()].concat(),
        }
    }
}
