//! A small value is stored once, however often it is moved, copied and restored.

use replica::{
    levels,
    state::{SHARED_MIN_BYTES, SHARERS_MAX, Transfer},
};

use super::*;

const SIZES: [usize; 3] = [SHARED_MIN_BYTES, 2_000, 60_000];

fn value(size: usize) -> Value {
    Value::Inline(vec![7; size])
}

/// Counts the raw records that contain the bytes of a `value()`.
fn copies(db: &MemState) -> usize {
    pairs(db).iter().filter(|(_, record)| record.windows(500).any(|bytes| bytes == [7; 500])).count()
}

/// A state with a trash in which `cams/a` was written at feature level `write_level`, and which was then
/// raised to `level`.
fn state_with_value(size: usize, write_level: u32, level: u32) -> MemState {
    let db = fixture();
    run_all(
        &db,
        [Operation::Level(write_level), set_trash("cams", KEEP_S, false), store("cams/a", value(size))],
    );
    run(&db, Operation::Level(level));
    db
}

#[test]
fn moves_restores_and_copies_share_a_value_of_any_earlier_level() {
    for (size, written_at) in
        SIZES.into_iter().flat_map(|size| [3, levels::TRASH, LEVEL].map(|level| (size, level)))
    {
        for is_restored_first in [false, true] {
            let db = state_with_value(size, written_at, LEVEL);
            if is_restored_first {
                run_all(&db, [delete("cams/a")]);
                run_all(&db, [undelete(&trashed(&db)[0], "cams/a")]);
            }

            run_all(&db, [rename(&db, "cams/a", "cams/b")]);
            assert_eq!(state::trash(&db, "cams").unwrap().unwrap().bytes, 0);
            run_all(&db, [copy(&db, "cams/b", "docs/c"), delete("cams/b")]);
            run_all(&db, [copy(&db, "docs/c", "docs/c"), undelete(&trashed(&db)[0], "cams/a")]);
            assert_eq!(copies(&db), 1, "{size} bytes of level {written_at}");
            assert_eq!(record(&db, "cams/a").value, value(size));

            run_all(&db, [delete("cams/a")]);
            run_all(&db, [purge(&db, "cams", PurgeCause::Asked)]);
            assert_eq!(record(&db, "docs/c").value, value(size));
            run_all(&db, [delete("docs/c")]);
            assert_eq!(copies(&db), 0);
        }
    }
}

#[test]
fn second_copies_are_foreseen() {
    for size in SIZES {
        for (written_at, level) in [(levels::TRASH, levels::TRASH), (levels::TRASH, LEVEL), (LEVEL, LEVEL)] {
            let check = |db: &MemState, transfer: Transfer<'_>, operations: Vec<Operation>| {
                let foreseen = state::second_copy_bytes(db, transfer).unwrap();
                run_all(db, operations);
                assert_eq!(
                    foreseen as usize,
                    (copies(db) - 1) * size,
                    "{transfer:?}, {written_at} to {level}"
                );
            };

            let db = &state_with_value(size, written_at, level);
            check(
                db,
                Transfer::Move { from: b"cams/a", to: b"cams/b" },
                vec![rename(db, "cams/a", "cams/b")],
            );

            let db = &state_with_value(size, written_at, level);
            check(
                db,
                Transfer::Move { from: b"cams/a", to: b"docs/b" },
                vec![copy(db, "cams/a", "docs/b"), delete("cams/a")],
            );

            let db = &state_with_value(size, written_at, level);
            check(db, Transfer::Copy(b"cams/a"), vec![copy(db, "cams/a", "cams/b")]);

            let db = &state_with_value(size, written_at, level);
            run_all(db, [delete("cams/a")]);
            let entry = &trashed(db)[0];
            check(db, Transfer::Restore(entry), vec![undelete(entry, "cams/a")]);
        }
    }
}

#[test]
fn beyond_the_bounds_a_value_is_copied() {
    let db = state_with_value(SHARED_MIN_BYTES - 1, LEVEL, LEVEL);
    run_all(&db, [rename(&db, "cams/a", "cams/b")]);
    assert_eq!(copies(&db), 2);

    let db = state_with_value(2_000, LEVEL, LEVEL);
    for number in 1..SHARERS_MAX {
        run(&db, copy(&db, "cams/a", &format!("docs/{number}")));
    }
    assert_eq!(copies(&db), 1);
    assert_eq!(state::second_copy_bytes(&db, Transfer::Copy(b"cams/a")).unwrap(), 2_000);
    run_all(&db, [rename(&db, "cams/a", "cams/b")]);
    assert_eq!(copies(&db), 2);
    assert_eq!(record(&db, "cams/b").value, value(2_000));
}
