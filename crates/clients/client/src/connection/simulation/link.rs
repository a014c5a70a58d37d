//! The client's link to the boards, and TCP over it.
//!
//! All connections share the link's rate in each direction. Bytes that cannot be delivered are sent again after
//! pauses that double, so a connection resumes late after a drop-out, as a real one does.

use std::io;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use dial::ByteCounts;
use hyper_util::rt::TokioIo;
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, ReadBuf, duplex,
};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use super::cluster::{BOARDS, Cluster, Condition, address_of};
use super::{seconds, service};
use crate::connection::network::{ConnectRequest, Connecting, Network, SocketMeter};

pub const FAST_BYTES_PER_S: usize = 200_000;
const LATENCY: Duration = Duration::from_millis(5);
/// The buffers of a socket, and those of a proxy such as `ssh -L`.
const SOCKET_BUFFER_BYTES: usize = 128 << 10;
const PROXY_BUFFER_BYTES: usize = 2 << 20;

pub struct Link {
    cluster: Arc<Cluster>,
    state: Mutex<LinkState>,
}

pub struct LinkState {
    pub bytes_per_s: usize,
    pub is_down: bool,
    /// Whether a proxy on the client's machine acknowledges all bytes at once.
    pub has_proxy: bool,
    /// How often the client has changed its network, which silences its open connections.
    pub moves: u32,
    /// When each direction has sent what it was given.
    busy_until: [Instant; 2],
    random: fastrand::Rng,
}

#[derive(Clone, Copy)]
enum Direction {
    ToBoard,
    ToClient,
}

/// One TCP connection.
struct Connection {
    link: Arc<Link>,
    board: usize,
    /// The link's `moves` when the connection was opened.
    moves: u32,
    counts: Mutex<ByteCounts>,
    aborted: Notify,
}

/// The client's end of a connection.
struct Socket {
    stream: DuplexStream,
    connection: Arc<Connection>,
}

#[derive(Clone, Default)]
struct Meter(Arc<Mutex<Weak<Connection>>>);

impl Link {
    pub fn new(cluster: Arc<Cluster>, seed: u64) -> Link {
        let state = LinkState {
            bytes_per_s: FAST_BYTES_PER_S,
            is_down: false,
            has_proxy: false,
            moves: 0,
            busy_until: [Instant::now(); 2],
            random: fastrand::Rng::with_seed(seed),
        };
        Link { cluster, state: Mutex::new(state) }
    }

    pub fn state(&self) -> MutexGuard<'_, LinkState> {
        self.state.lock().unwrap()
    }

    pub async fn drop_out(&self, time: Duration) {
        self.state().is_down = true;
        sleep(time).await;
        self.state().is_down = false;
    }

    async fn open(self: Arc<Link>, board: usize) -> io::Result<Socket> {
        let moves = self.state().moves;
        let connection = Arc::new(Connection {
            link: self.clone(),
            board,
            moves,
            counts: Mutex::default(),
            aborted: Notify::new(),
        });
        connection.transmit(Direction::ToBoard, 0).await;
        connection.transmit(Direction::ToClient, 0).await;
        if self.cluster.condition(board) == Condition::Killed {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }

        let (stream, near) =
            duplex(if self.state().has_proxy { PROXY_BUFFER_BYTES } else { SOCKET_BUFFER_BYTES });
        tokio::spawn(connection.clone().run(near));
        Ok(Socket { stream, connection })
    }
}

impl Network for Arc<Link> {
    fn connect(&self, request: ConnectRequest) -> Connecting {
        let ConnectRequest { endpoint, is_identified, on_connect, .. } = request;
        let address = endpoint.uri().authority().unwrap().as_str();
        let board = (0..BOARDS).find(|board| address_of(*board) == address);
        let link = self.clone();
        let meter = Meter::default();
        let socket_meter = meter.clone();

        let connector = tower::service_fn(move |_| {
            let has_ended = is_identified.load(Ordering::Relaxed);
            let (link, meter, on_connect) = (link.clone(), socket_meter.clone(), on_connect.clone());
            async move {
                if has_ended {
                    return Err(io::Error::new(io::ErrorKind::ConnectionAborted, dial::ENDED));
                }
                // Any other address is one of the client's own machine.
                let socket = link.open(board.ok_or(io::ErrorKind::ConnectionRefused)?).await?;
                on_connect();
                *meter.0.lock().unwrap() = Arc::downgrade(&socket.connection);
                Ok(TokioIo::new(socket))
            }
        });
        Box::pin(async move {
            let channel = endpoint.connect_with_connector(connector).await?;
            Ok((dial::checked(channel), Box::new(meter) as Box<dyn SocketMeter>))
        })
    }

    fn jitter(&self) -> u32 {
        self.state().random.u32(..)
    }
}

impl Connection {
    /// Carries bytes between the client's socket and the board, until one of them ends.
    async fn run(self: Arc<Connection>, near: DuplexStream) {
        let cluster = &self.link.cluster;
        let mut board = cluster.boards[self.board].subscribe();
        let deaths = board.borrow().deaths;
        let (mut from_client, mut to_client) = tokio::io::split(near);
        let (far, board_socket) = duplex(SOCKET_BUFFER_BYTES);
        let (from_board, to_board) = tokio::io::split(far);

        let serve = async {
            service::serve(cluster.clone(), self.board, board_socket).await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            () = self.aborted.notified() => return,
            _ = board.wait_for(|board| board.deaths != deaths) => {}
            () = serve => {}
            () = self.carry(Direction::ToBoard, &mut from_client, to_board) => {}
            () = self.carry(Direction::ToClient, from_board, &mut to_client) => {}
        }

        // A board without power closes nothing. After its next start, it resets the connection when bytes arrive.
        if cluster.condition(self.board) == Condition::Off {
            let _any_bytes = from_client.read(&mut [0]).await;
        }
        self.transmit(Direction::ToClient, 0).await;
    }

    async fn carry(
        &self,
        direction: Direction,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
    ) {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let segment_bytes = (self.link.state().bytes_per_s / 10).clamp(1_400, buffer.len());
            let Ok(length @ 1..) = from.read(&mut buffer[..segment_bytes]).await else { return };
            match direction {
                Direction::ToBoard => {
                    self.transmit(direction, length).await;
                    self.counts.lock().unwrap().acknowledged += length as u64;
                    self.wait_while_frozen().await;
                }
                Direction::ToClient => {
                    self.wait_while_frozen().await;
                    self.transmit(direction, length).await;
                }
            }
            if to.write_all(&buffer[..length]).await.is_err() {
                return;
            }
        }
    }

    async fn wait_while_frozen(&self) {
        let mut board = self.link.cluster.boards[self.board].subscribe();
        board.wait_for(|board| board.condition != Condition::Frozen).await.unwrap();
    }

    /// Returns when a segment has reached the other kernel.
    async fn transmit(&self, direction: Direction, bytes: usize) {
        let mut pause = Duration::from_millis(200);
        while self.is_interrupted() {
            sleep(pause).await;
            pause = (2 * pause).min(seconds(120));
        }

        let sent_at = {
            let mut link = self.link.state();
            let time = Duration::from_secs_f64(bytes as f64 / link.bytes_per_s as f64);
            let busy_until = &mut link.busy_until[direction as usize];
            *busy_until = Instant::now().max(*busy_until) + time;
            *busy_until
        };
        sleep_until(sent_at + LATENCY).await;
    }

    fn is_interrupted(&self) -> bool {
        let link = self.link.state();
        link.is_down || link.moves != self.moves || self.link.cluster.condition(self.board) == Condition::Off
    }
}

impl SocketMeter for Meter {
    fn counts(&self) -> Option<ByteCounts> {
        let connection = self.0.lock().unwrap().upgrade()?;
        let counts = *connection.counts.lock().unwrap();
        let has_proxy = connection.link.state().has_proxy;
        Some(if has_proxy { ByteCounts { acknowledged: counts.written, ..counts } } else { counts })
    }

    fn abort(&self) {
        if let Some(connection) = self.0.lock().unwrap().upgrade() {
            connection.aborted.notify_one();
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let filled_before = buf.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
        self.connection.counts.lock().unwrap().read += (buf.filled().len() - filled_before) as u64;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let bytes = ready!(Pin::new(&mut self.stream).poll_write(cx, buf))?;
        self.connection.counts.lock().unwrap().written += bytes as u64;
        Poll::Ready(Ok(bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
