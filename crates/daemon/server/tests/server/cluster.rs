//! A cluster of three nodes inside the test process.
//!
//! Logs and states are in memory; blobs are in a temporary directory. The nodes are wired as in `rusty-kvd`,
//! and reach each other over loopback, on ports that the system picks. Tests wait for conditions, and wait
//! for a fixed time only to show that something does not happen.
//!
//! ```text
//! let cluster = Cluster::start().await;
//! cluster.write(0, "key", b"value").await.unwrap();             // at node 0
//! assert!(cluster.read(1, "key").await.unwrap() == b"value");   // at node 1
//! ```
//!
//! For more examples, see `failover.rs`, which stops and kills the leader, and `store.rs`, which tests
//! permissions, bucket limits and listings.
//!
//! The in-memory stores (`MemLog`, `MemGenerations`) and the fixtures need the feature `testing` of `storage`
//! and `store`. The simulator and the fuzzers enable it, so builds of the whole workspace have it. The
//! packages do not.

use std::{
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use config::{Config, Formation, HostEnv, Request};
use node::{
    Node,
    access::security::caller::{Caller, ProvenIdentity},
    engine::requests::read_barrier,
    startup::{PreparedNode, RunningNode, Stores},
};
use raft::NodeId;
use storage::{
    DataDir, LogStore as _, MemGenerations, MemLog, OpenedDataDir, StateGenerations as _, testing::Scratch,
};
use store::{Condition, Error, Handle, Key, Metadata, Store};
use tokio::{
    runtime::Runtime,
    sync::{Semaphore, SemaphorePermit},
};
use tokio_stream::StreamExt as _;

pub const NODES: usize = 3;
/// The limit of `retry` and `wait_for`. Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(5);
/// How many clusters may run at once; further tests wait. Each needs about 100 of the process's 1,024 open
/// files, and 150 MB in the temporary directory.
const CLUSTERS_MAX: usize = 4;

static CLUSTER_PERMITS: Semaphore = Semaphore::const_new(CLUSTERS_MAX);

/// A running cluster. Its methods name a node by its index, from 0; the node's id is that index plus 1.
pub struct Cluster {
    /// The nodes by index; `None` while a node is down.
    nodes: Vec<Option<TestNode>>,
    /// The nodes' listeners, held until the end so that no other socket gets the port of a node that is down.
    ports: Vec<TcpListener>,
    _dir: Scratch,
    /// Declared last, so that the next cluster starts only once this one's files are gone.
    _permit: SemaphorePermit<'static>,
}

/// The configuration and the disk with which a stopped node can start again.
pub struct StoppedNode {
    config: Config,
    disk: Disk,
}

impl StoppedNode {
    /// Discards the state, as a power cut before the first flush does. The node then needs a quorum to
    /// rebuild the state from its log.
    pub fn without_state(self) -> StoppedNode {
        StoppedNode { disk: (self.disk.0, Arc::new(MemGenerations::new())), ..self }
    }
}

/// A node's log and states, which are in memory but survive its restart.
type Disk = (Arc<MemLog>, Arc<MemGenerations>);

struct TestNode {
    store: Store,
    disk: Disk,
    /// Taken by a clean stop.
    running: Option<RunningNode>,
    /// Each node has a runtime of its own, because shutting that down ends the node's tasks.
    runtime: Option<Runtime>,
}

impl Cluster {
    /// Starts a cluster, and waits until a leader is elected and all nodes have the newest feature level.
    pub async fn start() -> Cluster {
        Cluster::start_with(|_| {}).await
    }

    /// Like `start`, but applies `change` to each node's configuration first.
    pub async fn start_with(change: impl Fn(&mut Config)) -> Cluster {
        let permit = CLUSTER_PERMITS.acquire().await.unwrap();
        let dir = Scratch::create();
        let listeners: Vec<_> = (0..NODES).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
        let ports: Vec<u16> =
            listeners.iter().map(|listener| listener.local_addr().unwrap().port()).collect();

        let start = |(index, listener): (usize, &TcpListener)| {
            let mut config = config(&dir.join(index.to_string()), ports[index], &ports);
            change(&mut config);
            Some(TestNode::start(config, NodeId(index as u64 + 1), listener.try_clone().unwrap(), None))
        };
        let nodes = listeners.iter().enumerate().map(start).collect();
        let cluster = Cluster { nodes, ports: listeners, _dir: dir, _permit: permit };

        for index in 0..NODES {
            let is_ready = async || read_barrier(cluster.node(index)).await.ok();
            wait_for("the cluster forms", is_ready).await;
        }
        cluster
    }

    pub fn store(&self, index: usize) -> &Store {
        &self.nodes[index].as_ref().expect("the node is up").store
    }

    pub fn node(&self, index: usize) -> &Arc<Node> {
        self.store(index).node()
    }

    /// Returns a handle for one request at this node, with all permissions.
    pub fn admin(&self, index: usize) -> Handle {
        self.store(index).handle(Caller { remote: None, proven: ProvenIdentity::Local })
    }

    /// Waits until all nodes that are up follow one of them. Returns the indices of the leader and its
    /// followers.
    pub async fn roles(&self) -> (usize, Vec<usize>) {
        let up = || (0..NODES).filter(|index| self.nodes[*index].is_some());
        let leader_of = |index| self.node(index).member()?.engine.status().leader;
        let is_leader = |index: &usize| up().all(|other| leader_of(other) == Some(self.node(*index).id()));
        let leader = wait_for("a leader is elected", async || up().find(is_leader)).await;
        (leader, up().filter(|index| *index != leader).collect())
    }

    /// Stops a node as SIGTERM does.
    pub async fn stop(&mut self, index: usize) -> StoppedNode {
        let mut node = self.nodes[index].take().expect("the node is up");
        let stopping = node.running.take().unwrap().stop();
        node.runtime.as_ref().unwrap().spawn(stopping).await.unwrap();
        StoppedNode { config: node.store.node().config().clone(), disk: node.disk.clone() }
    }

    pub fn start_again(&mut self, index: usize, stopped: StoppedNode) {
        let id = NodeId(index as u64 + 1);
        let listener = self.ports[index].try_clone().unwrap();
        self.nodes[index] = Some(TestNode::start(stopped.config, id, listener, Some(stopped.disk)));
    }

    /// Stops a node without notice to the others.
    pub fn kill(&mut self, index: usize) {
        self.nodes[index] = None;
    }

    /// Reads a key's whole value through this node.
    pub async fn read(&self, index: usize, name: &str) -> Result<Vec<u8>, Error> {
        retry(async || {
            let handle = self.admin(index);
            let chunks: Result<Vec<_>, _> =
                handle.stream(&handle.get(&key(name)).await?, 0).await?.collect().await;
            Ok(chunks?.concat())
        })
        .await
    }

    /// Stores a value of any size through this node.
    pub async fn write(&self, index: usize, name: &str, value: &[u8]) -> Result<(), Error> {
        retry(async || {
            let handle = self.admin(index);
            let mut upload = handle.upload(&key(name), Some(value.len() as u64)).await?;
            upload.write(value.to_vec().into()).await?;
            let mut uploaded = upload.finish(None).await?;
            let metadata = Metadata::written(store::now());
            handle.put(key(name), &mut uploaded, Condition::Always, metadata).await.map(drop)
        })
        .await
    }
}

impl TestNode {
    /// Starts a node on `disk`, or on an empty disk if that is `None`.
    fn start(config: Config, id: NodeId, listener: TcpListener, disk: Option<Disk>) -> TestNode {
        let OpenedDataDir { dir, anchor, formation, .. } = open_data_dir(&config, id);
        let disk =
            disk.unwrap_or_else(|| (Arc::new(MemLog::create(&formation)), Arc::new(MemGenerations::new())));
        let (log, generations) = disk.clone();
        let image = log.load(0).unwrap();
        let state = generations.open(0).unwrap();

        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let context = runtime.enter();

        let prepared =
            PreparedNode::new(config, Stores { dir, anchor, log, image, generations, state }).unwrap();
        let store = Store::new(prepared.node().clone());

        listener.set_nonblocking(true).unwrap();
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        let (running, _) = server::wiring::start(prepared, vec![listener]).unwrap();
        drop(context);

        TestNode { store, disk, running: Some(running), runtime: Some(runtime) }
    }
}

impl Drop for TestNode {
    fn drop(&mut self) {
        self.runtime.take().unwrap().shutdown_background();
        if let Some(member) = self.store.node().member()
            && self.running.is_some()
        {
            member.engine.stop();
        }
    }
}

/// Opens a node's data directory, which may have been used before.
///
/// The log is in memory, so a used directory has an anchor that its empty `raft/` contradicts. Both are
/// created again, and all other files are kept.
fn open_data_dir(config: &Config, id: NodeId) -> OpenedDataDir {
    let path = &config.data_dir;
    let old_dir = config.data_dir.with_extension("used");
    let is_used = fs::rename(path, &old_dir).is_ok();
    let opened = DataDir::open(path, id, config.cluster_name.as_str()).unwrap();

    if is_used {
        for item in fs::read_dir(&old_dir).unwrap() {
            let name = item.unwrap().file_name();
            if !path.join(&name).exists() {
                fs::rename(old_dir.join(&name), path.join(&name)).unwrap();
            }
        }
        fs::remove_dir_all(old_dir).unwrap();
    }
    opened
}

/// Configures a node that listens only on `port`, and talks only to the other `ports`.
fn config(data_dir: &Path, port: u16, ports: &[u16]) -> Config {
    let vars = vec![("HOME".into(), data_dir.into())];
    let host_env = HostEnv { default_file: PathBuf::new(), vars, hostname: format!("node{port}") };
    let mut config = config::load(&Request::default(), &host_env).unwrap();

    let peers =
        ports.iter().filter(|peer| **peer != port).map(|peer| format!("127.0.0.1:{peer}").parse().unwrap());
    config.formation = Formation::Peers(peers.collect());
    config.port = port;
    config.board = Some(port.to_string());
    config.data_dir = data_dir.into();
    config.socket = data_dir.join("control.sock");
    config.storage.low_mark_bytes = Some(1 << 20);
    // The temporary directory may be a tmpfs.
    config.storage.in_memory = config::InMemory::Allowed;

    let network = &mut config.network;
    network.mdns = None;
    network.mdns_when_closed = None;
    network.metrics = None;
    network.http = None;
    network.ftp = None;
    config
}

pub fn key(name: &str) -> Key {
    Key::new(name).unwrap()
}

/// Repeats a request while it fails with `Error::Node`, as during an election on a busy machine. Panics after
/// `TIMEOUT`.
pub async fn retry<T>(request: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    let started_at = Instant::now();
    loop {
        match request().await {
            Err(Error::Node(error)) => assert!(started_at.elapsed() < TIMEOUT, "{error}"),
            result => return result,
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Polls `condition` until it returns a value. Panics after `TIMEOUT`, with `what` in the message.
pub async fn wait_for<T>(what: &str, condition: impl AsyncFn() -> Option<T>) -> T {
    let started_at = Instant::now();
    loop {
        if let Some(value) = condition().await {
            return value;
        }
        assert!(started_at.elapsed() < TIMEOUT, "timed out waiting until {what}");
        tokio::time::sleep(POLL).await;
    }
}
