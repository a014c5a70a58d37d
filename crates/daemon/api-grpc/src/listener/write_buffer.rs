//! Gathers the responses of one connection into few system calls, without a timer.
//!
//! h2 flushes after every response, and tokio runs a connection as soon as one response is ready, so each
//! response would cost a system call. Here, a flush that follows new bytes only yields to the tasks that are
//! ready, which may add their responses. h2 flushes whenever its task runs, and the first flush without new
//! bytes sends them all. A full buffer and a shutdown send them too.
//!
//! A connection with one stream at a time has nothing to gather, and never yields.

use std::{
    io, mem,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};

use super::StreamActivity;

/// The size of the buffer: one TLS record. Larger writes bypass it.
const BUFFER_BYTES: usize = 16 << 10;

/// A transport that buffers writes, and defers a flush while more responses may follow.
pub struct WriteBuffer<T> {
    inner: BufWriter<T>,
    activity: StreamActivity,
    /// Whether anything was written since the last flush.
    has_new_bytes: bool,
}

impl<T: AsyncWrite> WriteBuffer<T> {
    pub fn new(inner: T, activity: StreamActivity) -> WriteBuffer<T> {
        WriteBuffer { inner: BufWriter::with_capacity(BUFFER_BYTES, inner), activity, has_new_bytes: false }
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for WriteBuffer<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for WriteBuffer<T> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.has_new_bytes = true;
        Pin::new(&mut self.inner).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if mem::take(&mut self.has_new_bytes)
            && !self.inner.buffer().is_empty()
            && self.activity.is_multiplexed()
        {
            // Send nothing yet. The task runs again after the others that are ready, and h2 then flushes
            // again.
            cx.waker().wake_by_ref();
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test]
    async fn a_lone_response_leaves_at_once() {
        let mut buffer = WriteBuffer::new(Vec::new(), StreamActivity::default());
        let _stream = buffer.activity.begin(2);
        buffer.write_all(b"done").await.unwrap();
        buffer.flush().await.unwrap();
        assert_eq!(buffer.inner.get_ref(), b"done");
    }

    #[tokio::test]
    async fn bytes_leave_in_order_when_no_more_follow_or_the_buffer_is_full() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut buffer = WriteBuffer::new(Vec::new(), StreamActivity::default());
        let _streams = [buffer.activity.begin(2), buffer.activity.begin(2)];

        let mut written = Vec::new();
        let mut most_held = 0;
        for response in 0..=u8::MAX {
            let size_max = if response % 50 == 0 { 3 * BUFFER_BYTES } else { 2_000 };
            let bytes = vec![response; random.usize(1..size_max)];
            buffer.write_all(&bytes).await.unwrap();
            buffer.flush().await.unwrap();
            written.extend(bytes);
            most_held = most_held.max(written.len() - buffer.inner.get_ref().len());
        }
        assert!((BUFFER_BYTES / 2..=BUFFER_BYTES).contains(&most_held), "{most_held}");

        buffer.flush().await.unwrap();
        assert_eq!(buffer.inner.get_ref(), &written);
    }
}
