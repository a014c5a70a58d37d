//! One module for each command, with its arguments, its JSON and its code. A large one has the first two in
//! `args.rs` and `json.rs` in its folder.
//!
//! This file lists the commands, and runs the one that was chosen. `parsing` makes a parser of the list. A new
//! command also needs a group in `parsing/help.rs`.

mod alerts;
mod backup;
mod benchmark;
mod bucket;
mod ca;
mod camera;
mod can_stop;
mod capture;
mod cluster;
mod compact;
mod copy;
mod delete;
mod discover;
pub mod doctor;
mod download;
mod get;
mod inspect;
mod key;
mod leader;
mod list;
pub mod lock;
mod locks;
mod login;
mod member;
mod mirror;
mod notify;
mod page;
pub mod parsing;
mod powertest;
mod restore;
mod scrub;
mod set;
mod status;
mod sync;
mod token;
mod trash;
mod txn;
mod upload;
mod wait;
mod watch;

use clap::Subcommand;

use crate::{input::settings::Settings, process::exit::Exit, terminal::console::Console};
use client::Error;

#[derive(Subcommand)]
pub enum Verb {
    /// Store a value
    #[command(visible_alias = "put")]
    Set(set::Set),
    /// Write a value to stdout, byte for byte
    #[command(visible_alias = "cat")]
    Get(get::Get),
    /// Remove keys
    #[command(visible_aliases = ["rm", "del", "remove"])]
    Delete(delete::Delete),
    /// List keys in byte order; control characters are shown as \xNN
    #[command(visible_alias = "ls")]
    List(list::List),
    /// Store files and folders
    Upload(upload::Upload),
    /// Write a value, or everything below a prefix, to files, which appear only once they are verified
    Download(download::Download),
    /// Upload the new and changed files of a folder, once or continuously
    Sync(sync::Sync),
    /// Run a command on a schedule, and store each picture that it prints under its time
    Capture(capture::Capture),
    /// Copy keys inside the cluster
    #[command(visible_alias = "cp")]
    Copy(copy::Copy),
    /// Rename keys
    #[command(visible_alias = "mv")]
    Move(copy::Copy),
    /// List, restore or purge what was deleted or replaced in buckets
    #[command(subcommand)]
    Trash(trash::Trash),
    /// Print the changes of keys as they happen
    Watch(watch::Watch),
    /// Change several keys atomically, if all conditions hold
    Txn(txn::Txn),
    /// Run a command while this machine holds a lock
    Lock(lock::Lock),
    /// Keep a command running on one machine at a time, with failover
    #[command(override_usage = "rusty-kv elect [OPTIONS] <NAME> -- <COMMAND>...", after_help = lock::ELECT_HELP)]
    Elect(lock::Lock),
    /// List the locks that are held, and who waits for them
    Locks,
    /// Save a consistent snapshot of the cluster, or check a backup
    Backup(backup::Backup),
    /// Restore keys, files and buckets from a backup
    Restore(restore::Restore),
    /// Keep copying new files to another site, with rclone; list, check and remove mirrors
    Mirror(mirror::Mirror),
    /// Verify all stored files and values now, and repair damaged copies
    Scrub,
    /// Add, list, change and remove cameras
    #[command(subcommand)]
    Camera(camera::Camera),
    /// Send alerts to a phone or a webhook, and heartbeats to a monitoring service
    #[command(subcommand)]
    Notify(notify::Notify),
    /// Manage the buckets in which HTTP clients see keys, and their retention rules
    #[command(subcommand)]
    Bucket(bucket::Bucket),
    /// Create, list and revoke the access keys of HTTP clients
    #[command(subcommand)]
    Key(key::Key),
    /// Print a link that opens the page with the pictures in a browser
    Page(page::Page),
    /// Show every member and the state of the cluster
    Status(status::Status),
    /// Show what needs attention now, and what to do about it
    ///
    /// Works without a quorum. Exits with 0 if there is no alert, with 10 if there are some, and with 11 if the
    /// cluster has no quorum or no node answers.
    Alerts,
    /// Show every node that mDNS sees
    Discover,
    /// Diagnose this machine, its node and the cluster, and suggest fixes
    Doctor(doctor::Doctor),
    /// Wait until the cluster serves requests
    Wait(wait::Wait),
    /// Show and change the members of the cluster
    #[command(subcommand)]
    Member(member::Member),
    /// Choose the leader
    #[command(subcommand)]
    Leader(leader::Leader),
    /// Remove log entries that the nodes no longer need
    Compact(compact::Compact),
    /// Exit with 0 if the cluster keeps serving while a node is stopped, else with 10
    CanStop(can_stop::CanStop),
    /// Create, join, set up or recover a cluster
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    /// Log this user in to a closed cluster, with a token; list and revoke logins
    Login(login::Login),
    /// Revoke this user's login, and delete its file
    Logout,
    /// Show which login this user has, and what it permits
    Whoami,
    /// Create, show and revoke tokens, which admit boards and users to a cluster
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Show the cluster's own certificate authority, replace it with a new one, or export the one for https
    #[command(subcommand)]
    Ca(ca::Ca),
    /// Find out whether acknowledged writes get lost when you unplug boards
    #[command(subcommand)]
    Powertest(powertest::Powertest),
    /// Measure the rates and latencies of writes, reads, uploads and downloads
    ///
    /// It writes up to 32 MiB of pictures and 100,000 small values to 96 keys under a random prefix that begins
    /// with _benchmark/, and deletes them at the end, also after an error or Ctrl+C. Other clients are slower
    /// meanwhile.
    ///
    /// It refuses to start unless every member answers and has 512 MiB available, or 3 GiB if a bucket deletes
    /// its oldest files when the disks are full.
    Benchmark(benchmark::Benchmark),
    #[command(flatten)]
    Inspect(inspect::Inspect),
}

/// Returns whether the command handles Ctrl+C itself, because that is its normal end, or to report what it
/// has done. `main` cancels all other commands.
pub fn ends_itself(verb: &Verb) -> bool {
    match verb {
        Verb::Powertest(powertest::Powertest::Run(_))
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

/// Returns whether Ctrl+C completes the command, so that a script should go on with its next line.
pub fn is_completed_by_signal(verb: &Verb) -> bool {
    matches!(verb, Verb::Powertest(powertest::Powertest::Run(_)))
}

/// Returns whether the command changes the keys, the settings or the members of the cluster that it finds.
pub fn changes_data(verb: &Verb) -> bool {
    match verb {
        Verb::Set(_)
        | Verb::Delete(_)
        | Verb::Upload(_)
        | Verb::Sync(_)
        | Verb::Capture(_)
        | Verb::Copy(_)
        | Verb::Move(_)
        | Verb::Txn(_)
        | Verb::Lock(_)
        | Verb::Elect(_)
        | Verb::Restore(_)
        | Verb::Powertest(_)
        | Verb::Benchmark(_) => true,
        Verb::Trash(command) => !matches!(command, trash::Trash::List(_)),
        Verb::Camera(command) => !matches!(command, camera::Camera::List),
        Verb::Notify(command) => !matches!(command, notify::Notify::List),
        Verb::Bucket(command) => !matches!(command, bucket::Bucket::List),
        Verb::Key(command) => !matches!(command, key::Key::List),
        Verb::Member(command) => !matches!(command, member::Member::List),
        Verb::Token(command) => !matches!(command, token::TokenCommand::Show),
        Verb::Cluster(command) => matches!(command, cluster::Cluster::Set(_)),
        Verb::Ca(command) => matches!(command, ca::Ca::Rotate(_)),
        Verb::Login(args) => matches!(args.command, Some(login::LoginCommand::Revoke { .. })),
        Verb::Mirror(args) => {
            !matches!(args.command, Some(mirror::MirrorCommand::List | mirror::MirrorCommand::Check(_)))
        }
        Verb::Get(_)
        | Verb::List(_)
        | Verb::Download(_)
        | Verb::Watch(_)
        | Verb::Backup(_)
        | Verb::Locks
        | Verb::Scrub
        | Verb::Page(_)
        | Verb::Status(_)
        | Verb::Alerts
        | Verb::Discover
        | Verb::Doctor(_)
        | Verb::Wait(_)
        | Verb::Leader(_)
        | Verb::Compact(_)
        | Verb::CanStop(_)
        | Verb::Logout
        | Verb::Whoami
        | Verb::Inspect(_) => false,
    }
}

pub async fn run(verb: Verb, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match verb {
        Verb::Set(args) => set::set(args, settings, console).await,
        Verb::Upload(args) => upload::upload(args, settings, console).await,
        Verb::Get(args) => get::get(args, settings, console).await,
        Verb::Download(args) => download::download(args, settings, console).await,
        Verb::Sync(args) => sync::sync(args, settings, console).await,
        Verb::Capture(args) => capture::capture(args, settings, console).await,
        Verb::Copy(args) => copy::copy(args, copy::CopyAction::Copy, settings, console).await,
        Verb::Move(args) => copy::copy(args, copy::CopyAction::Move, settings, console).await,
        Verb::Delete(args) => delete::delete(args, settings, console).await,
        Verb::List(args) => list::list(args, settings, console).await,
        Verb::Inspect(command) => inspect::run(command, settings, console).await,
        Verb::Watch(args) => watch::watch(args, settings, console).await,
        Verb::Txn(args) => txn::txn(args, settings, console).await,
        Verb::Lock(args) => lock::lock(args, settings, console).await,
        Verb::Elect(args) => lock::elect(args, settings, console).await,
        Verb::Locks => locks::locks(settings, console).await,
        Verb::Backup(args) => backup::backup(args, settings, console).await,
        Verb::Restore(args) => restore::restore(args, settings, console).await,
        Verb::Mirror(args) => mirror::run(args, settings, console).await,
        Verb::Trash(command) => trash::run(command, settings, console).await,
        Verb::Scrub => scrub::scrub(settings, console).await,
        Verb::Notify(command) => notify::run(command, settings, console).await,
        Verb::Camera(command) => camera::run(command, settings, console).await,
        Verb::Bucket(command) => bucket::run(command, settings, console).await,
        Verb::Key(command) => key::run(command, settings, console).await,
        Verb::Page(args) => page::page(args, settings, console).await,
        Verb::Status(args) => status::status(args, settings, console).await,
        Verb::Alerts => alerts::alerts(settings, console).await,
        Verb::Discover => discover::discover(settings, console).await,
        Verb::Doctor(_) => doctor::doctor(settings, console).await,
        Verb::Wait(args) => wait::wait(args, settings, console).await,
        Verb::Member(command) => member::run(command, settings, console).await,
        Verb::Leader(command) => leader::run(command, settings, console).await,
        Verb::Compact(args) => compact::compact(args, settings, console).await,
        Verb::CanStop(args) => can_stop::can_stop(args, settings, console).await,
        Verb::Ca(command) => ca::run(command, settings, console).await,
        Verb::Login(args) => login::run(args, settings, console).await,
        Verb::Logout => login::logout(settings, console).await,
        Verb::Whoami => login::whoami(settings, console).await,
        Verb::Token(command) => token::run(command, settings, console).await,
        Verb::Powertest(command) => powertest::run(command, settings, console).await,
        Verb::Benchmark(args) => benchmark::benchmark(args, settings, console).await,
        Verb::Cluster(command) => cluster::run(command, settings, console).await,
    }
}
