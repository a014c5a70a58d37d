//! Runs the same load on one store, or alternately on two. The speed of a shared machine varies from minute
//! to minute, so consecutive measurements would not be comparable.

use std::{sync::Arc, time::Duration};

use e2e::{Memory, disk::disk_written_bytes};

use super::{Connections, Corpus, Kind, PAYLOAD_BYTES, Stats, Store, Until, closed_loop, row};

/// How long each of two stores is measured before the other has its turn.
const TURN: Duration = Duration::from_secs(1);
/// The number of connections that the clients share, unless each has its own.
const CONNECTIONS: usize = 8;
/// The number of keys with which stores are filled before they are compared, and at which memory is read.
pub const WRITES_MIN: u64 = 170_000;
/// The minimum number of keys before reads are measured.
const READABLE_MIN: u64 = 20_000;
const FILL_CLIENTS: usize = 256;

/// The workload.
pub struct Load {
    /// Numbers of clients, each a measurement of its own.
    pub clients: Vec<usize>,
    /// The duration of each measurement, per store.
    pub time: Duration,
    /// Write [`WRITES_MIN`] keys first, so that every store is measured at the same size.
    pub fill: bool,
    pub writes: bool,
    pub reads: bool,
    /// Measure writes and reads again, with a connection for each client.
    pub each: bool,
}

/// The results of one store.
#[derive(Default)]
pub struct Measured {
    /// Each measurement: its kind, number of clients, connections and results.
    pub runs: Vec<(Kind, usize, Connections, Stats)>,
    /// The bytes written to disk per payload byte and node: during the fill, or without one, during the
    /// writes over shared connections. `None` if it was not measured.
    pub written_per_byte: Option<f64>,
    /// The largest resident memory of any node in bytes, read together with `written_per_byte`.
    pub rss: Option<u64>,
}

/// One store under measurement, with its results so far.
struct Subject<'a, S> {
    store: &'a S,
    corpus: Arc<Corpus>,
    /// Bytes that the disk had written before this store was written to.
    disk_bytes_before: u64,
    measured: Measured,
}

/// Our store, and the store that it is compared with, if any.
struct Sides<'a, A, B> {
    ours: Subject<'a, A>,
    theirs: Option<Subject<'a, B>>,
    /// The duration of each measurement, per store.
    time: Duration,
}

/// Measures `ours`, in turns with `theirs` if there is one.
pub async fn interleave(
    ours: &impl Store,
    theirs: Option<&impl Store>,
    load: &Load,
) -> (Measured, Option<Measured>) {
    let mut sides = Sides { ours: Subject::new(ours), theirs: theirs.map(Subject::new), time: load.time };
    let shared = Connections::Shared(CONNECTIONS);

    if load.writes {
        if let Some(theirs) = &mut sides.theirs {
            theirs.begin(load.fill).await;
        }
        sides.ours.begin(load.fill).await;
        for clients in &load.clients {
            sides.run(Kind::Writes, *clients, shared).await;
        }
        // The disk's counter cannot distinguish two stores.
        if sides.theirs.is_none() {
            sides.ours.end(load.fill).await;
        }
    }

    if load.reads {
        for clients in &load.clients {
            sides.run(Kind::Reads, *clients, shared).await;
        }
    }

    if load.each {
        for kind in [Kind::Writes, Kind::Reads] {
            // One client has one connection anyway.
            for clients in load.clients.iter().filter(|clients| **clients > 1) {
                sides.run(kind, *clients, Connections::OneEach).await;
            }
        }
    }

    (sides.ours.measured, sides.theirs.map(|theirs| theirs.measured))
}

impl<A: Store, B: Store> Sides<'_, A, B> {
    /// Makes and records one measurement of each store. Two stores alternate in short turns.
    async fn run(&mut self, kind: Kind, clients: usize, connections: Connections) {
        let Some(theirs) = &mut self.theirs else {
            let stats = self.ours.turn(kind, clients, connections, self.time).await;
            return self.ours.record(kind, clients, connections, stats);
        };

        let (mut our_turns, mut their_turns) = (Vec::new(), Vec::new());
        for _ in 0..self.time.div_duration_f64(TURN).ceil() as u32 {
            their_turns.push(theirs.turn(kind, clients, connections, TURN).await);
            our_turns.push(self.ours.turn(kind, clients, connections, TURN).await);
        }

        theirs.record(kind, clients, connections, Stats::of_turns(&their_turns));
        self.ours.record(kind, clients, connections, Stats::of_turns(&our_turns));
    }
}

impl<'a, S: Store> Subject<'a, S> {
    fn new(store: &'a S) -> Subject<'a, S> {
        Subject { store, corpus: Arc::default(), disk_bytes_before: 0, measured: Measured::default() }
    }

    /// Starts counting disk writes. With `fill`, also fills the store and measures its footprint.
    async fn begin(&mut self, fill: bool) {
        self.disk_bytes_before = disk_written_bytes(&self.store.pids()).await;
        if fill {
            self.write(WRITES_MIN).await;
            self.measure_footprint().await;
        }
    }

    /// Measures and prints the footprint after the writes. If the store was filled, the results keep the
    /// footprint after the fill, because all stores are compared at that size.
    async fn end(&mut self, filled: bool) {
        let after_fill = (self.measured.written_per_byte, self.measured.rss);
        self.measure_footprint().await;
        if filled {
            (self.measured.written_per_byte, self.measured.rss) = after_fill;
        }
    }

    async fn write(&self, count: u64) {
        let shared = Connections::Shared(CONNECTIONS);
        closed_loop(self.store, &self.corpus, Kind::Writes, FILL_CLIENTS, shared, Until::Count(count)).await;
    }

    /// Runs the load for `time`. Before reads, first writes more keys if there are too few.
    async fn turn(&self, kind: Kind, clients: usize, connections: Connections, time: Duration) -> Stats {
        let missing_keys = READABLE_MIN.saturating_sub(self.corpus.written());
        if kind == Kind::Reads && missing_keys > 0 {
            self.write(missing_keys).await;
        }
        closed_loop(self.store, &self.corpus, kind, clients, connections, Until::Time(time)).await
    }

    /// Prints a measurement, and adds it to the results.
    fn record(&mut self, kind: Kind, clients: usize, connections: Connections, stats: Stats) {
        row(self.store.name(), kind, clients, connections, &stats);
        self.measured.runs.push((kind, clients, connections, stats));
    }

    /// Prints and records the store's footprint: its write amplification since `begin`, and its memory.
    async fn measure_footprint(&mut self) {
        let pids = self.store.pids();
        let rss: Vec<u64> = pids.iter().map(|pid| Memory::of(*pid).resident).collect();
        let peak = pids.iter().map(|pid| Memory::of(*pid).peak).max().unwrap_or(0);
        let payload = self.corpus.written() * PAYLOAD_BYTES * pids.len() as u64;
        let per_byte = (disk_written_bytes(&pids).await - self.disk_bytes_before) as f64 / payload as f64;

        println!(
            "{:<10} after {} writes: {per_byte:.2} bytes written per payload byte and node; RSS of the nodes \
             {} MB, {:.0} MB at most",
            self.store.name(),
            self.corpus.written(),
            rss.iter().map(|bytes| format!("{:.0}", *bytes as f64 / 1e6)).collect::<Vec<_>>().join(", "),
            peak as f64 / 1e6
        );

        self.measured.written_per_byte = Some(per_byte);
        self.measured.rss = rss.into_iter().max();
    }
}
