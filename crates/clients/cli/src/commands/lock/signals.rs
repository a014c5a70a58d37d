//! The signals that this program receives while the command runs.

use std::{future::poll_fn, task::Poll};

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind, signal};

use crate::process::interrupt::{cannot_wait, is_ignored, listen};
use client::Error;

/// The signals that this program catches, so that it can forward them to the command.
const PASSED_ON: [Signal; 6] =
    [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM, Signal::USR1, Signal::USR2];

/// Listens for `SIGCHLD` and for the signals in `PASSED_ON`.
pub struct Signals {
    child: unix::Signal,
    streams: Vec<(Signal, unix::Signal)>,
}

pub enum SignalEvent {
    /// At least one child has ended.
    ChildEnded,
    /// One of the signals in `PASSED_ON` has arrived.
    Received(Signal),
}

/// Returns whether a signal from `PASSED_ON` asks for termination.
pub fn means_end(signal: Signal) -> bool {
    !matches!(signal, Signal::USR1 | Signal::USR2)
}

impl Signals {
    pub fn new() -> Result<Signals, Error> {
        let child = signal(SignalKind::child()).map_err(cannot_wait)?;
        let mut streams = Vec::new();
        // A signal that `nohup` or a shell has set to be ignored gets no handler, so the command ignores it
        // too.
        for each in PASSED_ON.into_iter().filter(|each| !is_ignored(*each)) {
            streams.push((each, listen(each)?));
        }
        Ok(Signals { child, streams })
    }

    /// Waits for the next event. A received signal takes precedence over a child's exit.
    pub async fn next(&mut self) -> SignalEvent {
        poll_fn(|cx| {
            for (signal, arrivals) in &mut self.streams {
                if arrivals.poll_recv(cx).is_ready() {
                    return Poll::Ready(SignalEvent::Received(*signal));
                }
            }
            self.child.poll_recv(cx).map(|_| SignalEvent::ChildEnded)
        })
        .await
    }

    /// Waits for a termination signal, and discards all other events.
    pub async fn interrupted(&mut self) -> Signal {
        loop {
            if let SignalEvent::Received(signal) = self.next().await
                && means_end(signal)
            {
                return signal;
            }
        }
    }
}
