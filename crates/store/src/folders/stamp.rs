//! Times in the names of files. Nearly every camera writes them there, each in its own form:
//! `2026-12-20T09-38-12.345Z.jpg`, `IMG_20261220_093812.jpg`, `Front_00_20261220093812.jpg`, and with a
//! folder for each day `2026/12/20/093812.jpg`.
//!
//! Names of one form sort by time. So the files of some time are found by names, without reading others.

use super::datetime::{DateTime, Time, ZonedTime, number};

const YEARS: std::ops::Range<u16> = 2_000..2_100;
/// What stands between the parts of a date, between date and time, and between the parts of a time.
const IN_DATE: &[u8] = b"-_./";
const BEFORE_TIME: &[u8] = b"T_-. /";
const IN_TIME: &[u8] = b"-_.:";
const FIRST: DateTime = DateTime { year: 2_000, month: 1, day: 1, hour: 0, minute: 0, second: 0 };

/// A date in a name, with the time of day if that follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    pub datetime: DateTime,
    pub has_time: bool,
    /// Otherwise it is taken as the viewer's local time.
    pub is_utc: bool,
    /// Where the date begins and ends in the name.
    pub begin: usize,
    pub end: usize,
    /// Marks as in the constants above.
    marks: [Option<u8>; 3],
}

impl Stamp {
    /// The first date in a name.
    pub fn of(name: &[u8]) -> Option<Stamp> {
        let begins = |at: &usize| *at == 0 || !name[at - 1].is_ascii_digit();
        (0..name.len()).filter(begins).find_map(|at| Stamp::at(name, at))
    }

    fn at(name: &[u8], begin: usize) -> Option<Stamp> {
        let mut rest = Rest { name, at: begin };
        let year = rest.number(4).filter(|year| YEARS.contains(year))?;
        let in_date = rest.mark(IN_DATE);
        let month = rest.number(2)? as u8;
        if rest.mark(IN_DATE) != in_date {
            return None;
        }
        let day = rest.number(2)? as u8;
        let end = rest.at;
        let date = DateTime { year, month, day, hour: 0, minute: 0, second: 0 };
        let time = rest.time(date);
        let (datetime, before_time, in_time, is_utc) = time.unwrap_or((date, None, None, false));
        // A number that goes on is no date.
        let is_complete = time.is_some() || !name.get(end).is_some_and(u8::is_ascii_digit);
        (datetime.is_possible() && is_complete).then_some(Stamp {
            datetime,
            has_time: time.is_some(),
            is_utc,
            begin,
            end,
            marks: [in_date, before_time, in_time],
        })
    }

    /// The first name of this form with the given time or a later one, without its suffix.
    pub fn since(&self, name: &[u8], at: &ZonedTime) -> Vec<u8> {
        let DateTime { year, month, day, hour, minute, second } =
            if self.is_utc { at.in_utc } else { at.local };
        let [in_date, before_time, in_time] =
            self.marks.map(|mark| mark.map_or(String::new(), |mark| char::from(mark).to_string()));
        let mut text = format!("{year:04}{in_date}{month:02}{in_date}{day:02}");
        if self.has_time {
            text += &format!("{before_time}{hour:02}{in_time}{minute:02}{in_time}{second:02}");
        }
        [&name[..self.begin], text.as_bytes()].concat()
    }

    /// The first name of this form, which stands for the form: `IMG_20000101_000000`.
    pub fn form(&self, name: &[u8]) -> Vec<u8> {
        let mut first = self.since(name, &ZonedTime { local: FIRST, in_utc: FIRST });
        first.extend(self.is_utc.then_some(b'Z'));
        first
    }

    pub fn time(&self) -> Time {
        Time { datetime: self.datetime, ms: 0, is_utc: self.is_utc }
    }
}

/// The time in a path of a Dahua camera. A channel and a file type lie between the date and the time of day, so
/// these names sort by time only within a channel, and their [`Stamp`] has the date alone.
pub fn dahua_time(key: &[u8]) -> Option<Time> {
    let file = key.iter().rposition(|byte| *byte == b'/')? + 1;
    let flags = file + key[file..].iter().position(|byte| *byte == b'[')?;
    // `21.21.26[M]`, or a video's `21.21.26-21.22.00[M]`. Otherwise the time begins in the folders: `21/21/26[M]`.
    let begin = file.min(flags.checked_sub("21.21.26".len())?);
    let folders = key[..begin].strip_suffix(b"/")?;
    let date =
        folders.rsplit(|byte| *byte == b'/').filter(|folder| is_date_folder(folder)).find_map(Stamp::of)?;
    let mut rest = Rest { name: key, at: begin };
    let hour = rest.number(2)? as u8;
    let mut next = || rest.mark(b"/.").and_then(|_| rest.number(2)).map(|number| number as u8);
    let datetime = DateTime { hour, minute: next()?, second: next()?, ..date.datetime };
    datetime.is_possible().then_some(Time { datetime, ms: 0, is_utc: false })
}

/// Whether a folder of this name is one of those that a camera begins each year or each day.
pub fn is_date_folder(folder: &[u8]) -> bool {
    let mut rest = Rest { name: folder, at: 0 };
    let is_year = rest.number(4).is_some_and(|year| YEARS.contains(&year));
    let is_over = |rest: &Rest<'_>| rest.at == folder.len();
    if !is_year || is_over(&rest) {
        return is_year;
    }
    for highest in [12, 31] {
        rest.mark(IN_DATE);
        if !rest.number(2).is_some_and(|number| (1..=highest).contains(&number)) {
            return false;
        }
        if is_over(&rest) {
            return true;
        }
    }
    false
}

/// What of a name is still to be read.
struct Rest<'a> {
    name: &'a [u8],
    at: usize,
}

impl Rest<'_> {
    fn number(&mut self, digits: usize) -> Option<u16> {
        let number = number(self.name.get(self.at..self.at + digits)?)?;
        self.at += digits;
        Some(number)
    }

    fn mark(&mut self, known: &[u8]) -> Option<u8> {
        let mark = *self.name.get(self.at).filter(|byte| known.contains(byte))?;
        self.at += 1;
        Some(mark)
    }

    /// The date with the time of day that follows, the marks in it, and whether it is in UTC.
    fn time(&mut self, date: DateTime) -> Option<(DateTime, Option<u8>, Option<u8>, bool)> {
        let before = self.mark(BEFORE_TIME);
        let hour = self.number(2)? as u8;
        let between = self.mark(IN_TIME);
        let minute = self.number(2)? as u8;
        if self.mark(IN_TIME) != between {
            return None;
        }
        let second = self.number(2)? as u8;
        let datetime = DateTime { hour, minute, second, ..date };
        let fraction = Rest { at: self.at, ..*self }.fraction();
        let is_utc = self.name.get(fraction.unwrap_or(self.at)) == Some(&b'Z');
        datetime.is_possible().then_some((datetime, before, between, is_utc))
    }

    /// The end of the milliseconds, if they follow.
    fn fraction(mut self) -> Option<usize> {
        self.mark(b".,");
        self.number(3).map(|_| self.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(name: &str) -> Option<String> {
        Stamp::of(name.as_bytes()).filter(|stamp| stamp.has_time).map(|stamp| stamp.time().to_string())
    }

    #[test]
    fn camera_timestamps_are_parsed() {
        assert_eq!(parsed("2026-12-20T09-38-12.345Z.jpg").as_deref(), Some("2026-12-20T09:38:12Z"));
        for name in [
            "IMG_20261220_093812.jpg",
            "Front_00_20261220093812.jpg",
            "192.168.1.64_01_20261220093812345_MOTION.jpg",
            "2026-12-20 09.38.12.png",
            "2026_12_20-09_38_12",
            "2026/12/20/093812.jpg",
            "2026-12-20/09-38-12.jpg",
            "2026-12-20T09:38:12+01:00.jpg",
        ] {
            assert_eq!(parsed(name).as_deref(), Some("2026-12-20T09:38:12"), "{name}");
        }
    }

    #[test]
    fn dahua_paths_have_a_time() {
        let parsed = |rest: &str| dahua_time(format!("cams/7K01/2026-12-25/{rest}").as_bytes());
        for rest in [
            "001/jpg/21/22/26[M][0@0][0].jpg",
            "001/jpg/21/22.26[R][0@0][0].jpg",
            "001/jpg/21/21.22.26[M][0@0][0].jpg",
            "pic_001/21.22.26[M][0@0][0].jpg",
            "001/dav/21/21.22.26-21.23.00[M][0@0][0].mp4",
        ] {
            assert_eq!(parsed(rest).unwrap().to_string(), "2026-12-25T21:22:26", "{rest}");
        }
        for rest in
            ["001/jpg/25/22/26[M].jpg", "001/jpg/121/22/26[M].jpg", "21/22/26.jpg", "photo[1].jpg", "[", ""]
        {
            assert_eq!(parsed(rest), None, "{rest}");
        }
        assert_eq!(dahua_time(b"cams/001/jpg/21/22/26[M].jpg"), None);
        assert_eq!(dahua_time(b"a/["), None);
    }

    #[test]
    fn other_numbers_are_no_times() {
        for name in [
            "",
            "IMG_0001.jpg",
            "1797759492.jpg",
            "1797759492345.jpg",
            "2026-13-01.jpg",
            "12026-12-20.jpg",
            "2026-12_20.jpg",
            "202612.jpg",
            "202612201.jpg",
            "\u{202e}gpj.2026",
        ] {
            assert_eq!(Stamp::of(name.as_bytes()), None, "{name}");
        }
        let without_time = Stamp::of(b"2026-12-20-001.jpg").unwrap();
        assert!(!without_time.has_time && without_time.time().to_string() == "2026-12-20T00:00:00");
    }

    #[test]
    fn the_files_of_a_time_are_found_by_names_of_the_same_form() {
        let midnight = ZonedTime::read("2026-12-21T00:00:00+01:00").unwrap();
        let since = |name: &str| {
            let beginning = Stamp::of(name.as_bytes()).unwrap().since(name.as_bytes(), &midnight);
            String::from_utf8(beginning).unwrap()
        };
        assert_eq!(since("2026-12-01T09-38-12.345Z.jpg"), "2026-12-20T23-00-00");
        assert_eq!(since("IMG_20260101_093812.jpg"), "IMG_20261221_000000");
        assert_eq!(since("2026/12/20/093812.jpg"), "2026/12/21/000000");
        assert_eq!(since("2026-12-20-001.jpg"), "2026-12-21");
    }

    #[test]
    fn form_is_its_first_name() {
        for (name, expected) in [
            ("2026-12-01T09-38-12.345Z.jpg", "2000-01-01T00-00-00Z"),
            ("IMG_20260101_093812.jpg", "IMG_20000101_000000"),
            ("2026/12/20/1.jpg", "2000/01/01"),
        ] {
            let form = Stamp::of(name.as_bytes()).unwrap().form(name.as_bytes());
            assert_eq!(str::from_utf8(&form).unwrap(), expected);
            assert_eq!(Stamp::of(&form).unwrap().form(&form), form, "{name}");
        }
    }

    #[test]
    fn folders_of_a_year_or_a_day_are_known_by_their_names() {
        for name in ["2026", "202612", "2026-12", "20261220", "2026-12-20", "2026_12_20"] {
            assert!(is_date_folder(name.as_bytes()), "{name}");
        }
        for name in ["", "1", "12", "1850", "2026-", "2026-99", "2026-12-20-1", "2026 in Rome", "front"] {
            assert!(!is_date_folder(name.as_bytes()), "{name}");
        }
    }
}
