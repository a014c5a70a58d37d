//! Which source dates a file, before and after moves.

use FileTime::{Local, Unknown, Utc};

use super::*;
use crate::data::media::{decide, unread};

/// 2026-12-20T09:38:12Z
const NOW: i64 = 1_797_759_492_000;
const MIDNIGHT: i64 = NOW / DAY_MS * DAY_MS;

/// Returns the metadata of a file that was written at `ms`, by a clock that was certain.
fn metadata(ms: i64, headers: &[(&str, &str)]) -> Metadata {
    let headers = headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    Metadata { headers, ..Metadata::written(WallTime { ms: ms as u64, is_certain: true }) }
}

/// Returns the time of a camera's file with this name.
fn time(name: &str, metadata: &Metadata) -> FileTime {
    decide(format!("cams/a/{name}").as_bytes(), metadata, &unread).unwrap().time
}

#[test]
fn sources_count_in_their_order() {
    let all = [(EXIF_TIME, "1969-12-31T23:59:59"), (VIDEO_TIME, "1752401700000"), (MTIME, "1797759400.75")];
    assert_eq!(time("20261220_000001.jpg", &metadata(NOW, &all)), Local(-1_000));
    assert_eq!(time("20261220/1.mov", &metadata(NOW, &all)), Utc(1_752_401_700_000));
    assert_eq!(time("20261220_000001.jpg", &metadata(NOW, &all[2..])), Local(MIDNIGHT + 1_000));
    assert_eq!(time("1.jpg", &metadata(NOW, &all[2..])), Utc(1_797_759_400_000));
    assert_eq!(time("1.jpg", &metadata(NOW, &[])), Utc(NOW));
    assert_eq!(time("1.jpg", &Metadata::default()), Unknown);
}

#[test]
fn time_of_an_edit_ranks_just_before_the_modification_time() {
    let edited = metadata(NOW, &[(EDIT_TIME, "2026-12-19T00:00:01"), (MTIME, "1797759400")]);
    assert_eq!(time("1.jpg", &edited), Local(MIDNIGHT - DAY_MS + 1_000));
    assert_eq!(time("2026-12-20/1.jpg", &edited), Local(MIDNIGHT));
    assert_eq!(time("1.jpg", &metadata(NOW, &[(EDIT_TIME, "2000-01-01T00:03:00")])), Utc(NOW));
}

#[test]
fn times_of_wrong_clocks_are_ignored() {
    let next_week = (EXIF_TIME, "2026-12-27T00:00:00");
    let unset = [(EXIF_TIME, "2000-01-01T00:03:00"), (MTIME, "0"), (MTIME, "315532800"), (EXIF_TIME, "soon")];
    for header in unset.into_iter().chain([next_week, (MTIME, "1897759400")]) {
        assert_eq!(time("1.jpg", &metadata(NOW, &[header])), Utc(NOW), "{header:?}");
    }
    for name in ["20000101_000007.jpg", "20360207_062816.jpg"] {
        assert_eq!(time(name, &metadata(NOW, &[])), Utc(NOW), "{name}");
    }
    assert_eq!(time("1.mp4", &metadata(NOW, &[(VIDEO_TIME, &(NOW + HOUR_MS).to_string())])), Utc(NOW));

    let mut uncertain = metadata(NOW, &[next_week]);
    uncertain.written.is_certain = false;
    assert_eq!(time("1.jpg", &uncertain), Local(MIDNIGHT + 7 * DAY_MS), "the board may be the wrong one");
}

#[test]
fn utc_name_gives_exif_its_time_zone() {
    let time = |exif| time("2026-12-20T09-38-12Z.jpg", &metadata(NOW, &[(EXIF_TIME, exif)]));
    assert_eq!(
        ["2026-12-20T09:38:10", "2026-12-20T15:23:09", "2026-12-20T01:38:01"].map(time),
        [Utc(NOW); 3]
    );
    assert_eq!(time("2026-12-19T09:38:12"), Local(NOW - DAY_MS));
}

#[test]
fn day_in_a_name_gets_a_time_only_from_that_day() {
    assert_eq!(time("2026-12-20/7.jpg", &metadata(NOW, &[])), Utc(NOW));
    assert_eq!(time("2026-12-20/7.jpg", &metadata(NOW + 2 * DAY_MS, &[])), Local(MIDNIGHT));
    for (hour, is_on_that_day) in [(-15, false), (-14, true), (9, true), (35, true), (36, false)] {
        let ms = MIDNIGHT + hour * HOUR_MS;
        let metadata = metadata(NOW + 9 * DAY_MS, &[(MTIME, &(ms / 1_000).to_string())]);
        assert_eq!(
            time("2026-12-20/7.jpg", &metadata),
            if is_on_that_day { Utc(ms) } else { Local(MIDNIGHT) }
        );
    }
}

#[test]
fn four_digits_are_a_time_only_after_the_date_in_the_own_name_and_ten_never() {
    let metadata = metadata(NOW, &[]);
    for name in ["2026-12-20_1930.jpg", "202612201930.jpg", "2026-12-19/a 2026-12-20 19.30.jpg"] {
        assert_eq!(time(name, &metadata), Local(MIDNIGHT + 19 * HOUR_MS + 30 * MINUTE_MS), "{name}");
    }
    for rest in ["/1930", "_1930/7", "_19301", "_2430", "_1920x1080", "/1797759492", "_1797759492000"] {
        assert_eq!(time(&format!("2026-12-20{rest}.jpg"), &metadata), Utc(NOW), "{rest}");
    }
    assert!((0..2_400).map(|count| time(&format!("2026-12-20_{count:04}.jpg"), &metadata).ms()).is_sorted());

    let latest_order = taken("cams/a/2026-12-20_1930.jpg", &metadata);
    assert_eq!(latest_order, CaptureTime::Day(MIDNIGHT as u64), "a counter goes on after 2359");
}

#[test]
fn four_digits_give_way_to_a_modification_time_on_that_day() {
    for name in ["2026-12-20_0042.jpg", "202612200042.jpg", "2026-12-01/a202612200042.jpg"] {
        for (hour, is_on_that_day) in [(-15, false), (-14, true), (9, true), (35, true), (36, false)] {
            let ms = MIDNIGHT + hour * HOUR_MS;
            let metadata = metadata(NOW + 9 * DAY_MS, &[(MTIME, &(ms / 1_000).to_string())]);
            let expected = if is_on_that_day { Utc(ms) } else { Local(MIDNIGHT + 42 * MINUTE_MS) };
            assert_eq!(time(name, &metadata), expected, "{name} at {hour}");
        }
    }
}

#[test]
fn rename_keeps_the_time_unless_the_new_name_has_one() {
    let mut file = ("cams/a/20261219_093812.jpg".to_owned(), metadata(NOW, &[]));
    let first = Local(NOW - DAY_MS);
    let second = Local(NOW);
    for (name, expected) in
        [("b.jpg", first), ("2026-12-19/c.jpg", first), ("20261220_093812.jpg", second), ("d.jpg", second)]
    {
        let key = format!("cams/a/{name}");
        let metadata = keep_time((&file.0, &file.1), &key, metadata(NOW + 9 * DAY_MS, &[]), &unread);
        assert_eq!(time(name, &metadata), expected, "{name}");
        file = (key, metadata);
    }

    let touched = keep_time((&file.0, &file.1), &file.0, metadata(NOW, &[(MTIME, "1797759400")]), &unread);
    assert_eq!(time("d.jpg", &touched), Utc(1_797_759_400_000));
}

/// The time of a file that is stored under the first key, and copied to each of the others days later.
fn time_after(keys: &[&str], headers: &[(&str, &str)]) -> FileTime {
    let mut current = metadata(NOW, headers);
    for step in keys.windows(2) {
        let copy = Metadata { written: metadata(NOW + 9 * DAY_MS, &[]).written, ..current.clone() };
        current = keep_time((step[0], &current), step[1], copy, &unread);
    }
    decide(keys.last().unwrap().as_bytes(), &current, &unread).unwrap().time
}

#[test]
fn video_goes_by_apple_then_by_a_cameras_name_then_by_its_header() {
    let header = (VIDEO_TIME, "1752401700000");
    let [clip, film] = ["cams/a/20261220_093812.mp4", "photos/20261220_093812.mp4"];
    assert_eq!(time_after(&[clip], &[header]), Local(NOW));
    assert_eq!(time_after(&[film], &[header]), Utc(1_752_401_700_000));
    for (date, expected) in [
        ("2026-12-19T09:38:12-0800", Local(NOW - DAY_MS)),
        ("2026-12-19T09:38:12Z", Utc(NOW - DAY_MS)),
        ("1970-01-01T00:00:09+0000", Local(NOW)),
        ("2026", Local(NOW)),
    ] {
        assert_eq!(time_after(&[clip], &[header, (RECORDING_TIME, date)]), expected, "{date}");
    }
}

#[test]
fn name_gives_the_header_of_a_video_its_time_zone() {
    let time = |name: &str, ahead_ms: i64| {
        time_after(&[&format!("photos/{name}.mp4")], &[(VIDEO_TIME, &(NOW - DAY_MS - ahead_ms).to_string())])
    };
    for ahead_ms in [-AHEAD_MAX_MS, -4 * HOUR_MS - 97_000, 0, 2 * HOUR_MS, AHEAD_MAX_MS] {
        assert_eq!(time("VID_20261219_093812", ahead_ms), Local(NOW - DAY_MS), "{ahead_ms}");
    }
    assert_eq!(time("VID_20261219_093812", AHEAD_MAX_MS + 1), Utc(NOW - DAY_MS - AHEAD_MAX_MS - 1));
    for name in ["PXL_20261219_093812000", "2026-12-19/000123", "VID-20261219-WA0001"] {
        assert_eq!(time(name, 0), Utc(NOW - DAY_MS), "{name}");
    }
}

#[test]
fn folder_dates_a_moved_file_only_while_it_is_there() {
    let day = MIDNIGHT - 10 * DAY_MS;
    for (headers, before) in [(&[][..], Utc(NOW)), (&[(MTIME, "1752401700")], Utc(1_752_401_700_000))] {
        for (folder, inside) in [("2026-12-10 Trip", day), ("2026/12/10", day + 83_000)] {
            let [home, away] = ["Inbox", folder].map(|folder| format!("photos/{folder}/000123.png"));
            assert_eq!(time_after(&[&home, &away], headers), Local(inside), "{folder}");
            assert_eq!(time_after(&[&home, &away, &home], headers), before, "{folder}");

            let next = "photos/2026-12-01 Party/000123.png";
            assert_eq!(time_after(&[&home, &away, next], headers), Local(MIDNIGHT - 19 * DAY_MS));
            assert_eq!(time_after(&[&home, &away, next, &home], headers), before, "{folder}");
        }
    }
}

#[test]
fn arrival_survives_a_move_to_another_bucket_and_back() {
    let mut file = metadata(NOW, &[]);
    for step in ["cams/a/20261220_103812.jpg", "photos/20261220_103812.jpg", "cams/a/1.jpg"].windows(2) {
        file = keep_time((step[0], &file), step[1], metadata(NOW + 5 * HOUR_MS, &[]), &unread);
        assert_eq!(fresh_arrival_ms(NOW + HOUR_MS, &file), Some(NOW));
    }
}

#[test]
fn own_time_survives_any_two_moves() {
    let header = [(VIDEO_TIME, "1752401700000")];
    let folders = ["photos/Inbox", "photos/Burglary 2026-12-21", "kept/2025-01-01 Party"];
    for (key, headers) in [
        ("cams/a/2026-12-19/23-30-05.jpg", &[][..]),
        ("cams/a/2026-12-20/7.jpg", &[]),
        ("cams/a/2026-12-01/7.jpg", &[]),
        ("cams/a/2026-12-20_0042.jpg", &[]),
        ("cams/a/2026-12-20_0042.jpg", &[(MTIME, "1797759400")]),
        ("cams/a/2026-12-19T00-00-00Z.jpg", &[]),
        ("cams/a/2026-12-19T09-38-12Z.jpg", &[(EXIF_TIME, "2026-12-19T10:38:12")]),
        ("cams/a/2026-12-19/23-30-05.mp4", &header),
        ("cams/a/Door_20261219233005.mp4", &header),
        ("photos/PXL_20261219_233005.mp4", &header),
    ] {
        let name = key.rsplit('/').next().unwrap();
        let plain = format!("x{}", &name[name.len() - 4..]);
        for (first, second) in folders.iter().flat_map(|first| folders.map(|second| (first, second))) {
            for last_name in [name, &plain] {
                let keys = [key, &format!("{first}/{name}"), &format!("{second}/{last_name}")];
                assert_eq!(time_after(&keys, headers), time_after(&[key], headers), "{keys:?}");
            }
        }
    }
}

#[test]
fn new_date_with_a_time_of_day_wins_except_over_exif() {
    for stem in ["photos/2026/12/20/09-38-12", "photos/20261220_093812", "photos/2026-12-20 09.38.12/1"] {
        let picture = ["cams/a/20261201_010101.jpg", "photos/1.jpg", &format!("{stem}.jpg")];
        assert_eq!(time_after(&picture, &[]), Local(NOW), "{stem}");
        assert_eq!(time_after(&picture, &[(EXIF_TIME, "2026-12-19T09:38:12")]), Local(NOW - DAY_MS));
        let video = ["photos/1.mp4", &format!("{stem}.mp4")];
        assert_eq!(time_after(&video, &[(VIDEO_TIME, "1752401700000")]), Local(NOW), "{stem}");
    }
}

#[test]
fn time_of_a_write_gives_way_to_a_day_but_not_to_a_rejected_header() {
    let scan = ["photos/scan.jpg", "photos/Inbox/scan.jpg", "photos/2026-12-10 Party/scan.jpg"];
    assert_eq!(time_after(&scan, &[]), Local(MIDNIGHT - 10 * DAY_MS));
    let local = (NOW + HOUR_MS).to_string();
    assert_eq!(time_after(&["cams/a/1.mp4", "kept/1.mp4"], &[(VIDEO_TIME, &local)]), Utc(NOW));
}

#[test]
fn temporary_name_does_not_cost_the_time_of_day() {
    let temporary = "photos/Trip 2026-12-10/upload.part";
    let same_day = "photos/Trip 2026-12-10/09-38-12.jpg";
    let other_day = "photos/Trip 2026-12-11/09-38-12.jpg";
    assert_eq!(time_after(&[temporary, same_day], &[]), Local(NOW - 10 * DAY_MS));
    assert_eq!(time_after(&[temporary, other_day], &[]), Local(MIDNIGHT - 10 * DAY_MS));
}

#[test]
fn moves_by_version_0_4_are_understood() {
    let album = ["photos/2026-12-20 Party/1.jpg"];
    assert_eq!(time_after(&album, &[(FORMER_TIME, "1752401700000")]), Local(1_752_401_700_000));
    let former_day = (MIDNIGHT - 9 * DAY_MS).to_string();
    assert_eq!(time_after(&album, &[(FORMER_TIME, &former_day)]), Local(MIDNIGHT));
    let outdated = [(FORMER_TIME, "1752401700000Z"), (FORMER_OWN_TIME, "1652401700000Z")];
    assert_eq!(time_after(&album, &outdated), Local(MIDNIGHT));
    let marked = [(FORMER_TIME, "1752401700000Z"), (FORMER_OWN_TIME, "1752401700000Z")];
    assert_eq!(time_after(&["photos/20261220_093812.jpg"], &marked), Local(NOW));
}

#[test]
fn mtime_has_the_format_of_rclone() {
    for (ns, text) in [
        (1_752_401_700_123_456_789, "1752401700.123456789"),
        (1_752_401_700_000_000_000, "1752401700"),
        (1_050_000_000, "1.05"),
        (0, "0"),
        (-500_000_000, "-0.5"),
        (i64::MIN, "-9223372036.854775808"),
    ] {
        let metadata = with_mtime(Metadata::default(), Some(ns));
        assert_eq!((metadata.header(MTIME), mtime_ns(&metadata)), (Some(text), Some(ns)));
    }
    assert_eq!(mtime_ns(&metadata(NOW, &[(MTIME, "1.0000000019")])), Some(1_000_000_001));
    for wrong in ["", "-", ".", "NaN", "1e9", "1.2.3", "1.-5", "1.ä", "99999999999", "2025-07-13T10:15:00Z"]
    {
        assert_eq!(mtime_ns(&metadata(NOW, &[(MTIME, wrong)])), None, "{wrong}");
    }
}
