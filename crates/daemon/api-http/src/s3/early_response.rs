//! Repairs the XML of responses that begin before the result is known, as in a slow
//! `CompleteMultipartUpload`.
//!
//! Such a response begins with the XML declaration. If an error follows, `s3s` writes the declaration again,
//! which strict parsers refuse.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::header::TRANSFER_ENCODING;
use s3s::{Body, HttpResponse, StdError, dto::StreamingBlob, stream::ByteStream};
use tokio_stream::Stream;

/// Removes the repeated XML declaration from an early response. Other responses are returned unchanged.
pub fn declared_once(response: HttpResponse) -> HttpResponse {
    // Only early responses have this header. Objects are sent with a length.
    if !response.headers().contains_key(TRANSFER_ENCODING) {
        return response;
    }
    response.map(|body| StreamingBlob::new(StripXmlDeclaration { body, is_declared: false }).into())
}

/// A body that strips a leading XML declaration from every chunk but the first.
struct StripXmlDeclaration {
    body: Body,
    is_declared: bool,
}

impl Stream for StripXmlDeclaration {
    type Item = Result<Bytes, StdError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let part = ready!(Pin::new(&mut self.body).poll_next(cx)?);
        let is_declared = std::mem::replace(&mut self.is_declared, true);
        Poll::Ready(part.map(|part| Ok(if is_declared { strip_declaration(part) } else { part })))
    }
}

impl ByteStream for StripXmlDeclaration {}

fn strip_declaration(mut part: Bytes) -> Bytes {
    if !part.starts_with(b"<?xml") {
        return part;
    }
    let end = part.windows(2).position(|end| end == b"?>");
    part.split_off(end.map_or(0, |end| end + 2))
}

#[cfg(test)]
mod tests {
    use hyper::Response;
    use s3s::s3_error;
    use tokio_stream::StreamExt as _;

    use super::*;

    async fn text(parts: &[&str], encoding: Option<&str>) -> String {
        let parts: Vec<_> =
            parts.iter().map(|part| Ok::<_, std::io::Error>(Bytes::from(part.to_string()))).collect();
        let body = Body::from(StreamingBlob::wrap(tokio_stream::iter(parts)));
        let mut response = Response::new(body);
        if let Some(encoding) = encoding {
            response.headers_mut().insert(TRANSFER_ENCODING, encoding.parse().unwrap());
        }

        let parts: Vec<_> = declared_once(response).into_body().collect().await;
        String::from_utf8(parts.into_iter().flat_map(Result::unwrap).collect()).unwrap()
    }

    #[tokio::test]
    async fn an_error_after_the_beginning_is_not_declared_again() {
        let error = s3_error!(SlowDown, "try again").to_http_response().unwrap();
        let error = String::from_utf8(error.into_body().bytes().unwrap().to_vec()).unwrap();
        let (declaration, rest) = error.split_at(error.find("<Error>").unwrap());
        assert!(declaration.starts_with("<?xml"));

        let parts = [declaration, " ", " ", &error];
        assert_eq!(text(&parts, Some("chunked")).await, format!("{declaration}  {rest}"));
        assert_eq!(text(&parts, None).await, parts.concat(), "an object is sent as it is");
    }
}
