//! Sixty-four clients write the same key at once, each under a condition, through all nodes, while the leader
//! is killed. This detects a condition that is not checked atomically with its write.
//!
//! Each value holds a counter and the unique number of its write. The linearizability checker treats the
//! counter as the key's revision.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use e2e::web::{Endpoint, Response};
use e2e::{Cluster, Discovery, eventually, within};
use linearizability::{Action, Call, Held, History, Reply, STEPS_MAX, When, check};
use tokio::task::JoinSet;

const WRITERS: u64 = 64;
/// The number of keys that all writers try to create.
const CREATIONS: u64 = 9;
/// In every third round the leader is killed, after this delay times the number of the round.
const LATER: Duration = Duration::from_millis(5);
/// The number of counters. All writers increment one counter, and then the next.
const COUNTERS: u64 = 3;
/// Increments of each counter before the leader's death, and at least as many after it.
const INCREMENTS: u64 = 40;
/// The pause between two increments of one writer, which keeps the history short enough for the checker.
const PAUSE: Duration = Duration::from_millis(50);
/// Keeps the client numbers of the final reads above those of the writers.
const LAST_READER: u64 = 1_000;

/// The outcome of a write, as its client sees it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    Done,
    /// The condition was false.
    Refused,
    NotExecuted,
    Unknown,
}

/// The state that the writers of one key share.
struct Race {
    key: u64,
    endpoints: Vec<Endpoint>,
    start: Instant,
    writes: AtomicU64,
    done: AtomicU64,
    unknown: AtomicU64,
    stop: AtomicBool,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn only_one_create_wins() {
    let (mut cluster, endpoints) = cluster("http-creations").await;
    for key in 0..CREATIONS {
        let leader = cluster.settled().await;
        let race = Race::new(key, &endpoints);
        let mut writers = JoinSet::new();
        for writer in 0..WRITERS {
            let race = race.clone();
            writers.spawn(async move {
                let mut history = History::new();
                let fate = race.put(writer, None, &mut history).await;
                (history, fate)
            });
        }

        let leader_dies = key % 3 == 2;
        if leader_dies {
            tokio::time::sleep(LATER * key as u32).await;
            cluster.nodes[leader].kill();
        }

        let (mut history, mut fates) = (History::new(), Vec::new());
        while let Some(writer) = within(60, "each writer has its answer", writers.join_next()).await {
            let (seen, fate) = writer.unwrap();
            history.merge(seen);
            fates.push(fate);
        }

        let count = |fate: Fate| fates.iter().filter(|other| **other == fate).count() as u64;
        let (done, refused) = (count(Fate::Done), count(Fate::Refused));
        println!(
            "key {key}: {done} created it, {refused} were refused, {} do not know",
            count(Fate::Unknown)
        );
        assert!(done <= 1, "{done} writers succeeded in creating key {key}");
        if leader_dies {
            cluster.nodes[leader].start();
            cluster.settled().await;
        } else {
            assert_eq!((done, refused), (1, WRITERS - 1), "key {key}, all nodes were up");
        }

        let last = race.read_everywhere(&mut history).await;
        assert!(done == 0 || last.is_some(), "key {key} was created, and is gone");
        judge(&history);
    }

    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn counter_loses_no_increment() {
    let (mut cluster, endpoints) = cluster("http-counters").await;
    for key in 0..COUNTERS {
        let leader = cluster.settled().await;
        let race = Race::new(key, &endpoints);
        let mut history = History::new();
        assert_eq!(race.put(0, None, &mut history).await, Fate::Done, "nobody else creates the counter");

        let mut writers = JoinSet::new();
        for writer in 0..WRITERS {
            writers.spawn(race.clone().increment(writer));
        }

        race.wait_for_progress("at first").await;
        cluster.nodes[leader].kill();
        race.wait_for_progress("after the leader has died").await;
        cluster.nodes[leader].start();
        cluster.settled().await;

        race.stop.store(true, Ordering::Relaxed);
        while let Some(seen) = within(60, "each writer has its answer", writers.join_next()).await {
            history.merge(seen.unwrap());
        }

        let last = race.read_everywhere(&mut history).await.expect("the counter is gone").revision;
        let (done, unknown) = (race.done.load(Ordering::Relaxed), race.unknown.load(Ordering::Relaxed));
        println!("counter {key}: {last} after {done} increments and {unknown} of unknown outcome");
        assert!((done..=done + unknown).contains(&last), "counter {key} is {last}");
        judge(&history);
    }

    cluster.converged().await;
    cluster.assert_no_panics();
}

async fn cluster(test: &str) -> (Cluster, Vec<Endpoint>) {
    let cluster = Cluster::new(test, 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("writers", &[]).await;
    cluster.bucket("race").await;
    let endpoints = cluster.endpoints(&key);
    (cluster, endpoints)
}

#[track_caller]
fn judge(history: &History) {
    check(history, STEPS_MAX).accepted().unwrap_or_else(|reason| panic!("not linearizable: {reason}"));
}

impl Race {
    fn new(key: u64, endpoints: &[Endpoint]) -> Arc<Race> {
        Arc::new(Race {
            key,
            endpoints: endpoints.into(),
            start: Instant::now(),
            writes: AtomicU64::new(0),
            done: AtomicU64::new(0),
            unknown: AtomicU64::new(0),
            stop: AtomicBool::new(false),
        })
    }

    fn now(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_nanos()).expect("tests are shorter than centuries")
    }

    fn path(&self) -> String {
        format!("race/{}", self.key)
    }

    /// Returns the node that this client always uses.
    fn endpoint(&self, client: u64) -> &Endpoint {
        &self.endpoints[client as usize % self.endpoints.len()]
    }

    /// Creates the counter if `read` is `None`. Otherwise increments it, provided that its ETag is unchanged.
    async fn put(&self, client: u64, read: Option<&(Held, String)>, history: &mut History) -> Fate {
        let value = self.writes.fetch_add(1, Ordering::Relaxed);
        let (when, next, header, condition) = match read {
            None => (When::Absent, 1, "if-none-match", "*"),
            Some((held, etag)) => {
                (When::Revision(held.revision), held.revision + 1, "if-match", etag.as_str())
            }
        };

        let action = |reply| Action::Put { value, when, reply };
        let call = Call::new(client, self.key, action(None), self.now());
        let endpoint = self.endpoint(client);
        let request = endpoint.request("PUT", &self.path()).header(header, condition);
        let fate = fate(endpoint.send(request.body(format!("{next} {value}"))).await);

        match fate {
            Fate::Done => {
                history.done(call, action(Some(Reply::Done { revision: Some(next) })), self.now());
                self.done.fetch_add(1, Ordering::Relaxed);
            }
            Fate::Unknown => {
                history.unknown(call);
                self.unknown.fetch_add(1, Ordering::Relaxed);
            }
            // The write is left out of the history, so the checker rejects any read of its value.
            Fate::Refused | Fate::NotExecuted => {}
        }
        fate
    }

    /// Reads the counter and its ETag; `None` if it does not exist. Fails if the node does not answer, or
    /// answers with a server error.
    async fn get(&self, client: u64, history: &mut History) -> Result<Option<(Held, String)>, String> {
        let call = Call::new(client, self.key, Action::Get { found: None }, self.now());
        let response = self.endpoint(client).get(&self.path()).await.map_err(|error| error.to_string())?;

        let found = match response.status {
            200 => {
                let text = response.text();
                let parsed = text.split_once(' ').and_then(|(revision, value)| {
                    Some(Held { revision: revision.parse().ok()?, value: value.parse().ok()? })
                });
                let held = parsed.unwrap_or_else(|| panic!("nobody wrote this: {response}"));
                Some((held, response.header("etag").expect("each value has an ETag").to_owned()))
            }
            404 => None,
            500.. => return Err(response.to_string()),
            _ => panic!("a read was refused: {response}"),
        };

        history.done(call, Action::Get { found: found.as_ref().map(|(held, _)| *held) }, self.now());
        Ok(found)
    }

    async fn increment(self: Arc<Race>, writer: u64) -> History {
        let mut history = History::new();
        while !self.stop.load(Ordering::Relaxed) {
            if let Ok(read) = self.get(writer, &mut history).await {
                assert!(read.is_some(), "the counter is gone");
                self.put(writer, read.as_ref(), &mut history).await;
            }
            tokio::time::sleep(PAUSE).await;
        }
        history
    }

    async fn wait_for_progress(&self, when: &str) {
        let before = self.done.load(Ordering::Relaxed);
        let what = format!("the counter is incremented {when}");
        let done = async || self.done.load(Ordering::Relaxed);
        eventually(30, &what, done, |done| *done >= before + INCREMENTS).await;
    }

    /// Reads the counter from each node. All must have the same.
    async fn read_everywhere(&self, history: &mut History) -> Option<Held> {
        let mut found = Vec::new();
        for reader in 0..self.endpoints.len() as u64 {
            // Adding a multiple of the number of nodes gives an unused client number that maps to node
            // `reader`.
            let client = LAST_READER * self.endpoints.len() as u64 + reader;
            let read =
                self.get(client, history).await.unwrap_or_else(|error| panic!("no last read: {error}"));
            found.push(read.map(|(held, _)| held));
        }

        assert!(found.iter().all(|held| *held == found[0]), "the nodes differ: {found:?}");
        found[0]
    }
}

fn fate(response: io::Result<Response>) -> Fate {
    match response {
        Ok(response) => match response.status {
            200 => Fate::Done,
            409 | 412 => Fate::Refused,
            503 => Fate::NotExecuted,
            500.. => unknown(response),
            _ => panic!("an unexpected answer to a conditional write: {response}"),
        },
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Fate::NotExecuted,
        Err(error) => unknown(error),
    }
}

fn unknown(cause: impl std::fmt::Display) -> Fate {
    println!("outcome unknown: {cause}");
    Fate::Unknown
}
