//! Fills a [`PartialFile`] from async code, and closes it.
//!
//! The bytes go through a duplicate of the file's descriptor. Closing the duplicate makes a share report its
//! failed writes, while the original keeps the file locked until it is renamed. A close may take as long as
//! sending the whole file, so it runs on a blocking thread.

use std::io::{self, ErrorKind, Write as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::fs::File;
use tokio::io::AsyncWriteExt as _;
use tokio::task::spawn_blocking;

use crate::INLINE_VALUE_BYTES;
use crate::transfer::local_io::drop_in_background;
use crate::transfer::partial_file::PartialFile;

/// A partial file that is being written. Dropping the writer removes the file, even during a slow close.
/// After a close or a failed write, the file is no longer available (`NotFound`).
pub struct PartialWriter {
    duplicate: Option<File>,
    /// Shared with the thread that closes `duplicate`, which takes the file only after a successful close.
    partial: Arc<Mutex<Option<PartialFile>>>,
    /// A small first write. It waits for the close, so that a small file needs one blocking task for both.
    deferred: Vec<u8>,
    /// The number of bytes passed to `write`.
    pub bytes_written: u64,
}

impl PartialWriter {
    pub fn new(partial: PartialFile) -> io::Result<PartialWriter> {
        let duplicate = File::from_std(partial.file.try_clone()?);
        Ok(PartialWriter {
            duplicate: Some(duplicate),
            partial: Arc::new(Mutex::new(Some(partial))),
            deferred: Vec::new(),
            bytes_written: 0,
        })
    }

    /// Passes any deferred bytes to the file, and returns the file.
    pub async fn file(&mut self) -> io::Result<&mut File> {
        let deferred = std::mem::take(&mut self.deferred);
        let file = self.duplicate()?;
        file.write_all(&deferred).await?;
        Ok(file)
    }

    fn duplicate(&mut self) -> io::Result<&mut File> {
        Ok(self.duplicate.as_mut().ok_or(ErrorKind::NotFound)?)
    }

    pub fn with_partial<T>(&self, action: impl FnOnce(&PartialFile) -> T) -> io::Result<T> {
        Ok(action(lock(&self.partial).as_ref().ok_or(ErrorKind::NotFound)?))
    }

    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let is_first = self.bytes_written == 0;
        self.bytes_written += bytes.len() as u64;
        if is_first && bytes.len() <= INLINE_VALUE_BYTES {
            self.deferred = bytes.to_vec();
            return Ok(());
        }

        let result = self.file().await?.write_all(bytes).await;
        self.discard_on_error(result).await
    }

    /// Closes the duplicate. If all writes have succeeded, passes the partial file to `finish`, on the same
    /// blocking thread.
    pub async fn close_then<T: Send + 'static>(
        &mut self,
        finish: impl FnOnce(PartialFile) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let flush_result = self.duplicate()?.flush().await;
        self.discard_on_error(flush_result).await?;

        let mut duplicate = self.duplicate.take().ok_or(ErrorKind::NotFound)?.into_std().await;
        let partial = self.partial.clone();
        let deferred = std::mem::take(&mut self.deferred);
        let closing = spawn_blocking(move || {
            duplicate.write_all(&deferred)?;
            atomic_file::close(duplicate)?;
            let partial = lock(&partial).take().ok_or(ErrorKind::NotFound)?;
            finish(partial)
        });
        self.discard_on_error(closing.await?).await
    }

    /// Removes and closes the file after an error, so that its space is free when the caller handles a full disk.
    async fn discard_on_error<T>(&mut self, result: io::Result<T>) -> io::Result<T> {
        if result.is_err()
            && let Some(descriptors) = self.remove()
        {
            spawn_blocking(move || drop(descriptors)).await?;
        }
        result
    }

    /// Removes the file's name, and returns the descriptors that are still open; `None` if there are none.
    fn remove(&mut self) -> Option<(PartialFile, Option<File>)> {
        let mut partial = lock(&self.partial).take()?;
        partial.remove();
        Some((partial, self.duplicate.take()))
    }
}

impl Drop for PartialWriter {
    fn drop(&mut self) {
        if let Some(descriptors) = self.remove() {
            drop_in_background(descriptors);
        }
    }
}

fn lock(partial: &Mutex<Option<PartialFile>>) -> MutexGuard<'_, Option<PartialFile>> {
    partial.lock().unwrap_or_else(PoisonError::into_inner)
}
