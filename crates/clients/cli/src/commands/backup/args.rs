//! The arguments of `backup`.

use std::path::PathBuf;

use crate::input::args::{Bytes, bytes, selector};

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv backup [OPTIONS] <DIR>\n       rusty-kv backup --list <DIR> [KEY]")]
pub struct Backup {
    /// The backup directory; data that it already holds is not downloaded again
    pub dir: PathBuf,
    /// With --list: show which backups have which version of this file
    #[arg(value_parser = bytes())]
    pub key: Option<Bytes>,
    /// Save only keys that begin with this
    #[arg(long, value_parser = selector(), conflicts_with_all = ["verify", "list"])]
    pub prefix: Option<Bytes>,
    /// Keep this many backups in the directory and delete older ones; from 7 on, weekly and monthly ones with deleted files stay too. The directory
    /// remembers it, with --prefix for that prefix only [default: as last time, at first 7]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), conflicts_with_all = ["verify", "list"])]
    pub keep: Option<u32>,
    /// Make a backup, and release backup N, which is protected or archived because the next one had lost files, or whose file in `moments` is damaged or missing
    #[arg(long, value_name = "N", conflicts_with_all = ["verify", "list"])]
    pub release: Vec<u64>,
    /// Also save the private keys of a closed cluster's certificate authorities, so that a new cluster can
    /// accept its logins; requires root on a board
    #[arg(long, conflicts_with_all = ["verify", "list"])]
    pub authority: bool,
    /// Save what this board has, without a quorum; it may lack the latest writes. Requires root on a board
    #[arg(long, conflicts_with_all = ["verify", "list", "keep", "release", "authority"])]
    pub stale: bool,
    /// Read a backup from its disk and check that it is intact, without asking the cluster
    #[arg(long)]
    pub verify: bool,
    /// Show the backups in the directory, without asking the cluster
    #[arg(long, conflicts_with = "verify")]
    pub list: bool,
}
