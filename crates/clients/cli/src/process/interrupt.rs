//! Waits for termination signals, cancels work when one arrives, and lets the process die of it afterwards.

use std::{
    fs,
    future::pending,
    sync::Mutex,
    task::{Context, Waker},
};

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

use client::Error;

/// A second listener for each signal that this process catches. Only [`take_received`] reads them, so they
/// also have a signal that arrived while no command was waiting for it.
static RECORDERS: Mutex<Vec<(Signal, unix::Signal)>> = Mutex::new(Vec::new());

/// Catches `signal` from now on, and returns its arrivals.
pub fn listen(signal: Signal) -> Result<unix::Signal, Error> {
    let new_listener = || unix::signal(SignalKind::from_raw(signal.as_raw())).map_err(cannot_wait);
    let mut recorders = RECORDERS.lock().expect("no holder panics");
    if recorders.iter().all(|(recorded, _)| *recorded != signal) {
        recorders.push((signal, new_listener()?));
    }
    new_listener()
}

/// Returns the signals that this process has caught since the last call.
pub fn take_received() -> Vec<Signal> {
    let mut context = Context::from_waker(Waker::noop());
    let mut recorders = RECORDERS.lock().expect("no holder panics");
    recorders
        .iter_mut()
        .filter_map(|(signal, arrivals)| arrivals.poll_recv(&mut context).is_ready().then_some(*signal))
        .collect()
}

/// Ends this process by `signal`, as if it had never been caught. Returns only in the first process of a
/// container, which the kernel protects from such signals.
#[allow(unsafe_code)]
pub fn die_of(signal: Signal) {
    // SAFETY: neither call takes a pointer, and the default action runs no code of this process.
    unsafe {
        libc::signal(signal.as_raw(), libc::SIG_DFL);
        libc::raise(signal.as_raw());
    }
}

/// Waits for SIGINT or SIGTERM.
pub async fn interrupted() -> Result<(), Error> {
    let (mut interrupts, mut terminations) = (listen(Signal::INT)?, listen(Signal::TERM)?);
    tokio::select! {
        _ = interrupts.recv() => {}
        _ = terminations.recv() => {}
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
        listen(Signal::HUP)?.recv().await;
        Ok(())
    };
    unless_interrupted(hung_up).await?.unwrap_or(Ok(()))
}

/// Runs `work` to its end, or drops it and returns `None` if SIGINT or SIGTERM arrives first.
pub async fn unless_interrupted<T>(work: impl Future<Output = T>) -> Result<Option<T>, Error> {
    tokio::select! {
        // Once a signal is known, `work` must not begin another step.
        biased;
        signal = interrupted() => signal.map(|()| None),
        output = work => Ok(Some(output)),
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
