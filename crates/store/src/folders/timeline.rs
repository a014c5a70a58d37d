//! The pictures and videos of a folder that was read in full, in the order of time.
//!
//! A page of them ends at a position in this order, which stays valid while files come and go.

use super::{Day, Entry, File, Kind, Page, ZonedTime};

const DAY_MS: i64 = 86_400_000;
/// Files without a time in their names that were written with shorter pauses came in one upload. They are in
/// the order of names, because several are uploaded at a time.
const UPLOAD_PAUSE_MS: i64 = 10_000;

#[derive(Debug, Default)]
pub struct Timeline {
    /// The oldest one first. Those whose time nobody knows come before all others.
    files: Vec<Item>,
    /// How many these are.
    timeless: usize,
    /// The newest picture and the one before it.
    newest_pictures: Vec<File>,
    utc_offset_s: i64,
}

#[derive(Debug)]
struct Item {
    /// In the viewer's local time.
    at_ms: i64,
    file: File,
}

/// The pictures in a span of time.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// The last one first.
    pub page: Page,
    pub before: Option<File>,
    pub after: Option<File>,
}

impl Timeline {
    /// `utc_offset_s`: by how much the viewer's clock is ahead of UTC.
    pub fn new(files: Vec<File>, utc_offset_s: i64) -> Timeline {
        let shown = files.into_iter().filter(|file| file.kind != Kind::Other);
        let mut files: Vec<Item> =
            shown.map(|file| Item { at_ms: at_ms(&file, utc_offset_s), file }).collect();
        files.sort_by_key(|item| (item.at_ms, item.file.revision));
        let pictures = files.iter().rev().filter(|item| item.file.kind == Kind::Picture);
        let newest_pictures = pictures.take(2).map(|item| item.file.clone()).collect();
        join_uploads(&mut files);
        files.sort_by(|a, b| (a.at_ms, &a.file.key).cmp(&(b.at_ms, &b.file.key)));
        let timeless = files.partition_point(|item| item.file.time.is_none());
        Timeline { files, timeless, newest_pictures, utc_offset_s }
    }

    pub fn newest_picture(&self) -> Option<File> {
        self.newest_pictures.first().cloned()
    }

    pub fn second_newest_picture(&self) -> Option<File> {
        self.newest_pictures.get(1).cloned()
    }

    /// All that have a time, the last one first, if there are no more than so many.
    pub fn all(&self, most: usize) -> Option<Vec<File>> {
        let files = &self.files[self.timeless..];
        (files.len() <= most).then(|| files.iter().rev().map(|item| item.file.clone()).collect())
    }

    /// The last days before a position, the last one first, and the position at which the next ones end.
    ///
    /// Where clocks were changed since, these days may begin an hour beside midnight. Their first and their
    /// last file still identify all days of the viewer that have any.
    pub fn days(&self, before: Option<&[u8]>, most: usize) -> (Vec<Day>, Option<Vec<u8>>) {
        let mut end = before.map_or(self.files.len(), |before| self.first_from(before));
        let mut days = Vec::new();
        while days.len() < most && end > self.timeless {
            let midnight = self.files[end - 1].at_ms.div_euclid(DAY_MS) * DAY_MS;
            let since = |ms| self.files.partition_point(|item| item.at_ms < ms);
            let (first, noon) = (since(midnight), since(midnight + DAY_MS / 2).min(end - 1));
            let [first_file, noon, last] = [first, noon, end - 1].map(|at| self.files[at].file.clone());
            days.push(Day { form: None, first: first_file, noon, last });
            end = first;
        }
        (days, (end > self.timeless).then(|| self.files[end].position()))
    }

    /// The files in a span of time that come before a position.
    pub fn span(&self, [since, until]: [&ZonedTime; 2], before: Option<&[u8]>, most: usize) -> Span {
        let first_from = |at: &ZonedTime| {
            let is_before = |item: &Item| item.file.time.is_none_or(|time| time.is_before(at));
            self.files.partition_point(is_before)
        };
        let begin = first_from(since);
        let end = first_from(until).max(begin);
        let last = before.map_or(end, |before| self.first_from(before).clamp(begin, end));
        let first = last.saturating_sub(most).max(begin);
        let entries = self.files[first..last].iter().rev().map(|item| Entry::File(item.file.clone()));
        Span {
            page: Page {
                entries: entries.collect(),
                next: (first > begin).then(|| self.files[first].position()),
            },
            before: self.files[self.timeless..begin].last().map(|item| item.file.clone()),
            after: self.files.get(end).map(|item| item.file.clone()),
        }
    }

    /// The files before and after this one, which need not be among them.
    pub fn beside(&self, file: &File) -> [Option<File>; 2] {
        let here = self.files.iter().position(|item| item.file.key == file.key);
        let (before, after) = here.map_or_else(
            || {
                let at = at_ms(file, self.utc_offset_s);
                let at = self.files.partition_point(|item| (item.at_ms, &item.file.key) < (at, &file.key));
                (at.checked_sub(1), at)
            },
            |at| (at.checked_sub(1), at + 1),
        );
        [before, Some(after)].map(|at| Some(self.files.get(at?)?.file.clone()))
    }

    fn first_from(&self, limit: &[u8]) -> usize {
        self.files.partition_point(|item| &item.position()[..] < limit)
    }
}

impl Item {
    /// Where it is in the order, as bytes that sort in the same way.
    fn position(&self) -> Vec<u8> {
        let at_ms = self.at_ms.cast_unsigned() ^ 1 << 63;
        [&at_ms.to_be_bytes()[..], self.file.key.as_bytes()].concat()
    }
}

fn at_ms(file: &File, utc_offset_s: i64) -> i64 {
    file.time.map_or(i64::MIN, |time| time.local_ms(utc_offset_s))
}

/// Gives all files of one upload the time of its first one, but none that of another day.
fn join_uploads(files: &mut [Item]) {
    let (mut begun, mut last) = (i64::MIN, i64::MIN);
    for item in files.iter_mut().filter(|item| !item.file.is_dated && item.file.time.is_some()) {
        let at_ms = item.at_ms;
        let is_same_day = at_ms.div_euclid(DAY_MS) == begun.div_euclid(DAY_MS);
        if !is_same_day || at_ms.saturating_sub(last) >= UPLOAD_PAUSE_MS {
            begun = at_ms;
        }
        (last, item.at_ms) = (at_ms, begun);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;
    use crate::folders::{Browser, Folder, Sorting, sorting};

    /// 2026-12-20T00:00:00Z
    const MIDNIGHT_MS: u64 = 1_797_724_800_000;
    const HOUR_MS: u64 = 3_600_000;

    /// For a viewer whose clock is an hour ahead of UTC. Files are written at these hours after midnight in
    /// UTC.
    fn timeline(files: &[(&str, u64)]) -> Timeline {
        timeline_of(files.iter().map(|(name, hour)| (*name, hour * HOUR_MS)))
    }

    /// Files are written so many milliseconds after midnight in UTC.
    fn timeline_of<'a>(files: impl Iterator<Item = (&'a str, u64)>) -> Timeline {
        let store = Fixture::written(files.map(|(name, ms)| (format!("cams/{name}"), MIDNIGHT_MS + ms)));
        match sorting(&Browser::new(store.view(), 3_600), &Folder::new(b"cams/", b"cams/")).unwrap() {
            Sorting::ByTime { timeline, .. } => timeline,
            other => panic!("{other:?}"),
        }
    }

    fn names(files: impl IntoIterator<Item = File>) -> Vec<String> {
        files.into_iter().map(|file| file.key["cams/".len()..].to_owned()).collect()
    }

    const MIXED: [(&str, u64); 7] = [
        ("20261219_110000.jpg", 90),
        ("IMG_20261220_093000.jpg", 90),
        ("2026-12-20T08-00-00.000Z.jpg", 90),
        ("beach.jpg", 9),
        ("clip.mp4", 22),
        ("notes.txt", 1),
        ("sunset.jpg", 23),
    ];

    #[test]
    fn all_kinds_of_names_are_in_one_order_of_time() {
        let timeline = timeline(&MIXED);
        let expected = [
            "sunset.jpg",
            "clip.mp4",
            "beach.jpg",
            "IMG_20261220_093000.jpg",
            "2026-12-20T08-00-00.000Z.jpg",
            "20261219_110000.jpg",
        ];
        assert_eq!(names(timeline.all(6).unwrap()), expected);
        assert_eq!(timeline.all(5), None);
        assert_eq!(timeline.newest_picture().unwrap().key, "cams/sunset.jpg");
    }

    #[test]
    fn what_was_uploaded_together_is_in_the_order_of_names() {
        let files =
            [("2.jpg", 1_000), ("1.jpg", 9_000), ("3.jpg", 18_000), ("0.jpg", 30_000), ("4.jpg", 31_000)];
        let timeline = timeline_of(files.into_iter());
        let all = timeline.all(9).unwrap();
        assert_eq!(timeline.beside(&all[3]).map(|file| file.unwrap().key), ["cams/1.jpg", "cams/3.jpg"]);
        assert_eq!(names(all), ["4.jpg", "0.jpg", "3.jpg", "2.jpg", "1.jpg"]);
        let newest_of = |files: [(&'static str, u64); 2]| timeline_of(files.into_iter()).newest_picture();
        assert_eq!(newest_of([("b.jpg", 1_000), ("a.jpg", 2_000)]).unwrap().key, "cams/a.jpg");
    }

    #[test]
    fn days_are_those_of_the_viewer_and_go_on_where_the_last_ones_ended() {
        let timeline = timeline(&MIXED);
        for most in [1, 2, 9] {
            let (mut days, mut next) = timeline.days(None, most);
            while let Some(before) = next {
                let (more, then) = timeline.days(Some(&before), most);
                days.extend(more);
                next = then;
            }
            let days: Vec<_> = days.into_iter().map(|day| names([day.first, day.noon, day.last])).collect();
            let expected = [
                // 23 o'clock in UTC is the next day.
                ["sunset.jpg"; 3],
                ["2026-12-20T08-00-00.000Z.jpg", "clip.mp4", "clip.mp4"],
                ["20261219_110000.jpg"; 3],
            ];
            assert_eq!(days, expected, "{most}");
        }
    }

    #[test]
    fn a_day_has_pages_and_neighbours() {
        let timeline = timeline(&MIXED);
        let [since, until] = ["2026-12-20T00:00:00+01:00", "2026-12-21T00:00:00+01:00"]
            .map(|text| ZonedTime::read(text).unwrap());
        let (mut found, mut before) = (Vec::new(), None);
        loop {
            let span = timeline.span([&since, &until], before.as_deref(), 3);
            assert_eq!(span.before.unwrap().key, "cams/20261219_110000.jpg");
            assert_eq!(span.after.unwrap().key, "cams/sunset.jpg");
            found.extend(span.page.entries);
            before = span.page.next;
            if before.is_none() {
                break;
            }
        }
        let expected: Vec<_> = timeline.all(9).unwrap()[1..5].iter().cloned().map(Entry::File).collect();
        assert_eq!(found, expected);
        assert_eq!(
            timeline.span([&until, &since], None, 3).page,
            Page::default(),
            "it ends before it begins"
        );
    }

    #[test]
    fn a_file_has_neighbours_in_time_also_if_it_is_no_picture() {
        let timeline = timeline(&MIXED);
        let beside = |file: &File| timeline.beside(file).map(|file| file.map(|file| names([file]).remove(0)));
        let all = timeline.all(9).unwrap();
        assert_eq!(beside(&all[2]), [Some("IMG_20261220_093000.jpg".into()), Some("clip.mp4".into())]);
        assert_eq!(beside(&all[0]), [Some("clip.mp4".into()), None]);
        let other = File { key: "cams/a.txt".into(), kind: Kind::Other, ..all[2].clone() };
        assert_eq!(beside(&other), [Some("IMG_20261220_093000.jpg".into()), Some("beach.jpg".into())]);
    }
}
