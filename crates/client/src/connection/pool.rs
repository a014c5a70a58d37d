//! Keeps the open connections, and the status that each node reported about itself.
//!
//! *Given* addresses are those that the pool was created with, and *learned* ones were reported or discovered
//! later. A *lane* is the index of one of the parallel connections to a node. A node is *formed* if it
//! belongs to a cluster.
//!
//! Invariants:
//! - A node is used only after it has identified itself. The first formed node that answers determines the
//!   cluster. From then on an address that answers for another cluster is refused. (DHCP may give a board's
//!   old address to a board of another cluster.)
//! - A channel never reconnects once its node is identified. So each new connection presents the current
//!   login, and is checked again.
//! - Given addresses may belong to several clusters by mistake. These clusters are recorded, so that the user
//!   can be asked before one of them is used.
//! - Learned addresses are hints: they are tried after the given ones, and checked in the same way.
//! - Connecting and identifying end within `CONNECT_TIMEOUT + IDENTIFY_TIMEOUT`, so a board without power
//!   costs about a second. Renewing or replacing the login adds to that time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dial::{Cause, Channel};
use discovery::Peer;
use proto::v1::admin_client::AdminClient;
use proto::v1::alerts_client::AlertsClient;
use proto::v1::backup_client::BackupClient;
use proto::v1::call_request::Call;
use proto::v1::call_response::Answer;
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
use proto::v1::{Reason, StatusRequest, StatusResponse};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Status;
use tonic::transport::Endpoint;

use crate::address_cache::{AddressCache, KnownCluster};
use crate::cluster_id::{ClusterId, matches_cluster};
use crate::connection::active_login::ActiveLogin;
use crate::connection::calls::{CallError, CallStream};
use crate::connection::retry::attempt;
use crate::connection::sessions::Sessions;
use crate::fault::{Effect, Fault, NodeError, RECOVERED, REVOKED};
use crate::login::file::Login;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a silent connection is pinged. A node that loses power does not close its connections.
const PING_INTERVAL: Duration = Duration::from_secs(2);
/// How long a ping may stay unanswered before the connection is given up.
const PING_TIMEOUT: Duration = Duration::from_secs(3);
/// The longest wait for the given addresses to identify themselves.
const IDENTIFY_ALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for the other given addresses after the first formed node has answered.
const SETTLE_TIME: Duration = Duration::from_millis(500);
/// The maximum number of entries in `PoolState::clusters_seen`.
const CLUSTERS_SEEN_MAX: usize = 8;
/// The maximum number of learned addresses. A cluster has at most 7 members.
pub const LEARNED_PEERS_MAX: usize = 32;

/// A node that is connected and has identified itself.
pub struct Node {
    pub peer: Peer,
    /// The status that the node reported when the connection was opened.
    pub identity: StatusResponse,
    lane: usize,
    channel: Channel,
    transport: Mutex<CallTransport>,
}

/// How small calls are sent to a node.
enum CallTransport {
    /// No small call has been made yet.
    Unopened,
    Stream(Arc<CallStream>),
    /// The node does not support the stream.
    Unary,
}

/// The addresses of one cluster's nodes, and the connections to them. All clones of a `Client` share it.
pub struct Pool {
    given: Vec<Peer>,
    /// The name or id prefix that the cluster must match; `None` accepts any cluster.
    wanted_cluster: Option<String>,
    /// Where the members' addresses are saved; `None` if they are not to be remembered.
    cache: Option<AddressCache>,
    login: Option<ActiveLogin>,
    /// Tells the refresh task that a request has run out of time.
    outages: Option<mpsc::Sender<()>>,
    /// Number of connections to each node.
    lanes: usize,
    lane_counter: AtomicUsize,
    /// The sessions of the one cluster whose nodes are used.
    pub sessions: Sessions,
    state: Mutex<PoolState>,
}

#[derive(Default)]
struct PoolState {
    learned: Vec<Peer>,
    /// The presumed leader: it executed the last write, or another node named it.
    preferred: Option<Peer>,
    cluster: Option<ClusterId>,
    /// The cluster's name and the ids of its members, as last reported. Both outlast `cluster recover`.
    name: String,
    members: Vec<u64>,
    /// Matching clusters that answered at given addresses, each with the address that answered.
    clusters_seen: BTreeMap<ClusterId, KnownCluster>,
    /// The connections to each address, indexed by lane.
    slots: BTreeMap<Peer, Vec<Arc<ConnectionSlot>>>,
}

/// Holds one connection, if it is open. It is locked while dialling, so that concurrent callers open only
/// one.
type ConnectionSlot = tokio::sync::Mutex<Option<Arc<Node>>>;

impl Node {
    /// Wraps a channel to the local socket of this board's node.
    pub fn local(channel: Channel, identity: StatusResponse) -> Node {
        let peer = Peer { host: "localhost".into(), port: u16::try_from(identity.port).unwrap_or_default() };
        Node { peer, identity, lane: 0, channel, transport: Mutex::new(CallTransport::Unopened) }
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

    /// Returns the id of the node's cluster, or `None` if the node is not formed.
    pub fn cluster(&self) -> Option<ClusterId> {
        ClusterId::from_wire(&self.identity.cluster_id)
    }

    /// Makes a small call over the stream, or as a unary call if the node does not support the stream.
    pub async fn call(&self, call: Call, effect: Effect, deadline: Instant) -> Result<Answer, Fault> {
        if let Some(stream) = self.stream() {
            match stream.call(call.clone(), effect, deadline).await {
                Ok(Answer::Error(detail)) => return Err(Fault::from_detail(detail, effect)),
                Ok(answer) => return Ok(answer),
                Err(CallError::Fault(fault)) => return Err(fault),
                Err(CallError::NoSuchMethod) => *self.transport.lock().unwrap() = CallTransport::Unary,
            }
        }

        let mut kv = self.kv();
        match call {
            Call::Set(request) => attempt(deadline, effect, kv.set(request)).await.map(Answer::Set),
            Call::Get(request) => attempt(deadline, effect, kv.get(request)).await.map(Answer::Get),
            Call::Delete(request) => attempt(deadline, effect, kv.delete(request)).await.map(Answer::Delete),
        }
    }

    /// Returns the call stream, and opens a new one if none is running. Returns `None` if the node is known
    /// not to support it.
    fn stream(&self) -> Option<Arc<CallStream>> {
        let mut transport = self.transport.lock().unwrap();
        match &*transport {
            CallTransport::Unary => None,
            CallTransport::Stream(stream) if !stream.has_ended() => Some(stream.clone()),
            CallTransport::Stream(_) | CallTransport::Unopened => {
                let stream = Arc::new(CallStream::open(self.channel.clone()));
                *transport = CallTransport::Stream(stream.clone());
                Some(stream)
            }
        }
    }

    /// Asks for the node's current status.
    pub async fn status(&self, time: Duration) -> Result<StatusResponse, Fault> {
        attempt(Instant::now() + time, Effect::None, self.admin().status(StatusRequest {})).await
    }
}

impl Pool {
    /// Creates a pool without connecting. `lanes` is the number of connections to each node.
    ///
    /// Only nodes of `cluster` are used. If it is `None`, the pool takes the first cluster that answers and
    /// matches `wanted_cluster`.
    pub fn new(
        given: Vec<Peer>,
        wanted_cluster: Option<String>,
        cluster: Option<ClusterId>,
        cache: Option<AddressCache>,
        lanes: usize,
    ) -> Pool {
        Pool {
            given,
            wanted_cluster,
            cache,
            login: None,
            outages: None,
            lanes: lanes.max(1),
            lane_counter: AtomicUsize::new(0),
            sessions: Sessions::default(),
            state: Mutex::new(PoolState { cluster, ..PoolState::default() }),
        }
    }

    /// Whether this authority signed the login's certificate. Always true without a login.
    pub fn is_trusted_by(&self, authority: &[u8]) -> bool {
        self.login.as_ref().is_none_or(|login| login.current().is_signed_by(authority))
    }

    /// Sets the login that connections present to a closed cluster.
    pub fn with_login(self, login: Option<Login>) -> Pool {
        Pool { login: login.map(ActiveLogin::new), ..self }
    }

    /// Sets the channel that gets a message when a request has run out of time. It closes when the pool is
    /// dropped.
    pub fn reporting_outages(self, outages: mpsc::Sender<()>) -> Pool {
        Pool { outages: Some(outages), ..self }
    }

    /// Tells the refresh task that a request has run out of time, so that it may search for the cluster.
    pub fn report_outage(&self) {
        if let Some(outages) = &self.outages {
            let _one_is_enough = outages.try_send(());
        }
    }

    pub fn needs_renewal(&self, status: &StatusResponse) -> bool {
        self.login.as_ref().is_some_and(|login| login.current().needs_renewal(status))
    }

    pub fn is_member(&self, node_id: u64) -> bool {
        self.state.lock().unwrap().members.contains(&node_id)
    }

    /// Dials all given addresses in parallel, to find out whether they belong to different clusters. Does
    /// nothing if there are fewer than two.
    ///
    /// Once a node has answered, the addresses of its cluster's members are no longer waited for. Otherwise a
    /// board without power would cost its full timeout in each call.
    pub async fn identify_nodes(self: &Arc<Pool>, time: Duration) {
        if self.given.len() < 2 {
            return;
        }

        let mut waiting: BTreeSet<Peer> = self.given.iter().cloned().collect();
        let mut dials = JoinSet::new();
        for peer in self.given.iter().cloned() {
            let pool = self.clone();
            dials.spawn(async move {
                let node = pool.dial(&peer, 0).await;
                (peer, node)
            });
        }

        let mut deadline = Instant::now() + time.min(IDENTIFY_ALL_TIMEOUT);
        while !waiting.is_empty()
            && let Ok(Some(Ok((peer, node)))) = timeout_at(deadline, dials.join_next()).await
        {
            waiting.remove(&peer);
            if let Ok(node) = node
                && node.cluster().is_some()
            {
                let members = node.identity.members.iter().flat_map(|member| &member.addresses);
                let members: BTreeSet<Peer> = members.filter_map(|address| address.parse().ok()).collect();
                waiting.retain(|peer| !members.contains(peer));
                deadline = deadline.min(Instant::now() + SETTLE_TIME);
            }
        }
    }

    /// Returns the one cluster whose nodes are used, or `None` while that is undecided.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.state.lock().unwrap().cluster
    }

    /// Returns the matching clusters that have answered at given addresses.
    pub fn clusters_seen(&self) -> Vec<KnownCluster> {
        self.state.lock().unwrap().clusters_seen.values().cloned().collect()
    }

    /// Returns all addresses in the order in which to try them: the presumed leader, the given addresses, and
    /// then the learned ones.
    pub fn candidates(&self) -> Vec<Peer> {
        let state = self.state.lock().unwrap();
        let mut peers: Vec<Peer> = Vec::new();
        for peer in state.preferred.iter().chain(&self.given).chain(&state.learned) {
            if !peers.contains(peer) {
                peers.push(peer.clone());
            }
        }
        peers
    }

    /// Returns the connection to the first candidate, if it is open and available without waiting.
    pub fn preferred_connection(&self, lane: usize) -> Option<Arc<Node>> {
        let state = self.state.lock().unwrap();
        let peer = state.preferred.iter().chain(&self.given).chain(&state.learned).next()?;
        let open = state.slots.get(peer)?[lane].try_lock().ok()?;
        open.clone()
    }

    /// Records `peer` as the presumed leader, which later requests try first.
    pub fn prefer(&self, peer: &Peer) {
        let mut state = self.state.lock().unwrap();
        if state.preferred.as_ref() != Some(peer) {
            state.preferred = Some(peer.clone());
        }
    }

    /// Learns an address and makes it the first candidate, even if that evicts another learned address.
    pub fn promote(&self, peer: Peer) {
        let mut state = self.state.lock().unwrap();
        state.learned.retain(|learned| *learned != peer);
        state.learned.insert(0, peer.clone());
        state.learned.truncate(LEARNED_PEERS_MAX);
        state.preferred = Some(peer);
    }

    /// Adds members' addresses to the learned ones while there is room. Invalid and known addresses are
    /// skipped.
    pub fn learn<'a>(&self, addresses: impl IntoIterator<Item = &'a String>) {
        let mut state = self.state.lock().unwrap();
        for peer in addresses.into_iter().filter_map(|address| address.parse::<Peer>().ok()) {
            let is_known = self.given.contains(&peer) || state.learned.contains(&peer);
            if !is_known && state.learned.len() < LEARNED_PEERS_MAX {
                state.learned.push(peer);
            }
        }
    }

    /// Picks the lane for a new request, round-robin.
    pub fn next_lane(&self) -> usize {
        self.lane_counter.fetch_add(1, Ordering::Relaxed) % self.lanes
    }

    /// Returns the connection to `peer` in this lane, and opens it if necessary. If that fails, `peer` is no
    /// longer presumed to be the leader.
    pub async fn dial(&self, peer: &Peer, lane: usize) -> Result<Arc<Node>, NodeError> {
        let slot = {
            let mut state = self.state.lock().unwrap();
            let lanes = state
                .slots
                .entry(peer.clone())
                .or_insert_with(|| (0..self.lanes).map(|_| Arc::default()).collect());
            lanes[lane].clone()
        };
        let mut slot = slot.lock().await;
        if let Some(node) = &*slot {
            return Ok(node.clone());
        }

        let result = self.open(peer, lane).await;
        if result.is_err() {
            let mut state = self.state.lock().unwrap();
            state.preferred = state.preferred.take().filter(|preferred| preferred != peer);
        }
        let node = result?;

        // The status of an unformed node changes within seconds, so it is asked again each time.
        if node.cluster().is_some() {
            *slot = Some(node.clone());
        }
        Ok(node)
    }

    /// Drops a connection that can no longer be used. A newer one to the same address is kept.
    pub async fn disconnect(&self, node: &Arc<Node>) {
        let slot = self.state.lock().unwrap().slots.get(&node.peer).map(|lanes| lanes[node.lane].clone());
        if let Some(slot) = slot {
            let mut slot = slot.lock().await;
            *slot = slot.take().filter(|open| !Arc::ptr_eq(open, node));
        }
    }

    /// Asks a node for its status over a connection that is not kept, and renews the login if that is due.
    pub async fn probe(&self, peer: &Peer) -> Result<StatusResponse, NodeError> {
        self.handshake(peer).await.map(|(_, identity)| identity)
    }

    async fn open(&self, peer: &Peer, lane: usize) -> Result<Arc<Node>, NodeError> {
        let (channel, identity) = self.handshake(peer).await?;
        self.cache_addresses(peer, &identity);
        Ok(Arc::new(Node {
            peer: peer.clone(),
            identity,
            lane,
            channel,
            transport: Mutex::new(CallTransport::Unopened),
        }))
    }

    /// Connects to `peer`, fetches its status, checks its cluster, and renews the login if that is due.
    async fn handshake(&self, peer: &Peer) -> Result<(Channel, StatusResponse), NodeError> {
        let login = self.login.as_ref().map(ActiveLogin::current);
        // With a login, a node must prove its identity, even on this machine: while the node is down, any
        // program may use its port.
        let mut connection = connect_and_identify(peer, login.as_ref()).await;
        if let (Err(NodeError::LockedOut(_)), Some(login)) = (&connection, &self.login)
            && let Some(new) = Box::pin(login.replace_local()).await?
        {
            connection = connect_and_identify(peer, Some(&new)).await;
        }
        let (channel, identity) = connection?;

        self.check_cluster(peer, &identity)?;
        if let Some(login) = &self.login {
            login.renew_if_due(&channel, &identity).await;
        }
        Ok((channel, identity))
    }

    /// Refuses a node of another cluster, and learns the members' addresses from any other node. The first
    /// matching node decides the pool's cluster, if that is still undecided.
    fn check_cluster(&self, peer: &Peer, identity: &StatusResponse) -> Result<(), NodeError> {
        let id = ClusterId::from_wire(&identity.cluster_id);
        let own_cluster = {
            let mut state = self.state.lock().unwrap();
            if let Some(id) = id
                && matches_cluster(self.wanted_cluster.as_deref(), &identity.cluster_name, Some(id))
            {
                state.cluster.get_or_insert(id);
                if state.clusters_seen.len() < CLUSTERS_SEEN_MAX && self.given.contains(peer) {
                    let new_entry = || KnownCluster::new(id, &identity.cluster_name, [peer.to_string()]);
                    state.clusters_seen.entry(id).or_insert_with(new_entry);
                }
            }
            if let Some(id) = id {
                state.track_members(id, identity)?;
            }
            state.cluster
        };

        if let Some(id) = id
            && Some(id) != own_cluster
        {
            let text = format!("belongs to cluster \"{}\" ({}…)", identity.cluster_name, id.short());
            return Err(NodeError::Foreign(Reason::OtherCluster, text));
        }

        if id.is_some() {
            self.sessions.observe(identity.applied_index);
        }
        self.learn(identity.members.iter().flat_map(|member| &member.addresses));
        Ok(())
    }

    /// Writes the addresses that a node has reported to the cache.
    fn cache_addresses(&self, peer: &Peer, identity: &StatusResponse) {
        if let (Some(cache), Some(id)) = (&self.cache, ClusterId::from_wire(&identity.cluster_id)) {
            let own_address = (!crate::survey::is_failover_address(peer, identity)).then(|| peer.to_string());
            let addresses = identity.members.iter().flat_map(|member| member.addresses.iter().cloned());
            let cluster = KnownCluster::new(id, &identity.cluster_name, addresses.chain(own_address));
            // A board that still fetches the state knows no members, and cannot serve yet.
            if identity.members.is_empty() { cache.store_if_new(&cluster) } else { cache.store(&cluster) }
        }
    }
}

impl PoolState {
    /// Records the name and the members of the pool's cluster from the status of a node of cluster `id`.
    ///
    /// Fails if a known member reports another cluster id. Only `cluster recover` causes that, because a
    /// wiped node gets a new node id.
    fn track_members(&mut self, id: ClusterId, identity: &StatusResponse) -> Result<(), NodeError> {
        let is_own = self.cluster == Some(id);
        if !is_own && self.name == identity.cluster_name && self.members.contains(&identity.node_id) {
            return Err(NodeError::Foreign(Reason::OtherCluster, RECOVERED.into()));
        }
        if is_own && !identity.members.is_empty() {
            self.name.clone_from(&identity.cluster_name);
            self.members = identity.members.iter().map(|member| member.node_id).collect();
        }
        Ok(())
    }
}

/// Opens a connection and asks the node there for its status.
async fn connect_and_identify(
    peer: &Peer,
    login: Option<&Login>,
) -> Result<(Channel, StatusResponse), NodeError> {
    let is_identified = Arc::new(AtomicBool::new(false));
    let connecting = timeout(CONNECT_TIMEOUT, connect(peer, login, is_identified.clone())).await;
    let channel = connecting.map_err(|_| NodeError::Unreachable("no answer".into()))??;

    let mut admin = AdminClient::new(channel.clone());
    let status_call = timeout(IDENTIFY_TIMEOUT, admin.status(StatusRequest {}));
    let answer =
        status_call.await.map_err(|_| NodeError::Unreachable(Fault::timed_out(Effect::None).message))?;
    let identity = answer.map_err(|status| identify_error(&status))?.into_inner();
    is_identified.store(true, Ordering::Relaxed);
    Ok((channel, identity))
}

/// Opens a channel, with TLS if there is a login. A TLS channel never reconnects, and a plain one only until
/// `is_identified` is set.
async fn connect(
    peer: &Peer,
    login: Option<&Login>,
    is_identified: Arc<AtomicBool>,
) -> Result<Channel, NodeError> {
    let endpoint = Endpoint::from_shared(format!("http://{peer}"))
        .map_err(|why| NodeError::Unreachable(why.to_string()))?;
    let endpoint = endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .tcp_keepalive(Some(PING_INTERVAL));

    let connection = match login {
        None => dial::plain_until(endpoint, is_identified).await,
        Some(login) => {
            let config = login.tls().map_err(|error| NodeError::Unreachable(error.to_string()))?;
            let name = trust::server_name(&login.cluster_id.0);
            dial::one_session(endpoint, config, name).await.map(|(channel, _)| channel)
        }
    };
    connection.map_err(|error| {
        let cause = dial::cause(&error);
        dial_error(&cause, cause.to_string())
    })
}

/// Classifies the failure of the status call by which a node identifies itself.
fn identify_error(status: &Status) -> NodeError {
    let fault = Fault::of(status, Effect::None);
    match fault.reason {
        Reason::Removed => NodeError::Foreign(fault.reason, fault.message),
        Reason::NotAdmitted => NodeError::LockedOut(REVOKED.into()),
        Reason::ProtocolVersion => NodeError::Foreign(
            fault.reason,
            format!("is not a rusty-kv node this version can talk to ({})", fault.message),
        ),
        _ => dial_error(&dial::cause(status), fault.message),
    }
}

/// Classifies a failure to connect. `why` is the message if the node is merely unreachable.
///
/// In the other cases a server answers, but it is not of our cluster or does not accept this client. Waiting
/// does not change that.
fn dial_error(cause: &Cause, why: String) -> NodeError {
    match cause {
        Cause::NotHttp2(_) => {
            NodeError::LockedOut("its cluster is closed, and there is no login for it here".into())
        }
        Cause::NotTls => {
            let text = "it belongs to an open cluster, or to none yet, and not to the cluster of your login";
            NodeError::Foreign(Reason::Permission, text.into())
        }
        // An unrelated server looks the same as a node whose cluster has replaced its authority since this
        // login was last used.
        Cause::Untrusted(_) => {
            let text = "its certificate is not from this login's cluster, or that cluster has rotated its \
                        authority since";
            NodeError::LockedOut(text.into())
        }
        Cause::Refused(_) => {
            let text = "it does not accept this login, which may have expired or come from an authority \
                        that the cluster no longer trusts";
            NodeError::LockedOut(text.into())
        }
        Cause::NoAnswer | Cause::NoCertificate | Cause::Other(_) => NodeError::Unreachable(why),
    }
}
