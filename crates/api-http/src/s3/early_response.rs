//! Answers that begin before it is known how the request ends.
//!
//! They begin with the declaration of XML. If an error follows, `s3s` declares it once more, and strict
//! parsers refuse such an answer.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::header::TRANSFER_ENCODING;
use s3s::{Body, HttpResponse, StdError, dto::StreamingBlob, stream::ByteStream};
use tokio_stream::Stream;

/// The answer with one declaration. Only answers of this kind have the header: objects have a length.
pub fn declared_once(response: HttpResponse) -> HttpResponse {
    if !response.headers().contains_key(TRANSFER_ENCODING) {
        return response;
    }
    response.map(|body| StreamingBlob::new(StripXmlDeclaration { body, is_declared: false }).into())
}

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
