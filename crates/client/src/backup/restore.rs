//! Restores keys, values and access keys from a backup.

use std::{io, path::Path};

use proto::v1::{
    self, RestoreResult,
    restore_value_request::{Header, Part},
};
use tokio::{
    fs::File,
    sync::{mpsc, watch},
    time::sleep_until,
};
use tokio_stream::wrappers::ReceiverStream;

use crate::client::Client;
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::fault::{Effect, Fault};
use crate::transfer::source::read_up_to;
use crate::{CHUNK_BYTES, Progress};

/// Chunks buffered between the file and the connection.
const CHUNKS_IN_FLIGHT: usize = 4;

impl Client {
    /// Restores up to 64 keys. Returns one result per record, in the same order.
    pub async fn restore_keys(&self, request: v1::RestoreKeysRequest) -> Result<Vec<RestoreResult>, Error> {
        let answer = self
            .send_idempotent(request, async |node, request| node.backup().restore_keys(request).await)
            .await?;
        Ok(answer.results().collect())
    }

    /// Restores access keys, with their secrets.
    pub async fn restore_access_keys(
        &self,
        keys: Vec<v1::SecretAccessKey>,
    ) -> Result<Vec<RestoreResult>, Error> {
        let request = v1::RestoreAccessKeysRequest { keys };
        let answer = self
            .send_idempotent(request, async |node, request| node.backup().restore_access_keys(request).await)
            .await?;
        Ok(answer.results().collect())
    }

    /// Restores a bucket's CORS rules. If the bucket has different ones, they are replaced only with
    /// `overwrite`. Needs feature level 6.
    pub async fn restore_cors(&self, cors: v1::BucketCors, overwrite: bool) -> Result<RestoreResult, Error> {
        let request = v1::RestoreCorsRequest { cors: Some(cors), overwrite };
        let answer = self
            .send_idempotent(request, async |node, request| node.backup().restore_cors(request).await)
            .await?;
        Ok(answer.result())
    }

    /// Makes the fencing tokens of all future locks larger than `floor`. Needs feature level 5.
    pub async fn raise_fence(&self, floor: u64) -> Result<(), Error> {
        let request = v1::RaiseFenceRequest { floor };
        self.send_idempotent(request, async |node, request| node.backup().raise_fence(request).await)
            .await
            .map(drop)
    }

    /// Restores a key by streaming its large value from `file`. A retry sends the file from the start.
    pub async fn restore_value(
        &self,
        header: Header,
        file: &Path,
        progress: Progress<'_>,
    ) -> Result<RestoreResult, Error> {
        let mut retry = Retry::new(&self.pool, self.options.stall);
        let mut most_sent_bytes = 0;
        loop {
            let node = retry.next_node().await?;

            let reader = File::open(file).await.map_err(|error| unreadable(file, error))?;
            let (parts, queue) = mpsc::channel(CHUNKS_IN_FLIGHT);
            let (sent_bytes, mut sent_updates) = watch::channel(0);
            let send_task = tokio::spawn(send_parts(reader, header.clone(), parts, sent_bytes));

            let mut backup = node.backup();
            let mut call = std::pin::pin!(backup.restore_value(ReceiverStream::new(queue)));
            let answer = loop {
                tokio::select! {
                    answer = &mut call => {
                        break answer.map_err(|status| Fault::of(&status, Effect::None));
                    }
                    () = sleep_until(retry.deadline()) => break Err(Fault::timed_out(Effect::None)),
                    Ok(()) = sent_updates.changed() => {
                        let sent_bytes = *sent_updates.borrow_and_update();
                        // Only bytes that no earlier attempt has sent extend the deadline.
                        if sent_bytes > most_sent_bytes {
                            most_sent_bytes = sent_bytes;
                            retry.extend(self.options.stall);
                        }
                        progress(sent_bytes, None);
                    }
                }
            };

            match answer {
                Ok(answer) => return Ok(answer.into_inner().result()),
                Err(fault) => {
                    // After a read error the node complains of too few bytes. Report the cause instead.
                    if send_task.is_finished()
                        && let Ok(Err(error)) = send_task.await
                    {
                        return Err(unreadable(file, error));
                    }
                    retry.record_failure(&node, fault).await?;
                }
            }
        }
    }
}

/// Sends the header and then the file's chunks to `parts`, and counts the bytes in `sent_bytes`. Stops
/// without an error if the receiver is dropped.
async fn send_parts(
    mut file: File,
    header: Header,
    parts: mpsc::Sender<v1::RestoreValueRequest>,
    sent_bytes: watch::Sender<u64>,
) -> io::Result<()> {
    let part = |part| v1::RestoreValueRequest { part: Some(part) };
    if parts.send(part(Part::Header(header))).await.is_err() {
        return Ok(());
    }

    loop {
        let chunk = read_up_to(&mut file, CHUNK_BYTES).await?;
        let bytes = chunk.len() as u64;
        if chunk.is_empty() || parts.send(part(Part::Chunk(chunk))).await.is_err() {
            return Ok(());
        }
        sent_bytes.send_modify(|sent_bytes| *sent_bytes += bytes);
    }
}

fn unreadable(file: &Path, error: io::Error) -> Error {
    Error::file(format!("cannot read {}", file.display()), error)
}
