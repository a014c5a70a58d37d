//! Limits the chunks of `aws-chunked` bodies, because `s3s` holds each chunk in memory
//! (`crate::parse::chunks`).

use std::{
    collections::VecDeque,
    pin::Pin,
    task::{Context, Poll, ready},
};

use crate::parse::chunks::ChunkParser;
use bytes::Bytes;
use s3s::{Body, HttpRequest, StdError, dto::StreamingBlob, stream::ByteStream};
use tokio_stream::Stream;

/// Wraps an `aws-chunked` body so that unsigned chunks are split, and oversized signed ones fail. Other
/// requests are returned unchanged.
pub fn in_small_chunks(request: HttpRequest) -> HttpRequest {
    let payload = request.headers().get("x-amz-content-sha256").and_then(|value| value.to_str().ok());
    let is_signed = match payload {
        Some("STREAMING-UNSIGNED-PAYLOAD-TRAILER") => false,
        Some(payload) if payload.starts_with("STREAMING-") => true,
        _ => return request,
    };

    let rechunked =
        |body| RechunkedBody { body, chunks: ChunkParser::new(is_signed), ready: VecDeque::new() };
    request.map(|body| StreamingBlob::new(rechunked(body)).into())
}

struct RechunkedBody {
    body: Body,
    chunks: ChunkParser,
    /// The parser's output that has not been passed on yet.
    ready: VecDeque<Bytes>,
}

impl Stream for RechunkedBody {
    type Item = Result<Bytes, StdError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let rechunked = &mut *self;
        loop {
            if let Some(bytes) = rechunked.ready.pop_front() {
                return Poll::Ready(Some(Ok(bytes)));
            }
            match ready!(Pin::new(&mut rechunked.body).poll_next(cx)) {
                Some(Ok(bytes)) => rechunked.chunks.take(bytes, &mut rechunked.ready)?,
                other => return Poll::Ready(other),
            }
        }
    }
}

impl ByteStream for RechunkedBody {}
