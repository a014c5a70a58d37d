//! `--only h2load`: plain gRPC calls for one key, from an independent load generator, optionally beside etcd.
//!
//! The stores take turns, and leader is compared with leader, and follower with follower. `h2load` sees only
//! the HTTP status, so writes are verified by the store's revision, and reads by the bytes received.
//! Each store has three nodes on loopback, without TLS. Our `Set` and `Get` stand beside etcd's `Put` and `Range`.

use std::{fs, path::Path, process::Command, time::Duration};

use bytes::Bytes;
use e2e::{Cluster, Discovery, Noise};
use tokio::{task::block_in_place, time::sleep};

use crate::{
    Etcd, Kind, Table, VALUE_BYTES,
    stores::{ETCD_METHODS, Methods, OUR_METHODS},
};

/// A rate is the median of this many turns.
const ROUNDS: usize = 7;
/// The pause after a turn, in which the followers finish their work.
const PAUSE: Duration = Duration::from_millis(200);
const KEY: Bytes = Bytes::from_static(b"k");
const LOADS: [Load; 3] = [
    Load { connections: 1, streams: 1, calls: 1_000 },
    Load { connections: 8, streams: 8, calls: 12_000 },
    Load { connections: 10, streams: 50, calls: 12_000 },
];

/// The calls of one turn.
#[derive(Clone, Copy)]
struct Load {
    connections: u64,
    /// The concurrent calls on each connection.
    streams: u64,
    calls: u64,
}

/// The node that gets the calls.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    Leader,
    Follower,
}

enum Target<'a> {
    Ours(&'a Cluster),
    Etcd(&'a Etcd),
}

pub async fn h2load(etcd: Option<&Etcd>) {
    let cluster = Cluster::new("bench-h2load", 3, Discovery::Peers).with_usual_marks().formed().await;
    let targets: Vec<_> = [Target::Ours(&cluster)].into_iter().chain(etcd.map(Target::Etcd)).collect();

    let mut table = Table::new("rusty-kv", "etcd");
    let mut concurrent_ratios = Vec::new();
    for kind in [Kind::Writes, Kind::Reads] {
        for (role, place) in [(Role::Leader, "the leader"), (Role::Follower, "a follower")] {
            for load in LOADS {
                let clients = load.connections * load.streams;
                let what = format!("{} at {place}, {clients} clients", kind.name());
                println!("measuring {what}");

                let rates = median_rates(&targets, kind, role, load, cluster.path()).await;
                table.add(format!("{what}, per s"), rates[0], rates.get(1).copied());
                if let [ours, theirs] = rates[..]
                    && clients > 1
                {
                    concurrent_ratios.push(ours / theirs);
                }
            }
        }
    }

    table.print();
    if !concurrent_ratios.is_empty() {
        let mean = concurrent_ratios.iter().product::<f64>().powf(1.0 / concurrent_ratios.len() as f64);
        println!("geometric mean of the rows with concurrent clients: {mean:.2}x");
    }
}

/// Lets the targets take turns, and returns the calls per second of each.
async fn median_rates(targets: &[Target<'_>], kind: Kind, role: Role, load: Load, dir: &Path) -> Vec<f64> {
    let mut rates = vec![Vec::new(); targets.len()];
    for _ in 0..ROUNDS {
        for (target, rates) in targets.iter().zip(&mut rates) {
            rates.push(target.take_turn(kind, role, load, dir).await);
        }
    }

    let median = |rates: &mut Vec<f64>| *rates.select_nth_unstable_by(ROUNDS / 2, f64::total_cmp).1;
    rates.iter_mut().map(median).collect()
}

impl Target<'_> {
    /// Runs `h2load` once, and returns its calls per second. Panics if the store has not executed them all.
    async fn take_turn(&self, kind: Kind, role: Role, load: Load, dir: &Path) -> f64 {
        let methods = self.methods();
        let (method, message) = match kind {
            Kind::Writes => {
                (methods.put, (methods.encode_put)(KEY, Noise::new(1, VALUE_BYTES as u64).into_bytes()))
            }
            Kind::Reads => (methods.get, (methods.encode_get)(KEY)),
        };
        // gRPC puts a compression flag and the length before each message.
        let body = dir.join("request");
        let frame = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
        fs::write(&body, frame).expect("the scratch directory is writable");

        let url = format!("http://{}{method}", self.address(role).await);
        let revision_before = self.revision().await;
        let output = block_in_place(|| run_h2load(&url, &body, load));
        sleep(PAUSE).await;

        let executed = match kind {
            Kind::Writes => self.revision().await - revision_before,
            Kind::Reads => number_before(&output, ") data") as u64 / VALUE_BYTES as u64,
        };
        assert!(executed >= load.calls, "{url} has executed only {executed} calls:\n{output}");
        number_before(&output, " req/s")
    }

    fn methods(&self) -> Methods {
        match self {
            Target::Ours(_) => OUR_METHODS,
            Target::Etcd(_) => ETCD_METHODS,
        }
    }

    /// Returns the address of a node that has this role now.
    async fn address(&self, role: Role) -> String {
        let (addresses, leader) = match self {
            Target::Ours(cluster) => {
                (cluster.nodes.iter().map(|node| node.address()).collect(), cluster.settled().await)
            }
            Target::Etcd(etcd) => (etcd.addresses.clone(), etcd.leader().await),
        };
        let index = if role == Role::Leader { leader } else { (leader + 1) % addresses.len() };
        addresses[index].clone()
    }

    /// Returns a number that each write raises by one.
    async fn revision(&self) -> u64 {
        match self {
            Target::Ours(cluster) => {
                let written = cluster.cli(&["-o", "json", "set", "mark", "x"], 0);
                let written: serde_json::Value = serde_json::from_str(&written).expect("the output is JSON");
                written["modify_revision"].as_u64().expect("a write has a revision")
            }
            Target::Etcd(etcd) => etcd.revision().await,
        }
    }
}

/// Posts the file `body` to `url` as gRPC calls, and returns the report of `h2load`.
fn run_h2load(url: &str, body: &Path, Load { connections, streams, calls }: Load) -> String {
    let mut command = Command::new("h2load");
    command.args([format!("-n{calls}"), format!("-c{connections}"), format!("-m{streams}")]);
    command.args(["-H", "content-type: application/grpc", "-H", "te: trailers"]);
    command.arg("--connection-inactivity-timeout=30s").arg("--data").arg(body).arg(url);

    let output = command.output().expect("h2load, of the package nghttp2-client, is installed");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns the number that directly precedes the first `label` in a report.
fn number_before(report: &str, label: &str) -> f64 {
    let number =
        report.split_once(label).and_then(|(before, _)| before.rsplit([' ', '(']).next()?.parse().ok());
    number.unwrap_or_else(|| panic!("h2load has reported no {label:?}:\n{report}"))
}
