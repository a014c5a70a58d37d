//! Formats messages that suggest a command, with values as the command line takes them. No option's value is
//! rounded.

/// The retention rules of a bucket. 0 means no limit.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    pub keep_s: u64,
    pub max_bytes: u64,
    pub deletes_oldest: bool,
}

impl Retention {
    /// Formats the rules as options of `bucket set`; empty if there are no rules.
    pub fn options(self) -> String {
        let mut options = Vec::new();
        if self.keep_s > 0 {
            options.push(format!("--keep {}", span(self.keep_s)));
        }
        if self.max_bytes > 0 {
            options.push(format!("--max {}", exact_size(self.max_bytes)));
        }
        if self.deletes_oldest {
            options.push("--when-full delete-oldest".into());
        }

        options.join(" ")
    }
}

/// Describes a bucket that returns from the trash with only some of its rules.
pub const SOME_RULES_OFF: &str = "without the rules that could delete or refuse its files";

/// Returns advice on how to restore the rules of a deleted bucket. `last_rules` is `None` if they are
/// unknown.
pub fn lost_rules_advice(name: &str, last_rules: Option<Retention>) -> String {
    match last_rules.map(Retention::options) {
        Some(options) => format!("to set those that it had: rusty-kv bucket set {name} {options}"),
        None => format!(
            "if it had any, set them again, such as for a camera: rusty-kv bucket set {name} --when-full delete-oldest"
        ),
    }
}

/// Says that a board's disk cannot hold all files.
pub fn unfit_disk_finding(board: &str, needed_bytes: u64) -> String {
    let needed = approximate_size(needed_bytes);
    format!("the disk of {board} needs {needed} more to hold all files, and nothing is evicted for it")
}

/// Appends advice to an [`unfit_disk_finding`]. `remedy` is the leader's suggestion, and may be empty.
pub fn unfit_disk_message(finding: &str, remedy: &str) -> String {
    let ways_out = format!("{finding}: free or replace that disk");
    if remedy.is_empty() { ways_out } else { format!("{ways_out}, {remedy}") }
}

/// Formats a size for people, such as `1.5 GB`. The units are decimal, like those on the labels of SD cards.
pub fn approximate_size(bytes: u64) -> String {
    let (unit_bytes, unit) = if bytes >= 1_000_000_000 { (1e9, "GB") } else { (1e6, "MB") };
    format!("{:.1} {unit}", bytes as f64 / unit_bytes)
}

/// Formats a size as the command line takes it, without rounding: `20GiB`, `500MB`, `1001B`.
fn exact_size(bytes: u64) -> String {
    let units = [
        (1 << 30, "GiB"),
        (1_000_000_000, "GB"),
        (1 << 20, "MiB"),
        (1_000_000, "MB"),
        (1 << 10, "KiB"),
        (1_000, "kB"),
    ];

    let (unit_bytes, unit) =
        units.into_iter().find(|(unit_bytes, _)| bytes.is_multiple_of(*unit_bytes)).unwrap_or((1, "B"));
    format!("{}{unit}", bytes / unit_bytes)
}

/// Formats a duration as the command line takes it, without rounding: `30d`, `12h`, `90s`.
pub fn span(seconds: u64) -> String {
    let units = [(86_400, "d"), (3_600, "h"), (60, "m")];
    let unit = units.into_iter().find(|(unit_s, _)| seconds.is_multiple_of(*unit_s) && seconds > 0);
    unit.map_or_else(|| format!("{seconds}s"), |(unit_s, unit)| format!("{}{unit}", seconds / unit_s))
}
