//! The data service: reads and writes of keys and their values.

mod copying;
mod listing;

use std::sync::{Arc, atomic::Ordering};

use bytes::Bytes;
use node::{
    Node,
    blobs::{CHUNK_BYTES, Upload, upload_failed},
    caller::Caller,
    error::{not_executed, rejected},
    objects::{Unreferenced, outgoing},
    requests::{blocking, member, not_leader, read_barrier, try_permit, write},
    retention::Limit,
    stream::{ResponseStream, Source, Unread, response_stream},
};
use proto::v1::{self as wire, Reason, kv_server};
use replica::{
    INLINE_VALUE_MAX_BYTES, Key, Value,
    state::{self, Outcome, Record},
};
use storage::BlobHash;
use tokio::{sync::Semaphore, time::Instant};
use tonic::{Request, Response, Status, Streaming};
use trust::Role;

use super::{
    calls::Calls,
    messages::{self, Put},
};

/// Large values that are being sent to clients.
const DOWNLOADS_MAX: usize = 24;
const LISTS_MAX: usize = 64;

#[derive(Clone)]
pub struct KvService {
    node: Arc<Node>,
    downloads: Arc<Semaphore>,
    lists: Arc<Semaphore>,
}

impl KvService {
    pub fn new(node: Arc<Node>) -> KvService {
        KvService {
            node,
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
            lists: Arc::new(Semaphore::new(LISTS_MAX)),
        }
    }
}

#[tonic::async_trait]
impl kv_server::Kv for KvService {
    type CallsStream = Calls;
    type ListStream = ResponseStream<wire::ListResponse>;
    type DownloadStream = ResponseStream<wire::DownloadResponse>;

    async fn set(&self, request: Request<wire::SetRequest>) -> Result<Response<wire::SetResponse>, Status> {
        Caller::of(&request).may(Role::Write, Some(&request.get_ref().key))?;
        let command = messages::set(request.into_inner(), self.node.features().time_of_write())?;
        let outcome = messages::accepted(write(&self.node, command, None).await?)?;
        Ok(Response::new(messages::was_set(outcome)))
    }

    async fn get(&self, request: Request<wire::GetRequest>) -> Result<Response<wire::GetResponse>, Status> {
        Caller::of(&request).may(Role::Read, Some(&request.get_ref().key))?;
        let record = read(&self.node, messages::key(&request.get_ref().key)?).await?;
        Ok(Response::new(messages::found(record)))
    }

    async fn delete(
        &self,
        request: Request<wire::DeleteRequest>,
    ) -> Result<Response<wire::DeleteResponse>, Status> {
        Caller::of(&request).may(Role::Write, Some(&request.get_ref().key))?;
        let outcome = write(&self.node, messages::delete(request.into_inner())?, None).await?;
        Ok(Response::new(messages::was_deleted(outcome)))
    }

    async fn calls(&self, request: Request<Streaming<wire::CallRequest>>) -> Result<Response<Calls>, Status> {
        let caller = Caller::of(&request);
        Ok(Response::new(Calls::new(self.node.clone(), caller, request.into_inner())))
    }

    async fn list(&self, request: Request<wire::ListRequest>) -> Result<Response<Self::ListStream>, Status> {
        Caller::of(&request).may(Role::Read, Some(&request.get_ref().prefix))?;
        let request = request.into_inner();
        member(&self.node)?;
        let permit = try_permit(&self.lists, "lists")?;
        let (pages, stream) = response_stream();
        let node = self.node.clone();
        tokio::spawn(async move {
            listing::list(node, request, pages).await;
            drop(permit);
        });
        Ok(Response::new(stream))
    }

    async fn upload(
        &self,
        request: Request<Streaming<wire::UploadRequest>>,
    ) -> Result<Response<wire::UploadResponse>, Status> {
        let caller = Caller::of(&request);
        // A caller that may not write at all must not take a permit from callers that may.
        caller.may_somewhere(Role::Write)?;
        let _permit = try_permit(&self.node.blobs().uploads, "uploads")?;
        let begun = Instant::now();
        let outcome = receive(&self.node, &caller, Parts { stream: request.into_inner() }).await?;
        let outcome = messages::accepted(outcome)?;
        self.node.counts().uploads.add(begun.elapsed());
        let (result, meta) = messages::written(outcome);
        Ok(Response::new(wire::UploadResponse { result: result.into(), meta }))
    }

    async fn download(
        &self,
        request: Request<wire::DownloadRequest>,
    ) -> Result<Response<Self::DownloadStream>, Status> {
        Caller::of(&request).may(Role::Read, Some(&request.get_ref().key))?;
        let request = request.into_inner();
        let record = read(&self.node, messages::key(&request.key)?).await?;
        if request.revision != 0 && record.as_ref().map(|record| record.modified) != Some(request.revision) {
            return Err(not_executed(
                Reason::Changed,
                "the key has changed since; download it again from the start",
            )
            .into());
        }
        let large = record.as_ref().is_some_and(|record| !matches!(record.value, Value::Inline(_)));
        let permit = large.then(|| try_permit(&self.downloads, "downloads")).transpose()?;
        let (parts, stream) = response_stream();
        let node = self.node.clone();
        tokio::spawn(async move {
            send_value(node, record, request.offset, request.length, parts).await;
            drop(permit);
        });
        Ok(Response::new(stream))
    }

    async fn copy(
        &self,
        request: Request<wire::CopyRequest>,
    ) -> Result<Response<wire::CopyResponse>, Status> {
        let caller = Caller::of(&request);
        caller.may(Role::Read, Some(&request.get_ref().from))?;
        caller.may(Role::Write, Some(&request.get_ref().to))?;
        let (result, meta) = messages::written(copying::copy(&self.node, request.into_inner()).await?);
        Ok(Response::new(wire::CopyResponse { result: result.into(), meta }))
    }
}

/// The parts of an upload as they come in.
struct Parts {
    stream: Streaming<wire::UploadRequest>,
}

impl Parts {
    async fn next(&mut self) -> Result<wire::upload_request::Part, Status> {
        let truncated =
            || not_executed(Reason::Truncated, "the upload ended before its end marker; nothing was stored");
        match self.stream.message().await {
            Err(broken) if broken.code() == tonic::Code::OutOfRange => {
                Err(rejected(Reason::Malformed, broken.message()).into())
            }
            // The upload came too slowly, or there was no memory for it.
            Err(ours) if !ours.details().is_empty() => Err(ours),
            Err(_) | Ok(None) => Err(truncated().into()),
            Ok(Some(request)) => Ok(request
                .part
                .ok_or_else(|| rejected(Reason::Malformed, "an upload message without content"))?),
        }
    }
}

async fn receive(node: &Arc<Node>, caller: &Caller, mut parts: Parts) -> Result<Outcome, Status> {
    use wire::upload_request::Part;
    let out_of_order = || rejected(Reason::Malformed, "an upload is one header, chunks, one end");
    let Part::Header(header) = parts.next().await? else { return Err(out_of_order().into()) };
    caller.may(Role::Write, Some(&header.key))?;
    let put = Put::parse(&header.key, header.condition, header.session)?;
    let member = member(node)?;
    let status = member.engine.status();
    if status.leader != Some(node.id()) {
        return Err(not_leader(node, status.leader).into());
    }
    if status.refusing && !node.disk().is_reclaiming.load(Ordering::Relaxed) {
        return Err(node::requests::refused(node, replica::Failure::NoSpace).into());
    }
    let limit = Limit::of(node, &header.key, header.size).await?;
    // A value that turns out to be small is stored like one from `Set`.
    let mut small = Vec::new();
    let mut large: Option<Upload> = None;
    let promised = loop {
        match parts.next().await? {
            Part::Chunk(chunk) if chunk.len() > CHUNK_BYTES => {
                return Err(rejected(
                    Reason::Malformed,
                    format!("a chunk of {} bytes; at most {CHUNK_BYTES}", chunk.len()),
                )
                .into());
            }
            Part::Chunk(chunk) => match &mut large {
                Some(upload) => {
                    limit.check(upload.size() + chunk.len() as u64)?;
                    upload.write(chunk).await.map_err(|error| upload_failed(node, error))?;
                }
                None if small.len() + chunk.len() <= INLINE_VALUE_MAX_BYTES => {
                    small.extend_from_slice(&chunk)
                }
                None => {
                    limit.check((small.len() + chunk.len()) as u64)?;
                    let mut upload = Upload::open(node.clone(), member.cluster_id, &status, true);
                    for chunk in [Bytes::from(std::mem::take(&mut small)), chunk] {
                        upload.write(chunk).await.map_err(|error| upload_failed(node, error))?;
                    }
                    large = Some(upload);
                }
            },
            Part::End(end) => break end.hash,
            Part::Header(_) => return Err(out_of_order().into()),
        }
    };
    let promised = node::convert::hash(&promised)
        .map_err(|malformed| rejected(Reason::Malformed, malformed.to_string()))?;
    let received = large.as_ref().map_or(small.len() as u64, Upload::size);
    if header.size.is_some_and(|size| size != received) {
        return Err(rejected(
            Reason::Truncated,
            format!("{received} bytes arrived where {} were announced", header.size.unwrap_or(0)),
        )
        .into());
    }
    match large {
        None if *blake3::hash(&small).as_bytes() != promised => {
            Err(rejected(Reason::HashMismatch, "the bytes received do not have the hash sent").into())
        }
        None => Ok(write(node, put.of(Value::Inline(small), node.features().time_of_write()), None).await?),
        Some(upload) => {
            let mut unnamed = Unreferenced::new(node);
            let (size, acks) =
                upload.finish(BlobHash(promised)).await.map_err(|error| upload_failed(node, error))?;
            let outcome = write(
                node,
                put.of(Value::Blob { hash: promised, size }, node.features().time_of_write()),
                Some(acks),
            )
            .await?;
            if let Outcome::Done(_) = outcome {
                unnamed.is_named();
            }
            Ok(outcome)
        }
    }
}

async fn send_value(
    node: Arc<Node>,
    record: Option<Record>,
    offset: u64,
    length: u64,
    parts: Source<wire::DownloadResponse>,
) {
    let head = wire::download_response::Head {
        meta: record.as_ref().map(|record| node::convert::meta_to_wire(&record.meta())),
    };
    let part = |part| wire::DownloadResponse { part: Some(part) };
    if parts.give(Ok(part(wire::download_response::Part::Head(head)))).await.is_err() {
        return;
    }
    let Some(record) = record else { return };
    let size = record.meta().size;
    let wanted =
        if length == 0 { size.saturating_sub(offset) } else { length.min(size.saturating_sub(offset)) };
    if wanted == 0 {
        return;
    }
    let chunks = match outgoing(&node, &record.value, offset, wanted).await {
        Ok(chunks) => chunks,
        Err(status) => {
            let _: Result<(), Unread> = parts.give(Err(status)).await;
            return;
        }
    };
    parts.give_all(chunks, |chunk| Ok(part(wire::download_response::Part::Chunk(chunk?)))).await;
}

async fn read(node: &Arc<Node>, key: Key) -> Result<Option<Record>, Status> {
    let begun = Instant::now();
    read_barrier(node).await?;
    let store = node.state();
    let found = blocking(move || state::get(&*store, &key)).await?;
    node.counts().reads.add(begun.elapsed());
    Ok(found)
}
