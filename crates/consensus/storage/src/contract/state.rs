//! Contract tests that every `StateStore` must pass: ordered writes, recovery to the last flush, and scans.

use std::collections::BTreeMap;

use raft::{Index, LogId, Term};

use super::StateDisk;
use crate::{Scan, StateStore, Write};

/// Generates the tests of this suite for a [`StateDisk`].
#[macro_export]
macro_rules! state_contract {
    ($disk:ty) => {
        $crate::contract_tests! { state, $disk:
            a_new_state_is_empty
            writes_are_seen_at_once_and_in_order
            the_last_write_of_each_key_counts_in_a_long_batch
            crash_falls_back_to_the_last_flush
            what_is_durable_already_is_not_flushed_again
            callers_keys_never_meet_ours
            a_scan_keeps_to_its_bounds
            reverse_scan_respects_bounds
            reverse_scan_respects_limits
            reverse_scan_mirrors_forward_scan
            a_scan_appends_what_a_value_names
            joined_scan_reads_one_snapshot
            after_a_failed_flush_every_later_write_is_refused
        }
    };
}

fn at(index: Index) -> LogId {
    LogId::new(Term(1), index)
}

fn put(key: &[u8], value: &[u8]) -> Write {
    Write::Put(key.to_vec(), value.to_vec())
}

fn everything() -> Scan {
    Scan { start: vec![], end: None, max_items: usize::MAX, max_bytes: usize::MAX }
}

fn keys(state: &impl StateStore, scan: Scan) -> Vec<Vec<u8>> {
    state.scan(&scan).unwrap().into_iter().map(|(key, _)| key).collect()
}

pub fn a_new_state_is_empty<D: StateDisk>() {
    let disk = D::create();
    assert_eq!(disk.state().applied().unwrap(), LogId::ZERO);
    assert_eq!(disk.state().applied_durable().unwrap(), LogId::ZERO);
    assert_eq!(disk.state().get(b"x").unwrap(), None);
    assert_eq!(disk.state().scan(&everything()).unwrap(), []);
    disk.state().flush().unwrap();
    disk.state().check().unwrap();
}

pub fn writes_are_seen_at_once_and_in_order<D: StateDisk>() {
    let disk = D::create();
    let state = disk.state();
    state
        .write(&[put(b"x", b"1"), put(b"x", b"2"), put(b"y", b"3"), Write::Delete(b"y".to_vec())], at(1))
        .unwrap();
    assert_eq!(state.get(b"x").unwrap().as_deref(), Some(&b"2"[..]));
    assert_eq!(state.get(b"y").unwrap(), None);
    assert_eq!(state.applied().unwrap(), at(1));

    state.write(&[], at(2)).unwrap();
    assert_eq!(state.applied().unwrap(), at(2), "a no-op moves the position too");
}

pub fn the_last_write_of_each_key_counts_in_a_long_batch<D: StateDisk>() {
    let disk = D::create();
    let (mut writes, mut expected) = (Vec::new(), BTreeMap::new());
    for number in 0..1_000_u32 {
        let (key, value) = (vec![(number * 7 % 31) as u8], number.to_be_bytes().to_vec());
        if number.is_multiple_of(3) {
            expected.remove(&key);
            writes.push(Write::Delete(key));
        } else {
            writes.push(put(&key, &value));
            expected.insert(key, value);
        }
    }

    disk.state().write(&writes, at(1)).unwrap();
    assert_eq!(disk.state().scan(&everything()).unwrap(), Vec::from_iter(expected));
}

pub fn crash_falls_back_to_the_last_flush<D: StateDisk>() {
    let mut disk = D::create();
    disk.state().write(&[put(b"x", b"old"), put(b"y", b"old")], at(1)).unwrap();
    assert_eq!(disk.state().applied_durable().unwrap(), LogId::ZERO, "nothing is durable before a flush");
    disk.state().flush().unwrap();

    disk.state().write(&[put(b"x", b"new"), put(b"z", b"new"), Write::Delete(b"y".to_vec())], at(2)).unwrap();
    disk.state().write(&[put(b"x", b"newer")], at(3)).unwrap();
    assert_eq!((disk.state().applied().unwrap(), disk.state().applied_durable().unwrap()), (at(3), at(1)));

    disk.crash();
    assert_eq!((disk.state().applied().unwrap(), disk.state().applied_durable().unwrap()), (at(1), at(1)));
    let old = |key: &[u8]| (key.to_vec(), b"old".to_vec());
    assert_eq!(disk.state().scan(&everything()).unwrap(), [old(b"x"), old(b"y")]);

    disk.state().write(&[put(b"x", b"new")], at(2)).unwrap();
    disk.state().flush().unwrap();
    disk.crash();
    assert_eq!(disk.state().applied().unwrap(), at(2));
}

pub fn what_is_durable_already_is_not_flushed_again<D: StateDisk>() {
    let mut disk = D::create();
    disk.state().write(&[put(b"x", b"1")], at(1)).unwrap();
    disk.state().flush().unwrap();
    disk.state().write(&[put(b"x", b"2")], at(2)).unwrap();

    assert_eq!(disk.state().flush_up_to(1).unwrap(), at(1));
    assert_eq!(disk.state().applied_durable().unwrap(), at(1), "the rest stays in memory");

    assert_eq!(disk.state().flush_up_to(2).unwrap(), at(2));
    disk.crash();
    assert_eq!(disk.state().applied().unwrap(), at(2));
}

pub fn callers_keys_never_meet_ours<D: StateDisk>() {
    let disk = D::create();
    let all: Vec<Vec<u8>> = [vec![]].into_iter().chain((0..=255).map(|byte| vec![byte])).collect();
    let writes: Vec<_> = all.iter().map(|key| put(key, b"mine")).collect();
    disk.state().write(&writes, at(7)).unwrap();
    assert_eq!(disk.state().applied().unwrap(), at(7));
    assert_eq!(keys(disk.state(), everything()), all);

    disk.state().write(&all.iter().cloned().map(Write::Delete).collect::<Vec<_>>(), at(8)).unwrap();
    assert_eq!(disk.state().applied().unwrap(), at(8));
}

pub fn a_scan_keeps_to_its_bounds<D: StateDisk>() {
    let disk = D::create();
    let state = disk.state();
    state.write(&[b"a", b"b", b"c", b"d"].map(|key| put(key, b"12345")), at(1)).unwrap();

    let from_b = || Scan { start: b"b".to_vec(), ..everything() };
    assert_eq!(keys(state, from_b()), [b"b", b"c", b"d"]);
    assert_eq!(keys(state, Scan { end: Some(b"d".to_vec()), ..from_b() }), [b"b", b"c"]);
    assert_eq!(keys(state, Scan { end: Some(b"a".to_vec()), ..from_b() }), Vec::<Vec<u8>>::new());

    assert_eq!(keys(state, Scan { max_items: 2, ..everything() }), [b"a", b"b"]);
    assert_eq!(keys(state, Scan { max_items: 0, ..everything() }), Vec::<Vec<u8>>::new());
    assert_eq!(
        keys(state, Scan { max_bytes: 6, ..everything() }),
        [b"a", b"b"],
        "the one that crosses is included"
    );
    assert_eq!(keys(state, Scan { max_bytes: 5, ..everything() }), [b"a"]);
    assert_eq!(keys(state, Scan { start: b"bb".to_vec(), ..everything() }), [b"c", b"d"]);
}

fn reverse_keys(state: &impl StateStore, scan: Scan) -> Vec<String> {
    state.scan_reverse(&scan).unwrap().into_iter().map(|(key, _)| String::from_utf8(key).unwrap()).collect()
}

pub fn reverse_scan_respects_bounds<D: StateDisk>() {
    let disk = D::create();
    let state = disk.state();
    assert_eq!(state.scan_reverse(&everything()).unwrap(), []);

    state.write(&["", "a", "b", "b\0", "c"].map(|key| put(key.as_bytes(), b"v")), at(1)).unwrap();
    let between = |start: &str, end: &str| {
        reverse_keys(state, Scan { start: start.into(), end: Some(end.into()), ..everything() })
    };

    assert_eq!(reverse_keys(state, everything()), ["c", "b\0", "b", "a", ""]);
    assert_eq!(between("a", "c"), ["b\0", "b", "a"], "the start is included, the end is not");
    assert_eq!(between("aa", "bb"), ["b\0", "b"]);
    assert_eq!(between("b", "b\0"), ["b"]);
    for (start, end) in [("", ""), ("b", "b"), ("c", "a"), ("d", "e")] {
        assert!(between(start, end).is_empty(), "{start:?}..{end:?}");
    }
}

pub fn reverse_scan_respects_limits<D: StateDisk>() {
    let disk = D::create();
    let state = disk.state();
    state.write(&[b"a", b"b", b"c", b"d"].map(|key| put(key, b"12345")), at(1)).unwrap();
    assert_eq!(reverse_keys(state, Scan { max_items: 2, ..everything() }), ["d", "c"]);
    assert!(reverse_keys(state, Scan { max_items: 0, ..everything() }).is_empty());
    assert_eq!(reverse_keys(state, Scan { max_bytes: 6, ..everything() }), ["d", "c"]);
    assert_eq!(reverse_keys(state, Scan { max_bytes: 5, ..everything() }), ["d"]);
}

/// Covers overwritten and deleted keys, flushed or not, and values large enough to be stored separately.
pub fn reverse_scan_mirrors_forward_scan<D: StateDisk>() {
    let disk = D::create();
    let state = disk.state();
    for round in 1..=3_u8 {
        let write = |key: u8| match (key + round) % 4 {
            0 => Write::Delete(vec![key]),
            1 => put(&[key], &[key ^ round; 10_000]),
            _ => put(&[key], &[round]),
        };
        state.write(&(0..30).step_by(round.into()).map(write).collect::<Vec<_>>(), at(round.into())).unwrap();
        if round < 3 {
            state.flush().unwrap();
        }
    }
    assert!(state.scan(&everything()).unwrap().iter().any(|(_, value)| value.len() == 10_000));

    for (start, end) in (0..=30).flat_map(|start| (0..=30).map(move |end| (start, end))) {
        let scan = Scan { start: vec![start], end: Some(vec![end]), ..everything() };
        let mut expected = state.scan(&scan).unwrap();
        expected.reverse();
        assert!(state.scan_reverse(&scan).unwrap() == expected, "{start}..{end}");
    }
}

/// Returns the key whose value a joined scan appends to `value`: `n2` if `value` ends in the digit 2, and so
/// on. Returns `None` if it ends in no digit.
fn join_key(value: &[u8]) -> Option<Vec<u8>> {
    value.last().filter(|byte| byte.is_ascii_digit()).map(|byte| vec![b'n', *byte])
}

pub fn a_scan_appends_what_a_value_names<D: StateDisk>() {
    let disk = D::create();
    let state = disk.state();
    let writes = [put(b"a", b"one "), put(b"b", b"two 2"), put(b"c", b"three 3"), put(b"n2", b" and more")];
    state.write(&writes, at(1)).unwrap();

    let values = |max_bytes| -> Vec<Vec<u8>> {
        let scan = Scan { end: Some(b"d".to_vec()), max_bytes, ..everything() };
        state.scan_joined(&scan, &join_key).unwrap().into_iter().map(|(_, value)| value).collect()
    };
    assert_eq!(values(usize::MAX), [&b"one "[..], b"two 2 and more", b"three 3"]);
    assert_eq!(values(19), [&b"one "[..], b"two 2 and more"], "what is appended counts");
}

pub fn joined_scan_reads_one_snapshot<D: StateDisk>() {
    const WRITES: u64 = 2_000;
    let disk = D::create();
    let state = disk.state();

    // Each round points `k` to a new key and deletes the previous one, so a scan that mixed two rounds would
    // find nothing to append.
    let name = |round: u64| b'0' + (round % 10) as u8;
    let write = |round: u64| {
        let before = vec![b'n', name(round + 9)];
        let writes = [put(b"k", &[name(round)]), put(&[b'n', name(round)], b"there"), Write::Delete(before)];
        state.write(&writes, at(round)).unwrap();
    };

    write(1);
    std::thread::scope(|threads| {
        threads.spawn(|| (2..WRITES).for_each(write));
        while state.applied().unwrap().index + 1 < WRITES {
            let scan = Scan { max_items: 1, ..everything() };
            let (_, value) = state.scan_joined(&scan, &join_key).unwrap().remove(0);
            assert_eq!(&value[1..], b"there");
        }
    });
}

pub fn after_a_failed_flush_every_later_write_is_refused<D: StateDisk>() {
    let mut disk = D::create();
    disk.state().write(&[put(b"x", b"1")], at(1)).unwrap();

    disk.break_disk();
    assert!(disk.state().flush().is_err());

    for _ in 0..3 {
        assert!(disk.state().write(&[put(b"x", b"2")], at(2)).is_err());
        assert!(disk.state().flush().is_err());
        assert!(disk.state().check().is_err());
    }
    assert_eq!(disk.state().applied().unwrap(), at(1));
}
