//! The commands that save the whole cluster and bring it back.

use std::path::PathBuf;

use super::{Bytes, bytes};

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv backup [OPTIONS] <DIR>")]
pub struct Backup {
    /// The directory of the backup; what it has already is not fetched again
    pub dir: PathBuf,
    /// Save only keys that begin with this
    #[arg(long, value_parser = bytes(), conflicts_with_all = ["verify", "list"])]
    pub prefix: Option<Bytes>,
    /// Keep this many backups in the directory and delete older ones; the directory remembers it, with --prefix for that prefix only [default: as last
    /// time, at first 7]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), conflicts_with_all = ["verify", "list"])]
    pub keep: Option<u32>,
    /// Make a backup, and end the protection of backup N, which stays because its successor had under half its keys
    #[arg(long, value_name = "N", conflicts_with_all = ["verify", "list"])]
    pub release: Vec<u64>,
    /// Save the private keys of a closed cluster's authorities as well, so that a new cluster can go on with its
    /// logins; only root on a board can
    #[arg(long, conflicts_with_all = ["verify", "list"])]
    pub authority: bool,
    /// Read a backup from its disk and check that it is intact, without asking the cluster
    #[arg(long)]
    pub verify: bool,
    /// Show the backups in the directory, without asking the cluster
    #[arg(long, conflicts_with = "verify")]
    pub list: bool,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv restore [OPTIONS] <DIR>")]
pub struct Restore {
    /// The directory of the backup
    pub dir: PathBuf,
    /// Bring back only keys that begin with this
    #[arg(long, value_parser = bytes())]
    pub prefix: Option<Bytes>,
    /// Bring back an older backup, by its number in `rusty-kv backup --list DIR` [default: the newest]
    #[arg(long, value_name = "N")]
    pub number: Option<u64>,
    /// Replace keys that have other bytes now; otherwise they stay, and are named
    #[arg(long)]
    pub overwrite: bool,
    /// Also bring back old files for which a full bucket with delete-oldest deletes newer ones
    #[arg(long)]
    pub evict_newer: bool,
    /// Bring back the access keys as well, with their secrets; revoked ones stay revoked
    #[arg(long)]
    pub access_keys: bool,
}
