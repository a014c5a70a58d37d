//! When each login and access key was last used (level 7). A record exists only while its credential does.
//!
//! `logins` applies the command that records a use, which may also add a login. The leader decides how often
//! a use is written; see `node::access::auth::last_used`.

use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{Table, layout, table::Id};
use crate::{Error, WallTime};

pub(super) const LAST_USED: Table<Credential, WallTime> = Table::new(layout::LAST_USED, "last use");

/// A login or an access key, by its id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Credential {
    Login(u64),
    AccessKey(String),
}

pub fn last_use(store: &dyn StateStore, credential: &Credential) -> Result<Option<WallTime>, Error> {
    LAST_USED.get(store, credential)
}

impl Id for Credential {
    fn key(&self, prefix: &[u8]) -> Vec<u8> {
        match self {
            Credential::Login(id) => [prefix, b"l", &id.to_be_bytes()].concat(),
            Credential::AccessKey(id) => [prefix, b"k", id.as_bytes()].concat(),
        }
    }
}
