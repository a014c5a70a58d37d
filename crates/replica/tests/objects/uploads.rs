//! Uploads in parts, from their beginning to the value that they become.

use replica::{
    About, Condition, Etag, Operation, Stamp, Value, WallTime,
    state::{self, Meta, ObjectOutcome, Outcome, PARTS_MAX, Record, UPLOADS_MAX, UploadChange},
};
use storage::{MemState, StateStore, Write};

use super::shelf::{
    WHOLE, abort, about, audit, begin, blob, blob_of, complete, complete_at, copy, delete, entries, inline,
    key, make, pairs, part, parts_of, put, remove, run, run_as, shelf, store, upload,
};

fn told(why: ObjectOutcome) -> Outcome {
    Outcome::Object(why)
}

#[test]
fn the_chosen_parts_become_the_value_and_the_others_are_forgotten() {
    let shelf = shelf();
    let id = begin(&shelf, "cams/film");
    assert_eq!(id, 3);
    for (number, name) in [(7, 1), (2, 2), (PARTS_MAX, 3), (8, 1)] {
        assert_eq!(run(&shelf, part(id, number, name)), told(ObjectOutcome::Changed));
        audit(&shelf);
    }
    let open = state::upload(&shelf, id).unwrap().unwrap();
    assert_eq!((open.key, open.about, open.changed), (key("cams/film"), about(3), 7));
    let numbers = |after| -> Vec<u16> {
        state::parts(&shelf, id, after, 9).unwrap().iter().map(|part| part.number).collect()
    };
    assert_eq!((numbers(0), numbers(7)), (vec![2, 7, 8, PARTS_MAX], vec![8, PARTS_MAX]));
    assert_eq!(numbers(u16::MAX), [0; 0]);
    assert_eq!(state::get(&shelf, &key("cams/film")).unwrap(), None, "not before all of it is here");

    let meta = Meta { created: 8, modified: 8, size: WHOLE.size, blob: Some(WHOLE.hash) };
    assert_eq!(run(&shelf, complete(&shelf, id, &[2, 7, PARTS_MAX])), Outcome::Done(Some(meta)));
    let about = About {
        written: WallTime { ms: 99, is_certain: false },
        etag: Etag::Parts { md5: [7; 16], count: 3 },
        ..about(3)
    };
    let value = Value::Parts { hash: WHOLE.hash, size: WHOLE.size, list: id };
    let record = Record { created: 8, modified: 8, expires: None, value, about: Some(about), ordinal: 0 };
    assert_eq!(state::get(&shelf, &key("cams/film")).unwrap(), Some(record));
    assert_eq!(parts_of(&shelf, "cams/film"), [2, 1, 3].map(blob_of));
    assert_eq!(state::uploads(&shelf).unwrap(), []);
    audit(&shelf);
}

#[test]
fn a_part_is_told_by_the_uploads_that_have_it_until_they_are_complete() {
    let shelf = shelf();
    upload(&shelf, "cams/old", &[1]);
    let [film, other] = ["cams/film", "docs/film"].map(|name| begin(&shelf, name));
    for (id, number) in [(other, 1), (film, 2), (film, 1)] {
        run(&shelf, part(id, number, 1));
    }
    let found = |max_items| -> Vec<_> {
        let uploads = state::uploads_of_blob(&shelf, &[1; 32], max_items).unwrap();
        uploads.into_iter().map(|upload| (upload.id, upload.key)).collect()
    };
    assert_eq!(found(9), [(film, key("cams/film")), (other, key("docs/film"))]);
    assert_eq!(found(1), [(film, key("cams/film"))]);
    run(&shelf, complete(&shelf, film, &[1, 2]));
    run(&shelf, abort(other));
    assert_eq!(found(9), []);
    assert_eq!(state::keys_of_blob(&shelf, &[1; 32], 9).unwrap(), [&b"cams/old"[..], b"cams/film"]);
}

#[test]
fn a_part_sent_again_replaces_the_earlier_one() {
    let shelf = shelf();
    let id = begin(&shelf, "cams/film");
    for name in [1, 2, 2] {
        run(&shelf, part(id, 1, name));
        assert_eq!(state::blobs(&shelf, None, 9).unwrap(), [blob_of(name)]);
    }
    audit(&shelf);
}

#[test]
fn an_upload_is_completed_only_with_the_parts_that_were_read() {
    let shelf = shelf();
    let id = begin(&shelf, "cams/film");
    run(&shelf, part(id, 1, 1));
    let read = complete(&shelf, id, &[1]);
    run(&shelf, part(id, 1, 2));
    assert_eq!(run(&shelf, read), told(ObjectOutcome::SourceChanged));
    assert_eq!(state::get(&shelf, &key("cams/film")).unwrap(), None);
    assert!(matches!(run(&shelf, complete(&shelf, id, &[1])), Outcome::Done(Some(_))));
    assert_eq!(parts_of(&shelf, "cams/film"), [blob_of(2)]);
}

#[test]
fn what_concerns_no_open_upload_says_so() {
    let shelf = shelf();
    let begin_in = |name| Operation::Upload(UploadChange::Begin { key: key(name), about: about(1) });
    for name in ["film", "other/film"] {
        assert_eq!(run(&shelf, begin_in(name)), told(ObjectOutcome::NoBucket));
    }
    let (aborted, completed) = (begin(&shelf, "cams/a"), begin(&shelf, "cams/b"));
    assert_eq!(run(&shelf, abort(aborted)), told(ObjectOutcome::Changed));
    run(&shelf, complete(&shelf, completed, &[]));
    let before = pairs(&shelf);
    for id in [0, aborted, completed, u64::MAX] {
        for change in [part(id, 1, 1), abort(id), complete_at(id, completed, &[], Condition::Always)] {
            assert_eq!(run(&shelf, change), told(ObjectOutcome::NoUpload));
        }
    }
    let unchanged = |pairs: &[(Vec<u8>, Vec<u8>)]| -> Vec<_> {
        pairs.iter().filter(|(key, _)| key != b"mtally").cloned().collect()
    };
    assert_eq!(unchanged(&pairs(&shelf)), unchanged(&before));
}

#[test]
fn parts_have_the_numbers_1_to_10_000() {
    let shelf = shelf();
    let id = begin(&shelf, "cams/film");
    for (number, outcome) in [
        (0, ObjectOutcome::TooMany),
        (1, ObjectOutcome::Changed),
        (PARTS_MAX, ObjectOutcome::Changed),
        (PARTS_MAX + 1, ObjectOutcome::TooMany),
        (u16::MAX, ObjectOutcome::TooMany),
    ] {
        assert_eq!(run(&shelf, part(id, number, 1)), told(outcome), "{number}");
    }
    assert_eq!(state::parts(&shelf, id, 0, 9).unwrap().len(), 2);
}

#[test]
fn an_upload_outlives_its_bucket_but_is_not_completed_without_it() {
    let shelf = shelf();
    let (id, other) = (begin(&shelf, "cams/film"), begin(&shelf, "cams/other"));
    run(&shelf, part(id, 1, 1));
    run(&shelf, part(other, 1, 2));
    assert_eq!(run(&shelf, remove("cams")), told(ObjectOutcome::Changed), "an open upload is no key");
    let complete = complete(&shelf, id, &[1]);
    assert_eq!(run(&shelf, complete.clone()), told(ObjectOutcome::NoBucket));
    audit(&shelf);
    assert_eq!(run(&shelf, abort(other)), told(ObjectOutcome::Changed));
    run(&shelf, make("cams"));
    assert!(matches!(run(&shelf, complete), Outcome::Done(Some(_))));
    assert_eq!(state::blobs(&shelf, None, 9).unwrap(), [blob_of(1)]);
}

#[test]
fn a_completion_whose_condition_is_false_leaves_the_upload_open() {
    let shelf = shelf();
    run(&shelf, store("cams/film", blob(1)));
    let there = state::get(&shelf, &key("cams/film")).unwrap().unwrap().meta();
    let id = begin(&shelf, "cams/film");
    run(&shelf, part(id, 1, 2));
    let changed = shelf.applied().unwrap().index;
    let refused = run(&shelf, complete_at(id, changed, &[1], Condition::Absent));
    assert_eq!(refused, Outcome::ConditionFalse(Some(there)));
    assert_eq!(state::blobs(&shelf, None, 9).unwrap(), [1, 2].map(blob_of));
    let Outcome::Done(Some(meta)) = run(&shelf, complete_at(id, changed, &[1], Condition::Revision(3)))
    else {
        panic!("the condition holds")
    };
    assert_eq!((meta.created, meta.blob), (3, Some(WHOLE.hash)));
    assert_eq!(state::blobs(&shelf, None, 9).unwrap(), [blob_of(2)]);
    audit(&shelf);
}

#[test]
fn whatever_replaces_a_value_in_parts_leaves_none_of_them() {
    type Replace = fn(&MemState);
    let ways: [Replace; 6] = [
        |shelf| {
            run(shelf, put("cams/film", inline("x")));
        },
        |shelf| {
            run(shelf, store("cams/film", blob(9)));
        },
        |shelf| {
            run(shelf, copy(shelf, "cams/small", "cams/film"));
        },
        |shelf| {
            upload(shelf, "cams/film", &[9, 1]);
        },
        |shelf| {
            run(shelf, delete("cams/film"));
        },
        // In one batch, in which only the first entry finds the parts.
        |shelf| {
            let all = [put("cams/film", blob(8)), delete("cams/film"), store("cams/film", blob(9))];
            let commands = all.map(|operation| replica::Command { session: None, operation });
            state::apply(shelf, &entries(shelf, commands)).unwrap();
        },
    ];
    for (way, blobs) in ways.into_iter().zip([&[][..], &[9], &[], &[1, 9], &[], &[9]]) {
        let shelf = shelf();
        run(&shelf, store("cams/small", inline("x")));
        upload(&shelf, "cams/film", &[1, 2, 1, 3]);
        way(&shelf);
        audit(&shelf);
        let left: Vec<_> = blobs.iter().copied().map(blob_of).collect();
        assert_eq!(state::blobs(&shelf, None, 9).unwrap(), left);
    }
}

#[test]
fn a_completion_that_is_repeated_takes_effect_once() {
    let shelf = shelf();
    let stamp = |serial| Some(Stamp { session: 5, opened: 2, serial });
    let begun = Operation::Upload(UploadChange::Begin { key: key("cams/film"), about: about(1) });
    let first = run_as(&shelf, stamp(1), begun.clone());
    assert_eq!(first, told(ObjectOutcome::Begun { upload: 3 }));
    assert_eq!(run_as(&shelf, stamp(1), begun), first, "the same upload, not another");
    run_as(&shelf, stamp(2), part(3, 1, 1));
    let complete = complete(&shelf, 3, &[1]);
    let done = run_as(&shelf, stamp(3), complete.clone());
    assert!(matches!(done, Outcome::Done(Some(_))));
    assert_eq!(run_as(&shelf, stamp(3), complete.clone()), done);
    run(&shelf, delete("cams/film"));
    assert_eq!(run_as(&shelf, stamp(3), complete.clone()), done);
    assert_eq!(state::get(&shelf, &key("cams/film")).unwrap(), None, "it was deleted since");
    assert_eq!(run_as(&shelf, stamp(2), complete), Outcome::Superseded);
    audit(&shelf);
}

#[test]
fn a_value_of_more_parts_than_are_read_at_once_comes_and_goes_whole() {
    const PARTS: u16 = 2_100;
    let shelf = shelf();
    let id = begin(&shelf, "cams/film");
    let all = (1..=PARTS)
        .map(|number| replica::Command { session: None, operation: part(id, number, number as u8) });
    state::apply(&shelf, &entries(&shelf, all)).unwrap();
    let even: Vec<u16> = (1..=PARTS).filter(|number| number % 2 == 0).collect();
    run(&shelf, complete(&shelf, id, &even));
    run(&shelf, copy(&shelf, "cams/film", "cams/copy"));
    let expected: Vec<_> = even.iter().map(|number| blob_of(*number as u8)).collect();
    assert_eq!(parts_of(&shelf, "cams/copy"), expected);
    audit(&shelf);
    run(&shelf, delete("cams/film"));
    run(&shelf, delete("cams/copy"));
    audit(&shelf);
    assert_eq!(state::blobs(&shelf, None, 9).unwrap(), []);
}

#[test]
fn a_thousand_uploads_are_open_at_a_time() {
    let shelf = shelf();
    let ids: Vec<u64> = (0..UPLOADS_MAX).map(|_| begin(&shelf, "cams/film")).collect();
    let open: Vec<u64> = state::uploads(&shelf).unwrap().iter().map(|upload| upload.id).collect();
    assert_eq!(open, ids, "the oldest first");
    let one_more = Operation::Upload(UploadChange::Begin { key: key("cams/film"), about: about(1) });
    assert_eq!(run(&shelf, one_more), told(ObjectOutcome::TooMany));
    run(&shelf, abort(ids[500]));
    begin(&shelf, "cams/film");
    audit(&shelf);
}

#[test]
fn records_that_no_change_could_have_made_are_errors_and_nothing_is_applied() {
    let plant = |from: &[u8], to: &[u8]| {
        let shelf = shelf();
        upload(&shelf, "cams/a", &[1, 2]);
        upload(&shelf, "cams/b", &[3]);
        let id = begin(&shelf, "cams/c");
        run(&shelf, part(id, 1, 4));
        let (_, record) = pairs(&shelf).into_iter().find(|(key, _)| key == from).unwrap();
        shelf.write(vec![Write::Put(to.to_vec(), record)], shelf.applied().unwrap()).unwrap();
        (shelf, id)
    };
    let fails = |shelf: &MemState, operation: Operation| {
        let (before, log) = (pairs(shelf), entries(shelf, [replica::Command { session: None, operation }]));
        let error = state::apply(shelf, &log).unwrap_err().to_string();
        assert!(error.contains("malformed"), "{error}");
        assert_eq!(pairs(shelf), before);
    };
    let numbered = |kind: u8, list: u64, rest: &[u8]| [&[kind], &list.to_be_bytes()[..], rest].concat();

    // Two keys with one list of parts.
    let (shelf, _) = plant(b"kcams/a", b"kcams/b");
    fails(&shelf, delete("cams/b"));
    assert!(matches!(run(&shelf, delete("cams/a")), Outcome::Done(None)));

    // A part under the number of another one.
    let (shelf, _) = plant(&numbered(b'p', 3, &[0, 1]), &numbered(b'p', 3, &[0, 2]));
    assert!(state::parts(&shelf, 3, 0, 9).is_err());
    fails(&shelf, delete("cams/a"));

    // An upload under the number of another one.
    let (shelf, id) = plant(&numbered(b'u', 10, &[]), &numbered(b'u', 11, &[]));
    assert_eq!(id, 10);
    assert!(state::uploads(&shelf).is_err() && state::upload(&shelf, 11).is_err());
    assert!(state::upload(&shelf, id).unwrap().is_some());
    fails(&shelf, part(11, 1, 1));
}
