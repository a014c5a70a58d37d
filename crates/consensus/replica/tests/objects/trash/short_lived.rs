//! Apply purges only short-lived versions without an alert, and marks the gaps that they leave.
//!
//! A version is *short-lived* if it was live for under an hour; `state::is_short_lived` has the exceptions.

use super::*;

const HOUR_MS: u64 = 3_600_000;

fn overwrite_at(db: &MemState, ms: u64) {
    overwrite(db, metadata(ms));
}

/// Writes `cams/a` at the time that `metadata` names.
fn overwrite(db: &MemState, metadata: replica::Metadata) {
    let origin = Origin { at: metadata.written, ..WRITER };
    run_by(
        db,
        origin,
        Operation::Store {
            key: key("cams/a"),
            value: blob(1),
            condition: Condition::Always,
            metadata,
            in_bucket: true,
        },
    );
}

/// Asks to purge all entries as short-lived. Returns for each remaining entry when it was replaced, and the
/// end of the gap before it, if there is one.
fn purge_short_lived(db: &MemState) -> Vec<(u64, Option<u64>)> {
    run_all(db, [purge(db, "cams", PurgeCause::ShortLived)]);
    assert_eq!(state::trash(db, "cams").unwrap().unwrap().purged, None);
    trashed(db).iter().map(|entry| (entry.at.ms, entry.gap_until.map(|until| until.ms))).collect()
}

#[test]
fn the_earliest_the_newest_and_those_of_an_hour_stay() {
    let db = with_trash();
    for ms in [1, 2, 3, 4, HOUR_MS + 4, 2 * HOUR_MS + 3, 2 * HOUR_MS + 4] {
        overwrite_at(&db, ms);
    }
    assert_eq!(
        purge_short_lived(&db),
        [(2, None), (HOUR_MS + 4, Some(4)), (2 * HOUR_MS + 4, Some(2 * HOUR_MS + 3))]
    );
}

#[test]
fn the_newest_goes_only_if_the_live_file_continues_it() {
    for (is_continued, ms, entries) in [(true, 3, 1), (false, 3, 2), (true, HOUR_MS + 3, 2)] {
        let db = with_trash();
        overwrite_at(&db, 1);
        overwrite_at(&db, 2);
        let mut appended = metadata(ms);
        appended.set_continues(if is_continued { trashed(&db)[0].head.hash() } else { [0xee; 32] });
        overwrite(&db, appended);
        assert_eq!(purge_short_lived(&db).len(), entries, "{is_continued} {ms}");
    }
}

#[test]
fn a_wrong_clock_shortens_no_life() {
    let db = with_trash();
    for ms in [9 * HOUR_MS, 9 * HOUR_MS, 5, 0, 6, 7] {
        overwrite_at(&db, ms);
    }
    assert_eq!(purge_short_lived(&db).len(), 5, "the clock was reset, and then unknown");

    let db = with_trash();
    set_rules(&db, ADMIN, RING);
    overwrite_at(&db, 1);
    overwrite_at(&db, 2);
    run(&db, Operation::Clock { at: 4 * 3_600 });
    overwrite_at(&db, 3);
    overwrite_at(&db, 4);
    assert_eq!(purge_short_lived(&db).len(), 3, "the board started in 1970 again");
}

#[test]
fn evicted_entries_are_counted_without_an_alert() {
    let db = with_trash();
    set_rules(&db, ADMIN, RING);
    for (ms, files) in [(1, 1), (2, 2), (2 * KEEP_S * 1_000, 1)] {
        let last = WallTime { ms, is_certain: true };
        run_all(&db, [store("cams/a", blob(1)), delete("cams/a")]);
        run_by(&db, Origin { at: last, ..WRITER }, purge(&db, "cams", PurgeCause::Space));
        let trash = state::trash(&db, "cams").unwrap().unwrap();
        assert_eq!((trash.purged, trash.evicted), (None, Some(PurgedFiles { last, files })));
    }
}
