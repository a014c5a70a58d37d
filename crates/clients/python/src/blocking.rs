//! Runs the client's futures for Python's threads.
//!
//! The calling thread polls its own future, and one worker per process serves the connections and renews locks
//! and logins. A `fork` copies neither that worker nor the right to use its sockets, so the child must not touch
//! what the parent has created.

use std::{pin::pin, process, sync::Mutex, time::Duration};

use pyo3::prelude::*;
use tokio::{
    runtime::{Builder, Runtime},
    time::timeout,
};

use crate::errors::{RejectedError, to_python};

/// How often a waiting call lets Python run its signal handlers.
const SIGNAL_CHECK_PERIOD: Duration = Duration::from_millis(100);

/// The runtime of one process. It is never shut down, so that Python's exit waits for nothing.
#[derive(Clone, Copy)]
pub struct Executor {
    pid: u32,
    runtime: &'static Runtime,
}

impl Executor {
    /// Returns the executor of this process. The GIL guarantees that no `fork` happens while the mutex is held.
    pub fn current(_: Python<'_>) -> PyResult<Executor> {
        static LATEST: Mutex<Option<Executor>> = Mutex::new(None);

        let mut latest = LATEST.lock().unwrap();
        if let Some(executor) = latest.filter(|executor| !executor.is_inherited()) {
            return Ok(executor);
        }

        let runtime =
            Builder::new_multi_thread().worker_threads(1).thread_name("rusty-kv").enable_all().build()?;
        Ok(*latest.insert(Executor { pid: process::id(), runtime: Box::leak(Box::new(runtime)) }))
    }

    fn is_inherited(self) -> bool {
        self.pid != process::id()
    }

    /// Runs a call with the GIL released. An exception of a signal handler cancels the call.
    pub fn run<T: Send>(
        self,
        py: Python<'_>,
        call: impl Future<Output = Result<T, client::Error>> + Send,
    ) -> PyResult<T> {
        // A cancelled future may spawn its cleanup, so the context must outlive it.
        let _context = self.runtime.enter();
        let mut call = pin!(call);
        loop {
            if self.is_inherited() {
                return Err(RejectedError::new_err(
                    "this connection was made before a fork; call rusty_kv.connect() in the new process",
                ));
            }

            match py.detach(|| self.runtime.block_on(timeout(SIGNAL_CHECK_PERIOD, &mut call))) {
                Ok(result) => return result.map_err(to_python),
                Err(_) => py.check_signals()?,
            }
        }
    }

    /// Ties a value that uses this executor to it.
    pub fn bind<T>(self, value: T) -> ProcessLocal<T> {
        ProcessLocal { executor: self, value: Some(value) }
    }
}

/// A value that only the process that has created it may use or drop.
pub struct ProcessLocal<T> {
    pub executor: Executor,
    /// `None` only during the drop.
    value: Option<T>,
}

impl<T: Sync> ProcessLocal<T> {
    /// Like [`Executor::run`], for a call that uses the value.
    pub fn run<'a, R: Send, F: Future<Output = Result<R, client::Error>> + Send>(
        &'a self,
        py: Python<'_>,
        call: impl FnOnce(&'a T) -> F + Send,
    ) -> PyResult<R> {
        self.executor.run(py, async { call(self.value.as_ref().expect("it is not dropped")).await })
    }
}

impl<T> Drop for ProcessLocal<T> {
    fn drop(&mut self) {
        let value = self.value.take();
        if self.executor.is_inherited() {
            // Dropping it could wait for a mutex that a thread of the parent held.
            std::mem::forget(value);
        } else {
            let _context = self.executor.runtime.enter();
            drop(value);
        }
    }
}

/// Converts Python's seconds.
pub fn duration(seconds: f64) -> PyResult<Duration> {
    Duration::try_from_secs_f64(seconds)
        .ok()
        .filter(|duration| duration.as_secs() <= u32::MAX.into())
        .ok_or_else(|| {
            pyo3::exceptions::PyValueError::new_err(format!("{seconds} is not a possible number of seconds"))
        })
}
