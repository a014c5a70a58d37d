//! One caller's connection: its bytes, the caller's identity, and the slots that it holds in the node's
//! connection limits.
//!
//! The node closes the connection:
//! - when the first bytes of HTTP/2 do not arrive within a few seconds: a caller that sends nothing must not
//!   hold a slot. After that, the `PeerSocket` below it detects a dead caller;
//! - when its caller has shown no certificate, or a revoked one, and has had enough time to ask for admission
//!   or to read the error;
//! - when its login is revoked, with all its streams, and before another byte is read or written;
//! - when no stream has been open on it for long, unless the caller is a node: a forgotten connection must
//!   not take a slot from others. This is a clean close, not an error, so clients simply reconnect;
//! - when it is unencrypted and the node joins a closed cluster: callers that were accepted without proof
//!   have to authenticate;
//! - when it uses TLS and the node stops trusting one of its certificate authorities.
//!
//! Both reads and writes check the lifetime; otherwise a caller that reads nothing would never be checked
//! again.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use node::{
    access::security::caller::{Caller, ProvenIdentity},
    net::{
        ConnectionPermit,
        traffic::{Congestion, Traffic},
    },
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::{oneshot, watch},
    task::coop::unconstrained,
    time::{Instant, Sleep, sleep, sleep_until},
};
use tonic::transport::server::Connected;

use super::{StreamActivity, memory_budget::ConnectionShare, write_buffer::WriteBuffer};

/// How long the whole preface may take to arrive.
const PREFACE_TIMEOUT: Duration = Duration::from_secs(5);
/// Length of the preface that every HTTP/2 connection begins with (RFC 9113, section 3.4).
const PREFACE_BYTES: usize = 24;

/// Lifetime of a connection without a certificate: longer than any admission takes.
const UNAUTHENTICATED_LIFETIME: Duration = Duration::from_secs(30);
/// How long a connection may have no open stream: longer than the pauses of a client that is used now and
/// then.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// The time limits of a connection.
#[derive(Clone, Copy, Debug)]
struct Timeouts {
    preface: Duration,
    lifetime: Duration,
    idle: Duration,
}

const TIMEOUTS: Timeouts =
    Timeouts { preface: PREFACE_TIMEOUT, lifetime: UNAUTHENTICATED_LIFETIME, idle: IDLE_TIMEOUT };

/// One caller's connection. Dropping it releases its slots.
pub struct Connection {
    transport: Box<dyn Transport>,
    caller: Caller,
    activity: StreamActivity,
    traffic: Traffic,
    congestion: Congestion,
    /// Ends the connection of a caller with no certificate, or a revoked one; `None` for other callers.
    lifetime: Option<Pin<Box<Sleep>>>,
    /// When to check next whether the connection is idle, and how long it may be idle; `None` for a node.
    idle: Option<(Pin<Box<Sleep>>, Duration)>,
    /// Until the preface has arrived: how many of its bytes are missing, and when they are due.
    preface: Option<(usize, Pin<Box<Sleep>>)>,
    /// Ends the connection when it turns false: an unencrypted one when the node joins a closed cluster, a
    /// TLS one when an authority is no longer trusted. `None` on the local socket.
    is_allowed: Option<watch::Receiver<bool>>,
    /// Resolves when the login is revoked.
    revocation: Option<oneshot::Receiver<()>>,
    _permits: Vec<ConnectionPermit>,
}

/// The state of a connection that tonic attaches to each of its requests.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    pub caller: Caller,
    pub activity: StreamActivity,
    /// Counts the bytes from the caller.
    pub traffic: Traffic,
    pub congestion: Congestion,
    pub share: ConnectionShare,
}

/// The byte stream below a connection: TCP, TLS or a Unix socket.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Transport for T {}

impl Connection {
    pub fn new(transport: impl Transport, caller: Caller, permits: Vec<ConnectionPermit>) -> Connection {
        Connection::with_timeouts(TIMEOUTS, transport, caller, permits)
    }

    fn with_timeouts(
        timeouts: Timeouts,
        transport: impl Transport,
        caller: Caller,
        permits: Vec<ConnectionPermit>,
    ) -> Connection {
        let timer = |duration| Box::pin(sleep(duration));
        let lifetime =
            matches!(caller.proven, ProvenIdentity::Unauthenticated { .. } | ProvenIdentity::Revoked)
                .then(|| timer(timeouts.lifetime));
        let idle = (!matches!(caller.proven, ProvenIdentity::Node(_)))
            .then(|| (timer(timeouts.idle), timeouts.idle));
        let preface = Some((PREFACE_BYTES, timer(timeouts.preface)));

        let activity = StreamActivity::default();
        Connection {
            transport: Box::new(WriteBuffer::new(transport, activity.clone())),
            caller,
            activity,
            traffic: Traffic::default(),
            congestion: Congestion::default(),
            lifetime,
            idle,
            preface,
            is_allowed: None,
            revocation: None,
            _permits: permits,
        }
    }

    /// Lets streamed responses see the congestion of the socket below this connection.
    pub fn with_congestion(self, congestion: Congestion) -> Connection {
        Connection { congestion, ..self }
    }

    /// Makes all reads and writes fail once `is_allowed` has turned false.
    pub fn while_allowed(self, is_allowed: watch::Receiver<bool>) -> Connection {
        Connection { is_allowed: Some(is_allowed), ..self }
    }

    /// Ends the connection when `revocation` resolves. With `None`, there is no login to watch.
    pub fn until_revoked(self, revocation: Option<oneshot::Receiver<()>>) -> Connection {
        Connection { revocation, ..self }
    }

    /// Returns why the connection has to end, or `None` if it may continue. In that case, a revocation or the
    /// end of its lifetime wakes the task.
    fn poll_close_reason(&mut self, cx: &mut Context<'_>) -> Option<io::ErrorKind> {
        if self.is_allowed.as_ref().is_some_and(|is_allowed| !*is_allowed.borrow()) {
            return Some(io::ErrorKind::ConnectionAborted);
        }

        if let Some(revocation) = &mut self.revocation
            // Bypass tokio's cooperative budget, which could hide the revocation from one more write.
            && (revocation.is_terminated() || Pin::new(&mut unconstrained(revocation)).poll(cx).is_ready())
        {
            return Some(io::ErrorKind::ConnectionAborted);
        }

        self.lifetime
            .as_mut()
            .is_some_and(|lifetime| lifetime.as_mut().poll(cx).is_ready())
            .then_some(io::ErrorKind::TimedOut)
    }

    /// Returns whether the connection has been idle for too long. If not, schedules the next check.
    fn poll_idle(&mut self, cx: &mut Context<'_>) -> bool {
        let Some((timer, timeout)) = &mut self.idle else { return false };

        while timer.as_mut().poll(cx).is_ready() {
            let now = Instant::now();
            let idle_at = self.activity.idle_at(now, *timeout);
            if idle_at <= now {
                // Leaves the timer expired, so that the next call returns true as well.
                timer.set(sleep_until(now));
                return true;
            }
            timer.as_mut().reset(idle_at);
        }
        false
    }
}

impl Connected for Connection {
    type ConnectInfo = ConnectionInfo;

    /// Returns the connection's info, with a new share of the memory budget. tonic calls this only once per
    /// connection, so all its requests use the same share.
    fn connect_info(&self) -> ConnectionInfo {
        ConnectionInfo {
            caller: self.caller.clone(),
            activity: self.activity.clone(),
            traffic: self.traffic.clone(),
            congestion: self.congestion.clone(),
            share: ConnectionShare::default(),
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(reason) = self.poll_close_reason(cx) {
            return Poll::Ready(Err(reason.into()));
        }

        let filled_before = buf.filled().len();
        let read = Pin::new(&mut self.transport).poll_read(cx, buf);
        let read_bytes = buf.filled().len() - filled_before;
        self.traffic.add(read_bytes as u64);

        if let Some((missing, timer)) = &mut self.preface {
            *missing = missing.saturating_sub(read_bytes);
            if *missing == 0 {
                self.preface = None;
            } else if read.is_pending() && timer.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
        }

        if read.is_pending() && self.poll_idle(cx) {
            // A read of no bytes is the end of the stream, so the server closes without an error.
            return Poll::Ready(Ok(()));
        }
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if let Some(reason) = self.poll_close_reason(cx) {
            return Poll::Ready(Err(reason.into()));
        }
        Pin::new(&mut self.transport).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(reason) = self.poll_close_reason(cx) {
            return Poll::Ready(Err(reason.into()));
        }
        Pin::new(&mut self.transport).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(reason) = self.poll_close_reason(cx) {
            return Poll::Ready(Err(reason.into()));
        }
        Pin::new(&mut self.transport).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let Some(reason) = self.poll_close_reason(cx) {
            return Poll::Ready(Err(reason.into()));
        }
        Pin::new(&mut self.transport).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.transport.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use raft::NodeId;
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::UnixStream,
        time::timeout,
    };
    use trust::{Grant, Role};

    use super::*;

    const SHORT: Timeouts = Timeouts {
        preface: Duration::from_millis(100),
        lifetime: Duration::from_millis(200),
        idle: Duration::from_millis(300),
    };

    /// Returns the caller's end of a socket, and the node's, at which `bytes` have arrived. Reading them does
    /// not yield to the runtime, so no timer can fire first.
    async fn socket_with(bytes: &[u8]) -> (UnixStream, UnixStream) {
        let (mut caller_end, node_end) = UnixStream::pair().unwrap();
        caller_end.write_all(bytes).await.unwrap();
        node_end.readable().await.unwrap();
        (caller_end, node_end)
    }

    /// Connects a caller and sends its preface. Returns the caller's end, and the node's.
    async fn connect(proven: ProvenIdentity) -> (UnixStream, Connection) {
        let (caller_end, node_end) = socket_with(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await;
        let mut connection = Connection::with_timeouts(
            Timeouts { preface: Duration::from_secs(60), ..SHORT },
            node_end,
            Caller { remote: None::<SocketAddr>, proven },
            Vec::new(),
        );

        connection.read_exact(&mut [0; PREFACE_BYTES]).await.unwrap();
        (caller_end, connection)
    }

    fn client() -> ProvenIdentity {
        ProvenIdentity::Client { id: 1, grant: Grant { role: Role::Read, prefix: Vec::new() } }
    }

    /// Reads until the connection ends, while the caller sends a byte now and then. Returns how it ended.
    async fn read_until_closed(
        caller_end: &mut UnixStream,
        connection: &mut Connection,
    ) -> Result<usize, io::ErrorKind> {
        loop {
            let read = timeout(Duration::from_millis(10), connection.read(&mut [0; 8])).await;
            match read {
                Ok(Ok(1..)) => {}
                Ok(outcome) => return outcome.map_err(|error| error.kind()),
                Err(_) => caller_end.write_all(b"x").await.unwrap(),
            }
        }
    }

    #[tokio::test]
    async fn an_incomplete_preface_times_out() {
        let (_caller_end, node_end) = socket_with(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r").await;
        let started_at = Instant::now();
        let mut connection =
            Connection::with_timeouts(SHORT, node_end, Caller { remote: None, proven: client() }, Vec::new());

        connection.read_exact(&mut [0; PREFACE_BYTES - 1]).await.unwrap();
        let outcome = connection.read(&mut [0; 8]).await.unwrap_err();
        assert_eq!(outcome.kind(), io::ErrorKind::TimedOut);
        assert!(started_at.elapsed() >= SHORT.preface);
    }

    #[tokio::test]
    async fn unauthenticated_connection_has_a_fixed_lifetime() {
        let started_at = Instant::now();
        let (mut caller_end, mut connection) =
            connect(ProvenIdentity::Unauthenticated { exporter: [0; 32] }).await;
        let _busy = connection.activity.begin(1).unwrap();

        let outcome = read_until_closed(&mut caller_end, &mut connection).await;
        assert_eq!(outcome, Err(io::ErrorKind::TimedOut));
        assert!(started_at.elapsed() >= SHORT.lifetime);
        assert_eq!(
            connection.write(b"x").await.unwrap_err().kind(),
            io::ErrorKind::TimedOut,
            "nothing more is sent either"
        );
    }

    #[tokio::test]
    async fn a_client_is_disconnected_as_idle_only_without_a_stream() {
        let (mut caller_end, mut connection) = connect(client()).await;
        let stream = connection.activity.begin(1).unwrap();
        let still = timeout(SHORT.idle * 3, read_until_closed(&mut caller_end, &mut connection)).await;
        assert!(still.is_err(), "a stream is open");

        let idle_since = Instant::now();
        drop(stream);
        // Every connection carries pings, so bytes alone do not keep it open.
        let outcome = read_until_closed(&mut caller_end, &mut connection).await;
        let after = idle_since.elapsed();
        assert_eq!(outcome, Ok(0), "an end, no error");
        assert!(after >= SHORT.idle - Duration::from_millis(50), "{after:?}");
        assert_eq!(connection.read(&mut [0; 8]).await.unwrap_or(0), 0, "and it stays one");
    }

    #[tokio::test]
    async fn revocation_ends_a_silent_connection() {
        let (mut caller_end, connection) = connect(client()).await;
        let (sender, revocation) = oneshot::channel::<()>();
        let mut connection = connection.until_revoked(Some(revocation));
        let _watch = connection.activity.begin(1).unwrap();
        connection.write_all(b"x").await.unwrap();

        let mut byte = [0];
        let (read, ()) = tokio::join!(biased; connection.read(&mut byte), async { drop(sender) });
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert_eq!(connection.write(b"x").await.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert!(connection.flush().await.is_err() && connection.shutdown().await.is_err());

        drop(connection);
        assert_eq!(caller_end.read(&mut byte).await.unwrap(), 0, "what was buffered is not sent either");
    }

    #[tokio::test]
    async fn idle_nodes_stay_connected() {
        let (mut caller_end, mut connection) = connect(ProvenIdentity::Node(NodeId(2))).await;
        assert!(timeout(SHORT.idle * 3, read_until_closed(&mut caller_end, &mut connection)).await.is_err());
    }
}
