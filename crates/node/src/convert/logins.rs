//! Logins in protobuf.

use proto::v1 as wire;
use replica::state::{self, Credential, LOGIN_NAME_MAX_BYTES, Login};
use storage::StateStore;

use super::{Malformed, time_from_wire, time_to_wire, token_role};

/// The logins that are current, revoked or not, the oldest first.
pub fn current(state: &dyn StateStore) -> Result<Vec<wire::Login>, replica::Error> {
    let Some(trust) = state::trust(state)? else { return Ok(Vec::new()) };
    let mut logins = state::logins(state)?;
    logins.retain(|login| login.is_current(&trust));
    logins.sort_by_key(|login| login.created.ms);
    logins.into_iter().map(|login| to_wire(state, login)).collect()
}

/// For a backup. It has all revocations, because it may be restored into a cluster with an older authority.
pub fn saved(state: &dyn StateStore) -> Result<Vec<wire::Login>, replica::Error> {
    state::logins(state)?.into_iter().map(|login| to_wire(state, login)).collect()
}

pub fn to_wire(state: &dyn StateStore, login: Login) -> Result<wire::Login, replica::Error> {
    Ok(wire::Login {
        id: login.id,
        name: login.name,
        role: role_to_wire(login.role).into(),
        prefix: login.prefix.into(),
        created: Some(time_to_wire(login.created)),
        last_use: state::last_use(state, &Credential::Login(login.id))?.map(time_to_wire),
        revoked: login.revoked.map(time_to_wire),
        token_id: login.token.map(Vec::from).unwrap_or_default().into(),
        valid_until_s: login.valid_until,
        authority: login.authority.to_vec().into(),
    })
}

pub fn from_wire(login: wire::Login) -> Result<Login, Malformed> {
    if login.name.len() > LOGIN_NAME_MAX_BYTES || login.prefix.len() > trust::PREFIX_MAX_BYTES {
        return Err(Malformed("login"));
    }
    Ok(Login {
        id: login.id,
        role: token_role(login.role)?.ok_or(Malformed("role"))?,
        prefix: login.prefix.to_vec(),
        created: time_from_wire(login.created.unwrap_or_default()),
        revoked: login.revoked.map(time_from_wire),
        token: login.token_id[..].try_into().ok(),
        valid_until: login.valid_until_s,
        authority: login.authority[..].try_into().map_err(|_| Malformed("authority of a login"))?,
        name: login.name,
    })
}

pub fn role_to_wire(role: u8) -> wire::ClientRole {
    match role {
        0 => wire::ClientRole::Read,
        1 => wire::ClientRole::Write,
        _ => wire::ClientRole::Admin,
    }
}
