//! A move within a bucket gives a value a new key and a new revision, but keeps its age.

use replica::{
    Condition, LEVEL, Metadata, Operation, WallTime,
    state::{self, BucketChange, BucketRules, ObjectOutcome, Outcome, PictureList},
};
use samples::Draw;
use storage::{MemState, StateStore};

use super::fixture::{
    audit, blob, delete, fixture, inline, key, metadata, run, sets, store, transact, upload,
};

const SEEDS: u64 = 20;
const STEPS: u64 = 120;
const NAMES: usize = 12;

/// Builds a move of the current revision of `from`, which keeps the metadata.
fn move_if(db: &MemState, from: &str, to: &str, condition: Condition) -> Operation {
    let source = state::get(db, &key(from)).unwrap().unwrap();
    let (revision, metadata) = (source.modified, source.metadata.unwrap_or_default());
    Operation::Move { from: key(from), revision, key: key(to), condition, metadata }
}

/// Runs one step of building the age index of `cams`. Returns false if there was nothing to do.
fn index_older_values(db: &MemState) -> bool {
    run(db, Operation::Bucket(BucketChange::ListOlder { name: "cams".into() }))
        == Outcome::Object(ObjectOutcome::Changed)
}

/// Two states get the same writes. In one of them the values are also moved, even before the bucket has rules
/// and while its age index is built. Both must end with the same ages in the same order.
#[test]
fn moves_change_no_age_and_no_order() {
    let mut moves = 0;
    for seed in 0..SEEDS {
        let (draw, both) = (&mut Draw::new(seed), [fixture(), fixture()]);
        let [moving, still] = &both;
        let run_both = |operation: Operation| both.iter().for_each(|db| _ = run(db, operation.clone()));
        run_both(Operation::Level(LEVEL));
        let rules_at = draw.below(STEPS as usize) as u64;

        // The key that a value has now, and the one that it was written under.
        let mut names: Vec<(String, String)> = Vec::new();
        for step in 0..STEPS {
            let now = WallTime { ms: 1_000 * step, is_certain: true };
            run_both(Operation::Clock { at: step });
            let (name, other) = (format!("cams/{step}"), format!("cams/{step}b"));
            match draw.below(8) {
                _ if step == rules_at => {
                    let rules = BucketRules { keep_s: Some(9), ..BucketRules::default() };
                    run_both(Operation::Bucket(BucketChange::SetRules { name: "cams".into(), rules, now }));
                    continue;
                }
                0 => {
                    run_both(transact(&[], &[(&name, sets("a")), (&other, sets("bb"))]));
                    names.push((other.clone(), other));
                }
                1 => both.iter().for_each(|db| _ = upload(db, &name, &[1, 2])),
                2 | 3 => {
                    let value = if step % 2 == 0 { blob(step as u8) } else { inline(&"x".repeat(5_000)) };
                    let (condition, metadata) = (Condition::Always, Metadata::written(now));
                    run_both(Operation::Store {
                        key: key(&name),
                        value,
                        condition,
                        metadata,
                        in_bucket: true,
                    });
                }
                4 => {
                    both.iter().for_each(|db| _ = index_older_values(db));
                    continue;
                }
                _ if names.is_empty() => continue,
                _ => {
                    let (at, to) = (draw.below(names.len()), format!("cams/moved/{}", draw.below(NAMES)));
                    if names[at].0 == to {
                        continue;
                    }

                    let outcome = run(moving, move_if(moving, &names[at].0, &to, Condition::Always));
                    let index = moving.applied().unwrap().index;
                    assert!(matches!(outcome, Outcome::Done(Some(meta)) if meta.modified == index));

                    // The other state gets one entry too, so that the revisions stay equal.
                    let replaced = names.iter().position(|(now, _)| *now == to);
                    names[at].0 = to;
                    run(still, delete(&replaced.map_or("cams/none".into(), |at| names.remove(at).1)));
                    audit(moving);
                    moves += 1;
                    continue;
                }
            }
            names.push((name.clone(), name));
        }

        both.iter().for_each(|db| while index_older_values(db) {});
        let mut expected = state::age_entries(still, "cams", 0, usize::MAX).unwrap();
        for aged in &mut expected {
            aged.key = names.iter().find(|(_, first)| first.as_bytes() == aged.key).unwrap().0.clone().into();
        }
        assert_eq!(state::age_entries(moving, "cams", 0, usize::MAX).unwrap(), expected, "seed {seed}");

        let mut revisions: Vec<u64> = expected.iter().map(|aged| aged.revision).collect();
        revisions.dedup();
        run(moving, Operation::Bucket(BucketChange::Retire { name: "cams".into(), revisions }));
        assert_eq!(state::list(moving, b"", b"", 1, usize::MAX).unwrap(), [], "seed {seed}");
        audit(moving);
    }

    assert!(moves > SEEDS * 20, "{moves} moves prove little");
}

#[test]
fn a_move_that_cannot_be_done_changes_nothing() {
    let db = fixture();
    for operation in [Operation::Level(LEVEL), store("cams/a", blob(1)), store("cams/b", blob(2))] {
        run(&db, operation);
    }
    let stale = move_if(&db, "cams/a", "cams/c", Condition::Always);
    run(&db, store("cams/a", blob(3)));
    let before = state::list(&db, b"", b"", 9, usize::MAX).unwrap();

    for (operation, outcome) in [
        (stale, Outcome::Object(ObjectOutcome::SourceChanged)),
        (move_if(&db, "cams/a", "cams/a", Condition::Always), Outcome::Object(ObjectOutcome::SourceChanged)),
        (move_if(&db, "cams/a", "docs/a", Condition::Always), Outcome::Object(ObjectOutcome::NoBucket)),
        (move_if(&db, "cams/a", "cams/b", Condition::Absent), Outcome::ConditionFalse(Some(before[1].1))),
    ] {
        assert_eq!(run(&db, operation), outcome);
        assert_eq!(state::list(&db, b"", b"", 9, usize::MAX).unwrap(), before);
    }
}

#[test]
fn moved_pictures_keep_their_order_of_arrival() {
    let db = fixture();
    run(&db, Operation::Level(LEVEL));

    // The clock goes back between `b` and `d`.
    for (name, ms) in [("c", 1_000), ("b", 5_000), ("d", 2_000), ("a", 3_000)] {
        let (key, condition) = (key(&format!("cams/yard/{name}.jpg")), Condition::Always);
        run(
            &db,
            Operation::Store { key, value: blob(1), condition, metadata: metadata(ms), in_bucket: true },
        );
    }

    let arrivals = |camera: &str| -> Vec<(u8, u64)> {
        let listed = state::pictures(&db, camera.as_bytes(), PictureList::Undated, None, 9).unwrap();
        let mut found: Vec<_> =
            listed.iter().map(|one| (one.key[camera.len()], one.picture.arrival_ms)).collect();
        found.sort_unstable();
        found
    };
    let before = arrivals("cams/yard/");

    for name in ["a", "b", "c", "d"] {
        let [from, to] = ["yard", "garden"].map(|camera| format!("cams/{camera}/{name}.jpg"));
        run(&db, move_if(&db, &from, &to, Condition::Absent));
    }
    assert_eq!((before.len(), arrivals("cams/garden/"), arrivals("cams/yard/")), (4, before, vec![]));
    super::pictures::audit(&db);
}
