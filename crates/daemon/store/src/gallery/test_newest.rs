//! Tests the newest picture and the summary against simulated cameras, whose true times are known.

use std::collections::BTreeMap;

use replica::{
    Condition, Key, LEVEL, Metadata, Operation, Value, WallTime,
    state::{self, AccessRole, Transaction, TransactionWrite},
};

use super::{Folder, albums, datetime, newest, summary};
use crate::{fixture::Fixture, truncation};

/// 2026-12-20T09:38:12Z
const NOW_S: i64 = 1_797_759_492;
const HOUR_S: i64 = 3_600;
const DAY_S: i64 = 24 * HOUR_S;
const JPEG: &[u8] = b"\xff\xd8\xff\xe0\0\x10JFIF\0\x01";

fn at(seconds: i64) -> WallTime {
    WallTime { ms: seconds as u64 * 1_000, is_certain: false }
}

fn key(name: &str) -> Key {
    Key::new(name).unwrap()
}

fn store_bytes(name: &str, written_s: i64, bytes: &[u8]) -> Operation {
    let value = Value::Inline(bytes.to_vec());
    let metadata = Metadata::written(at(written_s));
    Operation::Store { key: key(name), value, condition: Condition::Always, metadata, in_bucket: false }
}

fn store(name: &str, written_s: i64) -> Operation {
    store_bytes(name, written_s, JPEG)
}

fn store_truncated(name: &str, written_s: i64) -> Operation {
    let value = Value::Inline(JPEG.to_vec());
    let metadata = truncation::mark(Metadata::written(at(written_s)), true);
    Operation::Store { key: key(name), value, condition: Condition::Always, metadata, in_bucket: false }
}

fn delete(name: &str) -> Operation {
    Operation::Delete { key: key(name), condition: Condition::Always }
}

/// Returns a state without pictures at the newest feature level, which has the picture index.
fn indexed() -> Fixture {
    Fixture::applying([Operation::Level(LEVEL)])
}

fn latest(fixture: &Fixture, folder: &str) -> Option<String> {
    let view = fixture.view();
    let folder = Folder::open(view, folder.as_bytes()).unwrap();
    newest(view, &folder).unwrap().map(|file| file.key)
}

/// The picture on the page's tile of a camera.
fn tile(fixture: &Fixture, folder: &str) -> Option<String> {
    let readable = fixture.view().readable(b"cams/").unwrap();
    let page = albums(fixture.view(), readable, b"", 50).unwrap();
    page.albums.into_iter().find(|camera| camera.folder == folder).map(|camera| camera.newest.key)
}

/// The number of naming schemes that `name` knows.
const SCHEMES: u64 = 7;
const UTC_SCHEME: u64 = 5;
const UNDATED_SCHEME: u64 = 6;

/// The name of picture `number` when the camera's clock shows `clock_s`.
fn name(scheme: u64, clock_s: i64, number: u64) -> String {
    let clock = datetime::of_unix(clock_s).unwrap();
    let (y, month, d) = clock.to_calendar_date();
    let m = u8::from(month);
    let (h, minute, s) = clock.as_hms();
    match scheme {
        0 => format!("{number}-{y}{m:02}{d:02}{h:02}{minute:02}{s:02}-01.jpg"),
        1 => format!("{y}-{m:02}-{d:02}/{h:02}-{minute:02}-{s:02}_{number}.jpg"),
        2 => format!("{y}/{m:02}/{d:02}/Door_{number}_{y}{m:02}{d:02}{h:02}{minute:02}{s:02}.jpg"),
        3 => format!("{y}-{m:02}-{d:02}/001/jpg/{h:02}/{minute:02}/{s:02}[M][0@0][{number}].jpg"),
        4 => format!("IMG_{y}{m:02}{d:02}_{h:02}{minute:02}{s:02}_{number}"),
        UTC_SCHEME => format!("{y}-{m:02}-{d:02}T{h:02}-{minute:02}-{s:02}.000Z-{number}.jpg"),
        _ => format!("{}.jpg", number * 7 % 40),
    }
}

/// For each key, when the picture was really taken and when it was written, in seconds.
type Model = BTreeMap<String, (i64, i64)>;

/// Asserts that `latest`, the tile and the summary of `cams/yard/` agree with the model.
fn assert_agrees(fixture: &Fixture, model: &Model, seed: u64) {
    let expected = model.iter().max_by_key(|(_, times)| **times).map(|(name, _)| name.clone());
    assert_eq!(latest(fixture, "cams/yard/"), expected, "seed {seed}");
    assert_eq!(tile(fixture, "cams/yard/"), expected, "seed {seed}");
    let summary = summary(fixture.view(), b"cams/yard/", at(NOW_S)).unwrap();
    assert_eq!((summary.files, summary.bytes), (model.len() as u64, (model.len() * JPEG.len()) as u64));
}

#[test]
fn newest_is_the_picture_taken_last() {
    let mut raced = 0;
    for seed in 0..8 * SCHEMES {
        let mut random = fastrand::Rng::with_seed(seed);
        let scheme = seed % SCHEMES;
        let zone_s = if scheme == UTC_SCHEME { 0 } else { random.i64(-11..=14) * HOUR_S };
        let is_jumpy = seed % 2 == 0;
        let upgrade = random.u64(..40);
        let fixture = Fixture::applying([]);
        let mut model = Model::new();
        let mut now_s = NOW_S;
        let mut error_s = 0;

        for step in 0..100 {
            now_s += 10 + random.i64(0..3 * HOUR_S);
            let mut batch = Vec::from_iter((step == upgrade).then_some(Operation::Level(LEVEL)));

            if is_jumpy && random.u64(..6) == 0 {
                // The camera's clock becomes right again, or jumps to 1970, 2000 or 2036.
                let shown_s = [now_s, DAY_S, 946_684_800 + DAY_S, 2_085_978_496][random.usize(..4)];
                error_s = shown_s - now_s;
            }
            let (taken_s, error_s) = match random.u64(..5) {
                // Next to a picture without a time, a delay of hours looks like a time zone.
                0 if scheme != UNDATED_SCHEME && is_jumpy => (NOW_S - 3 * DAY_S - random.i64(0..1 << 24), 0),
                0 if scheme != UNDATED_SCHEME => (now_s - random.i64(0..2 * DAY_S), 0),
                _ => (now_s - 1, error_s),
            };
            let new = format!("cams/yard/{}", name(scheme, taken_s + error_s + zone_s, 80 + step));

            let gone = match random.u64(..6) {
                0 => model.iter().max_by_key(|(_, times)| **times),
                1 => model.iter().nth(random.usize(..20)),
                _ => None,
            };
            let gone = gone.map(|(name, _)| name.clone()).filter(|gone| *gone != new);

            let metadata = Metadata::written(at(now_s));
            match (random.u64(..4), &gone) {
                (0, Some(gone)) => {
                    let put = TransactionWrite::Put { value: JPEG.to_vec(), expires: None };
                    let writes = vec![(key(&new), put), (key(gone), TransactionWrite::Delete)];
                    batch.push(Operation::Transact(Transaction::new(Vec::new(), writes, metadata).unwrap()));
                }
                (1, Some(gone)) => {
                    let revision = fixture.view().head(&key(gone)).unwrap().meta.modified;
                    let from = key(gone);
                    let condition = Condition::Always;
                    batch.extend([
                        Operation::Copy { from, revision, key: key(&new), condition, metadata },
                        delete(gone),
                    ]);
                }
                (_, Some(gone)) => batch.push(delete(gone)),
                (_, None) => batch.push(store(&new, now_s)),
            }

            if !matches!(batch[usize::from(step == upgrade)], Operation::Delete { .. }) {
                model.insert(new, (taken_s, now_s));
            }
            model.retain(|name, _| Some(name) != gone.as_ref());

            batch.extend([
                store("cams/yard/zz.txt", now_s),
                Operation::IndexPictures { keys: random.u16(..6) },
            ]);
            fixture.apply(batch);
            match state::has_picture_index(fixture.view().state).unwrap() {
                true => assert_agrees(&fixture, &model, seed),
                false => raced += u64::from(step >= upgrade),
            }
        }
        assert!(state::has_picture_index(fixture.view().state).unwrap(), "seed {seed}");

        let restored = indexed();
        restored.apply(model.iter().map(|(name, (_, written_s))| Operation::Restore {
            key: key(name),
            value: Value::Inline(JPEG.to_vec()),
            condition: Condition::Absent,
            metadata: Metadata::written(at(*written_s)),
            expires: None,
        }));
        assert_agrees(&restored, &model, seed);
    }
    assert!(raced > 200, "only {raced} writes during a build");
}

#[test]
fn clock_that_is_set_back_is_followed() {
    // The end of summer time, a wrong time zone that is corrected, and the date of a firmware.
    for back_s in [HOUR_S, 7 * HOUR_S, 900 * DAY_S] {
        let fixture = indexed();
        let shoot = |minute: i64, back_s: i64| {
            let name = format!("cams/a/{}", name(0, NOW_S + 8 * HOUR_S + minute * 60 - back_s, 1));
            fixture.apply([store(&name, NOW_S + minute * 60 + minute % 2)]);
            Some(name)
        };

        let before = shoot(1, 0);
        shoot(2, back_s);
        assert_eq!(latest(&fixture, "cams/a/"), before, "one picture may be a late upload");

        let [third, fourth] = [3, 5].map(|minute| shoot(minute, back_s));
        assert_eq!(latest(&fixture, "cams/a/"), fourth);

        shoot(6, back_s + DAY_S);
        assert_eq!(latest(&fixture, "cams/a/"), fourth, "this one is a late upload");

        fixture.apply([delete(&fourth.unwrap())]);
        assert_eq!(latest(&fixture, "cams/a/"), third);
    }
}

#[test]
fn backlog_is_not_taken_for_a_clock_that_was_set_back() {
    let fixture = indexed();
    let name = |taken_s| format!("cams/a/{}", name(1, taken_s, 1));
    fixture.apply([store(&name(NOW_S), NOW_S)]);
    fixture.apply((1..200).map(|number| store(&name(NOW_S - DAY_S + number * 60), NOW_S + number * 2)));
    assert_eq!(latest(&fixture, "cams/a/"), Some(name(NOW_S)));
}

#[test]
fn undated_pictures_count_in_write_order_whatever_the_boards_clocks_say() {
    let fixture = indexed();
    for (number, written_s) in [NOW_S, NOW_S - HOUR_S, 60, NOW_S + 999 * DAY_S, NOW_S].into_iter().enumerate()
    {
        let name = format!("cams/a/{}.jpg", 9 - number);
        fixture.apply([store(&name, written_s)]);
        assert_eq!(latest(&fixture, "cams/a/"), Some(name));
        assert_eq!(summary(fixture.view(), b"cams/a/", at(NOW_S)).unwrap().last_write, Some(at(written_s)));
    }
}

#[test]
fn implausible_name_shows_the_time_of_its_write() {
    let fixture = indexed();
    fixture.apply([store("cams/a/20000101_000007.jpg", NOW_S)]);
    let newest = summary(fixture.view(), b"cams/a/", at(NOW_S)).unwrap().newest.unwrap();
    assert_eq!(newest.time.unwrap().to_string(), "2026-12-20T09:38:12Z");
}

#[test]
fn plain_subfolders_count_only_without_own_pictures() {
    let fixture = indexed();
    let dahua = "cams/a/4K0123/2026-12-20/001/jpg/09/38/12[M][0@0][0].jpg";
    fixture.apply([store(dahua, NOW_S), store("cams/a/old/20200101_120000.jpg", NOW_S + 1)]);
    fixture.apply([store("cams/b/1.jpg", NOW_S + 2), store("cams/b/thumbs/1.jpg", NOW_S + 3)]);

    assert_eq!(latest(&fixture, "cams/a/").as_deref(), Some(dahua));
    assert_eq!(latest(&fixture, "cams/b/").as_deref(), Some("cams/b/1.jpg"));
    assert_eq!(latest(&fixture, "cams/a/4K0123/2026-12-20/001/jpg/09/38/").as_deref(), Some(dahua));
    assert_eq!(latest(&fixture, "cams/c/"), None);
}

#[test]
fn subfolder_with_date_folders_competes_with_own_pictures() {
    let fixture = indexed();
    let test = "cams/a/2026-12-20T09-38-12.000Z.jpg";
    let dahua = |second| format!("cams/a/4K0123/2026-12-20/001/jpg/10/38/{second}[M].jpg");
    let assert_newest = |key: &str| {
        assert_eq!(latest(&fixture, "cams/a/").as_deref(), Some(key));
        assert_eq!(tile(&fixture, "cams/a/").as_deref(), Some(key));
    };

    fixture.apply([store(&dahua(10), NOW_S - 2), store(test, NOW_S)]);
    assert_newest(test);
    fixture.apply([store(&dahua(13), NOW_S + 1), store(&dahua(14), NOW_S + 2)]);
    assert_newest(&dahua(14));
    fixture.apply([store_truncated(&dahua(15), NOW_S + 3)]);
    assert_newest(&dahua(14));

    for folder in [
        "snap",
        "thumbs/2026-12-20",
        "4K0123/Thumbnails/2026/12/20",
        "2026-12-20/thumbs",
        "thumbs/a/20261220",
    ] {
        fixture.apply([store(&format!("cams/a/{folder}/113812.jpg"), NOW_S + 9)]);
        assert_newest(&dahua(14));
    }
}

#[test]
fn thumbnails_count_only_if_there_is_nothing_else() {
    let fixture = indexed();
    fixture.apply([store("cams/a/thumbs/1.jpg", NOW_S + 1)]);
    assert_eq!(latest(&fixture, "cams/a/").as_deref(), Some("cams/a/thumbs/1.jpg"));
    for write in [store, store_truncated] {
        fixture.apply([write("cams/a/snap/1.jpg", NOW_S)]);
        assert_eq!(latest(&fixture, "cams/a/").as_deref(), Some("cams/a/snap/1.jpg"));
    }
}

#[test]
fn fresh_picture_without_a_zone_has_its_arrival_on_a_cameras_tile() {
    let arrived = |folder: &str, scheme, ahead_s| {
        let fixture = indexed();
        fixture.apply([store(&format!("{folder}{}", name(scheme, NOW_S + ahead_s, 1)), NOW_S)]);
        let album = albums(fixture.view(), b"", b"", 1).unwrap().albums.remove(0);
        album.newest.arrived.map(|time| time.as_utc_ms() / 1_000)
    };

    for ahead_s in [-14 * HOUR_S, 0, 14 * HOUR_S] {
        assert_eq!(arrived("cams/a/", 0, ahead_s), Some(NOW_S));
    }
    assert_eq!(arrived("cams/a/", 0, -14 * HOUR_S - 1), None);
    assert_eq!(arrived("cams/a/", UTC_SCHEME, -HOUR_S), None);
    assert_eq!(arrived("kept/cams/a/", 0, 0), None);
}

#[test]
fn key_learns_nothing_outside_its_prefix() {
    let own = "cams/a/2026-12-19/1.jpg";
    let fixture = indexed();
    fixture.apply([own, "cams/a/2026-12-20/1.jpg", "cams/b/1.jpg"].map(|name| store(name, NOW_S)));
    let fixture = fixture.with_access_key(AccessRole::Read, "cams/a/2026-12-19/");

    assert_eq!(latest(&fixture, "cams/a/").as_deref(), Some(own));
    assert_eq!(tile(&fixture, "cams/a/").as_deref(), Some(own));
    assert_eq!(latest(&fixture, "cams/"), None);
    for folder in ["cams/", "cams/a/"] {
        assert_eq!(summary(fixture.view(), folder.as_bytes(), at(NOW_S)).unwrap().files, 1);
    }
    assert!(summary(fixture.view(), b"cams/b/", at(NOW_S)).is_err());
}

#[test]
fn cover_is_a_picture_that_can_be_shown() {
    let fixture = indexed();
    fixture.apply([store_bytes("cams/a/2.heic", NOW_S, b"\0\0\0\x18ftypheic")]);
    assert_eq!(tile(&fixture, "cams/a/").as_deref(), Some("cams/a/2.heic"), "there is no other");

    fixture.apply([
        store("cams/a/1.jpg", NOW_S + 1),
        store_bytes("cams/a/3.jpg", NOW_S + 2, b"401 Unauthorized"),
        store_bytes("cams/a/4.jpg", NOW_S + 3, b""),
    ]);
    assert_eq!(tile(&fixture, "cams/a/").as_deref(), Some("cams/a/1.jpg"));
    assert_eq!(latest(&fixture, "cams/a/").as_deref(), Some("cams/a/3.jpg"));
}

#[test]
fn summary_is_the_same_with_and_without_the_index() {
    let now_s = NOW_S / HOUR_S * HOUR_S;
    let hourly = (1..=30).map(|hours| store(&format!("cams/a/snap/{hours}.jpg"), now_s - hours * HOUR_S + 9));
    let others =
        [store("cams/a/clip.mp4", now_s), store("cams/a/log.txt", now_s + 1), store("cams/ab/1.jpg", now_s)];
    let fixture = Fixture::applying(hourly.chain(others));

    for _ in 0..2 {
        let summary = summary(fixture.view(), b"cams/a/", at(now_s)).unwrap();
        assert_eq!(
            (summary.files, summary.bytes, summary.pictures_per_day),
            (31, 31 * JPEG.len() as u64, 24)
        );
        assert_eq!((summary.last_write, summary.is_complete), (Some(at(now_s)), true));
        fixture.apply([Operation::Level(LEVEL), Operation::IndexPictures { keys: 99 }]);
    }
}

#[test]
fn truncated_picture_gives_way_only_to_a_complete_one_right_before_it() {
    let name = |number: i64| format!("cams/a/{number:05}.jpg");
    // With the index, and by reading a small folder or the end of a large one.
    for (fixture, old) in [(indexed(), 1), (Fixture::applying([]), 1), (Fixture::applying([]), 5_100)] {
        fixture.apply((0..old).map(|number| store(&name(number), NOW_S + number)));
        let mut was_complete = true;
        // These digits contain every sequence of three complete (1) or truncated (0) pictures.
        for (number, is_complete) in (old..).zip("0001011100".chars().map(|digit| digit == '1')) {
            let write = if is_complete { store } else { store_truncated };
            fixture.apply([write(&name(number), NOW_S + number)]);
            let expected = Some(name(if was_complete && !is_complete { number - 1 } else { number }));
            assert_eq!(latest(&fixture, "cams/a/"), expected);
            let has_index = state::has_picture_index(fixture.view().state).unwrap();
            assert_eq!(tile(&fixture, "cams/a/"), expected.filter(|_| has_index));
            was_complete = is_complete;
        }
    }
}

#[test]
fn camera_without_end_markers_is_not_stuck_on_an_unrelated_picture() {
    let fixture = indexed();
    fixture.apply([store("cams/a/thumbs/1.jpg", NOW_S), store_truncated("cams/a/1.jpg", NOW_S + 1)]);
    assert_eq!(latest(&fixture, "cams/a/").as_deref(), Some("cams/a/1.jpg"));

    fixture.apply([store("cams/b/old.jpg", NOW_S)]);
    for (seconds, expected) in [(1, "cams/b/old.jpg"), (2, "cams/b/now.jpg")] {
        fixture.apply([store_truncated("cams/b/now.jpg", NOW_S + seconds)]);
        assert_eq!(latest(&fixture, "cams/b/").as_deref(), Some(expected));
    }
}
