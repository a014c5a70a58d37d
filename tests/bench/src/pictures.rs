//! Measures S3 uploads and downloads of pictures, in turns with Garage or another build. A *measurement* has
//! one picture size and one number of clients. A *turn* is a short period of load on one store.
//!
//! - All stores get the same requests from the same code. A request that fails, or a download with other bytes,
//!   ends the run.
//! - A turn begins when the store before it is idle and the page cache is flushed. That work counts towards the
//!   CPU time and the bytes of the store that caused it, and towards nobody's rate.
//! - On models of SD cards, only uploads are measured: downloads come from the page cache.
//! - Each measurement has new clusters, which bounds the disk space.
//! - Each store has three nodes on loopback and keeps three copies. Ours is an open cluster with the packaged
//!   timeouts. Garage runs twice: with its defaults, and with `metadata_fsync` and `data_fsync`.
//! - Requests are spread over the nodes. Each has its own connection, and a signature that does not cover the
//!   body. Pictures are distinct and incompressible.
//! - One turn warms a store up. Then the stores alternate for `--seconds` turns of uploads, and of downloads.
//! - Bytes written are per picture byte and node, from the disk's own counter, so they include the file
//!   system's metadata. The flushes make Garage's default write its metadata more often than it otherwise
//!   would. Values that RocksDB has not yet written to a table are counted only once, in the log.
//! - On a card, a blob needs five flushes: ext4 takes two for the journal commit of the file and two for that of
//!   its name, and the log takes one. Concurrent uploads share these commits.

use std::{
    fs,
    ops::Range,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use e2e::{Cluster, Discovery, Noise, disk::flushed_bytes, process::Usage, web::Endpoint};
use tokio::{task::JoinSet, time::sleep};

use super::{
    Table,
    garage::Garage,
    sd_card::{self, SdCard},
    upload::REPLICATION_LIMIT_S,
};

const BUCKET: &str = "pictures";
const SIZES: [(&str, usize); 3] = [("30 KB", 30_000), ("300 KB", 300_000), ("4 MB", 4_000_000)];
const UPLOAD_TURN: Duration = Duration::from_secs(1);
/// The length of a turn on SD cards. It is long enough that the third copy, which no client waits for, falls
/// behind by only a small share.
const CARD_UPLOAD_TURN: Duration = Duration::from_secs(4);
const DOWNLOAD_TURN: Duration = Duration::from_millis(500);
/// A turn of uploads ends early after this many bytes.
const TURN_MAX_BYTES: usize = 96_000_000;
/// The number of distinct pictures. Picture n is the slice at offset n of one random sequence, so pictures
/// cost the clients nothing, and no two are equal. Nor are any two of Garage's blocks, whose size is this
/// number.
const PICTURES_MAX: usize = 1 << 20;
/// A store is idle when its nodes have used no more than `IDLE_CPU` in this time.
const IDLE: Duration = Duration::from_millis(250);
const IDLE_CPU: Duration = Duration::from_millis(10);
const IDLE_TRIES: usize = 40;

/// The settings of the benchmark.
pub struct Pictures<'a> {
    /// The Garage program to compare with, if any.
    pub garage: Option<&'a Path>,
    pub other_build: Option<&'a Path>,
    pub clients: &'a [usize],
    /// The number of turns per store, measurement and direction.
    pub turns: u64,
    /// Whether each rusty-kv node keeps its data on a model of an SD card.
    pub on_cards: bool,
}

enum Nodes {
    RustyKv(Box<Cluster>),
    Garage(Garage),
}

#[derive(Clone, Copy, PartialEq)]
enum Direction {
    Up,
    Down,
}

/// One store during one measurement.
struct Subject {
    name: &'static str,
    nodes: Nodes,
    /// One card per node, or none. Declared after `nodes`, so that the nodes stop before the cards are
    /// unmounted.
    cards: Vec<SdCard>,
    workload: Arc<Workload>,
    /// The number of pictures uploaded so far, which is also the number of the next one.
    stored: usize,
    up: Totals,
    down: Totals,
}

/// The endpoints and picture data that the clients of one store share.
struct Workload {
    endpoints: Vec<Endpoint>,
    noise: Bytes,
    picture_bytes: usize,
}

/// Sums over a store's turns in one direction.
#[derive(Clone, Copy, Default)]
struct Totals {
    requests: usize,
    time: Duration,
    server_cpu: Duration,
    written_bytes: u64,
    flushes: u64,
}

/// The label of a figure, and the function that computes it.
type Metric = (&'static str, fn(&Subject) -> f64);

const METRICS: [Metric; 5] = [
    ("uploads/s", |subject| subject.up.per_second()),
    ("downloads/s", |subject| subject.down.per_second()),
    ("CPU ms per upload", |subject| subject.up.cpu_ms()),
    ("CPU ms per download", |subject| subject.down.cpu_ms()),
    ("written per byte", Subject::written_per_byte),
];

const CARD_METRICS: [Metric; 4] = [
    ("uploads/s", |subject| subject.up.per_second()),
    ("share of the card", |subject| {
        subject.up.per_second() * subject.workload.picture_bytes as f64 / sd_card::WRITE_BYTES_PER_S
    }),
    ("flushes per picture", |subject| {
        subject.up.flushes as f64 / (subject.up.requests * subject.cards.len()) as f64
    }),
    ("written per byte", Subject::written_per_byte),
];

impl Pictures<'_> {
    /// Prints a line for each store and measurement, and then a table for each comparison.
    pub async fn run(&self) {
        let metrics = if self.on_cards { &CARD_METRICS[..] } else { &METRICS };
        let mut tables = Vec::new();
        for (size, picture_bytes) in SIZES {
            for &clients in self.clients {
                let what = format!("{size}, {clients} at a time");
                let subjects = self.measure(picture_bytes, clients).await;
                for subject in &subjects {
                    let figures = Vec::from_iter(
                        metrics.iter().map(|(name, metric)| format!("{:.2} {name}", metric(subject))),
                    );
                    println!("{:<10} {what}: {}", subject.name, figures.join(", "));
                }

                // Each other store has its own table. Without any, ours still gets one.
                let (ours, others) = subjects.split_first().expect("this build is always measured");
                for index in 0..others.len().max(1) {
                    let other = others.get(index);
                    if index == tables.len() {
                        tables.push(Table::new(ours.name, other.map_or("-", |other| other.name)));
                    }
                    for (name, metric) in metrics {
                        tables[index].add(format!("{what}, {name}"), metric(ours), other.map(metric));
                    }
                }
            }
        }

        tables.iter().for_each(Table::print);
    }

    /// Starts all stores, runs one measurement, and returns the stores with their totals, this build first.
    async fn measure(&self, picture_bytes: usize, clients: usize) -> Vec<Subject> {
        let mut subjects = vec![Subject::rusty_kv("rusty-kv", None, picture_bytes, self.on_cards).await];
        if self.other_build.is_some() {
            subjects.push(Subject::rusty_kv("other", self.other_build, picture_bytes, self.on_cards).await);
        }
        if let Some(program) = self.garage {
            for (name, fsync) in [("Garage", false), ("with fsync", true)] {
                let garage = Garage::start(program, fsync, BUCKET).await;
                let endpoints = garage.endpoints.clone();
                subjects.push(Subject::new(name, Nodes::Garage(garage), endpoints, picture_bytes));
            }
        }

        // The first turn does not count: it opens connections between the nodes and creates directories.
        for subject in &mut subjects {
            subject.turn(Direction::Up, clients).await;
            subject.up = Totals::default();
        }

        for direction in [Direction::Up].into_iter().chain((!self.on_cards).then_some(Direction::Down)) {
            for _ in 0..self.turns {
                for subject in &mut subjects {
                    subject.turn(direction, clients).await;
                }
            }
        }
        subjects
    }
}

impl Subject {
    fn new(name: &'static str, nodes: Nodes, endpoints: Vec<Endpoint>, picture_bytes: usize) -> Subject {
        let noise = Noise::new(0, (PICTURES_MAX + picture_bytes) as u64).into_bytes();
        let workload = Arc::new(Workload { endpoints, noise, picture_bytes });
        Subject {
            name,
            nodes,
            cards: Vec::new(),
            workload,
            stored: 0,
            up: Totals::default(),
            down: Totals::default(),
        }
    }

    /// Starts three nodes of `program`, or of this build if it is `None`, and creates the bucket.
    async fn rusty_kv(
        name: &'static str,
        program: Option<&Path>,
        picture_bytes: usize,
        on_cards: bool,
    ) -> Subject {
        let mut cards = Vec::new();
        let cluster = Cluster::new("pictures", 3, Discovery::Peers);
        let mut cluster = cluster.with_usual_marks().with_slow_timing().serving_http();
        if let Some(program) = program {
            cluster.nodes.iter_mut().for_each(|node| node.program = program.into());
        }
        if on_cards {
            for node in &mut cluster.nodes {
                let card = SdCard::insert().unwrap_or_else(|reason| panic!("no model of a card: {reason}"));
                node.set_data_dir(&card.path().join("data"));
                cards.push(card);
            }
        }
        let cluster = cluster.formed().await;

        // Create all blob folders, as the first thousand pictures would. On a card, the first turn is too
        // short for that.
        if on_cards {
            for node in &cluster.nodes {
                for file in (0..=u8::MAX).map(|folder| node.blob_file(&[folder; 32])) {
                    fs::create_dir_all(file.parent().expect("it is in a folder"))
                        .expect("the card is writable");
                }
            }
        }

        let endpoints = cluster.endpoints(&cluster.access_key("bench", &[]).await);
        cluster.bucket(BUCKET).await;
        Subject { cards, ..Subject::new(name, Nodes::RustyKv(Box::new(cluster)), endpoints, picture_bytes) }
    }

    /// Runs one turn, waits until the store is idle, and adds the costs to the direction's totals.
    async fn turn(&mut self, direction: Direction, clients: usize) {
        let pids = self.nodes.pids();
        let written_before = self.flushed_bytes();
        let flushes_before = self.flushes();
        let usage_before = Usage::now(&pids);

        let (numbers, duration) = match direction {
            Direction::Up => {
                let duration = if self.cards.is_empty() { UPLOAD_TURN } else { CARD_UPLOAD_TURN };
                (self.stored..self.stored + TURN_MAX_BYTES / self.workload.picture_bytes, duration)
            }
            Direction::Down => (self.down.requests..usize::MAX, DOWNLOAD_TURN),
        };
        let start = Instant::now();
        let requests = self.closed_loops(direction, clients, numbers, start + duration).await;
        let time = start.elapsed();

        self.nodes.wait_until_idle().await;
        let flushes = self.flushes() - flushes_before;
        let server_cpu = Usage::now(&pids).since(usage_before).servers;
        let written = self.flushed_bytes() - written_before;

        let totals = match direction {
            Direction::Up => {
                self.stored += requests;
                &mut self.up
            }
            Direction::Down => &mut self.down,
        };
        totals.requests += requests;
        totals.time += time;
        totals.server_cpu += server_cpu;
        totals.written_bytes += written;
        totals.flushes += flushes;
    }

    /// Flushes the page cache, and returns the bytes written so far to all cards, or without cards, to the
    /// machine's disk.
    fn flushed_bytes(&self) -> u64 {
        let machine_bytes = flushed_bytes(&self.nodes.pids());
        self.cards
            .iter()
            .map(|card| card.counts().written_bytes)
            .reduce(|sum, more| sum + more)
            .unwrap_or(machine_bytes)
    }

    /// Returns the number of flushes of all cards so far; 0 without cards.
    fn flushes(&self) -> u64 {
        self.cards.iter().map(|card| card.counts().flushes).sum()
    }

    /// Sends a request for each number, but begins none after `end`. Returns how many were sent.
    async fn closed_loops(
        &self,
        direction: Direction,
        clients: usize,
        numbers: Range<usize>,
        end: Instant,
    ) -> usize {
        let next = Arc::new(AtomicUsize::new(numbers.start));
        let limit = numbers.end;
        let stored = self.stored;

        let mut loops = JoinSet::new();
        for _ in 0..clients {
            let (workload, next) = (self.workload.clone(), next.clone());
            loops.spawn(async move {
                while Instant::now() < end {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= limit {
                        break;
                    }
                    match direction {
                        Direction::Up => workload.upload(number).await,
                        Direction::Down => workload.download(number % stored).await,
                    }
                }
            });
        }

        loops.join_all().await;
        next.load(Ordering::Relaxed).min(limit) - numbers.start
    }

    /// Returns the bytes written to disk per uploaded byte and node.
    fn written_per_byte(&self) -> f64 {
        let copies = self.up.requests * self.workload.endpoints.len();
        self.up.written_bytes as f64 / (copies * self.workload.picture_bytes) as f64
    }
}

impl Workload {
    async fn upload(&self, number: usize) {
        let endpoint = &self.endpoints[number % self.endpoints.len()];
        let request = endpoint.request("PUT", &path(number)).body(self.picture(number)).with_unsigned_body();
        let response = endpoint.send(request).await;
        response.unwrap_or_else(|error| panic!("upload {number}: {error}")).expect("200");
    }

    /// Downloads and verifies a picture, from another node than the one that received it.
    async fn download(&self, number: usize) {
        let response = self.endpoints[(number + 1) % self.endpoints.len()].get(&path(number)).await;
        let response = response.unwrap_or_else(|error| panic!("download {number}: {error}")).expect("200");
        assert!(response.body == self.picture(number), "download {number} has other bytes");
    }

    fn picture(&self, number: usize) -> Bytes {
        assert!(number < PICTURES_MAX, "too many pictures; use fewer --seconds");
        self.noise.slice(number..number + self.picture_bytes)
    }
}

fn path(number: usize) -> String {
    format!("{BUCKET}/camera/{number:07}.jpg")
}

impl Nodes {
    fn pids(&self) -> Vec<u32> {
        match self {
            Nodes::RustyKv(cluster) => cluster.nodes.iter().map(|node| node.pid()).collect(),
            Nodes::Garage(garage) => garage.pids(),
        }
    }

    /// Waits for the store's background work, because both stores respond once two nodes have a picture, and
    /// write the third copy afterwards. Prints a warning if the store stays busy.
    async fn wait_until_idle(&self) {
        if let Nodes::RustyKv(cluster) = self {
            cluster.blobs_replicated(REPLICATION_LIMIT_S).await;
        }

        let pids = self.pids();
        for _ in 0..IDLE_TRIES {
            let before = Usage::now(&pids);
            sleep(IDLE).await;
            if Usage::now(&pids).since(before).servers <= IDLE_CPU {
                return;
            }
        }

        println!("a store is still busy after its turn, which slows down the next one");
    }
}

impl Totals {
    fn per_second(&self) -> f64 {
        self.requests as f64 / self.time.as_secs_f64()
    }

    fn cpu_ms(&self) -> f64 {
        self.server_cpu.as_secs_f64() * 1e3 / self.requests as f64
    }
}
