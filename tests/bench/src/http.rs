//! Measures transfers of large values over HTTP, compared with our gRPC client and with a file copy on the
//! same disk.

use std::fs::{self, File};
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{Client, Sink, Source};
use e2e::{Cluster, Noise, disk::written_bytes_at_rest, web::Endpoint};

use super::{report::Table, upload::REPLICATION_LIMIT_S};

const FILE_BYTES: u64 = 64 << 20;
const FILES: u64 = 6;
const CALL_TIMEOUT: Duration = Duration::from_secs(120);
/// The seed of the first file's contents. It differs from the seeds of the other benchmarks, because nodes do
/// not write a blob that they already have.
const FIRST_SEED: u64 = 1 << 48;

#[derive(Clone, Copy)]
enum Protocol {
    /// Sends each file through another node, as different users use different addresses.
    Http,
    Grpc,
}

/// Moves files in and out of a cluster.
struct Mover<'a> {
    cluster: &'a Cluster,
    endpoints: Vec<Endpoint>,
    client: Client,
}

/// The results for one protocol.
struct TransferFigures {
    /// The upload speed in MB/s.
    up: f64,
    /// The download speed in MB/s.
    down: f64,
    /// The bytes written to disk per payload byte and node.
    written: f64,
}

/// Runs the benchmark and prints its tables. The nodes must serve HTTP.
pub async fn over_http(cluster: &Cluster) {
    let key = cluster.access_key("bench", &[]).await;
    cluster.bucket("bench").await;
    let mover =
        Mover { cluster, endpoints: cluster.endpoints(&key), client: cluster.client(CALL_TIMEOUT).await };

    let http = mover.measure(Protocol::Http, FIRST_SEED).await;
    let grpc = mover.measure(Protocol::Grpc, 2 * FIRST_SEED).await;
    let copy_speed = measure_copy(cluster);

    let mut beside_grpc = Table::new("HTTP", "client");
    let size_and_unit = format!("of {} MiB, MB/s", FILE_BYTES >> 20);
    beside_grpc.add(format!("uploads {size_and_unit}"), http.up, Some(grpc.up));
    beside_grpc.add(format!("downloads {size_and_unit}"), http.down, Some(grpc.down));
    beside_grpc.add("  written per payload byte and node", http.written, Some(grpc.written));
    beside_grpc.print();

    let mut beside_copy = Table::new("HTTP", "cp, fsync");
    beside_copy.add(format!("uploads {size_and_unit}"), http.up, Some(copy_speed));
    beside_copy.add(format!("downloads {size_and_unit}"), http.down, Some(copy_speed));
    beside_copy.print();
}

impl Mover<'_> {
    /// Uploads the files one at a time, waits until all nodes have them, and downloads them.
    async fn measure(&self, protocol: Protocol, seed: u64) -> TransferFigures {
        let pids: Vec<u32> = self.cluster.nodes.iter().map(|node| node.pid()).collect();
        let before = written_bytes_at_rest(&pids).await;

        let mut up = Duration::ZERO;
        for number in 0..FILES {
            let file = Noise::new(seed + number, FILE_BYTES).into_bytes();
            let start = Instant::now();
            self.put(protocol, number, &path(seed, number), file).await;
            up += start.elapsed();
        }

        self.cluster.blobs_replicated(REPLICATION_LIMIT_S).await;
        let written = written_bytes_at_rest(&pids).await - before;

        let start = Instant::now();
        for number in 0..FILES {
            self.get(protocol, number, &path(seed, number)).await;
        }

        let payload = (FILES * FILE_BYTES) as f64;
        TransferFigures {
            up: payload / up.as_secs_f64() / 1e6,
            down: payload / start.elapsed().as_secs_f64() / 1e6,
            written: written as f64 / payload / pids.len() as f64,
        }
    }

    fn endpoint(&self, number: u64) -> &Endpoint {
        &self.endpoints[number as usize % self.endpoints.len()]
    }

    async fn put(&self, protocol: Protocol, number: u64, path: &str, file: Bytes) {
        match protocol {
            Protocol::Http => {
                let response = self.endpoint(number).put(path, file).await;
                response.unwrap_or_else(|error| panic!("{path}: {error}")).expect("200");
            }
            Protocol::Grpc => {
                let written =
                    self.client.put(path.as_bytes(), Source::Bytes(file), None, &mut |_, _| {}).await;
                written.unwrap_or_else(|error| panic!("{path}: {error}"));
            }
        }
    }

    async fn get(&self, protocol: Protocol, number: u64, path: &str) {
        let bytes = match protocol {
            Protocol::Http => {
                let response = self.endpoint(number).get(path).await;
                response.unwrap_or_else(|error| panic!("{path}: {error}")).expect("200").body.len() as u64
            }
            Protocol::Grpc => {
                let mut nowhere = Sink::stream("nowhere", tokio::io::sink());
                let meta = self.client.download(path.as_bytes(), &mut nowhere, &mut |_, _| {}).await;
                meta.unwrap_or_else(|error| panic!("{path}: {error}")).map_or(0, |meta| meta.size)
            }
        };
        assert_eq!(bytes, FILE_BYTES, "{path}");
    }
}

fn path(seed: u64, number: u64) -> String {
    format!("bench/{seed}/{number}")
}

/// Copies and syncs the same files on the disk of the nodes, and returns the speed in MB/s.
fn measure_copy(cluster: &Cluster) -> f64 {
    let [from, to] = ["from", "to"].map(|name| cluster.path().join(name));
    let mut took = Duration::ZERO;
    for number in 0..FILES {
        let file = Noise::new(FIRST_SEED + number, FILE_BYTES).into_bytes();
        fs::write(&from, file).expect("the scratch directory is writable");
        sync(&from);

        let start = Instant::now();
        let cp_status = Command::new("cp").arg("--reflink=never").args([&from, &to]).status();
        assert!(cp_status.is_ok_and(|status| status.success()), "cp failed");
        sync(&to);
        took += start.elapsed();
        fs::remove_file(&to).expect("it was just written");
    }

    (FILES * FILE_BYTES) as f64 / took.as_secs_f64() / 1e6
}

fn sync(path: &std::path::Path) {
    File::open(path).and_then(|file| file.sync_all()).expect("a file can be synced");
}
