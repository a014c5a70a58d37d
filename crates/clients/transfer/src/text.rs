//! Formats tables, names, sizes and times for people.

use std::time::Duration;

use client::view::short_id;
use console::{Alignment, measure_text_width, pad_str};
use time::{UtcDateTime, macros::format_description};

use super::escape::escape;

pub use rules::cli_values::span;

/// Formats a heading and rows as left-aligned columns, each as wide as its longest cell.
pub fn table<const N: usize>(head: [&str; N], rows: Vec<[String; N]>) -> String {
    columns(&std::iter::once(head.map(String::from)).chain(rows).map(Vec::from).collect::<Vec<_>>())
}

/// Like `table`, for a number of columns that is known only at run time. The first line is the heading.
pub fn columns(lines: &[Vec<String>]) -> String {
    more_columns(lines, &mut Vec::new())
}

/// Formats the next lines of a table that is printed in parts. `widths` has the widths of its columns so far,
/// which only grow.
pub fn more_columns(lines: &[Vec<String>], widths: &mut Vec<usize>) -> String {
    for line in lines {
        widths.resize(widths.len().max(line.len()), 0);
        for (cell, width) in line.iter().zip(widths.iter_mut()) {
            *width = measure_text_width(cell).max(*width);
        }
    }

    let format_line = |line: &Vec<String>| {
        let cells: Vec<_> = line
            .iter()
            .zip(widths.iter())
            .map(|(cell, &width)| pad_str(cell, width, Alignment::Left, None))
            .collect();
        format!("{}\n", cells.join("  ").trim_end())
    };
    lines.iter().map(format_line).collect()
}

/// Returns a sort key that orders names as people count: `pi2` comes before `pi10`.
pub fn natural_order(name: &str) -> (String, Option<u64>) {
    let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
    (stem.to_lowercase(), name[stem.len()..].parse().ok())
}

/// The name to show for a node that may have no name yet.
pub fn name_or_id(name: &str, node_id: u64) -> String {
    if name.is_empty() { short_id(node_id) } else { clean(name) }
}

/// Escapes text so that it is safe to print on a terminal.
pub fn clean(text: &str) -> String {
    escape(text.as_bytes())
}

/// Joins the first ten names, and counts the others, so that the text stays a line.
pub fn first_few(names: &[String], separator: &str) -> String {
    const NAMED_MAX: usize = 10;
    match names.split_at_checked(NAMED_MAX) {
        Some((named, others @ [_, ..])) => format!("{} and {} more", named.join(separator), others.len()),
        _ => names.join(separator),
    }
}

/// Formats a count with its noun: `1 byte`, `2 bytes`.
pub fn counted(n: u64, noun: &str) -> String {
    format!("{n} {noun}{}", if n == 1 { "" } else { "s" })
}

/// Formats a size in whole units, or from 1 GiB on with one decimal: `512 MiB`, `3.0 GiB`.
pub fn size(bytes: u64) -> String {
    const STEP: f64 = 1024.0;
    let mut size = bytes as f64;
    for unit in ["B", "KiB", "MiB"] {
        if size < STEP {
            return format!("{size:.0} {unit}");
        }
        size /= STEP;
    }
    format!("{size:.1} GiB")
}

/// Formats a size with one decimal, for comparing files and folders. [`size`] is coarser, and scripts may
/// rely on its form.
pub fn precise_size(bytes: u64) -> String {
    const STEP: f64 = 1024.0;
    if bytes < 1024 {
        return format!("{bytes} B");
    }

    let mut size = bytes as f64 / STEP;
    for unit in ["KiB", "MiB", "GiB"] {
        // A size that would be rounded to 1024.0 gets the next unit.
        if size < STEP - 0.05 {
            return format!("{size:.1} {unit}");
        }
        size /= STEP;
    }
    format!("{size:.1} TiB")
}

/// Formats a transfer rate: `12.3 MB/s`.
pub fn rate(bytes: u64, time: Duration) -> String {
    format!("{:.1} MB/s", bytes as f64 / 1e6 / time.as_secs_f64().max(0.001))
}

/// Formats a duration in a single unit, rounded down: `61 s`, `10 min`.
pub fn age(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..120_000 => format!("{} s", ms / 1_000),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        _ => format!("{} h", ms / 3_600_000),
    }
}

/// Formats milliseconds since 1970 as RFC 3339 in UTC: `2026-12-20T09:38:12Z`. Saturates at the year 9999.
pub fn timestamp(ms: u64) -> String {
    let time = UtcDateTime::from_unix_timestamp((ms / 1_000) as i64).unwrap_or(UtcDateTime::MAX);
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]Z");
    time.format(format).expect("a date and time has all these fields")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_align_on_a_terminal() {
        let rows = ["前门", "e\u{301}te\u{301}", "front"].map(|name| [name.to_owned(), "ok".to_owned()]);
        assert_eq!(
            table(["NAME", "STATE"], rows.into()),
            "NAME   STATE\n前门   ok\ne\u{301}te\u{301}    ok\nfront  ok\n"
        );
    }

    #[test]
    fn sizes_and_ages_are_short() {
        for (bytes, text) in
            [(0, "0 B"), (1023, "1023 B"), (1536, "2 KiB"), (512 << 20, "512 MiB"), (3 << 30, "3.0 GiB")]
        {
            assert_eq!(size(bytes), text);
        }
        for (ms, text) in
            [(0, "0 ms"), (999, "999 ms"), (61_000, "61 s"), (600_000, "10 min"), (86_400_000, "24 h")]
        {
            assert_eq!(age(ms), text);
        }
    }

    #[test]
    fn precise_sizes_have_one_decimal() {
        let sizes = [1023, 1536, (1 << 20) - 1, 3 << 39].map(precise_size);
        assert_eq!(sizes, ["1023 B", "1.5 KiB", "1.0 MiB", "1.5 TiB"]);
    }

    #[test]
    fn a_time_is_shown_as_it_was_given() {
        for (seconds, text) in
            [(30 * 86_400, "30d"), (12 * 3_600, "12h"), (600, "10m"), (90, "90s"), (0, "0s")]
        {
            assert_eq!(span(seconds), text);
        }
    }

    #[test]
    fn timestamps_are_rfc3339() {
        for (seconds, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_399, "2000-02-28T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (951_868_800, "2000-03-01T00:00:00Z"),
            (1_798_761_599, "2026-12-31T23:59:59Z"),
            (1_830_297_600, "2028-01-01T00:00:00Z"),
            (4_107_542_400, "2100-03-01T00:00:00Z"),
        ] {
            assert_eq!(timestamp(seconds * 1_000 + 999), text);
        }
        assert!(timestamp(u64::MAX).ends_with('Z'), "no clock is too wrong to be shown");
    }
}
