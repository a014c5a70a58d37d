//! The options of the benchmarks, with their defaults and the combinations that are allowed.
//!
//! The `bench` program of `tests/bench` acts on them. `cargo xtask bench` parses them too, so that it shows the
//! help and rejects a mistake before its long build.

#[cfg(test)]
mod tests;

use std::path::{self, PathBuf};
use std::{fs, io};

use clap::builder::RangedU64ValueParser;
use clap::{ArgAction, Parser, ValueEnum, value_parser};

/// The numbers of clients in a full run.
pub const DEFAULT_CLIENTS: [usize; 3] = [1, 64, 500];
const PICTURE_CLIENTS: [usize; 2] = [1, 16];
const DEFAULT_SECONDS: u64 = 10;
const PICTURE_SECONDS: u64 = 4;
const LINK_SECONDS: u64 = 40;
const IDLE_SECONDS: u64 = 120;

/// The id of the clap group of comparison options, of which a run takes at most one.
pub const COMPARISON: &str = "comparison";

/// Benchmark a cluster on this machine
#[derive(Debug, Parser, PartialEq)]
#[command(name = "bench", args_override_self = true)]
pub struct Options {
    /// Measure what an idle cluster does
    #[arg(value_parser = ["idle"])]
    mode: Option<String>,
    /// The parts to run
    #[arg(long, value_name = "PART,PART...", value_delimiter = ',', action = ArgAction::Set)]
    #[arg(default_value = "writes,reads,each,uploads,http,failover")]
    only: Vec<Part>,
    /// Duration of each measurement
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// Numbers of concurrent clients
    #[arg(long, value_name = "N,N...", value_delimiter = ',', action = ArgAction::Set)]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    clients: Vec<usize>,
    /// Number of failovers to measure
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub failovers: u64,
    /// Run `capped`, `size` or its parts with this share of the data
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = value_parser!(u64).range(1..))]
    pub percent: u64,
    /// Keep the blobs of `--only million` in this directory, and reuse them
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pub data_dir: Option<PathBuf>,
    /// Give each node a model of an SD card; needs root, python3-fusepy, and `--only pictures` or `--only catch-up`
    #[arg(long)]
    pub cards: bool,
    /// Use one gRPC call for each request
    #[arg(long)]
    pub unary: bool,
    /// Send those calls to a follower; the other store still gets them at its leader
    #[arg(long, requires = "unary")]
    pub follower: bool,
    /// Compare with a gRPC service that does nothing, which is the limit of --unary
    #[arg(long, group = COMPARISON, requires = "unary")]
    pub beside_noop: bool,
    /// Compare a closed cluster with an open one, and measure handshakes
    #[arg(long, group = COMPARISON)]
    pub tls: bool,
    /// Compare with another build of rusty-kvd
    #[arg(long, value_name = "PROGRAM", group = COMPARISON, value_parser = existing)]
    pub beside_build: Option<PathBuf>,
    /// Compare with this etcd
    #[arg(long, value_name = "PROGRAM", group = COMPARISON)]
    pub beside_etcd: Option<PathBuf>,
    /// Compare with this NATS server
    #[arg(long, value_name = "PROGRAM", group = COMPARISON)]
    pub beside_nats: Option<PathBuf>,
    /// Compare with Garage, with and without fsync; needs `--only pictures`
    #[arg(long, value_name = "PROGRAM", conflicts_with = "cards", value_parser = existing)]
    pub beside_garage: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum Part {
    /// Writes of small values
    Writes,
    /// Reads of small values
    Reads,
    /// Writes and reads again, with a connection for each client
    Each,
    /// Plain gRPC calls for one key, by the load generator h2load; five minutes beside etcd
    H2load,
    /// Large files over gRPC
    Uploads,
    /// Large files over HTTP
    Http,
    /// The pause after the leader is killed
    Failover,
    /// The pause after a board loses power; needs root; half a minute for each of --failovers
    Plug,
    /// Folders, backups and restores over five weak links, beside rclone; needs root; six minutes
    Links,
    /// S3 uploads and downloads of three sizes; six minutes and 4 GB beside Garage
    Pictures,
    /// First and later views, beside libjpeg-turbo if it is installed, and a burst of uploads; 8 GB
    Thumbnails,
    /// 10,000 pictures by one command, beside cp -r; 36 GB
    Files,
    /// Peak memory under a cap, of a node with large transactions and of the bulk commands with 1,000,000 tiny
    /// files; needs root, script and GNU time; 8 GB
    Capped,
    /// All of the following parts
    Size,
    /// The routine work of one node with 10,000 and 100,000 pictures, also of --beside-build; 7 GB
    Growth,
    /// The same with 1,000,000 tiny blobs, and the peak memory; 10 GB
    Million,
    /// Only that peak memory
    Memory,
    /// A new node beside cp -r, also of --beside-build; with --cards, a camera uploads meanwhile; 4 GB
    CatchUp,
    /// Three nodes with ten times as much data as usual, beside the usual amount; half an hour and 50 GB
    Bulk,
}

impl Options {
    /// Checks the rules that depend on the chosen parts, which clap cannot express.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.does(Part::Links) || self.does(Part::Plug) {
            let programs = [&self.beside_build, &self.beside_etcd, &self.beside_nats];
            let has_comparison = self.tls || self.beside_noop || programs.into_iter().any(Option::is_some);
            if self.only.len() > 1 || has_comparison {
                return Err("each of links and plug runs alone, and takes no comparison");
            }
        }
        if self.does(Part::Plug) && self.failovers == 0 {
            return Err("plug needs at least one failover");
        }
        if self.does(Part::H2load) {
            let has_other_comparison =
                self.tls || self.beside_noop || self.beside_build.is_some() || self.beside_nats.is_some();
            if self.only.len() > 1 || has_other_comparison {
                return Err("h2load runs alone, and compares only with etcd");
            }
        }
        if self.does(Part::Pictures) {
            let has_other_comparison =
                self.tls || self.beside_noop || self.beside_etcd.is_some() || self.beside_nats.is_some();
            if self.only.len() > 1 || has_other_comparison {
                return Err("pictures runs alone, and compares only with --beside-garage or --beside-build");
            }
        } else if self.beside_garage.is_some() {
            return Err("--beside-garage needs --only pictures");
        } else if self.cards && self.only != [Part::CatchUp] {
            return Err("--cards needs --only pictures or --only catch-up");
        }
        Ok(())
    }

    pub fn is_idle(&self) -> bool {
        self.mode.is_some()
    }

    /// Returns whether `--only`, or its default, names this part.
    pub fn does(&self, part: Part) -> bool {
        self.only.contains(&part)
    }

    /// Returns `--seconds`, or its default for the chosen benchmark.
    pub fn seconds(&self) -> u64 {
        match self.seconds {
            Some(seconds) => seconds,
            None if self.does(Part::Pictures) => PICTURE_SECONDS,
            None if self.does(Part::Links) => LINK_SECONDS,
            None if self.is_idle() => IDLE_SECONDS,
            None => DEFAULT_SECONDS,
        }
    }

    /// Returns `--clients`, or its default for the chosen benchmark.
    pub fn clients(&self) -> &[usize] {
        match self.clients.as_slice() {
            [] if self.does(Part::Pictures) => &PICTURE_CLIENTS,
            [] => &DEFAULT_CLIENTS,
            given => given,
        }
    }
}

/// Parses a path and makes it absolute, because nodes run in directories of their own.
fn absolute(text: &str) -> io::Result<PathBuf> {
    path::absolute(text)
}

/// Like [`absolute`], but the file must exist.
fn existing(text: &str) -> io::Result<PathBuf> {
    fs::canonicalize(text)
}
