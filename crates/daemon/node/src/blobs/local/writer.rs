//! Writes a blob to this disk, chunk by chunk. The result is a durable file or nothing.
//!
//! A thread is occupied only while the disk works, and never while the next chunk is on its way. One batch of
//! chunks is written while the next arrives. The first batch waits until the blob is complete or has outgrown
//! [`DEFERRED_MAX_BYTES`], so a usual picture costs one switch to a thread instead of one for each chunk.

use std::{mem, sync::Arc};

use bytes::Bytes;
use storage::{BlobHash, Blobs};
use tokio::{
    runtime,
    task::{JoinHandle, spawn_blocking},
};

use super::{CHUNK_BYTES, LocalBlobs, inventory::Inventory};
use crate::fatal::FatalErrors;

const DEFERRED_MAX_BYTES: usize = 2 * CHUNK_BYTES;
/// The most chunks that wait for their batch. A small chunk may keep a much larger buffer alive.
const BATCH_MAX_CHUNKS: usize = 16;

/// Writes one blob. If it is dropped without `finish`, it leaves nothing behind. After an error it can only be
/// dropped.
pub struct BlobWriter {
    blobs: Blobs,
    inventory: Arc<Inventory>,
    fatal: FatalErrors,
    /// The chunks of the next batch.
    batch: Vec<Bytes>,
    /// The task of the previous batch, which returns the file; `None` before the first batch.
    previous: Option<JoinHandle<Result<storage::BlobWriter, storage::Error>>>,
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

impl BlobWriter {
    pub fn open(local_blobs: &LocalBlobs, fatal: &FatalErrors) -> BlobWriter {
        BlobWriter {
            blobs: local_blobs.files.clone(),
            inventory: local_blobs.inventory.clone(),
            fatal: fatal.clone(),
            batch: Vec::new(),
            previous: None,
        }
    }

    /// Queues a chunk. Waits while the disk cannot keep up.
    pub async fn write(&mut self, chunk: Bytes) -> Result<(), BlobWriteError> {
        self.batch.push(chunk);
        let batch_bytes: usize = self.batch.iter().map(Bytes::len).sum();
        let min_bytes = if self.previous.is_some() { CHUNK_BYTES } else { DEFERRED_MAX_BYTES + 1 };
        if batch_bytes >= min_bytes || self.batch.len() >= BATCH_MAX_CHUNKS {
            let file = self.take_file().await?;
            self.previous = Some(self.write_batch(file, Ok));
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
        let file = self.take_file().await?;
        let inventory = self.inventory.clone();
        let blobs = self.blobs.clone();
        let last = self.write_batch(file, move |file| {
            // A blob that is here already is replaced, and takes no further space.
            let is_new = !matches!(blobs.has(&hash), Ok(Some(_)));
            let (_, size) = file.finish_as(&hash)?;
            if is_new {
                inventory.arriving.record_written(hash.0, size);
            }
            inventory.arrived(hash);
            Ok(promise())
        });
        Ok(last.await.map_err(|_| BlobWriteError::Lost)??)
    }

    /// Waits for the previous batch, and returns the file; `None` if there is none yet.
    async fn take_file(&mut self) -> Result<Option<storage::BlobWriter>, BlobWriteError> {
        // The task stays in its field meanwhile, so that `drop` finds it if this wait is cancelled.
        let Some(previous) = &mut self.previous else { return Ok(None) };
        let result = previous.await;
        self.previous = None;
        Ok(Some(result.map_err(|_| BlobWriteError::Lost)??))
    }

    /// Starts a task that appends the batch to `file`, or to a new one, and passes that to `then`.
    fn write_batch<T: Send + 'static>(
        &mut self,
        file: Option<storage::BlobWriter>,
        then: impl FnOnce(storage::BlobWriter) -> Result<T, storage::Error> + Send + 'static,
    ) -> JoinHandle<Result<T, storage::Error>> {
        let batch = mem::take(&mut self.batch);
        let blobs = self.blobs.clone();
        let write = move || {
            let mut file = file.map_or_else(|| blobs.create(), Ok)?;
            for chunk in batch {
                file.write(&chunk)?;
            }
            then(file)
        };

        let fatal = self.fatal.clone();
        spawn_blocking(move || write().inspect_err(|error| fatal.report_blob_error(error)))
    }
}

impl Drop for BlobWriter {
    fn drop(&mut self) {
        // Dropping the file deletes it, which blocks on the disk.
        if let (Some(previous), Ok(runtime)) = (self.previous.take(), runtime::Handle::try_current()) {
            runtime.spawn(async move {
                let file = previous.await;
                spawn_blocking(move || drop(file));
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tempfile::TempDir;
    use tokio::time::{sleep, timeout};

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
            (BATCH_MAX_CHUNKS - 1, 1, false),
            (BATCH_MAX_CHUNKS, 1, true),
            (8, CHUNK_BYTES - 1, true),
        ];
        for (chunks, chunk_bytes, is_started) in cases {
            let (writer, blobs, _dir) = writer_with(chunks, chunk_bytes).await;
            assert_eq!(writer.previous.is_some(), is_started, "{chunks} chunks of {chunk_bytes} bytes");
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

    #[test]
    fn a_writer_that_waits_for_its_sender_holds_no_thread_and_leaves_no_file() {
        let runtime = runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build();
        let story = async {
            let (waiting, _, dir) = writer_with(4, CHUNK_BYTES).await;
            let (other, _, _other_dir) = writer_with(1, 1).await;
            assert!(other.finish(BlobHash(blake3::hash(&[7]).into()), || true).await.unwrap());

            let temporary_files = || dir.path().join("tmp").read_dir().unwrap().count();
            assert_eq!(temporary_files(), 1);
            drop(waiting);
            while temporary_files() > 0 {
                sleep(Duration::from_millis(1)).await;
            }
        };
        runtime.unwrap().block_on(async { timeout(Duration::from_secs(120), story).await }).unwrap();
    }
}
