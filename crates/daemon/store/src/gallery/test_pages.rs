//! Tests that every picture is reached from the start page exactly once, on its day and in the order of time.

use std::collections::BTreeMap;

use fastrand::Rng;
use node::data::media::{self, picture_index::album_step};
use replica::{
    Condition, Key, LEVEL, Metadata, Operation, Value, WallTime,
    state::{self, AccessRole, BucketChange},
};

use super::{Folder, GalleryFile, ListingEntry, Timeline, Zone, ZonedTime, albums, datetime, subalbums};
use crate::fixture::{Fixture, photograph};

/// 2026-12-20T09:38:12Z
const NOW_S: i64 = 1_797_759_492;
const DAY_S: i64 = 86_400;
/// Folders, and the albums that they belong to.
const FOLDERS: [(&str, &str); 9] = [
    ("cams/", "cams/"),
    ("cams/yard/", "cams/yard/"),
    ("cams/yard/4K01/snap/", "cams/yard/"),
    ("cams/yard-2/", "cams/yard-2/"),
    ("photos/", "photos/"),
    ("photos/2025/", "photos/2025/"),
    ("photos/2025/Rome/", "photos/2025/Rome/"),
    ("photos/2026 Wedding/", "photos/2026 Wedding/"),
    ("photos/\u{e4}\0/", "photos/\u{e4}\0/"),
];

/// The expected album and time of each key. A time is in seconds, with whether it is in UTC.
type Model = BTreeMap<String, (&'static str, Option<(i64, bool)>)>;

fn key(name: &str) -> Key {
    Key::new(name).unwrap()
}

/// Returns the write of a random file from the last `days` days. Adds the file to the model if it is a
/// picture or a video.
fn write(random: &mut Rng, number: u64, days: u64, model: &mut Model) -> Operation {
    let (folder, album) = FOLDERS[random.usize(..9).min(random.usize(..12))];
    // Whole minutes, so that many files have the same time.
    let at = (NOW_S - random.u64(..days * DAY_S as u64) as i64) / 60 * 60;
    let clock = datetime::of_unix(at).unwrap();
    let (y, month, d) = clock.to_calendar_date();
    let m = u8::from(month);
    let (h, minute, _) = clock.as_hms();

    let mut metadata = Metadata::written(WallTime { ms: NOW_S as u64 * 1_000, is_certain: true });
    let mut bytes = b"GIF89a".to_vec();
    let (name, time) = match random.u64(..10) {
        0 => (format!("{y}-{m:02}-{d:02}T{h:02}-{minute:02}-00Z-{number}.jpg"), Some((at, true))),
        1 => (format!("IMG_{y}{m:02}{d:02}_{h:02}{minute:02}00_{number}.mp4"), Some((at, false))),
        2 => (format!("{y}/{m:02}/{d:02}/{h:02}{minute:02}00_{number}"), Some((at, false))),
        3 => (format!("{y}-{m:02}-{d:02}/001/jpg/{h:02}/{minute:02}/00[{number}].jpg"), Some((at, false))),
        4 => {
            bytes = photograph(&format!("{y}:{m:02}:{d:02} {h:02}:{minute:02}:00"), 100);
            (format!("DSC{number}.JPG"), Some((at, false)))
        }
        5 => {
            metadata = media::with_mtime(metadata, Some(at * 1_000_000_000));
            (format!("scan {number}.heif"), Some((at, true)))
        }
        6 => {
            metadata.written.ms = at as u64 * 1_000;
            (format!("{number}.jpg"), Some((at, true)))
        }
        7 => {
            metadata.written = WallTime { ms: 5_000, is_certain: false };
            (format!("unset{number}.png"), None)
        }
        8 => (format!("._{number}.jpg"), None),
        _ => (format!("{number}.txt"), None),
    };

    if !name.starts_with("._") && !name.ends_with(".txt") {
        model.insert(format!("{folder}{name}"), (album, time));
    }

    let key = key(&format!("{folder}{name}"));
    let value = Value::Inline(bytes);
    Operation::Store { key, value, condition: Condition::Always, metadata, in_bucket: true }
}

/// Returns an operation that deletes a random file, or moves it to a name without a time, and updates the
/// model. Returns `None` if the model is empty.
fn change(random: &mut Rng, number: u64, fixture: &Fixture, model: &mut Model) -> Option<Operation> {
    let from = random.choice(model.keys())?.clone();
    let (_, time) = model.remove(&from)?;
    let (folder, album) = FOLDERS[random.usize(..9)];
    let to = format!("{folder}moved{number}.jpg");
    let head = fixture.view().head(&key(&from)).unwrap();
    if !state::is_same_bucket(from.as_bytes(), to.as_bytes()) {
        return Some(Operation::Delete { key: key(&from), condition: Condition::Always });
    }

    let old = head.metadata.unwrap();
    let Value::Inline(bytes) = fixture.view().get(&key(&from)).unwrap().value else { unreachable!() };
    let metadata = media::keep_time((&from, &old), &to, old.clone(), &media::reader(&bytes));
    model.insert(to.clone(), (album, time));
    let revision = head.meta.modified;
    let condition = Condition::Absent;
    Some(Operation::Move { from: key(&from), revision, key: key(&to), condition, metadata })
}

/// A viewer whose clock changed once, at noon in UTC on the day before `NOW_S`.
#[derive(Clone, Copy)]
struct Viewer {
    offset_before_s: i64,
    offset_after_s: i64,
}

impl Viewer {
    const CHANGE_S: i64 = NOW_S / DAY_S * DAY_S - DAY_S / 2;

    fn zone(self) -> Zone {
        let change = format!("{}_{}", Self::CHANGE_S / 60, self.offset_before_s / 60);
        Zone::read(&(self.offset_after_s / 60).to_string(), &change).unwrap()
    }

    /// Returns what the viewer's clock shows for a time of the model, and whether it shows that for the
    /// second time.
    fn clock(self, time: Option<(i64, bool)>) -> (i64, bool) {
        match time {
            Some((at, true)) if at < Self::CHANGE_S => (at + self.offset_before_s, false),
            Some((at, true)) => {
                let local_s = at + self.offset_after_s;
                (local_s, local_s < Self::CHANGE_S + self.offset_before_s)
            }
            _ => (time.map_or(0, |(at, _)| at), false),
        }
    }

    fn midnight(self, day: i64) -> ZonedTime {
        let is_before = day * DAY_S < Self::CHANGE_S + self.offset_before_s;
        let offset_s = if is_before { self.offset_before_s } else { self.offset_after_s };
        let [local, in_utc] = [0, offset_s].map(|offset| datetime::of_unix(day * DAY_S - offset).unwrap());
        ZonedTime { local, in_utc }
    }
}

/// Browses all albums as the web page does, and returns the album, day and key of each file.
fn browse(fixture: &Fixture, viewer: Viewer, max_items: usize) -> Vec<(String, i64, String)> {
    let view = fixture.view();
    let mut folders = Vec::new();
    let mut files = Vec::new();
    let mut from = Some(Vec::new());
    while let Some(next) = from {
        let page = albums(view, b"", &next, 2).unwrap();
        assert!(page.albums.iter().all(|album| album.newest.album() == album.folder));
        folders.extend(page.albums.into_iter().map(|album| album.folder));
        from = page.next;
    }

    for folder in &folders {
        let zone = viewer.zone();
        let timeline = Timeline::open(view, folder, zone.clone()).unwrap().unwrap();
        let day_of =
            |file: &GalleryFile| file.time.map_or(0, |time| zone.local_ms(time).div_euclid(DAY_S * 1_000));

        // Collect the album's days, the newest first.
        let mut days = Vec::new();
        let mut before = None;
        loop {
            let (page, next) = timeline.days(before.as_deref(), max_items.min(30)).unwrap();
            days.extend(page.iter().map(|day| day_of(&day.noon)));
            before = next;
            if before.is_none() {
                break;
            }
        }

        // Page through each day, and check the links to the next later file.
        let mut later: Option<GalleryFile> = None;
        for day in days {
            let [since, until] = [day, day + 1].map(|day| viewer.midnight(day));
            let mut before = None;
            assert_eq!(timeline.around([&since, &until]).unwrap()[1], later);

            loop {
                let page = timeline.page(Some([&since, &until]), before.as_deref(), max_items).unwrap();
                assert!(!page.entries.is_empty(), "a listed day has no pictures");
                for entry in page.entries {
                    let ListingEntry::File(file) = entry else { panic!("{entry:?}") };
                    if files.len() % 50 == 0 {
                        assert_eq!(timeline.beside(&file).unwrap()[1], later);
                    }
                    files.push((folder.clone(), day, file.key.clone()));
                    later = Some(file);
                }
                before = page.next;
                if before.is_none() {
                    break;
                }
            }
        }
    }

    files
}

/// Computes from the model the result that `browse` must have.
fn expected(model: &Model, viewer: Viewer) -> Vec<(String, i64, String)> {
    // The second pass of a repeated hour follows the whole first pass.
    let order = |(at, is_repeated): (i64, bool)| {
        (if is_repeated { Viewer::CHANGE_S + viewer.offset_before_s - 1 } else { at }, is_repeated, at)
    };
    let mut files: Vec<_> =
        model.iter().map(|(key, (album, time))| (*album, viewer.clock(*time), key)).collect();
    files.sort_by(|a, b| a.0.cmp(b.0).then((order(b.1), b.2).cmp(&(order(a.1), a.2))));
    let listed = |(album, (at, _), key): (&str, (i64, bool), &String)| {
        (album.to_owned(), at.div_euclid(DAY_S), key.clone())
    };
    files.into_iter().map(listed).collect()
}

fn with_buckets(level: u32) -> Fixture {
    let photos = BucketChange::Make { name: "photos".into(), at: WallTime::default() };
    Fixture::applying([Operation::Level(level), Operation::Bucket(photos)])
}

#[test]
fn every_picture_is_on_its_day_exactly_once() {
    let sizes =
        [1, 2, 3, 5, 9, 30, 31, 60, 100, 101, 300, 1_000].repeat(3).into_iter().chain([5_001, 20_000]);
    for (seed, size) in (0..).zip(sizes) {
        let mut random = Rng::with_seed(seed);
        let mut model = Model::new();

        // Some of the files are from before an upgrade.
        let old = random.u64(..2) * random.u64(..=size);
        let days = [1, 3, 400][random.usize(..3)];
        let fixture = with_buckets(7);
        fixture.apply((0..old).map(|number| write(&mut random, number, days, &mut model)));
        fixture.apply([Operation::Level(LEVEL)]);
        fixture.apply((old..size).map(|number| write(&mut random, number, days, &mut model)));

        for number in size.. {
            let state = fixture.view().state;
            let from = state::album_build(state).unwrap();
            let is_short = random.bool();
            // Files change after the leader has planned an indexing step, and before that step is applied.
            let step = from.as_ref().map(|from| album_step(state, None, from, || is_short).unwrap());
            let change = change(&mut random, number, &fixture, &mut model);
            fixture.apply(change.into_iter().chain(step.map(Operation::IndexAlbums)));
            fixture.apply([write(&mut random, number, days, &mut model)]);
            if from.is_none() && number >= size + size.min(100) / 2 {
                break;
            }
        }

        // In these zones, the clock does not change at midnight.
        let offset_before_s = random.i64(-40..=40) * 900;
        let viewer = Viewer { offset_before_s, offset_after_s: offset_before_s + random.i64(-1..=1) * 3_600 };
        let max_items = if size > 1_000 { 500 } else { [1, 7, 60][random.usize(..3)] };
        assert!(browse(&fixture, viewer, max_items) == expected(&model, viewer), "seed {seed}");
    }
}

#[test]
fn access_key_sees_only_its_part() {
    let mut random = Rng::with_seed(1);
    let mut model = Model::new();
    let mut fixture = with_buckets(LEVEL);
    fixture.apply((0..400).map(|number| write(&mut random, number, 3, &mut model)));

    let folder = Folder::open(fixture.view(), b"photos/").unwrap();
    let first = vec!["photos/2025/".to_owned(), "photos/2026 Wedding/".to_owned()];
    assert_eq!(subalbums(fixture.view(), &folder, 2).unwrap(), (first, true));
    assert!(!subalbums(fixture.view(), &folder, 3).unwrap().1);

    for (prefix, album) in [("cams/yard/4K01/snap/", "cams/yard/"), ("photos/2025/DSC", "photos/2025/")] {
        fixture = fixture.with_access_key(AccessRole::Read, prefix);
        let found = albums(fixture.view(), prefix.as_bytes(), b"", 50).unwrap().albums;
        assert!(
            matches!(&found[..], [one] if one.folder == album && one.newest.key.starts_with(prefix)),
            "{found:?}"
        );
        assert!(Timeline::open(fixture.view(), album, Zone::default()).unwrap().is_none());
    }
}

#[test]
fn large_albums_and_cameras_have_days() {
    for (album, files, has_days, count) in [
        ("cams/yard/", 30, false, None),
        ("cams/yard/", 31, true, None),
        ("photos/rome/", 300, false, Some(300)),
        ("photos/rome/", 301, false, None),
        ("photos/rome/", 500, false, None),
        ("photos/rome/", 501, true, None),
    ] {
        let fixture = with_buckets(LEVEL);
        fixture.apply((0..files).map(|number| Operation::Store {
            key: key(&format!("{album}{number}.jpg")),
            value: Value::Inline(b"GIF89a".to_vec()),
            condition: Condition::Always,
            metadata: Metadata::written(WallTime { ms: NOW_S as u64 * 1_000, is_certain: true }),
            in_bucket: true,
        }));

        let timeline = Timeline::open(fixture.view(), album, Zone::default()).unwrap().unwrap();
        assert_eq!(timeline.has_days().unwrap(), has_days, "{files}");
        assert!(has_days || timeline.grid().unwrap().len() == files, "{files}");
        assert_eq!(timeline.days(None, 1).unwrap().0[0].count, count, "{files}");
    }
}
