//! The arguments of `restore`.

use std::path::PathBuf;

use crate::input::args::{Bytes, selector};

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv restore [OPTIONS] <DIR>")]
pub struct Restore {
    /// The backup directory
    pub dir: PathBuf,
    /// Write the keys as plain files into this folder, without any cluster
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["evict_newer", "access_keys", "dry_run"])]
    pub to: Option<PathBuf>,
    /// Restore only keys that begin with this
    #[arg(long, value_parser = selector())]
    pub prefix: Option<Bytes>,
    /// Restore an older backup, by its number in `rusty-kv backup --list DIR` [default: the newest]
    #[arg(long, value_name = "N")]
    pub number: Option<u64>,
    /// Replace keys whose values differ from the backup; by default they are kept and listed
    ///
    /// If --prefix is the name of a key or a folder, only those are replaced, and no longer names.
    /// A bucket that is restored as a whole also gets the backup's retention and CORS rules.
    #[arg(long)]
    pub overwrite: bool,
    /// With --overwrite: do not ask first, even on a terminal
    #[arg(short, long)]
    pub yes: bool,
    /// Restore old files even if a full bucket with delete-oldest then deletes newer ones
    #[arg(long)]
    pub evict_newer: bool,
    /// Also restore the access keys and the receivers of notifications, with their secrets; revoked and removed ones stay so
    #[arg(long)]
    pub access_keys: bool,
    /// List the keys that would be restored or replaced, and change nothing
    #[arg(long)]
    pub dry_run: bool,
}
