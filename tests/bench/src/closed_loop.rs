//! The load generator: each client keeps one request in flight, until a time or a count is reached.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use e2e::process::Usage;
use tokio::task::JoinSet;

use super::{Caller, Connections, Corpus, Store};

/// A loop gives up after this many consecutive failures.
const FAILURES_MAX: u64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Writes,
    Reads,
}

/// When a run ends.
#[derive(Clone, Copy, Debug)]
pub enum Until {
    Time(Duration),
    /// After this many successful requests of all clients together.
    Count(u64),
}

/// The result of a run.
#[derive(Clone, Copy, Debug)]
pub struct Stats {
    pub per_second: f64,
    pub p50: Duration,
    pub p99: Duration,
    /// The number of successful requests. The rate and the latencies cover only these.
    pub done: u64,
    pub failed: u64,
    /// The CPU time that the servers and the clients have used.
    pub usage: Usage,
}

impl Stats {
    /// Combines runs of equal load and duration: the mean rate and the median latencies.
    pub fn of_turns(turns: &[Stats]) -> Stats {
        let median = |latency: fn(&Stats) -> Duration| {
            let mut latencies: Vec<Duration> = turns.iter().map(latency).collect();
            latencies.sort_unstable();
            latencies[latencies.len() / 2]
        };

        Stats {
            per_second: turns.iter().map(|turn| turn.per_second).sum::<f64>() / turns.len() as f64,
            p50: median(|turn| turn.p50),
            p99: median(|turn| turn.p99),
            done: turns.iter().map(|turn| turn.done).sum(),
            failed: turns.iter().map(|turn| turn.failed).sum(),
            usage: Usage {
                servers: turns.iter().map(|turn| turn.usage.servers).sum(),
                clients: turns.iter().map(|turn| turn.usage.clients).sum(),
            },
        }
    }
}

/// Runs `clients` concurrent request loops against the store, and returns their combined statistics.
pub async fn closed_loop(
    store: &impl Store,
    corpus: &Arc<Corpus>,
    kind: Kind,
    clients: usize,
    connections: Connections,
    until: Until,
) -> Stats {
    let callers = store.callers(clients, connections).await;
    // Open and authenticate each connection before the measurement starts.
    for caller in callers.iter().take(connections.of(clients)) {
        let (key, value) = corpus.next();
        caller
            .put(key, value)
            .await
            .unwrap_or_else(|reason| panic!("{} does not write: {reason}", store.name()));
    }

    let pids = store.pids();
    let before = Usage::now(&pids);
    let started_at = Instant::now();
    let goal = match until {
        Until::Time(time) => Goal { end: Some(started_at + time), left: AtomicU64::new(u64::MAX) },
        Until::Count(count) => Goal { end: None, left: AtomicU64::new(count) },
    };
    let goal = Arc::new(goal);
    let mut loops = JoinSet::new();
    for (number, caller) in callers.into_iter().enumerate() {
        loops.spawn(run_client(caller, corpus.clone(), kind, number as u64, goal.clone()));
    }

    let mut latencies_us: Vec<u32> = Vec::new();
    let mut failed = 0;
    while let Some(result) = loops.join_next().await {
        let (client_latencies_us, failures) = result.expect("a loop does not panic");
        latencies_us.extend(client_latencies_us);
        failed += failures;
    }
    let elapsed = started_at.elapsed().as_secs_f64();
    let usage = Usage::now(&pids).since(before);

    latencies_us.sort_unstable();
    let quantile = |q: f64| {
        latencies_us.get(((latencies_us.len() as f64 - 1.0) * q) as usize).copied().unwrap_or_default()
    };
    let done = latencies_us.len() as u64;
    let [p50, p99] = [0.50, 0.99].map(|q| Duration::from_micros(quantile(q).into()));
    Stats { per_second: done as f64 / elapsed, p50, p99, done, failed, usage }
}

/// The end condition that all loops of a run share.
struct Goal {
    /// The deadline; `None` if the run ends by count.
    end: Option<Instant>,
    /// The successful requests that are still needed. Ignored if there is a deadline.
    left: AtomicU64,
}

impl Goal {
    fn is_reached(&self, now: Instant) -> bool {
        match self.end {
            Some(end) => now >= end,
            None => self.left.load(Ordering::Relaxed) == 0,
        }
    }

    fn count_success(&self) {
        if self.end.is_none() {
            let _ = self.left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        }
    }
}

/// Sends one request after another until the goal is reached. Returns the latencies of the successful
/// requests in microseconds, and the number of failures.
async fn run_client(
    caller: Caller,
    corpus: Arc<Corpus>,
    kind: Kind,
    number: u64,
    goal: Arc<Goal>,
) -> (Vec<u32>, u64) {
    let mut latencies_us = Vec::with_capacity(1 << 12);
    let (mut failed, mut failed_in_a_row) = (0, 0);
    // Each client reads its own sequence of keys.
    let mut draw = number << 32;

    let mut start = Instant::now();
    while !goal.is_reached(start) {
        let answer = match kind {
            Kind::Writes => {
                let (key, value) = corpus.next();
                caller.put(key, value).await
            }
            Kind::Reads => {
                draw += 1;
                caller.get(corpus.old(draw)).await
            }
        };

        let now = Instant::now();
        match answer {
            Ok(()) => {
                latencies_us.push(u32::try_from((now - start).as_micros()).unwrap_or(u32::MAX));
                failed_in_a_row = 0;
                goal.count_success();
            }
            Err(reason) => {
                if failed == 0 {
                    eprintln!("client {number}: {reason}");
                }
                failed += 1;
                failed_in_a_row += 1;
                assert!(failed_in_a_row < FAILURES_MAX, "client {number} is never served: {reason}");
            }
        }
        start = now;
    }

    (latencies_us, failed)
}
