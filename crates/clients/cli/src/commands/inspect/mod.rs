//! `stat`, `du`, `df`, `version` and `completion`. They change nothing.

mod df;
mod du;
mod stat;

use clap::{ArgAction, Subcommand};
use clap_complete::Shell;
use client::Error;
use serde_json::json;

use self::df::Df;
use self::du::Du;
use self::stat::Stat;
use crate::{commands::parsing, input::settings::Settings, process::exit::Exit, terminal::console::Console};

const VERSION: &str = env!("CARGO_PKG_VERSION");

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
    #[command(visible_alias = "completions", override_usage = "rusty-kv completion <SHELL>")]
    Completion {
        /// The shell that will read the script
        shell: Shell,
    },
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

pub async fn run(command: Inspect, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let printed = match command {
        Inspect::Stat(args) => return stat::stat(args, settings, console).await,
        Inspect::Du(args) => return du::du(args, settings, console).await,
        Inspect::Df(args) => df::df(args, settings, console).await,
        Inspect::Version if console.is_json() => console.object(&json!({"version": VERSION})),
        Inspect::Version => console.data(format!("rusty-kv {VERSION}\n").as_bytes()),
        Inspect::Completion { shell } => {
            console.data(parsing::completion_script(&mut parsing::command(), shell).as_bytes())
        }
    };
    printed.map(|()| Exit::Done)
}
