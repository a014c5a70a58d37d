//! Uploads a value of any size.
//!
//! Invariants:
//! - A node executes an upload only after its end marker, which carries the hash of all bytes. Until the
//!   marker is handed to the connection, the upload is known not to have been executed, whatever happens.
//!   From then on a lost answer leaves the outcome unknown. The upload carries a session, so it is sent again
//!   in either case if its source can be read again.
//! - Memory: a few chunks, and for a pipe the bytes kept for a retry.
//! - An upload ends after [`Options::stall`](crate::Options) without progress, or when a transfer fails late
//!   after `RESTARTS_MAX` restarts.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use proto::v1;
use proto::v1::upload_request::{End, Header, Part};
use tokio::sync::mpsc;
use tokio::time::sleep_until;
use tokio_stream::wrappers::ReceiverStream;

use crate::client::{Client, Written, check_key, parse_write_result};
use crate::connection::pool::Node;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::{Effect, Fault};
use crate::meta::{Condition, mtime_to_wire};
use crate::transfer::source::{ChunkReader, OpenedSource, Source, open_file};
use crate::{CHUNK_BYTES, Progress};

/// Chunks buffered between the reader and the connection.
const CHUNKS_IN_FLIGHT: usize = 4;
/// A failed transfer counts as a restart only if it has sent this many bytes. A node that is not the leader
/// refuses the upload earlier.
const RESTART_MIN_BYTES: u64 = 8 * 1024 * 1024;
const RESTARTS_MAX: u32 = 3;

/// The progress of an upload over all attempts.
struct UploadProgress<'a> {
    /// The most bytes that any attempt since the last restart has sent. Only more than that is progress.
    high_water: u64,
    restarts: u32,
    progress: Progress<'a>,
}

/// Why an attempt failed.
enum AttemptError {
    /// The node or the connection to it failed.
    Fault(Fault),
    /// The source could not be read, or has changed, so a retry would not help.
    Local(Error),
}

/// A value that is ready to be sent: enough of it was read to choose between one message and a stream.
pub struct Ready {
    opened: OpenedSource,
    mtime_ns: Option<i64>,
}

impl Ready {
    /// Opens a source whose value is stored without a modification time.
    pub async fn of(source: Source) -> Result<Ready, Error> {
        Ok(Ready { opened: source.open().await?, mtime_ns: None })
    }

    /// Opens a file that is stored with its modification time, as rclone stores it. Older nodes store only
    /// the bytes.
    pub async fn with_mtime(path: &Path) -> Result<Ready, Error> {
        let (opened, mtime) = open_file(path).await?;
        Ok(Ready { opened, mtime_ns: mtime.and_then(mtime_to_wire) })
    }

    /// Whether the value needs a stream of its own. A node accepts only a few such streams at a time.
    pub fn is_large(&self) -> bool {
        matches!(self.opened, OpenedSource::Large(_))
    }
}

impl Client {
    /// Stores a value of any size. For a large value, `progress` is called with the number of bytes sent.
    pub async fn put(
        &self,
        key: &[u8],
        source: Source,
        condition: Option<Condition>,
        progress: Progress<'_>,
    ) -> Result<Written, Error> {
        check_key(key)?;
        self.put_ready(key, Ready::of(source).await?, condition, progress).await
    }

    /// Stores a value that is ready to be sent.
    pub async fn put_ready(
        &self,
        key: &[u8],
        value: Ready,
        condition: Option<Condition>,
        progress: Progress<'_>,
    ) -> Result<Written, Error> {
        check_key(key)?;
        match value.opened {
            OpenedSource::Inline(bytes) => self.set_file(key, bytes, condition, value.mtime_ns).await,
            OpenedSource::Large(reader) => {
                self.upload(key, reader, condition, value.mtime_ns, progress).await
            }
        }
    }

    /// Streams a large value to the leader. Each retry starts again at the first byte.
    async fn upload(
        &self,
        key: &[u8],
        mut reader: ChunkReader,
        condition: Option<Condition>,
        mtime_ns: Option<i64>,
        progress: Progress<'_>,
    ) -> Result<Written, Error> {
        let mut header = Header {
            key: Bytes::copy_from_slice(key),
            condition: Condition::to_wire(condition),
            size: reader.size,
            session: None,
            mtime_ns,
        };

        let mut state = UploadProgress { high_water: 0, restarts: 0, progress };
        let mut retry = Retry::for_write(&self.pool, self.options.stall);
        let mut retry_session = None;
        loop {
            let node = retry.next_leader().await?;
            let session = retry_session.take().map_or_else(|| self.pool.sessions.take(), Ok)?;
            header.session = Some(session.stamp());

            let mut sent = 0;
            let prepared = match self
                .transfer(&node, header.clone(), &mut reader, &mut sent, &mut retry, &mut state)
                .await
            {
                Ok(written) => {
                    self.pool.sessions.release(session, written.revision());
                    return Ok(self.remember_leader(&node.peer, written));
                }
                Err(AttemptError::Local(error)) => Err(error),
                Err(AttemptError::Fault(fault)) => {
                    let last_error = fault.message.clone();
                    let expired = fault.expired;
                    retry.record_failure(&node, fault).await?;
                    retry_session = Some(self.pool.sessions.for_retry(session, expired)?);
                    prepare_retry(&mut state, &mut reader, sent, &last_error).await
                }
            };
            if let Err(error) = prepared {
                return Err(retry.final_error(error).await);
            }
        }
    }

    /// Makes one attempt at one node: sends the header, the chunks and the end marker, and waits for the
    /// answer. `sent` counts the bytes taken from `reader`, even if the attempt fails.
    async fn transfer(
        &self,
        node: &Arc<Node>,
        header: Header,
        reader: &mut ChunkReader,
        sent: &mut u64,
        retry: &mut Retry,
        state: &mut UploadProgress<'_>,
    ) -> Result<Written, AttemptError> {
        let (sender, queue) = mpsc::channel(CHUNKS_IN_FLIGHT);
        let mut kv = node.kv();
        let mut call = std::pin::pin!(kv.upload(ReceiverStream::new(queue)));

        let mut sender = Some(sender);
        let mut effect = Effect::None;
        let mut next_part = Some(Part::Header(header));
        let known_hash = reader.hash;
        let mut hasher = blake3::Hasher::new();

        // The node may answer before it has all bytes, for instance to say that it is not the leader.
        loop {
            let deadline = retry.deadline();
            let stepping = next_step(&mut sender, &mut next_part, reader);
            tokio::select! {
                biased;
                answer = &mut call => {
                    let response = answer.map_err(|status| AttemptError::Fault(Fault::of(&status, effect)))?.into_inner();
                    return parse_write_result(response.result(), response.meta).map_err(AttemptError::Fault);
                }
                () = sleep_until(deadline) => return Err(AttemptError::Fault(Fault::timed_out(effect))),
                step = stepping => match step.map_err(AttemptError::Local)? {
                    UploadStep::PartSent => {}
                    UploadStep::EndSent => effect = Effect::Possible,
                    UploadStep::Chunk(chunk) => {
                        if known_hash.is_none() {
                            hasher.update(&chunk);
                        }
                        *sent += chunk.len() as u64;
                        next_part = Some(Part::Chunk(chunk));
                        if state.record_sent(*sent, reader.size) {
                            retry.extend(self.options.stall);
                        }
                    }
                    UploadStep::End => {
                        let hash = known_hash.unwrap_or_else(|| hasher.finalize());
                        reader.confirm(&hash).await.map_err(AttemptError::Local)?;
                        let hash = Bytes::copy_from_slice(hash.as_bytes());
                        next_part = Some(Part::End(End { hash }));
                    }
                },
            }
        }
    }
}

/// One step of an upload.
enum UploadStep {
    /// A chunk was read.
    Chunk(Bytes),
    /// The source is at its end; the end marker follows.
    End,
    /// The header or a chunk was handed to the connection.
    PartSent,
    /// The end marker was handed to the connection, so the upload may take effect.
    EndSent,
}

/// Hands the waiting part to the connection or, if none waits, reads the next chunk. Stays pending forever
/// once everything is handed over or the connection takes no more.
async fn next_step(
    open_sender: &mut Option<mpsc::Sender<v1::UploadRequest>>,
    next_part: &mut Option<Part>,
    reader: &mut ChunkReader,
) -> Result<UploadStep, Error> {
    let Some(sender) = open_sender else { return std::future::pending().await };

    if next_part.is_some() {
        let Ok(permit) = sender.reserve().await else { return std::future::pending().await };
        let part = next_part.take();
        let is_end = matches!(part, Some(Part::End(_)));
        permit.send(v1::UploadRequest { part });
        if is_end {
            // Dropping the sender ends the request stream.
            *open_sender = None;
            return Ok(UploadStep::EndSent);
        }
        return Ok(UploadStep::PartSent);
    }

    Ok(reader.next().await?.map_or(UploadStep::End, UploadStep::Chunk))
}

impl UploadProgress<'_> {
    /// Records that this attempt has sent `sent` bytes so far. Returns whether that is progress.
    fn record_sent(&mut self, sent: u64, size: Option<u64>) -> bool {
        let is_progress = sent > self.high_water;
        if is_progress {
            self.high_water = sent;
            (self.progress)(sent, size);
        }
        is_progress
    }

    /// Handles an attempt that failed after `sent` bytes. After a long transfer, progress counts from zero
    /// again, so that sending the same bytes is not a stall. Fails if that has happened too often.
    fn restart(&mut self, sent: u64, last_error: &str) -> Result<(), Error> {
        if sent < RESTART_MIN_BYTES {
            return Ok(());
        }
        if self.restarts == RESTARTS_MAX {
            let message =
                format!("gave up after {} transfers that failed late: {last_error}", RESTARTS_MAX + 1);
            return Err(Error::new(
                Kind::NotExecuted,
                message,
                "try again when the cluster is stable; `rusty-kv status` shows its state",
            ));
        }

        self.restarts += 1;
        self.high_water = 0;
        Ok(())
    }
}

/// Rewinds the source for the next attempt. Fails after too many restarts, or if the source cannot be read
/// again.
async fn prepare_retry(
    state: &mut UploadProgress<'_>,
    reader: &mut ChunkReader,
    sent: u64,
    last_error: &str,
) -> Result<(), Error> {
    state.restart(sent, last_error)?;
    if reader.rewind().await? {
        return Ok(());
    }

    let message =
        format!("the upload was not executed ({last_error}), and its input cannot be read a second time");
    let next = "run the command again, or upload from a file, which is retried by itself";
    Err(Error::new(Kind::NotExecuted, message, next))
}

const _: () = assert!(RESTART_MIN_BYTES > (CHUNKS_IN_FLIGHT * CHUNK_BYTES) as u64);
