//! Tests that reads do not cost more when more is stored or has been deleted. The cost is measured with
//! RocksDB's per-thread counters.

use std::{collections::BTreeSet, ops::Range};

use raft::{LogId, Term};
use rocksdb::{BlockBasedOptions, DB, Options, PerfContext, PerfMetric, WriteBatch};
use storage::{Scan, StateStore, Write, testing::Scratch};

use super::noise;
use crate::{RocksState, RocksTuning, tombstone_ranges::TOMBSTONES_MAX};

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
