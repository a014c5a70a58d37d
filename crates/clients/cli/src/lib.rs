//! The `rusty-kv` command: settings, one module for each command, exit codes.
//!
//! stdout carries data only; messages, progress and warnings go to stderr. Retries and outcomes are decided
//! by the client library, not here.
//!
//! | module | purpose |
//! |---|---|
//! | `commands` | each command's arguments, JSON and code |
//! | `input`, `operands` | the shared arguments and settings; resolving arguments to keys, nodes and tokens |
//! | `cluster`, `local_node` | reaching the cluster, and the node on this machine |
//! | `files` | bulk transfers between folders and the cluster |
//! | `first_boot` | the cloud-init file for a blank board |
//! | `messages` | the remarks and hints that several commands print |
//! | `terminal`, `json_output` | text, progress bars and prompts; the rules of `-o json` |
//! | `process` | signals and exit codes |

mod cluster;
mod commands;
mod files;
mod first_boot;
mod input;
pub mod json_output;
mod local_node;
mod messages;
mod operands;
mod process;
mod terminal;

use std::ffi::OsString;

use client::Error;
use proto::v1::Reason;
use transfer::bucket_rules;

use cluster::refusal::{explain_port, explain_refusal};
pub use commands::parsing::{command, completion_script};
use commands::{
    Verb, changes_data,
    doctor::Doctor,
    ends_itself, is_completed_by_signal, lock,
    parsing::{self, manual},
    run,
};
use input::settings::Settings;
use local_node::socket;
use process::{
    interrupt::{self, interrupted},
    shutdown,
};
use terminal::{console::Console, program::set_cluster_options};

/// Runs the command line `argv` (with the program's name first) and returns the exit code. After a
/// termination signal, the process may die of that signal instead.
pub fn main(argv: impl IntoIterator<Item = OsString>) -> u8 {
    let argv: Vec<OsString> = argv.into_iter().collect();

    // Two internal modes bypass the argument parser and the settings.
    if let [_, flag, name] = &argv[..]
        && flag == lock::watchdog::FLAG
    {
        lock::watchdog::main(name);
        return 0;
    }
    if let [_, flag, dir] = &argv[..]
        && flag == manual::FLAG
    {
        let Err(error) = manual::write(dir.as_ref()) else { return 0 };
        let error = Error::file("cannot write the manual", error);
        return Console::new(Default::default(), false).fail(&error).code();
    }

    env_logger::Builder::new().filter_level(log::LevelFilter::Off).parse_default_env().init();
    let args = match parsing::parse(argv) {
        Ok(args) => args,
        Err(exit) => return exit.code(),
    };

    // This comes before the settings, which depend on whether a socket is named.
    if let Verb::Doctor(Doctor { socket: Some(path) }) = &args.verb {
        socket::name(path.clone());
    }
    let settings = match Settings::resolve(&args.global) {
        Ok(settings) => Settings { changes_data: changes_data(&args.verb), ..settings },
        Err(error) => {
            return Console::new(args.global.format().unwrap_or_default(), false).fail(&error).code();
        }
    };
    let console = Console::new(settings.output, settings.quiet);
    set_cluster_options(args.global.addr.as_deref(), args.global.cluster.as_deref());

    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return console.fail(&Error::file("cannot start threads", error)).code(),
    };

    // A signal cancels the command, unless the command handles signals itself.
    let ends_itself = ends_itself(&args.verb);
    let is_read = matches!(args.verb, Verb::Get(_) | Verb::Download(_) | Verb::List(_) | Verb::Backup(_));
    let uses_token = matches!(&args.verb, Verb::Login(login) if login.token.is_some());
    let is_completed_by_signal = is_completed_by_signal(&args.verb);
    let exit = runtime.block_on(async {
        tokio::select! {
            result = run(args.verb, &settings, &console) => match result {
                Ok(exit) => exit,
                Err(error) if uses_token => console.fail(&explain_port(error, &settings).await),
                Err(error) => console.fail(&suggest_stale_read(explain_refusal(error, &settings).await, is_read)),
            },
            signal = interrupted(), if !ends_itself => match signal {
                Ok(()) => console.interrupted(),
                Err(error) => console.fail(&error),
            },
        }
    });

    shutdown::shut_down(runtime);
    let exit = console.answer(exit, console.finish()).unwrap_or_else(|error| console.fail(&error));

    if !is_completed_by_signal && let Some(signal) = exit.fatal_signal(&interrupt::take_received()) {
        interrupt::die_of(signal);
    }
    exit.code()
}

/// Adds the advice to use `--stale` to the error of a read that found no leader.
fn suggest_stale_read(error: Error, is_read: bool) -> Error {
    if !is_read || error.reason != Reason::NoLeader {
        return error;
    }
    let stale = "without a quorum, root on a board can read what that board has: `rusty-kv download --stale` or \
                 `rusty-kv backup --stale`";
    let next = if error.next.is_empty() { stale.into() } else { format!("{}; {stale}", error.next) };
    Error { next, ..error }
}
