//! Authenticates S3 requests, and runs the checks that precede every call.
//!
//! Invariants:
//! - every request needs an access key that was in the replicated state when the request arrived;
//! - every header that S3 gives a meaning is covered by the signature (`crate::parse::signature`);
//! - a header that demands a guarantee which this store does not give is rejected, not ignored.

use hyper::{HeaderMap, header::HeaderName};
use s3s::{
    HttpRequest, S3Request, S3Result,
    access::{S3Access, S3AccessContext},
    auth::{S3Auth, SecretKey},
    dto::GetObjectInput,
    s3_error,
};
use store::{AccessKey, Handle, Keyring, Store};

use super::{checksums::uncheckable, get::take_header_overrides, lifecycle, payload, routing};
use crate::{
    camera_refusals::Uploader,
    errors::to_s3,
    parse::signature::{BODY_FRAMING_HEADERS, hoisted_headers, is_fully_signed, is_in_url, is_version_2},
};

/// Header prefixes that we reject instead of ignoring: encryption, protection from being deleted,
/// appending, and conditions that only some kinds of buckets have.
const REJECTED_HEADERS: [&str; 6] = [
    "x-amz-server-side-encryption",
    "x-amz-copy-source-server-side-encryption",
    "x-amz-object-lock-",
    "x-amz-bucket-object-lock-",
    "x-amz-write-offset-bytes",
    "x-amz-if-match-",
];

/// The two hooks that `s3s` calls before a handler: `S3Auth` supplies the secret to verify a signature with,
/// and `S3Access` then admits or rejects the request.
pub struct Authenticator(pub Store);

pub async fn find_key(keyring: &Keyring, id: &str) -> S3Result<AccessKey> {
    let key = keyring.find(id).await.map_err(to_s3)?;
    key.ok_or_else(|| s3_error!(InvalidAccessKeyId, "there is no such access key, or it was revoked"))
}

#[async_trait::async_trait]
impl S3Auth for Authenticator {
    async fn get_secret_key(&self, id: &str) -> S3Result<SecretKey> {
        // The listener has waited for a read barrier, and `check` looks the key up again with its keyring.
        Ok(find_key(&self.0.local_keyring(), id).await?.secret.into())
    }
}

#[async_trait::async_trait]
impl S3Access for Authenticator {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result<()> {
        // Credentials mean that `s3s` has verified a signature. Exchange the keyring for the key's handle.
        if let Some(id) = request.credentials().map(|credentials| credentials.access_key.clone()) {
            if !matches!(request.extensions_mut().get(), Some(FullySigned(true))) {
                return Err(s3_error!(
                    AccessDenied,
                    "a signature of version 4 must cover the host and every x-amz header"
                ));
            }
            if let Some(keyring) = request.extensions_mut().remove::<Keyring>() {
                let key = find_key(&keyring, &id).await?;
                if let Some(uploader) = request.extensions_mut().get::<Uploader>() {
                    uploader.identify(&key);
                }
                request.extensions_mut().insert(keyring.handle(key));
            }
        }

        // A request with a password has arrived with its handle.
        if request.extensions_mut().get::<Handle>().is_none() {
            return Err(s3_error!(AccessDenied, "an access key is needed"));
        }

        routing::check(&self.0, request).await?;
        lifecycle::check_inspected(request)?;
        payload::check_withheld(request)?;
        // `super::form` serves the forms that are signed by their fields alone.
        if request.s3_op().name() == "PostObject" {
            return Err(s3_error!(
                InvalidRequest,
                "the form is signed in its URL or headers, but must be signed by its fields"
            ));
        }
        check_headers(request.headers())
    }

    async fn get_object(&self, request: &mut S3Request<GetObjectInput>) -> S3Result<()> {
        take_header_overrides(request)
    }
}

/// A request extension: whether the signature claims to cover the request as it arrived, before parameters
/// were turned into headers.
#[derive(Clone)]
struct FullySigned(bool);

/// Records whether the signature covers the request, and then turns the `x-amz` parameters of a presigned URL
/// into headers. Version 4 covers them as parameters, and version 2 as headers.
///
/// Returns the names of the `x-amz` headers that need not be in the list of signed headers.
pub fn prepare_signed(request: &mut HttpRequest) -> S3Result<Vec<String>> {
    if is_version_2(request.uri(), request.headers()) && !is_in_url(request.uri()) {
        return Err(s3_error!(
            InvalidRequest,
            "signatures of version 2 are supported only in URLs; set the client to version 4 (AWS4-HMAC-SHA256)"
        ));
    }

    let is_covered = is_fully_signed(request.uri(), request.headers());
    request.extensions_mut().insert(FullySigned(is_covered));

    let hoisted = hoisted_headers(request.uri(), request.headers()).ok_or_else(|| {
        s3_error!(InvalidArgument, "an x-amz parameter of the URL is not valid as a header")
    })?;
    let exempt =
        hoisted.keys().map(HeaderName::as_str).chain(BODY_FRAMING_HEADERS).map(String::from).collect();
    request.headers_mut().extend(hoisted);
    Ok(exempt)
}

/// Fails if a header asks for a checksum or a feature that this store does not support.
pub fn check_headers(headers: &HeaderMap) -> S3Result<()> {
    if let Some(name) = uncheckable(headers) {
        return Err(s3_error!(
            NotImplemented,
            "{name} cannot be checked here; use CRC32, CRC32C, CRC64NVME, SHA1 or SHA256"
        ));
    }

    let is_rejected =
        |name: &&HeaderName| REJECTED_HEADERS.iter().any(|prefix| name.as_str().starts_with(prefix));
    match headers.keys().find(is_rejected) {
        Some(name) => Err(s3_error!(NotImplemented, "the header {name} is not supported")),
        None => Ok(()),
    }
}
