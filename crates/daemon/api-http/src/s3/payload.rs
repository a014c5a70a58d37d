//! The body of an upload, which may come without a length (`Transfer-Encoding: chunked`).
//!
//! `s3s` verifies a body's signed SHA-256 only if it knows the length, and rejects other bodies. So a body
//! without a length is *withheld*: it passes `s3s` in the request's extensions, and is verified here.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use hyper::{
    Method,
    header::{CONTENT_LENGTH, TRANSFER_ENCODING},
    http::Extensions,
};
use s3s::{
    HttpRequest, S3Result,
    access::S3AccessContext,
    crypto::{Checksum as _, Sha256},
    dto::StreamingBlob,
    s3_error,
};
use tokio_stream::StreamExt as _;

use super::{
    checksums::BodySource,
    errors::{broken_body, sha256_mismatch},
};

/// The calls that may come without a length. The copies among them ignore their body.
const UPLOAD_CALLS: [&str; 4] = ["PutObject", "UploadPart", "CopyObject", "UploadPartCopy"];

/// The body of a `PutObject` or an `UploadPart`.
pub struct Payload {
    body: Option<StreamingBlob>,
    /// The running hash, and the hash that the client has signed. `None` if `s3s` verifies the body, or if
    /// the body is unsigned.
    sha256: Option<(Sha256, Vec<u8>)>,
}

/// The request extension that carries a withheld body. It is shared because extensions must be `Clone`.
#[derive(Clone)]
struct WithheldPayload(Arc<Mutex<Option<Payload>>>);

/// Moves the body of a signed PUT that has no length into the request's extensions. An `aws-chunked` body
/// stays, for `s3s` to decode.
pub fn withhold(request: &mut HttpRequest) {
    let headers = request.headers();
    let has_no_length = headers.contains_key(TRANSFER_ENCODING) && !headers.contains_key(CONTENT_LENGTH);
    if request.method() != Method::PUT || !has_no_length {
        return;
    }

    let hashes: Vec<_> = headers.get_all("x-amz-content-sha256").iter().map(|hash| hash.as_bytes()).collect();
    let sha256 = match hashes[..] {
        [b"UNSIGNED-PAYLOAD"] => None,
        [hash] if !hash.starts_with(b"STREAMING-") => {
            // A malformed hash becomes an empty one, which no body matches.
            Some((Sha256::new(), hex::decode(hash).unwrap_or_default()))
        }
        _ => return,
    };

    let body = Some(std::mem::take(request.body_mut()).into());
    request.extensions_mut().insert(WithheldPayload(Arc::new(Mutex::new(Some(Payload { body, sha256 })))));
}

/// Fails if the body was withheld from a call that is not an upload, and would see an empty body.
pub fn check_withheld(request: &mut S3AccessContext<'_>) -> S3Result<()> {
    let is_upload = UPLOAD_CALLS.contains(&request.s3_op().name());
    if !is_upload && request.extensions_mut().get::<WithheldPayload>().is_some() {
        return Err(s3_error!(MissingContentLength, "this call needs a Content-Length"));
    }
    Ok(())
}

impl Payload {
    /// Takes the withheld body if there is one, or else uses `body`, which `s3s` has passed to the handler.
    pub fn of(extensions: &Extensions, body: Option<StreamingBlob>) -> Payload {
        let withheld =
            extensions.get::<WithheldPayload>().and_then(|withheld| withheld.0.lock().unwrap().take());
        withheld.unwrap_or(Payload { body, sha256: None })
    }
}

impl BodySource for Payload {
    async fn bytes(&mut self) -> S3Result<Option<Bytes>> {
        let Some(body) = &mut self.body else { return Ok(None) };
        let bytes = body.next().await.transpose().map_err(|error| broken_body(&error))?;
        if let (Some(bytes), Some((hasher, _))) = (&bytes, &mut self.sha256) {
            hasher.update(bytes);
        }

        if bytes.is_none()
            && let Some((hasher, signed_hash)) = self.sha256.take()
            && signed_hash != hasher.finalize()
        {
            return Err(sha256_mismatch());
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use hyper::Request;
    use s3s::Body;

    use super::*;

    async fn read(hash: &str) -> S3Result<Option<Bytes>> {
        let request = Request::put("/cams/1").header(TRANSFER_ENCODING, "chunked");
        let body = Body::from("picture".to_owned());
        let mut request = request.header("x-amz-content-sha256", hash).body(body).unwrap();
        withhold(&mut request);
        let mut payload = Payload::of(request.extensions(), None);
        assert_eq!(payload.bytes().await?.unwrap(), "picture");
        payload.bytes().await
    }

    #[tokio::test]
    async fn body_without_length_is_checked_against_its_hash() {
        for right in [&hex::encode(Sha256::checksum(b"picture")), "UNSIGNED-PAYLOAD"] {
            assert_eq!(read(right).await.unwrap(), None);
        }
        for wrong in [&hex::encode(Sha256::checksum(b"")), "no hash"] {
            assert_eq!(read(wrong).await.unwrap_err().code().as_str(), "XAmzContentSHA256Mismatch");
        }
    }
}
