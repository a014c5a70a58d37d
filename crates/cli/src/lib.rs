//! The `rusty-kv` command: settings, one file for each command, exit codes.
//!
//! stdout carries data only; messages, progress and warnings go to stderr. Retries and outcomes are decided
//! by the client library, not here.
//!
//! - `args`, `settings`: the command line, and what the environment and the user's file add to it;
//! - `connect`: finds the cluster; `survey`: asks all its nodes; `local_node`: the node on this machine;
//! - `commands`: one file per command; `operands`: which key, node or token an argument refers to;
//! - `files`: bulk transfers between folders and the cluster;
//! - `membership`: the progress of a membership change;
//! - `folders`: keys seen as a tree of folders; `first_boot`: the `user-data` file for a blank card;
//! - `undo`: what a command has replaced or deleted, and how to get it back;
//! - `alerts`: the list that `alerts`, `status` and `doctor` show; `shown_address`: which address a table shows;
//! - `lost`: blobs without an intact copy; `encoding`: text files as editors save them;
//! - `terminal`: all output and prompts; `json_output`: the schema of `-o json`.

mod alerts;
mod args;
mod commands;
mod connect;
mod disk_space;
mod encoding;
mod exclude;
mod exit;
mod files;
mod first_boot;
mod folders;
mod interrupt;
pub mod json_output;
mod local_node;
mod lost;
mod manual;
mod membership;
mod operands;
mod second_copies;
mod settings;
mod shared_endpoint;
mod shown_address;
mod survey;
mod terminal;
mod undo;

use std::ffi::OsString;
use std::time::Duration;

use client::{Error, Logins};
use proto::v1::Reason;
use transfer::bucket_rules;

use args::{Bucket, Ca, Camera, Cluster, Key, Leader, Member, Powertest, Token, Verb};
pub use args::{command, completion_script};
use commands::{
    bucket, ca, camera, can_stop, cluster, compact, copy, delete, discover, doctor, download, get, key,
    leader, list, lock, login, member, page, powertest, restore, scrub, set, status, sync, token, txn,
    upload, wait, watch,
};
use exit::Exit;
use interrupt::interrupted;
use local_node::socket;
use settings::Settings;
use terminal::console::Console;

/// How long the exit waits for threads. One may be blocked forever in a read of stdin.
const EXIT_GRACE_MS: u64 = 100;

/// Runs the command line `argv` (with the program's name first) and returns the exit code.
pub fn main(argv: impl IntoIterator<Item = OsString>) -> u8 {
    let argv: Vec<OsString> = argv.into_iter().collect();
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
    let args = match args::parse(argv) {
        Ok(args) => args,
        Err(exit) => return exit.code(),
    };
    if let Verb::Doctor(args::Doctor { socket: Some(path) }) = &args.verb {
        socket::name(path.clone());
    }
    let settings = match Settings::resolve(&args.global) {
        Ok(settings) => settings,
        Err(error) => {
            return Console::new(args.global.format().unwrap_or_default(), false).fail(&error).code();
        }
    };
    let console = Console::new(settings.output, settings.quiet);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return console.fail(&Error::file("cannot start threads", error)).code(),
    };
    let ends_itself = ends_itself(&args.verb);
    let is_read = matches!(args.verb, Verb::Get(_) | Verb::Download(_) | Verb::List(_) | Verb::Backup(_));
    let explain = |error| suggest_stale_read(explain_stopped_node(error, &settings), is_read);
    let exit = runtime.block_on(async {
        tokio::select! {
            done = run(args.verb, &settings, &console) => {
                done.unwrap_or_else(|error| console.fail(&explain(error)))
            }
            signal = interrupted(), if !ends_itself => signal.map_or_else(|error| console.fail(&error), |()| console.interrupted()),
        }
    });
    // Not `shutdown_background`: it detaches threads while they exit, which can crash in glibc 2.36.
    runtime.shutdown_timeout(Duration::from_millis(EXIT_GRACE_MS));
    exit.code()
}

/// On a board, root gets access through the board's node. While that node is stopped, the other nodes ask for
/// a login, which is not the real problem.
fn explain_stopped_node(error: Error, settings: &Settings) -> Error {
    let has_logged_in = || Logins::of_user().is_some_and(|logins| !logins.load().is_empty());
    let is_unauthenticated =
        error.reason == Reason::Permission && settings.peers.is_none() && !has_logged_in();
    if !is_unauthenticated || !socket::is_missing_service() {
        return error;
    }
    let message =
        format!("the node of this board is stopped, and root logs in through it ({})", error.message);
    Error { message, next: socket::START.into(), ..error }
}

fn suggest_stale_read(error: Error, is_read: bool) -> Error {
    if !is_read || error.reason != Reason::NoLeader {
        return error;
    }
    let stale = "without a quorum, root on a board can read what that board has: `rusty-kv download --stale` or \
                 `rusty-kv backup --stale`";
    let next = if error.next.is_empty() { stale.into() } else { format!("{}; {stale}", error.next) };
    Error { next, ..error }
}

/// Whether the command itself waits for Ctrl+C: because this is its normal end, or to say what it has done.
fn ends_itself(verb: &Verb) -> bool {
    match verb {
        Verb::Powertest(Powertest::Run(_))
        | Verb::Benchmark(_)
        | Verb::Sync(_)
        | Verb::Capture(_)
        | Verb::Watch(_)
        | Verb::Lock(_)
        | Verb::Elect(_)
        | Verb::Backup(_)
        | Verb::Restore(_) => true,
        Verb::Mirror(args) => args.command.is_none(),
        Verb::Upload(args) => args.to.is_some() && !args.is_stdin_only(),
        Verb::Download(args) => args.is_for_many(),
        _ => false,
    }
}

async fn run(verb: Verb, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match verb {
        Verb::Set(args) => set::set(args, settings, console).await,
        Verb::Upload(args) => upload::upload(args, settings, console).await,
        Verb::Get(args) => get::get(args, settings, console).await,
        Verb::Download(args) => download::download(args, settings, console).await,
        Verb::Sync(args) => sync::sync(args, settings, console).await,
        Verb::Capture(args) => commands::capture::capture(args, settings, console).await,
        Verb::Copy(args) => copy::copy(args, copy::Action::Copy, settings, console).await,
        Verb::Move(args) => copy::copy(args, copy::Action::Move, settings, console).await,
        Verb::Delete(args) => delete::delete(args, settings, console).await,
        Verb::List(args) => list::list(args, settings, console).await,
        Verb::Inspect(command) => commands::inspect::run(command, settings, console).await,
        Verb::Watch(args) => watch::watch(args, settings, console).await,
        Verb::Txn(args) => txn::txn(args, settings, console).await,
        Verb::Lock(args) => lock::lock(args, settings, console).await,
        Verb::Elect(args) => lock::elect(args, settings, console).await,
        Verb::Backup(args) => commands::backup::backup(args, settings, console).await,
        Verb::Restore(args) => restore::restore(args, settings, console).await,
        Verb::Mirror(args) => commands::mirror::run(args, settings, console).await,
        Verb::Trash(command) => commands::trash::run(command, settings, console).await,
        Verb::Scrub => scrub::scrub(settings, console).await,
        Verb::Notify(command) => commands::notify::run(command, settings, console).await,
        Verb::Camera(Camera::Add(args)) => camera::add(args, settings, console).await,
        Verb::Camera(Camera::List) => camera::list(settings, console).await,
        Verb::Camera(Camera::Set(args)) => camera::set(args, settings, console).await,
        Verb::Camera(Camera::Remove(args)) => camera::remove(args, settings, console).await,
        Verb::Bucket(Bucket::Create(args)) => bucket::create(args, settings, console).await,
        Verb::Bucket(Bucket::Set { rules, dry_run }) => bucket::set(rules, dry_run, settings, console).await,
        Verb::Bucket(Bucket::List) => bucket::list(settings, console).await,
        Verb::Bucket(Bucket::Delete(args)) => bucket::delete(args, settings, console).await,
        Verb::Key(Key::New(args)) => key::new(args, settings, console).await,
        Verb::Key(Key::List) => key::list(settings, console).await,
        Verb::Key(Key::Rotate(args)) => key::rotate(args, settings, console).await,
        Verb::Key(Key::Revoke(args)) => key::revoke(args, settings, console).await,
        Verb::Page(args) => page::page(args, settings, console).await,
        Verb::Status(args) => status::status(args, settings, console).await,
        Verb::Alerts => commands::alerts::alerts(settings, console).await,
        Verb::Discover => discover::discover(settings, console).await,
        Verb::Doctor(_) => doctor::doctor(settings, console).await,
        Verb::Wait(args) => wait::wait(args, settings, console).await,
        Verb::Member(Member::List) => member::list::list(settings, console).await,
        Verb::Member(Member::Add(args)) => member::add(args, settings, console).await,
        Verb::Member(Member::Promote(args)) => member::promote(args, settings, console).await,
        Verb::Member(Member::Replace(args)) => member::replace(args, settings, console).await,
        Verb::Member(Member::Remove(args)) => member::remove(args, settings, console).await,
        Verb::Leader(Leader::Transfer(args)) => leader::transfer(args, settings, console).await,
        Verb::Compact(args) => compact::compact(args, settings, console).await,
        Verb::CanStop(args) => can_stop::can_stop(args, settings, console).await,
        Verb::Ca(Ca::Show) => ca::show(settings, console).await,
        Verb::Ca(Ca::Rotate(args)) => ca::rotate(args, settings, console).await,
        Verb::Ca(Ca::Export) => ca::export(settings, console).await,
        Verb::Login(args) => login::run(args, settings, console).await,
        Verb::Logout => login::logout(settings, console).await,
        Verb::Whoami => login::whoami(settings, console).await,
        Verb::Token(Token::New(args)) => token::new(args, settings, console).await,
        Verb::Token(Token::Show) => token::show(settings, console).await,
        Verb::Token(Token::Revoke(args)) => token::revoke(args, settings, console).await,
        Verb::Powertest(Powertest::Run(args)) => powertest::run(args, settings, console).await,
        Verb::Powertest(Powertest::Verify(args)) => powertest::verify(args, settings, console).await,
        Verb::Benchmark(args) => commands::benchmark::benchmark(args, settings, console).await,
        Verb::Cluster(Cluster::Create(args)) => cluster::create(args, settings, console).await,
        Verb::Cluster(Cluster::Join(args)) => cluster::join(args, settings, console).await,
        Verb::Cluster(Cluster::Set(args)) => cluster::set::run(args, settings, console).await,
        Verb::Cluster(Cluster::Recover(args)) => cluster::recover::recover(args, settings, console).await,
    }
}
