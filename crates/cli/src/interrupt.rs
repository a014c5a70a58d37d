//! Termination signals.

use tokio::signal::unix::{SignalKind, signal};

use client::Error;

/// Waits for SIGINT or SIGTERM.
pub async fn interrupted() -> Result<(), Error> {
    let mut terminated =
        signal(SignalKind::terminate()).map_err(|error| Error::file("cannot wait for signals", error))?;
    tokio::select! {
        _ = terminated.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    Ok(())
}

/// The result of some work; `None` if it was interrupted.
pub async fn unless_interrupted<T>(work: impl Future<Output = T>) -> Result<Option<T>, Error> {
    tokio::select! {
        done = work => Ok(Some(done)),
        signal = interrupted() => signal.map(|()| None),
    }
}
