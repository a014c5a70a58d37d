//! The commands that show sizes, metadata, and facts about this machine.

use std::path::PathBuf;

use clap::{ArgAction, Subcommand};
use clap_complete::Shell;

use super::{Bytes, bytes};

#[derive(Subcommand)]
pub enum Inspect {
    /// Show the size, time, revisions and hash of keys, without reading their values
    Stat(Stat),
    /// Show the size and the number of keys of each folder
    Du(Du),
    /// Show the size and the free space of each board's disk
    Df(Df),
    /// Print the version of this program; `status` shows those of the nodes
    Version,
    /// Print the script that completes commands in a shell: source <(rusty-kv completion bash)
    #[command(alias = "completions", override_usage = "rusty-kv completion <SHELL>")]
    Completion {
        /// The shell that will read the script
        shell: Shell,
    },
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv stat [OPTIONS] <KEY>...")]
pub struct Stat {
    /// The keys to show
    #[arg(value_parser = bytes(), required = true, value_name = "KEY")]
    pub keys: Vec<Bytes>,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv du [OPTIONS] [PREFIX]...", disable_help_flag = true)]
pub struct Du {
    /// Folders, or other beginnings of keys [default: all keys]
    #[arg(value_parser = bytes(), value_name = "PREFIX")]
    pub prefixes: Vec<Bytes>,
    /// Show folders down to this many levels below the prefix
    #[arg(short, long, value_name = "N", alias = "max-depth", default_value_t = 1)]
    pub depth: usize,
    /// Show only the total
    #[arg(short, long, conflicts_with = "depth")]
    pub summarize: bool,
    #[command(flatten)]
    pub units: Units,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv df [OPTIONS]", disable_help_flag = true)]
pub struct Df {
    #[command(flatten)]
    pub units: Units,
}

// `-h` means what it means for the system's du and df.
#[derive(clap::Args)]
pub struct Units {
    /// Show sizes with units even in a pipe
    #[arg(short, long)]
    pub human_readable: bool,
    /// Print help
    #[arg(long = "help", id = "help", action = ArgAction::Help)]
    _help: Option<bool>,
}

#[derive(clap::Args)]
pub struct Doctor {
    /// The socket of the node to examine; RUSTY_KV_SOCKET does the same [default: the one of its service]
    #[arg(long, value_name = "PATH")]
    pub socket: Option<PathBuf>,
}
