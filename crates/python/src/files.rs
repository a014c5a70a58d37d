//! A Python file object as the source of an upload, or the sink of a download.
//!
//! The thread that has made the call also polls the transfer, so the object is used only by that thread.

use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll},
};

use pyo3::{exceptions::PyValueError, prelude::*, pybacked::PyBackedBytes, types::PyBytes};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    task::block_in_place,
};

/// Clones share the object, and the exception that it has raised.
#[derive(Clone)]
pub struct FileObject {
    file: Arc<Py<PyAny>>,
    exception: Arc<Mutex<Option<PyErr>>>,
}

impl FileObject {
    pub fn new(file: Py<PyAny>) -> FileObject {
        FileObject { file: Arc::new(file), exception: Arc::default() }
    }

    /// Replaces the error of a transfer with the file's own exception, if that has caused it.
    pub fn explain(&self, error: PyErr) -> PyErr {
        self.exception.lock().unwrap().take().unwrap_or(error)
    }

    /// Calls the object outside of the runtime, because its code may use the cluster too.
    fn call<T>(&self, method: impl FnOnce(&Bound<'_, PyAny>) -> PyResult<T>) -> Poll<io::Result<T>> {
        let result = block_in_place(|| Python::attach(|py| method(self.file.bind(py))));
        Poll::Ready(result.map_err(|exception| {
            *self.exception.lock().unwrap() = Some(exception);
            io::Error::other("the file object has raised an exception")
        }))
    }
}

impl AsyncRead for FileObject {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.call(|file| {
            let bytes: PyBackedBytes = file.call_method1("read", (buffer.remaining(),))?.extract()?;
            if bytes.len() > buffer.remaining() {
                return Err(PyValueError::new_err("read() has returned more bytes than were asked for"));
            }
            buffer.put_slice(&bytes);
            Ok(())
        })
    }
}

impl AsyncWrite for FileObject {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.call(|file| {
            // An unbuffered file may take only a part, and a home-made one may return nothing.
            let written: Option<usize> =
                file.call_method1("write", (PyBytes::new(file.py(), bytes),))?.extract()?;
            Ok(written.unwrap_or(bytes.len()).min(bytes.len()))
        })
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
