//! Larger values lie apart from the records of their keys, once all members understand that.

use replica::{
    LEVEL, Operation, Value,
    state::{self, APART_MIN_BYTES, HeadValue, Outcome},
};
use storage::MemState;

use super::shelf::{about, audit, copy, delete, key, pairs, run, shelf, store};

/// Longer than all other records together.
const LARGE_BYTES: usize = 20_000;

fn large(byte: u8) -> Value {
    Value::Inline(vec![byte; LARGE_BYTES])
}

/// The records that are as long as a large value.
fn long_records(shelf: &MemState) -> Vec<u8> {
    let long = pairs(shelf).into_iter().filter(|(_, record)| record.len() >= LARGE_BYTES);
    long.map(|(key, _)| key[0]).collect()
}

fn newest_shelf() -> MemState {
    let shelf = shelf();
    run(&shelf, Operation::Level(LEVEL));
    shelf
}

#[test]
fn a_listing_tells_everything_about_a_large_value_without_reading_it() {
    let shelf = newest_shelf();
    run(&shelf, store("cams/a", large(7)));
    assert_eq!(long_records(&shelf), [b'v'], "the record of the key is short");
    let whole = state::get(&shelf, &key("cams/a")).unwrap().unwrap();
    assert_eq!((&whole.value, whole.meta().size), (&large(7), LARGE_BYTES as u64));

    let (name, head) = state::heads(&shelf, b"", b"", 9, usize::MAX).unwrap().remove(0);
    assert_eq!((&name[..], head.meta, head.about), (&b"cams/a"[..], whole.meta(), Some(about(1))));
    assert_eq!(head.value, HeadValue::Hash(*blake3::hash(&[7; LARGE_BYTES]).as_bytes()));
    assert_eq!(state::list(&shelf, b"", b"", 9, usize::MAX).unwrap(), [(name.clone(), head.meta)]);
    assert_eq!(state::records(&shelf, b"", b"", 9, usize::MAX).unwrap(), [(name, whole)]);
    audit(&shelf);
}

#[test]
fn a_large_value_goes_with_its_key() {
    let shelf = newest_shelf();
    for name in ["cams/a", "cams/b"] {
        run(&shelf, store(name, large(1)));
    }
    run(&shelf, store("cams/a", large(2)));
    run(&shelf, copy(&shelf, "cams/a", "cams/c"));
    assert_eq!(long_records(&shelf), [b'v'; 3]);
    audit(&shelf);
    run(&shelf, store("cams/a", Value::Inline(vec![3; APART_MIN_BYTES - 1])));
    assert_eq!(run(&shelf, delete("cams/b")), Outcome::Done(None));
    assert_eq!(long_records(&shelf), [b'v']);
    assert_eq!(state::get(&shelf, &key("cams/c")).unwrap().unwrap().value, large(2));
    audit(&shelf);
}

#[test]
fn a_large_value_from_before_stays_with_its_key_until_it_is_replaced() {
    let shelf = shelf();
    run(&shelf, Operation::Level(3));
    run(&shelf, store("cams/a", large(1)));
    run(&shelf, Operation::Level(LEVEL));
    assert_eq!(long_records(&shelf), [b'k']);
    let (_, head) = state::heads(&shelf, b"", b"", 9, usize::MAX).unwrap().remove(0);
    assert_eq!((head.value, head.meta.size), (HeadValue::Whole(large(1)), LARGE_BYTES as u64));
    run(&shelf, store("cams/a", large(2)));
    assert_eq!(long_records(&shelf), [b'v']);
    assert_eq!(state::get(&shelf, &key("cams/a")).unwrap().unwrap().value, large(2));
    audit(&shelf);
}
