//! The commands that read, list and delete keys.

use std::{num::NonZeroUsize, time::Duration};

use super::{Bytes, When, bytes, units::parse_age};

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv get [OPTIONS] <KEY>")]
pub struct Get {
    /// The key to read
    #[arg(value_parser = bytes())]
    pub key: Bytes,
    /// Print all keys that begin with KEY, each followed by its value on the next line
    #[arg(long)]
    pub prefix: bool,
    /// Write binary values even to a terminal
    #[arg(long)]
    pub force: bool,
}

#[derive(clap::Args)]
#[command(
    override_usage = "rusty-kv delete [OPTIONS] <KEY>...\n       rusty-kv delete [OPTIONS] --prefix <PREFIX>",
    mut_arg("if_absent", |arg| arg.help("Never deletes anything; accepted for compatibility"))
)]
pub struct Delete {
    /// The keys to remove
    #[arg(value_parser = bytes(), required_unless_present = "prefix", value_name = "KEY")]
    pub keys: Vec<Bytes>,
    /// Remove all keys that begin with this, after showing their number and asking for confirmation
    #[arg(long, value_parser = bytes(), conflicts_with = "keys")]
    pub prefix: Option<Bytes>,
    /// Each KEY may be a folder: remove all keys below KEY/, after asking as with --prefix
    #[arg(short, long, short_alias = 'R', conflicts_with_all = ["prefix", "if_absent", "if_revision"])]
    pub recursive: bool,
    /// Exit with 0 even if there is no such key; this does not replace --yes
    #[arg(short, long, conflicts_with_all = ["if_absent", "if_revision"])]
    pub force: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    /// With -r or --prefix: only show what would be deleted
    #[arg(long)]
    pub dry_run: bool,
    /// Allow an empty prefix, which means every key
    #[arg(long, conflicts_with = "keys")]
    pub all: bool,
    #[command(flatten)]
    pub ages: Ages,
    /// With an age: also delete keys whose time comes from a clock that was not synchronized
    #[arg(long)]
    pub trust_clock: bool,
    #[command(flatten)]
    pub condition: When,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv list [OPTIONS] [PREFIX]")]
pub struct List {
    /// Only keys that begin with this
    #[arg(value_parser = bytes())]
    pub prefix: Option<Bytes>,
    /// Show only this many levels below the prefix, and each deeper folder as one line
    #[arg(short, long, value_name = "N", alias = "max-depth", conflicts_with_all = ["older_than", "newer_than"])]
    pub depth: Option<NonZeroUsize>,
    /// List at most this many keys
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub limit: Option<u64>,
    /// Start after this key
    #[arg(long, value_name = "KEY", value_parser = bytes())]
    pub after: Option<Bytes>,
    /// Show size, modify revision and create revision before each key; on a terminal also the time of the
    /// last write, in UTC
    #[arg(short, long, conflicts_with = "null")]
    pub long: bool,
    /// Write raw keys, each followed by a zero byte
    #[arg(short = '0', long)]
    pub null: bool,
    #[command(flatten)]
    pub ages: Ages,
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
