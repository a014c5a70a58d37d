//! Links that give one file to anybody, for a limited time: `/-/shared/TOKEN/KEY`.
//!
//! The token is `ID.UNTIL.REVISION.MAC`. The MAC also covers the key, and is keyed with the secret of the
//! access key `ID`. So any node can verify a link without storing it, and the link ends when that access key
//! is revoked or rotated, or when the file is replaced.
//!
//! A link to a picture gives its *rendition*: the largest thumbnail, which has no metadata, and so does not
//! tell where the picture was taken. Only the MAC says whether a link gives the original instead.

use std::sync::Arc;

use hyper::{
    Request, Response, StatusCode, Uri,
    header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue},
};
use node::access::web::authority;
use s3s::{Body, S3Error, s3_error};
use serde::Serialize;
use store::{
    AccessKey, Handle, Key, Keyring, Object, Principal, Store,
    gallery::{FileType, GalleryFile},
    visible,
};
use thumbnails::Size;

use super::{
    assets::wants_page,
    error::{ErrorCode, PageError, busy},
    json::json,
    params::Params,
};
use crate::{
    body::RequestBody,
    errors::{to_s3, with_status},
    parse::percent::{decoded, encoded},
    s3::{self, S3Service},
    thumbnails::{ThumbnailError, Thumbnails},
};

/// The path prefix of all shared links.
pub const SHARED: &str = "/-/shared/";
const VALID_MAX_S: u64 = 7 * 86_400;
/// The page for a link that gives no file, with the placeholders `{heading}` and `{reason}`.
const DEAD_LINK_HTML: &str = include_str!("dead-link.html");

/// What a link gives of its file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Rendition,
    Original,
}

impl Form {
    /// Returns the context for deriving the MAC's key, which separates it from the other form, and from
    /// anything else derived from the secret.
    fn context(self) -> &'static str {
        match self {
            Form::Rendition => "rusty-kv 2027-01-05 19:30:00 link to the rendition of one picture",
            Form::Original => "rusty-kv 2026-12-28 01:30:00 link to one file",
        }
    }
}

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
    fn mac(&self, key: &AccessKey, form: Form) -> blake3::Hash {
        let ShareLink { until_s, revision, file, .. } = self;
        let mac_key = blake3::derive_key(form.context(), key.secret.as_bytes());
        blake3::keyed_hash(&mac_key, format!("{}.{until_s}.{revision}/{file}", key.id).as_bytes())
    }

    fn token(&self, key: &AccessKey, form: Form) -> String {
        format!("{}.{}.{}.{}", self.key_id, self.until_s, self.revision, self.mac(key, form))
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
///
/// A picture is shared as its rendition, unless `original` is `true`. The rendition is made at once, so that
/// the owner learns of a failure, rather than the recipient.
pub async fn create(
    thumbnails: &Arc<Thumbnails>,
    store: &Handle,
    params: &Params<'_>,
) -> Result<Response<Body>, PageError> {
    let Principal::Key(key) = store.principal() else { return Err(PageError::wrong()) };
    let revision = params.number("revision")?;
    let seconds = params.number("seconds")?;
    if !(1..=VALID_MAX_S).contains(&seconds) {
        return Err(PageError::new(
            ErrorCode::Wrong,
            "this duration is out of range: a link must be valid for 1 second to 7 days",
        ));
    }

    let file = params.key()?;
    let head = store.head(&file).await?;
    if head.meta.modified != revision {
        return Err(super::changes::changed());
    }

    let shown = store.view(move |view| GalleryFile::of(view, file.as_bytes(), &head)).await?;
    let is_picture = shown.is_some_and(|shown| shown.kind == FileType::Picture);
    let form =
        if is_picture && params.text("original")? != "true" { Form::Rendition } else { Form::Original };
    if form == Form::Rendition {
        match thumbnails.get(store, store.get(&params.key()?).await?, Size::Large).await {
            Ok(_) => {}
            Err(ThumbnailError::Busy) => return Err(busy().into()),
            Err(error) => {
                let line = format!("only the original can be shared ({error})");
                return Err(PageError::new(ErrorCode::Picture, line));
            }
        }
    }

    let until_s = authority::time(store.node()).await?.0 + seconds;
    let link = ShareLink { key_id: key.id.clone(), until_s, revision, file: params.text("key")? };
    Ok(json(&NewLink { token: link.token(key, form), until_s }))
}

/// Answers the GET or HEAD of a link. A browser gets any failure as a page, including that of `keyring`.
pub async fn open(
    s3: &S3Service,
    thumbnails: &Arc<Thumbnails>,
    store: &Store,
    keyring: Result<Keyring, S3Error>,
    request: Request<RequestBody>,
) -> Result<Response<Body>, S3Error> {
    let is_browser = wants_page(request.headers());
    match async { serve(s3, thumbnails, store, &keyring?, request).await }.await {
        Err(error) if is_browser => Ok(dead_link_page(&error)),
        result => result,
    }
}

/// Verifies a link, and serves its file with the rights of the access key that signed it.
async fn serve(
    s3: &S3Service,
    thumbnails: &Arc<Thumbnails>,
    store: &Store,
    keyring: &Keyring,
    mut request: Request<RequestBody>,
) -> Result<Response<Body>, S3Error> {
    let (link, mac) = ShareLink::parse(request.uri().path()).ok_or_else(invalid_link)?;
    let now_s = authority::time(store.node()).await.map_err(|error| to_s3(error.into()))?.0;
    let key = keyring.find(&link.key_id).await.map_err(to_s3)?;
    let key = key.filter(|_| now_s < link.until_s).ok_or_else(invalid_link)?;
    // Hashes are compared in constant time.
    let form = [Form::Rendition, Form::Original].into_iter().find(|form| link.mac(&key, *form) == mac);
    let form = form.ok_or_else(invalid_link)?;
    let store = keyring.handle(key);
    let file = Key::new(link.file.as_str()).map_err(|_| invalid_link())?;

    let mut response = match form {
        Form::Rendition => {
            let object = visible(store.get(&file).await).map_err(to_s3)?;
            let object = object.filter(|object| object.record.modified == link.revision).ok_or_else(gone)?;
            rendition(thumbnails, &store, object).await?
        }
        Form::Original => {
            // Rewrite the request as an S3 read. The query is dropped, as it could name another S3 call.
            *request.uri_mut() =
                Uri::try_from(format!("/{}", encoded(&link.file))).map_err(|_| invalid_link())?;
            request.extensions_mut().insert(store.clone());
            s3::call(s3, request).await?
        }
    };

    // The revision is checked after the read. A key never returns to an earlier revision, so a match proves
    // that the response has the shared one.
    let head = store.view(move |view| visible(view.head(&file))).await.map_err(to_s3)?;
    if head.is_none_or(|head| head.meta.modified != link.revision) {
        return Err(gone());
    }

    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("private, no-cache"));
    Ok(response)
}

/// Responds with the rendition of a picture. A failure never falls back to the original.
async fn rendition(
    thumbnails: &Arc<Thumbnails>,
    store: &Handle,
    object: Object,
) -> Result<Response<Body>, S3Error> {
    let jpeg = thumbnails.get(store, object, Size::Large).await;
    let jpeg = jpeg.map_err(|error| s3_error!(ServiceUnavailable, "{error}"))?;

    let mut response = Response::new(Body::from(jpeg));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("image/jpeg"));
    Ok(response)
}

/// Explains a failure to the recipient of a link, who may never have seen the web page.
fn dead_link_page(error: &S3Error) -> Response<Body> {
    let status = error.status_code().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let heading =
        if status.is_client_error() { "This link no longer works" } else { "This file is not available now" };
    let reason = error.message().unwrap_or("try again later").replace('&', "&amp;").replace('<', "&lt;");

    let html = DEAD_LINK_HTML.replace("{heading}", heading).replace("{reason}", &reason);
    let mut response = Response::new(Body::from(html));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    let policy = "sandbox; default-src 'none'; style-src 'unsafe-inline'";
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

fn gone() -> S3Error {
    with_status(StatusCode::NOT_FOUND, "NoSuchKey", "this file was deleted, moved or replaced")
}

fn invalid_link() -> S3Error {
    with_status(
        StatusCode::FORBIDDEN,
        "AccessDenied",
        "this link has expired or is not valid; ask for a new one",
    )
}
