//! Maps a bucket and an object's name to a key of the store, and checks the caller's access to it.

use s3s::{S3Result, s3_error};
use store::{Access, Handle, Key, keys::OBJECT_KEY_MAX_BYTES};

use crate::errors::to_s3;

/// Returns the key `BUCKET/NAME`. The name is not normalized: `../` and empty segments are ordinary text.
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

/// Fails unless the caller has this access to the key.
pub fn may(store: &Handle, access: Access, key: &Key) -> S3Result<()> {
    store.principal().check(access, key.as_bytes()).map_err(to_s3)
}

/// Fails if the request names a version, because versioning is not supported. `null` is accepted: in S3 it
/// names the object in a bucket that never had versions.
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
