//! The days of which a large folder has files, and where the files of a day lie. Both follow from the names.

use serde::Serialize;

use super::{
    Browser, DateTime, Entry, File, Folder, Page, SCAN_BYTES, Stamp, ZonedTime, backwards, forwards,
};
use crate::{error::Result, keys::prefix_end};

/// Files without a date that are passed one by one. Then all are passed that begin with the same character.
const PASSED_SINGLY_MAX: usize = 16;
/// The most days, folders and files without a date that are looked at for one answer.
const STEPS_MAX: usize = 200;

/// The files of one day. Names may have timestamps in UTC, and then these files belong to two days of the
/// viewer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Day {
    /// The form of their names (see [`Stamp::form`]), if the folder has files of other forms, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub form: Option<String>,
    pub first: File,
    /// The first one after noon by the viewer's clock, when there is most to see.
    pub noon: File,
    pub last: File,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Days {
    /// The last one first.
    pub days: Vec<Day>,
    /// Folders below that were met on the way.
    pub folders: Vec<String>,
    /// There are files whose names have no date.
    pub has_others: bool,
    /// The limit at which the next days end; `None` after the first one.
    pub next: Option<Vec<u8>>,
}

/// The last days before the key `end`. `is_mixed`: names have several forms, or some have no timestamp.
pub fn days(
    browser: &Browser<'_>,
    folder: &Folder<'_>,
    end: &[u8],
    most: usize,
    is_mixed: bool,
) -> Result<Days> {
    let (mut found, mut end, mut others) = (Days::default(), end.to_vec(), Others::default());
    for _ in 0..STEPS_MAX {
        if found.days.len() == most {
            break;
        }
        let Some((last, head)) = browser.view.last_before(folder.readable, &end)? else { return Ok(found) };
        if let Some(below) = folder.below(&last) {
            found.folders.extend(String::from_utf8(below.to_vec()));
            end = below.to_vec();
            continue;
        }
        let Some(stamp) = Stamp::of(&last[folder.name.len()..]) else {
            found.has_others = true;
            end = others.pass(folder, &last);
            continue;
        };
        let name = &last[folder.name.len()..];
        let date = &last[..folder.name.len() + stamp.end];
        let noon = DateTime { hour: 12, minute: 0, second: 0, ..stamp.datetime };
        let noon = ZonedTime {
            local: noon,
            in_utc: DateTime::of_unix(noon.unix() - browser.utc_offset_s).unwrap_or(noon),
        };
        let noon = [folder.name, &stamp.since(name, &noon)].concat();
        let from = |key: &[u8]| -> Result<Option<File>> {
            let found = browser.view.list(folder.readable, key, 1, SCAN_BYTES)?.pop();
            let found = found.filter(|(key, _)| key.starts_with(date));
            Ok(found.and_then(|(key, head)| File::of(browser, &key, &head)))
        };
        let form = if is_mixed { String::from_utf8(stamp.form(name)).ok() } else { None };
        if let (Some(first), Some(last)) = (from(date)?, File::of(browser, &last, &head)) {
            let noon = from(&noon)?.unwrap_or_else(|| last.clone());
            let [first, noon, last] = [first, noon, last].map(File::on_named_day);
            found.days.push(Day { form, first, noon, last });
        }
        end = date.to_vec();
    }
    found.next = Some(end);
    Ok(found)
}

/// The keys between which the files of a span of time lie whose names have this form. Without one, it is that
/// of the last name with a date; `None` if there is no such name.
pub fn span(
    browser: &Browser<'_>,
    folder: &Folder<'_>,
    form: &str,
    [since, until]: [&ZonedTime; 2],
) -> Result<Option<[Vec<u8>; 2]>> {
    let between = |stamp: Stamp, name: &[u8]| {
        Some([since, until].map(|at| [folder.name, &stamp.since(name, at)].concat()))
    };
    if !form.is_empty() {
        return Ok(Stamp::of(form.as_bytes()).and_then(|stamp| between(stamp, form.as_bytes())));
    }
    let mut end = prefix_end(folder.readable);
    let mut others = Others::default();
    for _ in 0..STEPS_MAX {
        let Some((last, _)) = browser.view.last_before(folder.readable, &end)? else { break };
        if let Some(below) = folder.below(&last) {
            end = below.to_vec();
            continue;
        }
        let name = &last[folder.name.len()..];
        if let Some(stamp) = Stamp::of(name) {
            return Ok(between(stamp, name));
        }
        end = others.pass(folder, &last);
    }
    Ok(None)
}

/// The last file before a span and the first one after it, which lead to other days. `from` and `end` are those
/// that [`span`] has found for a time that begins at `since`.
///
/// Files whose names have another form say nothing about other days, and are left out.
pub fn beside(
    browser: &Browser<'_>,
    folder: &Folder<'_>,
    since: &ZonedTime,
    [from, end]: [&[u8]; 2],
) -> Result<[Option<File>; 2]> {
    let is_of_form = |file: &File| {
        let name = &file.key.as_bytes()[folder.name.len()..];
        Stamp::of(name).is_some_and(|stamp| stamp.since(name, since) == from[folder.name.len()..])
    };
    let before = backwards(browser, folder, folder.readable, from, 1)?;
    let after = forwards(browser, folder, end, &prefix_end(folder.readable), 1)?;
    Ok([before, after].map(|page| first_file(page).filter(is_of_form).map(File::on_named_day)))
}

fn first_file(page: Page) -> Option<File> {
    page.entries.into_iter().find_map(|entry| match entry {
        Entry::File(file) => Some(file),
        Entry::Folder { .. } => None,
    })
}

/// Files that are passed because they are not looked for.
#[derive(Default)]
struct Others {
    singly: usize,
}

impl Others {
    /// Where to go on before such a file.
    fn pass(&mut self, folder: &Folder<'_>, key: &[u8]) -> Vec<u8> {
        self.singly += 1;
        if self.singly <= PASSED_SINGLY_MAX {
            return key.to_vec();
        }
        self.singly = 0;
        key[..(folder.name.len() + 1).min(key.len())].to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;
    use crate::folders::samples;

    fn all(keys: &[String], most: usize) -> Days {
        let store = Fixture::named(keys.iter().map(String::as_str));
        let folder = Folder::new(b"cams/", b"cams/").of_camera(store.view()).unwrap();
        let browser = Browser::new(store.view(), 3_600);
        let (mut all, mut end) = (Days::default(), Some(b"cams0".to_vec()));
        while let Some(next) = end {
            let page = days(&browser, &folder, &next, most, true).unwrap();
            all.days.extend(page.days);
            all.folders.extend(page.folders);
            all.has_others |= page.has_others;
            end = page.next;
        }
        all
    }

    fn times(days: &Days) -> Vec<(&str, &str)> {
        days.days.iter().map(|day| (&day.first.key[5..], &day.last.key[5..])).collect()
    }

    #[test]
    fn each_day_is_found_with_its_first_and_its_last_picture() {
        let mut keys = samples::minutes("cams/", 18..=20);
        keys.retain(|key| !key.contains("19T"));
        keys.extend(["cams/README.txt", "cams/front/2026-12-31.jpg", "cams/zoo.jpg"].map(str::to_owned));
        for most in [1, 2, 50] {
            let found = all(&keys, most);
            let expected = [
                ("2026-12-20T00-00-00.000Z.jpg", "2026-12-20T23-59-00.000Z.jpg"),
                ("2026-12-18T00-00-00.000Z.jpg", "2026-12-18T23-59-00.000Z.jpg"),
            ];
            assert_eq!(times(&found), expected);
            assert_eq!(found.days[1].noon.key, "cams/2026-12-18T11-00-00.000Z.jpg");
            assert_eq!(found.folders, ["cams/front/"]);
            assert!(found.has_others);
        }
    }

    #[test]
    fn folders_of_a_day_are_days_and_many_other_files_are_passed() {
        let folders = ["cams/2026/12/19/1.jpg", "cams/2026/12/20/1.jpg", "cams/2026/12/20/2.jpg"];
        let mut keys: Vec<String> = folders.map(str::to_owned).into();
        keys.extend((0..3_000).map(|number| format!("cams/IMG_{number:04}.jpg")));
        let found = all(&keys, 50);
        let expected = [("2026/12/20/1.jpg", "2026/12/20/2.jpg"), ("2026/12/19/1.jpg", "2026/12/19/1.jpg")];
        assert_eq!(times(&found), expected);
        assert!(found.folders.is_empty() && found.has_others);
    }

    #[test]
    fn days_report_their_name_form() {
        let keys = ["cams/2026-12-20T10-00-00.000Z.jpg", "cams/IMG_20261218_100000.jpg", "cams/20261219.jpg"];
        let found = all(&keys.map(str::to_owned), 50);
        let forms: Vec<_> = found.days.iter().map(|day| day.form.as_deref().unwrap()).collect();
        assert_eq!(forms, ["IMG_20000101_000000", "20000101", "2000-01-01T00-00-00Z"]);
    }

    #[test]
    fn the_files_of_a_viewers_day_lie_between_two_names() {
        let keys = samples::minutes("cams/", 18..=20);
        let store = Fixture::named(keys.iter().map(String::as_str).chain(["cams/snap_20261219_120000.jpg"]));
        let folder = Folder::new(b"cams/", b"cams/");
        let [since, until] = ["2026-12-19T00:00:00+01:00", "2026-12-20T00:00:00+01:00"]
            .map(|text| ZonedTime::read(text).unwrap());
        let browser = Browser::new(store.view(), 3_600);
        let span = |form| span(&browser, &folder, form, [&since, &until]).unwrap();
        let [from, end] = span("2000-01-01T00-00-00Z").unwrap();
        let page = backwards(&browser, &folder, &from, &end, 2_000).unwrap();
        assert_eq!((page.entries.len(), page.next), (1_440, None));
        let expected = ["cams/snap_20261219_000000", "cams/snap_20261220_000000"];
        let expected = Some(expected.map(|key| key.as_bytes().to_vec()));
        assert_eq!((span("snap_20000101_000000"), span("")), (expected.clone(), expected));
        assert_eq!(span("no form"), None);
    }

    #[test]
    fn the_files_beside_a_day_are_found_if_their_names_have_its_form() {
        let keys = samples::minutes("cams/", 18..=20);
        let store = Fixture::named(keys.into_iter().chain(["cams/snap_20261224_000000".to_owned()]));
        let (browser, folder) = (Browser::new(store.view(), 3_600), Folder::new(b"cams/", b"cams/"));
        let beside = |day: &str, next: &str| {
            let [since, until] =
                [day, next].map(|day| ZonedTime::read(&format!("{day}T00:00:00+01:00")).unwrap());
            let [from, end] =
                span(&browser, &folder, "2000-01-01T00-00-00Z", [&since, &until]).unwrap().unwrap();
            beside(&browser, &folder, &since, [&from, &end]).unwrap().map(|file| file.map(|file| file.key))
        };
        let key = |name: &str| Some(format!("cams/{name}-00.000Z.jpg"));
        assert_eq!(
            beside("2026-12-19", "2026-12-20"),
            [key("2026-12-18T22-59"), key("2026-12-19T23-00")],
            "names have timestamps in UTC"
        );
        assert_eq!(beside("2026-12-21", "2026-12-22"), [key("2026-12-20T22-59"), None]);
    }
}
