//! The gRPC server of a scripted board, with a real node's window and pings. Every value consists of zeros.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use proto::v1::{self, Outcome, Reason, WriteResult, download_response, upload_request};
use proto::{UPLOAD_ID_METADATA, details};
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_stream::{Stream, StreamExt as _, wrappers::UnboundedReceiverStream};
use tonic::codegen::http;
use tonic::{Code, Request, Response, Status, Streaming, body::Body, server::Grpc, transport::Server};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::cluster::{Cluster, Condition, address_of};
use super::seconds;
use crate::CHUNK_BYTES;

/// The time before a write is executed, and again before it is answered. Faults can strike in both.
const COMMIT_TIME: Duration = Duration::from_millis(150);

static ZEROS: [u8; CHUNK_BYTES] = [0; CHUNK_BYTES];

type SharedProgress = Arc<Mutex<v1::UploadProgressResponse>>;

#[derive(Clone)]
struct Service {
    cluster: Arc<Cluster>,
    board: usize,
}

/// Serves one connection. At the age of an hour, or when the cluster says so, it sends GOAWAY.
pub async fn serve(cluster: Arc<Cluster>, board: usize, socket: DuplexStream) {
    let service = Service { cluster: cluster.clone(), board };
    let connections = tokio_stream::once(Ok::<_, Infallible>(socket)).chain(tokio_stream::pending());
    let server = Server::builder()
        .initial_stream_window_size(256 << 10)
        .initial_connection_window_size(5 << 20)
        .http2_keepalive_interval(Some(seconds(10)))
        .http2_keepalive_timeout(Some(seconds(20)))
        .max_connection_age(seconds(3_600));
    let route = service_fn(move |request| service.clone().route(request));
    server.serve_with_incoming_shutdown(route, connections, cluster.goaway.notified()).await.unwrap();
}

/// Answers a request with the handler, for a method of the given shape, such as `unary`.
macro_rules! answer {
    ($shape:ident, $request:expr, $handler:expr) => {
        Grpc::new(ProstCodec::default()).$shape(service_fn($handler), $request).await
    };
}

impl Service {
    async fn route(self, request: http::Request<Body>) -> Result<http::Response<Body>, Infallible> {
        let method = request.uri().path().rsplit('/').next().unwrap().to_owned();
        Ok(match &*method {
            "Status" => answer!(unary, request, |request| self.clone().status(request)),
            "UploadProgress" => answer!(unary, request, |request| self.clone().progress(request)),
            "Calls" => answer!(streaming, request, |request| self.clone().calls(request)),
            "Download" => answer!(server_streaming, request, |request| self.clone().download(request)),
            "Freeze" => answer!(server_streaming, request, |request| self.clone().freeze(request)),
            "ReadKeys" => answer!(unary, request, |request| self.clone().read_keys(request)),
            "Upload" => {
                let (request, progress) = self.register(request);
                answer!(client_streaming, request, |request| self.clone().upload(request, progress.clone()))
            }
            other => panic!("the simulation lacks the method {other}"),
        })
    }

    async fn status(self, _: Request<v1::StatusRequest>) -> Result<Response<v1::StatusResponse>, Status> {
        Ok(Response::new(self.cluster.status(self.board)))
    }

    async fn progress(
        self,
        request: Request<v1::UploadProgressRequest>,
    ) -> Result<Response<v1::UploadProgressResponse>, Status> {
        let state = self.cluster.state();
        let upload = state.uploads.get(&(self.board, request.get_ref().upload_id));
        let progress = upload.map(|progress| *progress.lock().unwrap()).unwrap_or_default();
        Ok(Response::new(progress))
    }

    async fn calls(
        self,
        request: Request<Streaming<v1::CallRequest>>,
    ) -> Result<Response<impl Stream<Item = Result<v1::CallResponse, Status>>>, Status> {
        let (answers, stream) = mpsc::unbounded_channel();
        let mut calls = request.into_inner();
        tokio::spawn(async move {
            while let Ok(Some(v1::CallRequest { tag, call })) = calls.message().await {
                let service = self.clone();
                let answers = answers.clone();
                tokio::spawn(async move {
                    let answer = Some(service.call(call.unwrap()).await);
                    let _caller_gone = answers.send(Ok(v1::CallResponse { tag, answer }));
                });
            }
        });
        Ok(Response::new(UnboundedReceiverStream::new(stream)))
    }

    async fn call(&self, call: v1::call_request::Call) -> v1::call_response::Answer {
        use v1::{call_request::Call, call_response::Answer};

        match call {
            Call::Get(request) => {
                self.wait_for_disk().await;
                Answer::Get(v1::GetResponse { meta: self.meta_of(&request.key), ..Default::default() })
            }
            Call::Set(request) => {
                let session = request.session.unwrap();
                self.cluster.state().record_attempt(&request.key, session);
                if let Some(redirect) = self.redirect() {
                    return Answer::Error(redirect);
                }
                let meta = self.commit(&request.key, session, 0, Bytes::new()).await;
                Answer::Set(v1::SetResponse { result: WriteResult::Done.into(), meta: Some(meta) })
            }
            Call::Delete(_) => panic!("the simulation lacks deletions"),
        }
    }

    /// Makes the progress of an upload available, and counts the bytes that are read from its body.
    fn register(&self, request: http::Request<Body>) -> (http::Request<Body>, SharedProgress) {
        let id = request.headers()[UPLOAD_ID_METADATA].to_str().unwrap().parse().unwrap();
        let progress = SharedProgress::default();
        self.cluster.state().uploads.insert((self.board, id), progress.clone());

        let counted = progress.clone();
        let request = request.map(|body| {
            Body::new(body.map_frame(move |frame| {
                counted.lock().unwrap().received_bytes += frame.data_ref().map_or(0, Bytes::len) as u64;
                frame
            }))
        });
        (request, progress)
    }

    async fn upload(
        self,
        request: Request<Streaming<v1::UploadRequest>>,
        progress: SharedProgress,
    ) -> Result<Response<v1::UploadResponse>, Status> {
        let mut parts = request.into_inner();
        let mut next_part = async || {
            parts.message().await?.and_then(|message| message.part).ok_or_else(|| Status::aborted("no end"))
        };

        let upload_request::Part::Header(header) = next_part().await? else { panic!("no header") };
        let session = header.session.unwrap();
        self.cluster.state().record_attempt(&header.key, session);
        if let Some(redirect) = self.redirect() {
            return Err(to_status(&redirect));
        }
        self.cluster.state().record_attempt(&header.key, session).accepted_uploads += 1;

        let mut size = 0;
        let hash = loop {
            self.await_upload_step().await?;
            match next_part().await? {
                upload_request::Part::Chunk(chunk) => size += chunk.len() as u64,
                upload_request::Part::End(end) => break end.hash,
                upload_request::Part::Header(_) => panic!("a second header"),
            }
        };

        while progress.lock().unwrap().replicated_bytes < size {
            sleep(seconds(1) / 10).await;
            self.await_upload_step().await?;
            let bytes = self.cluster.state().replicated_bytes_per_s / 10;
            progress.lock().unwrap().replicated_bytes += bytes;
        }

        let meta = self.commit(&header.key, session, size, hash).await;
        Ok(Response::new(v1::UploadResponse { result: WriteResult::Done.into(), meta: Some(meta) }))
    }

    /// Waits while the disk hangs. A deposed board redirects then.
    async fn await_upload_step(&self) -> Result<(), Status> {
        loop {
            let is_hung = self.cluster.condition(self.board) == Condition::DiskHung;
            match self.redirect() {
                Some(redirect) if redirect.reason() == Reason::NotLeader && is_hung => {
                    return Err(to_status(&redirect));
                }
                _ if is_hung => sleep(COMMIT_TIME).await,
                _ => return Ok(()),
            }
        }
    }

    async fn download(
        self,
        request: Request<v1::DownloadRequest>,
    ) -> Result<Response<impl Stream<Item = Result<v1::DownloadResponse, Status>>>, Status> {
        self.wait_for_disk().await;
        let meta = self.meta_of(&request.get_ref().key).unwrap();
        let size = meta.size as usize;
        let chunk_at = move |at: usize| {
            download_response::Part::Chunk(Bytes::from_static(&ZEROS[..CHUNK_BYTES.min(size - at)]))
        };

        let head = download_response::Part::Head(download_response::Head { meta: Some(meta) });
        let chunks = (request.get_ref().offset as usize..size).step_by(CHUNK_BYTES).map(chunk_at);
        let parts = tokio_stream::iter([head].into_iter().chain(chunks));
        Ok(Response::new(parts.map(|part| Ok(v1::DownloadResponse { part: Some(part) }))))
    }

    /// Opens an empty snapshot, which lasts as long as its stream.
    async fn freeze(
        self,
        _: Request<v1::FreezeRequest>,
    ) -> Result<Response<impl Stream<Item = Result<v1::FreezeResponse, Status>>>, Status> {
        let (head, stream) = mpsc::unbounded_channel();
        head.send(Ok(v1::FreezeResponse::default())).unwrap();
        self.cluster.state().snapshot = Some(head);
        Ok(Response::new(UnboundedReceiverStream::new(stream)))
    }

    async fn read_keys(
        self,
        _: Request<v1::ReadKeysRequest>,
    ) -> Result<Response<v1::ReadKeysResponse>, Status> {
        let is_open = self.cluster.state().snapshot.as_ref().is_some_and(|stream| !stream.is_closed());
        is_open.then(|| Response::new(Default::default())).ok_or_else(|| Status::not_found("no snapshot"))
    }

    async fn commit(&self, key: &Bytes, session: v1::Session, size: u64, hash: Bytes) -> v1::Meta {
        sleep(COMMIT_TIME).await;
        self.wait_for_disk().await;
        let meta = self.cluster.state().apply(key, session, size, hash);
        sleep(COMMIT_TIME).await;
        meta
    }

    async fn wait_for_disk(&self) {
        let mut board = self.cluster.boards[self.board].subscribe();
        board.wait_for(|board| board.condition != Condition::DiskHung).await.unwrap();
    }

    fn meta_of(&self, key: &Bytes) -> Option<v1::Meta> {
        self.cluster.state().keys.get(key)?.meta.clone()
    }

    /// Returns the refusal of a write, unless this board leads.
    fn redirect(&self) -> Option<v1::ErrorDetail> {
        let leader = self.cluster.state().leader;
        (leader != Some(self.board)).then(|| v1::ErrorDetail {
            outcome: Outcome::NotExecuted.into(),
            reason: if leader.is_some() { Reason::NotLeader } else { Reason::NoLeader }.into(),
            leader_address: leader.map(address_of).unwrap_or_default(),
            ..Default::default()
        })
    }
}

fn to_status(detail: &v1::ErrorDetail) -> Status {
    Status::with_details(Code::Unavailable, "", details::bare(detail).into())
}
