//! `lock` and `elect`: run a command on one machine at a time.
//!
//! The command runs while this program holds the lock. If the lock cannot be renewed, the command is
//! terminated before the lease expires, so that it has exited when another machine begins.
//!
//! *Leftovers* are the processes that the command has started and that outlive it. The lock is released only
//! when they have exited too; see `LeftoverPolicy`.

mod args;
pub(super) mod program;
pub(super) mod signals;
mod tree;
pub mod watchdog;

use std::{ffi::OsString, process::Command, time::Duration};

use rustix::{
    process::{Signal, getpid},
    system::uname,
};
use tokio::time::{Instant, sleep, timeout};

pub use self::args::{ELECT_HELP, Lock};
use self::{
    program::Program,
    signals::{SignalEvent, Signals},
};
use crate::{
    cluster::{connect::connect, refusal::explain_refusal},
    input::settings::Settings,
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        spinner::Spinner,
        text::{clean, timestamp},
    },
};
use client::{Answer, Error, Kind, LockHolder};

/// The environment variable that gives the command its fencing number.
const FENCE_VARIABLE: &str = "RUSTY_KV_FENCE";
const LOST: Exit = Exit::Passed(124);
const NEVER_RAN: Exit = Exit::Passed(125);

const LEASE_DEFAULT: Duration = Duration::from_secs(30);
/// How long the first request waits for the lock. It is short, so that the user soon sees the holder.
const FIRST_WAIT: Duration = Duration::from_secs(1);
/// How long later requests wait. The client library repeats a request if a node allows less.
const WAIT: Duration = Duration::from_secs(50);
/// The pause after a request that no node could execute.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The first pause of `elect` after its command has exited. The pause doubles each time, and is reset if the
/// command ran for longer than `RESTART_PAUSE_MAX`.
const RESTART_PAUSE_MIN: Duration = Duration::from_secs(1);
const RESTART_PAUSE_MAX: Duration = Duration::from_secs(60);

/// How often the leftovers are looked up. Polling is needed, because no signal announces that one has become
/// a daemon.
const LEFTOVER_POLL: Duration = Duration::from_millis(500);

/// What happens to the processes that a command leaves behind when it ends by itself.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LeftoverPolicy {
    /// Wait for them, except for daemons: they are part of the job.
    Await,
    /// Terminate them: they are the remains of a service, and must not keep it from starting elsewhere.
    End,
}

/// How the command ended.
enum CommandEnd {
    /// The command exited. `stop_signal` is the first termination signal that this program received, if any.
    Ended {
        code: u8,
        stop_signal: Option<Signal>,
    },
    /// The lock was lost, and the command was terminated. `interrupted` says that a termination signal had
    /// arrived before.
    Lost {
        interrupted: bool,
    },
    NeverRan,
}

/// Waits for the lock, runs the command once, and returns its exit code.
pub async fn lock(args: Lock, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let mut signals = Signals::new()?;
    let deadline = settings.timeout.map(|time| Instant::now() + time);
    let result = tokio::select! {
        result = wait_for_lock(settings, &args, deadline, console) => result,
        signal = signals.interrupted() => {
            console.fail(&Error::new(Kind::NotExecuted, "interrupted before the command ran", ""));
            return Ok(if signal == Signal::INT { Exit::Interrupted } else { NEVER_RAN });
        }
    };
    let Some(lock) = or_report(result, settings, console).await else { return Ok(NEVER_RAN) };

    Ok(match run_locked(&args, lock, LeftoverPolicy::Await, &mut signals, console).await {
        CommandEnd::Ended { code, .. } => Exit::Passed(code),
        CommandEnd::Lost { .. } => LOST,
        CommandEnd::NeverRan => NEVER_RAN,
    })
}

/// Runs the command whenever this machine gets the lock, until a termination signal or a permanent error.
pub async fn elect(args: Lock, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let mut signals = Signals::new()?;
    let mut pause = RESTART_PAUSE_MIN;
    loop {
        let result = tokio::select! {
            result = campaign(&args, settings, console) => result,
            _ = signals.interrupted() => return Ok(Exit::Done),
        };
        let Some(lock) = or_report(result, settings, console).await else { return Ok(NEVER_RAN) };

        let started_at = Instant::now();
        match run_locked(&args, lock, LeftoverPolicy::End, &mut signals, console).await {
            // Dying from the forwarded signal is a clean shutdown.
            CommandEnd::Ended { code, stop_signal: Some(signal) }
                if i32::from(code) == 128 + signal.as_raw() =>
            {
                return Ok(Exit::Done);
            }
            CommandEnd::Ended { code, stop_signal: Some(_) } => return Ok(Exit::Passed(code)),
            CommandEnd::Ended { code, stop_signal: None } => {
                if started_at.elapsed() > RESTART_PAUSE_MAX {
                    pause = RESTART_PAUSE_MIN;
                }
                console.warn(&format!(
                    "rusty-kv: {} exited with {code}; this machine tries again in {} s",
                    program_name(&args.command),
                    pause.as_secs()
                ));

                tokio::select! {
                    () = sleep(pause) => {}
                    _ = signals.interrupted() => return Ok(Exit::Done),
                }
                pause = (pause * 2).min(RESTART_PAUSE_MAX);
            }
            CommandEnd::Lost { interrupted: true } => return Ok(LOST),
            CommandEnd::Lost { interrupted: false } => {}
            CommandEnd::NeverRan => return Ok(NEVER_RAN),
        }
    }
}

/// Returns the value, or prints the error and returns `None`. The error is not propagated, because its exit
/// code could be mistaken for the command's.
async fn or_report<T>(result: Result<T, Error>, settings: &Settings, console: &Console) -> Option<T> {
    match result {
        Ok(value) => Some(value),
        Err(error) => {
            console.fail(&explain_refusal(error, settings).await);
            None
        }
    }
}

/// Waits for the lock, however long the cluster is unavailable: a service may start before the cluster does.
/// Prints only the first error of the outage.
async fn campaign(args: &Lock, settings: &Settings, console: &Console) -> Result<client::Lock, Error> {
    let mut is_reported = false;
    loop {
        match wait_for_lock(settings, args, None, console).await {
            Err(error) if error.kind == Kind::NotExecuted || error.is_cluster_recovered() => {
                if !std::mem::replace(&mut is_reported, true) {
                    console.fail(&error);
                }
                sleep(RETRY_PAUSE).await;
            }
            done => return done,
        }
    }
}

/// Connects and waits for the lock, until the deadline if there is one. An unavailable cluster is an error at
/// first, but is retried once a node has answered that the lock is held.
async fn wait_for_lock(
    settings: &Settings,
    args: &Lock,
    deadline: Option<Instant>,
    console: &Console,
) -> Result<client::Lock, Error> {
    let client = connect(settings).await?;
    let spinner = Spinner::new(console);
    // Without a terminal, one line in the log of a service or a cron job says why nothing happens.
    let mut is_reported = console.shows_progress();

    let who = format!("{} (process {})", uname().nodename().to_string_lossy(), getpid());
    let mut queue = client.queue_for_lock(&args.name, &who, args.ttl.unwrap_or(LEASE_DEFAULT))?;

    let is_late = || deadline.is_some_and(|deadline| Instant::now() >= deadline);
    let mut wait_time = FIRST_WAIT;
    loop {
        let left = deadline.map_or(wait_time, |deadline| deadline.saturating_duration_since(Instant::now()));
        match queue.acquire(wait_time.min(left)).await {
            Ok(Answer::Taken(lock)) => return Ok(*lock),
            Ok(Answer::Held(holder)) => {
                let text = describe_holder(&args.name, holder);
                if is_late() {
                    return Err(Error::new(
                        Kind::NotExecuted,
                        text,
                        "wait for longer with --timeout, or without it",
                    ));
                }

                spinner.set_message(&text);
                if !std::mem::replace(&mut is_reported, true) {
                    console.message(&format!("rusty-kv: {text}; waiting for it"));
                }
                wait_time = WAIT;
            }
            Err(error) if error.kind == Kind::NotExecuted && wait_time == WAIT && !is_late() => {
                spinner.set_message(&error.message);
                sleep(RETRY_PAUSE).await;
            }
            Err(error) => return Err(error),
        }
    }
}

fn describe_holder(name: &str, holder: Option<LockHolder>) -> String {
    let Some(holder) = holder else { return format!("others wait for {}, too", clean(name)) };
    let since = holder.since.and_then(|since| since.plausible_ms());
    let since = since.map_or(String::new(), |ms| format!(" since {}", timestamp(ms)));
    format!("{} is held by {}{since}", clean(name), clean(&holder.who))
}

/// Runs the command and waits for its leftovers, then releases the lock. If the lease is about to expire,
/// terminates them all instead.
async fn run_locked(
    args: &Lock,
    lock: client::Lock,
    leftovers: LeftoverPolicy,
    signals: &mut Signals,
    console: &Console,
) -> CommandEnd {
    let name = clean(&args.name);
    let mut stop_signal = None;
    let mut command = Command::new(&args.command[0]);
    command.args(&args.command[1..]).env(FENCE_VARIABLE, lock.fence().to_string());

    let end = match Program::start(command) {
        Err(error) => {
            console.fail(&Error::file(format!("cannot run {}", program_name(&args.command)), error));
            CommandEnd::NeverRan
        }
        Ok(mut program) => {
            let job = async {
                let code = wait_for_command(&mut program, signals, &mut stop_signal).await;
                wait_for_leftovers(args, &mut program, leftovers, signals, &mut stop_signal, console)
                    .await
                    .unwrap_or(code)
            };
            let code = tokio::select! {
                code = job => Some(code),
                () = lock.expiring() => None,
            };

            let Some(code) = code else {
                console.warn(&format!(
                    "rusty-kv: the cluster no longer confirms that this machine holds {name}, so {} is \
                     terminated",
                    program_name(&args.command)
                ));
                if !program.end(lock.expired()).await {
                    console.warn(
                        "rusty-kv: some processes of the command cannot be killed, and may overlap \
                             with the next holder",
                    );
                }
                return CommandEnd::Lost { interrupted: stop_signal.is_some() };
            };

            program.release();
            CommandEnd::Ended { code, stop_signal }
        }
    };

    if let Err(error) = lock.release().await {
        let lease = args.ttl.unwrap_or(LEASE_DEFAULT).as_secs();
        console.warn(&format!("rusty-kv: {name} stays locked for up to {lease} s: {}", error.message));
    }
    end
}

/// Waits for the command itself, and returns its exit code. Records the first termination signal in
/// `stop_signal`. Signals are forwarded only to the command, which may want to stop its children in its own
/// order.
async fn wait_for_command(
    program: &mut Program,
    signals: &mut Signals,
    stop_signal: &mut Option<Signal>,
) -> u8 {
    loop {
        match signals.next().await {
            SignalEvent::ChildEnded => {
                if let Some(code) = program.ended() {
                    return code;
                }
            }
            SignalEvent::Received(signal) => {
                if stop_signal.is_none() && signals::means_end(signal) {
                    *stop_signal = Some(signal);
                }
                program.pass_on(signal);
            }
        }
    }
}

/// Waits until the leftovers have exited, and terminates them if the policy or a signal says so. If the first
/// termination signal arrives during this wait, returns an exit code that replaces the command's.
async fn wait_for_leftovers(
    args: &Lock,
    program: &mut Program,
    leftovers: LeftoverPolicy,
    signals: &mut Signals,
    stop_signal: &mut Option<Signal>,
    console: &Console,
) -> Option<u8> {
    let started_at = Instant::now();
    let mut code = None;
    let mut is_reported = false;

    // Always SIGTERM: a shell's background jobs ignore SIGINT and SIGQUIT.
    if stop_signal.is_some() || leftovers == LeftoverPolicy::End {
        program.terminate();
    }

    while let Some(pid) = program.leftover(stop_signal.is_some() || leftovers == LeftoverPolicy::End) {
        if started_at.elapsed() >= LEFTOVER_POLL && !std::mem::replace(&mut is_reported, true) {
            console.message(&format!(
                "rusty-kv: {} has ended; {} stays locked while what it started still runs (process {pid})",
                program_name(&args.command),
                clean(&args.name)
            ));
        }
        if leftovers == LeftoverPolicy::End && started_at.elapsed() >= args.ttl.unwrap_or(LEASE_DEFAULT) {
            program.kill();
        }

        if let Ok(SignalEvent::Received(signal)) = timeout(LEFTOVER_POLL, signals.next()).await
            && signals::means_end(signal)
        {
            if stop_signal.is_none() {
                *stop_signal = Some(signal);
                code = Some(128 + signal.as_raw() as u8);
            }
            program.terminate();
        }
    }
    code
}

fn program_name(command: &[OsString]) -> String {
    escape(command[0].as_encoded_bytes())
}
