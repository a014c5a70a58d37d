//! The arguments and value parsers that several commands share. A command's own arguments are in its module
//! below `commands`.

use std::{ffi::OsString, os::unix::ffi::OsStringExt, time::Duration};

use clap::builder::{OsStringValueParser, TypedValueParser};

use crate::terminal::console::Format;
use client::Condition;
pub use rules::units::{parse_age, parse_duration, parse_size};

/// The heading for the global options, so that help lists them apart from a command's own few options.
const GLOBAL: &str = "Global options";

#[derive(clap::Args)]
#[command(next_help_heading = GLOBAL)]
pub struct Global {
    /// Nodes to ask: host, host:port, URL or a comma-separated list; one node of the cluster is enough
    /// [default: found by mDNS]
    // This option and the next may be repeated, because both a shell alias and a pasted hint may have them.
    #[arg(long, global = true, value_name = "HOST", env = "RUSTY_KV_ADDR", overrides_with = "addr")]
    pub addr: Option<String>,
    /// The cluster to use if several are found: its name or a prefix of its id
    #[arg(long, global = true, value_name = "NAME", env = "RUSTY_KV_CLUSTER", overrides_with = "cluster")]
    pub cluster: Option<String>,
    /// How long to try; for uploads and downloads, how long to wait without progress [default: 10s; 30s
    /// without progress; doctor: 15s; wait: 30s; member: 5m]
    #[arg(long, global = true, value_name = "TIME", value_parser = parse_duration)]
    pub timeout: Option<Duration>,
    /// The output format [default: text]
    #[arg(short, long, global = true, value_name = "FORMAT")]
    pub output: Option<Format>,
    /// The same as --output json
    #[arg(long, global = true, conflicts_with = "output")]
    pub json: bool,
    /// Print no messages and no progress bar; errors are still printed
    #[arg(short, long, global = true)]
    pub quiet: bool,
}

#[derive(clap::Args)]
pub struct When {
    /// Only if there is no such key
    #[arg(long, conflicts_with = "if_revision")]
    pub if_absent: bool,
    /// Only if the key still has this modify revision; an absent key has 0
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub if_revision: Option<u64>,
}

#[derive(clap::Args)]
pub struct Ages {
    /// Only keys that were last written longer ago than this: 1y, 4w, 30d, 12h, 10m
    #[arg(long, value_name = "TIME", value_parser = parse_age)]
    pub older_than: Option<Duration>,
    /// Only keys that were last written within this time
    #[arg(long, value_name = "TIME", value_parser = parse_age)]
    pub newer_than: Option<Duration>,
}

/// An argument as raw bytes, which need not be UTF-8.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bytes(pub Vec<u8>);

impl Global {
    /// Returns the format chosen by `--json` or `--output`, or `None` if neither was given.
    pub fn format(&self) -> Option<Format> {
        if self.json { Some(Format::Json) } else { self.output }
    }
}

impl When {
    /// Returns the condition that the flags ask for, or `None` for an unconditional write.
    pub fn condition(&self) -> Option<Condition> {
        if self.if_absent { Some(Condition::Absent) } else { self.if_revision.map(Condition::Revision) }
    }
}

/// Returns the value parser for a `Bytes` argument.
pub fn bytes() -> impl TypedValueParser<Value = Bytes> {
    OsStringValueParser::new().map(|text| Bytes(text.into_vec()))
}

/// Returns the value parser for a prefix or key that selects or restricts what a command changes or grants.
pub fn selector() -> impl TypedValueParser<Value = Bytes> {
    non_empty().map(|text| Bytes(text.into_vec()))
}

/// Like [`selector`], for a name or an id, which must be UTF-8.
pub fn text_selector() -> impl TypedValueParser<Value = String> {
    non_empty().try_map(|text| text.into_string().map_err(|_| "it is not UTF-8"))
}

/// Refuses an empty value, so that a script's unset variable never means "everything" or "the default".
fn non_empty() -> impl TypedValueParser<Value = OsString> {
    OsStringValueParser::new()
        .try_map(|text| if text.is_empty() { Err("it is empty; is a variable not set?") } else { Ok(text) })
}
