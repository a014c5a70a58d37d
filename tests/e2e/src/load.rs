//! Clients that write and read until they are stopped, and record the history of what they saw.
//!
//! Most values have a few bytes. A volley consists of many values of the largest size that a `set` accepts,
//! written all at once, so that they share one sync. Every value identifies its write, down to the last byte.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{Client, INLINE_VALUE_BYTES, Kind};
use linearizability::{Action, Call, History, STEPS_MAX, Verdict, check};
use tokio::task::JoinSet;

use crate::calls::Calls;
use crate::cluster::Cluster;
use crate::deadline::eventually;
use crate::kv::{Failure, Kv};
use crate::noise::Noise;

/// The pause after a failed read, or a write that was not executed. It keeps clients from flooding the
/// cluster during an election.
const PAUSE_MS: u64 = 10;
/// The number of clients that the writes of a volley share.
const VOLLEY_CLIENTS: usize = 4;
/// The time limit of `wait_for_progress`, long enough for several elections.
const PROGRESS_LIMIT_S: u64 = 60;
/// The maximum number of latencies that are kept between two calls of `p99`.
const LATENCIES_MAX: usize = 1 << 20;
/// The time limit for each read after the load has stopped. An election may be in progress then.
const FINAL_READ_LIMIT_S: u64 = 60;

/// The size and pace of a load.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub writers: u64,
    pub readers_per_node: u64,
    /// The number of keys that are in use at a time.
    pub keys: u64,
    /// The pause between two operations of one client.
    pub pause: Duration,
    /// The time limit of a write. A write that is not acknowledged by then has failed.
    pub timeout: Duration,
}

/// The lowest client number of the readers that check all keys after the load has stopped.
const FIRST_FINAL_READER: u64 = 1_000;

/// Runs load on a cluster.
pub struct Load {
    shared: Arc<Shared>,
    clients: JoinSet<History>,
    volley_clients: Vec<Client>,
}

/// The state that a `Load` shares with its clients.
struct Shared {
    start: Instant,
    stop: AtomicBool,
    /// The number that identifies the next write.
    next_value: AtomicU64,
    /// Keys are divided into ranges of `plan.keys`. This is the number of the range in use.
    range: AtomicU64,
    /// Writes that were sent and not answered yet.
    in_flight: AtomicU64,
    acknowledged: AtomicU64,
    unknown: AtomicU64,
    gap: Mutex<Gap>,
    /// The number of answered reads for each node.
    reads: Vec<AtomicU64>,
    /// The latencies since the last call of `p99`. A failed operation counts as [`FAILURE_LATENCY`].
    latencies: Mutex<Vec<Duration>>,
    plan: Plan,
}

/// The latency that is recorded for a failed operation. It is longer than any operation takes.
const FAILURE_LATENCY: Duration = Duration::from_secs(3_600);

/// Measures periods without an acknowledged write.
struct Gap {
    /// The time of the last acknowledged write, or the start of the measurement.
    since: Instant,
    longest: Duration,
}

impl Gap {
    /// Ends the current gap, and begins the next.
    fn close(&mut self) {
        self.longest = self.longest.max(self.since.elapsed());
        self.since = Instant::now();
    }
}

impl Load {
    /// Starts the clients. Writers use the client library, which follows the leader. Each reader asks a
    /// single node, alternately over a stream and with single calls.
    pub async fn start(cluster: &Cluster, plan: Plan) -> Load {
        let shared = Arc::new(Shared {
            start: Instant::now(),
            stop: AtomicBool::new(false),
            next_value: AtomicU64::new(1),
            range: AtomicU64::new(0),
            in_flight: AtomicU64::new(0),
            acknowledged: AtomicU64::new(0),
            unknown: AtomicU64::new(0),
            gap: Mutex::new(Gap { since: Instant::now(), longest: Duration::ZERO }),
            reads: cluster.nodes.iter().map(|_| AtomicU64::new(0)).collect(),
            latencies: Mutex::default(),
            plan,
        });

        let mut clients = JoinSet::new();
        for number in 0..plan.writers {
            clients.spawn(write_loop(shared.clone(), cluster.client(plan.timeout).await, number));
        }
        for (index, node) in cluster.nodes.iter().enumerate() {
            for reader in 0..plan.readers_per_node {
                let number = plan.writers + index as u64 * plan.readers_per_node + reader;
                clients.spawn(read_loop(shared.clone(), node.kv(), number, index));
            }
        }

        let mut volley_clients = Vec::new();
        for _ in 0..VOLLEY_CLIENTS {
            volley_clients.push(cluster.client(plan.timeout).await);
        }

        Load { shared, clients, volley_clients }
    }

    /// Starts `writes` writes of 64 KiB at once, in addition to all other load.
    pub fn volley(&mut self, writes: u64) {
        for number in 0..writes {
            let client = self.volley_clients[number as usize % self.volley_clients.len()].clone();
            let shared = self.shared.clone();
            self.clients.spawn(async move {
                let mut history = History::new();
                shared
                    .write_once(
                        &client,
                        shared.plan.writers + number,
                        number,
                        INLINE_VALUE_BYTES,
                        &mut history,
                    )
                    .await;
                history
            });
        }
    }

    /// Switches to a new range of keys. This keeps the history of each key short enough for the checker,
    /// however long the load runs.
    pub fn next_range(&self) {
        self.shared.range.fetch_add(1, Ordering::Relaxed);
    }

    /// The number of writes that are not answered yet.
    pub fn in_flight(&self) -> u64 {
        self.shared.in_flight.load(Ordering::Relaxed)
    }

    /// The number of acknowledged writes.
    pub fn acknowledged(&self) -> u64 {
        self.shared.acknowledged.load(Ordering::Relaxed)
    }

    /// The number of reads that all nodes together answered.
    pub fn reads(&self) -> u64 {
        (0..self.shared.reads.len()).map(|node| self.reads_at(node)).sum()
    }

    /// The number of reads that this node answered.
    pub fn reads_at(&self, node: usize) -> u64 {
        self.shared.reads[node].load(Ordering::Relaxed)
    }

    /// The number of writes whose outcome is unknown.
    pub fn unknown(&self) -> u64 {
        self.shared.unknown.load(Ordering::Relaxed)
    }

    /// The longest period without an acknowledged write since the last call, or since the start.
    pub fn longest_gap(&self) -> Duration {
        let mut gap = self.shared.gap.lock().expect("no client panics");
        gap.longest = gap.longest.max(gap.since.elapsed());
        std::mem::replace(&mut *gap, Gap { since: Instant::now(), longest: Duration::ZERO }).longest
    }

    /// The 99th percentile of the latencies since the last call, and the number of operations. Failed
    /// operations count as the slowest.
    pub fn p99(&self) -> (Duration, usize) {
        let mut latencies = std::mem::take(&mut *self.shared.latencies.lock().expect("no client panics"));
        latencies.sort_unstable();
        let index = latencies.len().saturating_sub(1 + latencies.len() / 100);
        (latencies.get(index).copied().unwrap_or(FAILURE_LATENCY), latencies.len())
    }

    /// Waits until `writes` more writes are acknowledged.
    pub async fn wait_for_progress(&self, writes: u64) {
        let before = self.acknowledged();
        eventually(
            PROGRESS_LIMIT_S,
            "writes are acknowledged",
            || async { self.acknowledged() },
            |now| *now >= before + writes,
        )
        .await;
    }

    /// Stops the load, then checks that everything the clients saw is linearizable and that all nodes hold
    /// the same state. A check that ends without a verdict is a failure, too.
    pub async fn verify(self, cluster: &Cluster) {
        cluster.settled().await;
        println!(
            "{} writes acknowledged, {} of unknown outcome, {} reads",
            self.acknowledged(),
            self.unknown(),
            self.reads()
        );

        match check(&self.finish(cluster).await, STEPS_MAX) {
            Verdict::Ok => {}
            other => panic!("{other:?}"),
        }

        cluster.converged().await;
        cluster.assert_no_panics();
    }

    /// Stops the load after the operations in progress, and returns the history. It ends with one more read
    /// of every key from every node, to detect lost writes.
    pub async fn finish(self, cluster: &Cluster) -> History {
        self.try_finish(cluster).await.unwrap_or_else(|reason| panic!("{reason}"))
    }

    /// Like [`finish`](Load::finish), but returns failures as an error, for clusters that are expected to
    /// fail.
    pub async fn try_finish(mut self, cluster: &Cluster) -> Result<History, String> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let mut history = History::new();
        while let Some(outcome) = self.clients.join_next().await {
            history.merge(outcome.map_err(|error| format!("a client gave up: {error}"))?);
        }

        let mut readers = JoinSet::new();
        for (index, node) in cluster.nodes.iter().enumerate() {
            readers.spawn(read_all(
                self.shared.clone(),
                node.kv(),
                node.name.clone(),
                FIRST_FINAL_READER + index as u64,
            ));
        }
        while let Some(outcome) = readers.join_next().await {
            history.merge(outcome.map_err(|error| format!("a last read ended: {error}"))??);
        }

        Ok(history)
    }
}

impl Shared {
    /// Nanoseconds since the start. The checker requires one clock for all clients.
    fn now(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_nanos()).expect("tests are shorter than centuries")
    }

    fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    fn record_latency(&self, latency: Duration) {
        let mut latencies = self.latencies.lock().expect("no client panics");
        // The list is limited, so that memory does not grow for hours if nobody asks for the latencies.
        if latencies.len() < LATENCIES_MAX {
            latencies.push(latency);
        }
    }

    /// Returns the key for a client's `turn`. Successive turns cycle through the current range.
    fn key(&self, turn: u64) -> u64 {
        self.range.load(Ordering::Relaxed) * self.plan.keys + turn % self.plan.keys
    }

    /// Writes a new value, padded to `bytes`, as client `number`. Adds the write to `history`, unless it was
    /// certainly not executed.
    async fn write_once(&self, client: &Client, number: u64, turn: u64, bytes: usize, history: &mut History) {
        let value = self.next_value.fetch_add(1, Ordering::Relaxed);
        let action = Action::Write { value };
        let encoded = encode(value, bytes);
        let call = Call::new(number, self.key(turn), action, self.now());

        self.in_flight.fetch_add(1, Ordering::Relaxed);
        let sent_at = Instant::now();
        let answer = client.set(&key_bytes(call.key()), encoded, None).await;
        self.in_flight.fetch_sub(1, Ordering::Relaxed);

        match answer {
            Ok(_) => {
                history.done(call, action, self.now());
                self.record_latency(sent_at.elapsed());
                self.gap.lock().expect("no client panics").close();
                self.acknowledged.fetch_add(1, Ordering::Relaxed);
            }
            Err(error) => {
                self.record_latency(FAILURE_LATENCY);
                match error.kind {
                    Kind::NotExecuted => tokio::time::sleep(Duration::from_millis(PAUSE_MS)).await,
                    Kind::Unknown => {
                        history.unknown(call);
                        self.unknown.fetch_add(1, Ordering::Relaxed);
                    }
                    other => panic!("a plain write was refused ({other:?}): {error}"),
                }
            }
        }
    }
}

/// Writes small values as client `number` until the load is stopped.
async fn write_loop(shared: Arc<Shared>, client: Client, number: u64) -> History {
    let mut history = History::new();
    let mut turn = number;
    while !shared.stopped() {
        shared.write_once(&client, number, turn, 0, &mut history).await;
        turn += 1;
        tokio::time::sleep(shared.plan.pause).await;
    }
    history
}

/// Reads from one node as client `number` until the load is stopped.
async fn read_loop(shared: Arc<Shared>, kv: Kv, number: u64, node: usize) -> History {
    let mut history = History::new();
    let mut turn = number;
    let mut stream = None;

    while !shared.stopped() {
        let key = shared.key(turn);
        turn += 1;

        let call = Call::new(number, key, Action::Read { found: None }, shared.now());
        let sent_at = Instant::now();
        // Switch between single calls and the stream after each pass over the keys.
        let answer = match turn / shared.plan.keys % 2 {
            0 => kv.get(&key_bytes(key)).await,
            _ => get_over_stream(&mut stream, &kv, &key_bytes(key)).await,
        };

        match answer {
            Ok(found) => {
                history.done(call, Action::Read { found: found.map(|value| parse(&value)) }, shared.now());
                shared.record_latency(sent_at.elapsed());
                shared.reads[node].fetch_add(1, Ordering::Relaxed);
            }
            // The node is down or has no leader. The read has seen nothing.
            Err(_) => {
                shared.record_latency(FAILURE_LATENCY);
                tokio::time::sleep(Duration::from_millis(PAUSE_MS)).await;
            }
        }

        tokio::time::sleep(shared.plan.pause).await;
    }

    history
}

/// Reads each key of all ranges once from the node `name`, retrying reads that fail.
async fn read_all(shared: Arc<Shared>, kv: Kv, name: String, number: u64) -> Result<History, String> {
    let mut history = History::new();
    let ranges = shared.range.load(Ordering::Relaxed) + 1;

    for key in 0..ranges * shared.plan.keys {
        let deadline = Instant::now() + Duration::from_secs(FINAL_READ_LIMIT_S);
        loop {
            let call = Call::new(number, key, Action::Read { found: None }, shared.now());
            match kv.get(&key_bytes(key)).await {
                Ok(found) => {
                    history.done(
                        call,
                        Action::Read { found: found.map(|value| parse(&value)) },
                        shared.now(),
                    );
                    break;
                }
                Err(failure) if Instant::now() >= deadline => {
                    return Err(format!("{name} does not read: {failure:?}"));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(PAUSE_MS)).await,
            }
        }
    }

    Ok(history)
}

/// Reads a key over `stream`, which is opened if it is `None`. A stream that fails is dropped, so that the
/// next call opens a new one.
async fn get_over_stream(stream: &mut Option<Calls>, kv: &Kv, key: &[u8]) -> Result<Option<Bytes>, Failure> {
    let mut calls = match stream.take() {
        Some(calls) => calls,
        None => Calls::open(kv).await?,
    };
    let value = calls.get(key).await?;
    *stream = Some(calls);
    Ok(value)
}

fn key_bytes(key: u64) -> Vec<u8> {
    format!("load/{key}").into_bytes()
}

/// Encodes the number. If `bytes` is larger, a line end and noise derived from the number fill the value up
/// to that size.
fn encode(value: u64, bytes: usize) -> Bytes {
    let mut encoded = value.to_string().into_bytes();
    if encoded.len() < bytes {
        encoded.push(b'\n');
        let rest = (bytes - encoded.len()) as u64;
        encoded.extend_from_slice(&Noise::new(value, rest).into_bytes());
    }
    encoded.into()
}

/// Returns the number of the write that stored these bytes. Panics unless they are exactly what `encode`
/// returns for that number and length.
fn parse(encoded: &[u8]) -> u64 {
    let number = encoded.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let value = std::str::from_utf8(number).ok().and_then(|text| text.parse().ok());
    let value =
        value.unwrap_or_else(|| panic!("{:?} was never written", encoded.get(..100).unwrap_or(encoded)));
    assert!(encoded == encode(value, encoded.len()), "other bytes than those of write {value} were read");
    value
}
