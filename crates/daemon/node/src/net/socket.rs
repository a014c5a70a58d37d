//! A connection that ends when its peer, a node or a client, is gone, but not when the link is slow.
//!
//! A peer whose cable is pulled sends no reset, so HTTP/2 pings it. But a ping and its answer wait behind all
//! data that was sent before, so no timeout for the answer suits every link. Instead, the peer counts as
//! alive while
//! - any bytes arrive from it, or
//! - it acknowledges bytes while others, perhaps the ping, still wait for the link. Acknowledgements alone
//!   prove nothing, because the kernel sends them for a frozen process too.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use dial::{Meter, MeteredSocket, Socket};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpStream, UnixStream},
    time::{Instant, Sleep, sleep},
};

use super::traffic::{Congestion, Traffic};

/// How long an HTTP/2 ping may wait behind data. [`PeerSocket`] notices a dead peer long before.
pub const PING_TIMEOUT: Duration = Duration::from_secs(600);
/// How often the socket is sampled within the longest silence.
const CHECKS_PER_SILENCE: u32 = 10;
/// A send queue of this length shows that data waits for the link. Small responses stay below it.
const CONGESTED_MIN_BYTES: u64 = 16 << 10;

/// A socket whose waiting reads and writes fail with `TimedOut` once the peer is gone.
pub struct PeerSocket<S = MeteredSocket> {
    socket: S,
    meter: Meter,
    /// Counts the bytes that were read, and those that the peer has acknowledged.
    traffic: Traffic,
    congestion: Congestion,
    liveness: Liveness,
    next_check: Pin<Box<Sleep>>,
}

/// Decides from periodic samples whether the peer is alive.
struct Liveness {
    /// The connection ends after this long without a sign of life.
    silence_max: Duration,
    /// The additional time for a peer whose link is down.
    drop_out_grace: Duration,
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
    fn new(now: Instant, silence_max: Duration) -> Liveness {
        Liveness {
            silence_max,
            drop_out_grace: Duration::ZERO,
            alive_at: now,
            last: Sample { at: now, written_bytes: 0, acknowledged_bytes: 0 },
        }
    }

    /// Records a sample. Returns when to check again, or `None` if the peer is gone.
    fn check(&mut self, sample: Sample, is_link_down: bool) -> Option<Instant> {
        let last = std::mem::replace(&mut self.last, sample);
        let has_advanced = sample.acknowledged_bytes > last.acknowledged_bytes;
        let has_backlog = sample.acknowledged_bytes < last.written_bytes;
        if has_advanced && has_backlog {
            self.alive_at = self.alive_at.max(last.at);
        }

        // While this process did not run, it sent no ping that the peer could have answered.
        let period = self.silence_max / CHECKS_PER_SILENCE;
        let paused = (sample.at - last.at).saturating_sub(period);
        self.alive_at = sample.at.min(self.alive_at + paused);

        let grace = if is_link_down { self.drop_out_grace } else { Duration::ZERO };
        let deadline = self.alive_at + self.silence_max + grace;
        (sample.at < deadline).then(|| deadline.min(sample.at + period))
    }
}

impl PeerSocket {
    /// Watches a TCP connection, and attaches `meter` to it.
    pub fn tcp(socket: TcpStream, silence_max: Duration, meter: Meter, traffic: Traffic) -> Self {
        PeerSocket::new(meter.attach(socket), silence_max, meter, traffic)
    }

    /// Waits longer by `grace` if the link is down, as opposed to the peer being frozen.
    pub fn with_drop_out_grace(mut self, grace: Duration) -> Self {
        self.liveness.drop_out_grace = grace;
        self
    }
}

impl PeerSocket<UnixStream> {
    /// Watches a Unix socket. It has no link that could be slow, so only arriving bytes count.
    pub fn local(socket: UnixStream, silence_max: Duration) -> Self {
        PeerSocket::new(socket, silence_max, Meter::default(), Traffic::default())
    }
}

impl<S> PeerSocket<S> {
    fn new(socket: S, silence_max: Duration, meter: Meter, traffic: Traffic) -> Self {
        let liveness = Liveness::new(Instant::now(), silence_max);
        let next_check = Box::pin(sleep(silence_max / CHECKS_PER_SILENCE));
        PeerSocket { socket, meter, traffic, congestion: Congestion::default(), liveness, next_check }
    }

    pub fn congestion(&self) -> Congestion {
        self.congestion.clone()
    }

    /// Runs the liveness checks that are due. Pending while the peer is alive, and an error once it is gone.
    fn poll_timed_out(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        while self.next_check.as_mut().poll(cx).is_ready() {
            let counts = self.meter.counts().unwrap_or_default();
            let delivered_bytes = counts.acknowledged.saturating_sub(self.liveness.last.acknowledged_bytes);
            self.traffic.add(delivered_bytes);
            if counts.written - counts.acknowledged >= CONGESTED_MIN_BYTES {
                self.congestion.0.add(delivered_bytes);
            }

            let sample = Sample {
                at: Instant::now(),
                written_bytes: counts.written,
                acknowledged_bytes: counts.acknowledged,
            };
            let Some(next) = self.liveness.check(sample, self.meter.awaits_acknowledgement()) else {
                self.meter.abort();
                return Poll::Ready(io::Error::new(io::ErrorKind::TimedOut, "the peer went silent"));
            };
            self.next_check.as_mut().reset(next);
        }
        Poll::Pending
    }

    /// Passes on the result of a write. A blocked write fails if the peer is gone.
    fn after_write(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        // HTTP/2 may not read while it cannot write.
        if written.is_pending() { self.poll_timed_out(cx).map(Err) } else { written }
    }
}

impl<S: Socket> AsyncRead for PeerSocket<S> {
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

impl<S: Socket> AsyncWrite for PeerSocket<S> {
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
    use tokio::io::AsyncReadExt as _;

    use super::*;

    const SILENCE_MAX: Duration = Duration::from_secs(5);

    /// Returns how long it takes to give up on a peer that sends nothing, if one byte is written in each
    /// millisecond. `None` if the peer still counts as alive after ten timeouts.
    fn timed_out_after(acknowledged_at_ms: impl Fn(u64) -> u64) -> Option<Duration> {
        let start = Instant::now();
        let mut liveness = Liveness::new(start, SILENCE_MAX);
        let mut at = start;
        while at - start < 10 * SILENCE_MAX {
            let ms = (at - start).as_millis() as u64;
            match liveness
                .check(Sample { at, written_bytes: ms, acknowledged_bytes: acknowledged_at_ms(ms) }, false)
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
    fn only_a_link_that_is_down_gets_the_grace() {
        for (is_link_down, expected) in [(false, SILENCE_MAX), (true, 2 * SILENCE_MAX)] {
            let start = Instant::now();
            let mut liveness = Liveness { drop_out_grace: SILENCE_MAX, ..Liveness::new(start, SILENCE_MAX) };
            let mut at = start;
            while let Some(next) = liveness.check(Sample { at, ..liveness.last }, is_link_down) {
                at = next;
            }
            assert_eq!(at - start, expected);
        }
    }

    #[test]
    fn a_pause_of_this_process_is_not_the_peers_silence() {
        let mut liveness = Liveness::new(Instant::now(), SILENCE_MAX);
        let late = Sample { at: liveness.last.at + 2 * SILENCE_MAX, ..liveness.last };
        assert!(liveness.check(late, false).is_some());
    }

    #[tokio::test]
    async fn a_frozen_local_client_is_noticed() {
        let (socket, _client) = UnixStream::pair().unwrap();
        let mut socket = PeerSocket::local(socket, Duration::from_millis(50));
        assert_eq!(socket.read_u8().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
