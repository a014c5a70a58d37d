//! Transactions: their atomicity, and how a bucket's rules treat several values with one revision.

use replica::{
    Command, INLINE_VALUE_MAX_BYTES, Key, Metadata, Operation, Stamp, WallTime,
    state::{
        self, BucketChange, BucketRules, Change, ChangeKind, Check, DeleteReason, InvalidTransaction,
        ObjectOutcome, Outcome, TRANSACTION_KEYS_MAX, Transaction, TransactionWrite, WhenFull,
    },
};
use storage::{MemState, Pair, StateStore};

use super::fixture::{
    apply_as, audit, blob, changes, copy, fixture, inline, key, metadata, pairs, put, put_until, run, sets,
    store, transact,
};

const DELETE: TransactionWrite = TransactionWrite::Delete;

/// Limits the size of the bucket `cams`.
fn set_rules(db: &MemState, max_bytes: u64, when_full: WhenFull) {
    let rules = BucketRules { keep_s: None, max_bytes: Some(max_bytes), when_full };
    let change = BucketChange::SetRules { name: "cams".into(), rules, now: WallTime::default() };
    assert_eq!(run(db, Operation::Bucket(change)), Outcome::Object(ObjectOutcome::Changed));
}

/// Returns all raw records except the one with the state hash, which every entry changes.
fn contents(db: &MemState) -> Vec<Pair> {
    pairs(db).into_iter().filter(|(key, _)| key != b"mtally").collect()
}

#[test]
fn a_transaction_is_executed_only_if_every_condition_holds() {
    let db = fixture();
    run(&db, put("a", inline("1")));
    run(&db, put("blob", blob(1)));
    let holding = [
        ("a", Check::Present),
        ("a", Check::Revision(3)),
        ("a", Check::Value(b"1".to_vec())),
        ("b", Check::Absent),
    ];
    let failing = [
        ("a", Check::Absent),
        ("a", Check::Revision(2)),
        ("a", Check::Value(b"12".to_vec())),
        ("b", Check::Present),
        ("b", Check::Revision(0)),
        ("b", Check::Value(Vec::new())),
        ("blob", Check::Value(vec![1; 32])),
    ];

    let before = contents(&db);
    for fails in failing {
        let conditions = [&holding[..], std::slice::from_ref(&fails), &[("a", Check::Absent)]].concat();
        let applied = apply_as(&db, None, transact(&conditions, &[("a", DELETE), ("b", sets("2"))]));
        assert_eq!(applied.outcomes[0].1, Some(Outcome::ConditionFailed { condition: 4 }), "{fails:?}");
        assert_eq!((applied.changes.keys, contents(&db) == before), (vec![], true), "{fails:?}");
    }

    let committed = run(&db, transact(&holding, &[("a", DELETE), ("b", sets("2"))]));
    assert_eq!(committed, Outcome::Committed { revision: 12 });
    assert_eq!(state::get(&db, &key("a")).unwrap(), None);
}

#[test]
fn all_that_it_writes_has_its_revision_and_changes_once() {
    let db = fixture();
    run(&db, put("docs/b", blob(1)));
    run(&db, put("docs/a", inline("old")));
    let writes = [("docs/b", sets("new")), ("none", DELETE), ("docs/a", DELETE), ("cams/c", sets("3"))];
    let applied = apply_as(&db, None, transact(&[], &writes));
    assert_eq!(applied.outcomes[0].1, Some(Outcome::Committed { revision: 5 }));
    assert!(!applied.released.is_empty());

    let written = |name: &str, created, text: &str| Change {
        revision: 5,
        key: name.to_owned().into(),
        kind: ChangeKind::Written {
            meta: state::Meta { created, modified: 5, size: text.len() as u64, blob: None },
            inline: Some(text.to_owned().into()),
            expires: None,
            at: Some(metadata(8).written),
        },
    };
    let deleted = Change {
        revision: 5,
        key: b"docs/a".to_vec().into(),
        kind: ChangeKind::Deleted(DeleteReason::Asked),
    };
    assert_eq!(applied.changes.keys, [written("docs/b", 3, "new"), deleted, written("cams/c", 5, "3")]);
    audit(&db);

    let record = state::get(&db, &key("cams/c")).unwrap().unwrap();
    assert_eq!((record.metadata, record.ordinal), (Some(metadata(8)), 4));
    run(&db, copy(&db, "cams/c", "cams/d"));
    assert_eq!(state::get(&db, &key("cams/d")).unwrap().unwrap().ordinal, 0, "a copy is written alone");
}

#[test]
fn a_retried_transaction_changes_nothing_a_second_time() {
    let db = fixture();
    let stamp = Some(Stamp { session: 7, opened: 2, serial: 1 });
    let add = transact(&[("a", Check::Absent)], &[("a", sets("1")), ("b", sets("2"))]);
    let first = apply_as(&db, stamp, add.clone());
    run(&db, put("a", inline("newer")));
    let again = apply_as(&db, stamp, add);

    assert_eq!((first.changes.keys.len(), again.changes.keys.len()), (2, 0));
    assert_eq!(first.outcomes[0].1, Some(Outcome::Committed { revision: 3 }));
    assert_eq!(again.outcomes[0].1, first.outcomes[0].1);
    assert_eq!(state::get(&db, &key("a")).unwrap().unwrap().value, inline("newer"));
}

#[test]
fn one_that_a_full_bucket_refuses_leaves_no_trace() {
    let db = fixture();
    run(&db, Operation::Level(3));
    set_rules(&db, 10, WhenFull::Refuse);
    run(&db, put_until("cams/a", inline("12345"), 900));
    run(&db, put("docs/b", blob(1)));
    let before = contents(&db);

    let writes =
        [("cams/a", sets("1")), ("docs/b", DELETE), ("cams/b", sets("1234567890")), ("c", sets("3"))];
    let refused = apply_as(&db, None, transact(&[], &writes));
    assert_eq!(refused.outcomes[0].1, Some(Outcome::Object(ObjectOutcome::BucketFull)));
    assert_eq!((refused.changes.keys, refused.released), (vec![], vec![]));
    assert_eq!(contents(&db), before);

    // Only the final result must fit, whatever the order of the writes.
    let exchange = transact(&[], &[("cams/b", sets("1234567890")), ("cams/a", DELETE)]);
    assert!(matches!(run(&db, exchange), Outcome::Committed { .. }));
    set_rules(&db, 5, WhenFull::Refuse);
    assert!(matches!(run(&db, transact(&[], &[("cams/b", sets("12345678"))])), Outcome::Committed { .. }));
    let swap = transact(&[], &[("cams/b", sets("1234")), ("cams/c", sets("12345"))]);
    assert_eq!(run(&db, swap), Outcome::Object(ObjectOutcome::BucketFull), "still too large, and more");
    audit(&db);
}

#[test]
fn later_rules_cover_values_of_a_transaction() {
    let writes =
        [("cams/c", sets("1")), ("docs/x", sets("1")), ("cams/a", sets("22")), ("cams/b", sets("333"))];
    for rules_come_later in [false, true] {
        let db = fixture();
        if !rules_come_later {
            set_rules(&db, 99, WhenFull::DeleteOldest);
        }
        run(&db, store("cams/old", inline("1")));
        let Outcome::Committed { revision } = run(&db, transact(&[], &writes)) else { panic!("refused") };
        run(&db, store("cams/new", inline("1")));
        if rules_come_later {
            set_rules(&db, 99, WhenFull::DeleteOldest);
        }

        // If the rules came later, this replaces a value of the transaction before the age index has it.
        run(&db, put("cams/b", inline("4")));
        while run(&db, Operation::Bucket(BucketChange::ListOlder { name: "cams".into() }))
            == Outcome::Object(ObjectOutcome::Changed)
        {}
        audit(&db);

        let page = |after, most| -> Vec<String> {
            let aged = state::age_entries(&db, "cams", after, most).unwrap();
            aged.into_iter().map(|aged| String::from_utf8(aged.key).unwrap()).collect()
        };
        assert_eq!(page(0, 2), ["cams/old", "cams/c", "cams/a"], "a page ends with a whole transaction");
        assert_eq!(page(0, 1), ["cams/old"]);
        assert_eq!(page(revision, 9), ["cams/new", "cams/b"]);

        let retire = BucketChange::Retire { name: "cams".into(), revisions: vec![revision] };
        let gone = changes(&db, Operation::Bucket(retire));
        let at = db.applied().unwrap().index;
        let expected = ["cams/c", "cams/a"].map(|name| Change {
            revision: at,
            key: name.into(),
            kind: ChangeKind::Deleted(DeleteReason::Rule),
        });
        assert_eq!(gone, expected);
        audit(&db);
        let usage = state::bucket(&db, "cams").unwrap().unwrap().usage.unwrap();
        assert_eq!((usage.values, usage.retired_values, usage.retired_bytes), (3, 2, 3));
        assert!(state::get(&db, &key("docs/x")).unwrap().is_some(), "another bucket has other rules");
    }
}

#[test]
fn what_is_no_transaction_cannot_be_made_and_not_be_decoded() {
    let key = |number: usize| Key::new(number.to_string()).unwrap();
    let set = |bytes| TransactionWrite::Put { value: vec![7; bytes], expires: None };
    let metadata = |bytes| Metadata { headers: vec![("a".into(), "b".repeat(bytes))], ..Metadata::default() };
    let new = |conditions: Vec<_>, writes: Vec<_>, headers| {
        Transaction::new(conditions, writes, metadata(headers)).map(drop)
    };
    let sets = |keys, bytes| (0..keys).map(|number| (key(number), set(bytes))).collect::<Vec<_>>();
    let most = TRANSACTION_KEYS_MAX;

    assert_eq!(new(vec![(key(1), Check::Absent)], vec![], 0), Err(InvalidTransaction::Empty));
    assert_eq!(new(vec![], sets(most, 1), 0), Ok(()));
    assert_eq!(new(vec![], sets(most + 1, 1), 0), Err(InvalidTransaction::TooMany));
    assert_eq!(new(vec![(key(1), Check::Absent); most + 1], sets(1, 1), 0), Err(InvalidTransaction::TooMany));
    assert_eq!(
        new(vec![], vec![(key(1), set(1)), (key(2), set(1)), (key(1), set(1))], 0),
        Err(InvalidTransaction::KeyTwice)
    );

    assert_eq!(new(vec![], sets(1, INLINE_VALUE_MAX_BYTES), 0), Ok(()));
    assert_eq!(new(vec![], sets(1, INLINE_VALUE_MAX_BYTES + 1), 0), Err(InvalidTransaction::ValueTooLarge));
    let long = Check::Value(vec![0; INLINE_VALUE_MAX_BYTES + 1]);
    assert_eq!(new(vec![(key(1), long)], sets(1, 1), 0), Err(InvalidTransaction::ValueTooLarge));
    assert_eq!(new(vec![], sets(17, INLINE_VALUE_MAX_BYTES), 0), Err(InvalidTransaction::TooLarge));
    assert_eq!(
        new(vec![], sets(most, 1), 9_000),
        Err(InvalidTransaction::TooLarge),
        "every value keeps the headers"
    );

    // The bytes around `writes` encode a transaction without conditions and with empty metadata.
    let decode = |writes: &[u8]| Command::decode(&[&[1, 0, 11, 0], writes, &[0, 0, 0, 0]].concat()).map(drop);
    assert!(decode(&[2, 1, b'a', 1, 1, b'b', 1]).is_ok());
    assert_eq!(decode(&[2, 1, b'a', 1, 1, b'a', 1]).unwrap_err().to_string(), "malformed command");
    assert!(decode(&[0]).is_err());
    assert!(decode(&[&[0x81, 1][..], &[1, b'a', 1].repeat(129)].concat()).is_err());
    assert!(decode(&[0xff, 0xff, 0xff, 0xff, 0xf, 1, b'a', 1]).is_err(), "more than there are");
}
