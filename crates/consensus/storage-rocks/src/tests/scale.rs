//! Tests that reads do not cost more when more is stored or has been deleted. The cost is measured with
//! RocksDB's per-thread counters.

use std::{collections::BTreeSet, ops::Range, thread};

use raft::{LogId, Term};
use rocksdb::{BlockBasedOptions, DB, Options, PerfContext, PerfMetric, WriteBatch};
use storage::{Scan, StateStore, Write, testing::Scratch};

use super::noise;
use crate::{
    RocksState, RocksTuning,
    tombstone_ranges::{TOMBSTONES_MAX, successor},
};

/// Runs `work`, and returns its result and how much it added to RocksDB's counter `metric`.
fn measure<T>(metric: PerfMetric, work: impl FnOnce() -> T) -> (T, u64) {
    let mut context = PerfContext::default();
    context.reset();
    (work(), context.metric(metric))
}

fn key(number: u32) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

fn write(state: &RocksState, writes: impl Iterator<Item = Write>) {
    let index = state.applied().unwrap().index + 1;
    state.write(&writes.collect::<Vec<_>>(), LogId::new(Term(1), index)).unwrap();
}

fn put(state: &RocksState, numbers: Range<u32>) {
    write(state, numbers.map(|number| Write::Put(key(number), Vec::new())));
}

fn delete(state: &RocksState, numbers: Range<u32>) {
    write(state, numbers.map(|number| Write::Delete(key(number))));
}

fn scan(state: &RocksState, range: Range<u32>, max_items: usize, is_reverse: bool) -> Vec<u32> {
    let scan = Scan { start: key(range.start), end: Some(key(range.end)), max_items, max_bytes: usize::MAX };
    let pairs = if is_reverse { state.scan_reverse(&scan) } else { state.scan(&scan) };
    pairs.unwrap().into_iter().map(|(key, _)| u32::from_be_bytes(key.try_into().unwrap())).collect()
}

#[test]
fn cache_keeps_the_large_filter_of_an_old_table() {
    let scratch = Scratch::create();
    let mut table = BlockBasedOptions::default();
    table.set_bloom_filter(100.0, false);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.create_if_missing(true);
    let old = DB::open(&options, &*scratch).unwrap();
    let mut batch = WriteBatch::default();
    (0..80_000).for_each(|number| batch.put([b"d", &key(number)[..]].concat(), []));
    old.write(batch).unwrap();
    // RocksDB would pin the filter of an L0 table.
    old.compact_range(None::<&[u8]>, None::<&[u8]>);
    drop(old);

    let tuning = RocksTuning::default();
    let state = RocksState::open(&scratch, &tuning).unwrap();
    tuning.empty_block_cache();
    let read = || measure(PerfMetric::BlockReadByte, || state.get_local(&key(7)).unwrap().unwrap()).1;
    assert!(read() > 512 << 10);
    assert_eq!(read(), 0);
}

/// There are two cameras. The second one's oldest pictures are deleted, while the first one keeps writing
/// into the range just before those tombstones.
#[test]
fn tombstones_are_stepped_through_once() {
    const SECOND: u32 = 100_000;
    for is_reverse in [false, true] {
        let scratch = Scratch::create();
        let state = RocksState::open(&scratch, &RocksTuning::default()).unwrap();
        put(&state, 0..1);
        put(&state, SECOND..SECOND + 5_000);
        state.flush().unwrap();
        delete(&state, SECOND..SECOND + 3_000);

        let mut skipped = Vec::new();
        for round in 1..=10 {
            put(&state, round..round + 1);
            let oldest = SECOND + 3_000 + round * 100;
            delete(&state, oldest - 100..oldest);
            let (mut found, tombstones) = measure(PerfMetric::InternalDeleteSkippedCount, || {
                scan(&state, round..oldest + 1, usize::MAX, is_reverse)
            });
            found.sort_unstable();
            assert_eq!(found, [round, oldest]);
            skipped.push(tombstones);
        }

        assert!(skipped[0] >= 3_000, "{skipped:?}");
        assert!(skipped[1..].iter().all(|count| *count < 4 * TOMBSTONES_MAX), "{skipped:?}");
    }
}

#[test]
fn scans_over_gaps_miss_no_key() {
    const KEYS: u32 = 4_000;
    let scratch = Scratch::create();
    let state = RocksState::open(&scratch, &RocksTuning::default()).unwrap();
    let mut model = BTreeSet::new();

    for round in 0..300 {
        let bytes = noise(round, 8);
        let [a, b, c, d] = [0, 2, 4, 6].map(|at| u32::from(u16::from_be_bytes([bytes[at], bytes[at + 1]])));
        let first = a % KEYS;
        if round % 4 == 0 {
            delete(&state, first..first + 600);
            model.retain(|number| !(first..first + 600).contains(number));
        } else {
            put(&state, first..first + b % 4);
            model.extend(first..first + b % 4);
        }
        if round % 50 == 0 {
            state.flush().unwrap();
        }

        for range in [c % KEYS..c % KEYS + d % KEYS, 0..2 * KEYS] {
            let mut expected: Vec<u32> = model.range(range.clone()).copied().collect();
            assert_eq!(scan(&state, range.clone(), usize::MAX, false), expected, "round {round}");
            expected.reverse();
            assert_eq!(scan(&state, range, usize::MAX, true), expected, "round {round}");
        }
    }
}

/// The ids of a queue's jobs are below this number.
const JOB_IDS: u32 = 5_000;

fn random_job(round: u64) -> u32 {
    u32::from_be_bytes(noise(round, 4).try_into().unwrap()) % JOB_IDS
}

#[test]
fn queue_with_random_ids_steps_through_its_tombstones_once() {
    let scratch = Scratch::create();
    let state = RocksState::open(&scratch, &RocksTuning::default()).unwrap();
    delete(&state, 0..JOB_IDS);
    assert!(scan(&state, 0..JOB_IDS, 1, false).is_empty());

    let ((), tombstones) = measure(PerfMetric::InternalDeleteSkippedCount, || {
        for job in (0..2_000).map(random_job) {
            put(&state, job..job + 1);
            assert_eq!(scan(&state, 0..JOB_IDS, usize::MAX, job % 2 == 0), [job]);
            delete(&state, job..job + 1);
        }
    });
    assert!(tombstones < TOMBSTONES_MAX, "{tombstones}");
}

/// The queue grows and shrinks, so that gaps are found, split, joined and forgotten. Each scan must return
/// what the model had after one of the batches that were written while it ran.
#[test]
fn scans_beside_a_changing_queue_see_whole_batches() {
    let mut models = vec![BTreeSet::new(); 2];
    for round in 0..4_000 {
        let mut jobs = models.last().unwrap().clone();
        let jobs_max = if round % 500 < 80 { 80 } else { 3 };
        while jobs.len() >= jobs_max {
            let done = *jobs.iter().nth(round as usize % jobs.len()).unwrap();
            jobs.remove(&done);
        }
        jobs.insert(random_job(round));
        models.push(jobs);
    }

    let scratch = Scratch::create();
    let state = RocksState::open(&scratch, &RocksTuning::default()).unwrap();
    delete(&state, 0..JOB_IDS);
    let applied = || state.applied().unwrap().index as usize;
    let check_scan = |is_reverse| {
        let first = applied();
        let jobs = BTreeSet::from_iter(scan(&state, 0..JOB_IDS, usize::MAX, is_reverse));
        assert!(models[first..=applied()].contains(&jobs), "batch {first}: {jobs:?}");
    };

    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for pair in models[1..].windows(2) {
                let deletes = pair[0].difference(&pair[1]).map(|job| Write::Delete(key(*job)));
                let puts = pair[1].difference(&pair[0]).map(|job| Write::Put(key(*job), Vec::new()));
                write(&state, deletes.chain(puts));
                if applied() % 4 == 0 {
                    check_scan(false);
                }
                if applied() % 1_000 == 0 {
                    state.flush().unwrap();
                }
            }
        });
        while !writer.is_finished() {
            check_scan(true);
            check_scan(false);
        }
    });
}

/// A read of a separate value makes such a scan.
#[test]
fn scan_of_one_key_seeks_in_no_table() {
    let scratch = Scratch::create();
    let state = RocksState::open(&scratch, &RocksTuning::default()).unwrap();
    put(&state, 0..10);
    state.flush().unwrap();

    let seeks = |end| {
        let scan = Scan { start: key(5), end: Some(end), max_items: 9, max_bytes: usize::MAX };
        let (pairs, seeks) = measure(PerfMetric::SeekChildSeekCount, || state.scan(&scan).unwrap());
        assert_eq!(pairs, [(key(5), Vec::new())]);
        seeks
    };
    assert!(seeks(key(6)) > 0);
    assert_eq!(seeks(successor(&key(5))), 0);
}
