//! The class `Watch`.
//!
//! A task reads the watch, one event ahead. So a call with a short timeout does not cancel a reconnection.

use client::watch::{Cause, KeyChanged, Watched, What};
use pyo3::prelude::*;
use tokio::{
    sync::{Mutex, mpsc},
    time::timeout,
};

use crate::{
    blocking::{ProcessLocal, duration},
    errors::HistoryLostError,
};

/// The key, the revision, the type, and the value unless it is large.
type Change = (Vec<u8>, u64, &'static str, Option<Vec<u8>>);

#[pyclass(frozen, module = "rusty_kv._native")]
pub struct Watch(pub ProcessLocal<Mutex<Events>>);

type Events = mpsc::Receiver<Result<Watched, client::Error>>;

/// Starts the task that reads a watch until its events are dropped.
pub fn read_ahead(mut watch: client::watch::Watch) -> Events {
    let (sender, events) = mpsc::channel(1);
    tokio::spawn(async move {
        while let Ok(slot) = sender.reserve().await {
            tokio::select! {
                event = watch.next() => slot.send(event),
                () = sender.closed() => {}
            }
        }
    });
    events
}

#[pymethods]
impl Watch {
    /// Appends the next changes to `received`, or none if `wait` passes first. Returns false once, at the end of the
    /// existing keys. The changes are not returned, because a signal handler's exception would discard them.
    fn receive(&self, py: Python<'_>, received: &Bound<'_, PyAny>, wait: Option<f64>) -> PyResult<bool> {
        let wait = wait.map(duration).transpose()?;
        let event = self.0.run(py, |events| async move {
            let next = async { events.lock().await.recv().await.expect("the task ends after the receiver") };
            match wait {
                None => next.await,
                Some(wait) => timeout(wait, next).await.unwrap_or(Ok(Watched::Changes(Vec::new()))),
            }
        })?;

        match event {
            Watched::Changes(changes) => {
                let changes = Vec::from_iter(changes.into_iter().map(to_tuple));
                received.call_method1("extend", (changes,)).map(|_| true)
            }
            Watched::Current => Ok(false),
            Watched::TooOld { .. } => Err(HistoryLostError::new_err(
                "no board has all changes since this watch's revision any more; read the keys again, as \
                 watch(prefix, existing=True) does",
            )),
        }
    }
}

fn to_tuple(KeyChanged { key, revision, what }: KeyChanged) -> Change {
    let (kind, value) = match what {
        What::Put { value, .. } => ("put", value.map(Vec::from)),
        What::Deleted(Cause::Expired) => ("expire", None),
        What::Deleted(Cause::Request | Cause::Retention) => ("delete", None),
    };
    (key.into(), revision, kind, value)
}
