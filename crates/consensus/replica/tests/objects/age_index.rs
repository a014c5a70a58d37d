//! Buckets with rules: their age index, the deletion of old values, and the refusal of writes when they are
//! full.

use replica::{
    Condition, Metadata, Operation, Value, WallTime,
    state::{self, AgeEntry, BucketChange, BucketRules, BucketUsage, ObjectOutcome, Outcome, WhenFull},
};
use storage::MemState;

use super::fixture::{audit, delete, fixture, inline, key, make, put, remove, run, store, upload};

const NOW: WallTime = WallTime { ms: 10_000_000, is_certain: true };

fn change(db: &MemState, change: BucketChange) -> ObjectOutcome {
    match run(db, Operation::Bucket(change)) {
        Outcome::Object(outcome) => outcome,
        other => panic!("{other:?}"),
    }
}

fn set_rules(db: &MemState, rules: BucketRules) -> ObjectOutcome {
    change(db, BucketChange::SetRules { name: "cams".into(), rules, now: NOW })
}

/// Runs one step of adding the values from before the rules to the age index.
fn list_older(db: &MemState) -> ObjectOutcome {
    change(db, BucketChange::ListOlder { name: "cams".into() })
}

fn retire(db: &MemState, revisions: &[u64]) -> ObjectOutcome {
    change(db, BucketChange::Retire { name: "cams".into(), revisions: revisions.to_vec() })
}

fn age_entries(db: &MemState) -> Vec<AgeEntry> {
    state::age_entries(db, "cams", 0, usize::MAX).unwrap()
}

fn usage(db: &MemState) -> BucketUsage {
    state::bucket(db, "cams").unwrap().unwrap().usage.unwrap()
}

fn rules(max_bytes: u64, when_full: WhenFull) -> BucketRules {
    BucketRules { keep_s: Some(60), max_bytes: Some(max_bytes), when_full }
}

#[test]
fn older_values_are_indexed_in_steps() {
    let db = fixture();
    for number in 0..2_500 {
        run(&db, put(&format!("cams/{number:04}"), inline("old")));
    }
    assert_eq!(set_rules(&db, rules(1 << 20, WhenFull::DeleteOldest)), ObjectOutcome::Changed);
    assert_eq!(age_entries(&db), []);

    // After one step, write a key that is indexed already, one that is not yet, and a new one.
    assert_eq!(list_older(&db), ObjectOutcome::Changed);
    for name in ["cams/0001", "cams/2400", "cams/new"] {
        run(&db, put(name, inline("newer")));
        audit(&db);
    }
    run(&db, delete("cams/0002"));
    run(&db, delete("cams/2402"));

    let steps = (0..).take_while(|_| list_older(&db) == ObjectOutcome::Changed).count();
    assert_eq!(steps, 3);
    audit(&db);
    assert_eq!(usage(&db), BucketUsage { values: 2_499, bytes: 2_496 * 3 + 3 * 5, ..BucketUsage::default() });
    assert!(!state::bucket(&db, "cams").unwrap().unwrap().is_being_indexed);
}

#[test]
fn age_of_an_older_value_comes_from_its_date() {
    let db = fixture();
    run(&db, remove("docs"));
    let at = |seconds: u64| WallTime { ms: seconds * 1_000, is_certain: true };
    run(&db, Operation::Bucket(BucketChange::Make { name: "first".into(), at: at(4_000) }));
    run(&db, Operation::Clock { at: 500 });
    let write = |name: &str, written| Operation::Store {
        key: key(name),
        value: inline("x"),
        condition: Condition::Always,
        metadata: Metadata::written(written),
        in_bucket: true,
    };

    run(&db, write("cams/dated", at(9_000)));
    run(&db, write("cams/of 1970", WallTime { ms: 5, is_certain: false }));
    run(&db, put("cams/of the first version", inline("x")));
    run(&db, write("cams/of the future", at(11_000)));

    set_rules(&db, rules(1 << 20, WhenFull::DeleteOldest));
    while list_older(&db) == ObjectOutcome::Changed {}
    run(&db, Operation::Clock { at: 700 });
    run(&db, write("cams/new", at(1)));

    let times: Vec<i64> = age_entries(&db).iter().map(|aged| aged.at).collect();
    assert_eq!(times, [500 - 1_000, 500 - 6_000, 500 - 6_000, 500, 700]);
}

#[test]
fn retired_value_is_deleted_unless_replaced() {
    let db = fixture();
    set_rules(&db, rules(1 << 20, WhenFull::DeleteOldest));
    for name in ["cams/a", "cams/b", "cams/c"] {
        run(&db, store(name, inline("1234")));
    }
    upload(&db, "cams/film", &[1, 2, 3]);
    let revisions: Vec<u64> = age_entries(&db).iter().map(|aged| aged.revision).collect();
    run(&db, store("cams/b", inline("new")));

    assert_eq!(retire(&db, &revisions), ObjectOutcome::Changed);
    audit(&db);
    let left = state::list(&db, b"cams/", b"", 9, usize::MAX).unwrap();
    assert_eq!(left.iter().map(|(key, _)| &key[..]).collect::<Vec<_>>(), [b"cams/b"]);
    let gone = usage(&db);
    assert_eq!((gone.values, gone.retired_values), (1, 3));

    assert_eq!(retire(&db, &revisions), ObjectOutcome::Unchanged, "a second time changes nothing");
    assert_eq!(usage(&db), gone);
}

#[test]
fn full_bucket_refuses_every_growing_write() {
    let db = fixture();
    set_rules(&db, rules(10, WhenFull::Refuse));
    run(&db, store("docs/large", inline("12345678901")));
    assert!(matches!(run(&db, store("cams/a", inline("12345678"))), Outcome::Done(_)));

    let full = Outcome::Object(ObjectOutcome::BucketFull);
    assert_eq!(run(&db, put("cams/b", inline("123"))), full);
    assert_eq!(run(&db, super::fixture::copy(&db, "docs/large", "cams/b")), full);
    assert!(matches!(run(&db, put("cams/b", inline("12"))), Outcome::Done(_)));
    assert!(matches!(run(&db, put("cams/a", inline("1234567"))), Outcome::Done(_)), "a smaller one");

    set_rules(&db, rules(5, WhenFull::Refuse));
    assert!(
        matches!(run(&db, put("cams/a", inline("123456"))), Outcome::Done(_)),
        "still too large, but less"
    );

    set_rules(&db, rules(5, WhenFull::DeleteOldest));
    assert!(matches!(run(&db, put("cams/c", Value::Inline(vec![0; 99]))), Outcome::Done(_)));
    audit(&db);
}

#[test]
fn a_bucket_takes_its_list_along_and_rules_can_be_taken_back() {
    let db = fixture();
    set_rules(&db, rules(1, WhenFull::Refuse));
    assert_eq!(set_rules(&db, BucketRules::default()), ObjectOutcome::Changed);
    assert_eq!(set_rules(&db, BucketRules::default()), ObjectOutcome::Unchanged);
    run(&db, store("cams/a", inline("1234")));
    assert_eq!(usage(&db).bytes, 4);

    run(&db, delete("cams/a"));
    run(&db, remove("cams"));
    run(&db, make("cams"));
    assert_eq!(state::bucket(&db, "cams").unwrap().unwrap().usage, None);
    assert_eq!(list_older(&db), ObjectOutcome::NoBucket);
}
