//! Keeps the open connections, and the status that each node reported about itself.
//!
//! A *lane* is the index of one of the parallel connections to a node. A node is *formed* if it belongs to a
//! cluster. `routes` defines given, learned and silent addresses.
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
//! - Each address has at most one dial in each lane, which all its waiters share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use discovery::Peer;
use proto::v1::{Reason, StatusResponse};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::address_cache::{AddressCache, KnownCluster};
use crate::cluster_id::{ClusterId, matches_cluster};
use crate::connection::active_login::ActiveLogin;
use crate::connection::dialing::{Dial, DialGuard, DialResult};
use crate::connection::dropouts::Dropouts;
use crate::connection::handshake::connect_and_identify;
use crate::connection::network::{Network, Tcp};
use crate::connection::node::Node;
use crate::connection::routes::{Destination, Routes};
use crate::connection::sessions::Sessions;
use crate::connection::time_limit::TimeLimit;
use crate::fault::{NodeError, RECOVERED};
use crate::login::file::Login;

/// How often a dial checks whether it is still wanted.
const WANTED_CHECK_PERIOD: Duration = Duration::from_millis(250);
/// The longest wait for the given addresses to identify themselves.
const IDENTIFY_ALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for the other given addresses after the first formed node has answered.
const SETTLE_TIME: Duration = Duration::from_millis(500);
/// The maximum number of entries in `PoolState::clusters_seen`.
const CLUSTERS_SEEN_MAX: usize = 8;

/// The addresses of one cluster's nodes, and the connections to them. All clones of a `Client` share it.
pub struct Pool {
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
    pub network: Arc<dyn Network>,
    pub dropouts: Arc<Dropouts>,
    state: Mutex<PoolState>,
}

#[derive(Default)]
struct PoolState {
    routes: Routes,
    cluster: Option<ClusterId>,
    /// The cluster's name and the ids of its members, as last reported. Both outlast `cluster recover`.
    name: String,
    members: Vec<u64>,
    /// Matching clusters that answered at given addresses, each with the address that answered.
    clusters_seen: BTreeMap<ClusterId, KnownCluster>,
    /// The connections to each address, indexed by lane.
    slots: BTreeMap<Peer, Vec<ConnectionSlot>>,
}

/// One lane of one address.
#[derive(Clone, Default)]
struct ConnectionSlot {
    open: Option<Arc<Node>>,
    /// The dial whose connection will become `open`.
    dial: Option<Dial>,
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
            wanted_cluster,
            cache,
            login: None,
            outages: None,
            lanes: lanes.max(1),
            lane_counter: AtomicUsize::new(0),
            sessions: Sessions::default(),
            network: Arc::new(Tcp),
            dropouts: Arc::default(),
            state: Mutex::new(PoolState { routes: Routes::new(given), cluster, ..PoolState::default() }),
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

    /// Stops the clock of a waiting request during a drop-out, if the caller has asked for that.
    pub fn excuse_dropout(&self, now: Instant, limit: &mut TimeLimit) {
        // A router that has restarted may give the boards new addresses.
        if self.dropouts.excuse(now, limit) {
            self.report_outage();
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
        let given = self.routes(|routes| routes.given().to_vec());
        if given.len() < 2 {
            return;
        }

        let mut waiting: BTreeSet<Peer> = given.iter().cloned().collect();
        let mut dials = JoinSet::new();
        for peer in given {
            let dial = self.dial(&peer, 0);
            dials.spawn(async move { (peer, dial.result().await) });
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

    /// Reads or updates what is known about the addresses.
    pub fn routes<T>(&self, access: impl FnOnce(&mut Routes) -> T) -> T {
        access(&mut self.state.lock().unwrap().routes)
    }

    /// Returns all addresses, the most promising first.
    pub fn candidates(&self) -> Vec<Peer> {
        self.routes(|routes| routes.candidates(Destination::Any))
    }

    /// Returns the connection to the first candidate, if it is open.
    pub fn first_connection(&self, destination: Destination, lane: usize) -> Option<Arc<Node>> {
        let state = self.state.lock().unwrap();
        state.slots.get(state.routes.first(destination)?)?[lane].open.clone()
    }

    /// Returns the connection to `peer`, if it is open.
    pub fn connection(&self, peer: &Peer, lane: usize) -> Option<Arc<Node>> {
        self.slot(peer, lane, |slot| slot.open.clone())
    }

    pub fn connections(&self) -> Vec<Arc<Node>> {
        self.state.lock().unwrap().slots.values().flatten().filter_map(|slot| slot.open.clone()).collect()
    }

    pub fn running_dial(&self, peer: &Peer, lane: usize) -> Option<Dial> {
        self.slot(peer, lane, |slot| slot.dial.clone())
    }

    /// Picks the lane for a new request, round-robin.
    pub fn next_lane(&self) -> usize {
        self.lane_counter.fetch_add(1, Ordering::Relaxed) % self.lanes
    }

    /// Returns a dial whose result is the connection to `peer`. It is finished already if that is open.
    pub fn dial(self: &Arc<Pool>, peer: &Peer, lane: usize) -> Dial {
        self.slot(peer, lane, |slot| match &slot.open {
            Some(node) => {
                let dial = Dial::new();
                dial.finish(Ok(node.clone()));
                dial
            }
            None => self.join_or_start_dial(slot, peer, lane),
        })
    }

    /// Dials `peer` even if a connection to it is open. The new one then takes its place for later requests.
    pub fn redial(self: &Arc<Pool>, peer: &Peer, lane: usize) -> Dial {
        self.slot(peer, lane, |slot| self.join_or_start_dial(slot, peer, lane))
    }

    /// Takes over a connection that another pool has opened with the same login, which saves a slow link
    /// three round trips. Does nothing if the login needs renewal, because only a dial renews it.
    pub fn adopt(&self, node: &Arc<Node>) {
        if !self.needs_renewal(&node.identity) && self.check_cluster(&node.peer, &node.identity).is_ok() {
            self.keep(node);
        }
    }

    /// Hands a failed connection to no further request. A newer one to the same address is kept. If there is
    /// none, and the failed one is silent, so is its address.
    pub fn disconnect(&self, node: &Arc<Node>) {
        node.retire();
        let dropped =
            self.slot(&node.peer, node.lane, |slot| slot.open.take_if(|open| Arc::ptr_eq(open, node)));
        if dropped.is_some() && node.liveness().is_silent(Instant::now()) {
            self.routes(|routes| routes.record_silence(&node.peer));
        }
    }

    /// Asks a node for its status over a connection that is not kept, and renews the login if that is due.
    /// Fails if one stage of the dial takes longer than `patience`.
    pub async fn probe(
        self: &Arc<Pool>,
        peer: &Peer,
        patience: Duration,
    ) -> Result<StatusResponse, NodeError> {
        let dial = Dial::new();
        let pool = Arc::downgrade(self);
        tokio::select! {
            node = open(&pool, peer, 0, &dial) => Ok(node?.identity.clone()),
            _ = dial.result_unless_overdue(patience) => Err(dial.no_answer()),
        }
    }

    fn slot<T>(&self, peer: &Peer, lane: usize, access: impl FnOnce(&mut ConnectionSlot) -> T) -> T {
        let mut state = self.state.lock().unwrap();
        let lanes =
            state.slots.entry(peer.clone()).or_insert_with(|| vec![ConnectionSlot::default(); self.lanes]);
        access(&mut lanes[lane])
    }

    fn join_or_start_dial(self: &Arc<Pool>, slot: &mut ConnectionSlot, peer: &Peer, lane: usize) -> Dial {
        if let Some(dial) = slot.dial.as_ref().filter(|dial| !dial.is_finished()) {
            return dial.clone();
        }

        let dial = slot.dial.insert(Dial::new()).clone();
        let guard = DialGuard(dial.clone());
        let pool = Arc::downgrade(self);
        let peer = peer.clone();
        tokio::spawn(async move {
            let DialGuard(dial) = &guard;
            let result = run_dial(&pool, &peer, lane, dial).await;
            let Some(pool) = pool.upgrade() else { return };

            match &result {
                Ok(node) => pool.keep(node),
                Err(_) => pool.routes(|routes| routes.record_silence(&peer)),
            }
            pool.slot(&peer, lane, |slot| slot.dial = None);
            dial.finish(result);
        });
        dial
    }

    /// Keeps a connection for later requests. The status of an unformed node changes within seconds, so that
    /// one is dialled again each time. So is a node that is too old or waits for the floor, because requests use a
    /// kept one unchecked.
    fn keep(&self, node: &Arc<Node>) {
        if node.cluster().is_some() {
            self.dropouts.record_board(&node.peer);
            self.cache_addresses(&node.peer, &node.identity);
            if !node.is_too_old() && !crate::view::waits_for_floor(&node.identity) {
                self.slot(&node.peer, node.lane, |slot| slot.open = Some(node.clone()));
            }
        }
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
                if state.clusters_seen.len() < CLUSTERS_SEEN_MAX && state.routes.given().contains(peer) {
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
        self.routes(|routes| routes.record_status(peer, identity));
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
            return Err(NodeError::Foreign(Reason::ClusterRecovered, RECOVERED.into()));
        }
        if is_own && !identity.members.is_empty() {
            self.name.clone_from(&identity.cluster_name);
            self.members = identity.members.iter().map(|member| member.node_id).collect();
        }
        Ok(())
    }
}

/// Runs a dial until it has a result, or until nobody wants one. It does not keep the pool alive meanwhile.
async fn run_dial(pool: &Weak<Pool>, peer: &Peer, lane: usize, dial: &Dial) -> DialResult {
    let until_unwanted = async {
        while dial.is_wanted() && pool.strong_count() > 0 {
            sleep(WANTED_CHECK_PERIOD).await;
        }
    };
    tokio::select! {
        node = open(pool, peer, lane, dial) => node.map(Arc::new),
        () = until_unwanted => Err(dial.no_answer()),
    }
}

/// Connects to `peer`, fetches its status, checks its cluster, and renews the login if that is due.
async fn open(pool: &Weak<Pool>, peer: &Peer, lane: usize, dial: &Dial) -> Result<Node, NodeError> {
    let upgrade = || pool.upgrade().ok_or_else(|| dial.no_answer());
    let network = upgrade()?.network.clone();
    let dropouts = upgrade()?.dropouts.clone();
    let login = upgrade()?.login.as_ref().map(ActiveLogin::current);
    // With a login, a node must prove its identity, even on this machine: while the node is down, any program
    // may use its port.
    let mut node = dial::race(|| {
        connect_and_identify(&*network, &dropouts, peer, lane, login.as_ref(), dial.reporter())
    })
    .await;

    let pool = upgrade()?;
    if let (Err(failure), Some(login)) = (&node, &pool.login)
        && (failure.is_revoked() || matches!(failure, NodeError::LockedOut(_)))
        && let Some(new) = login.replace_local().await?
    {
        node = dial::race(|| {
            connect_and_identify(&*network, &dropouts, peer, lane, Some(&new), dial.reporter())
        })
        .await;
    }
    let node = node?;

    pool.check_cluster(peer, &node.identity)?;
    if let Some(login) = &pool.login {
        login.renew_if_due(&node).await;
    }
    Ok(node)
}
