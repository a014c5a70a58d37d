//! The arguments of `trash`.

use std::time::Duration;

use clap::Subcommand;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use crate::input::args::{Bytes, bytes, parse_age, selector};

#[derive(Subcommand)]
pub enum Trash {
    /// Show what was deleted or replaced, when, and by whom
    #[command(visible_alias = "ls")]
    List(ListTrash),
    /// Bring files back, with their headers and times
    ///
    /// Each key gets back the last contents that it has lost. If it has other contents now, the old file gets a free
    /// name beside it. The command can be repeated.
    Restore(RestoreTrash),
    /// Delete what is in the trash for good; for admins
    Empty(EmptyTrash),
}

#[derive(clap::Args)]
pub struct ListTrash {
    /// A key, a folder, or what keys begin with [default: all trashes]
    #[arg(value_parser = bytes())]
    pub prefix: Option<Bytes>,
    /// Only what was deleted or replaced since then: 2h, 3d, or a time such as 2026-12-20T09:30:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    pub since: Option<Since>,
    /// Also show files that were moved or restored, or replaced by the same contents
    #[arg(short, long)]
    pub all: bool,
}

#[derive(clap::Args)]
pub struct RestoreTrash {
    /// A key or a folder
    #[arg(value_parser = selector(), value_name = "NAME")]
    pub prefix: Bytes,
    /// Take all keys that begin with NAME, so that photos/ann includes photos/anna/
    #[arg(long = "prefix", requires = "prefix")]
    pub is_prefix: bool,
    /// Bring back the first contents that each key has lost since then: 2h, 3d, or a time such as 2026-12-20T09:30:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    pub since: Option<Since>,
    /// Replace what the keys have now, which goes to the trash
    #[arg(long, requires = "since")]
    pub overwrite: bool,
    /// Only show what would be restored, and what would exceed the bucket's --max
    #[arg(long)]
    pub dry_run: bool,
}

#[derive(clap::Args)]
pub struct EmptyTrash {
    /// A key or a folder [default: all trashes]
    #[arg(value_parser = selector(), value_name = "NAME")]
    pub prefix: Option<Bytes>,
    /// Take all keys that begin with NAME, so that photos/ann includes photos/anna/
    #[arg(long = "prefix", requires = "prefix")]
    pub is_prefix: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
}

/// The value of `--since`: an age, or a point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Since {
    Ago(Duration),
    /// Milliseconds since 1970.
    Time(u64),
}

impl Since {
    /// Returns the time in milliseconds since 1970. `now_ms` must come from a board's clock, like the times
    /// in a trash.
    pub fn ms(self, now_ms: u64) -> u64 {
        match self {
            Since::Ago(age) => now_ms.saturating_sub(u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
            Since::Time(ms) => ms,
        }
    }
}

fn parse_since(text: &str) -> Result<Since, String> {
    match OffsetDateTime::parse(text, &Rfc3339) {
        Ok(time) => Ok(Since::Time(u64::try_from(time.unix_timestamp_nanos() / 1_000_000).unwrap_or(0))),
        Err(_) if text.contains(['-', ':']) => {
            Err("a time must exist, and have its date, seconds and zone, as in 2026-12-20T09:30:00Z or 2026-12-20T10:30:00+01:00".into())
        }
        Err(_) => parse_age(text).map(Since::Ago),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_is_an_age_or_a_time() {
        let ms = |text| parse_since(text).map(|since| since.ms(10_000_000));
        assert_eq!(ms("2h"), Ok(2_800_000));
        assert_eq!(ms("1970-01-01T01:00:01.5+01:00"), Ok(1_500));
        assert!(ms("2026-12-20").unwrap_err().contains("zone"));
        assert!(ms("2026-02-29T00:00:00Z").unwrap_err().contains("must exist"));
    }
}
