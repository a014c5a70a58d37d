//! Which copies a peer offers for a damaged value, and what a repair leaves as it is.

use replica::{
    LEVEL, Operation, Value,
    state::{self, Owner},
};
use storage::{MemState, StateStore as _};

use super::shelf::{pairs, run, shelf, store};

const LARGE_BYTES: usize = 20_000;

fn write(shelf: &MemState, name: &str, byte: u8) -> u64 {
    run(shelf, store(name, Value::Inline(vec![byte; LARGE_BYTES])));
    shelf.applied().unwrap().index
}

fn large_record(shelf: &MemState) -> (Vec<u8>, Vec<u8>) {
    pairs(shelf).into_iter().find(|(_, record)| record.len() >= LARGE_BYTES).unwrap()
}

#[test]
fn copy_of_a_value_with_its_key_has_the_same_revision() {
    let peer = shelf();
    let (first, second) = (write(&peer, "cams/a", 1), write(&peer, "cams/a", 2));
    let last = run_other(&peer);
    let (record_key, record) = large_record(&peer);
    let copy = |applied| state::copy_for_peer(&peer, &record_key, applied).unwrap();
    assert_eq!((copy(second), copy(last)), (Some(record.clone()), Some(record)));
    assert_eq!(copy(first), None, "the damaged node has the older value");
    assert_eq!(copy(last + 1), None, "it may have a newer one");
    assert_eq!(state::copy_for_peer(&peer, b"mtally", last).unwrap(), None, "only values are offered");
}

fn run_other(shelf: &MemState) -> u64 {
    run(shelf, Operation::Collect);
    shelf.applied().unwrap().index
}

#[test]
fn value_apart_is_found_by_its_revision_and_repaired_in_place() {
    let shelf = shelf();
    run(&shelf, Operation::Level(LEVEL));
    let revision = write(&shelf, "cams/a", 1);
    let (record_key, record) = large_record(&shelf);
    let owner = Owner { key: b"cams/a".to_vec(), hash: blake3::hash(&record).into() };
    assert_eq!(state::owners(&shelf, [record_key.clone()].into()).unwrap(), [(record_key.clone(), owner)]);
    assert_eq!(state::copy_for_peer(&shelf, &record_key, revision).unwrap(), Some(record));

    let before = (pairs(&shelf), state::position(&shelf).unwrap());
    state::repair(&shelf, &record_key).unwrap();
    assert_eq!((pairs(&shelf), state::position(&shelf).unwrap()), before);

    write(&shelf, "cams/a", 2);
    assert_eq!(state::copy_for_peer(&shelf, &record_key, revision).unwrap(), None);
    let before = pairs(&shelf);
    state::repair(&shelf, &record_key).unwrap();
    assert_eq!(pairs(&shelf), before, "a repair does not bring back a replaced value");
}
