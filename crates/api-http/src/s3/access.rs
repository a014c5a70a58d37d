//! Who asks over S3: signatures, and what they cover.
//!
//! Invariants:
//! - nobody comes in without an access key of the state, as it was when the request came;
//! - every header that S3 gives a meaning is covered by the signature (`crate::parse::signature`);
//! - a header that demands a promise which this store does not keep is refused, not ignored.

use std::sync::Arc;

use hyper::header::HeaderName;
use node::{Node, requests::blocking};
use replica::{
    Key,
    state::{self, AccessKey},
};
use s3s::{
    S3Request, S3Result,
    access::{S3Access, S3AccessContext},
    auth::{S3Auth, SecretKey},
    s3_error,
};

use super::{checks::uncheckable, errors::refused, lifecycle, routing};
use crate::{Access, Visitor, keys::OBJECT_KEY_MAX_BYTES, parse::signature::is_signed_whole};

/// Beginnings of headers whose wish would be broken silently: encryption, protection from being deleted,
/// appending, and conditions that only some kinds of buckets have.
const UNKEPT_PROMISES: [&str; 6] = [
    "x-amz-server-side-encryption",
    "x-amz-copy-source-server-side-encryption",
    "x-amz-object-lock-",
    "x-amz-bucket-object-lock-",
    "x-amz-write-offset-bytes",
    "x-amz-if-match-",
];

/// The access keys in the state, as `s3s` asks for them.
pub struct Gate(pub Arc<Node>);

impl Gate {
    async fn key(&self, id: &str) -> S3Result<AccessKey> {
        let (state, id) = (self.0.state(), id.to_owned());
        let key = blocking(move || state::access_key(&*state, &id)).await.map_err(refused)?;
        key.ok_or_else(|| s3_error!(InvalidAccessKeyId, "there is no such access key, or it was revoked"))
    }
}

#[tonic::async_trait]
impl S3Auth for Gate {
    async fn get_secret_key(&self, id: &str) -> S3Result<SecretKey> {
        Ok(self.key(id).await?.secret.into())
    }
}

#[tonic::async_trait]
impl S3Access for Gate {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result<()> {
        if let Some(id) = request.credentials().map(|proven| proven.access_key.clone()) {
            if !is_signed_whole(request.uri(), request.headers()) {
                return Err(s3_error!(
                    AccessDenied,
                    "a signature of version 4 must cover the host and every x-amz header"
                ));
            }
            let key = self.key(&id).await?;
            request.extensions_mut().insert(Visitor { key, is_signed: true });
        }
        if request.extensions_mut().get::<Visitor>().is_none() {
            return Err(s3_error!(AccessDenied, "an access key is needed"));
        }
        routing::check(&self.0, request).await?;
        lifecycle::check_inspected(request)?;
        // Forms are read whole before anybody asks whether they are allowed, so they are not.
        let is_form = request.s3_op().name() == "PostObject";
        let is_unkept =
            |name: &HeaderName| UNKEPT_PROMISES.iter().any(|start| name.as_str().starts_with(start));
        if let Some(name) = uncheckable(request.headers()) {
            return Err(s3_error!(
                NotImplemented,
                "{name} cannot be checked here; use CRC32, CRC32C, CRC64NVME, SHA1 or SHA256"
            ));
        }
        match request.headers().keys().find(|name| is_unkept(name)) {
            Some(name) => Err(s3_error!(NotImplemented, "the header {name} is not supported")),
            None if is_form => Err(s3_error!(NotImplemented, "form uploads are not supported")),
            None => Ok(()),
        }
    }
}

/// Who sent the request. [`Gate::check`] has let nobody else in.
pub fn visitor<T>(request: &S3Request<T>) -> &Visitor {
    request.extensions.get().expect("a request without a visitor was refused")
}

/// The key of an object. Whatever its name contains is plain text, `../` and empty segments too.
pub fn object_key(bucket: &str, name: &str) -> S3Result<Key> {
    if name.is_empty() {
        return Err(s3_error!(InvalidArgument, "the key of an object is not empty"));
    }
    if name.len() > OBJECT_KEY_MAX_BYTES {
        return Err(s3_error!(KeyTooLongError, "a key has at most {OBJECT_KEY_MAX_BYTES} bytes"));
    }
    Key::new(format!("{bucket}/{name}")).map_err(|_| s3_error!(KeyTooLongError))
}

pub fn may(visitor: &Visitor, access: Access, key: &Key) -> S3Result<()> {
    match visitor.may(access, key.as_bytes()) {
        true => Ok(()),
        false => Err(visitor.refusal(access)),
    }
}

/// There are no versions. The word "null" names the object of a bucket that never had any.
pub fn no_version(id: Option<&str>) -> S3Result<()> {
    match id {
        None | Some("" | "null") => Ok(()),
        Some(_) => Err(s3_error!(NoSuchVersion, "there are no versions here")),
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
