//! A cluster of real node processes: configures and starts them, waits for them to agree, and connects
//! clients.
//!
//! Nodes are named by their index in `Cluster::nodes`. An *open* cluster has no authentication on its gRPC
//! port. A *closed* one uses mutual TLS, and admits boards and users by tokens. A wait that times out panics.

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use client::{Client, Login, Logins, Options, Targets, parse_peers};
use proto::v1::{LearnerIntent, Role, StatusResponse};
use tokio::task::JoinSet;

use crate::binaries::control_server;
use crate::command_line::{client, token_in};
use crate::deadline::eventually;
use crate::kv::Kv;
use crate::lan::Board;
use crate::node::Node;
use crate::output::output_text;
use crate::ports::free_port;
use crate::scratch::Scratch;
use crate::tls::TlsClient;

/// The limit for waits on the cluster: enough for several elections and the recovery of a database.
const SETTLE_LIMIT_S: u64 = 60;

/// How the nodes find each other.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Discovery {
    /// Each node is given the addresses of the others.
    Peers,
    /// By mDNS on loopback. All nodes form the cluster together.
    Mdns,
    /// Also by mDNS, but only the first node forms a cluster, with itself as the only member. The others wait
    /// to be added.
    Alone,
}

/// The configuration in the Debian package, which suits memory cards and Wi-Fi.
const PACKAGED_CONFIG: &str = include_str!("../../../packaging/rusty-kv.toml");
/// The first passive FTP port, and the number of such ports per node. They are below the range of
/// [`free_port`].
const PASSIVE_FIRST_PORT: u16 = 20_000;
const PASSIVE_PORTS_PER_NODE: usize = 40;
/// The port of the node on each board of a LAN.
const LAN_PORT: u16 = 50_051;

/// The nodes of a test, and the scratch directory that holds their files.
#[derive(Debug)]
pub struct Cluster {
    // Declared first, so that the nodes are dropped before their directory is removed.
    pub nodes: Vec<Node>,
    scratch: Scratch,
    name: String,
    /// `None` unless the cluster is closed.
    inside: Option<Inside>,
}

/// Credentials for access to a closed cluster.
#[derive(Debug)]
struct Inside {
    /// A join token for any number of boards.
    token: String,
    /// An administrator's login.
    login: Login,
}

impl Cluster {
    /// Configures the nodes without starting them.
    pub fn new(test: &str, count: usize, discovery: Discovery) -> Cluster {
        let scratch = Scratch::new(test);
        let name = scratch
            .path()
            .file_name()
            .expect("it has a name")
            .to_string_lossy()
            .to_lowercase()
            .replace('_', "-");
        // A cluster name has at most 32 characters. The end of the name distinguishes tests and runs.
        let name = name[name.len().saturating_sub(32)..].trim_start_matches('-').to_owned();

        let mut nodes: Vec<Node> = (1..=count)
            .map(|number| Node::new(scratch.path(), &format!("node{number}"), free_port()))
            .collect();
        let addresses: Vec<String> = nodes.iter().map(Node::address).collect();
        for (index, node) in nodes.iter_mut().enumerate() {
            node.args = vec!["--cluster".into(), name.clone()];
            match discovery {
                Discovery::Peers => {
                    let others = addresses.iter().enumerate().filter(|(other, _)| *other != index);
                    let others: Vec<&str> = others.map(|(_, address)| address.as_str()).collect();
                    node.args.extend(["--peers".into(), others.join(",")]);
                }
                Discovery::Mdns => {
                    node.args.extend(["--expect", &count.to_string(), "--interface", "lo"].map(String::from))
                }
                Discovery::Alone if index == 0 => {
                    node.args.extend(["--expect", "1", "--interface", "lo"].map(String::from))
                }
                Discovery::Alone => node.args.extend(["--interface", "lo"].map(String::from)),
            }
        }

        Cluster { nodes, scratch, name, inside: None }
    }

    /// Uses the timing of the packaged configuration, for tests in which an election would be a failure. With
    /// the default timing, a busy machine causes some elections.
    pub fn with_slow_timing(mut self) -> Cluster {
        let timing = [("HEARTBEAT_MS", "200"), ("ELECTION_MIN_MS", "1000"), ("ELECTION_MAX_MS", "2000")];
        timing.iter().for_each(|(key, value)| self.set(&format!("RUSTY_KV_TIMING_{key}"), value));
        self
    }

    /// Makes all nodes also serve HTTP, from their next start.
    pub fn serving_http(mut self) -> Cluster {
        for node in &mut self.nodes {
            node.http = Some(free_port());
        }
        self
    }

    /// Makes all nodes also serve metrics, from their next start.
    pub fn serving_metrics(mut self) -> Cluster {
        for node in &mut self.nodes {
            node.env.push((crate::node::METRICS_VARIABLE.into(), format!("127.0.0.1:{}", free_port())));
        }
        self
    }

    /// Makes all nodes also serve FTP, from their next start.
    pub fn serving_ftp(mut self) -> Cluster {
        for (first, node) in (PASSIVE_FIRST_PORT..).step_by(PASSIVE_PORTS_PER_NODE).zip(&mut self.nodes) {
            node.ftp = Some(free_port());
            let ports = format!("{first}-{}", first + PASSIVE_PORTS_PER_NODE as u16 - 1);
            node.env.push(("RUSTY_KV_NETWORK_FTP_PASSIVE_PORTS".into(), ports));
        }
        self
    }

    /// Uses the default free-space marks. They determine how often the database compacts, so benchmarks need
    /// them.
    pub fn with_usual_marks(mut self) -> Cluster {
        self.set("RUSTY_KV_STORAGE_LOW_MARK_MIB", "0");
        self
    }

    /// Starts three nodes, which form a cluster with a leader.
    pub async fn of_three(test: &str) -> Cluster {
        Cluster::new(test, 3, Discovery::Peers).formed().await
    }

    /// Starts the nodes and waits until they have formed a cluster with a leader.
    pub async fn formed(mut self) -> Cluster {
        self.start();
        self.settled().await;
        self
    }

    /// Like [`of_three`](Cluster::of_three), but closed: the nodes use TLS with each other and with all
    /// clients.
    pub async fn closed_of_three(test: &str) -> Cluster {
        Cluster::new(test, 3, Discovery::Mdns).closed().await
    }

    /// Starts the nodes, and forms a closed cluster in which all of them are voters.
    pub async fn closed(mut self) -> Cluster {
        for node in &mut self.nodes {
            node.args = ["--cluster", &self.name, "--interface", "lo"].map(String::from).into();
        }
        self.close(self.nodes.len()).await;
        self
    }

    /// Configures one node on each board, with the packaged configuration. The nodes are not started, and
    /// belong to no cluster until [`close`](Cluster::close).
    pub fn on_lan(test: &str, boards: &[Board]) -> Cluster {
        let mut cluster = Cluster::new(test, boards.len(), Discovery::Mdns);
        for (node, board) in cluster.nodes.iter_mut().zip(boards) {
            (node.host, node.port) = (board.address.to_string(), LAN_PORT);
            node.network = Some(board.network.clone());
            node.config = PACKAGED_CONFIG.into();
            node.args = ["--cluster", &cluster.name].map(String::from).into();
        }
        cluster
    }

    /// Like [`on_lan`](Cluster::on_lan), but the nodes find each other by mDNS and together form a cluster
    /// that is open to everybody.
    pub fn open_on_lan(test: &str, boards: &[Board]) -> Cluster {
        let mut cluster = Cluster::on_lan(test, boards);
        for node in &mut cluster.nodes {
            node.args.extend(["--expect", &boards.len().to_string(), "--insecure"].map(String::from));
        }
        cluster
    }

    /// Starts all nodes. The first one creates a closed cluster, the others find it by mDNS and join, and
    /// `voters` of them become voters. The user of the command line logs in as administrator. Returns the
    /// index of the leader.
    pub async fn close(&mut self, voters: usize) -> usize {
        self.start();
        self.wait_until_up(0).await;
        let token = token_in(&self.cli_on_board(0, &["cluster", "create", "--voters", &voters.to_string()]));

        let admin = token_in(&self.cli_on_board(0, &["token", "new", "--client", "--role", "admin"]));
        self.cli(&["login", &admin], 0);
        let login = Logins::at(self.path().join(".config/rusty-kv/logins"))
            .matching(Some(&self.name))
            .expect("its file is in order")
            .pop()
            .expect("it has just logged in");
        self.inside = Some(Inside { token, login });
        self.nodes[0].tls = self.tls();

        for index in 1..self.nodes.len() {
            self.join_node(index).await;
        }

        let has_all_voters =
            |leader: &StatusResponse| leader.members.iter().filter(|member| member.voter).count() == voters;
        eventually(
            SETTLE_LIMIT_S,
            "as many voters as wanted",
            || self.leader_status(),
            |leader| has_all_voters(leader) && !is_changing(leader),
        )
        .await;
        self.settled().await
    }

    /// Lets a running node that belongs to no cluster join the closed cluster, which it finds by mDNS.
    pub async fn join_node(&mut self, index: usize) {
        self.wait_until_up(index).await;
        let join = || async { self.nodes[index].local_cli(&["cluster", "join", self.token()]) };
        // A join is refused while another membership change is in progress.
        eventually(SETTLE_LIMIT_S, "a board is let in", join, |output| output.status.success()).await;
        self.nodes[index].tls = self.tls();
    }

    /// The token with which boards join a closed cluster.
    pub fn token(&self) -> &str {
        &self.inside.as_ref().expect("the cluster is closed").token
    }

    /// Waits until the node accepts connections on its Unix socket.
    pub async fn wait_until_up(&self, index: usize) {
        let node = &self.nodes[index];
        // The socket file of an earlier run may still exist, but accepts no connection.
        let answers = async || std::os::unix::net::UnixStream::connect(node.socket()).is_ok();
        eventually(SETTLE_LIMIT_S, &format!("{} is up", node.name), answers, |up| *up).await;
    }

    /// Runs the command line as root on a board, and returns its output. Panics if the command fails.
    #[track_caller]
    fn cli_on_board(&self, index: usize, args: &[&str]) -> String {
        let output = self.nodes[index].local_cli(args);
        let printed = output_text(&output);
        assert!(output.status.success(), "{args:?}: {printed}");
        printed
    }

    /// The administrator's login; `None` unless the cluster is closed.
    pub fn login(&self) -> Option<Login> {
        self.inside.as_ref().map(|inside| inside.login.clone())
    }

    /// The administrator's credentials for connections, if the cluster is closed.
    pub fn tls(&self) -> Option<TlsClient> {
        self.login().as_ref().map(TlsClient::of)
    }

    /// Sets an environment variable of all nodes. It applies from their next start.
    pub fn set(&mut self, variable: &str, value: &str) {
        for node in &mut self.nodes {
            node.env.push((variable.into(), value.into()));
        }
    }

    /// Makes all nodes run the control build with this planted fault, from their next start.
    pub fn plant(&mut self, fault: &str) {
        for node in &mut self.nodes {
            node.program = control_server();
            node.env.push(("RUSTY_KV_PLANTED".into(), fault.into()));
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Starts all nodes, without waiting for them to form a cluster.
    pub fn start(&mut self) {
        for node in &mut self.nodes {
            node.start();
        }
    }

    /// The scratch directory, which is also the home directory of the command line.
    pub fn path(&self) -> &Path {
        self.scratch.path()
    }

    /// Configures another node with the same cluster name, which uses mDNS. The node is neither started nor
    /// added to `nodes`.
    pub fn outsider(&self, name: &str) -> Node {
        let mut node = Node::new(self.path(), name, free_port());
        node.args = ["--cluster", &self.name, "--expect", &self.nodes.len().to_string(), "--interface", "lo"]
            .map(String::from)
            .into();
        node
    }

    /// The status of each node; `None` if it does not answer.
    pub async fn statuses(&self) -> Vec<Option<StatusResponse>> {
        let mut requests = JoinSet::new();
        for (index, node) in self.nodes.iter().enumerate().filter(|(_, node)| node.is_running()) {
            let kv = node.kv();
            requests.spawn(async move { (index, kv.status().await.ok()) });
        }

        let mut statuses = vec![None; self.nodes.len()];
        while let Some(answer) = requests.join_next().await {
            let (index, status) = answer.expect("asking does not panic");
            statuses[index] = status;
        }
        statuses
    }

    /// Waits until all running nodes belong to one cluster and follow the same leader. Returns the leader's
    /// index.
    pub async fn settled(&self) -> usize {
        let statuses = eventually(
            SETTLE_LIMIT_S,
            "one cluster with a leader",
            || self.statuses(),
            |statuses| self.leader_of(statuses).is_some(),
        )
        .await;
        self.leader_of(&statuses).expect("just seen")
    }

    /// The index of the leader, if all running nodes report the same one.
    pub fn leader_of(&self, statuses: &[Option<StatusResponse>]) -> Option<usize> {
        let running: Vec<&StatusResponse> = statuses
            .iter()
            .zip(&self.nodes)
            .filter(|(_, node)| node.is_running())
            .map(|(status, _)| status.as_ref())
            .collect::<Option<_>>()?;

        let leader = statuses
            .iter()
            .position(|status| status.as_ref().is_some_and(|status| status.role() == Role::Leader))?;
        let leader_status = statuses[leader].as_ref()?;

        let agree = |status: &&StatusResponse| {
            status.leader_id == leader_status.node_id
                && status.term == leader_status.term
                && status.cluster_id == leader_status.cluster_id
        };
        (!leader_status.cluster_id.is_empty() && running.iter().all(agree)).then_some(leader)
    }

    /// Waits until a node reports that it leads, and returns its status. If several do, the highest term
    /// wins. The other nodes need not agree.
    pub async fn leader_status(&self) -> StatusResponse {
        let leader = |statuses: Vec<Option<StatusResponse>>| {
            let leaders = statuses.into_iter().flatten().filter(|status| status.role() == Role::Leader);
            leaders.max_by_key(|status| status.term)
        };
        eventually(
            SETTLE_LIMIT_S,
            "a leader is elected",
            async || leader(self.statuses().await),
            Option::is_some,
        )
        .await
        .expect("just seen")
    }

    /// The index of the leader, if all running members report the same one. Running nodes that are not
    /// members must have answered too, but need not agree.
    pub fn leader_of_members(&self, statuses: &[Option<StatusResponse>]) -> Option<usize> {
        let running = statuses.iter().enumerate().filter(|(index, _)| self.nodes[*index].is_running());
        let all: Vec<(usize, &StatusResponse)> =
            running.map(|(index, status)| Some((index, status.as_ref()?))).collect::<Option<_>>()?;

        let leaders = all.iter().filter(|(_, status)| status.role() == Role::Leader);
        let (leader, leader_status) = leaders.max_by_key(|(_, status)| status.term)?;

        let agrees = |(_, status): &(usize, &StatusResponse)| {
            let is_member = leader_status.members.iter().any(|member| member.node_id == status.node_id);
            let follows = status.leader_id == leader_status.node_id && status.term == leader_status.term;
            !is_member || follows && status.cluster_id == leader_status.cluster_id
        };
        all.iter().all(agrees).then_some(*leader)
    }

    /// The indexes of the nodes that still report a cluster id, but that the leader no longer lists as
    /// members.
    pub async fn removed(&self) -> Vec<usize> {
        let before = self.statuses().await;
        // Read after the statuses, so that a node that was added in the meantime is included.
        let members = self.leader_status().await.members;
        let is_removed = |status: &StatusResponse| {
            !status.cluster_id.is_empty() && members.iter().all(|member| member.node_id != status.node_id)
        };
        (0..before.len()).filter(|index| before[*index].as_ref().is_some_and(is_removed)).collect()
    }

    /// Waits until the leader lists this node as pending, that is, outside the cluster. Returns its node id.
    pub async fn wait_pending(&self, index: usize) -> u64 {
        let pending_id = async || {
            let own = self.kv(index).status().await.ok().filter(|status| status.cluster_id.is_empty())?;
            self.leader_status()
                .await
                .pending
                .iter()
                .any(|pending| pending.node_id == own.node_id)
                .then_some(own.node_id)
        };

        let what = format!("{} is outside and seen", self.nodes[index].name);
        eventually(SETTLE_LIMIT_S, &what, pending_id, Option::is_some).await.expect("just seen")
    }

    /// Waits until all nodes are running, have applied the same entries, and lack no blob. Then checks that
    /// their states are equal.
    pub async fn converged(&self) {
        let converged = |statuses: &Vec<Option<StatusResponse>>| {
            let Some(all) = statuses.iter().map(Option::as_ref).collect::<Option<Vec<_>>>() else {
                return false;
            };
            all.iter().all(|status| {
                status.applied_index == all[0].applied_index
                    && status.applied_index == status.last_index
                    && status.blobs_missing == 0
            })
        };
        let statuses =
            eventually(SETTLE_LIMIT_S, "all nodes have applied the same", || self.statuses(), converged)
                .await;

        let hashes: Vec<_> = statuses.iter().flatten().map(|status| &status.state_hash).collect();
        assert!(
            hashes.windows(2).all(|pair| pair[0] == pair[1] && !pair[0].is_empty()),
            "states differ: {hashes:?}"
        );
    }

    /// Waits until no node lacks a blob.
    pub async fn blobs_replicated(&self, seconds: u64) {
        let complete = |statuses: &Vec<Option<StatusResponse>>| {
            statuses.iter().all(|status| status.as_ref().is_some_and(|status| status.blobs_missing == 0))
        };
        eventually(seconds, "each node has all blobs", || self.statuses(), complete).await;
    }

    /// The addresses of all nodes, as `--addr` takes them.
    pub fn addresses(&self) -> String {
        self.nodes.iter().map(Node::address).collect::<Vec<_>>().join(",")
    }

    /// Runs the command line with the addresses of all nodes.
    pub fn command(&self, args: &[&str]) -> Output {
        client(self.path(), &[&["--addr", &self.addresses()], args].concat())
    }

    /// Runs the command line, checks its exit code, and returns all its output.
    #[track_caller]
    pub fn cli(&self, args: &[&str], code: i32) -> String {
        let output = self.command(args);
        let printed = output_text(&output);
        assert_eq!(output.status.code(), Some(code), "{args:?}: {printed}");
        printed
    }

    /// The indexes of all nodes except `leader`.
    pub fn followers(&self, leader: usize) -> Vec<usize> {
        (0..self.nodes.len()).filter(|index| *index != leader).collect()
    }

    /// Returns a client of the library, which follows the leader and retries.
    pub async fn client(&self, timeout: Duration) -> Client {
        self.client_at(&self.addresses(), timeout).await
    }

    /// Like [`client`](Cluster::client), but asks this node first, and the others if it has to.
    pub async fn client_at_node(&self, index: usize, timeout: Duration) -> Client {
        self.client_at(&self.nodes[index].address(), timeout).await
    }

    async fn client_at(&self, addresses: &str, timeout: Duration) -> Client {
        let peers = parse_peers(addresses).expect("addresses parse");
        let options = Options { timeout, stall: timeout, login: self.login(), ..Options::default() };
        Client::connect(Targets::Given(peers), options).await.expect("nothing is sent yet")
    }

    /// Returns a plain gRPC client of one node.
    pub fn kv(&self, index: usize) -> Kv {
        self.nodes[index].kv()
    }

    /// Asserts that no node has logged a panic.
    pub fn assert_no_panics(&self) {
        for node in &self.nodes {
            node.assert_no_panic();
        }
    }
}

/// Whether the set of voters is changing, or will change without a further request.
pub fn is_changing(leader: &StatusResponse) -> bool {
    let is_pending = |intent| matches!(intent, LearnerIntent::Promote | LearnerIntent::Replace);
    !leader.membership_change.is_empty()
        || leader.members.iter().any(|member| member.outgoing_voter || is_pending(member.intent()))
}
