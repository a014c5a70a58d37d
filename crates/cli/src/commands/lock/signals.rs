//! The signals that this program receives while the command runs.

use std::{fs, future::poll_fn, task::Poll};

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind, signal};

use client::Error;

/// Signals for the command that reach this program.
const PASSED_ON: [Signal; 6] =
    [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM, Signal::USR1, Signal::USR2];

pub struct Signals {
    child: unix::Signal,
    streams: Vec<(Signal, unix::Signal)>,
}

pub enum Event {
    /// At least one child has ended.
    ChildEnded,
    Received(Signal),
}

/// Whether this is a termination signal.
pub fn means_end(signal: Signal) -> bool {
    !matches!(signal, Signal::USR1 | Signal::USR2)
}

impl Signals {
    pub fn new() -> Result<Signals, Error> {
        let failed = |error| Error::file("cannot wait for signals", error);
        let ignored = ignored(&fs::read_to_string("/proc/self/status").unwrap_or_default());
        let child = signal(SignalKind::child()).map_err(failed)?;
        let mut streams = Vec::new();
        // What `nohup` or a shell had this program ignore, the command ignores, too. Listening would end that.
        for each in PASSED_ON.into_iter().filter(|each| ignored >> (each.as_raw() - 1) & 1 == 0) {
            streams.push((each, signal(SignalKind::from_raw(each.as_raw())).map_err(failed)?));
        }
        Ok(Signals { child, streams })
    }

    pub async fn next(&mut self) -> Event {
        poll_fn(|cx| {
            for (signal, arrivals) in &mut self.streams {
                if arrivals.poll_recv(cx).is_ready() {
                    return Poll::Ready(Event::Received(*signal));
                }
            }
            self.child.poll_recv(cx).map(|_| Event::ChildEnded)
        })
        .await
    }

    /// Waits for a termination signal.
    pub async fn interrupted(&mut self) -> Signal {
        loop {
            if let Event::Received(signal) = self.next().await
                && means_end(signal)
            {
                return signal;
            }
        }
    }
}

/// The set of ignored signals in `/proc/self/status`; the lowest bit is signal 1.
fn ignored(status: &str) -> u64 {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nohup_ignores_is_found() {
        let status =
            "Name:\tclient\nSigBlk:\t0000000000000000\nSigIgn:\t0000000000001001\nSigCgt:\t00000000\n";
        let of = |signal: Signal| ignored(status) >> (signal.as_raw() - 1) & 1 == 1;
        assert!(of(Signal::HUP) && of(Signal::PIPE) && !of(Signal::INT) && !of(Signal::TERM));
        assert_eq!(ignored(""), 0);
    }
}
