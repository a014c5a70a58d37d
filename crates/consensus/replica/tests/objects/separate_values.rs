//! Larger values are stored separately from the records of their keys, once all members understand that.

use replica::{
    LEVEL, Operation, Value,
    state::{self, HeadValue, Outcome, SEPARATE_MIN_BYTES},
};
use storage::MemState;

use super::fixture::{audit, copy, delete, fixture, key, metadata, pairs, run, store};

/// The size of a large value, which exceeds that of all other records together.
const LARGE_BYTES: usize = 20_000;

fn large(byte: u8) -> Value {
    Value::Inline(vec![byte; LARGE_BYTES])
}

/// Returns the key prefix of each record that holds a large value: `k` for a key's own record, and `v` for a
/// separate value.
fn long_record_kinds(db: &MemState) -> Vec<u8> {
    let long = pairs(db).into_iter().filter(|(_, record)| record.len() >= LARGE_BYTES);
    long.map(|(key, _)| key[0]).collect()
}

/// The fixture at the newest feature level.
fn newest_fixture() -> MemState {
    let db = fixture();
    run(&db, Operation::Level(LEVEL));
    db
}

#[test]
fn listing_does_not_read_large_values() {
    let db = newest_fixture();
    run(&db, store("cams/a", large(7)));
    assert_eq!(long_record_kinds(&db), [b'v'], "the record of the key is short");
    let whole = state::get(&db, &key("cams/a")).unwrap().unwrap();
    assert_eq!((&whole.value, whole.meta().size), (&large(7), LARGE_BYTES as u64));

    let (name, head) = state::heads(&db, b"", b"", 9, usize::MAX).unwrap().remove(0);
    assert_eq!((&name[..], head.meta, head.metadata), (&b"cams/a"[..], whole.meta(), Some(metadata(1))));
    assert_eq!(head.value, HeadValue::Hash(*blake3::hash(&[7; LARGE_BYTES]).as_bytes()));
    assert_eq!(state::list(&db, b"", b"", 9, usize::MAX).unwrap(), [(name.clone(), head.meta)]);
    assert_eq!(state::records(&db, b"", b"", 9, usize::MAX).unwrap(), [(name, whole)]);
    audit(&db);
}

#[test]
fn reverse_listing_mirrors_the_forward_one() {
    let db = newest_fixture();
    for name in ["cams/a", "cams/b/1", "cams/b/2", "cams/b0", "cams/c"] {
        run(&db, store(name, large(1)));
    }

    for prefix in ["", "cams/", "cams/b/", "other"] {
        let all = state::heads(&db, prefix.as_bytes(), b"", 9, usize::MAX).unwrap();
        for before in [None, Some(""), Some("cams/b/2"), Some("cams/b/3"), Some("z")] {
            let before = before.map(str::as_bytes);
            let expected = all.iter().rev().filter(|(key, _)| before.is_none_or(|before| &key[..] < before));
            let found = state::heads_reverse(&db, prefix.as_bytes(), before, 2, usize::MAX).unwrap();
            assert!(found.iter().eq(expected.take(2)), "{prefix:?} before {before:?}");
        }
    }
}

#[test]
fn a_large_value_goes_with_its_key() {
    let db = newest_fixture();
    for name in ["cams/a", "cams/b"] {
        run(&db, store(name, large(1)));
    }
    run(&db, store("cams/a", large(2)));
    run(&db, copy(&db, "cams/a", "cams/c"));
    assert_eq!(long_record_kinds(&db), [b'v'; 2], "the copy shares its value");
    audit(&db);

    run(&db, store("cams/a", Value::Inline(vec![3; SEPARATE_MIN_BYTES - 1])));
    assert_eq!(run(&db, delete("cams/b")), Outcome::Done(None));
    assert_eq!(long_record_kinds(&db), [b'v']);
    assert_eq!(state::get(&db, &key("cams/c")).unwrap().unwrap().value, large(2));
    audit(&db);
}

#[test]
fn old_large_value_stays_inline_until_replaced() {
    let db = fixture();
    run(&db, Operation::Level(3));
    run(&db, store("cams/a", large(1)));
    run(&db, Operation::Level(LEVEL));
    assert_eq!(long_record_kinds(&db), [b'k']);
    let (_, head) = state::heads(&db, b"", b"", 9, usize::MAX).unwrap().remove(0);
    assert_eq!((head.value, head.meta.size), (HeadValue::Whole(large(1)), LARGE_BYTES as u64));

    run(&db, store("cams/a", large(2)));
    assert_eq!(long_record_kinds(&db), [b'v']);
    assert_eq!(state::get(&db, &key("cams/a")).unwrap().unwrap().value, large(2));
    audit(&db);
}
