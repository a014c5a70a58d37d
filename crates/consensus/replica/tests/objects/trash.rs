//! The trash of a bucket: which values enter it, how they are restored, and when they are purged.
//!
//! An *entry* is a deleted or replaced value in a trash. To *purge* an entry is to delete it for good.

use replica::{
    Actor, Command, Condition, LEVEL, Operation, Origin, Value, WallTime,
    state::{
        self, BucketChange, BucketRules, ObjectOutcome, Outcome, Owner, PurgeCause, PurgedFiles, Record,
        SEPARATE_MIN_BYTES, TRASHES_MAX, TransactionWrite, TrashEntry, WhenFull,
    },
};
use storage::MemState;

use super::fixture::{
    audit, begin, blob, blob_of, complete, copy, delete, entries, fixture, inline, key, make, metadata,
    pairs, part, parts_of, purge, put, put_until, remove, run, sets, store, transact, trashed, upload,
};

mod sharing;
mod short_lived;

/// How long the trash keeps an entry.
const KEEP_S: u64 = 100;
const ADMIN: Origin =
    Origin { actor: Actor::Board, is_admin: true, at: WallTime { ms: 5, is_certain: true }, media: None };
const WRITER: Origin =
    Origin { actor: Actor::Login(7), is_admin: false, at: WallTime { ms: 6, is_certain: true }, media: None };
const CHANGED: Outcome = Outcome::Object(ObjectOutcome::Changed);
const UNCHANGED: Outcome = Outcome::Object(ObjectOutcome::Unchanged);
const NO_RULES: BucketRules = BucketRules { keep_s: None, max_bytes: None, when_full: WhenFull::Refuse };
const KEEP_10: BucketRules = BucketRules { keep_s: Some(10), ..NO_RULES };
/// The rules of a ring buffer: a full bucket evicts its oldest values.
const RING: BucketRules =
    BucketRules { keep_s: None, max_bytes: Some(1 << 30), when_full: WhenFull::DeleteOldest };

/// Functions that write `cams/a` in each form: inside its record, as a separate value, as a blob, and in
/// parts.
const VALUES: [fn(&MemState); 4] = [
    |db| _ = run(db, store("cams/a", inline("small"))),
    |db| _ = run(db, store("cams/a", large())),
    |db| _ = run(db, store("cams/a", blob(1))),
    |db| _ = upload(db, "cams/a", &[1, 2]),
];

/// A value just large enough to be stored separately from its record.
fn large() -> Value {
    Value::Inline(vec![7; SEPARATE_MIN_BYTES])
}

/// The fixture at the newest feature level, with a trash for `cams` and none for `docs`.
fn with_trash() -> MemState {
    let db = fixture();
    run(&db, Operation::Level(LEVEL));
    assert_eq!(run(&db, set_trash("cams", KEEP_S, false)), CHANGED);
    db
}

/// Applies one operation on behalf of `origin`, and audits the state.
fn run_by(db: &MemState, origin: Origin, operation: Operation) -> Outcome {
    let command = Command { session: None, operation, origin: Some(origin) };
    let outcome = state::apply(db, &entries(db, [command])).unwrap().outcomes[0].1.unwrap();
    audit(db);
    outcome
}

/// Applies each operation as `WRITER`, with an audit, and ignores the outcomes.
fn run_all(db: &MemState, operations: impl IntoIterator<Item = Operation>) {
    operations.into_iter().for_each(|operation| _ = run_by(db, WRITER, operation));
}

fn set_trash(name: &str, keep_s: u64, may_shorten: bool) -> Operation {
    Operation::Bucket(BucketChange::SetTrash { name: name.into(), keep_s, may_shorten })
}

/// Sets the rules of `cams`, and completes its age index.
fn set_rules(db: &MemState, origin: Origin, rules: BucketRules) {
    let change = BucketChange::SetRules { name: "cams".into(), rules, now: WallTime::default() };
    assert_eq!(run_by(db, origin, Operation::Bucket(change)), CHANGED);
    while run(db, Operation::Bucket(BucketChange::ListOlder { name: "cams".into() })) == CHANGED {}
}

/// Deletes the oldest value of `cams`, as the leader does to enforce the bucket's rules.
fn retire_oldest(db: &MemState) {
    let revisions = vec![state::age_entries(db, "cams", 0, 1).unwrap()[0].revision];
    assert_eq!(
        run_by(db, WRITER, Operation::Bucket(BucketChange::Retire { name: "cams".into(), revisions })),
        CHANGED
    );
}

/// Advances the expiry clock to `at`, and purges the entries that are due. Returns how many are left.
fn entries_left_at(db: &MemState, at: u64) -> usize {
    run_all(db, [Operation::Clock { at }, purge(db, "cams", PurgeCause::Due)]);
    trashed(db).len()
}

fn undelete(entry: &TrashEntry, name: &str) -> Operation {
    Operation::Undelete { id: entry.id, key: key(name), condition: Condition::Always }
}

fn rename(db: &MemState, from: &str, to: &str) -> Operation {
    let (revision, condition) = (record(db, from).modified, Condition::Always);
    Operation::Move { from: key(from), revision, key: key(to), condition, metadata: metadata(2) }
}

fn record(db: &MemState, name: &str) -> Record {
    state::get(db, &key(name)).unwrap().unwrap()
}

#[test]
fn every_deletion_and_overwrite_enters() {
    let (a, condition) = ("cams/a", Condition::Always);
    let ways: [&dyn Fn(&MemState) -> Operation; 12] = [
        &|_| delete(a),
        &|_| put(a, inline("new")),
        &|_| store(a, blob(1)),
        &|_| Operation::StoreUntil {
            key: key(a),
            value: blob(3),
            condition,
            metadata: metadata(2),
            expires: 9,
        },
        &|_| Operation::Restore {
            key: key(a),
            value: blob(3),
            condition,
            metadata: metadata(2),
            expires: None,
        },
        &|db| copy(db, "cams/b", a),
        &|db| rename(db, "cams/b", a),
        &|db| rename(db, a, "cams/c"),
        &|_| transact(&[], &[(a, sets("new"))]),
        &|_| transact(&[], &[("cams/b", sets("new")), (a, TransactionWrite::Delete)]),
        &|db| undelete(&trashed(db)[0], a),
        &|db| {
            let upload = begin(db, a);
            run(db, part(upload, 1, 3));
            complete(db, upload, &[1])
        },
    ];

    for write in VALUES {
        for (number, way) in ways.iter().enumerate() {
            let db = with_trash();
            run_all(&db, [store("cams/b", blob(8)), store("cams/b", blob(9))]);
            write(&db);
            let before = record(&db, a);

            run_by(&db, WRITER, way(&db));
            let entry = &trashed(&db)[0];
            assert_eq!(
                (&entry.key[..], &entry.by, entry.at),
                (a.as_bytes(), &WRITER.actor, WRITER.at),
                "way {number}"
            );
            assert_eq!(state::trashed_record(&db, entry).unwrap(), before, "way {number}");
        }
    }
}

#[test]
fn refused_writes_expiry_and_other_buckets_leave_no_entry() {
    let db = with_trash();
    set_rules(&db, ADMIN, BucketRules { max_bytes: Some(4), ..NO_RULES });
    run_all(&db, [put_until("cams/a", inline("abc"), 5), store("docs/a", blob(1)), delete("docs/a")]);
    let too_much = transact(&[], &[("cams/a", sets("abcde"))]);
    assert_eq!(run(&db, too_much), Outcome::Object(ObjectOutcome::BucketFull));
    run_all(&db, [Operation::Clock { at: 5 }]);
    assert_eq!((state::head(&db, b"cams/a").unwrap(), trashed(&db)), (None, vec![]));
}

#[test]
fn a_trash_does_not_count_in_the_size_of_its_bucket() {
    let db = with_trash();
    set_rules(&db, ADMIN, BucketRules { max_bytes: Some(4), ..NO_RULES });
    run_all(&db, [put("cams/a", inline("abc")), delete("cams/a"), put("cams/b", inline("abc"))]);
    assert_eq!(record(&db, "cams/b").value, inline("abc"));
    let outcome = run_by(&db, WRITER, undelete(&trashed(&db)[0], "cams/a"));
    assert_eq!(outcome, Outcome::Object(ObjectOutcome::BucketFull));
}

#[test]
fn only_an_admins_rules_delete_for_good() {
    let (keep_1, small_ring) =
        (BucketRules { keep_s: Some(1), ..NO_RULES }, BucketRules { max_bytes: Some(9), ..RING });
    // Each case has the changes of the rules, and whether a value that they delete stays in the trash.
    let cases: [(&[(Origin, BucketRules)], bool); 9] = [
        (&[(ADMIN, KEEP_10)], false),
        (&[(ADMIN, RING)], false),
        (&[(WRITER, KEEP_10)], true),
        (&[(WRITER, RING)], true),
        (&[(ADMIN, RING), (WRITER, small_ring)], true),
        (&[(WRITER, keep_1), (ADMIN, KEEP_10)], false),
        // The admin has changed only the size.
        (&[(WRITER, KEEP_10), (ADMIN, BucketRules { max_bytes: Some(9), ..KEEP_10 })], true),
        // The rule by which the leader chose the value is removed before the deletion is applied.
        (&[(WRITER, keep_1), (WRITER, NO_RULES)], true),
        (
            &[
                (ADMIN, BucketRules { keep_s: Some(11), ..NO_RULES }),
                (WRITER, keep_1),
                (WRITER, BucketRules { keep_s: Some(11), ..NO_RULES }),
            ],
            true,
        ),
    ];

    for (changes, enters) in cases {
        let db = with_trash();
        run(&db, store("cams/a", blob(1)));
        changes.iter().for_each(|(origin, rules)| set_rules(&db, origin.clone(), *rules));
        run(&db, Operation::Clock { at: 10 });
        retire_oldest(&db);
        assert_eq!(entries_left_at(&db, 10), usize::from(enters), "{changes:?}");
    }
}

#[test]
fn only_an_admin_shortens_the_time() {
    let db = with_trash();
    run(&db, store("cams/a", blob(1)));
    set_rules(&db, WRITER, KEEP_10);
    run(&db, Operation::Clock { at: 10 });
    retire_oldest(&db);

    for keep_s in [0, 1] {
        assert_eq!(run(&db, set_trash("cams", keep_s, false)), UNCHANGED);
    }
    assert_eq!((entries_left_at(&db, 9 + KEEP_S), entries_left_at(&db, 10 + KEEP_S)), (1, 0));

    run_all(
        &db,
        [store("cams/a", blob(1)), store("cams/a", blob(2)), set_trash("cams", 0, true), delete("cams/a")],
    );
    assert_eq!(trashed(&db).len(), 1, "a trash that is off takes nothing");
    assert_eq!((entries_left_at(&db, 0), state::trash(&db, "cams").unwrap()), (0, None));
}

#[test]
fn nothing_stays_beyond_an_admins_rules() {
    for is_bucket_removed in [false, true] {
        let db = with_trash();
        set_rules(&db, ADMIN, KEEP_10);
        run_all(&db, [store("cams/a", blob(1)), Operation::Clock { at: 5 }, delete("cams/a")]);
        run_all(&db, is_bucket_removed.then(|| remove("cams")));
        assert_eq!((entries_left_at(&db, 9), entries_left_at(&db, 10)), (1, 0));
    }

    let db = with_trash();
    set_rules(&db, ADMIN, RING);
    run_all(&db, ["cams/a", "cams/b", "cams/c"].map(|name| store(name, blob(1))));
    run_all(&db, [delete("cams/c"), delete("cams/a")]);
    retire_oldest(&db);
    assert_eq!(entries_left_at(&db, 0), 1);
    assert_eq!(trashed(&db)[0].key, b"cams/c", "only it is newer than the evicted value");
    assert_eq!(state::trash(&db, "cams").unwrap().unwrap().evicted.unwrap().files, 1);
}

#[test]
fn a_trash_outlives_its_bucket() {
    let db = with_trash();
    set_rules(&db, WRITER, KEEP_10);
    run_all(&db, [store("cams/a", blob(1)), delete("cams/a")]);
    assert_eq!(run_by(&db, WRITER, remove("cams")), CHANGED);
    assert_eq!(entries_left_at(&db, KEEP_S - 1), 1);

    let restore = undelete(&trashed(&db)[0], "cams/a");
    assert_eq!(run(&db, restore.clone()), Outcome::Object(ObjectOutcome::NoBucket));
    run_all(&db, [make("cams"), restore]);
    assert_eq!(record(&db, "cams/a").value, blob(1));
    assert_eq!(state::trash(&db, "cams").unwrap().unwrap().keep_s, KEEP_S);
}

#[test]
fn a_restore_keeps_bytes_headers_times_and_age() {
    for write in VALUES {
        let db = with_trash();
        set_rules(&db, ADMIN, RING);
        write(&db);
        run_all(&db, [Operation::Clock { at: 3 }, store("cams/b", blob(9))]);
        let contents = |name| {
            let Record { value, metadata, .. } = record(&db, name);
            match value {
                Value::Parts { hash, size, .. } => {
                    (Value::Blob { hash, size }, parts_of(&db, name), metadata)
                }
                value => (value, Vec::new(), metadata),
            }
        };
        let ages = || state::age_entries(&db, "cams", 0, usize::MAX).unwrap();
        let before = (contents("cams/a"), ages());

        run_all(&db, [delete("cams/a"), Operation::Clock { at: 6 }]);
        let entry = trashed(&db).remove(0);
        // The second value cannot have the same position in the order of age.
        run_all(&db, [undelete(&entry, "cams/a"), undelete(&entry, "cams/again")]);
        run_all(&db, [purge(&db, "cams", PurgeCause::Asked)]);
        assert_eq!(contents("cams/again"), before.0);

        run_all(&db, [delete("cams/again")]);
        assert_eq!((contents("cams/a"), ages()), before);
        assert_eq!(run(&db, undelete(&entry, "cams/a")), Outcome::Object(ObjectOutcome::SourceChanged));
        super::pictures::audit(&db);
    }
}

#[test]
fn a_restore_keeps_to_its_bucket_and_its_condition() {
    let db = with_trash();
    run_all(&db, [set_trash("docs", KEEP_S, false), store("cams/a", blob(1)), store("cams/a", blob(2))]);
    let entry = trashed(&db).remove(0);
    assert_eq!(run(&db, undelete(&entry, "docs/a")), Outcome::Object(ObjectOutcome::SourceChanged));
    let if_absent = Operation::Undelete { id: entry.id, key: key("cams/a"), condition: Condition::Absent };
    assert_eq!(run(&db, if_absent), Outcome::ConditionFalse(Some(record(&db, "cams/a").meta())));
    assert_eq!(trashed(&db), [entry]);
}

#[test]
fn two_versions_with_one_blob_each_keep_it() {
    let db = with_trash();
    run_all(&db, [store("cams/a", blob(1)), store("cams/a", blob(1)), delete("cams/a")]);
    let hash = blob_of(1).hash;
    assert_eq!(state::keys_of_blob(&db, &hash, 9).unwrap(), [b"cams/a"]);

    for (entry, files) in trashed(&db).iter().zip(1..) {
        assert!(state::refers_to(&db, &hash).unwrap());
        let change =
            BucketChange::Purge { name: "cams".into(), ids: vec![entry.id], cause: PurgeCause::Space };
        assert_eq!(run_by(&db, WRITER, Operation::Bucket(change)), CHANGED);
        assert_eq!(
            state::trash(&db, "cams").unwrap().unwrap().purged,
            Some(PurgedFiles { last: WRITER.at, files })
        );
    }
    assert!(!state::refers_to(&db, &hash).unwrap());
}

#[test]
fn keys_with_zero_bytes_keep_their_order_and_their_entries() {
    let db = with_trash();
    let names = ["cams/a", "cams/a\0", "cams/a\0\0", "cams/a\0\u{1}", "cams/a\u{1}"];
    for name in names.iter().rev() {
        run_all(&db, [store(name, inline(name)), store(name, blob(1)), delete(name)]);
    }

    let all = trashed(&db);
    let keys: Vec<&[u8]> = all.iter().map(|entry| &entry.key[..]).collect();
    assert_eq!(keys, names.map(|name| [name.as_bytes(); 2]).concat());
    assert_eq!(state::trash_entries(&db, b"cams/a\0", None, 99, usize::MAX).unwrap(), all[2..8]);
    for (entry, next) in all.iter().zip(1..) {
        let rest = state::trash_entries(&db, b"cams/", Some((&entry.key, entry.id)), 99, usize::MAX);
        assert_eq!(rest.unwrap(), all[next..]);
    }

    for (name, versions) in names.iter().zip(all.chunks(2)) {
        run_all(&db, [undelete(&versions[0], name)]);
        assert_eq!(record(&db, name).value, inline(name));
    }
}

#[test]
fn the_live_copy_is_followed_through_eight_moves() {
    let db = with_trash();
    let live_copy = |entry: usize| state::live_copy(&db, &trashed(&db)[entry]).unwrap();
    run(&db, store("cams/0", blob(1)));
    for number in 1..=9 {
        let to = format!("cams/{number}");
        // Every other move replaces something.
        run_all(&db, (number % 2 == 0).then(|| store(&to, blob(2))));
        run_all(&db, [rename(&db, &format!("cams/{}", number - 1), &to)]);
        assert_eq!(live_copy(0), (number <= 8).then(|| to.into_bytes()));
    }
    assert_eq!(live_copy(1).unwrap(), b"cams/9");

    run_all(&db, [delete("cams/9")]);
    assert_eq!(live_copy(1), None);
    run_all(&db, [undelete(&trashed(&db)[1], "cams/z")]);
    assert_eq!(live_copy(1).unwrap(), b"cams/z");
}

#[test]
fn at_the_limit_only_an_empty_trash_without_a_bucket_makes_way() {
    let db = with_trash();
    for number in 1..TRASHES_MAX {
        let (name, file) = (format!("b{number}"), format!("b{number}/a"));
        for operation in
            [make(&name), set_trash(&name, KEEP_S, false), put(&file, blob(1)), delete(&file), remove(&name)]
        {
            run(&db, operation);
        }
    }

    assert_eq!(run(&db, set_trash("docs", KEEP_S, false)), Outcome::Object(ObjectOutcome::TooMany));
    run(&db, purge(&db, "b7", PurgeCause::Asked));
    assert_eq!(run(&db, set_trash("docs", KEEP_S, false)), CHANGED);
    assert_eq!(state::trash(&db, "b7").unwrap(), None);
    assert_eq!(pairs(&db).iter().filter(|(key, _)| key.starts_with(b"gs")).count(), TRASHES_MAX);
}

#[test]
fn a_separate_value_in_a_trash_has_an_owner() {
    let db = with_trash();
    run_all(&db, [store("cams/a", large()), delete("cams/a")]);
    let (value_key, value) = pairs(&db).into_iter().find(|(key, _)| key[0] == b'v').unwrap();
    let owner = Owner { key: b"cams/a".to_vec(), hash: blake3::hash(&value).into() };
    assert_eq!(state::owners(&db, [value_key.clone()].into()).unwrap(), [(value_key, owner)]);
}
