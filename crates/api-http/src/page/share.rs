//! Links that give one file to anybody, for a limited time: `/-/shared/TOKEN/KEY`.
//!
//! The token is `ID.UNTIL.REVISION.MAC`. The MAC also covers the key, and is keyed with the secret of the
//! access key `ID`. So any node can verify a link without storing it, and the link ends when that access key
//! is revoked or rotated, or when the file is replaced.

use hyper::{
    Request, Response, StatusCode, Uri,
    header::{CACHE_CONTROL, HeaderValue},
};
use node::web_access::authority;
use s3s::{Body, S3Error, service::S3Service};
use serde::Serialize;
use store::{AccessKey, Handle, Key, Keyring, Principal, Store, visible};

use super::{
    error::{ErrorCode, PageError},
    json::json,
    params::Params,
};
use crate::{
    body::RequestBody,
    errors::{to_s3, with_status},
    parse::percent::{decoded, encoded},
    s3,
};

/// The path prefix of all shared links.
pub const SHARED: &str = "/-/shared/";
const VALID_MAX_S: u64 = 7 * 86_400;
/// The context for deriving the MAC's key, which separates it from anything else derived from the secret.
const CONTEXT: &str = "rusty-kv 2026-12-28 01:30:00 link to one file";

/// The contents of a link, without its MAC.
struct ShareLink {
    /// The id of the access key that signs the link.
    key_id: String,
    /// When the link expires, in seconds since 1970.
    until_s: u64,
    revision: u64,
    /// The key of the shared file.
    file: String,
}

impl ShareLink {
    fn mac(&self, key: &AccessKey) -> blake3::Hash {
        let ShareLink { until_s, revision, file, .. } = self;
        let mac_key = blake3::derive_key(CONTEXT, key.secret.as_bytes());
        blake3::keyed_hash(&mac_key, format!("{}.{until_s}.{revision}/{file}", key.id).as_bytes())
    }

    fn token(&self, key: &AccessKey) -> String {
        format!("{}.{}.{}.{}", self.key_id, self.until_s, self.revision, self.mac(key))
    }

    /// Parses a URL path into a link and its MAC, without verifying either.
    fn parse(path: &str) -> Option<(ShareLink, blake3::Hash)> {
        let (token, file) = path.strip_prefix(SHARED)?.split_once('/')?;
        let mut parts = token.rsplitn(4, '.');
        let mac = blake3::Hash::from_hex(parts.next()?).ok()?;
        let revision = parts.next()?.parse().ok()?;
        let until_s = parts.next()?.parse().ok()?;
        Some((ShareLink { key_id: parts.next()?.to_owned(), until_s, revision, file: decoded(file)? }, mac))
    }
}

#[derive(Serialize)]
struct NewLink {
    token: String,
    until_s: u64,
}

/// Answers `/-/share` with a token that is valid for `seconds`. Fails if the file no longer has `revision`.
pub async fn create(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let Principal::Key(key) = store.principal() else { return Err(PageError::wrong()) };
    let revision = params.number("revision")?;
    let seconds = params.number("seconds")?;
    if !(1..=VALID_MAX_S).contains(&seconds) {
        return Err(PageError::new(
            ErrorCode::Wrong,
            "this duration is out of range: a link must be valid for 1 second to 7 days",
        ));
    }

    if store.head(&params.key()?).await?.meta.modified != revision {
        return Err(super::changes::changed());
    }

    let until_s = authority::time(store.node()).await?.0 + seconds;
    let link = ShareLink { key_id: key.id.clone(), until_s, revision, file: params.text("key")? };
    Ok(json(&NewLink { token: link.token(key), until_s }))
}

/// Verifies a link, and answers its GET or HEAD with the rights of the access key that signed it.
pub async fn open(
    s3: &S3Service,
    store: &Store,
    keyring: &Keyring,
    mut request: Request<RequestBody>,
) -> Result<Response<Body>, S3Error> {
    let (link, mac) = ShareLink::parse(request.uri().path()).ok_or_else(invalid_link)?;
    let now_s = authority::time(store.node()).await.map_err(|error| to_s3(error.into()))?.0;
    let key = keyring.find(&link.key_id).await.map_err(to_s3)?;
    // Hashes are compared in constant time.
    let key = key.filter(|key| link.mac(key) == mac && now_s < link.until_s).ok_or_else(invalid_link)?;
    let store = keyring.handle(key);
    let file = Key::new(link.file.as_str()).map_err(|_| invalid_link())?;

    // Rewrite the request as an S3 read of the file. The query is dropped, as it could name another S3 call.
    *request.uri_mut() = Uri::try_from(format!("/{}", encoded(&link.file))).map_err(|_| invalid_link())?;
    request.extensions_mut().insert(store.clone());
    let mut response = s3::call(s3, request).await?;

    // The revision is checked after the read. A key never returns to an earlier revision, so a match proves
    // that the response has the shared one.
    let head = store.view(move |view| visible(view.head(&file))).await.map_err(to_s3)?;
    if head.is_none_or(|head| head.meta.modified != link.revision) {
        return Err(with_status(
            StatusCode::NOT_FOUND,
            "NoSuchKey",
            "this file was deleted, moved or replaced",
        ));
    }

    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("private, no-cache"));
    Ok(response)
}

fn invalid_link() -> S3Error {
    with_status(
        StatusCode::FORBIDDEN,
        "AccessDenied",
        "this link has expired or is not valid; ask for a new one",
    )
}
