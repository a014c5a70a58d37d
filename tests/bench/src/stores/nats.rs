//! A NATS JetStream stream, configured like its key-value buckets, with three replicas that sync each
//! message.
//!
//! Its reads go to the leader, which does not confirm its leadership, so they are weaker than ours.

use std::{
    fs,
    path::Path,
    process::{Child, Command, Stdio},
};

use e2e::{Scratch, eventually, free_ports};

use super::{
    Caller, Connections, Store,
    nats_client::{NatsClient, make_stream},
};

const START_LIMIT_S: u64 = 30;

/// A running NATS cluster. Dropping it kills the nodes.
#[derive(Debug)]
pub struct Nats {
    nodes: Vec<Child>,
    /// The client address of the node that led the stream at the start.
    address: String,
    _scratch: Scratch,
}

impl Nats {
    /// Returns the version that the program reports.
    pub fn version(program: &Path) -> String {
        let output = Command::new(program).arg("--version").output();
        let text =
            output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
        text.trim().trim_start_matches("nats-server: v").into()
    }

    /// Starts three nodes of the program at `program` and makes the stream.
    pub async fn start(program: &Path) -> Result<Nats, String> {
        let scratch = Scratch::new("nats");
        // Three client ports, then three peer ports.
        let ports = free_ports::<6>();
        let routes: Vec<String> =
            ports[3..].iter().map(|port| format!("nats-route://127.0.0.1:{port}")).collect();

        let mut nodes = Vec::new();
        for node in 0..3 {
            let store = scratch.path().join(format!("n{node}"));
            let config = format!(
                "server_name: n{node}\nlisten: \"127.0.0.1:{}\"\njetstream {{ store_dir: {store:?}, \
                 sync_interval: always }}\n\
                 cluster {{ name: bench, listen: \"127.0.0.1:{}\", routes: {routes:?} }}\n",
                ports[node],
                ports[node + 3]
            );
            let path = scratch.path().join(format!("n{node}.conf"));
            fs::write(&path, config).map_err(|error| error.to_string())?;

            let mut command = Command::new(program);
            let child = command.arg("--config").arg(path).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
            nodes.push(child.map_err(|error| format!("{}: {error}", program.display()))?);
        }

        let mut nats = Nats { nodes, address: format!("127.0.0.1:{}", ports[0]), _scratch: scratch };
        let stream_info =
            eventually(START_LIMIT_S, "NATS makes a stream", || make_stream(&nats.address), Result::is_ok)
                .await?;

        let leader = stream_info["cluster"]["leader"]
            .as_str()
            .and_then(|name| name.strip_prefix('n'))
            .and_then(|node| node.parse::<usize>().ok());
        nats.address =
            format!("127.0.0.1:{}", ports[leader.ok_or("NATS does not say who leads its stream")?]);
        Ok(nats)
    }
}

impl Store for Nats {
    fn name(&self) -> &'static str {
        "NATS"
    }

    fn pids(&self) -> Vec<u32> {
        self.nodes.iter().map(Child::id).collect()
    }

    async fn callers(&self, clients: usize, connections: Connections) -> Vec<Caller> {
        let mut nats_clients = Vec::new();
        for _ in 0..connections.of(clients) {
            nats_clients.push(NatsClient::connect(&self.address).await.expect("the leader listens"));
        }
        (0..clients).map(|number| Caller::Nats(nats_clients[number % nats_clients.len()].clone())).collect()
    }
}

impl Drop for Nats {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}
