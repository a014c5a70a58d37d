//! Who makes a request, and what they may do.

use node::access::security::caller::{Caller, ProvenIdentity};
use replica::{
    Actor,
    state::{AccessKey, AccessRole},
};
use trust::Role;

use crate::error::{Error, Result};

/// What a request does to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    /// Store a key that does not exist.
    Add,
    /// Replace or delete.
    Change,
}

/// The identity on whose behalf a request runs.
#[derive(Clone, Debug)]
pub enum Principal {
    /// A client of HTTP or FTP. It sees only keys in buckets.
    Key(AccessKey),
    /// A client of gRPC.
    Caller(Caller),
}

impl Principal {
    /// Checks that the principal has `access` to `key`, and thereby to all keys that begin with `key`.
    pub fn check(&self, access: Access, key: &[u8]) -> Result<()> {
        let credential = match self {
            Principal::Key(credential) => credential,
            Principal::Caller(caller) => return caller.may(required_role(access), Some(key)).map_err(denied),
        };

        let message = match credential.role {
            AccessRole::Add if access != Access::Add => {
                "this access key only adds files (role add); it may not read, list or replace them"
            }
            AccessRole::Read if access != Access::Read => {
                "this access key only reads files (role read); it may not store or delete any"
            }
            _ if key.starts_with(&credential.prefix) => return Ok(()),
            _ => return Err(outside_prefix(credential)),
        };
        Err(Error::Denied(message.into()))
    }

    pub fn may(&self, access: Access, key: &[u8]) -> bool {
        self.check(access, key).is_ok()
    }

    /// Checks that the principal has this access to at least one key.
    pub fn check_any(&self, access: Access) -> Result<()> {
        match self {
            Principal::Key(credential) => self.check(access, &credential.prefix),
            Principal::Caller(caller) => caller.may_somewhere(required_role(access)).map_err(denied),
        }
    }

    pub fn check_admin(&self) -> Result<()> {
        match self {
            Principal::Key(_) => Err(Error::Denied("an access key cannot manage the cluster".into())),
            Principal::Caller(caller) => caller.may(Role::Admin, None).map_err(denied),
        }
    }

    /// Returns the identity that is recorded with the principal's writes, for example in a trash entry.
    pub(crate) fn actor(&self) -> Actor {
        match self {
            Principal::Key(credential) => {
                Actor::AccessKey { id: credential.id.clone(), name: credential.name.clone() }
            }
            Principal::Caller(caller) => caller.actor(),
        }
    }

    /// Returns whether a recorded write was the principal's own. An unknown actor could be anybody.
    pub(crate) fn is_actor(&self, actor: &Actor) -> bool {
        match (self, actor) {
            (Principal::Key(credential), Actor::AccessKey { id, .. }) => credential.id == *id,
            (Principal::Caller(caller), Actor::Login(id)) => caller.login() == Some(*id),
            _ => false,
        }
    }

    /// Returns the prefix to scan for a listing of `prefix`, or fails if the principal may not read it. For
    /// an access key, a wider listing is narrowed to the key's own prefix.
    pub fn readable<'a>(&'a self, prefix: &'a [u8]) -> Result<&'a [u8]> {
        let narrowed = match self {
            Principal::Key(credential) if credential.prefix.starts_with(prefix) => &credential.prefix[..],
            _ => prefix,
        };
        self.check(Access::Read, narrowed).map(|()| narrowed)
    }

    /// Checks that the principal may know whether this bucket exists.
    pub(crate) fn check_bucket(&self, name: &str) -> Result<()> {
        let bucket_prefix = format!("{name}/").into_bytes();
        match self {
            Principal::Key(credential)
                if bucket_prefix.starts_with(&credential.prefix)
                    || credential.prefix.starts_with(&bucket_prefix) =>
            {
                Ok(())
            }
            Principal::Key(credential) => Err(outside_prefix(credential)),
            Principal::Caller(Caller { proven: ProvenIdentity::Client { grant, .. }, .. })
                if grant.prefix.starts_with(&bucket_prefix) =>
            {
                Ok(())
            }
            Principal::Caller(_) => self.check(Access::Read, &bucket_prefix),
        }
    }

    pub(crate) fn is_limited_to_buckets(&self) -> bool {
        matches!(self, Principal::Key(_))
    }
}

fn required_role(access: Access) -> Role {
    match access {
        Access::Read => Role::Read,
        Access::Add | Access::Change => Role::Write,
    }
}

fn denied(error: node::Error) -> Error {
    Error::Denied(error.message().to_owned())
}

fn outside_prefix(credential: &AccessKey) -> Error {
    let prefix = String::from_utf8_lossy(&credential.prefix);
    Error::Denied(format!("this access key only opens what begins with {}", prefix.escape_debug()))
}

#[cfg(test)]
mod tests {
    use trust::Grant;

    use super::*;
    use crate::fixture::access_key;

    fn principal(role: AccessRole, prefix: &str) -> Principal {
        Principal::Key(access_key(role, prefix))
    }

    #[test]
    fn role_and_prefix_decide() {
        let camera = principal(AccessRole::Add, "cams/front/");
        assert!(camera.may(Access::Add, b"cams/front/1.jpg"));
        assert!(!camera.may(Access::Add, b"cams/back/1.jpg"));
        assert!(!camera.may(Access::Change, b"cams/front/1.jpg"));
        assert!(!camera.may(Access::Read, b"cams/front/1.jpg"));
        assert!(principal(AccessRole::Write, "").may(Access::Change, b"x/y"));
        assert!(principal(AccessRole::Write, "").check_admin().is_err());
    }

    #[test]
    fn denial_names_the_role_or_the_prefix() {
        let message =
            |role, access| principal(role, "cams/front/").check(access, b"x").unwrap_err().to_string();
        for access in [Access::Read, Access::Change] {
            assert!(message(AccessRole::Add, access).contains("(role add)"));
        }
        for access in [Access::Add, Access::Change] {
            assert!(message(AccessRole::Read, access).contains("(role read)"));
        }

        for (role, access) in [
            (AccessRole::Add, Access::Add),
            (AccessRole::Read, Access::Read),
            (AccessRole::Write, Access::Change),
        ] {
            assert!(message(role, access).ends_with("begins with cams/front/"));
        }
    }

    #[test]
    fn listing_is_narrowed_to_the_prefix() {
        let viewer = principal(AccessRole::Read, "cams/front/");
        assert_eq!(viewer.readable(b"cams/").unwrap(), b"cams/front/");
        assert_eq!(viewer.readable(b"cams/front/2026").unwrap(), b"cams/front/2026");
        assert!(viewer.readable(b"cams/back/").is_err());
        assert!(principal(AccessRole::Add, "cams/").readable(b"cams/").is_err());
        assert!(viewer.check_bucket("cams").is_ok());
        assert!(viewer.check_bucket("cam").is_err());
    }

    #[test]
    fn caller_sees_the_buckets_in_which_it_may_read() {
        let sees = |proven| Principal::Caller(Caller { remote: None, proven }).check_bucket("cams").is_ok();
        let bound = |prefix: &str| ProvenIdentity::Client {
            id: 1,
            grant: Grant { role: Role::Read, prefix: prefix.into() },
        };

        for prefix in ["", "ca", "cams/", "cams/front/"] {
            assert!(sees(bound(prefix)), "{prefix}");
        }
        for prefix in ["cams2/", "camera/", "photos/"] {
            assert!(!sees(bound(prefix)), "{prefix}");
        }
        assert!(sees(ProvenIdentity::Open));
        assert!(!sees(ProvenIdentity::Unauthenticated { exporter: [0; 32] }));
    }
}
