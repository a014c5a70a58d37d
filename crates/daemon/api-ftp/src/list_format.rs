//! Formats the lines of listings, without any I/O. Times are in UTC.

use store::WallTime;
use time::{OffsetDateTime, macros::format_description};

use crate::{
    command::{FACTS, ListFormat},
    listing::{EntryFacts, Listing},
};

/// The last second that a year of four digits can show.
const UNIX_TIME_MAX_S: u64 = 253_402_300_799;

/// Formats a whole listing, with CRLF after each line.
pub fn listing(format: ListFormat, selected: &[&str], listing: &Listing, now: WallTime) -> String {
    listing.iter().map(|((name, _), facts)| line(format, selected, name, facts, now) + "\r\n").collect()
}

/// Formats one entry, without a line ending. `selected` names the facts that [`ListFormat::Facts`] shows.
pub fn line(format: ListFormat, selected: &[&str], name: &str, facts: &EntryFacts, now: WallTime) -> String {
    let size = facts.size;
    match format {
        ListFormat::Names => name.to_owned(),
        ListFormat::Facts => {
            let kind = if facts.is_folder { "dir" } else { "file" };
            let values = [kind.to_owned(), size.to_string(), timestamp(facts.written)];
            let shown = FACTS.iter().zip(values).filter(|(fact, _)| selected.contains(*fact));
            shown.map(|(fact, value)| format!("{fact}={value};")).collect::<String>() + " " + name
        }
        ListFormat::Long => {
            let mode = if facts.is_folder { "drwxr-xr-x" } else { "-rw-r--r--" };
            let written = utc(facts.written);
            let date = if written.year() == utc(now).year() {
                written.format(format_description!("[month repr:short] [day] [hour]:[minute]"))
            } else {
                written.format(format_description!("[month repr:short] [day] [year]"))
            };
            let date = date.expect("the date is complete");

            // The three constants are the link count, the owner and the group.
            format!("{mode} {:>12} {:>12} {:>12} {size:>14} {date:>12} {name}", 1, 0, 0)
        }
    }
}

/// Formats a time as `20261220093812` (RFC 3659, section 2.3).
pub fn timestamp(time: WallTime) -> String {
    utc(time)
        .format(format_description!("[year][month][day][hour][minute][second]"))
        .expect("the date is complete")
}

fn utc(time: WallTime) -> OffsetDateTime {
    OffsetDateTime::from_unix_timestamp((time.ms / 1_000).min(UNIX_TIME_MAX_S) as i64)
        .expect("the year has four digits")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats() {
        let at = |ms| WallTime { ms, is_certain: true };
        let now = at(1_797_759_492_345);
        let file = EntryFacts { is_folder: false, size: 7, written: now };
        let words = |facts| {
            line(ListFormat::Long, &[], "a", facts, now).split_whitespace().collect::<Vec<_>>().join(" ")
        };

        assert_eq!(words(&file), "-rw-r--r-- 1 0 0 7 Dec 20 09:38 a");
        let folder = EntryFacts::folder(at(0));
        assert_eq!(words(&folder), "drwxr-xr-x 1 0 0 0 Jan 01 1970 a");

        assert_eq!(
            line(ListFormat::Facts, &FACTS, "a", &file, now),
            "type=file;size=7;modify=20261220093812; a"
        );
        assert_eq!(line(ListFormat::Facts, &["size"], "a", &file, now), "size=7; a");
        assert_eq!(timestamp(at(u64::MAX)), "99991231235959");
    }
}
