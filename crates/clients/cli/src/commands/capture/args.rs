//! The arguments of `capture`.

use std::{ffi::OsString, path::PathBuf, time::Duration};

use crate::input::args::{Bytes, parse_duration, parse_size, selector};

#[derive(clap::Args)]
#[command(
    override_usage = "rusty-kv capture [OPTIONS] <PREFIX/> --every <TIME> -- <COMMAND>...",
    after_help = "\
Runs until Ctrl+C or SIGTERM. A command that fails, hangs or prints nothing stores nothing, and is reported.
While the cluster is unavailable, pictures wait in the spool. A full spool drops its oldest pictures.

Examples:
  rusty-kv capture cams/garden/ --every 1m -- rpicam-still --nopreview --output -
  rusty-kv capture cams/door/ --every 10s -- curl -fsS --digest --netrc http://door.lan/snapshot.jpg"
)]
pub struct Capture {
    /// The folder for the pictures, which get names such as 2026-12-20T09-38-12.345Z.jpg
    #[arg(value_name = "PREFIX/", value_parser = selector())]
    pub prefix: Bytes,
    /// The time from one start of the command to the next: 10s, 5m, 1h
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub every: Duration,
    /// Kill a command that runs for this long [default: as --every, but at least 10s and at most 1m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub kill_after: Option<Duration>,
    /// Where pictures wait until they are stored [default: a directory in ~/.local/state/rusty-kv/spool]
    #[arg(long, value_name = "DIR")]
    pub spool: Option<PathBuf>,
    /// The size above which the spool drops its oldest pictures [default: 1GiB, and more while over a fifth of
    /// its disk is free]
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub spool_max: Option<u64>,
    /// The command that writes one picture to stdout
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}
