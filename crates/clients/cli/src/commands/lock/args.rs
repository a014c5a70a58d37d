//! The arguments of `lock` and `elect`.

use std::{ffi::OsString, time::Duration};

use crate::input::args::parse_duration;

const LOCK_NAME_MAX_BYTES: usize = 256;
const LEASE_MIN: Duration = Duration::from_secs(5);
const LEASE_MAX: Duration = Duration::from_secs(3_600);

const LOCK_HELP: &str = "\
Waits for the lock as long as it takes; with --timeout, or `timeout` in client.toml, it gives up after that time.

The lock is held until the command and its background processes have exited. It does not wait for daemons.

RUSTY_KV_FENCE in the environment of the command is a number that grows each time that the lock is taken.

Exit codes: that of the command, or
 124  the lock was lost, and the command was terminated
 125  the command never ran";

pub const ELECT_HELP: &str = "\
Start this on several machines. One runs the command, and another takes over when that one dies or loses the network,
or when the command exits. Its child processes are then terminated, and this machine is a candidate again after a
delay of 1s to 60s. `elect` runs until it is asked to stop.

RUSTY_KV_FENCE in the environment of the command is a number that grows with each election.

Exit codes, once asked to stop by SIGTERM: that of the command, or 0 if it was not running or that signal ended it, or
 124  the election was lost meanwhile, and the command was terminated
At any time:
 125  the program does not exist, or the cluster refuses this user";

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv lock [OPTIONS] <NAME> -- <COMMAND>...", after_help = LOCK_HELP)]
pub struct Lock {
    /// The name of the lock, 1 to 256 bytes
    #[arg(value_parser = parse_lock_name)]
    pub name: String,
    /// How long the lock is held after this machine stops responding, 5s to 1h [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = parse_lease)]
    pub ttl: Option<Duration>,
    /// The command to run while the lock is held
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

fn parse_lock_name(text: &str) -> Result<String, String> {
    match text.len() {
        1..=LOCK_NAME_MAX_BYTES => Ok(text.into()),
        bytes => Err(format!("the lock's name has {bytes} bytes, but must have 1 to {LOCK_NAME_MAX_BYTES}")),
    }
}

fn parse_lease(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        lease if lease < LEASE_MIN || lease > LEASE_MAX => Err("it must be 5s to 1h".into()),
        lease => Ok(lease),
    }
}
