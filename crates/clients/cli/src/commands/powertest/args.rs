//! The arguments of `powertest`.

use std::{path::PathBuf, time::Duration};

use clap::Subcommand;

use crate::input::args::parse_duration;

#[derive(Subcommand)]
pub enum Powertest {
    /// Write, and record in a file what the cluster acknowledges, while you unplug boards and plug them in
    /// again
    ///
    /// The test runs until Ctrl+C, SIGTERM or the end of --for, however long the cluster is unavailable, and
    /// reports when it becomes unavailable and when it is back.
    ///
    /// It creates 72 keys in the cluster that begin with powertest/, less than 1 MiB together, and writes to
    /// them again and again: at the default rate a little more than 1 GB an hour to each card. The ledger
    /// grows to 64 MiB at most, and can be used for further runs.
    Run(RunPowertest),
    /// Check that everything acknowledged is still there; exit with 6 if anything is lost, and name it
    Verify(VerifyPowertest),
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv powertest run [OPTIONS] --ledger <FILE>")]
pub struct RunPowertest {
    /// Where to record what was acknowledged: a file on this machine, which must not be one of the boards
    #[arg(long, value_name = "FILE")]
    pub ledger: PathBuf,
    /// Stop after this time [default: on Ctrl+C]
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
    pub time: Option<Duration>,
    /// Maximum number of small values to write per second; two large values of 96 KiB per second are written
    /// as well
    #[arg(long, value_name = "N", default_value_t = 40, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub rate: u32,
    /// Run even on a machine that runs a node
    #[arg(long)]
    pub here_anyway: bool,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv powertest verify [OPTIONS] <LEDGER>")]
pub struct VerifyPowertest {
    /// The file that `rusty-kv powertest run` wrote
    pub ledger: PathBuf,
    /// If nothing is lost, delete the keys of the test, and the ledger with them
    #[arg(long)]
    pub delete: bool,
}
