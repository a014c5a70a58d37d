//! Bodies that clients send in chunks of their own, made small on their way to `s3s` (`crate::parse::chunks`).

use std::{
    collections::VecDeque,
    pin::Pin,
    task::{Context, Poll, ready},
};

use crate::parse::chunks::Chunks;
use bytes::Bytes;
use s3s::{Body, HttpRequest, StdError, dto::StreamingBlob, stream::ByteStream};
use tokio_stream::Stream;

/// The request, with a body that needs little memory.
pub fn in_small_chunks(request: HttpRequest) -> HttpRequest {
    let payload = request.headers().get("x-amz-content-sha256").and_then(|value| value.to_str().ok());
    let is_signed = match payload {
        Some("STREAMING-UNSIGNED-PAYLOAD-TRAILER") => false,
        Some(payload) if payload.starts_with("STREAMING-") => true,
        _ => return request,
    };
    let cut = |body| Cut { body, chunks: Chunks::new(is_signed), ready: VecDeque::new() };
    request.map(|body| StreamingBlob::new(cut(body)).into())
}

struct Cut {
    body: Body,
    chunks: Chunks,
    ready: VecDeque<Bytes>,
}

impl Stream for Cut {
    type Item = Result<Bytes, StdError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let cut = &mut *self;
        loop {
            if let Some(bytes) = cut.ready.pop_front() {
                return Poll::Ready(Some(Ok(bytes)));
            }
            match ready!(Pin::new(&mut cut.body).poll_next(cx)) {
                Some(Ok(bytes)) => cut.chunks.take(bytes, &mut cut.ready)?,
                other => return Poll::Ready(other),
            }
        }
    }
}

impl ByteStream for Cut {}
