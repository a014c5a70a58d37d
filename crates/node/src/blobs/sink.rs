//! Writes a blob to this disk, chunk by chunk. The result is a durable file or nothing.

use bytes::Bytes;
use storage::{BlobHash, Blobs};
use tokio::{sync::mpsc, task::JoinHandle};

use super::CHUNKS_QUEUED;
use crate::{fatal::Fatal, shared::holdings::Holdings};

/// If it is dropped without `finish`, it leaves nothing behind.
#[derive(Debug)]
pub struct Sink {
    steps: mpsc::Sender<Step>,
    done: JoinHandle<Result<Option<u64>, storage::Error>>,
}

/// Why a blob was not stored.
#[derive(Debug, thiserror::Error)]
pub enum SinkError {
    #[error(transparent)]
    Storage(#[from] storage::Error),
    #[error("the writer was lost")]
    Lost,
}

#[derive(Debug)]
enum Step {
    Chunk(Bytes),
    Finish(BlobHash),
}

impl Sink {
    pub fn open(held: &Holdings, fatal: &Fatal) -> Sink {
        let (steps, queue) = mpsc::channel(CHUNKS_QUEUED);
        let (blobs, fatal) = (held.files.clone(), fatal.clone());
        let done = tokio::task::spawn_blocking(move || {
            write(&blobs, queue).inspect_err(|error| fatal.judge_blob(error))
        });
        Sink { steps, done }
    }

    /// Waits while the disk cannot keep up.
    pub async fn write(&mut self, chunk: Bytes) -> Result<(), SinkError> {
        match self.steps.send(Step::Chunk(chunk)).await {
            Ok(()) => Ok(()),
            Err(_) => Err(self.failure().await),
        }
    }

    /// Verifies the hash, syncs the file, renames it and syncs the directory. Returns the size of the blob.
    pub async fn finish(mut self, hash: BlobHash) -> Result<u64, SinkError> {
        if self.steps.send(Step::Finish(hash)).await.is_err() {
            return Err(self.failure().await);
        }
        match self.done.await {
            Ok(Ok(Some(size))) => Ok(size),
            Ok(Err(error)) => Err(error.into()),
            _ => Err(SinkError::Lost),
        }
    }

    async fn failure(&mut self) -> SinkError {
        match (&mut self.done).await {
            Ok(Err(error)) => error.into(),
            _ => SinkError::Lost,
        }
    }
}

fn write(blobs: &Blobs, mut queue: mpsc::Receiver<Step>) -> Result<Option<u64>, storage::Error> {
    let mut writer = blobs.create()?;
    while let Some(step) = queue.blocking_recv() {
        match step {
            Step::Chunk(bytes) => writer.write(&bytes)?,
            Step::Finish(hash) => return writer.finish_as(&hash).map(|(_, size)| Some(size)),
        }
    }
    Ok(None)
}
