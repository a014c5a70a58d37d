//! Makes the large pushes to one peer yield to the pictures, on a link that is slower than their senders.
//!
//! A push's *backlog* is the bytes that its connection was given, and that the peer has not acknowledged. They cannot
//! be taken back, and a picture that comes later competes with all of them. So a large push is given to its connection
//! in *pieces*, each when the backlog of all pushes is less than the link delivers in `BACKLOG_TIME`.
//!
//! Invariants:
//! - A picture never waits here. While one has a backlog, far less is permitted, so on a slow link the large
//!   pushes pause until it has arrived.
//! - Large pushes take turns, and each gets a piece at least every `PAUSE_MAX`. So no timeout takes it for stalled.
//! - The permitted backlog and the pieces grow with the link's speed, so a fast link carries whole chunks.

use std::{
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use dial::{ByteCounts, PROGRESS_MIN_BYTES};
use tokio::time::{Instant, sleep, timeout};

/// A push of this size or more is large.
pub const LARGE_MIN_BYTES: u64 = 1 << 20;

/// How long the link may need for the backlog. It is far above a round trip, so that the link stays busy.
const BACKLOG_TIME: Duration = Duration::from_millis(250);
/// The backlog that is permitted on a link that was idle, or is very slow.
const BACKLOG_MIN_BYTES: u64 = 128 << 10;
/// Beside a picture, only this fraction of the backlog is permitted, and no minimum applies.
const BESIDE_PICTURE_DIVISOR: u64 = 8;
/// One piece for each push makes this fraction of the permitted backlog. So if pictures fill the link, the large
/// pushes together get up to an eighth of it.
const PIECES_DIVISOR: u64 = 2;
const PIECE_MIN_BYTES: u64 = 4 * PROGRESS_MIN_BYTES;
/// The longest wait for a piece. The backlog of a connection that has delivered nothing for so long does not count.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The kernel does not announce acknowledgements, so they are polled. The period doubles during a wait.
const POLL_PERIOD_MIN: Duration = Duration::from_millis(1);
const POLL_PERIOD_MAX: Duration = Duration::from_millis(32);

/// The backlog of the pushes to one peer.
#[derive(Debug, Default)]
pub struct PushPacer {
    link: Mutex<Link>,
    /// Held by the large push that is next.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Link {
    connections: Vec<Weak<Mutex<Connection>>>,
    /// The delivered bytes, decaying with their age. At a steady speed, these are the bytes of one `BACKLOG_TIME`.
    recent_bytes: f64,
    measured_at: Option<Instant>,
}

struct Connection {
    /// Reads the socket's counts; `None` if there is no socket.
    counts: Box<dyn Fn() -> Option<ByteCounts> + Send>,
    size: KnownSize,
    acknowledged_bytes: u64,
    backlog_bytes: u64,
    /// When the backlog last shrank, or began.
    moved_at: Instant,
}

/// The backlog of the connections that still deliver.
#[derive(Default)]
struct Backlog {
    bytes: u64,
    has_picture: bool,
}

/// The size that a push is known to have at least. It grows while a stream arrives. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct KnownSize(Arc<AtomicU64>);

/// One push. Its backlog counts until this is dropped.
pub struct PacedPush {
    pacer: Arc<PushPacer>,
    connection: Arc<Mutex<Connection>>,
    size: KnownSize,
}

impl KnownSize {
    pub fn raise_to(&self, bytes: u64) {
        self.0.fetch_max(bytes, Ordering::Relaxed);
    }

    fn is_large(&self) -> bool {
        self.0.load(Ordering::Relaxed) >= LARGE_MIN_BYTES
    }
}

impl PushPacer {
    /// Adds a push, whose connection has these `counts`.
    pub fn begin(
        self: &Arc<PushPacer>,
        size: KnownSize,
        counts: impl Fn() -> Option<ByteCounts> + Send + 'static,
    ) -> PacedPush {
        let connection = Arc::new(Mutex::new(Connection {
            acknowledged_bytes: counts().unwrap_or_default().acknowledged,
            counts: Box::new(counts),
            size: size.clone(),
            backlog_bytes: 0,
            moved_at: Instant::now(),
        }));

        let mut link = self.link.lock().unwrap();
        link.connections.retain(|connection| connection.strong_count() > 0);
        link.connections.push(Arc::downgrade(&connection));
        PacedPush { pacer: self.clone(), connection, size }
    }

    async fn wait_for_room(&self) {
        let mut period = POLL_PERIOD_MIN;
        while !self.link.lock().unwrap().has_room(Instant::now()) {
            sleep(period).await;
            period = POLL_PERIOD_MAX.min(2 * period);
        }
    }
}

impl PacedPush {
    /// Waits until the connection may be given more, and takes that piece from the front of `chunk`.
    pub async fn next_piece(&self, chunk: &mut Bytes) -> Bytes {
        if !self.size.is_large() {
            return self.take(chunk, u64::MAX);
        }

        // The turn is held until the piece counts, or all waiting pushes would see the same room.
        let wait = async {
            let turn = self.pacer.turn.lock().await;
            self.pacer.wait_for_room().await;
            turn
        };
        let _turn = timeout(PAUSE_MAX, wait).await;
        let piece_bytes = self.pacer.link.lock().unwrap().piece_bytes();
        self.take(chunk, piece_bytes)
    }

    fn take(&self, chunk: &mut Bytes, max_bytes: u64) -> Bytes {
        let bytes = max_bytes.min(chunk.len() as u64);
        let mut connection = self.connection.lock().unwrap();
        if connection.backlog_bytes == 0 {
            connection.moved_at = Instant::now();
        }
        connection.backlog_bytes += bytes;
        chunk.split_to(bytes as usize)
    }
}

impl Drop for PacedPush {
    // On a fast link, a picture begins and ends between two measurements. Its bytes show the speed too.
    fn drop(&mut self) {
        self.pacer.link.lock().unwrap().measure(Instant::now());
    }
}

impl Link {
    fn has_room(&mut self, now: Instant) -> bool {
        let backlog = self.measure(now);
        let recent_bytes = self.recent_bytes as u64;
        if backlog.has_picture {
            backlog.bytes < recent_bytes / BESIDE_PICTURE_DIVISOR
        } else {
            backlog.bytes < recent_bytes.max(BACKLOG_MIN_BYTES)
        }
    }

    fn piece_bytes(&self) -> u64 {
        let pushes =
            self.connections.iter().filter(|connection| connection.strong_count() > 0).count() as u64;
        PIECE_MIN_BYTES.max(self.recent_bytes as u64 / (PIECES_DIVISOR * pushes))
    }

    /// Updates `recent_bytes`, and returns the backlog.
    fn measure(&mut self, now: Instant) -> Backlog {
        let elapsed = now - self.measured_at.replace(now).unwrap_or(now);
        self.recent_bytes *= (-elapsed.div_duration_f64(BACKLOG_TIME)).exp();

        let mut backlog = Backlog::default();
        for connection in self.connections.iter().filter_map(Weak::upgrade) {
            let mut connection = connection.lock().unwrap();
            self.recent_bytes += connection.measure(now) as f64;
            if now - connection.moved_at < PAUSE_MAX {
                backlog.bytes += connection.backlog_bytes;
                backlog.has_picture |=
                    !connection.size.is_large() && connection.backlog_bytes >= PROGRESS_MIN_BYTES;
            }
        }
        backlog
    }
}

impl Connection {
    /// Updates the backlog, and returns the bytes that were acknowledged since the last call.
    fn measure(&mut self, now: Instant) -> u64 {
        let Some(counts) = (self.counts)() else {
            self.backlog_bytes = 0;
            return 0;
        };
        let delivered_bytes = counts.acknowledged.saturating_sub(self.acknowledged_bytes);
        self.acknowledged_bytes = counts.acknowledged;
        if delivered_bytes >= PROGRESS_MIN_BYTES {
            self.moved_at = now;
        }

        // The delivered bytes include the framing, so subtracting them alone would drift below the truth.
        let in_kernel_bytes = counts.written.saturating_sub(counts.acknowledged);
        self.backlog_bytes = self.backlog_bytes.saturating_sub(delivered_bytes).max(in_kernel_bytes);
        delivered_bytes
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;

    use super::*;
    use crate::blobs::local::CHUNK_BYTES;

    const PICTURE_BYTES: u64 = 300_000;
    const SLOW_BYTES_PER_MS: u64 = 500;
    const FAST_BYTES_PER_MS: u64 = 100_000;

    type Socket = Arc<Mutex<ByteCounts>>;

    /// A link whose busy sockets share its speed equally, as TCP connections do.
    #[derive(Clone, Default)]
    struct SharedLink {
        pacer: Arc<PushPacer>,
        sockets: Arc<Mutex<Vec<Socket>>>,
    }

    /// How long a push took, and its longest time without a new piece.
    struct PushTimes {
        total: Duration,
        longest_pause: Duration,
    }

    fn unacknowledged(socket: &Socket) -> u64 {
        let counts = socket.lock().unwrap();
        counts.written - counts.acknowledged
    }

    impl SharedLink {
        fn start(bytes_per_ms: u64) -> SharedLink {
            let link = SharedLink::default();
            let sockets = link.sockets.clone();
            tokio::spawn(async move {
                loop {
                    sleep(Duration::from_millis(1)).await;
                    let mut busy = sockets.lock().unwrap().clone();
                    busy.retain(|socket| unacknowledged(socket) > 0);
                    for socket in &busy {
                        let bytes = unacknowledged(socket).min(bytes_per_ms / busy.len() as u64);
                        socket.lock().unwrap().acknowledged += bytes;
                    }
                }
            });
            link
        }

        /// Pushes a blob over a connection with a window of one chunk.
        async fn push(self, size: u64) -> PushTimes {
            let socket = Socket::default();
            self.sockets.lock().unwrap().push(socket.clone());
            let known_size = KnownSize::default();
            known_size.raise_to(size);
            let counts = socket.clone();
            let push = self.pacer.begin(known_size, move || Some(*counts.lock().unwrap()));
            let drain_to = async |bytes| {
                while unacknowledged(&socket) > bytes {
                    sleep(Duration::from_millis(1)).await;
                }
            };

            let began_at = Instant::now();
            let mut longest_pause = Duration::ZERO;
            let mut blob = Bytes::from(vec![0; size as usize]);
            while !blob.is_empty() {
                let mut chunk = blob.split_to(blob.len().min(CHUNK_BYTES));
                while !chunk.is_empty() {
                    let asked_at = Instant::now();
                    let piece = push.next_piece(&mut chunk).await;
                    longest_pause = longest_pause.max(asked_at.elapsed());
                    socket.lock().unwrap().written += piece.len() as u64;
                    drain_to(CHUNK_BYTES as u64).await;
                }
            }
            drain_to(0).await;
            PushTimes { total: began_at.elapsed(), longest_pause }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_picture_overtakes_the_photographs() {
        let link = SharedLink::start(SLOW_BYTES_PER_MS);
        let _photographs: JoinSet<_> = (0..13).map(|_| link.clone().push(1_900_000)).collect();
        sleep(Duration::from_secs(2)).await;

        // Alone it takes 0.6 s, and with an equal share 8.4 s.
        let time = link.push(PICTURE_BYTES).await.total;
        assert!(time < Duration::from_millis(1_500), "{time:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_push_ends_although_pictures_fill_the_link() {
        let link = SharedLink::start(4 * SLOW_BYTES_PER_MS);
        let camera = async |link: SharedLink| {
            loop {
                link.clone().push(2 * PICTURE_BYTES).await;
            }
        };
        let _cameras: JoinSet<_> = (0..3).map(|_| camera(link.clone())).collect();

        let times = timeout(Duration::from_secs(30), link.push(LARGE_MIN_BYTES)).await.unwrap();
        assert!(times.longest_pause <= PAUSE_MAX + POLL_PERIOD_MIN, "{:?}", times.longest_pause);
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_push_alone_gets_the_whole_link() {
        for (bytes_per_ms, size) in [(SLOW_BYTES_PER_MS, 2_000_000), (FAST_BYTES_PER_MS, 20_000_000)] {
            let time = SharedLink::start(bytes_per_ms).push(size).await.total;
            let ideal = Duration::from_millis(size / bytes_per_ms);
            assert!(time <= ideal.mul_f64(1.05), "{time:?} instead of {ideal:?}");
        }
    }
}
