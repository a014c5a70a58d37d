//! The class `Transfer`: an upload or a download whose bytes pass through a pipe in memory.
//!
//! Python moves the bytes between that pipe and its file object, so no file's code runs below a Rust frame. Python
//! ends daemon threads by unwinding their stacks, which such a frame would not survive.

use std::sync::Arc;

use pyo3::{prelude::*, pybacked::PyBackedBytes};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex},
    sync::Mutex,
    task::JoinSet,
};

use crate::blocking::ProcessLocal;

const PIPE_BYTES: usize = 256 << 10;

/// The revision of an upload or the size of a download, as for the other calls.
type Outcome = Result<Option<u64>, client::Error>;

#[pyclass(frozen, module = "rusty_kv._native")]
pub struct Transfer(pub ProcessLocal<Running>);

/// A call in a task, which is cancelled when this is dropped.
pub struct Running {
    /// Python's end of the pipe.
    pipe: Arc<Mutex<DuplexStream>>,
    task: Mutex<JoinSet<Outcome>>,
}

impl Running {
    /// Starts a call, and gives it the other end of the pipe.
    pub fn start<F: Future<Output = Outcome> + Send + 'static>(
        call: impl FnOnce(DuplexStream) -> F,
    ) -> Running {
        let (pipe, other_end) = duplex(PIPE_BYTES);
        let pipe = Arc::new(Mutex::new(pipe));

        // Only `finish` may close the pipe, or an abandoned upload could store the part that it has.
        let kept_open = pipe.clone();
        let call = call(other_end);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let _kept_open = kept_open;
            call.await
        });
        Running { pipe, task: Mutex::new(task) }
    }
}

#[pymethods]
impl Transfer {
    /// Sends bytes of an upload. Returns false if the call has ended, and `finish` tells why.
    fn write(&self, py: Python<'_>, bytes: PyBackedBytes) -> PyResult<bool> {
        self.0.run(py, |running| async move { Ok(running.pipe.lock().await.write_all(&bytes).await.is_ok()) })
    }

    /// Returns the next bytes of a download, and none once the call has ended.
    fn read(&self, py: Python<'_>) -> PyResult<Vec<u8>> {
        self.0.run(py, |running| async {
            let mut bytes = Vec::with_capacity(PIPE_BYTES);
            running.pipe.lock().await.read_buf(&mut bytes).await.expect("a pipe in memory does not fail");
            Ok(bytes)
        })
    }

    /// Ends the bytes of an upload, and waits for the call's outcome.
    fn finish(&self, py: Python<'_>) -> PyResult<Option<u64>> {
        self.0.run(py, |running| async {
            running.pipe.lock().await.shutdown().await.expect("a pipe in memory does not fail");
            let ended = running.task.lock().await.join_next().await.expect("it is finished once");
            ended.expect("the call is neither cancelled nor panics")
        })
    }

    /// Stops the call, unless it has ended.
    fn cancel(&self, py: Python<'_>) -> PyResult<()> {
        self.0.run(py, |running| async {
            running.task.lock().await.abort_all();
            Ok(())
        })
    }
}
