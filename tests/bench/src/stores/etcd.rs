//! Three etcd nodes on loopback with default syncs, from Debian's package, for comparison.

use std::{
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use e2e::{Scratch, eventually, free_ports};
use prost::Message;
use tonic::transport::Channel;

use super::{Caller, Connections, Store, caller::Methods, store::plain_callers};

/// A running etcd cluster. Dropping it kills the nodes.
#[derive(Debug)]
pub struct Etcd {
    nodes: Vec<Child>,
    /// The nodes' addresses for clients.
    pub(crate) addresses: Vec<String>,
    _scratch: Scratch,
}

/// The part of etcd's PutRequest that we use.
#[derive(Clone, PartialEq, Message)]
struct Put {
    #[prost(bytes = "bytes", tag = "1")]
    key: bytes::Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: bytes::Bytes,
}

/// The part of etcd's RangeRequest that we use.
#[derive(Clone, PartialEq, Message)]
struct Range {
    #[prost(bytes = "bytes", tag = "1")]
    key: bytes::Bytes,
}

impl Etcd {
    /// Returns the version that the program reports.
    pub fn version(program: &Path) -> String {
        let output = Command::new(program).arg("--version").env("ETCD_UNSUPPORTED_ARCH", "").output();
        let text =
            output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
        text.lines()
            .find_map(|line| line.strip_prefix("etcd Version: "))
            .unwrap_or("of unknown version")
            .trim()
            .into()
    }

    /// Starts three nodes of the program at `program` and waits until they serve.
    pub async fn start(program: &Path) -> Result<Etcd, String> {
        let scratch = Scratch::new("etcd");
        // Three client ports, then three peer ports.
        let ports = free_ports::<6>();
        let peers: Vec<String> =
            (0..3).map(|node| format!("n{node}=http://127.0.0.1:{}", ports[node + 3])).collect();

        let mut nodes = Vec::new();
        for node in 0..3 {
            let url = |port: u16| format!("http://127.0.0.1:{port}");
            let (client, peer) = (url(ports[node]), url(ports[node + 3]));
            let mut command = Command::new(program);
            command
                .args(["--name", &format!("n{node}"), "--data-dir"])
                .arg(scratch.path().join(format!("n{node}")));
            command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
            command.args([
                "--initial-cluster",
                &peers.join(","),
                "--initial-cluster-state",
                "new",
                "--log-level",
                "error",
            ]);

            let child =
                command.env("ETCD_UNSUPPORTED_ARCH", "").stdout(Stdio::null()).stderr(Stdio::null()).spawn();
            nodes.push(child.map_err(|error| format!("{}: {error}", program.display()))?);
        }

        let addresses = ports[..3].iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let etcd = Etcd { nodes, addresses, _scratch: scratch };
        for address in &etcd.addresses {
            let caller = Caller::Plain { channel: channel_to(address), methods: METHODS };
            eventually(30, "etcd serves", || caller.put("warm".into(), "x".into()), Result::is_ok).await?;
        }
        Ok(etcd)
    }

    /// Waits for a leader, and returns its index in `addresses`.
    pub(crate) async fn leader(&self) -> usize {
        let find = async || {
            for (index, address) in self.addresses.iter().enumerate() {
                let status = status_of(address).await;
                if status.header.is_some_and(|header| header.member_id == status.leader) {
                    return Some(index);
                }
            }
            None
        };
        eventually(30, "etcd has a leader", find, Option::is_some).await.expect("just checked")
    }

    pub(crate) async fn revision(&self) -> u64 {
        status_of(&self.addresses[self.leader().await]).await.header.expect("the leader answers").revision
    }
}

impl Store for Etcd {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn pids(&self) -> Vec<u32> {
        self.nodes.iter().map(Child::id).collect()
    }

    async fn callers(&self, clients: usize, connections: Connections) -> Vec<Caller> {
        // Measuring at a follower would be unfair, because it forwards proposals.
        plain_callers(&self.addresses[self.leader().await], clients, connections, METHODS).await
    }
}

/// The methods that etcd's own client calls. Its reads are linearizable by default.
pub const METHODS: Methods = Methods {
    put: "/etcdserverpb.KV/Put",
    get: "/etcdserverpb.KV/Range",
    encode_put: |key, value| Put { key, value }.encode_to_vec(),
    encode_get: |key| Range { key }.encode_to_vec(),
};

impl Drop for Etcd {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// The part of etcd's StatusResponse that we use.
#[derive(Clone, PartialEq, Message)]
struct Status {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(uint64, tag = "3")]
    revision: u64,
}

/// Asks a node for its status, which is empty if the node does not answer.
async fn status_of(address: &str) -> Status {
    let answer =
        e2e::call_raw(channel_to(address), "/etcdserverpb.Maintenance/Status", bytes::Bytes::new()).await;
    answer.ok().and_then(|bytes| Status::decode(bytes).ok()).unwrap_or_default()
}

fn channel_to(address: &str) -> Channel {
    Channel::from_shared(format!("http://{address}")).expect("a URL").connect_lazy()
}
