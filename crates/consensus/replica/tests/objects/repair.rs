//! Repair of damaged values: which copies a peer offers, and that a repair changes no record of the state.

use replica::{
    LEVEL, Operation, Value,
    state::{self, Owner},
};
use storage::{MemState, StateStore as _};

use super::fixture::{fixture, pairs, run, store};

const LARGE_BYTES: usize = 20_000;

/// Stores a large value filled with `byte`, and returns its revision.
fn write(db: &MemState, name: &str, byte: u8) -> u64 {
    run(db, store(name, Value::Inline(vec![byte; LARGE_BYTES])));
    db.applied().unwrap().index
}

/// Returns the raw key and the bytes of the first record that holds a large value.
fn large_record(db: &MemState) -> (Vec<u8>, Vec<u8>) {
    pairs(db).into_iter().find(|(_, record)| record.len() >= LARGE_BYTES).unwrap()
}

#[test]
fn copy_of_a_value_with_its_key_has_the_same_revision() {
    let peer = fixture();
    let (first, second) = (write(&peer, "cams/a", 1), write(&peer, "cams/a", 2));
    let last = apply_unrelated_entry(&peer);
    let (record_key, record) = large_record(&peer);
    let copy = |applied| state::copy_for_peer(&peer, &record_key, applied).unwrap();
    assert_eq!((copy(second), copy(last)), (Some(record.clone()), Some(record)));
    assert_eq!(copy(first), None, "the damaged node has the older value");
    assert_eq!(copy(last + 1), None, "it may have a newer one");
    assert_eq!(state::copy_for_peer(&peer, b"mtally", last).unwrap(), None, "only values are offered");
}

/// Applies an entry that changes no key, and returns its index.
fn apply_unrelated_entry(db: &MemState) -> u64 {
    run(db, Operation::Collect);
    db.applied().unwrap().index
}

#[test]
fn value_apart_is_found_by_its_revision_and_repaired_in_place() {
    let db = fixture();
    run(&db, Operation::Level(LEVEL));
    let revision = write(&db, "cams/a", 1);
    let (record_key, record) = large_record(&db);
    let owner = Owner { key: b"cams/a".to_vec(), hash: blake3::hash(&record).into() };
    assert_eq!(state::owners(&db, [record_key.clone()].into()).unwrap(), [(record_key.clone(), owner)]);
    assert_eq!(state::copy_for_peer(&db, &record_key, revision).unwrap(), Some(record));

    let before = (pairs(&db), state::position(&db).unwrap());
    state::repair(&db, &record_key).unwrap();
    assert_eq!((pairs(&db), state::position(&db).unwrap()), before);

    write(&db, "cams/a", 2);
    assert_eq!(state::copy_for_peer(&db, &record_key, revision).unwrap(), None);
    let before = pairs(&db);
    state::repair(&db, &record_key).unwrap();
    assert_eq!(pairs(&db), before, "a repair does not bring back a replaced value");
}
