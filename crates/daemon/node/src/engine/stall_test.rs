//! Runs three engines on stores where *every* call stalls until further heartbeats have arrived. An engine that
//! waited for a disk would never send them.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use raft::{Batch, Config, Entry, Index, LogId, Membership, Message, NodeId};
use replica::{Command, Condition, Key, Limits, Operation, Replica, Reply, Value, state::Position};
use storage::{
    Anchor, AnchorRecord, Error, Formation, JoinKeyFn, LogImage, LogStore, MemGenerations, MemLog, MemState,
    Scan, Started, StateStore, Write,
};

use super::*;

/// Appends that each follower must receive while one call stalls.
const HEARTBEATS: u64 = 4;
/// Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long the test writes at least: long enough to include the storage calls that are made periodically.
const RUN_TIME_MIN: Duration = Duration::from_secs(8);
/// The range of the election timeout: long enough that a busy machine causes no election.
const ELECTION_TICKS: (u64, u64) = (400, 600);

/// The switch and the counters that all stalling stores share.
#[derive(Default)]
struct Stall {
    is_on: AtomicBool,
    has_timed_out: AtomicBool,
    /// How many appends each follower has received.
    append_counts: Mutex<BTreeMap<NodeId, u64>>,
}

/// A store whose calls stall while the `Stall` is on.
struct Stalling<S> {
    inner: S,
    stall: Arc<Stall>,
}

impl<S> Stalling<S> {
    /// Blocks until both followers have received `HEARTBEATS` more appends or the stall is off, and returns
    /// the wrapped store.
    fn wait(&self) -> &S {
        let append_counts = || self.stall.append_counts.lock().unwrap().clone();
        let before = append_counts();
        let started_at = Instant::now();
        let is_ahead = |(id, count): &(NodeId, u64)| *count >= before.get(id).unwrap_or(&0) + HEARTBEATS;

        while self.stall.is_on.load(Ordering::Relaxed)
            && append_counts().into_iter().filter(is_ahead).count() < 2
        {
            if started_at.elapsed() > TIMEOUT {
                self.stall.has_timed_out.store(true, Ordering::Relaxed);
                self.stall.is_on.store(false, Ordering::Relaxed);
            }
            thread::sleep(Duration::from_millis(10));
        }
        &self.inner
    }
}

impl LogStore for Stalling<MemLog> {
    fn load(&self, tail_bytes: usize) -> Result<LogImage, Error> {
        self.wait().load(tail_bytes)
    }

    fn persist(&self, batches: &[Batch]) -> Result<(), Error> {
        self.wait().persist(batches)
    }

    fn entries(&self, first: Index, last: Index, max_bytes: usize) -> Result<Vec<Entry>, Error> {
        self.wait().entries(first, last, max_bytes)
    }

    fn size_bytes(&self) -> u64 {
        self.inner.size_bytes()
    }

    fn save_formation(&self, formation: &Formation) -> Result<(), Error> {
        self.wait().save_formation(formation)
    }

    fn check(&self) -> Result<(), Error> {
        self.wait().check()
    }
}

impl StateStore for Stalling<MemState> {
    fn applied(&self) -> Result<LogId, Error> {
        self.wait().applied()
    }

    fn applied_durable(&self) -> Result<LogId, Error> {
        self.wait().applied_durable()
    }

    fn with_value(&self, key: &[u8], look: &mut dyn FnMut(&[u8])) -> Result<(), Error> {
        self.wait().with_value(key, look)
    }

    fn scan_joined(&self, scan: &Scan, rest: &JoinKeyFn<'_>) -> Result<Vec<(Vec<u8>, Vec<u8>)>, Error> {
        self.wait().scan_joined(scan, rest)
    }

    fn scan_reverse(&self, scan: &Scan) -> Result<Vec<(Vec<u8>, Vec<u8>)>, Error> {
        self.wait().scan_reverse(scan)
    }

    fn write(&self, writes: &[Write], applied: LogId) -> Result<(), Error> {
        self.wait().write(writes, applied)
    }

    fn flush(&self) -> Result<(), Error> {
        self.wait().flush()
    }

    fn check(&self) -> Result<(), Error> {
        self.wait().check()
    }
}

#[test]
fn heartbeats_keep_their_rhythm_while_every_storage_call_stalls() {
    let ids = [NodeId(1), NodeId(2), NodeId(3)];
    let stall = Arc::new(Stall::default());
    let dir = tempfile::tempdir().unwrap();
    let mut engines = BTreeMap::new();
    let mut new_peer_queues = Vec::new();
    for id in ids {
        let (outbound, new_peers) = OutboundQueues::new();
        new_peer_queues.push(new_peers);
        engines.insert(id, Arc::new(engine(id, &ids, dir.path(), outbound, stall.clone())));
    }

    // The network: one thread per stream delivers the messages, and counts the appends.
    for mut new_peers in new_peer_queues {
        let engines = engines.clone();
        let stall = stall.clone();
        thread::spawn(move || {
            while let Some((to, mut end)) = new_peers.blocking_recv() {
                let (target, stall): (Arc<Engine>, _) = (engines[&to].clone(), stall.clone());
                thread::spawn(move || {
                    while let Some(envelope) = end.blocking_recv() {
                        if matches!(envelope.message, Message::Append(_)) {
                            *stall.append_counts.lock().unwrap().entry(envelope.to).or_default() += 1;
                        }
                        target.inbox().deliver([envelope]);
                    }
                });
            }
        });
    }

    let leader = wait_for_leader(&engines);
    let term = engines[&leader].status().term;
    stall.is_on.store(true, Ordering::Relaxed);

    let until = Instant::now() + RUN_TIME_MIN;
    let mut written = 0;
    while Instant::now() < until || written < 3 {
        let answer = engines[&leader]
            .request(|reply| Request::Write { command: put(written), acks: None, login: None, reply })
            .unwrap();
        assert!(matches!(answer.blocking_recv(), Ok(Reply::Written(_))), "a slow disk loses no write");
        written += 1;
    }

    assert!(!stall.has_timed_out.load(Ordering::Relaxed), "heartbeats waited for a disk");
    assert!(engines.values().all(|engine| engine.status().term == term), "nobody campaigned");
    stall.is_on.store(false, Ordering::Relaxed);
    engines.values().for_each(|engine| engine.stop());
}

/// Starts the engine of the voter `id` on stalling in-memory stores. Its anchor is in `dir`.
fn engine(
    id: NodeId,
    ids: &[NodeId],
    dir: &std::path::Path,
    outbound: OutboundQueues,
    stall: Arc<Stall>,
) -> Engine {
    let started = Started { cluster_id: [1; 16], membership: Membership::of_voters(ids.iter().copied()) };
    let formation = Formation {
        node: id,
        cluster_name: "slow".into(),
        promised: Some(ids.to_vec()),
        started: Some(started),
    };
    let log = Stalling { inner: MemLog::create(&formation), stall: stall.clone() };
    let state = Stalling { inner: MemState::new(), stall };

    let image = log.load(1 << 20).unwrap();
    let (election_min_ticks, election_max_ticks) = ELECTION_TICKS;
    let config = Config { election_min_ticks, election_max_ticks, ..Config::with_defaults(id, id.0, id.0) };
    let empty_position =
        Position { applied: LogId::ZERO, hash: [0; 32], collect: 0, level: 0, membership: None };
    let replica = Replica::open(config, Limits::default(), image, empty_position).unwrap();

    let anchor = Anchor::create(&dir.join(id.to_string()), AnchorRecord::blank(id)).unwrap();
    let (fatal, _) = FatalErrors::channel();
    let (snapshot_requests, _) = tokio::sync::mpsc::channel(1);
    let mark_suspect = Box::new(|_: &_| {});
    let state = ActiveState::new(Arc::new(state));
    let engine = Engine::start(
        replica,
        Stores {
            log: Arc::new(log),
            generations: Arc::new(MemGenerations::new()),
            state,
            generation: 0,
            anchor,
        },
        EngineContext {
            outbound,
            blobs: Arc::default(),
            changes: Arc::default(),
            revocations: Arc::default(),
            settings: Arc::default(),
            snapshot_requests,
            mark_suspect,
            counts: Arc::default(),
            fatal,
            requests_max: 16,
            eviction: Arc::default(),
            allowance: Arc::new(crate::space::disk::allowance::Allowance::new(Arc::default())),
        },
    );
    engine.set_disk_space(DiskSpace::Enough);
    engine
}

/// Waits for a leader that accepts writes.
fn wait_for_leader(engines: &BTreeMap<NodeId, Arc<Engine>>) -> NodeId {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        if let Some((id, _)) =
            engines.iter().find(|(_, engine)| engine.status().settled_leader && !engine.status().refusing)
        {
            return *id;
        }
        thread::sleep(Duration::from_millis(10));
    }
    panic!("no leader in time")
}

fn put(number: u64) -> Command {
    let key = Key::new(number.to_be_bytes()).unwrap();
    Command {
        session: None,
        operation: Operation::Put {
            key,
            value: Value::Inline(vec![7; 100]),
            condition: Condition::Always,
            expires: None,
        },
        origin: None,
    }
}
