//! A connection to a peer that ends when the peer is gone, but not when the link is slow.
//!
//! A peer whose cable is pulled sends no reset, so HTTP/2 pings it. But a ping and its answer wait behind all
//! data that was sent before, so no timeout for the answer suits every link. Instead, the peer counts as
//! alive while
//! - any bytes arrive from it, or
//! - it acknowledges bytes while others, perhaps the ping, still wait for the link. Acknowledgements alone
//!   prove nothing, because the kernel sends them for a frozen process too.

use std::{
    io,
    os::fd::AsRawFd as _,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::{Instant, Sleep, sleep},
};

use crate::net::traffic::Traffic;

/// The connection ends after this long without a sign of life.
const SILENCE_MAX: Duration = Duration::from_secs(5);
const CHECK_PERIOD: Duration = Duration::from_millis(500);

/// A TCP stream whose waiting reads and writes fail with `TimedOut` once the peer is gone.
pub struct PeerSocket {
    socket: TcpStream,
    /// Counts the bytes that were read, and those that the peer has acknowledged.
    traffic: Traffic,
    written_bytes: u64,
    liveness: Liveness,
    next_check: Pin<Box<Sleep>>,
}

/// Decides from periodic samples whether the peer is alive.
struct Liveness {
    /// The time of the last sign of life, moved forward by pauses of this process.
    alive_at: Instant,
    last: Sample,
}

/// How many bytes had been written to the socket at one time, and how many of them TCP had acknowledged.
#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    written_bytes: u64,
    acknowledged_bytes: u64,
}

impl Liveness {
    fn new(now: Instant) -> Liveness {
        Liveness { alive_at: now, last: Sample { at: now, written_bytes: 0, acknowledged_bytes: 0 } }
    }

    /// Records a sample. Returns when to check again, or `None` if the peer is gone.
    fn check(&mut self, sample: Sample) -> Option<Instant> {
        let last = std::mem::replace(&mut self.last, sample);
        let has_advanced = sample.acknowledged_bytes > last.acknowledged_bytes;
        let has_backlog = sample.acknowledged_bytes < last.written_bytes;
        if has_advanced && has_backlog {
            self.alive_at = self.alive_at.max(last.at);
        }

        // While this process did not run, it sent no ping that the peer could have answered.
        let paused = (sample.at - last.at).saturating_sub(CHECK_PERIOD);
        self.alive_at = sample.at.min(self.alive_at + paused);

        let deadline = self.alive_at + SILENCE_MAX;
        (sample.at < deadline).then(|| deadline.min(sample.at + CHECK_PERIOD))
    }
}

impl PeerSocket {
    pub fn new(socket: TcpStream, traffic: Traffic) -> PeerSocket {
        let liveness = Liveness::new(Instant::now());
        PeerSocket { socket, traffic, written_bytes: 0, liveness, next_check: Box::pin(sleep(CHECK_PERIOD)) }
    }

    /// Runs the liveness checks that are due. Pending while the peer is alive, and an error once it is gone.
    fn poll_timed_out(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        while self.next_check.as_mut().poll(cx).is_ready() {
            let written_bytes = self.written_bytes;
            let acknowledged_bytes = written_bytes.saturating_sub(unacknowledged_bytes(&self.socket));
            self.traffic.add(acknowledged_bytes.saturating_sub(self.liveness.last.acknowledged_bytes));

            let sample = Sample { at: Instant::now(), written_bytes, acknowledged_bytes };
            let Some(next) = self.liveness.check(sample) else {
                // Discard unsent data on close, or the kernel would go on sending what the next connection
                // sends again.
                let _ = rustix::net::sockopt::set_socket_linger(&self.socket, Some(Duration::ZERO));
                return Poll::Ready(io::Error::new(io::ErrorKind::TimedOut, "the peer went silent"));
            };
            self.next_check.as_mut().reset(next);
        }
        Poll::Pending
    }

    /// Counts the bytes of a write and passes on its result. A blocked write fails if the peer is gone.
    fn after_write(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        match written {
            // HTTP/2 may not read while it cannot write.
            Poll::Pending => return self.poll_timed_out(cx).map(Err),
            Poll::Ready(Ok(bytes)) => self.written_bytes += bytes as u64,
            Poll::Ready(Err(_)) => {}
        }
        written
    }
}

/// The length of the kernel's send queue, or 0 if it is unknown.
#[allow(unsafe_code)]
fn unacknowledged_bytes(socket: &TcpStream) -> u64 {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the descriptor is open, and this request writes one int.
    unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) };
    u64::try_from(bytes).unwrap_or(0)
}

impl AsyncRead for PeerSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        if Pin::new(&mut self.socket).poll_read(cx, buf)?.is_pending() {
            return self.poll_timed_out(cx).map(Err);
        }

        self.traffic.add((buf.filled().len() - before) as u64);
        self.liveness.alive_at = Instant::now();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for PeerSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write(cx, buf);
        self.after_write(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write_vectored(cx, bufs);
        self.after_write(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how long it takes to give up on a peer that sends nothing, if one byte is written in each
    /// millisecond. `None` if the peer still counts as alive after ten timeouts.
    fn timed_out_after(acknowledged_at_ms: impl Fn(u64) -> u64) -> Option<Duration> {
        let start = Instant::now();
        let mut liveness = Liveness::new(start);
        let mut at = start;
        while at - start < 10 * SILENCE_MAX {
            let ms = (at - start).as_millis() as u64;
            match liveness.check(Sample { at, written_bytes: ms, acknowledged_bytes: acknowledged_at_ms(ms) })
            {
                Some(next) => at = next,
                None => return Some(at - start),
            }
        }
        None
    }

    #[test]
    fn only_a_slow_link_excuses_silence() {
        assert_eq!(timed_out_after(|ms| ms / 10), None, "a slow link");
        assert_eq!(timed_out_after(|_| 0), Some(SILENCE_MAX), "a dead link");
        assert_eq!(timed_out_after(|ms| ms.saturating_sub(40)), Some(SILENCE_MAX), "a frozen process");
        let after_cut = timed_out_after(|ms| ms.min(20_100) / 10);
        assert_eq!(after_cut, Some(Duration::from_secs(20) + SILENCE_MAX), "a slow link that dies");
    }

    #[test]
    fn a_pause_of_this_process_is_not_the_peers_silence() {
        let mut liveness = Liveness::new(Instant::now());
        let late = Sample { at: liveness.last.at + 2 * SILENCE_MAX, ..liveness.last };
        assert!(liveness.check(late).is_some());
    }
}
