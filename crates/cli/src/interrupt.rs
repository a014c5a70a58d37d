//! Waits for termination signals, and cancels work when one arrives.

use std::{fs, future::pending};

use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

use client::Error;

/// Waits for SIGINT or SIGTERM.
pub async fn interrupted() -> Result<(), Error> {
    let mut terminated = signal(SignalKind::terminate()).map_err(cannot_wait)?;
    tokio::select! {
        _ = terminated.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    Ok(())
}

/// Waits for SIGINT, SIGTERM or SIGHUP, which a closed terminal or SSH session sends. Under `nohup`, SIGHUP
/// stays ignored.
pub async fn interrupted_or_hung_up() -> Result<(), Error> {
    let hung_up = async {
        if is_ignored(Signal::HUP) {
            return pending().await;
        }
        signal(SignalKind::hangup()).map_err(cannot_wait)?.recv().await;
        Ok(())
    };
    unless_interrupted(hung_up).await?.unwrap_or(Ok(()))
}

/// Runs `work` to its end, or drops it and returns `None` if SIGINT or SIGTERM arrives first.
pub async fn unless_interrupted<T>(work: impl Future<Output = T>) -> Result<Option<T>, Error> {
    tokio::select! {
        output = work => Ok(Some(output)),
        signal = interrupted() => signal.map(|()| None),
    }
}

/// Returns whether this process ignores the signal, as under `nohup`. Ask before listening for the signal,
/// because a handler replaces that setting.
pub fn is_ignored(signal: Signal) -> bool {
    is_ignored_in(&fs::read_to_string("/proc/self/status").unwrap_or_default(), signal)
}

/// Looks up the signal in `status`, the text of `/proc/self/status`.
fn is_ignored_in(status: &str, signal: Signal) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    // The lowest bit is signal 1.
    mask >> (signal.as_raw() - 1) & 1 == 1
}

pub fn cannot_wait(error: std::io::Error) -> Error {
    Error::file("cannot wait for signals", error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nohup_ignores_is_found() {
        let status =
            "Name:\tclient\nSigBlk:\t0000000000000000\nSigIgn:\t0000000000001001\nSigCgt:\t00000000\n";
        let of = |signal| is_ignored_in(status, signal);
        assert!(of(Signal::HUP) && of(Signal::PIPE) && !of(Signal::INT) && !of(Signal::TERM));
        assert!(!is_ignored_in("", Signal::HUP));
    }
}
