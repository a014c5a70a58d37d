//! The service `Kv`: reads and writes of keys and their values.
//!
//! `Set` and `Get` carry a small value in one message; `Upload` and `Download` stream a value in chunks.
//! `Calls` is implemented in `batched_calls`.

mod listing;

use node::{
    access::security::caller::Caller,
    blobs::{BlobProgress, local::CHUNK_BYTES},
    engine::requests::{member, try_permit},
    error::{malformed, not_executed, rejected},
    net::stream::{Reply, ResponseSender, ResponseStream, response_stream_for},
};
use proto::v1::{self as wire, Reason, kv_server};
use store::{Access, Download, Handle, Meta, Metadata, media_probe, now, optional};
use tokio::time::Instant;
use tokio_stream::StreamExt as _;
use tonic::{Request, Response, Status, Streaming};

use super::{
    Services,
    batched_calls::BatchedCalls,
    convert::{self, WriteTarget, api_error},
    uploads::UploadCall,
};
use crate::listener::deadline::deadline_of;

/// The most listings that one node runs at a time.
pub const LISTS_MAX: usize = 64;

#[tonic::async_trait]
impl kv_server::Kv for Services {
    type CallsStream = BatchedCalls;
    type ListStream = ResponseStream<wire::ListResponse>;
    type DownloadStream = ResponseStream<wire::DownloadResponse>;

    async fn set(&self, request: Request<wire::SetRequest>) -> Reply<wire::SetResponse> {
        let store = self.handle(&request);
        let deadline = deadline_of(&request);
        let mtime_ns = request.get_ref().mtime_ns;
        let (WriteTarget { key, condition, session }, value) = convert::parse_set(request.into_inner())?;

        let store = store.for_call(session, deadline);
        let outcome = convert::write_result(store.set_file(key.clone(), value, condition, mtime_ns).await);
        let (result, meta) = outcome.map_err(|error| record_refusal(&store, key.as_bytes(), error))?;
        Ok(Response::new(wire::SetResponse { result, meta }))
    }

    async fn get(&self, request: Request<wire::GetRequest>) -> Reply<wire::GetResponse> {
        let key = convert::parse_key(&request.get_ref().key)?;
        let store = self.handle(&request);
        let record = optional(store.get_record(key).await).map_err(api_error)?;
        let ttl_s = match &record {
            Some(record) => store.time_to_live_s(record).await,
            None => None,
        };
        Ok(Response::new(wire::GetResponse { ttl_s, ..convert::get_response(record) }))
    }

    async fn delete(&self, request: Request<wire::DeleteRequest>) -> Reply<wire::DeleteResponse> {
        let store = self.handle(&request);
        let deadline = deadline_of(&request);
        let (WriteTarget { key, condition, session }, moved_to) =
            convert::parse_delete(request.into_inner())?;

        let store = store.for_call(session, deadline);
        let (result, meta) = convert::write_result(store.delete_moved(key, condition, moved_to).await)?;
        Ok(Response::new(wire::DeleteResponse { result, meta }))
    }

    async fn calls(&self, request: Request<Streaming<wire::CallRequest>>) -> Reply<BatchedCalls> {
        let caller = Caller::of(&request);
        Ok(Response::new(BatchedCalls::new(self.store.clone(), caller, request.into_inner())))
    }

    async fn list(&self, request: Request<wire::ListRequest>) -> Reply<Self::ListStream> {
        let store = self.handle(&request).at_leader(None);
        // A caller that may not list these keys must not take a permit.
        store.principal().readable(&request.get_ref().prefix).map_err(api_error)?;
        member(store.node())?;
        let permit = try_permit(&self.list_permits, "lists")?;

        let (pages, stream) = response_stream_for(&request);
        tokio::spawn(async move {
            listing::list(store, request.into_inner(), pages).await;
            drop(permit);
        });
        Ok(Response::new(stream))
    }

    async fn upload(&self, request: Request<Streaming<wire::UploadRequest>>) -> Reply<wire::UploadResponse> {
        let store = self.handle(&request);
        let deadline = deadline_of(&request);
        store
            .principal()
            .check_any(Access::Change)
            .map_err(|error| record_refusal(&store, &[], api_error(error)))?;

        let call = UploadCall::of(&request)?;
        let attempt = |progress| receive_upload(store, request.into_inner(), deadline, progress);
        Ok(Response::new(self.uploads.run(call, attempt).await?))
    }

    async fn download(&self, request: Request<wire::DownloadRequest>) -> Reply<Self::DownloadStream> {
        let store = self.handle(&request).at_leader(None);
        let wire::DownloadRequest { key, revision, offset, length } = request.get_ref().clone();

        let object = optional(store.get(&convert::parse_key(&key)?).await).map_err(api_error)?;
        let meta = object.as_ref().map(|object| object.record.meta());
        if revision != 0 && meta.map(|meta| meta.modified) != Some(revision) {
            let message = "the key has changed since; download it again from the start";
            return Err(not_executed(Reason::Changed, message).into());
        }

        // Clamp the range to the value. A length of 0 asks for everything after `offset`.
        let available = meta.map_or(0, |meta| meta.size.saturating_sub(offset));
        let length = if length == 0 { available } else { length.min(available) };
        let chunks = match object {
            Some(object) if length > 0 => {
                Some(store.download(&object, offset, length).await.map_err(api_error)?)
            }
            _ => None,
        };

        let (parts, stream) = response_stream_for(&request);
        tokio::spawn(send_value(meta, chunks, parts));
        Ok(Response::new(stream))
    }

    /// Copies a value to another key. The copy has the headers of its source, but its own write time.
    ///
    /// With `is_move`, a move within one bucket is a single write. Any
    /// other move only copies, and `moved: false` tells the client to delete the source itself.
    async fn copy(&self, request: Request<wire::CopyRequest>) -> Reply<wire::CopyResponse> {
        let store = self.handle(&request);
        let deadline = deadline_of(&request);
        let request = request.into_inner();
        let from = convert::parse_key(&request.from).map_err(|error| error.in_field("from"))?;
        let to = convert::parse_key(&request.to).map_err(|error| error.in_field("to"))?;
        let condition = node::convert::condition(request.condition).map_err(malformed)?;
        let store = store.for_call(node::convert::stamp(request.session), deadline);

        let mut revision = request.revision;
        // Revision 0 means the current one. A missing source is reported only below, so that a repeated move
        // gets the outcome of its first attempt.
        if revision == 0
            && let Some(source) = optional(store.copy_source(&from, &to).await).map_err(api_error)?
        {
            revision = source.record.modified;
        }
        let source_changed = || {
            not_executed(
                Reason::Changed,
                "the key `from` does not exist, or has another `revision` by now; read it again",
            )
        };

        if request.is_move {
            store.check_space_to_move(&from, &to).await.map_err(api_error)?;
        }
        if request.is_move
            && let Some(outcome) = store.move_in_bucket(&from, revision, &to, condition).await.transpose()
        {
            if let Err(store::Error::SourceChanged) = outcome {
                return Err(source_changed().into());
            }
            let is_done = outcome.is_ok();
            let (result, meta) = convert::write_result(outcome)?;
            return Ok(Response::new(wire::CopyResponse { result, meta, moved: is_done }));
        }

        let source = optional(store.copy_source(&from, &to).await).map_err(api_error)?;
        let source = source
            .filter(|source| request.revision == 0 || source.record.modified == revision)
            .ok_or_else(source_changed)?;
        let metadata = Metadata { written: now(), ..source.record.metadata.clone().unwrap_or_default() };
        let (result, meta) = match store.copy(&source, to, condition, metadata).await {
            Err(store::Error::SourceChanged) => Err(source_changed()),
            Err(store::Error::NoBucket(_)) => {
                Err(rejected(Reason::Changed, "the bucket was deleted meanwhile; copy again"))
            }
            Err(error @ store::Error::NeedsBucket) => {
                Err(malformed(format!("{error}: `rusty-kv bucket create NAME` makes one")))
            }
            outcome => convert::write_result(outcome),
        }?;
        Ok(Response::new(wire::CopyResponse { result, meta, moved: false }))
    }
}

/// Returns the next part of an upload. The end of the stream is an error, because `end` has to come first.
async fn next_part(
    stream: &mut Streaming<wire::UploadRequest>,
) -> Result<wire::upload_request::Part, Status> {
    let truncated =
        || not_executed(Reason::Truncated, "the upload ended before its end marker; nothing was stored");
    match stream.message().await {
        // tonic uses this code for a message above the size limit.
        Err(status) if status.code() == tonic::Code::OutOfRange => Err(malformed(status.message()).into()),
        // Only our own errors have details: the upload arrived too slowly, or there was no memory for it.
        Err(status) if !status.details().is_empty() => Err(status),
        Err(_) | Ok(None) => Err(truncated().into()),
        Ok(Some(request)) => Ok(request
            .part
            .ok_or_else(|| malformed("an upload message must have `header`, `chunk` or `end`"))?),
    }
}

/// Receives an upload's header, chunks and end marker. Stores the value only if it has the size and the hash
/// that the client has announced, if any.
async fn receive_upload(
    store: Handle,
    mut parts: Streaming<wire::UploadRequest>,
    deadline: Option<Instant>,
    progress: BlobProgress,
) -> Result<wire::UploadResponse, Status> {
    use wire::upload_request::Part;

    let out_of_order =
        || malformed("unexpected message: an upload must be one `header`, each `chunk`, and one `end`");

    let Part::Header(header) = next_part(&mut parts).await? else { return Err(out_of_order().into()) };
    let WriteTarget { key, condition, session } =
        WriteTarget::parse(&header.key, header.condition, header.session)?;
    let store = store.for_call(session, deadline);

    let upload_error = |error| record_refusal(&store, &header.key, api_error(error));
    let mut upload = store.upload(&key, header.size).await.map_err(upload_error)?;
    upload.report_to(progress);
    let expected_hash = loop {
        match next_part(&mut parts).await? {
            Part::Chunk(chunk) if chunk.len() > CHUNK_BYTES => {
                let message = format!("a chunk of {} bytes; at most {CHUNK_BYTES}", chunk.len());
                return Err(malformed(message).into());
            }
            Part::Chunk(chunk) => upload.write(chunk).await.map_err(upload_error)?,
            Part::End(end) => break end.hash,
            Part::Header(_) => return Err(out_of_order().into()),
        }
    };

    let expected_hash = parse_expected_hash(&expected_hash)?;
    if let Some(announced) = header.size.filter(|size| *size != upload.size()) {
        let message = format!("{} bytes arrived where {announced} were announced in `size`", upload.size());
        return Err(rejected(Reason::Truncated, message).into());
    }
    let mut uploaded = upload.finish(expected_hash).await.map_err(upload_error)?;

    let metadata = media_probe::with_mtime(Metadata::written(now()), header.mtime_ns);
    let outcome = convert::write_result(store.put(key, &mut uploaded, condition, metadata).await);
    let (result, meta) = outcome.map_err(|error| record_refusal(&store, &header.key, error))?;
    Ok(wire::UploadResponse { result, meta })
}

/// Parses the hash at the end of an upload; `None` if it is empty. The hash is optional, because few
/// languages come with BLAKE3.
fn parse_expected_hash(bytes: &[u8]) -> Result<Option<[u8; 32]>, node::Error> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let hash = node::convert::hash(bytes).map_err(|_| {
        malformed(format!("`hash` has {} bytes, but must be the 32 bytes of BLAKE3, or empty", bytes.len()))
    })?;
    Ok(Some(hash))
}

/// Counts the error of a write for the alert about refused cameras, and returns it.
fn record_refusal(store: &Handle, key: &[u8], error: node::Error) -> node::Error {
    store::record_failed_call(store.node(), store.principal(), key, error.detail());
    error
}

/// Sends the head of a download, and then its chunks. `meta` is `None` if the key does not exist, and
/// `chunks` is `None` if there are no bytes to send.
async fn send_value(
    meta: Option<Meta>,
    mut chunks: Option<Download>,
    parts: ResponseSender<wire::DownloadResponse>,
) {
    use wire::download_response::{Head, Part};

    let head = Part::Head(Head { meta: meta.as_ref().map(node::convert::meta_to_wire) });
    if parts.send(Ok(wire::DownloadResponse { part: Some(head) })).await.is_err() {
        return;
    }

    let Some(chunks) = &mut chunks else { return };
    while let Some(chunk) = chunks.next().await {
        let response = chunk.map(|chunk| wire::DownloadResponse { part: Some(Part::Chunk(chunk)) });
        if parts.send(response.map_err(api_error)).await.is_err() {
            return;
        }
    }
}
