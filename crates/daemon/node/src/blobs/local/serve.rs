//! Sends a range of a blob from this disk to a client or a peer. A stream with wrong bytes never completes.
//!
//! Each block is compared with its checksum before it is sent, because clients keep the bytes of an aborted
//! download when they resume it. If the checksums are not cached, one full read computes them first. The
//! exception is a whole blob above [`VERIFIED_FIRST_MAX_BYTES`]: it is sent during that read, and its last
//! chunk only if the hash matches.
//!
//! A thread is occupied only while the disk is read, and not while the receiver is slow. Otherwise slow
//! clients could exhaust the blocking thread pool, which everything else shares.

#[cfg(test)]
mod tests;

use std::{
    io, iter,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use replica::state::BlobRef;
use storage::{BlobHash, Blobs, BlockChecksums, Error, SMALL_BLOB_MAX_BYTES};
use tokio::{sync::mpsc, task::spawn_blocking};

use super::{
    LocalBlobs,
    full_reads::FullReadResult,
    reader::{BlobFile, VerifyingReader, damaged},
};

/// How many chunks are read ahead of the receiver.
const CHUNKS_QUEUED: usize = 2;
/// A whole blob of up to this size is verified in memory, and needs no checksums.
const READ_ONCE_MAX_BYTES: u64 = 4 * storage::BLOB_BLOCK_BYTES;
/// The largest blob that is verified before a whole download begins. With a larger one, clients would time
/// out while they wait for the first byte.
const VERIFIED_FIRST_MAX_BYTES: u64 = 32 << 20;
const _: () =
    assert!(thumbnails::FILE_MAX_BYTES as u64 <= VERIFIED_FIRST_MAX_BYTES, "a decoder may stop early");

type ChunkSender = mpsc::Sender<Result<Bytes, Error>>;

#[derive(Clone)]
struct RangeRequest {
    local_blobs: Arc<LocalBlobs>,
    hash: BlobHash,
    range: Range<u64>,
    /// Whether the disk has space for new checksums.
    has_space: bool,
}

enum OpenedBlob {
    /// All chunks of a small blob, already verified against its hash.
    Verified(Vec<Bytes>),
    /// A reader whose chunks can be sent at once.
    Ready(Box<VerifyingReader>),
    /// The block checksums must be computed before anything is sent.
    NeedsFullRead(BlobFile),
}

/// Why a full read has no result. The next request that waits for it starts over.
enum FullReadError {
    /// The receiver is gone.
    Abandoned,
    Failed(Error),
}

/// Sends the part of `range` that lies within the blob. New checksums are saved only if the disk `has_space`.
///
/// If the bytes are wrong, the stream ends with an error. From then on this node counts the blob as missing:
/// it reads the copy of a peer, and fetches it. The same happens if a worn card returns no bytes. Otherwise
/// other nodes that lack the blob would ask this one over and over.
pub fn serve(
    local_blobs: Arc<LocalBlobs>,
    hash: BlobHash,
    range: Range<u64>,
    has_space: bool,
) -> mpsc::Receiver<Result<Bytes, Error>> {
    if range.is_empty() {
        return mpsc::channel(1).1;
    }
    spawn_sender(RangeRequest { local_blobs, hash, range, has_space }, None)
}

/// Like [`serve`] for a range that is not empty, but returns `None` unless the blob is durable on this disk with
/// this size. The check and the opening share a blocking task, which costs more than reading a cached picture.
pub async fn serve_if_stored(
    local_blobs: Arc<LocalBlobs>,
    blob: BlobRef,
    range: Range<u64>,
    has_space: bool,
) -> Option<mpsc::Receiver<Result<Bytes, Error>>> {
    let request = RangeRequest { local_blobs, hash: BlobHash(blob.hash), range, has_space };
    let open_if_stored =
        move || is_stored(&request.local_blobs.files, &blob).then(|| (request.open(), request));
    let (opened, request) = spawn_blocking(open_if_stored).await.ok()??;

    if let Ok(OpenedBlob::Verified(verified)) = opened {
        let (chunks, queue) = mpsc::channel(verified.len().max(1));
        verified.into_iter().for_each(|chunk| chunks.try_send(Ok(chunk)).expect("the queue fits them"));
        return Some(queue);
    }
    Some(spawn_sender(request, Some(opened)))
}

/// Whether the blob is durable on this disk, as far as is known without reading it.
pub fn is_stored(blobs: &Blobs, blob: &BlobRef) -> bool {
    matches!(blobs.has(&BlobHash(blob.hash)), Ok(Some(size)) if size == blob.size)
}

/// Starts the task that sends the chunks. It opens the blob, unless that was tried already.
fn spawn_sender(
    request: RangeRequest,
    opened: Option<Result<OpenedBlob, Error>>,
) -> mpsc::Receiver<Result<Bytes, Error>> {
    let (chunks, queue) = mpsc::channel(CHUNKS_QUEUED);
    let hash = request.hash;
    tokio::spawn(async move {
        if let Err(error) = request.send(opened, &chunks).await {
            log::warn!(blob:% = hash, error:%; "a blob cannot be read");
            let error = match error {
                Error::Corrupt { .. } => report_damage(&request.local_blobs, hash, error).await,
                other => other,
            };
            let _ = chunks.send(Err(error)).await;
        }
    });
    queue
}

impl RangeRequest {
    /// Sends the range chunk by chunk. A receiver that leaves is no error.
    async fn send(
        &self,
        opened: Option<Result<OpenedBlob, Error>>,
        chunks: &ChunkSender,
    ) -> Result<(), Error> {
        let request = self.clone();
        let opened = match opened {
            Some(opened) => opened,
            None => on_disk(self.hash, move || request.open()).await,
        };
        let mut reader = match opened? {
            OpenedBlob::Verified(verified) => {
                for chunk in verified {
                    let _receiver_gone = chunks.send(Ok(chunk)).await;
                }
                return Ok(());
            }
            OpenedBlob::Ready(reader) => *reader,
            OpenedBlob::NeedsFullRead(file) => {
                let Some(checksums) = self.wait_for_checksums(&file, chunks).await? else { return Ok(()) };
                VerifyingReader::range(file, self.range.clone(), checksums)
            }
        };

        // Reserve queue space before reading. An error means that the receiver is gone.
        while let Ok(permit) = chunks.reserve().await {
            let chunk;
            (chunk, reader) = on_disk(self.hash, move || Ok((reader.next()?, reader))).await?;
            let Some(chunk) = chunk else { break };
            permit.send(Ok(chunk));
        }

        if let Some(checksums) = reader.new_checksums() {
            self.save_checksums(Arc::new(checksums)).await;
        }
        Ok(())
    }

    /// Opens the blob, and chooses how to verify it. Blocks on the disk.
    fn open(&self) -> Result<OpenedBlob, Error> {
        let file = BlobFile::open(&self.local_blobs.files, self.hash)?;
        let file = file.ok_or_else(|| damaged(self.hash, "it is not on this disk"))?;

        let is_whole = self.is_whole(&file);
        if is_whole && file.size() <= READ_ONCE_MAX_BYTES {
            let mut reader = VerifyingReader::whole(file, None);
            let chunks: Result<_, _> = iter::from_fn(|| reader.next().transpose()).collect();
            return chunks.map(OpenedBlob::Verified);
        }

        let reader = match self.local_blobs.files.checksums(&self.hash, file.size()) {
            Some(checksums) if is_whole => VerifyingReader::whole(file, Some(checksums)),
            Some(checksums) => VerifyingReader::range(file, self.range.clone(), checksums),
            None if is_whole && file.size() > VERIFIED_FIRST_MAX_BYTES => VerifyingReader::whole(file, None),
            None if file.size() > SMALL_BLOB_MAX_BYTES => return Ok(OpenedBlob::NeedsFullRead(file)),
            None => {
                let mut full_reader = VerifyingReader::whole(file.clone(), None);
                while full_reader.next()?.is_some() {}
                let checksums = self.finish_full_read(&file, &full_reader);
                VerifyingReader::range(file, self.range.clone(), checksums)
            }
        };
        Ok(OpenedBlob::Ready(Box::new(reader)))
    }

    /// Joins the blob's full read, or starts one. Returns `None` if that was given up because the receiver is
    /// gone.
    async fn wait_for_checksums(
        &self,
        file: &BlobFile,
        chunks: &ChunkSender,
    ) -> Result<Option<Arc<BlockChecksums>>, Error> {
        let shared_result = self.local_blobs.full_reads.join(self.hash);
        let is_reading = AtomicBool::new(false);
        let full_read = shared_result.get_or_try_init(|| {
            is_reading.store(true, Ordering::Relaxed);
            self.read_in_full(file, chunks)
        });

        // A request that only waits ends with its receiver. For the one that reads, `read_in_full` decides.
        let left_while_waiting = async {
            chunks.closed().await;
            !is_reading.load(Ordering::Relaxed)
        };
        let result = tokio::select! {
            biased;
            result = full_read => result,
            true = left_while_waiting => Err(FullReadError::Abandoned),
        };

        match result {
            Ok(result) => result.clone().map(Some).map_err(|detail| damaged(self.hash, detail)),
            Err(FullReadError::Abandoned) => Ok(None),
            Err(FullReadError::Failed(error)) => Err(error),
        }
    }

    /// Reads the whole blob to compute its checksums, and saves them. Damage is the inner error, which all
    /// waiting requests share. If the receiver leaves, the read continues only with a permit.
    async fn read_in_full(
        &self,
        file: &BlobFile,
        chunks: &ChunkSender,
    ) -> Result<FullReadResult, FullReadError> {
        let mut full_reader = VerifyingReader::whole(file.clone(), None);
        let mut permit = None;
        loop {
            if chunks.is_closed() && permit.is_none() {
                permit =
                    Some(self.local_blobs.full_reads.permit_to_continue().ok_or(FullReadError::Abandoned)?);
            }

            let chunk;
            (chunk, full_reader) = on_disk(self.hash, move || Ok((full_reader.next(), full_reader)))
                .await
                .map_err(FullReadError::Failed)?;
            match chunk {
                Ok(Some(_)) => {}
                Ok(None) => break,
                Err(Error::Corrupt { detail, .. }) => return Ok(Err(detail)),
                Err(error) => return Err(FullReadError::Failed(error)),
            }
        }

        let checksums = self.finish_full_read(file, &full_reader);
        self.save_checksums(checksums.clone()).await;
        Ok(Ok(checksums))
    }

    /// Returns the checksums of a reader that is at its end, and caches them if only a part was requested.
    fn finish_full_read(&self, file: &BlobFile, full_reader: &VerifyingReader) -> Arc<BlockChecksums> {
        let checksums = Arc::new(full_reader.new_checksums().expect("the blob was read to its end"));
        // Further ranges usually follow. Whole downloads would only displace their checksums.
        if !self.is_whole(file) {
            self.local_blobs.files.remember_checksums(checksums.clone());
        }
        checksums
    }

    async fn save_checksums(&self, checksums: Arc<BlockChecksums>) {
        if self.has_space && checksums.is_worth_saving() {
            let blobs = self.local_blobs.files.clone();
            let _ = spawn_blocking(move || blobs.save_checksums(&checksums)).await;
        }
    }

    fn is_whole(&self, file: &BlobFile) -> bool {
        self.range.start == 0 && self.range.end >= file.size()
    }
}

/// Records that the blob is damaged or missing, as the error says, and returns the error.
pub async fn report_damage(local_blobs: &Arc<LocalBlobs>, hash: BlobHash, error: Error) -> Error {
    let local_blobs = local_blobs.clone();
    let recorded = on_disk(hash, move || {
        local_blobs.found_damaged(hash, &error);
        Ok(error)
    });
    recorded.await.unwrap_or_else(|stopped| stopped)
}

/// Runs `work` on a blocking thread.
///
/// Fails if the node stops before the work is done: ending without an error would look like the end of the
/// blob.
pub async fn on_disk<T: Send + 'static>(
    hash: BlobHash,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let stopped = |error| Error::Io {
        what: "cannot read",
        path: hash.to_string().into(),
        source: io::Error::other(error),
    };
    spawn_blocking(work).await.map_err(stopped)?
}
