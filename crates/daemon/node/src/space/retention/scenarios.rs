//! Clusters in memory whose buckets have rules: what is deleted, and when.

use std::{collections::BTreeMap, sync::atomic::Ordering, time::Duration};

use raft::{Entry, LogId, Payload, Term};
use replica::{
    Command, Condition, Key, Metadata, Operation, Origin, Value, WallTime,
    state::{self, BucketChange, BucketRules, WhenFull},
};
use storage::{MemState, StateStore, testing::CountingState};
use tokio::time::Instant;

use super::{account::Account, choice::Chooser, deletion::Choice, planner::Quota, view::StateView};
use crate::{
    blobs::local::dirty_shards::DirtyShards,
    data::expiry_clock::{ClockInput, ExpiryClock},
};

mod cameras;
mod sharing;
mod trash;

const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 24 * HOUR_S;
const PASS_PERIOD_S: u64 = 5;

/// The real state, with the clock and the chooser of its leader, in simulated time.
struct Scenario {
    state: CountingState,
    start: Instant,
    /// Seconds since the start, as a perfect clock counts them.
    now_s: u64,
    clock: ExpiryClock,
    chooser: Chooser,
    account: Account,
    dirty_shards: DirtyShards,
    /// When each value was written.
    written_at_s: BTreeMap<String, u64>,
}

impl Scenario {
    fn begin() -> Scenario {
        let start = Instant::now();
        let state = CountingState::new(MemState::new());
        let clock = ExpiryClock::new(start);
        let chooser = Chooser::default();
        Scenario {
            state,
            start,
            now_s: 0,
            clock,
            chooser,
            account: Account::default(),
            dirty_shards: DirtyShards::default(),
            written_at_s: BTreeMap::new(),
        }
    }

    /// Applies `operation` as the next log entry, on behalf of a user who is not an admin.
    fn run(&self, operation: Operation) {
        let at = WallTime { ms: self.now_s * 1_000, is_certain: true };
        let command: Command =
            Command { session: None, operation, origin: Some(Origin { at, ..Origin::default() }) };
        let id = LogId::new(Term(1), self.state.applied().unwrap().index + 1);
        let entry = Entry { id, payload: Payload::Command(command.encode().into()) };
        self.dirty_shards.add(&state::apply(&self.state, &[entry]).unwrap().touched);
    }

    fn view(&mut self) -> StateView {
        StateView::read(&self.state, &mut self.account, &mut Default::default(), &self.dirty_shards).unwrap()
    }

    /// Creates a bucket.
    fn make(&self, name: &str) {
        self.run(Operation::Bucket(BucketChange::Make { name: name.into(), at: WallTime::default() }));
    }

    fn set_rules(&self, name: &str, rules: BucketRules) {
        let now = WallTime { ms: self.now_s * 1_000, is_certain: true };
        self.run(Operation::Bucket(BucketChange::SetRules { name: name.into(), rules, now }));
    }

    /// Stores an inline value of size `bytes`. `date_s` is the wall clock of the board that receives it.
    fn write(&mut self, name: &str, bytes: usize, date_s: u64) {
        let metadata = Metadata::written(WallTime { ms: date_s * 1_000, is_certain: true });
        let key = Key::new(name).unwrap();
        let value = Value::Inline(vec![7; bytes]);
        self.run(Operation::Store { key, value, condition: Condition::Always, metadata, in_bucket: true });
        self.written_at_s.insert(name.into(), self.now_s);
    }

    /// Returns all live keys, in order.
    fn names(&self) -> Vec<String> {
        let all = state::list(&self.state, b"", b"", usize::MAX, usize::MAX).unwrap();
        all.into_iter().map(|(key, _)| String::from_utf8(key).unwrap()).collect()
    }

    /// Runs one pass of the leader: writes the time if that is due, applies the rules, and tries to free
    /// `needed_bytes`. Returns the choices that it applied.
    fn run_pass(&mut self, mut needed_bytes: u64) -> Vec<Choice> {
        let pause = self.view().pause_s();
        let now = self.start + Duration::from_secs(self.now_s);
        let time = state::expiry_time(&self.state).unwrap();
        let clock_input = ClockInput { time, pause_s: pause, next_expiry: None, leads: Some(Term(1)) };
        if let Some(due) = self.clock.observe(&clock_input, now) {
            self.run(Operation::Clock { at: due.at });
            self.clock.record_written(due, Term(1), due.at);
        }

        let mut choices = Vec::new();
        loop {
            let view = self.view();
            let quota = Quota { wanted_bytes: needed_bytes, above_limit_bytes: u64::MAX, ..Quota::default() };
            let next = self.chooser.next(&self.state, &view, &self.clock, quota).unwrap();
            let Some(choice) = next else { return choices };
            needed_bytes = needed_bytes.saturating_sub(choice.bytes);
            choice.changes.iter().for_each(|change| self.run(Operation::Bucket(change.clone())));
            choices.push(choice);
        }
    }

    /// Advances time, with a pass of the leader every few seconds. Returns the age at which each value was
    /// deleted.
    fn pass(&mut self, seconds: u64) -> Vec<u64> {
        let end = self.now_s + seconds;
        let mut ages = Vec::new();
        while self.now_s < end {
            self.now_s += PASS_PERIOD_S;
            if !self.run_pass(0).is_empty() {
                let left = self.names();
                let now_s = self.now_s;
                self.written_at_s.retain(|name, written_at_s| {
                    let stays = left.contains(name);
                    if !stays {
                        ages.push(now_s - *written_at_s);
                    }
                    stays
                });
            }
        }
        ages
    }

    /// Replaces the leader with one that remembers nothing, after `off_s` seconds without a leader.
    fn restart(&mut self, off_s: u64) {
        self.now_s += off_s;
        let now = self.start + Duration::from_secs(self.now_s);
        self.clock = ExpiryClock::new(now);
        self.chooser = Chooser::default();
    }
}

fn keep(keep_s: u64) -> BucketRules {
    BucketRules { keep_s: Some(keep_s), ..BucketRules::default() }
}

fn delete_oldest(max_bytes: Option<u64>) -> BucketRules {
    BucketRules { max_bytes, when_full: WhenFull::DeleteOldest, ..BucketRules::default() }
}

#[test]
fn each_value_is_kept_for_its_time_and_little_longer_whatever_the_boards_clocks_say() {
    let mut scenario = Scenario::begin();
    scenario.make("cams");
    scenario.set_rules("cams", keep(2 * HOUR_S));

    let mut ages = Vec::new();
    for number in 0..60 {
        // One board lives in 1970 and one in 2100.
        let date_s = [0, 4_100_000_000, number * 600][number as usize % 3];
        scenario.write(&format!("cams/{number:03}"), 10, date_s);
        ages.extend(scenario.pass(600));
    }

    assert!(ages.len() > 40, "{ages:?}");
    let step_s = 2 * HOUR_S / 24;
    assert!(ages.iter().all(|age| (2 * HOUR_S..=2 * HOUR_S + 3 * step_s).contains(age)), "{ages:?}");
}

#[test]
fn nothing_goes_too_early_when_leaders_change_or_all_boards_were_off_for_a_month() {
    let mut scenario = Scenario::begin();
    scenario.make("cams");
    scenario.set_rules("cams", keep(DAY_S));
    scenario.write("cams/first", 10, 0);
    assert!(scenario.pass(HOUR_S).is_empty());

    for _ in 0..10 {
        scenario.restart(3);
        assert!(scenario.pass(HOUR_S).is_empty());
    }

    scenario.restart(30 * DAY_S);
    scenario.write("cams/second", 10, 0);
    assert!(scenario.pass(10 * HOUR_S).is_empty(), "nobody knows how long the boards were off");
    assert_eq!(scenario.pass(20 * HOUR_S).len(), 2);
}

#[test]
fn a_new_rule_takes_what_is_too_old_by_its_date_and_leaves_what_came_today() {
    let mut scenario = Scenario::begin();
    scenario.make("cams");
    scenario.now_s = 100 * DAY_S;
    for (name, days) in [("a", 40), ("b", 31), ("c", 29), ("d", 0)] {
        scenario.write(&format!("cams/{name}"), 10, (100 - days) * DAY_S);
    }

    scenario.set_rules("cams", keep(30 * DAY_S));
    scenario.pass(60);
    assert_eq!(scenario.names(), ["cams/c", "cams/d"]);

    scenario.set_rules("cams", keep(HOUR_S));
    assert_eq!(scenario.pass(50 * 60).len(), 1, "the last one came less than an hour ago");
}

#[test]
fn a_bucket_that_is_too_large_loses_its_oldest_values_and_no_others() {
    let mut scenario = Scenario::begin();
    for name in ["cams", "docs"] {
        scenario.make(name);
    }
    scenario.write("docs/old", 9_000, 0);
    scenario.set_rules("cams", delete_oldest(Some(10_000)));
    scenario.set_rules("docs", BucketRules { max_bytes: Some(100), ..BucketRules::default() });

    for number in 0..40 {
        // A name says nothing about the age.
        scenario.write(&format!("cams/{:02}", 99 - number), 1_000, 0);
        scenario.run_pass(0);
        let used = state::bucket(&scenario.state, "cams").unwrap().unwrap().usage.unwrap();
        assert!(used.bytes <= 10_000, "{used:?}");
    }

    let left = scenario.names();
    assert_eq!(left.len(), 10 + 1);
    assert!(left.contains(&"docs/old".into()) && left.contains(&"cams/60".into()), "{left:?}");
}

#[test]
fn full_disks_evict_the_oldest_values_across_buckets() {
    let mut scenario = Scenario::begin();
    for name in ["cams", "docs", "garden"] {
        scenario.make(name);
    }
    for number in 0..6 {
        for name in ["cams", "docs", "garden"] {
            scenario.write(&format!("{name}/{number}"), 1_000, 0);
        }
    }
    scenario.set_rules("cams", delete_oldest(None));
    scenario.set_rules("garden", delete_oldest(None));
    scenario.set_rules("docs", keep(DAY_S));

    assert!(scenario.run_pass(0).iter().all(|choice| choice.bytes == 0), "the lists are made first");
    assert_eq!(scenario.run_pass(4_500).iter().map(|choice| choice.bytes).sum::<u64>(), 5_000);

    let left = scenario.names();
    for gone in ["cams/0", "garden/0", "cams/1", "garden/1", "cams/2"] {
        assert!(!left.contains(&gone.into()), "{left:?}");
    }
    assert_eq!(left.len(), 18 - 5);
}

#[test]
fn eviction_ends_with_the_file_that_reaches_the_limit() {
    let mut scenario = Scenario::begin();
    scenario.make("cams");
    scenario.set_rules("cams", delete_oldest(None));
    for (number, bytes) in [900, 100, 100, 100].into_iter().enumerate() {
        scenario.write(&format!("cams/{number}"), bytes, 0);
    }
    scenario.run_pass(0);

    let view = scenario.view();
    let mut evicted = |above_limit_bytes| {
        let quota = Quota { wanted_bytes: 5_000, above_limit_bytes, ..Quota::default() };
        scenario
            .chooser
            .next(&scenario.state, &view, &scenario.clock, quota)
            .unwrap()
            .map(|choice| choice.bytes)
    };
    assert_eq!([0, 1, 900, 901].map(&mut evicted), [None, Some(900), Some(900), Some(1_000)]);
}

#[test]
fn a_thousand_old_values_go_in_steps_and_each_once() {
    let mut scenario = Scenario::begin();
    scenario.make("cams");
    scenario.set_rules("cams", delete_oldest(None));
    for number in 0..1_000 {
        scenario.write(&format!("cams/{number:04}"), 10, 0);
    }

    let choices = scenario.run_pass(u64::MAX);
    assert!(choices.len() >= 4 && choices.iter().all(|choice| choice.values <= 250), "{}", choices.len());
    let used = state::bucket(&scenario.state, "cams").unwrap().unwrap().usage.unwrap();
    assert_eq!((used.values, used.retired_values, used.retired_bytes), (1, 999, 9_990), "the newest stays");
    assert!(scenario.run_pass(u64::MAX).is_empty());
}

#[test]
fn lists_are_read_only_when_something_may_have_to_go() {
    let mut scenario = Scenario::begin();
    scenario.make("cams");
    scenario.set_rules("cams", keep(30 * DAY_S));
    for number in 0..10 {
        scenario.write(&format!("cams/{number}"), 10, 0);
    }
    scenario.pass(60);

    let view = scenario.view();
    let before = scenario.state.scans.load(Ordering::Relaxed);
    for _ in 0..100 {
        assert_eq!(
            scenario.chooser.next(&scenario.state, &view, &scenario.clock, Quota::default()).unwrap(),
            None
        );
    }
    assert_eq!(scenario.state.scans.load(Ordering::Relaxed), before);
}
