//! The page's calls for thumbnails:
//! - `/-/thumbnail?key=KEY&revision=N[&size=PIXELS]` returns a scaled JPEG, by default a tile (the smallest
//!   size);
//! - `/-/trash-thumbnail?bucket=NAME&id=N` returns the tile of an entry in the trash, and never a larger
//!   size.
//!
//! A revision never changes, so browsers cache a thumbnail until their session cookie changes. A failure may
//! be specific to the board that was asked, so they cache it only briefly.

use std::sync::Arc;

use hyper::{
    HeaderMap, Response, StatusCode,
    header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, HeaderValue, IF_NONE_MATCH, VARY},
};
use s3s::Body;
use store::{Handle, Object};
use thumbnails::Size;

use super::{
    error::{ErrorCode, PageError, busy},
    json::for_own_page,
    params::Params,
};
use crate::thumbnails::{ThumbnailError, Thumbnails};

const CACHE_THUMBNAIL: &str = "private, max-age=31536000, immutable";
/// Browsers cache a failure for as long as the node itself does.
const CACHE_ERROR: &str = "private, max-age=600";

/// Answers `/-/thumbnail`. Fails if the picture no longer has the requested revision.
pub async fn respond(
    thumbnails: &Arc<Thumbnails>,
    store: &Handle,
    params: &Params<'_>,
    headers: &HeaderMap,
) -> Result<Response<Body>, PageError> {
    let key = params.key()?;
    let revision = params.number("revision")?;
    let size = Size::fitting(if params.text("size")?.is_empty() { 0 } else { params.number("size")? });

    let object = store.get(&key).await?;
    if object.record.modified != revision {
        return Err(PageError::new(ErrorCode::Changed, "this picture was replaced meanwhile"));
    }
    thumbnail_response(thumbnails, store, object, size, headers).await
}

/// Answers `/-/trash-thumbnail`.
pub async fn of_trashed(
    thumbnails: &Arc<Thumbnails>,
    store: &Handle,
    params: &Params<'_>,
    headers: &HeaderMap,
) -> Result<Response<Body>, PageError> {
    let bucket = params.text("bucket")?;
    let id = params.number("id")?;
    let object = store.view(move |view| view.trashed_object(&bucket, id)).await?;
    thumbnail_response(thumbnails, store, object, Size::Tile, headers).await
}

/// Responds with the thumbnail of `object`, or with 304 if the browser has it. If none can be made, the error
/// is returned as `Ok`, so that it can carry cache headers.
async fn thumbnail_response(
    thumbnails: &Arc<Thumbnails>,
    store: &Handle,
    object: Object,
    size: Size,
    headers: &HeaderMap,
) -> Result<Response<Body>, PageError> {
    let etag = format!("\"{}\"", object.record.modified);
    if headers.get(IF_NONE_MATCH).is_some_and(|known| *known == *etag) {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        return Ok(with_etag(response, &etag));
    }

    match thumbnails.get(store, object, size).await {
        Ok(jpeg) => {
            let mut response = Response::new(Body::from(jpeg));
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("image/jpeg"));
            Ok(with_etag(response, &etag))
        }
        Err(ThumbnailError::Busy) => Err(busy().into()),
        Err(error) => Ok(with_cache_control(
            PageError::new(ErrorCode::Picture, error.to_string()).respond(),
            CACHE_ERROR,
        )),
    }
}

/// Adds the ETag, and lets the browser cache the response for a year.
fn with_etag(mut response: Response<Body>, etag: &str) -> Response<Body> {
    response.headers_mut().insert(ETAG, HeaderValue::try_from(etag).expect("a number is ASCII"));
    with_cache_control(response, CACHE_THUMBNAIL)
}

fn with_cache_control(mut response: Response<Body>, cache_control: &'static str) -> Response<Body> {
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static(cache_control));
    headers.insert(VARY, HeaderValue::from_static("cookie"));
    for_own_page(headers);
    response
}
