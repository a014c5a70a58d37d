//! Converts logins and their roles between the stored form and protobuf.

use proto::v1 as wire;
use replica::state::{self, Credential, LOGIN_NAME_MAX_BYTES, Login};
use storage::StateStore;
use trust::Role;

use super::{Malformed, time_from_wire, time_to_wire, token_role};

/// Returns the logins whose certificates TLS may still accept, revoked or not, oldest first.
pub fn current(state: &dyn StateStore) -> Result<Vec<wire::Login>, replica::Error> {
    let Some(trust) = state::trust(state)? else { return Ok(Vec::new()) };
    let mut logins = state::logins(state)?;
    logins.retain(|login| login.is_current(&trust));
    logins.sort_by_key(|login| login.created.ms);
    logins.into_iter().map(|login| to_wire(state, login)).collect()
}

/// Returns all stored logins, for a backup. A backup needs all revocations, because it may be restored into a
/// cluster with an older authority.
pub fn saved(state: &dyn StateStore) -> Result<Vec<wire::Login>, replica::Error> {
    state::logins(state)?.into_iter().map(|login| to_wire(state, login)).collect()
}

/// Converts a login, and adds the time of its last use from `state`.
pub fn to_wire(state: &dyn StateStore, login: Login) -> Result<wire::Login, replica::Error> {
    Ok(wire::Login {
        id: login.id,
        name: login.name,
        role: role_to_wire(login.role)?.into(),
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

/// Decodes the role of a stored token or login. An unknown number is an error, because a guess could grant
/// too much.
pub fn stored_role(stored: u8) -> Result<Role, replica::Error> {
    match stored {
        0 => Ok(Role::Read),
        1 => Ok(Role::Write),
        2 => Ok(Role::Admin),
        _ => Err(replica::Malformed("role").into()),
    }
}

/// Converts the number of a stored role. On the wire, each role's number is higher by one, because 0 stands
/// for a board there.
pub fn role_to_wire(stored: u8) -> Result<wire::ClientRole, replica::Error> {
    Ok(match stored_role(stored)? {
        Role::Read => wire::ClientRole::Read,
        Role::Write => wire::ClientRole::Write,
        Role::Admin => wire::ClientRole::Admin,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_keep_their_stored_and_wire_numbers() {
        for (role, stored, on_wire) in [(Role::Read, 0, 1), (Role::Write, 1, 2), (Role::Admin, 2, 3)] {
            assert_eq!(stored_role(stored).unwrap(), role);
            assert_eq!(i32::from(role_to_wire(stored).unwrap()), on_wire);
            assert_eq!(token_role(on_wire), Ok(Some(stored)));
        }
    }

    #[test]
    fn unknown_stored_role_is_refused() {
        for stored in 3..=u8::MAX {
            assert!(stored_role(stored).is_err(), "{stored}");
            assert!(role_to_wire(stored).is_err(), "{stored}");
        }
    }
}
