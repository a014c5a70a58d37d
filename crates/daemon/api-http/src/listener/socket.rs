//! A client's socket, with a timeout for writes and a lingering close.
//!
//! Disconnects clients that stop reading for [`UNREAD_TIMEOUT`], or that keep reading less than
//! [`RATE_MIN_BYTES`] a second ([`RateTimeout`]): the response may hold one of the few permits for
//! downloads, for which others wait. Reads are timed by `hyper` and `body`, which know whether any bytes are
//! expected.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use node::net::RateTimeout;
use rustix::net::sockopt::set_socket_send_buffer_size;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::{Instant, Sleep, sleep},
};

const UNREAD_TIMEOUT: Duration = Duration::from_secs(60);
/// The lowest sustained rate, in bytes per second, while there is something to send.
const RATE_MIN_BYTES: u64 = 16 << 10;
/// The size of the kernel's send buffer, which accepts more bytes only once a third of it is free. By
/// default, the buffer grows so large that a slow reader would seem to read nothing for minutes.
const SEND_BUFFER_BYTES: usize = 256 << 10;
/// How long a client may go on sending after the shutdown. Closing a socket with unread input resets the
/// connection, and the client could lose the response, such as a 401.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Draining ends early if the client is silent for this long.
const DRAIN_PAUSE: Duration = Duration::from_millis(300);

pub struct TimedSocket {
    socket: TcpStream,
    /// Times the client's silence after the shutdown.
    timer: Pin<Box<Sleep>>,
    timeout: RateTimeout,
    /// The deadline for draining the client's input; `None` before the shutdown.
    drain_until: Option<Instant>,
}

impl TimedSocket {
    pub fn new(socket: TcpStream) -> TimedSocket {
        TimedSocket::with_timeout(UNREAD_TIMEOUT, socket)
    }

    fn with_timeout(timeout: Duration, socket: TcpStream) -> TimedSocket {
        // Errors are ignored, because both options affect only timing.
        let _ = socket.set_nodelay(true);
        let _ = set_socket_send_buffer_size(&socket, SEND_BUFFER_BYTES);

        let timer = Box::pin(sleep(DRAIN_PAUSE));
        TimedSocket { socket, timer, timeout: RateTimeout::new(timeout, RATE_MIN_BYTES), drain_until: None }
    }

    /// Passes on the result of a write, but turns `Pending` into `TimedOut` if the client is too slow.
    fn enforce_timeout(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(written) = written {
            self.timeout.record_bytes(*written.as_ref().unwrap_or(&0));
            return Poll::Ready(written);
        }

        ready!(self.timeout.poll_expired(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for TimedSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buf)
    }
}

impl AsyncWrite for TimedSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write(cx, buf);
        self.enforce_timeout(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write_vectored(cx, bufs);
        self.enforce_timeout(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    /// Closes the sending side. Then discards the client's input until it ends or pauses, for at most
    /// `DRAIN_TIMEOUT`.
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let until = match this.drain_until {
            Some(until) => until,
            None => {
                ready!(Pin::new(&mut this.socket).poll_shutdown(cx))?;
                this.timer.as_mut().reset(Instant::now() + DRAIN_PAUSE);
                *this.drain_until.insert(Instant::now() + DRAIN_TIMEOUT)
            }
        };

        let mut ignored = [0; 4 << 10];
        while Instant::now() < until {
            let mut ignored = ReadBuf::new(&mut ignored);
            match Pin::new(&mut this.socket).poll_read(cx, &mut ignored) {
                Poll::Ready(Ok(())) if !ignored.filled().is_empty() => {
                    this.timer.as_mut().reset(Instant::now() + DRAIN_PAUSE);
                }
                Poll::Ready(_) => break,
                Poll::Pending => {
                    ready!(this.timer.as_mut().poll(cx));
                    break;
                }
            }
        }
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    async fn pair(timeout: Duration) -> (TimedSocket, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (TimedSocket::with_timeout(timeout, listener.accept().await.unwrap().0), client)
    }

    #[tokio::test]
    async fn a_client_that_stops_reading_times_out() {
        let timeout = Duration::from_millis(300);
        let (mut socket, client) = pair(timeout).await;
        let begun = Instant::now();
        let ended = socket.write_all(&vec![7; 64 << 20]).await.unwrap_err();
        assert_eq!(ended.kind(), io::ErrorKind::TimedOut);
        assert!(begun.elapsed() >= timeout);
        drop(client);
    }

    #[tokio::test]
    async fn a_client_that_reads_slowly_outlasts_the_timeout() {
        // A busy machine can stretch a pause beyond the timeout. Only then is a longer one tried.
        for timeout in [2, 8, 32].map(Duration::from_secs) {
            let (mut socket, mut client) = pair(timeout).await;
            let sending = tokio::spawn(async move { socket.write_all(&vec![7; 8 << 20]).await });

            let mut part = vec![0; 1 << 20];
            let mut longest_pause = Duration::ZERO;
            let mut has_read_all = true;
            for _ in 0..8 {
                let paused_at = Instant::now();
                sleep(timeout / 6).await;
                has_read_all &= client.read_exact(&mut part).await.is_ok();
                longest_pause = longest_pause.max(paused_at.elapsed());
            }

            if sending.await.unwrap().is_ok() && has_read_all {
                return;
            }
            assert!(longest_pause > timeout / 2, "disconnected after pauses of at most {longest_pause:?}");
        }
        panic!("no timeout was long enough");
    }

    #[tokio::test]
    async fn a_client_that_is_still_sending_reads_its_answer() {
        let (mut socket, mut client) = pair(Duration::from_secs(10)).await;
        let result = tokio::spawn(async move {
            socket.write_all(b"no").await.unwrap();
            socket.shutdown().await.unwrap();
        });

        client.write_all(&vec![7; 8 << 20]).await.unwrap();
        client.shutdown().await.unwrap();

        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert_eq!(response, "no");
        result.await.unwrap();
    }
}
