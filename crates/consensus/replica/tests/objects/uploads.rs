//! Multipart uploads, from their beginning to the value that they become.

use replica::{
    Condition, Etag, Metadata, Operation, Stamp, Value, WallTime,
    state::{self, Meta, ObjectOutcome, Outcome, PARTS_MAX, Record, UPLOADS_MAX, UploadChange},
};
use storage::{MemState, StateStore, Write};

use super::fixture::{
    WHOLE, abort, audit, begin, blob, blob_of, complete, complete_at, copy, delete, entries, fixture, inline,
    key, make, metadata, pairs, part, parts_of, put, remove, run, run_as, store, upload,
};

fn object_outcome(outcome: ObjectOutcome) -> Outcome {
    Outcome::Object(outcome)
}

#[test]
fn the_chosen_parts_become_the_value_and_the_others_are_forgotten() {
    let db = fixture();
    let id = begin(&db, "cams/film");
    assert_eq!(id, 3);
    for (number, name) in [(7, 1), (2, 2), (PARTS_MAX, 3), (8, 1)] {
        assert_eq!(run(&db, part(id, number, name)), object_outcome(ObjectOutcome::Changed));
        audit(&db);
    }

    let open = state::upload(&db, id).unwrap().unwrap();
    assert_eq!((open.key, open.metadata, open.changed), (key("cams/film"), metadata(3), 7));
    let numbers = |after| -> Vec<u16> {
        state::parts(&db, id, after, 9).unwrap().iter().map(|part| part.number).collect()
    };
    assert_eq!((numbers(0), numbers(7)), (vec![2, 7, 8, PARTS_MAX], vec![8, PARTS_MAX]));
    assert_eq!(numbers(u16::MAX), [0; 0]);
    assert_eq!(state::get(&db, &key("cams/film")).unwrap(), None, "not before all of it is here");

    let meta = Meta { created: 8, modified: 8, size: WHOLE.size, blob: Some(WHOLE.hash) };
    assert_eq!(run(&db, complete(&db, id, &[2, 7, PARTS_MAX])), Outcome::Done(Some(meta)));
    let metadata = Metadata {
        written: WallTime { ms: 99, is_certain: false },
        etag: Etag::Parts { md5: [7; 16], count: 3 },
        ..metadata(3)
    };
    let value = Value::Parts { hash: WHOLE.hash, size: WHOLE.size, list: id };
    let record =
        Record { created: 8, modified: 8, expires: None, value, metadata: Some(metadata), ordinal: 0 };
    assert_eq!(state::get(&db, &key("cams/film")).unwrap(), Some(record));
    assert_eq!(parts_of(&db, "cams/film"), [2, 1, 3].map(blob_of));
    assert_eq!(state::uploads(&db).unwrap(), []);
    audit(&db);
}

#[test]
fn headers_of_an_open_upload_can_change() {
    let db = fixture();
    let id = begin(&db, "cams/film");
    let set = |value: Option<&str>| {
        let change = UploadChange::Header { upload: id, name: "late".into(), value: value.map(Into::into) };
        run(&db, Operation::Upload(change))
    };
    let stored = || state::upload(&db, id).unwrap().unwrap().metadata;

    for unset in [None, Some(&*"x".repeat(replica::HEADERS_MAX_BYTES))] {
        assert_eq!(set(Some("first")), object_outcome(ObjectOutcome::Changed));
        set(Some("second"));
        assert_eq!(stored().header("late"), Some("second"));
        set(unset);
        assert_eq!(stored(), metadata(3));
    }

    run(&db, abort(id));
    assert_eq!(set(Some("third")), object_outcome(ObjectOutcome::NoUpload));
    audit(&db);
}

#[test]
fn part_belongs_to_its_uploads_until_they_complete() {
    let db = fixture();
    upload(&db, "cams/old", &[1]);
    let [film, other] = ["cams/film", "docs/film"].map(|name| begin(&db, name));
    for (id, number) in [(other, 1), (film, 2), (film, 1)] {
        run(&db, part(id, number, 1));
    }

    let found = |max_items| -> Vec<_> {
        let uploads = state::uploads_of_blob(&db, &[1; 32], max_items).unwrap();
        uploads.into_iter().map(|upload| (upload.id, upload.key)).collect()
    };
    assert_eq!(found(9), [(film, key("cams/film")), (other, key("docs/film"))]);
    assert_eq!(found(1), [(film, key("cams/film"))]);

    run(&db, complete(&db, film, &[1, 2]));
    run(&db, abort(other));
    assert_eq!(found(9), []);
    assert_eq!(state::keys_of_blob(&db, &[1; 32], 9).unwrap(), [&b"cams/old"[..], b"cams/film"]);
}

#[test]
fn a_part_sent_again_replaces_the_earlier_one() {
    let db = fixture();
    let id = begin(&db, "cams/film");
    for name in [1, 2, 2] {
        run(&db, part(id, 1, name));
        assert_eq!(state::blobs(&db, None, 9).unwrap(), [blob_of(name)]);
    }
    audit(&db);
}

#[test]
fn an_upload_is_completed_only_with_the_parts_that_were_read() {
    let db = fixture();
    let id = begin(&db, "cams/film");
    run(&db, part(id, 1, 1));
    let read = complete(&db, id, &[1]);
    run(&db, part(id, 1, 2));
    assert_eq!(run(&db, read), object_outcome(ObjectOutcome::SourceChanged));
    assert_eq!(state::get(&db, &key("cams/film")).unwrap(), None);
    assert!(matches!(run(&db, complete(&db, id, &[1])), Outcome::Done(Some(_))));
    assert_eq!(parts_of(&db, "cams/film"), [blob_of(2)]);
}

#[test]
fn what_concerns_no_open_upload_says_so() {
    let db = fixture();
    let begin_in = |name| Operation::Upload(UploadChange::Begin { key: key(name), metadata: metadata(1) });
    for name in ["film", "other/film"] {
        assert_eq!(run(&db, begin_in(name)), object_outcome(ObjectOutcome::NoBucket));
    }

    let (aborted, completed) = (begin(&db, "cams/a"), begin(&db, "cams/b"));
    assert_eq!(run(&db, abort(aborted)), object_outcome(ObjectOutcome::Changed));
    run(&db, complete(&db, completed, &[]));

    let before = pairs(&db);
    for id in [0, aborted, completed, u64::MAX] {
        for change in [part(id, 1, 1), abort(id), complete_at(id, completed, &[], Condition::Always)] {
            assert_eq!(run(&db, change), object_outcome(ObjectOutcome::NoUpload));
        }
    }

    let unchanged = |pairs: &[(Vec<u8>, Vec<u8>)]| -> Vec<_> {
        pairs.iter().filter(|(key, _)| key != b"mtally").cloned().collect()
    };
    assert_eq!(unchanged(&pairs(&db)), unchanged(&before));
}

#[test]
fn parts_have_the_numbers_1_to_10_000() {
    let db = fixture();
    let id = begin(&db, "cams/film");
    for (number, outcome) in [
        (0, ObjectOutcome::TooMany),
        (1, ObjectOutcome::Changed),
        (PARTS_MAX, ObjectOutcome::Changed),
        (PARTS_MAX + 1, ObjectOutcome::TooMany),
        (u16::MAX, ObjectOutcome::TooMany),
    ] {
        assert_eq!(run(&db, part(id, number, 1)), object_outcome(outcome), "{number}");
    }
    assert_eq!(state::parts(&db, id, 0, 9).unwrap().len(), 2);
}

#[test]
fn an_upload_outlives_its_bucket_but_is_not_completed_without_it() {
    let db = fixture();
    let (id, other) = (begin(&db, "cams/film"), begin(&db, "cams/other"));
    run(&db, part(id, 1, 1));
    run(&db, part(other, 1, 2));

    assert_eq!(run(&db, remove("cams")), object_outcome(ObjectOutcome::Changed), "an open upload is no key");
    let complete = complete(&db, id, &[1]);
    assert_eq!(run(&db, complete.clone()), object_outcome(ObjectOutcome::NoBucket));
    audit(&db);

    assert_eq!(run(&db, abort(other)), object_outcome(ObjectOutcome::Changed));
    run(&db, make("cams"));
    assert!(matches!(run(&db, complete), Outcome::Done(Some(_))));
    assert_eq!(state::blobs(&db, None, 9).unwrap(), [blob_of(1)]);
}

#[test]
fn a_completion_whose_condition_is_false_leaves_the_upload_open() {
    let db = fixture();
    run(&db, store("cams/film", blob(1)));
    let there = state::get(&db, &key("cams/film")).unwrap().unwrap().meta();
    let id = begin(&db, "cams/film");
    run(&db, part(id, 1, 2));
    let changed = db.applied().unwrap().index;

    let refused = run(&db, complete_at(id, changed, &[1], Condition::Absent));
    assert_eq!(refused, Outcome::ConditionFalse(Some(there)));
    assert_eq!(state::blobs(&db, None, 9).unwrap(), [1, 2].map(blob_of));

    let Outcome::Done(Some(meta)) = run(&db, complete_at(id, changed, &[1], Condition::Revision(3))) else {
        panic!("the condition holds")
    };
    assert_eq!((meta.created, meta.blob), (3, Some(WHOLE.hash)));
    assert_eq!(state::blobs(&db, None, 9).unwrap(), [blob_of(2)]);
    audit(&db);
}

#[test]
fn whatever_replaces_a_value_in_parts_leaves_none_of_them() {
    type Replace = fn(&MemState);
    let ways: [Replace; 6] = [
        |db| {
            run(db, put("cams/film", inline("x")));
        },
        |db| {
            run(db, store("cams/film", blob(9)));
        },
        |db| {
            run(db, copy(db, "cams/small", "cams/film"));
        },
        |db| {
            upload(db, "cams/film", &[9, 1]);
        },
        |db| {
            run(db, delete("cams/film"));
        },
        // In one batch, in which only the first entry finds the parts.
        |db| {
            let all = [put("cams/film", blob(8)), delete("cams/film"), store("cams/film", blob(9))];
            let commands = all.map(|operation| replica::Command { session: None, operation, origin: None });
            state::apply(db, &entries(db, commands)).unwrap();
        },
    ];

    for (way, blobs) in ways.into_iter().zip([&[][..], &[9], &[], &[1, 9], &[], &[9]]) {
        let db = fixture();
        run(&db, store("cams/small", inline("x")));
        upload(&db, "cams/film", &[1, 2, 1, 3]);
        way(&db);
        audit(&db);
        let left: Vec<_> = blobs.iter().copied().map(blob_of).collect();
        assert_eq!(state::blobs(&db, None, 9).unwrap(), left);
    }
}

#[test]
fn a_completion_that_is_repeated_takes_effect_once() {
    let db = fixture();
    let stamp = |serial| Some(Stamp { session: 5, opened: 2, serial });
    let begun = Operation::Upload(UploadChange::Begin { key: key("cams/film"), metadata: metadata(1) });
    let first = run_as(&db, stamp(1), begun.clone());
    assert_eq!(first, object_outcome(ObjectOutcome::Begun { upload: 3 }));
    assert_eq!(run_as(&db, stamp(1), begun), first, "the same upload, not another");

    run_as(&db, stamp(2), part(3, 1, 1));
    let complete = complete(&db, 3, &[1]);
    let done = run_as(&db, stamp(3), complete.clone());
    assert!(matches!(done, Outcome::Done(Some(_))));
    assert_eq!(run_as(&db, stamp(3), complete.clone()), done);

    run(&db, delete("cams/film"));
    assert_eq!(run_as(&db, stamp(3), complete.clone()), done);
    assert_eq!(state::get(&db, &key("cams/film")).unwrap(), None, "it was deleted since");
    assert_eq!(run_as(&db, stamp(2), complete), Outcome::Superseded);
    audit(&db);
}

#[test]
fn value_with_many_parts_is_fully_stored_and_deleted() {
    const PARTS: u16 = 2_100;
    let db = fixture();
    let id = begin(&db, "cams/film");
    let all = (1..=PARTS).map(|number| replica::Command {
        session: None,
        operation: part(id, number, number as u8),
        origin: None,
    });
    state::apply(&db, &entries(&db, all)).unwrap();

    let even: Vec<u16> = (1..=PARTS).filter(|number| number % 2 == 0).collect();
    run(&db, complete(&db, id, &even));
    run(&db, copy(&db, "cams/film", "cams/copy"));
    let expected: Vec<_> = even.iter().map(|number| blob_of(*number as u8)).collect();
    assert_eq!(parts_of(&db, "cams/copy"), expected);
    audit(&db);

    run(&db, delete("cams/film"));
    run(&db, delete("cams/copy"));
    audit(&db);
    assert_eq!(state::blobs(&db, None, 9).unwrap(), []);
}

#[test]
fn a_thousand_uploads_are_open_at_a_time() {
    let db = fixture();
    let ids: Vec<u64> = (0..UPLOADS_MAX).map(|_| begin(&db, "cams/film")).collect();
    let open: Vec<u64> = state::uploads(&db).unwrap().iter().map(|upload| upload.id).collect();
    assert_eq!(open, ids, "the oldest first");
    let one_more = Operation::Upload(UploadChange::Begin { key: key("cams/film"), metadata: metadata(1) });
    assert_eq!(run(&db, one_more), object_outcome(ObjectOutcome::TooMany));
    run(&db, abort(ids[500]));
    begin(&db, "cams/film");
    audit(&db);
}

#[test]
fn impossible_records_are_errors() {
    // Makes a state, and damages it by copying the raw record `from` to the key `to`.
    let plant = |from: &[u8], to: &[u8]| {
        let db = fixture();
        upload(&db, "cams/a", &[1, 2]);
        upload(&db, "cams/b", &[3]);
        let id = begin(&db, "cams/c");
        run(&db, part(id, 1, 4));
        let (_, record) = pairs(&db).into_iter().find(|(key, _)| key == from).unwrap();
        db.write(&[Write::Put(to.to_vec(), record)], db.applied().unwrap()).unwrap();
        (db, id)
    };

    let fails = |db: &MemState, operation: Operation| {
        let (before, log) =
            (pairs(db), entries(db, [replica::Command { session: None, operation, origin: None }]));
        let error = state::apply(db, &log).unwrap_err().to_string();
        assert!(error.contains("malformed"), "{error}");
        assert_eq!(pairs(db), before);
    };
    let numbered = |kind: u8, list: u64, rest: &[u8]| [&[kind], &list.to_be_bytes()[..], rest].concat();

    // Two keys with one list of parts.
    let (db, _) = plant(b"kcams/a", b"kcams/b");
    fails(&db, delete("cams/b"));
    assert!(matches!(run(&db, delete("cams/a")), Outcome::Done(None)));

    // A part under the number of another one.
    let (db, _) = plant(&numbered(b'p', 3, &[0, 1]), &numbered(b'p', 3, &[0, 2]));
    assert!(state::parts(&db, 3, 0, 9).is_err());
    fails(&db, delete("cams/a"));

    // An upload under the number of another one.
    let (db, id) = plant(&numbered(b'u', 10, &[]), &numbered(b'u', 11, &[]));
    assert_eq!(id, 10);
    assert!(state::uploads(&db).is_err() && state::upload(&db, 11).is_err());
    assert!(state::upload(&db, id).unwrap().is_some());
    fails(&db, part(11, 1, 1));
}
