//! The key that a request names, and whether the caller may use it.

use s3s::{S3Result, s3_error};
use store::{Access, Handle, Key, keys::OBJECT_KEY_MAX_BYTES};

use crate::errors::to_s3;

/// The key of an object. Whatever its name contains is plain text, `../` and empty segments too.
pub fn object_key(bucket: &str, name: &str) -> S3Result<Key> {
    if name.is_empty() {
        return Err(s3_error!(InvalidArgument, "the key of an object must not be empty"));
    }
    if name.len() > OBJECT_KEY_MAX_BYTES {
        return Err(s3_error!(
            KeyTooLongError,
            "the key is too long: it must have at most {OBJECT_KEY_MAX_BYTES} bytes"
        ));
    }
    Key::new(format!("{bucket}/{name}")).map_err(|_| s3_error!(KeyTooLongError))
}

pub fn may(store: &Handle, access: Access, key: &Key) -> S3Result<()> {
    store.principal().check(access, key.as_bytes()).map_err(to_s3)
}

/// There are no versions. The word "null" names the object of a bucket that never had any.
pub fn no_version(id: Option<&str>) -> S3Result<()> {
    match id {
        None | Some("" | "null") => Ok(()),
        Some(_) => Err(s3_error!(NoSuchVersion, "versioning is not supported")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_text_and_not_paths() {
        assert_eq!(object_key("cams", "../a//b").unwrap().as_bytes(), b"cams/../a//b");
        assert!(object_key("cams", "").is_err());
        assert!(object_key("cams", &"a".repeat(OBJECT_KEY_MAX_BYTES)).is_ok());
        assert!(object_key("cams", &"a".repeat(OBJECT_KEY_MAX_BYTES + 1)).is_err());
    }
}
