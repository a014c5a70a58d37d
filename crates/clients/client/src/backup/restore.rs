//! Restores keys, values and access keys from a backup.

use std::{io, path::Path};

use proto::v1::{
    self, RestoreResult,
    restore_value_request::{Header, Part},
};
use tokio::fs::File;

use crate::client::Client;
use crate::error::Error;
use crate::fault::Effect;
use crate::transfer::local_io::{self, off_the_clock};
use crate::transfer::outgoing::{Outgoing, Stopped, UploadId};
use crate::transfer::source::read_up_to;
use crate::{CHUNK_BYTES, Progress};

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
    /// `overwrite`.
    pub async fn restore_cors(&self, cors: v1::BucketCors, overwrite: bool) -> Result<RestoreResult, Error> {
        let request = v1::RestoreCorsRequest { cors: Some(cors), overwrite };
        let answer = self
            .send_idempotent(request, async |node, request| node.backup().restore_cors(request).await)
            .await?;
        Ok(answer.result())
    }

    /// Makes the fencing tokens of all future locks larger than `floor`.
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
        let name = file.display().to_string();
        let id = UploadId::new();
        let mut retry = self.stall_retry();
        loop {
            let reader = off_the_clock(retry.limit(), read(&name, File::open(file))).await?;
            let node = retry.next_node().await?;

            let call = |parts| async { node.backup().restore_value(parts).await };
            let stream = Outgoing::open(&mut retry, &node, id, call);
            let (Ok(stopped) | Err(stopped)) =
                send_value(stream, header.clone(), reader, &name, progress).await;
            match stopped {
                Stopped::Answer(answer) => return Ok(answer.result()),
                Stopped::Fault(fault) => retry.record_failure(&node, fault).await?,
                Stopped::Local(error) => return Err(error),
            }
        }
    }
}

/// Sends the header and the file's chunks, and waits for the answer. `Err` means that the stream has stopped
/// before its end.
async fn send_value(
    mut stream: Outgoing<'_, v1::RestoreValueRequest, v1::RestoreValueResponse>,
    header: Header,
    mut file: File,
    name: &str,
    progress: Progress<'_>,
) -> Result<Stopped<v1::RestoreValueResponse>, Stopped<v1::RestoreValueResponse>> {
    let message = |part| v1::RestoreValueRequest { part: Some(part) };
    stream.send(message(Part::Header(header)), 0).await?;

    loop {
        let chunk = stream.read(read(name, read_up_to(&mut file, CHUNK_BYTES))).await?;
        let bytes = chunk.len();
        if bytes == 0 {
            return Ok(stream.finish(Effect::None).await);
        }
        stream.send(message(Part::Chunk(chunk)), bytes).await?;
        progress(stream.queued_bytes(), None);
    }
}

/// Waits for one step of reading the file `name`.
async fn read<T>(name: &str, step: impl Future<Output = io::Result<T>>) -> Result<T, Error> {
    local_io::bounded(name, step).await?.map_err(|error| Error::file(format!("cannot read {name}"), error))
}
