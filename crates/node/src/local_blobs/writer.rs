//! Writes a blob to this disk, chunk by chunk. The result is a durable file or nothing.
//!
//! The writer's thread starts only when the blob is complete or has outgrown [`DEFERRED_MAX_BYTES`]. So a
//! usual picture costs one switch to that thread instead of one for each chunk, and a slow camera occupies no
//! thread.

use std::sync::Arc;

use bytes::Bytes;
use storage::{BlobHash, Blobs};
use tokio::{sync::mpsc, task::JoinHandle};

use super::{CHUNK_BYTES, CHUNKS_QUEUED, LocalBlobs, inventory::Inventory};
use crate::fatal::FatalErrors;

const DEFERRED_MAX_BYTES: usize = 2 * CHUNK_BYTES;

/// Writes one blob. If it is dropped without `finish`, it leaves nothing behind.
pub struct BlobWriter {
    steps: mpsc::Sender<WriteStep>,
    bytes: usize,
    /// The data that the thread needs; `None` once it has started.
    deferred: Option<WriterThread>,
    thread: Option<JoinHandle<Result<Option<bool>, storage::Error>>>,
}

/// Why a blob was not stored.
#[derive(Debug, thiserror::Error)]
pub enum BlobWriteError {
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The thread ended without a result.
    #[error("the writer was lost")]
    Lost,
}

enum WriteStep {
    Chunk(Bytes),
    /// The arguments of `BlobWriter::finish`: the expected hash, and `promise`.
    Finish(BlobHash, Box<dyn FnOnce() -> bool + Send>),
}

struct WriterThread {
    blobs: Blobs,
    inventory: Arc<Inventory>,
    fatal: FatalErrors,
    queue: mpsc::Receiver<WriteStep>,
}

impl BlobWriter {
    pub fn open(local_blobs: &LocalBlobs, fatal: &FatalErrors) -> BlobWriter {
        let (steps, queue) = mpsc::channel(CHUNKS_QUEUED);
        let writer = WriterThread {
            blobs: local_blobs.files.clone(),
            inventory: local_blobs.inventory.clone(),
            fatal: fatal.clone(),
            queue,
        };
        BlobWriter { steps, bytes: 0, deferred: Some(writer), thread: None }
    }

    /// Queues a chunk. Waits while the disk cannot keep up.
    pub async fn write(&mut self, chunk: Bytes) -> Result<(), BlobWriteError> {
        self.bytes = self.bytes.saturating_add(chunk.len());
        self.send(WriteStep::Chunk(chunk)).await?;
        if self.bytes > DEFERRED_MAX_BYTES {
            self.start();
        }
        Ok(())
    }

    /// Verifies the hash, syncs the file, renames it and syncs the directory. If all that succeeds, calls
    /// `promise` on the same thread, where it may block, and returns its result.
    pub async fn finish(
        mut self,
        hash: BlobHash,
        promise: impl FnOnce() -> bool + Send + 'static,
    ) -> Result<bool, BlobWriteError> {
        self.send(WriteStep::Finish(hash, Box::new(promise))).await?;
        self.start();
        self.join().await
    }

    /// Queues a step, or returns the thread's error if it has ended.
    async fn send(&mut self, step: WriteStep) -> Result<(), BlobWriteError> {
        // Only the thread can make room in a full queue.
        if self.steps.capacity() == 0 {
            self.start();
        }
        match self.steps.send(step).await {
            Ok(()) => Ok(()),
            Err(_) => Err(self.join().await.err().unwrap_or(BlobWriteError::Lost)),
        }
    }

    /// Starts the thread, unless it has started already.
    fn start(&mut self) {
        if let Some(WriterThread { blobs, inventory, fatal, queue }) = self.deferred.take() {
            self.thread = Some(tokio::task::spawn_blocking(move || {
                write(&blobs, &inventory, queue).inspect_err(|error| fatal.report_blob_error(error))
            }));
        }
    }

    /// Waits for the thread, and returns the result of `promise`.
    async fn join(&mut self) -> Result<bool, BlobWriteError> {
        let join_result = self.thread.take().ok_or(BlobWriteError::Lost)?.await;
        join_result.map_err(|_| BlobWriteError::Lost)??.ok_or(BlobWriteError::Lost)
    }
}

/// Executes the queued steps on the writer's thread. Returns the result of `promise`, or `None` if the writer
/// was dropped without `finish`.
fn write(
    blobs: &Blobs,
    inventory: &Inventory,
    mut queue: mpsc::Receiver<WriteStep>,
) -> Result<Option<bool>, storage::Error> {
    let mut writer = blobs.create()?;
    while let Some(step) = queue.blocking_recv() {
        match step {
            WriteStep::Chunk(bytes) => writer.write(&bytes)?,
            WriteStep::Finish(hash, promise) => {
                writer.finish_as(&hash)?;
                inventory.arrived(hash);
                return Ok(Some(promise()));
            }
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    async fn writer_with(chunks: usize, chunk_bytes: usize) -> (BlobWriter, Blobs, TempDir) {
        let dir = tempfile::tempdir().unwrap();
        let blobs = Blobs::open(dir.path()).unwrap();
        let mut writer = BlobWriter::open(&LocalBlobs::new(blobs.clone(), 1), &FatalErrors::channel().0);
        for _ in 0..chunks {
            writer.write(vec![7; chunk_bytes].into()).await.unwrap();
        }
        (writer, blobs, dir)
    }

    #[tokio::test]
    async fn promise_follows_the_durable_blob() {
        let cases = [
            (0, 0, false),
            (2, CHUNK_BYTES, false),
            (3, CHUNK_BYTES, true),
            (CHUNKS_QUEUED, 1, false),
            (CHUNKS_QUEUED + 1, 1, true),
        ];
        for (chunks, chunk_bytes, is_started) in cases {
            let (writer, blobs, _dir) = writer_with(chunks, chunk_bytes).await;
            assert_eq!(writer.thread.is_some(), is_started, "{chunks} chunks of {chunk_bytes} bytes");
            let size = chunks * chunk_bytes;
            let hash = BlobHash(blake3::hash(&vec![7; size]).into());
            let is_durable = move || blobs.has(&hash).unwrap() == Some(size as u64);
            assert!(writer.finish(hash, is_durable).await.unwrap());
        }
    }

    #[tokio::test]
    async fn wrong_bytes_are_not_promised() {
        let (writer, blobs, _dir) = writer_with(1, 1).await;
        let finished = writer.finish(BlobHash([0; 32]), || panic!("promised")).await;
        assert!(
            matches!(finished, Err(BlobWriteError::Storage(storage::Error::Corrupt { .. }))),
            "{finished:?}"
        );
        assert_eq!(blobs.list().unwrap(), []);
    }
}
