//! `PUT /BUCKET/KEY?ttl=30s`: stores a value that expires.
//!
//! An upload whose `ttl` cannot apply is refused, because its sender relies on the deletion.

use hyper::{Method, Request, Uri, body::Body as _};
use s3s::{S3Result, s3_error};
use store::INLINE_VALUE_MAX_BYTES;

use super::parameters;
use crate::{body::RequestBody, errors::to_s3, s3::TimeToLive};

/// Fails if the URL has a `ttl`. This is for the uploads to which none applies.
pub fn refuse(uri: &Uri) -> S3Result<()> {
    if parameters::find(uri, "ttl").is_none() {
        return Ok(());
    }
    Err(s3_error!(
        InvalidArgument,
        "ttl applies only to a PUT to /BUCKET/KEY with a password, and the value as its body, as from \
         `curl -u ID:SECRET -X PUT -d VALUE`. Nothing was stored"
    ))
}

/// Passes an upload's `ttl`, if it has one, on to the S3 handler.
pub async fn apply(request: &mut Request<RequestBody>) -> S3Result<()> {
    let Some(ttl) = parameters::duration(request.uri(), "ttl")? else { return Ok(()) };
    let is_part = parameters::find(request.uri(), "uploadId").is_some();
    if request.method() != Method::PUT || is_part || request.headers().contains_key("x-amz-copy-source") {
        return refuse(request.uri());
    }

    // The store would refuse a large value too, but only after receiving all of it.
    let body = request.body_mut();
    let is_large = body.size_hint().lower() > INLINE_VALUE_MAX_BYTES as u64
        || body.peek(INLINE_VALUE_MAX_BYTES + 1).await.len() > INLINE_VALUE_MAX_BYTES;
    if is_large {
        return Err(to_s3(store::Error::CannotExpire));
    }

    request.extensions_mut().insert(TimeToLive(ttl));
    Ok(())
}
