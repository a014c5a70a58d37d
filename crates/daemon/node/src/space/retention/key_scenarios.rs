//! Keys with a time to live, in clusters with leader changes, restarts and writes of unknown outcome.

use std::{collections::BTreeMap, time::Duration};

use raft::Term;
use tokio::time::Instant;

use crate::data::expiry_clock::{ClockInput, DueTime, ExpiryClock, pause_s};

const NODES: usize = 3;
const SECOND_MS: u64 = 1_000;
const HOUR_MS: u64 = 3_600 * SECOND_MS;
const DAY_MS: u64 = 24 * HOUR_MS;

/// A key that has not expired yet.
struct Key {
    /// The time of the write, by a perfect clock.
    written_ms: u64,
    ttl_ms: u64,
}

/// How long a key lived, and how long it should have.
#[derive(Clone, Copy, Debug)]
struct Lifetime {
    age_ms: u64,
    ttl_ms: u64,
}

/// The state that all nodes share, and the clock of each.
struct Scenario {
    start: Instant,
    now_ms: u64,
    /// Interval between a node's checks.
    check_period_ms: u64,
    nodes: [ExpiryClock; NODES],
    leader: usize,
    term: Term,
    /// The expiry time in the state.
    time: u64,
    /// The number of time entries that were applied.
    entries: u64,
    /// The times in the entries whose outcome their leader does not know. These may still take effect, before
    /// any later entry.
    pending: Vec<u64>,
    /// The interval between time entries that bucket rules need.
    rules_pause_s: Option<u64>,
    /// The live keys, by their expiry time.
    keys: BTreeMap<u64, Vec<Key>>,
    /// The lifetimes of the keys that have expired.
    lifetimes: Vec<Lifetime>,
}

impl Scenario {
    fn begin() -> Scenario {
        let start = Instant::now();
        let mut scenario = Scenario {
            start,
            now_ms: 0,
            check_period_ms: SECOND_MS,
            nodes: std::array::from_fn(|_| ExpiryClock::new(start)),
            leader: 0,
            term: Term(1),
            time: 0,
            entries: 0,
            pending: Vec::new(),
            rules_pause_s: None,
            keys: BTreeMap::new(),
            lifetimes: Vec::new(),
        };
        scenario.run_leader_pass();
        scenario
    }

    fn now(&self) -> Instant {
        self.start + Duration::from_millis(self.now_ms)
    }

    /// Shows the state to the clock of `node`. Returns the time that the node should write, if one is due.
    fn check_clock(&mut self, node: usize) -> Option<DueTime> {
        let leads = (node == self.leader).then_some(self.term);
        let next_expiry = self.keys.keys().next().copied();
        let input = ClockInput { time: self.time, pause_s: self.rules_pause_s, next_expiry, leads };
        let now = self.now();
        self.nodes[node].observe(&input, now)
    }

    /// Applies a time entry, and expires the keys that are due. Panics if one expires early.
    fn apply(&mut self, at: u64) {
        self.entries += 1;
        self.time = self.time.max(at);

        let later = self.keys.split_off(&(self.time + 1));
        for key in std::mem::replace(&mut self.keys, later).into_values().flatten() {
            let lifetime = Lifetime { age_ms: self.now_ms - key.written_ms, ttl_ms: key.ttl_ms };
            assert!(lifetime.age_ms >= lifetime.ttl_ms, "too early: {lifetime:?}");
            self.lifetimes.push(lifetime);
        }
    }

    fn apply_pending(&mut self) {
        std::mem::take(&mut self.pending).into_iter().for_each(|at| self.apply(at));
    }

    /// Lets the leader write time entries until none is due.
    fn run_leader_pass(&mut self) {
        while let Some(due) = self.check_clock(self.leader) {
            self.apply_pending();
            self.apply(due.at);
            self.nodes[self.leader].record_written(due, self.term, self.time);
        }
    }

    /// Advances time while all nodes check regularly.
    fn pass(&mut self, ms: u64) {
        let end = self.now_ms + ms;
        while self.now_ms < end {
            self.now_ms = end.min(self.now_ms + self.check_period_ms);
            for follower in (0..NODES).filter(|node| *node != self.leader).collect::<Vec<_>>() {
                assert_eq!(self.check_clock(follower), None);
            }
            self.run_leader_pass();
        }
    }

    /// Writes a key as soon as the leader can timestamp it.
    fn set(&mut self, ttl_ms: u64) {
        let ttl_s = ttl_ms / SECOND_MS;
        loop {
            let now = self.now();
            if let Some(date) = self.nodes[self.leader].date(self.term, now) {
                let key = Key { written_ms: self.now_ms, ttl_ms };
                self.keys.entry(date + ttl_s).or_default().push(key);
                return;
            }
            self.now_ms += 10;
            self.run_leader_pass();
        }
    }

    /// Makes `node` the leader, in a new term.
    fn elect(&mut self, node: usize) {
        self.leader = node;
        self.term = Term(self.term.0 + 1);
    }

    fn restart(&mut self, node: usize) {
        self.nodes[node] = ExpiryClock::new(self.now());
        if node == self.leader {
            self.elect(node);
        }
    }
}

#[test]
fn a_key_ends_within_two_seconds_of_its_time_and_never_early_under_one_leader() {
    let mut scenario = Scenario::begin();
    scenario.pass(HOUR_MS + 700);
    let idle = scenario.entries;
    assert!(idle <= 1, "an idle cluster writes nothing");

    // A bucket has a rule by now, whose entries are rare.
    for rules_pause_s in [None, pause_s(Some(30 * 86_400), false)] {
        scenario.rules_pause_s = rules_pause_s;
        for ttl_ms in [1, 59, 600, 86_400, 3, 2, 700].map(|seconds| seconds * SECOND_MS) {
            scenario.set(ttl_ms);
            scenario.pass(1_000_333);
        }
    }

    scenario.pass(DAY_MS);
    assert_eq!(scenario.lifetimes.len(), 14);
    assert!(
        scenario.lifetimes.iter().all(|lifetime| lifetime.age_ms <= lifetime.ttl_ms + 2 * SECOND_MS),
        "{:?}",
        scenario.lifetimes
    );
}

#[test]
fn a_month_costs_an_entry_an_hour_and_a_restart_little_of_what_was_counted() {
    let mut scenario = Scenario::begin();
    scenario.check_period_ms = 60 * SECOND_MS;
    scenario.set(30 * DAY_MS);
    scenario.pass(10 * DAY_MS);

    for node in 0..NODES {
        scenario.restart(node);
    }
    scenario.elect(1);
    scenario.pass(21 * DAY_MS);
    assert!(scenario.entries < 1_000, "{}", scenario.entries);
    let [lifetime] = scenario.lifetimes[..] else { panic!("{:?}", scenario.lifetimes) };
    assert!(lifetime.age_ms <= 30 * DAY_MS + HOUR_MS + 2 * scenario.check_period_ms, "{lifetime:?}");

    scenario.check_period_ms = SECOND_MS;
    // The others continue from the leader's time, because they have followed it. A key that is written long
    // after the last entry is no exception.
    scenario.set(30 * DAY_MS);
    scenario.pass(50 * 60 * SECOND_MS);
    scenario.set(HOUR_MS);
    for node in [2, 0, 1, 2] {
        scenario.pass(10 * 60 * SECOND_MS);
        scenario.elect(node);
    }
    scenario.pass(HOUR_MS);
    let lifetime = scenario.lifetimes[1];
    assert!(lifetime.age_ms <= lifetime.ttl_ms + 10 * SECOND_MS, "{lifetime:?}");
}

#[test]
fn no_key_ends_early_whatever_becomes_of_the_leaders() {
    for seed in 0..100 {
        let mut scenario = Scenario::begin();
        let mut random = fastrand::Rng::with_seed(seed);

        for _ in 0..400 {
            let node = random.usize(..NODES);
            match random.u64(..12) {
                0 => {
                    // The next leader commits what it has of the previous leader's entries, or drops them.
                    if node.is_multiple_of(2) {
                        scenario.apply_pending();
                    }
                    scenario.pending.clear();
                    scenario.elect(node);
                }
                1 => {
                    scenario.apply_pending();
                    scenario.restart(node);
                }
                // Nobody can write for up to a day.
                2 => scenario.now_ms += random.u64(..DAY_MS),
                3 => scenario.rules_pause_s = [None, Some(60), Some(3_600)][random.usize(..3)],
                4 | 5 => scenario.set([1, 5, 90, 4_000, 500_000][random.usize(..5)] * SECOND_MS),
                // A node is too busy to check as often as it should.
                6 if node != scenario.leader => assert_eq!(scenario.check_clock(node), None),
                7 => {
                    let due = scenario.check_clock(scenario.leader);
                    scenario.pending.extend(due.map(|due| due.at));
                }
                8 => scenario.apply_pending(),
                9 => scenario.pass(random.u64(..400_000)),
                _ => scenario.pass(random.u64(..5_000)),
            }
        }

        assert!(!scenario.lifetimes.is_empty());
    }
}
