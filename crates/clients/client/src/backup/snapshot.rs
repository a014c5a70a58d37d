//! Takes and reads point-in-time snapshots of the cluster, or of one node's possibly stale state.

use std::{path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use proto::v1::{self, Reason};
use tokio::time::{Instant, sleep};
use tonic::{Response, Status, Streaming};

use crate::client::{Client, Targets, check_key};
use crate::cluster_id::{ClusterId, matches_cluster};
use crate::connection::attempt::Attempt;
use crate::connection::dialing::DIAL_PATIENCE;
use crate::connection::liveness::{Patience, SILENCE_MAX};
use crate::connection::node::{Node, WINDOW_BYTES};
use crate::connection::time_limit::TimeLimit;
use crate::error::{Error, Kind};
use crate::fault::{Effect, Fault};
use crate::list::Item;
use crate::login::admission::{local, local_status};
use crate::meta::{Meta, WallTime, mtime_from_wire};
use crate::options::Options;
use crate::transfer::sink::Sink;
use crate::wording::wording;
use crate::{Progress, explain};

/// The size limit for a response, which allows for a page of keys with long values and headers.
const PAGE_MAX_BYTES: usize = 16 << 20;
/// Maximum number of times in a row that the transfer of one value is resumed without getting further.
const INTERRUPTIONS_MAX: u32 = 20;
const RESUME_PAUSE: Duration = Duration::from_millis(500);

/// A consistent view of the whole state. The node keeps it until this is dropped.
pub struct Snapshot {
    client: Client,
    node: Arc<Node>,
    /// The snapshot's contents other than keys.
    pub head: v1::FreezeResponse,
    /// Keeps the snapshot alive: the node releases it when this stream closes.
    _stream: Streaming<v1::FreezeResponse>,
}

/// Why a read from a snapshot failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotError {
    /// The snapshot has ended, or its node does not answer. A newer one can be taken.
    Over(Error),
    /// No node that answers has the bytes of this value.
    Missing(Error),
    /// A newer snapshot would not help.
    Final(Error),
}

/// Why an attempt at a download ended early.
enum AttemptError {
    /// The node or the connection failed.
    Fault(Fault),
    /// Writing to the sink failed.
    Local(Error),
}

/// The progress of a large value's download.
struct DownloadProgress {
    offset: u64,
    hasher: blake3::Hasher,
}

/// Counts the interruptions of a download since it last got further than before.
#[derive(Default)]
struct Interruptions {
    count: u32,
    furthest_offset: u64,
}

impl Interruptions {
    /// Records an interruption at `offset`. Returns false if it is one too many.
    fn record(&mut self, offset: u64) -> bool {
        if offset > self.furthest_offset {
            *self = Interruptions { count: 0, furthest_offset: offset };
        }
        self.count += 1;
        self.count <= INTERRUPTIONS_MAX
    }
}

impl Client {
    /// Takes a snapshot of the current state.
    pub async fn freeze(&self) -> Result<Snapshot, Error> {
        let mut retry = self.stall_retry();
        loop {
            let node = retry.next_node().await?;
            let opened = open_snapshot(retry.attempt(&node, Patience::Full, WINDOW_BYTES)).await;
            match opened {
                Ok((head, _stream)) => return Ok(Snapshot { client: self.clone(), node, head, _stream }),
                Err(fault) => retry.record_failure(&node, fault).await?,
            }
        }
    }

    /// Takes a snapshot like [`Client::freeze`], but prefers a node whose id is not in `avoided`. Falls back
    /// to any node.
    pub async fn freeze_avoiding(&self, avoided: &[u64]) -> Result<Snapshot, Error> {
        let candidates = if avoided.is_empty() { Vec::new() } else { self.pool.candidates() };
        for peer in candidates {
            let dial = self.pool.dial(&peer, self.pool.next_lane());
            if let Some(Ok(node)) = dial.result_unless_overdue(DIAL_PATIENCE).await
                && !node.is_too_old()
                && !avoided.contains(&node.identity.node_id)
            {
                let opened = open_snapshot(self.snapshot_attempt(&node, &mut self.stall_limit())).await;
                match opened {
                    Ok((head, _stream)) => return Ok(Snapshot { client: self.clone(), node, head, _stream }),
                    Err(fault) if fault.broken => self.pool.disconnect(&node),
                    Err(_) => {}
                }
            }
        }

        self.freeze().await
    }

    fn stall_limit(&self) -> TimeLimit {
        TimeLimit::stall(Instant::now(), self.options.stall)
    }

    /// Begins a read at the node of a snapshot, which no other node can take over.
    fn snapshot_attempt<'a>(&'a self, node: &'a Arc<Node>, limit: &'a mut TimeLimit) -> Attempt<'a> {
        Attempt::new(&self.pool, node, limit, Patience::Full, WINDOW_BYTES)
    }

    /// Tells the cluster which backups of a directory are protected.
    #[doc(hidden)]
    pub async fn report_protected(&self, request: v1::ReportProtectedRequest) -> Result<(), Error> {
        self.send_idempotent(request, async |node, request| node.backup().report_protected(request).await)
            .await
            .map(drop)
    }

    /// Records in the cluster that a backup of all keys is complete.
    #[doc(hidden)]
    pub async fn complete_backup(&self, request: v1::CompleteBackupRequest) -> Result<(), Error> {
        self.send_idempotent(request, async |node, request| node.backup().complete_backup(request).await)
            .await
            .map(drop)
    }
}

/// Asks a node to take a snapshot. Returns the snapshot's head, and the stream that keeps it alive.
async fn open_snapshot(
    attempt: Attempt<'_>,
) -> Result<(v1::FreezeResponse, Streaming<v1::FreezeResponse>), Fault> {
    let mut backup = attempt.node().backup().max_decoding_message_size(PAGE_MAX_BYTES);
    first_message(attempt, backup.freeze(v1::FreezeRequest {})).await
}

async fn first_message(
    mut attempt: Attempt<'_>,
    call: impl Future<Output = Result<Response<Streaming<v1::FreezeResponse>>, Status>>,
) -> Result<(v1::FreezeResponse, Streaming<v1::FreezeResponse>), Fault> {
    let mut stream = attempt.call(Effect::None, call).await?;
    match attempt.next_message(&mut stream).await? {
        Some(head) => Ok((head, stream)),
        None => Err(Fault::silent(Effect::None, "the snapshot stream ended before its first message")),
    }
}

impl SnapshotError {
    /// Returns the inner error, for a caller that will not retry with a newer snapshot.
    pub fn into_error(self) -> Error {
        let (SnapshotError::Over(error) | SnapshotError::Missing(error) | SnapshotError::Final(error)) = self;
        error
    }
}

impl Snapshot {
    /// Takes a snapshot of the state of the node at this local socket. This needs no quorum, so the snapshot
    /// may lack acknowledged writes, and contain some that were never acknowledged.
    pub async fn stale(socket: &Path, options: Options) -> Result<Snapshot, Error> {
        let node = Arc::new(Node::local(local(socket).await?, local_status(socket, options.timeout).await?));
        let name = &node.identity.cluster_name;
        if !matches_cluster(options.cluster.as_deref(), name, node.cluster()) {
            let message = format!("the node of this board belongs to cluster \"{name}\"");
            return Err(Error::new(Kind::Rejected, message, format!("leave out {}", wording().cluster))
                .because(Reason::OtherCluster));
        }

        // The client needs no addresses, because all reads go to `node`.
        let client = Client::connect(Targets::Given(Vec::new()), options).await?;
        let mut limit = client.stall_limit();
        let mut backup = node.backup().max_decoding_message_size(PAGE_MAX_BYTES);
        let opening = first_message(
            client.snapshot_attempt(&node, &mut limit),
            backup.freeze_stale(v1::FreezeRequest {}),
        );
        let (head, _stream) = opening.await.map_err(|fault| {
            let error = explain::refusal(&node.peer, &fault);
            match fault.reason {
                Reason::TimedOut => {
                    Error { next: format!("allow more time with {}", wording().timeout), ..error }
                }
                _ => error,
            }
        })?;

        Ok(Snapshot { client, node, head, _stream })
    }

    /// Returns the same page as [`Snapshot::keys`], as the items of a listing with hashes.
    pub async fn items(&self, prefix: &[u8], after: &Bytes) -> Result<Vec<Item>, Error> {
        Ok(self.keys(prefix, after).await.map_err(SnapshotError::into_error)?.iter().map(item_of).collect())
    }

    /// Downloads a key's value from this snapshot, like [`Client::download`]. Returns `None` if the snapshot
    /// has no such key.
    pub async fn download_key(
        &self,
        key: &[u8],
        sink: &mut Sink<'_>,
        progress: Progress<'_>,
    ) -> Result<Option<Meta>, Error> {
        check_key(key)?;

        // A key sorts before all other keys that begin with it.
        let first =
            self.keys(key, &Bytes::new()).await.map_err(SnapshotError::into_error)?.into_iter().next();
        let Some(record) = first.filter(|record| record.key == key) else { return Ok(None) };

        sink.set_mtime(record.mtime_ns.map(mtime_from_wire));
        if record.hash.is_empty() {
            sink.write(&record.value).await?;
            sink.commit().await?;
        } else {
            self.download(&record, sink, progress).await.map_err(SnapshotError::into_error)?;
        }
        Ok(Some(item_of(&record).meta))
    }

    /// The cluster that the snapshot belongs to.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.node.cluster()
    }

    /// The node that holds the snapshot.
    pub fn node_id(&self) -> u64 {
        self.node.identity.node_id
    }

    /// Returns the next page of keys that begin with `prefix` and follow `after`, in byte order. An empty
    /// page ends the listing.
    pub async fn keys(&self, prefix: &[u8], after: &Bytes) -> Result<Vec<v1::BackupRecord>, SnapshotError> {
        let request = v1::ReadKeysRequest {
            moment: self.head.moment,
            prefix: Bytes::copy_from_slice(prefix),
            after: after.clone(),
        };

        let call = |node: &Node| {
            let mut backup = node.backup().max_decoding_message_size(PAGE_MAX_BYTES);
            let request = request.clone();
            async move { backup.read_keys(request).await }
        };
        match self.call(&mut self.client.stall_limit(), call).await {
            Ok((_, page)) if page.records.first().is_none_or(|first| first.key > *after) => Ok(page.records),
            Ok(_) => Err(self.classify(Fault::not_understood("keys out of order"))),
            Err(fault) => Err(self.classify(fault)),
        }
    }

    /// Writes a large value to `sink`, and commits the sink once the hash is verified. Transient failures are
    /// retried while the download advances.
    pub async fn download(
        &self,
        record: &v1::BackupRecord,
        sink: &mut Sink<'_>,
        progress: Progress<'_>,
    ) -> Result<(), SnapshotError> {
        let mut state = DownloadProgress { offset: 0, hasher: blake3::Hasher::new() };
        let mut interruptions = Interruptions::default();
        loop {
            let fault = match self.download_remainder(record, &mut state, sink, progress).await {
                Ok(()) if state.hasher.finalize().as_bytes()[..] == record.hash => {
                    return sink.commit().await.map_err(SnapshotError::Final);
                }
                Ok(()) => Fault {
                    reason: Reason::HashMismatch,
                    ..Fault::silent(Effect::None, "the bytes received do not have their hash")
                },
                Err(AttemptError::Local(error)) => return Err(SnapshotError::Final(error)),
                Err(AttemptError::Fault(fault)) => fault,
            };

            let may_resume = interruptions.record(state.offset);
            let is_transient =
                matches!(fault.reason, Reason::TooSlow | Reason::Overloaded | Reason::HashMismatch);
            if !is_transient || !may_resume {
                return Err(self.classify(fault));
            }

            // Start over. By now the node has noticed the damage, and sends another node's copy.
            if fault.reason == Reason::HashMismatch {
                state = DownloadProgress { offset: 0, hasher: blake3::Hasher::new() };
                if !sink.rewind().await.map_err(SnapshotError::Final)? {
                    return Err(self.classify(fault));
                }
            }
            sleep(RESUME_PAUSE).await;
        }
    }

    /// Makes one attempt to write the value to `sink`, from `state.offset` to its end. Advances `state` with
    /// each chunk, so that the next attempt can resume.
    async fn download_remainder(
        &self,
        record: &v1::BackupRecord,
        state: &mut DownloadProgress,
        sink: &mut Sink<'_>,
        progress: Progress<'_>,
    ) -> Result<(), AttemptError> {
        let request = v1::ReadValueRequest {
            moment: self.head.moment,
            key: record.key.clone(),
            offset: state.offset,
            local_only: self.head.stale.is_some(),
        };
        let mut limit = self.client.stall_limit();
        let call = |node: &Node| {
            let mut backup = node.backup();
            let request = request.clone();
            async move { backup.read_value(request).await }
        };
        let (node, mut stream) = self.call(&mut limit, call).await.map_err(AttemptError::Fault)?;
        let mut attempt = self.client.snapshot_attempt(&node, &mut limit);

        while state.offset < record.size {
            let part = attempt.next_message(&mut stream).await.map_err(AttemptError::Fault)?;
            let Some(v1::ReadValueResponse { chunk }) = part else {
                return Err(AttemptError::Fault(Fault::silent(Effect::None, "the stream ended early")));
            };
            state.offset += chunk.len() as u64;
            if state.offset > record.size {
                return Err(AttemptError::Fault(Fault::not_understood("more bytes than the value has")));
            }

            sink.write(&chunk).await.map_err(AttemptError::Local)?;
            state.hasher.update(&chunk);
            attempt.limit.advance(Instant::now(), state.offset);
            progress(state.offset, Some(record.size));
        }
        Ok(())
    }

    /// Makes a call at the snapshot's node, and returns the answer with the connection that it took.
    ///
    /// After an hour, a connection takes no new calls. It still keeps the snapshot alive, so they go over a new one.
    async fn call<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        limit: &mut TimeLimit,
        call: impl Fn(&Node) -> F,
    ) -> Result<(Arc<Node>, T), Fault> {
        let node = self.connection();
        let fault = match self.client.snapshot_attempt(&node, limit).call(Effect::None, call(&node)).await {
            Ok(answer) => return Ok((node, answer)),
            Err(fault) if fault.broken && !fault.is_client_timeout() && self.head.stale.is_none() => fault,
            Err(fault) => return Err(fault),
        };

        self.client.pool.disconnect(&node);
        let dial = self.client.pool.dial(&node.peer, node.lane);
        let node = match dial.result_unless_overdue(SILENCE_MAX).await {
            Some(Ok(node)) if node.identity.node_id == self.node_id() => node,
            _ => return Err(fault),
        };
        let answer = self.client.snapshot_attempt(&node, limit).call(Effect::None, call(&node)).await?;
        Ok((node, answer))
    }

    /// Returns the newest connection to the snapshot's node.
    fn connection(&self) -> Arc<Node> {
        let newest = self.client.pool.connection(&self.node.peer, self.node.lane);
        newest.filter(|node| node.identity.node_id == self.node_id()).unwrap_or_else(|| self.node.clone())
    }

    /// Converts a fault to an error that says whether a newer snapshot can help. Also drops the connection if
    /// it is broken.
    fn classify(&self, fault: Fault) -> SnapshotError {
        if fault.broken {
            self.client.pool.disconnect(&self.connection());
        }

        let error = explain::refusal(&self.node.peer, &fault);
        match fault.reason {
            Reason::BlobMissing | Reason::HashMismatch => SnapshotError::Missing(error),
            _ if error.kind == Kind::Rejected => SnapshotError::Final(error),
            _ => SnapshotError::Over(error),
        }
    }
}

/// Converts a record to the item of a listing. A small value's hash is computed here.
fn item_of(record: &v1::BackupRecord) -> Item {
    let blob_hash = record.hash[..].try_into().ok();
    let meta = Meta {
        create_revision: record.create_revision,
        modify_revision: record.modify_revision,
        size: if blob_hash.is_some() { record.size } else { record.value.len() as u64 },
        hash: blob_hash,
    };
    let hash = blob_hash.unwrap_or_else(|| blake3::hash(&record.value).into());
    Item { key: record.key.clone(), meta, written: record.written.map(WallTime::from_wire), hash: Some(hash) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn download_is_resumed_only_while_it_gets_further() {
        let resumptions = |offset: fn(u64) -> u64| {
            let mut interruptions = Interruptions::default();
            (1..=1_000).take_while(|number| interruptions.record(offset(*number))).count()
        };
        assert_eq!(resumptions(|number| number), 1_000);
        assert_eq!(resumptions(|_| 0), INTERRUPTIONS_MAX as usize);
        assert_eq!(resumptions(|number| number % 2), INTERRUPTIONS_MAX as usize, "bytes that are sent again");
    }
}
