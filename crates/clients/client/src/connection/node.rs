//! One connection to a node that has identified itself.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dial::{Channel, Meter};
use discovery::Peer;
use proto::v1::StatusResponse;
use proto::v1::admin_client::AdminClient;
use proto::v1::alerts_client::AlertsClient;
use proto::v1::backup_client::BackupClient;
use proto::v1::cameras_client::CamerasClient;
use proto::v1::keys_client::KeysClient;
use proto::v1::kv_client::KvClient;
use proto::v1::locks_client::LocksClient;
use proto::v1::logins_client::LoginsClient;
use proto::v1::mirrors_client::MirrorsClient;
use proto::v1::notifications_client::NotificationsClient;
use proto::v1::objects_client::ObjectsClient;
use proto::v1::page_client::PageClient;
use proto::v1::scrub_client::ScrubClient;
use proto::v1::settings_client::SettingsClient;
use proto::v1::trash_client::TrashClient;
use proto::v1::trust_client::TrustClient;
use proto::v1::uploads_client::UploadsClient;
use tokio::time::{Instant, sleep};

use crate::cluster_id::ClusterId;
use crate::connection::calls::CallStream;
use crate::connection::liveness::{Inquiry, Liveness, SILENCE_MAX};
use crate::connection::network::SocketMeter;

/// The flow-control window of an answer, and so the most bytes that one request has on their way to this client.
pub const WINDOW_BYTES: usize = 1 << 20;
/// How often a watch or a long poll looks at its connection. They run for months, and should mostly sleep.
pub const IDLE_CHECK_PERIOD: Duration = Duration::from_millis(750);
/// How much one ping can add to the estimate of the round trip, besides doubling it.
const ROUND_TRIP_STEP: Duration = Duration::from_millis(250);

/// A node that is connected and has identified itself.
pub struct Node {
    pub peer: Peer,
    /// The status that the node reported when the connection was opened.
    pub identity: StatusResponse,
    /// Which of the parallel connections to the node this is.
    pub lane: usize,
    channel: Channel,
    meter: Box<dyn SocketMeter>,
    /// The stream for small calls; `None` until the first one.
    call_stream: Mutex<Option<Arc<CallStream>>>,
    liveness: Mutex<Liveness>,
    ping: Mutex<Ping>,
    in_flight_bytes: AtomicU64,
    /// Whether the connection has failed a request, and takes no new ones.
    is_retired: AtomicBool,
}

/// Counts the bytes that one request may have on their way over a connection, until it is dropped.
pub struct InFlight {
    pub node: Arc<Node>,
    bytes: u64,
}

struct Ping {
    is_running: bool,
    /// An estimate of the time that a ping takes.
    round_trip: Duration,
}

impl Node {
    /// Wraps a channel whose socket `meter` observes. `round_trip` is how long fetching `identity` took.
    pub fn new(
        peer: Peer,
        lane: usize,
        channel: Channel,
        meter: Box<dyn SocketMeter>,
        identity: StatusResponse,
        round_trip: Duration,
    ) -> Node {
        Node {
            peer,
            identity,
            lane,
            channel,
            meter,
            call_stream: Mutex::default(),
            liveness: Mutex::new(Liveness::new(Instant::now())),
            ping: Mutex::new(Ping { is_running: false, round_trip }),
            in_flight_bytes: AtomicU64::new(0),
            is_retired: AtomicBool::new(false),
        }
    }

    /// Wraps a channel to the local socket of this board's node.
    pub fn local(channel: Channel, identity: StatusResponse) -> Node {
        let peer = Peer { host: "localhost".into(), port: u16::try_from(identity.port).unwrap_or_default() };
        Node::new(peer, 0, channel, Box::new(Meter::default()), identity, Duration::ZERO)
    }

    pub fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }

    pub fn keys(&self) -> KeysClient<Channel> {
        KeysClient::new(self.channel.clone())
    }

    pub fn admin(&self) -> AdminClient<Channel> {
        AdminClient::new(self.channel.clone())
    }

    pub fn alerts(&self) -> AlertsClient<Channel> {
        AlertsClient::new(self.channel.clone())
    }

    pub fn trust(&self) -> TrustClient<Channel> {
        TrustClient::new(self.channel.clone())
    }

    pub fn logins(&self) -> LoginsClient<Channel> {
        LoginsClient::new(self.channel.clone())
    }

    pub fn objects(&self) -> ObjectsClient<Channel> {
        ObjectsClient::new(self.channel.clone())
    }

    pub fn locks(&self) -> LocksClient<Channel> {
        LocksClient::new(self.channel.clone())
    }

    pub fn backup(&self) -> BackupClient<Channel> {
        BackupClient::new(self.channel.clone())
    }

    pub fn cameras(&self) -> CamerasClient<Channel> {
        CamerasClient::new(self.channel.clone())
    }

    pub fn mirrors(&self) -> MirrorsClient<Channel> {
        MirrorsClient::new(self.channel.clone())
    }

    pub fn settings(&self) -> SettingsClient<Channel> {
        SettingsClient::new(self.channel.clone())
    }

    pub fn trash(&self) -> TrashClient<Channel> {
        TrashClient::new(self.channel.clone())
    }

    pub fn notifications(&self) -> NotificationsClient<Channel> {
        NotificationsClient::new(self.channel.clone())
    }

    pub fn page(&self) -> PageClient<Channel> {
        PageClient::new(self.channel.clone())
    }

    pub fn scrub(&self) -> ScrubClient<Channel> {
        ScrubClient::new(self.channel.clone())
    }

    pub fn uploads(&self) -> UploadsClient<Channel> {
        UploadsClient::new(self.channel.clone())
    }

    /// Returns the id of the node's cluster, or `None` if the node is not formed.
    pub fn cluster(&self) -> Option<ClusterId> {
        ClusterId::from_wire(&self.identity.cluster_id)
    }

    /// Whether the node supports only a feature level below the [floor](rules::floor).
    pub fn is_too_old(&self) -> bool {
        crate::view::is_too_old(&self.identity)
    }

    /// Returns the call stream, and opens a new one if none is running.
    pub fn call_stream(&self) -> Arc<CallStream> {
        let mut stream = self.call_stream.lock().unwrap();
        stream.take_if(|stream| stream.has_ended());
        stream.get_or_insert_with(|| Arc::new(CallStream::open(self.channel.clone()))).clone()
    }

    /// Returns the most bytes that all requests together can have on their way.
    pub fn in_flight_bytes(&self) -> u64 {
        self.in_flight_bytes.load(Ordering::Relaxed)
    }

    /// Like `liveness`, for a request that waits on the connection.
    pub fn check_while_waiting(&self) -> Liveness {
        self.liveness.lock().unwrap().awaited_at = Instant::now();
        self.liveness()
    }

    /// Samples the socket, and returns what is known about the connection.
    pub fn liveness(&self) -> Liveness {
        let mut liveness = self.liveness.lock().unwrap();
        let now = Instant::now();
        if liveness.is_sample_due(now) {
            match self.meter.counts() {
                Some(counts) => liveness.record(now, counts),
                // The local socket cannot lose its link, and a closed one fails its requests by itself.
                None => liveness.record_life(now),
            }
        }
        *liveness
    }

    /// Returns once the connection has been silent for `SILENCE_MAX` and a round trip. It must have an open
    /// stream, because it is not pinged otherwise.
    pub async fn until_silent(&self) {
        // Life is noticed up to one period late.
        while self.liveness().heard_at.elapsed() + IDLE_CHECK_PERIOD < SILENCE_MAX + self.round_trip() {
            sleep(IDLE_CHECK_PERIOD).await;
        }
    }

    /// Records the start of an inquiry, and returns its time; `None` if one is running.
    pub fn begin_inquiry(&self) -> Option<Instant> {
        let mut liveness = self.liveness.lock().unwrap();
        if liveness.inquiry.is_some() {
            return None;
        }
        Some(liveness.inquiry.insert(Inquiry { started_at: Instant::now(), answered_at: None }).started_at)
    }

    /// Records that a new connection has answered while this one is silent.
    pub fn record_other_answer(&self) {
        if let Some(inquiry) = &mut self.liveness.lock().unwrap().inquiry {
            inquiry.answered_at.get_or_insert_with(Instant::now);
        }
    }

    pub fn round_trip(&self) -> Duration {
        self.ping.lock().unwrap().round_trip
    }

    /// Records that the connection takes no new calls, although its streams may go on.
    pub fn record_draining(&self) {
        self.liveness.lock().unwrap().is_draining = true;
    }

    /// Records that this connection's node has answered, perhaps over another one.
    pub fn record_answer_elsewhere(&self) {
        self.liveness.lock().unwrap().record_answer_elsewhere(Instant::now());
    }

    /// Records the node's report that bytes of this connection keep arriving.
    pub fn record_life(&self) {
        self.liveness.lock().unwrap().record_life(Instant::now());
    }

    /// Records the start of a ping. Returns false if an earlier one is unanswered.
    pub fn begin_ping(&self) -> bool {
        !std::mem::replace(&mut self.ping.lock().unwrap().is_running, true)
    }

    pub fn end_ping(&self, time: Duration) {
        let mut ping = self.ping.lock().unwrap();
        // The estimate grows in steps, so that one drop-out does not delay the next inquiry by its length.
        ping.round_trip = time.min(2 * ping.round_trip + ROUND_TRIP_STEP);
        ping.is_running = false;
    }

    /// Marks the connection as failed. Its socket is aborted when its last request has ended.
    pub fn retire(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }

    pub fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::Relaxed)
    }
}

impl InFlight {
    pub fn new(node: Arc<Node>, bytes: usize) -> InFlight {
        let bytes = bytes as u64;
        node.in_flight_bytes.fetch_add(bytes, Ordering::Relaxed);
        InFlight { node, bytes }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.node.in_flight_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if self.is_retired() {
            self.meter.abort();
        }
    }
}
