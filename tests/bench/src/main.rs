//! `cargo xtask bench`: measures a local cluster, optionally against another store.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use bench::{
    Amount, Api, Etcd, IMAGE_BYTES, KEY_BYTES, KEYS, Load, Measured, Nats, Noop, OtherStore, Pictures,
    RustyKv, Scale, Stats, Table, VALUE_BYTES, WRITES_MIN, capped, catch_up, failovers, files, growth,
    h2load, handshakes, idle, interleave, million, over_http, pulled_plug, size, thumbnails, uploads,
    use_batch_scheduling, weak_links,
};
use bench_options::{DEFAULT_CLIENTS, Options, Part};
use clap::{CommandFactory, Parser, error::ErrorKind};
use e2e::Cluster;
use tokio::{
    runtime::Builder,
    signal::unix::{SignalKind, signal},
};

/// The parts that `--only size` stands for.
const SIZE_PARTS: [Part; 5] = [Part::Growth, Part::Million, Part::Memory, Part::CatchUp, Part::Bulk];
/// The smaller of the two amounts that `--only bulk` compares.
const USUAL: Amount = Amount { keys: 100_000, images: 20_000 };
const LARGE: Amount = Amount { keys: 10 * USUAL.keys, images: 10 * USUAL.images };
/// The number of concurrent uploads in the second run of `--only uploads`, which stores `IMAGES` images.
const IMAGES_TOGETHER: u64 = 4;
const IMAGES: u64 = 24;
/// The number of images in the first run, which uploads one at a time.
const IMAGES_ALONE: u64 = 12;

/// The store to compare with, and the path of its program.
enum Beside {
    Etcd(PathBuf),
    Nats(PathBuf),
    Noop,
}

impl Beside {
    fn of(options: &Options) -> Option<Beside> {
        let etcd = options.beside_etcd.clone().map(Beside::Etcd);
        let nats = options.beside_nats.clone().map(Beside::Nats);
        etcd.or(nats).or(options.beside_noop.then_some(Beside::Noop))
    }

    fn name(&self) -> &'static str {
        match self {
            Beside::Etcd(_) => "etcd",
            Beside::Nats(_) => "NATS",
            Beside::Noop => "no-op",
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
            Beside::Noop => Noop::start().await.map(OtherStore::Noop),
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
    Noop::serve_if_asked();

    let options = Options::parse();
    if let Err(conflict) = options.check() {
        Options::command().error(ErrorKind::ArgumentConflict, conflict).exit();
    }

    let runtime = Builder::new_multi_thread()
        .worker_threads(2)
        .on_thread_start(use_batch_scheduling)
        .enable_all()
        .build();
    runtime.expect("the system has threads left").block_on(async {
        // Dropping the future stops its processes and removes their files.
        tokio::select! {
            code = run(&options) => code,
            () = interrupted() => ExitCode::from(130),
        }
    })
}

/// Waits for SIGTERM or SIGINT.
async fn interrupted() {
    let mut terminate = signal(SignalKind::terminate()).expect("signals can be waited for");
    let mut interrupt = signal(SignalKind::interrupt()).expect("signals can be waited for");
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}

/// Runs the benchmarks that the options select.
async fn run(options: &Options) -> ExitCode {
    // Each of these benchmarks starts its own clusters, and excludes all later ones.
    if options.is_idle() {
        idle(options.seconds(), options.failovers, options.beside_build.as_deref()).await;
        return ExitCode::SUCCESS;
    }
    if options.does(Part::Size) || SIZE_PARTS.into_iter().any(|part| options.does(part)) {
        run_size_parts(options).await;
        return ExitCode::SUCCESS;
    }
    if options.does(Part::Pictures) {
        Pictures {
            garage: options.beside_garage.as_deref(),
            other_build: options.beside_build.as_deref(),
            clients: options.clients(),
            turns: options.seconds(),
            on_cards: options.cards,
        }
        .run()
        .await;
        return ExitCode::SUCCESS;
    }
    if options.does(Part::H2load) {
        return beside_etcd_by_h2load(options.beside_etcd.as_deref()).await;
    }
    if options.does(Part::Thumbnails) {
        thumbnails().await;
        return ExitCode::SUCCESS;
    }
    if options.does(Part::Capped) {
        capped(Scale { percent: options.percent }).await;
        return ExitCode::SUCCESS;
    }
    if options.does(Part::Links) {
        let is_complete = weak_links(options.seconds()).await;
        return if is_complete { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    if options.does(Part::Plug) {
        pulled_plug(options.failovers).await;
        return ExitCode::SUCCESS;
    }
    if options.does(Part::Files) {
        files().await;
        return ExitCode::SUCCESS;
    }

    println!("timing profile: the default one (heartbeat 50 ms, election 150-300 ms)");
    println!(
        "{KEY_BYTES} B keys and {VALUE_BYTES} B values of random bytes; {KEYS} keys, each written once \
         before any is written again"
    );

    let beside = Beside::of(options);
    let other_store = match &beside {
        None => None,
        Some(beside) => match beside.start().await {
            Ok(other_store) => Some(other_store),
            Err(reason) => {
                eprintln!("bench: {} did not start: {reason}", beside.name());
                return ExitCode::FAILURE;
            }
        },
    };

    if let Some(program) = &options.beside_build {
        beside_build(options, program).await;
        return ExitCode::SUCCESS;
    }
    if options.tls {
        beside_tls(options).await;
        return ExitCode::SUCCESS;
    }

    // The default run: small values first, then the other parts.
    let cluster = Cluster::new("bench", 3, e2e::Discovery::Peers).with_usual_marks().serving_http();
    let mut cluster = cluster.formed().await;
    let (ours, theirs) =
        interleave(&RustyKv::new(&cluster, api(options)).await, other_store.as_ref(), &load(options)).await;
    drop(other_store);

    let mut table = Table::new("rusty-kv", beside.as_ref().map_or("-", Beside::name));
    compare(&mut table, &ours, theirs.as_ref());
    if options.does(Part::Uploads) {
        measure_uploads(&mut table, &cluster).await;
    }
    if options.does(Part::Http) {
        over_http(&cluster).await;
    }
    if options.does(Part::Failover) && options.failovers > 0 {
        let gaps = failovers(&mut cluster, options.failovers).await;
        let ms = |gap: Duration| gap.as_secs_f64() * 1e3;
        table.add(
            format!("failover median of {} kills, ms", options.failovers),
            ms(gaps[gaps.len() / 2]),
            None,
        );
        table.add("failover worst, ms", ms(gaps[gaps.len() - 1]), None);
    }

    table.print();
    ExitCode::SUCCESS
}

async fn beside_etcd_by_h2load(program: Option<&Path>) -> ExitCode {
    match program {
        None => h2load(None).await,
        Some(program) => match Etcd::start(program).await {
            Ok(etcd) => h2load(Some(&etcd)).await,
            Err(reason) => {
                eprintln!("bench: etcd did not start: {reason}");
                return ExitCode::FAILURE;
            }
        },
    }
    ExitCode::SUCCESS
}

async fn run_size_parts(options: &Options) {
    let scale = Scale { percent: options.percent };
    let does = |part| options.does(Part::Size) || options.does(part);

    if does(Part::Growth) {
        growth(scale, options.beside_build.as_deref()).await;
    }
    if does(Part::Million) || does(Part::Memory) {
        million(scale, options.data_dir.as_deref(), does(Part::Million)).await;
    }
    if does(Part::CatchUp) {
        catch_up(scale, options.beside_build.as_deref(), options.cards).await;
    }
    if does(Part::Bulk) {
        bulk(scale).await;
    }
}

/// Compares a cluster that has the usual amount of data with one that has ten times as much.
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
async fn beside_build(options: &Options, program: &Path) {
    let this = Cluster::new("bench", 3, e2e::Discovery::Peers).with_usual_marks().formed().await;
    let mut other = Cluster::new("bench-other", 3, e2e::Discovery::Peers).with_usual_marks();
    for node in &mut other.nodes {
        node.program = program.into();
    }
    let other = other.formed().await;

    let theirs = RustyKv::new(&other, api(options)).await.named("other");
    let (ours, theirs) =
        interleave(&RustyKv::new(&this, api(options)).await, Some(&theirs), &load(options)).await;

    let mut table = Table::new("this build", "other");
    compare(&mut table, &ours, theirs.as_ref());
    table.print();
}

/// Measures the cost of TLS: compares a closed cluster with an open one, and counts handshakes.
async fn beside_tls(options: &Options) {
    let open = Cluster::new("bench", 3, e2e::Discovery::Peers).with_usual_marks().formed().await;
    let closed = Cluster::new("bench-tls", 3, e2e::Discovery::Mdns).with_usual_marks().closed().await;

    let without = RustyKv::new(&open, Api::Library).await;
    let (with, without) = interleave(
        &RustyKv::new(&closed, Api::Library).await.named("with TLS"),
        Some(&without),
        &load(options),
    )
    .await;
    drop(open);

    let mut table = Table::new("with TLS", "without");
    compare(&mut table, &with, without.as_ref());
    if options.does(Part::Uploads) {
        measure_uploads(&mut table, &closed).await;
    }

    let tls = closed.tls().expect("the cluster is closed");
    let handshake_stats =
        handshakes(&closed.nodes[0].address(), &tls, Duration::from_secs(options.seconds())).await;
    println!(
        "handshakes: {:.0} per s, p99 {:.2} ms, {} failed",
        handshake_stats.per_second,
        handshake_stats.p99.as_secs_f64() * 1e3,
        handshake_stats.failed
    );
    table.add("handshakes with one node, per s", handshake_stats.per_second, None);
    table.print();
}

fn load(options: &Options) -> Load {
    Load {
        clients: options.clients().to_vec(),
        time: Duration::from_secs(options.seconds()),
        fill: options.clients() == DEFAULT_CLIENTS,
        writes: options.does(Part::Writes),
        reads: options.does(Part::Reads),
        each: options.does(Part::Each),
    }
}

fn api(options: &Options) -> Api {
    if options.follower {
        Api::UnaryAtFollower
    } else if options.unary {
        Api::Unary
    } else {
        Api::Library
    }
}

/// Adds the results of both stores to the table. Both must have run the same load.
fn compare(table: &mut Table, ours: &Measured, theirs: Option<&Measured>) {
    for (index, (kind, clients, connections, stats)) in ours.runs.iter().enumerate() {
        let beside = theirs.map(|theirs| theirs.runs[index].3);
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
