//! Tokens, logins and access keys in one form, and the keys that they reach.
//!
//! A stored credential reaches all keys that begin with its prefix. A command grants a folder, so that a
//! credential for `photos/ann` does not open `photos/anna/`.

use client::{Client, Error};
use proto::v1::{AccessRole, ClientRole};

use super::folders::as_folder;
use crate::{
    json_output::login_id,
    terminal::{escape::escape, text::clean},
};

/// Returns the prefix to store for `--prefix given`: the folder of that name, or with `--literal` the text.
pub fn granted_prefix(given: Vec<u8>, is_literal: bool) -> Vec<u8> {
    if is_literal { given } else { as_folder(given) }
}

/// Says what a new credential with this prefix reaches; `None` if that is everything. `given` is what the user typed.
pub fn describe_grant(prefix: &[u8], given: &[u8]) -> Option<String> {
    let is_folder = *prefix.last()? == b'/';
    let what = if is_folder { "the folder" } else { "keys that begin with" };
    let hint = if is_folder && !given.ends_with(b"/") {
        "; for a single key, or the start of names, add --literal"
    } else {
        ""
    };
    Some(format!("it grants access only to {what} {}{hint}", escape(prefix)))
}

/// The kinds of credentials, in the order in which to revoke them: a token could make another login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialKind {
    Token,
    Login,
    AccessKey,
}

/// A credential that still gives access to keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    pub kind: CredentialKind,
    /// The id as the commands show it.
    pub id: String,
    /// Empty for a token whose logins name themselves.
    pub name: String,
    pub prefix: Vec<u8>,
    pub may_write: bool,
}

impl CredentialKind {
    pub const ALL: [CredentialKind; 3] = [Self::Token, Self::Login, Self::AccessKey];

    /// Returns the command that manages this kind, which is also its name in JSON.
    pub fn command(self) -> &'static str {
        match self {
            Self::Token => "token",
            Self::Login => "login",
            Self::AccessKey => "key",
        }
    }

    /// Lists the credentials of this kind, which needs the role `admin`. An open cluster has only access keys.
    pub async fn list(self, client: &Client) -> Result<Vec<Credential>, Error> {
        let credential = |id, name, prefix: &[u8], may_write| Credential {
            kind: self,
            id,
            name,
            prefix: prefix.to_vec(),
            may_write,
        };

        Ok(match self {
            Self::Token | Self::Login if client.options.login.is_none() => Vec::new(),
            Self::Token => (client.list_tokens().await?.tokens.into_iter())
                .filter(|token| token.role() != ClientRole::Unspecified)
                .filter(|token| token.left_s != Some(0) && token.uses_left != Some(0))
                .map(|token| {
                    let may_write = token.role() != ClientRole::Read;
                    credential(hex::encode(&token.id), token.name, &token.prefix, may_write)
                })
                .collect(),
            Self::Login => (client.list_logins().await?.into_iter())
                .filter(|login| login.revoked.is_none())
                .map(|login| {
                    let may_write = login.role() != ClientRole::Read;
                    credential(login_id(login.id), login.name, &login.prefix, may_write)
                })
                .collect(),
            Self::AccessKey => (client.list_access_keys().await?.into_iter())
                .map(|key| {
                    let may_write = key.role() != AccessRole::Read;
                    credential(key.id, key.name, &key.prefix, may_write)
                })
                .collect(),
        })
    }
}

impl Credential {
    /// Formats the credential as `the login laptop (ID)`.
    pub fn describe(&self) -> String {
        let kind = if self.kind == CredentialKind::AccessKey { "access key" } else { self.kind.command() };
        match (clean(&self.name), clean(&self.id)) {
            (name, id) if name.is_empty() => format!("the {kind} {id}"),
            (name, id) => format!("the {kind} {name} ({id})"),
        }
    }

    pub fn revoke_command(&self) -> String {
        format!("rusty-kv {} revoke {}", self.kind.command(), clean(&self.id))
    }

    /// Revokes the credential. It is no error if it has gone meanwhile.
    pub async fn revoke(&self, client: &Client) -> Result<(), Error> {
        // The ids of tokens and logins are numbers in hex.
        let number = u64::from_str_radix(&self.id, 16).unwrap_or_default();
        match self.kind {
            CredentialKind::Token => client.revoke_token(number).await?,
            CredentialKind::Login => client.revoke_login(number).await?,
            CredentialKind::AccessKey => client.revoke_access_key(&self.id).await?,
        };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_is_a_folder_unless_it_is_literal() {
        for (given, is_literal, said) in [
            (
                "photos/ann",
                false,
                "the folder photos/ann/; for a single key, or the start of names, add --literal",
            ),
            ("photos/ann/", false, "the folder photos/ann/"),
            ("photos/ann", true, "keys that begin with photos/ann"),
        ] {
            let grant = describe_grant(&granted_prefix(given.into(), is_literal), given.as_bytes());
            assert_eq!(grant, Some(format!("it grants access only to {said}")));
        }
        assert_eq!(describe_grant(b"", b""), None);
    }
}
