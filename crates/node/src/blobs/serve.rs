//! Reads a blob from this disk, one chunk at a time: for clients and peers, and to verify it.
//!
//! A thread is occupied only while a chunk is read, and not while the receiver is slow. Otherwise slow clients
//! could exhaust the blocking thread pool, which everything else shares.

use std::{io, sync::Arc};

use bytes::Bytes;
use replica::state::BlobRef;
use storage::{BlobHash, BlobReader, Blobs};
use tokio::{sync::mpsc, task::spawn_blocking};

use super::{CHUNK_BYTES, CHUNKS_QUEUED};
use crate::shared::holdings::Holdings;

/// Sends bytes `offset..offset + length` of a blob.
///
/// A whole blob is verified while it is read. If its bytes are wrong, the stream ends with an error before
/// the last chunk is sent. From then on this node counts the blob as missing: it reads the copy of a peer,
/// and fetches it. The same happens if a worn card returns no bytes. Otherwise other nodes that lack the blob
/// would ask this one over and over.
pub fn serve(
    held: Arc<Holdings>,
    hash: BlobHash,
    offset: u64,
    length: u64,
) -> mpsc::Receiver<Result<Bytes, storage::Error>> {
    let (chunks, queue) = mpsc::channel(CHUNKS_QUEUED);
    tokio::spawn(async move {
        if let Err(error) = send(&held.files, hash, offset, length, &chunks).await {
            log::warn!(blob:% = hash, error:%; "a blob cannot be read");
            let error = match error {
                storage::Error::Corrupt { .. } => on_record(&held, hash, error).await,
                other => other,
            };
            let _ = chunks.send(Err(error)).await;
        }
    });
    queue
}

/// Records that the blob is damaged or missing, as the error says, and returns the error.
pub async fn on_record(held: &Arc<Holdings>, hash: BlobHash, error: storage::Error) -> storage::Error {
    let held = held.clone();
    let recorded = on_disk(hash, move || {
        held.found_damaged(hash, &error);
        Ok(error)
    });
    recorded.await.unwrap_or_else(|stopped| stopped)
}

async fn send(
    blobs: &Blobs,
    hash: BlobHash,
    offset: u64,
    length: u64,
    chunks: &mpsc::Sender<Result<Bytes, storage::Error>>,
) -> Result<(), storage::Error> {
    let blobs = blobs.clone();
    let mut reading = on_disk(hash, move || Reading::open(&blobs, hash, offset, length)).await?;
    loop {
        // Reserve queue space before reading. An error means that the receiver is gone.
        let Ok(permit) = chunks.reserve().await else { return Ok(()) };
        let chunk;
        (chunk, reading) = on_disk(hash, move || Ok((reading.next()?, reading))).await?;
        match chunk {
            Some(chunk) => permit.send(Ok(chunk)),
            None => return Ok(()),
        }
    }
}

/// Fails if the node stops before the work is done: ending without an error would look like the end of the blob.
pub async fn on_disk<T: Send + 'static>(
    hash: BlobHash,
    work: impl FnOnce() -> Result<T, storage::Error> + Send + 'static,
) -> Result<T, storage::Error> {
    let stopped = |error| storage::Error::Io {
        what: "cannot read",
        path: hash.to_string().into(),
        source: io::Error::other(error),
    };
    spawn_blocking(work).await.map_err(stopped)?
}

/// A range of a blob that is being read.
pub struct Reading {
    reader: BlobReader,
    hash: BlobHash,
    at: u64,
    end: u64,
    /// Present if the whole blob is read, and so can be verified.
    hasher: Option<blake3::Hasher>,
    /// What was read is dropped from the page cache.
    leaves_cache: bool,
}

impl Reading {
    fn open(blobs: &Blobs, hash: BlobHash, offset: u64, length: u64) -> Result<Reading, storage::Error> {
        let reader = open(blobs, hash)?.ok_or_else(|| damaged(hash, "it is not on this disk".to_owned()))?;
        let is_whole = offset == 0 && length >= reader.len();
        let end = offset.saturating_add(length).min(reader.len());
        let hasher = is_whole.then(blake3::Hasher::new);
        Ok(Reading { reader, hash, at: offset, end, hasher, leaves_cache: false })
    }

    /// Reads the whole blob from the disk, bypassing the page cache. Returns `None` if it is not here.
    pub fn uncached(blobs: &Blobs, blob: BlobRef) -> Result<Option<Reading>, storage::Error> {
        let hash = BlobHash(blob.hash);
        let Some(reader) = open(blobs, hash)? else { return Ok(None) };
        if reader.len() != blob.size {
            return Err(damaged(hash, format!("it has {} bytes instead of {}", reader.len(), blob.size)));
        }
        reader.leave_cache(0, 0);
        let (end, hasher) = (reader.len(), Some(blake3::Hasher::new()));
        Ok(Some(Reading { reader, hash, at: 0, end, hasher, leaves_cache: true }))
    }

    /// The next chunk; `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, storage::Error> {
        if self.at >= self.end {
            return Ok(None);
        }
        let mut chunk = vec![0; CHUNK_BYTES.min((self.end - self.at) as usize)];
        let read = self.reader.read_at(self.at, &mut chunk);
        let read = read.map_err(|error| damaged(self.hash, error.to_string()))?;
        chunk.truncate(read);
        if self.leaves_cache {
            self.reader.leave_cache(self.at, read as u64);
        }
        self.at += read as u64;
        let is_wrong = self.hasher.as_mut().is_some_and(|hasher| {
            hasher.update(&chunk);
            self.at == self.end && *hasher.finalize().as_bytes() != self.hash.0
        });
        if read == 0 || is_wrong {
            return Err(damaged(self.hash, "its bytes do not have its hash".to_owned()));
        }
        Ok(Some(chunk.into()))
    }
}

/// A file that the disk cannot even open is damaged. Other errors, such as too many open files, say nothing
/// about it.
fn open(blobs: &Blobs, hash: BlobHash) -> Result<Option<BlobReader>, storage::Error> {
    blobs.open_blob(&hash).map_err(|error| match &error {
        storage::Error::Io { source, .. }
            if matches!(source.raw_os_error(), Some(libc::EIO | libc::EBADMSG | libc::EUCLEAN)) =>
        {
            damaged(hash, error.to_string())
        }
        _ => error,
    })
}

fn damaged(hash: BlobHash, detail: String) -> storage::Error {
    storage::Error::Corrupt { what: format!("blob {hash}"), detail }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::{runtime, time::timeout};

    use super::*;

    async fn all(mut chunks: mpsc::Receiver<Result<Bytes, storage::Error>>) -> Vec<u8> {
        let mut bytes = Vec::new();
        while let Some(chunk) = chunks.recv().await {
            bytes.extend_from_slice(&chunk.unwrap());
        }
        bytes
    }

    #[test]
    fn a_reader_that_pauses_occupies_no_thread() {
        let dir = tempfile::tempdir().unwrap();
        let blobs = Blobs::open(dir.path()).unwrap();
        // More than the queue holds.
        let value: Vec<u8> = (0..3 * CHUNKS_QUEUED * CHUNK_BYTES).map(|at| (at / 1_000) as u8).collect();
        let mut writer = blobs.create().unwrap();
        writer.write(&value).unwrap();
        let (hash, size) = writer.finish().unwrap();
        let held = Arc::new(Holdings::new(blobs, 1));
        let runtime = runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build();
        runtime.unwrap().block_on(async {
            let pausing = serve(held.clone(), hash, 0, size);
            let other = timeout(Duration::from_secs(30), all(serve(held.clone(), hash, 1, size))).await;
            assert!(other.expect("the only thread is free") == value[1..], "other bytes");
            assert!(all(pausing).await == value, "other bytes after the pause");
        });
    }
}
