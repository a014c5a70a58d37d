//! `/-/thumbnail?key=KEY&revision=N`: a small JPEG of a picture.
//!
//! A revision never changes, so browsers keep a thumbnail. They ask again once somebody else is logged in. That
//! there is none may have to do with the board that was asked, so browsers forget it soon.

use std::sync::Arc;

use hyper::{
    HeaderMap, Response, StatusCode,
    header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, HeaderValue, IF_NONE_MATCH, VARY},
};
use node::{
    Node,
    thumbnails::{ThumbnailError, thumbnail},
};
use s3s::Body;

use super::{
    answers::{Asked, for_own_page},
    changes::record,
    refusal::{Refusal, Why, busy},
};
use crate::{Access, Visitor};

const KEEP: &str = "private, max-age=31536000, immutable";
/// As long as the node itself remembers it.
const KEEP_ERROR: &str = "private, max-age=600";

pub async fn answer(
    node: &Arc<Node>,
    visitor: &Visitor,
    asked: &Asked<'_>,
    headers: &HeaderMap,
) -> Result<Response<Body>, Refusal> {
    let (key, revision) = (asked.text("key")?, asked.number("revision")?);
    if !visitor.may(Access::Read, key.as_bytes()) {
        return Err(visitor.refusal(Access::Read).into());
    }
    let record = record(node, &key).await?;
    if record.modified != revision {
        return Err(Refusal::new(Why::Changed, "this picture was replaced meanwhile"));
    }
    let etag = format!("\"{revision}\"");
    if headers.get(IF_NONE_MATCH).is_some_and(|known| *known == *etag) {
        let mut answer = Response::new(Body::empty());
        *answer.status_mut() = StatusCode::NOT_MODIFIED;
        return Ok(lasting(answer, &etag));
    }
    match thumbnail(node, &record).await {
        Ok(jpeg) => {
            let mut answer = Response::new(Body::from(jpeg));
            answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("image/jpeg"));
            Ok(lasting(answer, &etag))
        }
        Err(ThumbnailError::Busy) => Err(busy().into()),
        Err(error) => Ok(kept(Refusal::new(Why::Picture, error.to_string()).answer(), KEEP_ERROR)),
    }
}

fn lasting(mut answer: Response<Body>, etag: &str) -> Response<Body> {
    answer.headers_mut().insert(ETAG, HeaderValue::try_from(etag).expect("a number is ASCII"));
    kept(answer, KEEP)
}

fn kept(mut answer: Response<Body>, how_long: &'static str) -> Response<Body> {
    let headers = answer.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static(how_long));
    headers.insert(VARY, HeaderValue::from_static("cookie"));
    for_own_page(headers);
    answer
}
