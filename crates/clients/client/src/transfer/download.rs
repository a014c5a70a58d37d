//! Downloads a value of any size.
//!
//! Invariants:
//! - All bytes belong to one revision. An interrupted download continues at the next byte, at any node, with
//!   the revision pinned. If the key has changed meanwhile, the download starts again from the beginning,
//!   which is impossible for a stream that has already received bytes.
//! - Size and hash are verified over the bytes written here, before a file gets its name. If the hash is
//!   wrong, a file is fetched once more from the start: by then the node with the damaged bytes has noticed
//!   them and sends another node's copy.
//! - Memory: one chunk.

use std::time::Duration;

use bytes::Bytes;
use proto::v1::download_response::Part;
use proto::v1::{DownloadRequest, DownloadResponse, Reason};
use tokio::time::Instant;
use tonic::Streaming;

use crate::Progress;
use crate::client::{Client, Value};
use crate::connection::attempt::Attempt;
use crate::connection::liveness::Patience;
use crate::connection::node::WINDOW_BYTES;
use crate::error::{Error, Kind};
use crate::fault::{Effect, Fault};
use crate::meta::{Meta, mtime_from_wire};
use crate::transfer::sink::Sink;
use crate::wording::wording;

/// How long a node may send nothing of a value before the download moves to another node.
const PATIENCE: Patience = Patience::Brief(Duration::from_secs(10));
/// How often a download may start over, because the key was written meanwhile or the hash was wrong.
const RESTARTS_MAX: u32 = 8;

/// A value that is being downloaded.
struct Download<'a, 'b> {
    key: Bytes,
    meta: Meta,
    /// The hash that the complete value must have.
    hash: [u8; 32],
    sink: &'a mut Sink<'b>,
    /// The number of bytes written to the sink, and so the position at which the next attempt resumes.
    offset: u64,
    hasher: blake3::Hasher,
}

/// Why a stream ended early.
enum AttemptError {
    /// The node or the connection to it failed.
    Fault(Fault),
    /// The key now has another revision.
    Changed,
    /// The sink failed, so another node would not help.
    Local(Error),
}

impl Client {
    /// Writes a key's value to `sink`. Returns `None`, and writes nothing, if there is no such key.
    pub async fn download(
        &self,
        key: &[u8],
        sink: &mut Sink<'_>,
        progress: Progress<'_>,
    ) -> Result<Option<Meta>, Error> {
        let mut had_wrong_hash = false;
        for _ in 0..=RESTARTS_MAX {
            let Some((value, mtime_ns)) = self.get_with(key, self.stall_retry()).await? else {
                return Ok(None);
            };
            sink.set_mtime(mtime_ns.map(mtime_from_wire));

            let meta = match value {
                Value::Inline(meta, bytes) => {
                    sink.write(&bytes).await?;
                    sink.commit().await?;
                    return Ok(Some(meta));
                }
                Value::Large(meta) => meta,
            };

            match self.fetch(key, meta, sink, progress).await {
                Ok(true) => return Ok(Some(meta)),
                // The key was written meanwhile. Start over if the sink can take its bytes back.
                Ok(false) if sink.rewind().await? => {}
                Ok(false) => break,
                Err(error) => {
                    let may_retry =
                        error.kind == Kind::Verification && !had_wrong_hash && sink.rewind().await?;
                    if !may_retry {
                        return Err(error);
                    }
                    had_wrong_hash = true;
                }
            }
        }

        let message = "the value was changed while it was being read";
        Err(Error::new(Kind::NotExecuted, message, "try again when nobody writes to this key")
            .because(Reason::Changed))
    }

    /// Returns the modification time that was stored with a key's value; `None` if there is no such key, or
    /// no such time.
    pub async fn modified(&self, key: &[u8]) -> Result<Option<std::time::SystemTime>, Error> {
        let stored = self.get_with(key, self.stall_retry()).await?;
        Ok(stored.and_then(|(_, mtime_ns)| mtime_ns).map(mtime_from_wire))
    }

    /// Downloads one revision of a large value, verifies it and commits the sink. Returns false if the key no
    /// longer has that revision.
    async fn fetch(
        &self,
        key: &[u8],
        meta: Meta,
        sink: &mut Sink<'_>,
        progress: Progress<'_>,
    ) -> Result<bool, Error> {
        let hash = meta.hash.expect("a value is large if and only if it has a hash");
        let mut download = Download {
            key: Bytes::copy_from_slice(key),
            meta,
            hash,
            sink,
            offset: 0,
            hasher: blake3::Hasher::new(),
        };

        let mut retry = self.stall_retry();
        loop {
            let node = retry.next_node().await?;
            let bytes = (meta.size - download.offset).min(WINDOW_BYTES as u64) as usize;
            let result = download.stream(retry.attempt(&node, PATIENCE, bytes), progress).await;
            match result {
                Ok(()) => return download.finish().await.map(|()| true),
                Err(AttemptError::Fault(fault)) => retry.record_failure(&node, fault).await?,
                Err(AttemptError::Changed) => return Ok(false),
                Err(AttemptError::Local(error)) => return Err(error),
            }
        }
    }
}

impl Download<'_, '_> {
    /// Reads from one node, starting at `offset`. Returns `Ok` when all bytes are here.
    async fn stream(&mut self, mut attempt: Attempt<'_>, progress: Progress<'_>) -> Result<(), AttemptError> {
        let request = DownloadRequest {
            key: self.key.clone(),
            offset: self.offset,
            length: 0,
            revision: self.meta.modify_revision,
        };
        let answer = attempt.call(Effect::None, attempt.node().kv().download(request)).await;
        let mut stream = answer.map_err(attempt_error)?;
        let head = next_part(&mut stream, &mut attempt).await?;
        self.check_head(head)?;

        while self.offset < self.meta.size {
            let Some(Part::Chunk(chunk)) = next_part(&mut stream, &mut attempt).await? else {
                return Err(AttemptError::Fault(Fault::silent(Effect::None, "the stream ended early")));
            };
            let remaining_bytes = self.meta.size - self.offset;
            if chunk.len() as u64 > remaining_bytes {
                return Err(AttemptError::Fault(Fault::not_understood("more bytes than the value has")));
            }

            self.sink.write(&chunk).await.map_err(AttemptError::Local)?;
            self.hasher.update(&chunk);
            self.offset += chunk.len() as u64;

            if !chunk.is_empty() {
                attempt.limit.advance(Instant::now(), self.offset);
                progress(self.offset, Some(self.meta.size));
            }
        }
        Ok(())
    }

    /// Checks that the first message of a stream is a head with the pinned revision.
    fn check_head(&self, part: Option<Part>) -> Result<(), AttemptError> {
        let Some(Part::Head(head)) = part else {
            return Err(AttemptError::Fault(Fault::silent(
                Effect::None,
                "the stream does not begin with a head",
            )));
        };
        match head.meta {
            Some(meta) if meta.modify_revision == self.meta.modify_revision => Ok(()),
            _ => Err(AttemptError::Changed),
        }
    }

    /// Verifies the hash of the received bytes, and then commits the sink.
    async fn finish(self) -> Result<(), Error> {
        let actual = self.hasher.finalize();
        if *actual.as_bytes() != self.hash {
            let expected = blake3::Hash::from_bytes(self.hash);
            let message = format!("the bytes received have the hash {actual}, not {expected}");
            let next = format!(
                "do not use what was written; try again, perhaps from another node with {}",
                wording().addr
            );
            return Err(Error::new(Kind::Verification, message, next).because(Reason::HashMismatch));
        }
        self.sink.commit().await
    }
}

async fn next_part(
    stream: &mut Streaming<DownloadResponse>,
    attempt: &mut Attempt<'_>,
) -> Result<Option<Part>, AttemptError> {
    let message = attempt.next_message(stream).await.map_err(attempt_error)?;
    Ok(message.and_then(|message| message.part))
}

fn attempt_error(fault: Fault) -> AttemptError {
    if fault.reason == Reason::Changed { AttemptError::Changed } else { AttemptError::Fault(fault) }
}
