//! Wraps a request's body to add a timeout and peeking.
//!
//! Reading fails if the client is silent or slow for too long; see [`RateTimeout::for_request`].

use std::{
    collections::VecDeque,
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use node::net::RateTimeout;

/// A request body that fails with `TimedOut` if it arrives too slowly.
pub struct RequestBody<B = Incoming> {
    inner: B,
    /// Frames that `peek` has taken from `inner`. Reads return these first.
    peeked: VecDeque<io::Result<Frame<Bytes>>>,
    timeout: RateTimeout,
    is_read: Arc<AtomicBool>,
}

impl<B: Body<Data = Bytes, Error: Into<s3s::StdError>> + Unpin> RequestBody<B> {
    pub fn new(body: B) -> RequestBody<B> {
        let is_read = Arc::new(AtomicBool::new(body.is_end_stream()));
        RequestBody { inner: body, peeked: VecDeque::new(), timeout: RateTimeout::for_request(), is_read }
    }

    /// Returns a shared flag that is set once the body has been read to its end. The flag stays usable after
    /// the body has moved to a handler.
    pub fn is_read(&self) -> Arc<AtomicBool> {
        self.is_read.clone()
    }

    /// Returns the next `wanted` bytes without consuming them, or fewer if the body ends or fails first.
    pub async fn peek(&mut self, wanted: usize) -> Vec<u8> {
        let mut beginning = Vec::with_capacity(wanted);
        let mut peeked = VecDeque::new();
        while beginning.len() < wanted
            && let Some(frame) = self.frame().await
        {
            let bytes = frame.as_ref().ok().and_then(Frame::data_ref);
            beginning.extend(bytes.into_iter().flatten().take(wanted - beginning.len()));
            let is_broken = frame.is_err();
            peeked.push_back(frame);
            if is_broken {
                break;
            }
        }

        peeked.append(&mut self.peeked);
        self.peeked = peeked;
        beginning
    }

    /// Returns the next bytes, or `None` at the end of a complete body.
    pub async fn next(&mut self) -> Option<io::Result<Bytes>> {
        loop {
            match self.frame().await?.map(Frame::into_data) {
                Ok(Ok(bytes)) => return Some(Ok(bytes)),
                // Trailers are ignored.
                Ok(Err(_)) => {}
                Err(error) => return Some(Err(error)),
            }
        }
    }

    async fn frame(&mut self) -> Option<io::Result<Frame<Bytes>>> {
        std::future::poll_fn(|cx| Pin::new(&mut *self).poll_frame(cx)).await
    }
}

impl<B: Body<Data = Bytes, Error: Into<s3s::StdError>> + Unpin> Body for RequestBody<B> {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let this = self.get_mut();
        if let Some(peeked) = this.peeked.pop_front() {
            return Poll::Ready(Some(peeked));
        }

        if let Poll::Ready(frame) = Pin::new(&mut this.inner).poll_frame(cx) {
            let frame = frame.map(|frame| frame.map_err(io::Error::other));
            let bytes = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref());
            this.timeout.record_bytes(bytes.map_or(0, Bytes::len));
            if frame.is_none() || this.inner.is_end_stream() {
                this.is_read.store(true, Ordering::Relaxed);
            }
            return Poll::Ready(frame);
        }

        // Only time spent waiting for the client counts against the timeout.
        ready!(this.timeout.poll_expired(cx));
        Poll::Ready(Some(Err(io::Error::new(io::ErrorKind::TimedOut, "the body came too slowly"))))
    }

    fn is_end_stream(&self) -> bool {
        self.peeked.is_empty() && self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let frames = self.peeked.iter().flatten().filter_map(Frame::data_ref);
        let peeked: u64 = frames.map(|bytes| bytes.len() as u64).sum();
        let remaining = self.inner.size_hint();

        let mut hint = SizeHint::new();
        hint.set_lower(remaining.lower() + peeked);
        if let Some(upper) = remaining.upper() {
            hint.set_upper(upper + peeked);
        }
        hint
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn it_is_known_whether_a_body_was_read_to_its_end() {
        let is_read = |body: &RequestBody<s3s::Body>| body.is_read().load(Ordering::Relaxed);
        assert!(is_read(&RequestBody::new(s3s::Body::empty())));
        let mut body = RequestBody::new(s3s::Body::from(Bytes::from_static(b"picture")));
        assert!(!is_read(&body));
        assert_eq!(body.next().await.unwrap().unwrap(), "picture");
        assert!(is_read(&body));
    }

    #[tokio::test]
    async fn what_was_looked_at_is_still_read() {
        let mut body = RequestBody::new(s3s::Body::from(Bytes::from_static(b"picture")));
        assert_eq!(body.peek(3).await, b"pic");
        assert_eq!(body.peek(100).await, b"picture");
        assert_eq!((body.size_hint().exact(), body.is_end_stream()), (Some(7), false));
        assert_eq!(body.next().await.unwrap().unwrap(), "picture");
        assert!(body.next().await.is_none() && body.is_end_stream());
    }
}
