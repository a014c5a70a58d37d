//! `cargo xtask bench`: measures a local cluster, optionally against another store.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use e2e::{
    Cluster,
    bench::{
        Amount, Api, Etcd, IMAGE_BYTES, KEY_BYTES, KEYS, Load, Measured, Nats, OtherStore, Pictures, RustyKv,
        Scale, Stats, Table, VALUE_BYTES, WRITES_MIN, allocations, capped, catch_up, failovers, files,
        growth, handshakes, idle, interleave, million, over_http, size, thumbnails, uploads,
        use_batch_scheduling,
    },
};
use tokio::{
    runtime::Builder,
    signal::unix::{SignalKind, signal},
};

const USAGE: &str =
    "usage: bench [--tls] [--seconds N] [--clients N,N...] [--only PART,PART...] [--failovers N] [--unary]
             [--beside-etcd PROGRAM | --beside-nats PROGRAM | --beside-build PROGRAM]
       bench --only pictures [--seconds N] [--clients N,N...] [--cards | --beside-garage PROGRAM] [--beside-build PROGRAM]
       bench --only catch-up --cards [--percent N] [--beside-build PROGRAM]
       bench idle [--seconds N] [--failovers N] [--beside-build PROGRAM]
       bench --only size [--percent N] [--data-dir DIR] [--beside-build PROGRAM]
--tls: a closed cluster beside an open one; handshakes too
--beside-build: writes and reads beside a cluster of another rusty-kvd
parts: writes reads each uploads http failover; each: writes and reads again, with a connection per client
only when named:
  pictures: S3 uploads and downloads of three sizes; six minutes and 4 GB beside Garage
    --cards: each node has a model of an SD card; needs root and python3-fusepy
  thumbnails: first and later views, beside libjpeg-turbo if it is installed; a burst of uploads; 8 GB
  files: 10,000 pictures by one command, beside cp -r; 36 GB
  capped: peak memory under a cap, of a node with large transactions and of the bulk commands with 1,000,000 tiny
    files; takes --percent; needs root, script and GNU time; 8 GB
  size: these parts; --percent scales their amounts down for a trial
    growth: the routine work of one node with 10,000 and 100,000 pictures, also of --beside-build; 7 GB
    million: the same with 1,000,000 tiny blobs, and the peak memory; --data-dir keeps and reuses them; 10 GB
    memory: only that peak memory
    catch-up: a new node beside cp -r, also of --beside-build; 4 GB
      --cards: on models of SD cards, and with a camera's uploads meanwhile
    bulk: three nodes with ten times as much data as usual beside the usual amount; half an hour and 50 GB";

const PARTS: [&str; 6] = ["writes", "reads", "each", "uploads", "http", "failover"];
/// Takes longer than all others together.
const SIZE: &str = "size";
const SIZE_PARTS: [&str; 5] = ["growth", "million", "memory", "catch-up", "bulk"];
const CAPPED: &str = "capped";
const FILES: &str = "files";
const PICTURES: &str = "pictures";
const THUMBNAILS: &str = "thumbnails";
const PICTURE_CLIENTS: [usize; 2] = [1, 16];
const PICTURE_SECONDS: u64 = 4;
const USUAL: Amount = Amount { keys: 100_000, images: 20_000 };
const LARGE: Amount = Amount { keys: 10 * USUAL.keys, images: 10 * USUAL.images };
const CLIENTS: [usize; 3] = [1, 64, 500];
/// The duration of each measurement.
const SECONDS: u64 = 10;
const IDLE_SECONDS: u64 = 120;
const IMAGES_TOGETHER: u64 = 4;
const IMAGES: u64 = 24;
const IMAGES_ALONE: u64 = 12;

struct Plan {
    seconds: u64,
    clients: Vec<usize>,
    parts: Vec<String>,
    failovers: u64,
    api: Api,
    beside: Option<Beside>,
    /// Another build of our server.
    other_build: Option<PathBuf>,
    garage: Option<PathBuf>,
    on_cards: bool,
    idle: bool,
    tls: bool,
    scale: Scale,
    /// Where the million blobs are kept.
    data_dir: Option<PathBuf>,
}

/// Another store, and where its program is.
enum Beside {
    Etcd(PathBuf),
    Nats(PathBuf),
}

impl Beside {
    fn name(&self) -> &'static str {
        match self {
            Beside::Etcd(_) => "etcd",
            Beside::Nats(_) => "NATS",
        }
    }

    async fn start(&self) -> Result<OtherStore, String> {
        match self {
            Beside::Etcd(program) => {
                let etcd = Etcd::start(program).await?;
                println!(
                    "beside it: etcd {}, over unary calls, as its own client does",
                    Etcd::version(program)
                );
                Ok(OtherStore::Etcd(etcd))
            }
            Beside::Nats(program) => {
                let nats = Nats::start(program).await?;
                println!(
                    "beside it: NATS JetStream {}, three replicas, each message synced",
                    Nats::version(program)
                );
                Ok(OtherStore::Nats(nats))
            }
        }
    }
}

fn main() -> ExitCode {
    if std::env::args().any(|word| word == "--help" || word == "-h") {
        println!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    let plan = match parse(std::env::args().skip(1)) {
        Ok(plan) => plan,
        Err(complaint) => {
            eprintln!("bench: {complaint}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    let clients = Builder::new_multi_thread()
        .worker_threads(2)
        .on_thread_start(use_batch_scheduling)
        .enable_all()
        .build();
    clients.expect("the system has threads left").block_on(async {
        // Dropping the future stops its processes and removes their files.
        tokio::select! {
            code = run(plan) => code,
            () = interrupted() => ExitCode::from(130),
        }
    })
}

async fn interrupted() {
    let mut terminate = signal(SignalKind::terminate()).expect("signals can be waited for");
    let mut interrupt = signal(SignalKind::interrupt()).expect("signals can be waited for");
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}

async fn run(plan: Plan) -> ExitCode {
    if plan.idle {
        idle(plan.seconds, plan.failovers, plan.other_build.as_deref()).await;
        return ExitCode::SUCCESS;
    }
    if plan.does(SIZE) || SIZE_PARTS.iter().any(|part| plan.does(part)) {
        by_size(&plan).await;
        return ExitCode::SUCCESS;
    }
    if plan.does(PICTURES) {
        let (garage, other_build) = (plan.garage.as_deref(), plan.other_build.as_deref());
        Pictures {
            garage,
            other_build,
            clients: &plan.clients,
            turns: plan.seconds,
            on_cards: plan.on_cards,
        }
        .run()
        .await;
        return ExitCode::SUCCESS;
    }
    if plan.does(THUMBNAILS) {
        thumbnails().await;
        return ExitCode::SUCCESS;
    }
    if plan.does(CAPPED) {
        capped(plan.scale).await;
        return ExitCode::SUCCESS;
    }
    if plan.does(FILES) {
        files().await;
        return ExitCode::SUCCESS;
    }
    println!("timing profile: the default one (heartbeat 50 ms, election 150-300 ms)");
    println!(
        "{KEY_BYTES} B keys and {VALUE_BYTES} B values of random bytes; {KEYS} keys, each written once \
         before any is written again"
    );
    let other_store = match &plan.beside {
        None => None,
        Some(beside) => match beside.start().await {
            Ok(other_store) => Some(other_store),
            Err(reason) => {
                eprintln!("bench: {} did not start: {reason}", beside.name());
                return ExitCode::FAILURE;
            }
        },
    };
    if let Some(program) = &plan.other_build {
        beside_build(&plan, program).await;
        return ExitCode::SUCCESS;
    }
    if plan.tls {
        beside_tls(&plan).await;
        return ExitCode::SUCCESS;
    }
    let cluster = Cluster::new("bench", 3, e2e::Discovery::Peers).with_usual_marks().serving_http();
    let mut cluster = cluster.formed().await;
    let (ours, theirs) =
        interleave(&RustyKv::new(&cluster, plan.api).await, other_store.as_ref(), &plan.load()).await;
    drop(other_store);
    let mut table = Table::new("rusty-kv", plan.beside.as_ref().map_or("-", Beside::name));
    compare(&mut table, &ours, theirs.as_ref());
    if plan.does("writes") {
        allocations(&mut table, None).await;
    }
    if plan.does("uploads") {
        measure_uploads(&mut table, &cluster).await;
    }
    if plan.does("http") {
        over_http(&cluster).await;
    }
    if plan.does("failover") && plan.failovers > 0 {
        let gaps = failovers(&mut cluster, plan.failovers).await;
        let ms = |gap: Duration| gap.as_secs_f64() * 1e3;
        table.add(format!("failover median of {} kills, ms", plan.failovers), ms(gaps[gaps.len() / 2]), None);
        table.add("failover worst, ms", ms(gaps[gaps.len() - 1]), None);
    }
    table.print();
    ExitCode::SUCCESS
}

async fn by_size(plan: &Plan) {
    let does = |part| plan.does(SIZE) || plan.does(part);
    if does("growth") {
        growth(plan.scale, plan.other_build.as_deref()).await;
    }
    if does("million") || does("memory") {
        million(plan.scale, plan.data_dir.as_deref(), does("million")).await;
    }
    if does("catch-up") {
        catch_up(plan.scale, plan.other_build.as_deref(), plan.on_cards).await;
    }
    if does("bulk") {
        bulk(plan.scale).await;
    }
}

async fn bulk(scale: Scale) {
    let [few, many] =
        [USUAL, LARGE].map(|full| Amount { keys: scale.of(full.keys), images: scale.of(full.images) });
    let (usual, large) = (size(few).await, size(many).await);
    let mut table = Table::new("large", "usual");
    let mut line = |what: &str, large: f64, usual: f64| table.add(what, large, Some(usual));
    let seconds = |time: Duration| time.as_secs_f64();
    let megabytes = |bytes: u64| bytes as f64 / 1e6;
    line("keys of 1 KiB", many.keys as f64, few.keys as f64);
    line("images of 50 KiB", many.images as f64, few.images as f64);
    line("start after a kill, s", seconds(large.start), seconds(usual.start));
    line("RSS when idle, largest node, MB", megabytes(large.rss), megabytes(usual.rss));
    line("list 100 keys, median, ms", 1e3 * seconds(large.page), 1e3 * seconds(usual.page));
    line("a new board has everything, s", seconds(large.new_board), seconds(usual.new_board));
    line("delete all images by prefix, s", seconds(large.deletion), seconds(usual.deletion));
    line("written for that by a node, MB", megabytes(large.deletion_bytes), megabytes(usual.deletion_bytes));
    table.print();
}

/// Compares this build with another one.
async fn beside_build(plan: &Plan, program: &Path) {
    let this = Cluster::new("bench", 3, e2e::Discovery::Peers).with_usual_marks().formed().await;
    let mut other = Cluster::new("bench-other", 3, e2e::Discovery::Peers).with_usual_marks();
    for node in &mut other.nodes {
        node.program = program.into();
    }
    let other = other.formed().await;
    let theirs = RustyKv::new(&other, plan.api).await.named("other");
    let (ours, theirs) = interleave(&RustyKv::new(&this, plan.api).await, Some(&theirs), &plan.load()).await;
    let mut table = Table::new("this build", "other");
    compare(&mut table, &ours, theirs.as_ref());
    if plan.does("writes") {
        allocations(&mut table, Some(program)).await;
    }
    table.print();
}

/// Measures the cost of TLS.
async fn beside_tls(plan: &Plan) {
    let open = Cluster::new("bench", 3, e2e::Discovery::Peers).with_usual_marks().formed().await;
    let closed = Cluster::new("bench-tls", 3, e2e::Discovery::Mdns).with_usual_marks().closed().await;
    let without = RustyKv::new(&open, Api::Library).await;
    let (with, without) = interleave(
        &RustyKv::new(&closed, Api::Library).await.named("with TLS"),
        Some(&without),
        &plan.load(),
    )
    .await;
    drop(open);
    let mut table = Table::new("with TLS", "without");
    compare(&mut table, &with, without.as_ref());
    if plan.does("uploads") {
        measure_uploads(&mut table, &closed).await;
    }
    let tls = closed.tls().expect("the cluster is closed");
    let handshaken = handshakes(&closed.nodes[0].address(), &tls, Duration::from_secs(plan.seconds)).await;
    println!(
        "handshakes: {:.0} per s, p99 {:.2} ms, {} failed",
        handshaken.per_second,
        handshaken.p99.as_secs_f64() * 1e3,
        handshaken.failed
    );
    table.add("handshakes with one node, per s", handshaken.per_second, None);
    table.print();
}

impl Plan {
    fn load(&self) -> Load {
        Load {
            clients: self.clients.clone(),
            time: Duration::from_secs(self.seconds),
            fill: self.clients == CLIENTS,
            writes: self.does("writes"),
            reads: self.does("reads"),
            each: self.does("each"),
        }
    }

    fn does(&self, part: &str) -> bool {
        self.parts.iter().any(|wanted| wanted == part)
    }
}

fn parse(mut words: impl Iterator<Item = String>) -> Result<Plan, String> {
    let all = PARTS.map(String::from).into();
    let mut plan = Plan {
        seconds: 0,
        clients: Vec::new(),
        parts: all,
        failovers: 20,
        api: Api::Library,
        beside: None,
        other_build: None,
        garage: None,
        on_cards: false,
        idle: false,
        tls: false,
        scale: Scale { percent: 100 },
        data_dir: None,
    };
    while let Some(word) = words.next() {
        match word.as_str() {
            "idle" => {
                plan.idle = true;
                continue;
            }
            "--tls" => {
                plan.tls = true;
                continue;
            }
            "--cards" => {
                plan.on_cards = true;
                continue;
            }
            "--unary" => {
                plan.api = Api::Unary;
                continue;
            }
            _ => {}
        }
        let value = words.next().ok_or_else(|| format!("{word} needs a value"))?;
        let number = |text: &str| {
            text.parse::<u64>()
                .ok()
                .filter(|number| *number > 0)
                .ok_or_else(|| format!("{word} {text}: no number"))
        };
        // Nodes run in directories of their own.
        let program = || std::fs::canonicalize(&value).map_err(|error| format!("{word} {value}: {error}"));
        match word.as_str() {
            "--seconds" => plan.seconds = number(&value)?,
            "--percent" => plan.scale = Scale { percent: number(&value)? },
            "--data-dir" => {
                plan.data_dir = Some(std::path::absolute(&value).map_err(|error| format!("{word}: {error}"))?)
            }
            "--failovers" => {
                plan.failovers = value.parse().map_err(|_| format!("--failovers {value}: no number"))?
            }
            "--clients" => {
                plan.clients = value
                    .split(',')
                    .map(|text| number(text).map(|count| count as usize))
                    .collect::<Result<_, _>>()?
            }
            "--only" => plan.parts = value.split(',').map(String::from).collect(),
            "--beside-etcd" => plan.beside = Some(Beside::Etcd(value.into())),
            "--beside-nats" => plan.beside = Some(Beside::Nats(value.into())),
            "--beside-build" => plan.other_build = Some(program()?),
            "--beside-garage" => plan.garage = Some(program()?),
            _ => return Err(format!("{word}?")),
        }
    }
    if [plan.tls, plan.beside.is_some(), plan.other_build.is_some()].iter().filter(|given| **given).count()
        > 1
    {
        return Err("a run makes one comparison: choose --tls, --beside or --beside-build".into());
    }
    if plan.does(PICTURES) {
        if plan.parts.len() > 1 || plan.tls || plan.beside.is_some() {
            return Err(
                "pictures runs alone, and compares only with --beside-garage or --beside-build".into()
            );
        }
        if plan.on_cards && plan.garage.is_some() {
            return Err("Garage is not measured on cards".into());
        }
        if plan.seconds == 0 {
            plan.seconds = PICTURE_SECONDS;
        }
    } else if plan.garage.is_some() {
        return Err("--beside-garage needs --only pictures".into());
    } else if plan.on_cards && plan.parts != ["catch-up"] {
        return Err("--cards needs --only pictures or --only catch-up".into());
    }
    if plan.clients.is_empty() {
        plan.clients = if plan.does(PICTURES) { PICTURE_CLIENTS.into() } else { CLIENTS.into() };
    }
    if plan.seconds == 0 {
        plan.seconds = if plan.idle { IDLE_SECONDS } else { SECONDS };
    }
    let is_known = |part: &&String| {
        PARTS
            .iter()
            .chain(&[SIZE, CAPPED, FILES, PICTURES, THUMBNAILS])
            .chain(&SIZE_PARTS)
            .any(|known| known == part)
    };
    match plan.parts.iter().find(|part| !is_known(part)) {
        Some(unknown) => Err(format!("no part '{unknown}'")),
        None => Ok(plan),
    }
}

fn compare(table: &mut Table, ours: &Measured, theirs: Option<&Measured>) {
    for (at, (kind, clients, connections, stats)) in ours.runs.iter().enumerate() {
        let beside = theirs.map(|theirs| theirs.runs[at].3);
        let what = format!("{} {clients} clients, {}", kind.name(), connections.name(*clients));
        let mut line = |unit: &str, of: fn(Stats) -> f64| {
            table.add(format!("{what}, {unit}"), of(*stats), beside.map(of));
        };
        line("per s", |stats| stats.per_second);
        line("p50 ms", |stats| stats.p50.as_secs_f64() * 1e3);
        line("p99 ms", |stats| stats.p99.as_secs_f64() * 1e3);
    }
    if let Some(written) = ours.written_per_byte {
        let beside = theirs.and_then(|theirs| theirs.written_per_byte);
        table.add("written per payload byte and node, small", written, beside);
    }
    if let Some(rss) = ours.rss {
        let beside = theirs.and_then(|theirs| theirs.rss).map(|rss| rss as f64 / 1e6);
        table.add(format!("RSS after {WRITES_MIN} writes, largest node, MB"), rss as f64 / 1e6, beside);
    }
}

async fn measure_uploads(table: &mut Table, cluster: &Cluster) {
    for (images, together) in [(IMAGES_ALONE, 1), (IMAGES, IMAGES_TOGETHER)] {
        let result = uploads(cluster, images, together, together << 32).await;
        let what = format!("uploads of {} MiB, {together} at a time", IMAGE_BYTES >> 20);
        println!(
            "rusty-kv   {what}: {:.1} MB/s, {:.2} bytes written per payload byte and node",
            result.bytes_per_second / 1e6,
            result.written_per_byte
        );
        table.add(format!("{what}, MB/s"), result.bytes_per_second / 1e6, None);
        table.add("  written per payload byte and node", result.written_per_byte, None);
    }
}
