//! The interface of a store under measurement, and its implementation for rusty-kv.

use std::time::Duration;

use bytes::Bytes;
use client::{Client, Options, Targets, parse_peers};
use e2e::Cluster;
use prost::Message;
use proto::v1;
use tonic::transport::{Channel, Endpoint};

use super::{Caller, caller::Methods};

const CALL_TIMEOUT: Duration = Duration::from_secs(20);

/// A running store that the benchmarks can send requests to.
pub trait Store {
    fn name(&self) -> &'static str;

    /// Returns the ids of the server processes.
    fn pids(&self) -> Vec<u32>;

    /// Returns one caller for each of `clients` closed loops. They connect to the leader, except with
    /// `Api::UnaryAtFollower`.
    fn callers(&self, clients: usize, connections: Connections) -> impl Future<Output = Vec<Caller>>;
}

/// How many connections the clients have together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Connections {
    /// The clients share at most this many connections.
    Shared(usize),
    OneEach,
}

impl Connections {
    /// Returns the number of connections to open for this many clients.
    pub fn of(self, clients: usize) -> usize {
        match self {
            Connections::Shared(count) => count.min(clients),
            Connections::OneEach => clients,
        }
    }
}

/// How our cluster is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    /// Through our client library.
    Library,
    /// By one gRPC call per request, to the leader.
    Unary,
    /// By one gRPC call per request, to a follower.
    UnaryAtFollower,
}

/// Our cluster as a store under measurement.
pub struct RustyKv<'a> {
    name: &'static str,
    cluster: &'a Cluster,
    /// The index of the node that led when this was created.
    leader: usize,
    api: Api,
}

impl RustyKv<'_> {
    pub async fn new(cluster: &Cluster, api: Api) -> RustyKv<'_> {
        RustyKv { name: "rusty-kv", cluster, leader: cluster.settled().await, api }
    }

    /// Sets the name in the output, to tell two compared clusters apart.
    pub fn named(self, name: &'static str) -> Self {
        RustyKv { name, ..self }
    }
}

impl Store for RustyKv<'_> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn pids(&self) -> Vec<u32> {
        self.cluster.nodes.iter().map(|node| node.pid()).collect()
    }

    async fn callers(&self, clients: usize, connections: Connections) -> Vec<Caller> {
        let address = self.cluster.nodes[self.leader].address();
        match self.api {
            Api::Unary => plain_callers(&address, clients, connections, METHODS).await,
            Api::UnaryAtFollower => {
                let follower = &self.cluster.nodes[self.cluster.followers(self.leader)[0]];
                plain_callers(&follower.address(), clients, connections, METHODS).await
            }
            Api::Library => {
                let connections = connections.of(clients);
                // Clients that share connections share one `Client`. The others have one each, like separate
                // programs.
                let (handle_count, connections_per_handle) =
                    if connections < clients { (1, connections) } else { (clients, 1) };

                let mut handles = Vec::new();
                for _ in 0..handle_count {
                    let options = Options {
                        timeout: CALL_TIMEOUT,
                        connections: connections_per_handle,
                        login: self.cluster.login(),
                        ..Options::default()
                    };
                    let peers = parse_peers(&address).expect("addresses parse");
                    handles.push(
                        Client::connect(Targets::Given(peers), options).await.expect("nothing is sent yet"),
                    );
                }

                (0..clients).map(|number| Caller::Library(handles[number % handle_count].clone())).collect()
            }
        }
    }
}

pub const METHODS: Methods = Methods {
    put: "/rustykv.v1.Kv/Set",
    get: "/rustykv.v1.Kv/Get",
    encode_put: |key: Bytes, value: Bytes| {
        v1::SetRequest { key, value, ..Default::default() }.encode_to_vec()
    },
    encode_get: |key: Bytes| v1::GetRequest { key }.encode_to_vec(),
};

/// Connects to `address`, and returns `clients` callers for unary gRPC, spread evenly over the connections.
pub(super) async fn plain_callers(
    address: &str,
    clients: usize,
    connections: Connections,
    methods: Methods,
) -> Vec<Caller> {
    let mut channels: Vec<Channel> = Vec::new();
    for _ in 0..connections.of(clients) {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .expect("an address is a URL")
            .tcp_nodelay(true);
        channels.push(endpoint.connect().await.expect("the leader listens"));
    }

    (0..clients)
        .map(|number| Caller::Plain { channel: channels[number % channels.len()].clone(), methods })
        .collect()
}
