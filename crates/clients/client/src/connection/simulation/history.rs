//! Seeded histories of some minutes: small writes and transfers, amid one fault after another.
//!
//! A transfer can outlast each of these faults, but a *break* may make an upload start again. A history ends with
//! an *outage*, which no request outlasts. It is *calm* between the end of one fault and the start of the next.
//!
//! Checks:
//! - a small write succeeds if it is calm all the while, and each history has such writes;
//! - a small write ends by its limit, and a transfer within its limit after the outage has begun;
//! - the reported outcome of a write is true, and all its attempts have one serial number;
//! - before the outage, an upload starts again only after a break, and every transfer completes unless it has met
//!   more than `RESTARTS_MAX` breaks.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::cluster::{BOARDS, Condition};
use super::link::FAST_BYTES_PER_S;
use super::{World, seconds};
use crate::connection::planted::{Bug, PLANTED};
use crate::connection::time_limit::RESTARTS_MAX;
use crate::{Error, Kind, Written};

const SEEDS: u64 = 40;
const FAULTS: usize = 6;
/// How long the bytes that were on their way when the outage began may still count as progress.
const OUTAGE_SLACK: Duration = Duration::from_secs(10);
/// The resolution of the clock, and of the checks of a survey.
const CLOCK_SLACK: Duration = Duration::from_millis(50);

type Verdict = Result<(), String>;

struct History {
    world: World,
    random: RefCell<fastrand::Rng>,
    outage_began_at: Cell<Option<Instant>>,
    /// When the latest fault ends; `None` while that is not known yet.
    calm_from: Cell<Option<Instant>>,
    /// When each break ends.
    breaks: RefCell<Vec<Instant>>,
    /// Each written key, with the kind of its error.
    writes: RefCell<Vec<(String, Option<Kind>)>>,
    /// The faults so far, for the report of a failure.
    log: RefCell<Vec<String>>,
    began_at: Instant,
}

impl History {
    async fn run(seed: u64) -> Verdict {
        let history = History {
            world: World::new(seed),
            random: RefCell::new(fastrand::Rng::with_seed(seed)),
            outage_began_at: Cell::new(None),
            calm_from: Cell::new(Some(Instant::now())),
            breaks: RefCell::default(),
            writes: RefCell::default(),
            log: RefCell::default(),
            began_at: Instant::now(),
        };
        history.world.cluster.state().replicated_bytes_per_s = history.pick(&[40_000, 10_000_000]);

        let requests =
            async { tokio::try_join!(biased; history.cause_faults(), history.set(), history.transfer()) };
        let mut verdict =
            timeout(seconds(3_600), requests).await.unwrap_or(Err("a request hangs".into())).map(drop);
        if verdict.is_ok() {
            verdict = history.check_outcomes().await;
        }
        verdict.map_err(|why| {
            format!("seed {seed}, {}: {why}\n{}", history.now(), history.log.borrow().join("\n"))
        })
    }

    async fn cause_faults(&self) -> Verdict {
        let World { link, cluster, .. } = &self.world;
        let conditions = [Condition::Killed, Condition::Off, Condition::Frozen, Condition::DiskHung];
        for _ in 0..FAULTS {
            sleep(self.time_within(20..40)).await;
            self.calm_from.set(None);
            let time = self.time_within(1..20);
            let fault = self.pick(&["board", "board", "election", "GOAWAY", "crawl", "drop-out", "move"]);
            let is_harmless = matches!(fault, "GOAWAY" | "crawl" | "election");
            if !is_harmless {
                // TCP may take as long again to resume.
                self.breaks.borrow_mut().push(Instant::now() + 2 * time + seconds(5));
            }

            match fault {
                "board" => {
                    let leader = cluster.state().leader.unwrap();
                    let board = self.pick(&[leader, leader, (leader + 1) % BOARDS]);
                    let condition = self.pick(&conditions);
                    self.record(format!("board {board} is {condition:?} for {time:?}; {leader} leads"));
                    cluster.set_condition(board, condition);
                    if board == leader {
                        cluster.elect().await;
                    }
                    sleep(time).await;
                    cluster.set_condition(board, Condition::Running);
                }
                "election" => {
                    self.record("election".into());
                    cluster.elect().await;
                }
                "GOAWAY" => {
                    self.record("GOAWAY".into());
                    cluster.goaway.notify_waiters();
                }
                "crawl" => {
                    self.record(format!("the link crawls for {:?}", 4 * time));
                    link.state().bytes_per_s = 6_000;
                    sleep(4 * time).await;
                    link.state().bytes_per_s = FAST_BYTES_PER_S;
                }
                "drop-out" => {
                    self.record(format!("drop-out for {time:?}"));
                    link.drop_out(time).await;
                }
                _ => {
                    self.record("the client changes its network".into());
                    link.state().moves += 1;
                }
            }
            self.calm_from.set(self.breaks.borrow().last().copied().max(Some(Instant::now())));
        }

        sleep(self.time_within(30..40)).await;
        let condition = self.pick(&conditions);
        self.record(format!("outage: all boards are {condition:?}"));
        self.calm_from.set(None);
        self.outage_began_at.set(Some(Instant::now()));
        cluster.set_all(condition);
        Ok(())
    }

    /// Writes small values, one after another.
    async fn set(&self) -> Verdict {
        let client = &self.world.client;
        let mut calm_writes = 0;
        while self.outage_began_at.get().is_none() {
            let key = self.new_key();
            let began_at = Instant::now();
            let result = client.set(key.as_bytes(), "", None).await;
            if began_at.elapsed() > client.options.timeout + CLOCK_SLACK {
                return Err(format!("the write of {key} took {:?}", began_at.elapsed()));
            }
            self.record_write(&key, &result);

            if self.calm_from.get().is_some_and(|calm_from| calm_from <= began_at) {
                result.map_err(|error| format!("a small write failed without a fault: {error}"))?;
                calm_writes += 1;
            }

            // Without a pause now and then, a connection would never be silent.
            if self.random.borrow_mut().u8(..10) == 0 {
                sleep(seconds(15)).await;
            }
        }

        assert!(calm_writes > 0, "no write had to succeed");
        Ok(())
    }

    /// Uploads values, and downloads each.
    async fn transfer(&self) -> Verdict {
        while self.outage_began_at.get().is_none() {
            let key = self.new_key();
            let began_at = Instant::now();
            let result = self.world.upload(&key, self.pick(&[70_000, 600_000, 2_000_000])).await;
            self.record_write(&key, &result);

            let breaks = self.breaks.borrow().iter().filter(|ends_at| **ends_at >= began_at).count() as u32;
            let attempts = self.world.cluster.record_of(&key).accepted_uploads;
            if self.outage_began_at.get().is_none() && attempts > 1 + breaks {
                return Err(format!("an upload was sent {attempts} times, after {breaks} breaks"));
            }
            self.check_transfer(result.as_ref().err(), breaks > RESTARTS_MAX)?;

            if result.is_ok() && self.outage_began_at.get().is_none() {
                self.check_transfer(self.world.download(&key).await.as_ref().err(), false)?;
            }
        }
        Ok(())
    }

    fn check_transfer(&self, error: Option<&Error>, may_fail: bool) -> Verdict {
        match (error, self.outage_began_at.get()) {
            (Some(error), None) if !may_fail => Err(format!("a transfer failed: {error}")),
            (Some(_), Some(outage)) if outage.elapsed() > self.world.client.options.stall + OUTAGE_SLACK => {
                Err(format!("a transfer noticed the outage after {:?}", outage.elapsed()))
            }
            _ => Ok(()),
        }
    }

    /// Lets the boards finish what they have received, and compares that with the reported outcomes.
    async fn check_outcomes(&self) -> Verdict {
        self.world.cluster.set_all(Condition::Running);
        sleep(seconds(120)).await;

        for (key, error) in self.writes.borrow().iter() {
            let record = self.world.cluster.record_of(key);
            if record.stamps.len() > 1 {
                return Err(format!("{key} had several serial numbers"));
            }
            let is_true = match error {
                None => record.executions == 1,
                Some(Kind::Unknown) => record.executions <= 1,
                Some(_) => record.executions == 0,
            };
            if !is_true {
                return Err(format!(
                    "{key} was executed {} times, but its error is {error:?}",
                    record.executions
                ));
            }
        }
        Ok(())
    }

    fn new_key(&self) -> String {
        format!("key-{}", self.random.borrow_mut().u64(..))
    }

    fn record_write(&self, key: &str, result: &Result<Written, Error>) {
        self.writes.borrow_mut().push((key.into(), result.as_ref().err().map(|error| error.kind)));
    }

    fn record(&self, fault: String) {
        self.log.borrow_mut().push(format!("{}: {fault}", self.now()));
    }

    fn now(&self) -> String {
        format!("{:.1} s", self.began_at.elapsed().as_secs_f32())
    }

    fn pick<T: Copy>(&self, choices: &[T]) -> T {
        choices[self.random.borrow_mut().usize(..choices.len())]
    }

    fn time_within(&self, seconds: Range<u64>) -> Duration {
        Duration::from_millis(self.random.borrow_mut().u64(1_000 * seconds.start..1_000 * seconds.end))
    }
}

/// Runs the histories until one fails. `RUSTY_KV_TEST_SEEDS` sets their number.
fn run_histories() -> Verdict {
    let seeds = std::env::var("RUSTY_KV_TEST_SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap());
    (0..seeds).try_for_each(|seed| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(History::run(seed))
    })
}

#[test]
fn requests_end_in_time_with_true_outcomes_and_transfers_complete() {
    run_histories().unwrap_or_else(|why| panic!("{why}"));
}

#[test]
fn planted_bugs_are_found() {
    for (bug, finding) in [
        (Bug::NewSerialOnRetry, "several serial numbers"),
        (Bug::DoubtForgotten, "its error is Some(NotExecuted)"),
        (Bug::HardLimitInWrongUnit, "a small write failed without a fault"),
        (Bug::ProgressIgnored, "a transfer failed"),
    ] {
        PLANTED.set(Some(bug));
        let why = run_histories().expect_err("the bug is found");
        assert!(why.contains(finding), "{bug:?}: {why}");
    }
}
