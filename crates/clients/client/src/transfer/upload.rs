//! Uploads a value of any size.
//!
//! Invariants:
//! - A node executes an upload only after its end marker, which carries the hash of all bytes. Until the
//!   marker is handed to the connection, the upload is known not to have been executed, whatever happens.
//!   From then on a lost answer leaves the outcome unknown. The upload carries a session, so it is sent again
//!   in either case if its source can be read again.
//! - Memory: a few chunks, and for a pipe the bytes kept for a retry.
//! - An upload ends after [`Options::stall`](crate::Options) without progress.

use std::path::Path;

use bytes::Bytes;
use proto::v1::upload_request::{End, Header, Part};
use proto::v1::{UploadRequest, UploadResponse};

use crate::Progress;
use crate::client::{Client, Written, check_key, parse_write_result};
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;
use crate::meta::{Condition, mtime_to_wire};
use crate::transfer::local_io::off_the_clock;
use crate::transfer::outgoing::{Outgoing, Stopped, UploadId};
use crate::transfer::source::{ChunkReader, OpenedSource, Source, open_file};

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

    /// Opens a file that is stored with its modification time, as rclone stores it.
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

        // The progress does not go back when an attempt starts over.
        let mut most_bytes = 0;
        let mut progress = |bytes, size| {
            if bytes > most_bytes {
                most_bytes = bytes;
                progress(bytes, size);
            }
        };

        let id = UploadId::new();
        let mut retry = Retry::for_write(&self.pool, self.options.stall).until_stalled();
        let mut retry_session = None;
        loop {
            let node = retry.next_leader().await?;
            let session = retry_session.take().map_or_else(|| self.pool.sessions.take(), Ok)?;
            header.session = Some(session.stamp());

            let stream =
                Outgoing::open(&mut retry, &node, id, |parts| async { node.kv().upload(parts).await });
            let (Ok(stopped) | Err(stopped)) =
                send_value(stream, header.clone(), &mut reader, &mut progress).await;
            let result = match stopped {
                Stopped::Answer(response) => parse_write_result(response.result(), response.meta),
                Stopped::Fault(fault) => Err(fault),
                Stopped::Local(error) => return Err(retry.final_error(error).await),
            };
            let fault = match result {
                Ok(written) => {
                    self.pool.sessions.release(session, written.revision());
                    return Ok(self.remember_leader(&node.peer, written));
                }
                Err(fault) => fault,
            };

            retry.record_failure(&node, fault.clone()).await?;
            retry_session = Some(self.pool.sessions.for_retry(session, fault.expired)?);
            if let Err(error) = off_the_clock(retry.limit(), rewind(&mut reader, &fault.message)).await {
                return Err(retry.final_error(error).await);
            }
        }
    }
}

/// Sends the header, the chunks and the end marker, and waits for the answer. `Err` means that the stream has
/// stopped before the marker.
async fn send_value(
    mut stream: Outgoing<'_, UploadRequest, UploadResponse>,
    header: Header,
    reader: &mut ChunkReader,
    progress: Progress<'_>,
) -> Result<Stopped<UploadResponse>, Stopped<UploadResponse>> {
    let message = |part| UploadRequest { part: Some(part) };
    stream.send(message(Part::Header(header)), 0).await?;

    let mut hasher = blake3::Hasher::new();
    while let Some(chunk) = stream.read(reader.next()).await? {
        if reader.hash.is_none() {
            hasher.update(&chunk);
        }
        let bytes = chunk.len();
        stream.send(message(Part::Chunk(chunk)), bytes).await?;
        progress(stream.queued_bytes(), reader.size);
    }

    let hash = reader.hash.unwrap_or_else(|| hasher.finalize());
    stream.read(reader.confirm(&hash)).await?;
    stream.send(message(Part::End(End { hash: Bytes::copy_from_slice(hash.as_bytes()) })), 0).await?;
    Ok(stream.finish(Effect::Possible).await)
}

/// Rewinds the source for the next attempt. Fails if it cannot be read again.
async fn rewind(reader: &mut ChunkReader, last_error: &str) -> Result<(), Error> {
    if reader.rewind().await? {
        return Ok(());
    }

    let message =
        format!("the upload was not executed ({last_error}), and its input cannot be read a second time");
    let next = "upload from a file, which announces its size and is retried by itself; or remove that cause, and run the command again";
    Err(Error::new(Kind::NotExecuted, message, next))
}
