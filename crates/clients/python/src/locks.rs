//! The classes `LockQueue` and `Lock`.

use client::Answer;
use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::blocking::{ProcessLocal, duration};

#[pyclass(frozen, module = "rusty_kv._native")]
pub struct LockQueue(pub ProcessLocal<Mutex<client::LockQueue>>);

#[pymethods]
impl LockQueue {
    /// Waits for at most `wait`. Returns the lock, or else who holds it, if anybody does.
    fn acquire(&self, py: Python<'_>, wait: f64) -> PyResult<(Option<Lock>, Option<String>)> {
        let wait = duration(wait)?;
        Ok(match self.0.run(py, |queue| async move { queue.lock().await.acquire(wait).await })? {
            Answer::Taken(lock) => {
                let fence = lock.fence();
                (Some(Lock { fence, held: self.0.executor.bind(Mutex::new(Some(*lock))) }), None)
            }
            Answer::Held(holder) => (None, holder.map(|holder| holder.who)),
        })
    }
}

#[pyclass(frozen, module = "rusty_kv._native")]
pub struct Lock {
    #[pyo3(get)]
    fence: u64,
    /// `None` once the lock is released.
    held: ProcessLocal<Mutex<Option<client::Lock>>>,
}

#[pymethods]
impl Lock {
    /// Returns whether the protected work should stop.
    fn is_expiring(&self, py: Python<'_>) -> PyResult<bool> {
        self.held.run(py, |held| async {
            Ok(match &*held.lock().await {
                Some(lock) => is_ready(lock.expiring()).await,
                None => true,
            })
        })
    }

    /// Releases the lock, and returns whether it was held until now. If the cluster does not answer, the lock
    /// ends with its lease.
    fn release(&self, py: Python<'_>) -> PyResult<bool> {
        self.held.run(py, |held| async {
            let Some(lock) = held.lock().await.take() else { return Ok(false) };
            let was_held = !is_ready(lock.expired()).await;
            let _ends_with_its_lease = lock.release().await;
            Ok(was_held)
        })
    }
}

async fn is_ready(event: impl Future<Output = ()>) -> bool {
    tokio::select! {
        biased;
        () = event => true,
        () = std::future::ready(()) => false,
    }
}
