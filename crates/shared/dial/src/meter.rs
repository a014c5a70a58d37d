//! Counts the bytes that have really crossed a TCP connection.
//!
//! A completed write proves nothing about the link, because the kernel buffers many seconds' worth of bytes.
//! Only the other end's acknowledgements do. The caller decides what the counts mean, and when to give up.

use std::{
    io,
    os::fd::AsRawFd as _,
    pin::Pin,
    sync::{Arc, Mutex, Weak},
    task::{Context, Poll, ready},
    time::Duration,
};

use rustix::net::{Shutdown, shutdown, sockopt::set_socket_linger};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

/// The fewest bytes between two checks that count as progress: more than pings, and less than one full TCP
/// segment.
pub const PROGRESS_MIN_BYTES: u64 = 512;

/// The bytes of one connection since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ByteCounts {
    pub read: u64,
    /// The bytes that were handed to the kernel.
    pub written: u64,
    /// The written bytes that the other end's kernel has acknowledged. It does so for a frozen process too.
    pub acknowledged: u64,
}

/// Observes a socket that someone else reads and writes, without keeping it open. Clones observe the same one.
#[derive(Clone, Debug, Default)]
pub struct Meter(Arc<Mutex<Weak<Mutex<CountedStream>>>>);

/// A TCP stream that a [`Meter`] observes.
#[derive(Debug)]
pub struct MeteredSocket(Arc<Mutex<CountedStream>>);

#[derive(Debug)]
struct CountedStream {
    stream: TcpStream,
    read_bytes: u64,
    written_bytes: u64,
}

impl Meter {
    /// Observes `stream` from now on, instead of any earlier one.
    pub fn attach(&self, stream: TcpStream) -> MeteredSocket {
        let counted = Arc::new(Mutex::new(CountedStream { stream, read_bytes: 0, written_bytes: 0 }));
        *self.0.lock().unwrap() = Arc::downgrade(&counted);
        MeteredSocket(counted)
    }

    /// Returns the current counts; `None` if there is no socket, or if it was dropped.
    pub fn counts(&self) -> Option<ByteCounts> {
        let counted = self.0.lock().unwrap().upgrade()?;
        let counted = counted.lock().unwrap();
        let acknowledged =
            counted.written_bytes.saturating_sub(queued_bytes(&counted.stream, Queue::Unacknowledged));
        Some(ByteCounts { read: counted.read_bytes, written: counted.written_bytes, acknowledged })
    }

    /// Whether bytes have left, and are not acknowledged yet. After a long silence, this tells a link that is down
    /// from a frozen process, whose kernel acknowledges all that it has room for.
    pub fn awaits_acknowledgement(&self) -> bool {
        let Some(counted) = self.0.lock().unwrap().upgrade() else { return false };
        let stream = &counted.lock().unwrap().stream;
        queued_bytes(stream, Queue::Unacknowledged) > queued_bytes(stream, Queue::Unsent)
    }

    /// Ends the socket's reads and writes, and discards its unsent bytes when it is dropped. Otherwise the
    /// kernel would go on sending what the next connection sends again.
    pub fn abort(&self) {
        let Some(counted) = self.0.lock().unwrap().upgrade() else { return };
        let counted = counted.lock().unwrap();
        // These fail only if the connection has ended already.
        let _ = set_socket_linger(&counted.stream, Some(Duration::ZERO));
        let _ = shutdown(&counted.stream, Shutdown::Both);
    }
}

/// The kernel's send queue, or the part of it that has never left.
enum Queue {
    Unacknowledged,
    Unsent,
}

/// The length of a queue, or 0 if it is unknown.
#[allow(unsafe_code)]
fn queued_bytes(stream: &TcpStream, queue: Queue) -> u64 {
    let request = match queue {
        Queue::Unacknowledged => libc::TIOCOUTQ,
        Queue::Unsent => libc::SIOCOUTQNSD as libc::Ioctl,
    };
    let mut bytes: libc::c_int = 0;
    // SAFETY: the descriptor is open, and both requests write one int.
    unsafe { libc::ioctl(stream.as_raw_fd(), request, &raw mut bytes) };
    u64::try_from(bytes).unwrap_or(0)
}

impl AsyncRead for MeteredSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut counted = self.0.lock().unwrap();
        let filled_before = buf.filled().len();
        ready!(Pin::new(&mut counted.stream).poll_read(cx, buf))?;
        counted.read_bytes += (buf.filled().len() - filled_before) as u64;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for MeteredSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let mut counted = self.0.lock().unwrap();
        let bytes = ready!(Pin::new(&mut counted.stream).poll_write(cx, buf))?;
        counted.written_bytes += bytes as u64;
        Poll::Ready(Ok(bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut counted = self.0.lock().unwrap();
        let bytes = ready!(Pin::new(&mut counted.stream).poll_write_vectored(cx, bufs))?;
        counted.written_bytes += bytes as u64;
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().unwrap().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().unwrap().stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
        time::timeout,
    };

    use super::*;

    #[tokio::test]
    async fn bytes_that_wait_in_the_kernel_are_not_acknowledged() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let meter = Meter::default();
        let mut socket = meter.attach(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
        let (mut other_end, _) = listener.accept().await.unwrap();

        other_end.write_all(b"abc").await.unwrap();
        socket.read_exact(&mut [0; 3]).await.unwrap();
        // The other end reads nothing, so all buffers fill.
        while timeout(Duration::from_millis(50), socket.write(&[0; 65_536])).await.is_ok() {}
        let counts = meter.counts().unwrap();
        assert_eq!(counts.read, 3);
        assert!((1..counts.written).contains(&counts.acknowledged), "{counts:?}");

        meter.abort();
        assert!(socket.write(b"x").await.is_err());
        drop(socket);
        assert_eq!(meter.counts(), None);
    }
}
