//! Three Garage nodes that keep three copies, for comparison. They listen on loopback and contact only each other.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use e2e::{
    Scratch, eventually, free_ports,
    web::{AccessKey, Endpoint},
};

const START_LIMIT_S: u64 = 20;

/// A running Garage cluster. Dropping it kills the nodes.
pub struct Garage {
    program: PathBuf,
    nodes: Vec<Child>,
    /// The S3 endpoint of each node.
    pub endpoints: Vec<Endpoint>,
    scratch: Scratch,
}

impl Garage {
    /// Starts the cluster, and returns once each node serves `bucket`. Without `fsync`, Garage has its
    /// default settings.
    pub async fn start(program: &Path, fsync: bool, bucket: &str) -> Garage {
        let key = AccessKey { id: format!("GK{}", random_hex::<12>()), secret: random_hex::<32>() };
        let rpc_ports = free_ports::<3>();
        let s3_ports = free_ports::<3>();
        let rpc_secret = random_hex::<32>();
        let endpoint = |port| Endpoint { address: format!("127.0.0.1:{port}"), key: key.clone() };
        let mut garage = Garage {
            program: program.into(),
            nodes: Vec::new(),
            endpoints: s3_ports.map(endpoint).into(),
            scratch: Scratch::new("garage"),
        };

        for (node, rpc_port) in rpc_ports.into_iter().enumerate() {
            let dir = garage.dir(node);
            let rpc = format!("127.0.0.1:{rpc_port}");
            let s3 = garage.endpoints[node].address.as_str();
            let rpc_secret = rpc_secret.as_str();
            let rpc = rpc.as_str();
            // Without a public address, Garage would announce that of another interface.
            let config = toml::toml! {
                metadata_dir = "meta"
                data_dir = "data"
                replication_factor = 3
                metadata_fsync = fsync
                data_fsync = fsync
                rpc_bind_addr = rpc
                rpc_public_addr = rpc
                rpc_secret = rpc_secret

                [s3_api]
                api_bind_addr = s3
                s3_region = "us-east-1"
            };
            fs::create_dir(&dir).expect("the scratch directory is writable");
            fs::write(dir.join("garage.toml"), config.to_string()).expect("the directory is writable");

            let log = File::create(dir.join("log")).expect("the directory is writable");
            let server = garage.command(node).arg("server").stdout(Stdio::null()).stderr(log).spawn();
            garage.nodes.push(server.unwrap_or_else(|error| panic!("{}: {error}", program.display())));
        }

        garage.form().await;
        garage.run(0, &["bucket", "create", bucket]).await;
        garage.run(0, &["key", "import", "--yes", &key.id, &key.secret]).await;
        garage.run(0, &["bucket", "allow", "--read", "--write", bucket, "--key", &key.id]).await;

        for endpoint in &garage.endpoints {
            let path = format!("{bucket}/ready");
            let put = async || endpoint.put(&path, "ready").await.ok().map(|response| response.status);
            eventually(START_LIMIT_S, "Garage serves", put, |status| *status == Some(200)).await;
        }
        garage
    }

    pub fn pids(&self) -> Vec<u32> {
        self.nodes.iter().map(Child::id).collect()
    }

    /// Connects each node to the others, and gives each a zone of its own.
    async fn form(&self) {
        let mut addresses = Vec::new();
        for node in 0..self.nodes.len() {
            addresses.push(self.run(node, &["node", "id", "--quiet"]).await);
            for earlier in &addresses[..node] {
                self.run(node, &["node", "connect", earlier]).await;
            }
        }

        for (node, address) in addresses.iter().enumerate() {
            let (id, _) = address.split_once('@').expect("Garage prints ID@ADDRESS");
            let zone = format!("zone{node}");
            self.run(0, &["layout", "assign", "--zone", &zone, "--capacity", "100G", id]).await;
        }
        self.run(0, &["layout", "apply", "--version", "1"]).await;
    }

    /// Repeats a command until it succeeds, because the nodes may still be starting. Returns its output.
    async fn run(&self, node: usize, args: &[&str]) -> String {
        let run = async || self.command(node).args(args).output().expect("it has started before");
        let what = format!("garage {}", args.join(" "));
        let output = eventually(START_LIMIT_S, &what, run, |output| output.status.success()).await;
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Prepares a call of the Garage program with this node's configuration.
    fn command(&self, node: usize) -> Command {
        let mut command = Command::new(&self.program);
        // Inherited environment variables could name another cluster. By default, Garage logs each request.
        command.env_clear().env("RUST_LOG", "warn").stdin(Stdio::null());
        command.current_dir(self.dir(node)).args(["--config", "garage.toml"]);
        command
    }

    fn dir(&self, node: usize) -> PathBuf {
        self.scratch.path().join(format!("node{node}"))
    }
}

impl Drop for Garage {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

fn random_hex<const BYTES: usize>() -> String {
    let mut bytes = [0; BYTES];
    ring::rand::SecureRandom::fill(&ring::rand::SystemRandom::new(), &mut bytes)
        .expect("the kernel has them");
    hex::encode(bytes)
}
