//! Who asks over HTTP, and what the access key may do.

use replica::state::{AccessKey, AccessRole};
use s3s::{S3Error, s3_error};

/// What a request does to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    /// Store a key that does not exist.
    Add,
    /// Replace or delete.
    Change,
}

/// A caller that has proven an access key. Handlers find it among the extensions of a request.
#[derive(Clone, Debug)]
pub struct Visitor {
    pub key: AccessKey,
    /// The request is signed, so it is from a program that speaks S3. Others are given some conveniences.
    pub is_signed: bool,
}

impl Visitor {
    /// Whether the access key allows this for a key, or for all keys that begin with `key`.
    pub fn may(&self, access: Access, key: &[u8]) -> bool {
        let allows = match self.key.role {
            AccessRole::Read => access == Access::Read,
            AccessRole::Add => access == Access::Add,
            AccessRole::Write => true,
        };
        allows && key.starts_with(&self.key.prefix)
    }

    /// What the caller is told of something that its access key does not allow. It is about the key alone, so
    /// nobody learns what there is.
    pub fn refusal(&self, access: Access) -> S3Error {
        match self.key.role {
            AccessRole::Add if access != Access::Add => s3_error!(
                AccessDenied,
                "this access key only adds files (role add); it may not read, list or replace them"
            ),
            AccessRole::Read if access != Access::Read => s3_error!(
                AccessDenied,
                "this access key only reads files (role read); it may not store or delete any"
            ),
            _ => self.refusal_elsewhere(),
        }
    }

    /// The same for keys that do not begin as those of the access key do.
    pub fn refusal_elsewhere(&self) -> S3Error {
        let own = String::from_utf8_lossy(&self.key.prefix);
        s3_error!(AccessDenied, "this access key only opens what begins with {}", own.escape_debug())
    }

    /// The part of these keys that the caller may read, as a prefix; `None` if there is none.
    pub fn readable<'a>(&'a self, prefix: &'a [u8]) -> Option<&'a [u8]> {
        let own = &self.key.prefix[..];
        let narrower = if prefix.len() >= own.len() { prefix } else { own };
        (self.key.role != AccessRole::Add && narrower.starts_with(own) && narrower.starts_with(prefix))
            .then_some(narrower)
    }

    /// Whether the caller may know that this bucket exists.
    pub fn knows_bucket(&self, name: &str) -> bool {
        let keys = format!("{name}/");
        keys.as_bytes().starts_with(&self.key.prefix) || self.key.prefix.starts_with(keys.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use replica::WallTime;

    use super::*;

    fn visitor(role: AccessRole, prefix: &str) -> Visitor {
        let key = AccessKey {
            id: "id".into(),
            secret: "secret".into(),
            name: "camera".into(),
            role,
            prefix: prefix.into(),
            allow_http: false,
            made: WallTime::default(),
        };
        Visitor { key, is_signed: true }
    }

    #[test]
    fn a_key_opens_what_its_role_and_prefix_say() {
        let camera = visitor(AccessRole::Add, "cams/front/");
        assert!(camera.may(Access::Add, b"cams/front/1.jpg"));
        assert!(!camera.may(Access::Add, b"cams/back/1.jpg"));
        assert!(!camera.may(Access::Change, b"cams/front/1.jpg"));
        assert!(!camera.may(Access::Read, b"cams/front/1.jpg"));
        assert!(visitor(AccessRole::Write, "").may(Access::Change, b"x/y"));
    }

    #[test]
    fn a_refusal_names_the_role_or_else_the_prefix() {
        let told = |role, access| {
            let refusal = visitor(role, "cams/front/").refusal(access);
            refusal.message().unwrap().to_owned()
        };
        for access in [Access::Read, Access::Change] {
            assert!(told(AccessRole::Add, access).contains("(role add)"));
        }
        for access in [Access::Add, Access::Change] {
            assert!(told(AccessRole::Read, access).contains("(role read)"));
        }
        for (role, access) in [
            (AccessRole::Add, Access::Add),
            (AccessRole::Read, Access::Read),
            (AccessRole::Write, Access::Change),
        ] {
            assert!(told(role, access).ends_with("begins with cams/front/"));
        }
    }

    #[test]
    fn a_listing_shows_only_what_the_key_may_read() {
        let viewer = visitor(AccessRole::Read, "cams/front/");
        assert_eq!(viewer.readable(b"cams/"), Some(&b"cams/front/"[..]));
        assert_eq!(viewer.readable(b"cams/front/2026"), Some(&b"cams/front/2026"[..]));
        assert_eq!(viewer.readable(b"cams/back/"), None);
        assert_eq!(visitor(AccessRole::Add, "cams/").readable(b"cams/"), None);
        assert!(viewer.knows_bucket("cams"));
        assert!(!viewer.knows_bucket("cam"));
    }
}
