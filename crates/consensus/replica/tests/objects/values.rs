//! Values with their metadata, and copies of values.

use replica::{
    Condition, Etag, Metadata, Operation, Value, WallTime,
    state::{self, Meta, ObjectOutcome, Outcome, Record},
};
use storage::{MemState, StateStore};

use super::fixture::{
    WHOLE, audit, blob, blob_of, copy, delete, fixture, inline, key, metadata, parts_of, put, run, store,
    store_if, upload,
};

fn record(db: &MemState, name: &str) -> Record {
    state::get(db, &key(name)).unwrap().unwrap()
}

fn refused(why: ObjectOutcome) -> Outcome {
    Outcome::Object(why)
}

#[test]
fn metadata_round_trips() {
    let db = fixture();
    let many = (0..200).map(|i| (format!("x-amz-meta-{i}"), "\u{e9}".repeat(i))).collect();
    let certain = WallTime { ms: u64::MAX, is_certain: true };
    let abouts = [
        Metadata::default(),
        metadata(7),
        Metadata { written: certain, etag: Etag::Parts { md5: [9; 16], count: 10_000 }, headers: many },
    ];

    for metadata in abouts {
        for value in [inline(""), inline("text"), blob(1)] {
            let written = Operation::Store {
                key: key("cams/a"),
                value: value.clone(),
                condition: Condition::Always,
                metadata: metadata.clone(),
                in_bucket: true,
            };
            let Outcome::Done(Some(meta)) = run(&db, written) else { panic!("it was not written") };

            let expected = Record {
                created: 3,
                modified: db.applied().unwrap().index,
                expires: None,
                value,
                metadata: Some(metadata.clone()),
                ordinal: 0,
            };
            assert_eq!(record(&db, "cams/a"), expected);
            assert_eq!(meta, expected.meta());
            assert_eq!(state::list(&db, b"", b"", 9, 999).unwrap(), [(b"cams/a".to_vec(), meta)]);
            let all = state::records(&db, b"cams/", b"", 9, 999).unwrap();
            assert_eq!(all, [(b"cams/a".to_vec(), expected)]);
        }
    }

    assert_eq!(record(&db, "cams/a").metadata.unwrap().header("x-amz-meta-2"), Some("\u{e9}\u{e9}"));
    audit(&db);
}

#[test]
fn plain_put_drops_old_metadata() {
    let db = fixture();
    run(&db, store("cams/a", blob(1)));
    run(&db, put("cams/a", blob(2)));
    assert_eq!((record(&db, "cams/a").created, record(&db, "cams/a").metadata), (3, None));
    assert_eq!(state::blobs(&db, None, 9).unwrap(), [blob_of(2)]);
}

#[test]
fn who_asks_for_a_bucket_writes_only_into_one() {
    let db = fixture();
    for name in ["cam/a", "camss/a", "cams", "/cams/a", "a/cams/b"] {
        assert_eq!(run(&db, store(name, inline("x"))), refused(ObjectOutcome::NoBucket), "{name}");

        let anywhere = Operation::Store {
            key: key(name),
            value: inline("x"),
            condition: Condition::Always,
            metadata: metadata(1),
            in_bucket: false,
        };
        assert!(matches!(run(&db, anywhere), Outcome::Done(Some(_))), "{name}");

        let copied = copy(&db, name, "docs/copy");
        assert!(matches!(run(&db, copied), Outcome::Done(Some(_))), "from anywhere");
        assert_eq!(run(&db, copy(&db, "docs/copy", name)), refused(ObjectOutcome::NoBucket), "{name}");
    }

    assert!(matches!(run(&db, store("cams/", inline("a folder"))), Outcome::Done(Some(_))));
}

#[test]
fn a_value_is_stored_only_if_its_condition_holds() {
    let db = fixture();
    let first = Meta { created: 3, modified: 3, size: 1, blob: None };
    assert_eq!(run(&db, store_if("cams/a", inline("1"), Condition::Absent)), Outcome::Done(Some(first)));

    for condition in [Condition::Absent, Condition::Revision(2)] {
        let refused = run(&db, store_if("cams/a", blob(1), condition));
        assert_eq!(refused, Outcome::ConditionFalse(Some(first)));
    }
    assert_eq!(record(&db, "cams/a").value, inline("1"));

    assert_eq!(
        run(&db, store_if("cams/a", inline("22"), Condition::Revision(3))),
        Outcome::Done(Some(Meta { modified: 6, size: 2, ..first }))
    );
    audit(&db);
}

#[test]
fn copy_has_the_source_value_and_its_own_metadata() {
    let db = fixture();
    let source =
        Operation::Put { key: key("a"), value: blob(1), condition: Condition::Always, expires: Some(9) };
    run(&db, source);
    run(&db, store("cams/old", blob(2)));

    for (name, created) in [("cams/new", 5), ("cams/old", 4)] {
        assert!(matches!(run(&db, copy(&db, "a", name)), Outcome::Done(Some(_))));
        let modified = db.applied().unwrap().index;
        let copied = Record {
            created,
            modified,
            expires: Some(9),
            value: blob(1),
            metadata: Some(metadata(2)),
            ordinal: 0,
        };
        assert_eq!(record(&db, name), copied);
    }

    assert_eq!(state::blobs(&db, None, 9).unwrap(), [blob_of(1)], "the replaced value is let go");
    assert_eq!(state::keys_of_blob(&db, &[1; 32], 9).unwrap(), [&b"a"[..], b"cams/new", b"cams/old"]);
    run(&db, delete("a"));
    audit(&db);
    assert!(state::refers_to(&db, &[1; 32]).unwrap(), "a copy needs no source");
}

#[test]
fn a_copy_is_made_only_of_the_value_that_was_seen() {
    let db = fixture();
    run(&db, store("cams/a", inline("1")));
    run(&db, store("cams/b", inline("2")));
    let seen = copy(&db, "cams/a", "cams/b");
    run(&db, store("cams/a", inline("3")));
    assert_eq!(run(&db, seen.clone()), refused(ObjectOutcome::SourceChanged));
    run(&db, delete("cams/a"));
    assert_eq!(run(&db, seen), refused(ObjectOutcome::SourceChanged));
    assert_eq!(record(&db, "cams/b").value, inline("2"));

    run(&db, store("cams/a", blob(3)));
    let Operation::Copy { from, revision, key, metadata, .. } = copy(&db, "cams/a", "cams/b") else {
        unreachable!("it is a copy")
    };
    let if_absent = Operation::Copy { from, revision, key, metadata, condition: Condition::Absent };
    let there = record(&db, "cams/b").meta();
    assert_eq!(run(&db, if_absent), Outcome::ConditionFalse(Some(there)));
    audit(&db);
}

#[test]
fn copy_onto_itself_changes_only_metadata() {
    let db = fixture();
    run(&db, store("cams/inline", inline("1")));
    run(&db, store("cams/blob", blob(1)));
    upload(&db, "cams/parts", &[1, 2, 1]);

    for name in ["cams/inline", "cams/blob", "cams/parts"] {
        let before = record(&db, name);
        let Outcome::Done(Some(meta)) = run(&db, copy(&db, name, name)) else { panic!("{name}") };
        let after = record(&db, name);
        assert_eq!((after.metadata.clone(), after.meta()), (Some(metadata(2)), meta));
        assert_eq!(meta, Meta { modified: db.applied().unwrap().index, ..before.meta() });
        audit(&db);
    }
    assert_eq!(parts_of(&db, "cams/parts"), [1, 2, 1].map(blob_of));
}

#[test]
fn a_copy_of_a_value_in_parts_has_parts_of_its_own() {
    let db = fixture();
    upload(&db, "cams/a", &[3, 1]);
    upload(&db, "cams/b", &[5]);
    run(&db, copy(&db, "cams/a", "cams/b"));
    run(&db, copy(&db, "cams/b", "docs/c"));
    audit(&db);

    for gone in ["cams/a", "cams/b"] {
        run(&db, delete(gone));
        audit(&db);
    }

    let Record { value: Value::Parts { hash, size, .. }, .. } = record(&db, "docs/c") else {
        panic!("another kind of value")
    };
    assert_eq!((hash, size), (WHOLE.hash, WHOLE.size));
    assert_eq!(parts_of(&db, "docs/c"), [3, 1].map(blob_of));
    assert_eq!(state::blobs(&db, None, 9).unwrap(), [1, 3].map(blob_of));
}

#[test]
fn a_blob_is_listed_once_whether_it_is_a_value_or_a_part() {
    let db = fixture();
    for (name, one) in [("a", 0), ("b", 4), ("c", 6), ("d", 0xff)] {
        run(&db, put(name, blob(one)));
    }
    upload(&db, "cams/a", &[0xff, 4, 5, 4]);
    upload(&db, "cams/b", &[9, 0]);
    audit(&db);

    assert_eq!(state::blobs(&db, None, 3).unwrap(), [0, 4, 5].map(blob_of));
    assert_eq!(state::blobs(&db, Some([5; 32]), 99).unwrap(), [6, 9, 0xff].map(blob_of));
    assert_eq!(state::blobs(&db, Some([0xff; 32]), 99).unwrap(), []);
    assert_eq!(state::keys_of_blob(&db, &[4; 32], 9).unwrap(), [&b"b"[..], b"cams/a"]);
    assert_eq!(state::keys_of_blob(&db, &[4; 32], 1).unwrap(), [b"b"]);

    for name in ["a", "b", "c", "d"] {
        run(&db, delete(name));
    }
    assert_eq!(state::blobs(&db, None, 99).unwrap(), [0, 4, 5, 9, 0xff].map(blob_of));
}

#[test]
fn records_are_paged_within_their_prefix_from_any_key_on() {
    let db = fixture();
    for name in ["cams/a", "cams/b", "cams/b/c", "cams0", "docs/a"] {
        run(&db, put(name, inline(name)));
    }

    let names = |prefix: &str, from: &str, max_items| -> Vec<String> {
        let found = state::records(&db, prefix.as_bytes(), from.as_bytes(), max_items, usize::MAX).unwrap();
        let name = |(name, record): (Vec<u8>, Record)| {
            let name = String::from_utf8(name).unwrap();
            assert_eq!(record.value, inline(&name));
            name
        };
        found.into_iter().map(name).collect()
    };

    assert_eq!(names("cams/", "", 9), ["cams/a", "cams/b", "cams/b/c"]);
    assert_eq!(names("cams/", "cams/b", 9), ["cams/b", "cams/b/c"], "from a key, not after it");
    assert_eq!(names("cams/", "cams/b", 1), ["cams/b"]);
    assert_eq!(names("cams/", "b", 1), ["cams/a"], "from something before the prefix");
    assert_eq!(names("cams/", "d", 9), [""; 0], "from something after the prefix");
    assert_eq!(names("", "cams0", 9), ["cams0", "docs/a"]);
}
