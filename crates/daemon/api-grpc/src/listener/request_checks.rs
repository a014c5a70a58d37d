//! Checks and limits that apply to every request before a service sees any of it.
//!
//! - A caller without a certificate may ask to be admitted, and nothing else. In a closed cluster, only nodes
//!   may use the peers' service, whose messages may be large. The services check both rules again, but only
//!   after a message has been read into memory.
//! - A revoked login gets an error that says so, whatever it asks. Any other login accompanies its writes to
//!   the leader, which alone knows all revocations.
//! - A stream counts as open on its connection until it has ended.
//! - The incoming bytes of a client's request are counted, and must not arrive too slowly; see `body_limits`.
//! - A large request waits for memory; see `memory_budget`.
//! - A request ends at the deadline that its caller sets.
//! - Error details are sent in the form that the caller understands; see `error_details`.

use std::{
    convert::Infallible,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use node::{
    access::security::{
        caller::{Caller, ProvenIdentity, WITHOUT_LOGIN, revoked},
        current_login,
    },
    error::{forbidden, not_executed, rejected, too_late},
};
use proto::{UPLOAD_ID_METADATA, v1::Reason};
use tokio::time::timeout;
use tonic::{
    Status,
    body::Body,
    codegen::{Service, http},
    service::AxumBody,
};
use tower::Layer;
use trust::Role;

use super::{
    ConnectionInfo, OpenStream,
    body_limits::{DiscardFlag, IncomingBudget, LimitedBody, ReceivedBytes},
    deadline::timeout_of,
    error_details::DetailsFormat,
    memory_budget::{ConnectionShare, MemoryBudget, SHARE_MAX_BYTES, discard, peek_prefix},
};

/// The most open streams of a caller without a certificate: one request for admission, and a few retries.
const UNAUTHENTICATED_STREAMS_MAX: usize = 4;
/// The most bytes of incomplete messages in clients' requests, over all connections.
const INCOMING_MAX_BYTES: usize = 64 << 20;

const ADMISSION_PATH: &str = "/rustykv.v1.Trust/Admit";
const PEER_SERVICE_PREFIX: &str = "/rustykv.v1.Raft/";
/// The path prefix of health and reflection, which do not check their callers themselves. Nodes do not need
/// them.
const LIBRARY_SERVICES_PREFIX: &str = "/grpc.";
/// The path prefixes of the methods whose streams may be silent for as long as the client likes.
const SILENT_METHODS: [&str; 2] = ["/rustykv.v1.Kv/Calls", "/grpc.reflection."];
/// The methods whose responses can fill a slow link. Only their requests get the connection's `Congestion`,
/// because that costs an allocation.
const BULK_METHODS: [&str; 3] =
    ["/rustykv.v1.Kv/Download", "/rustykv.v1.Kv/List", "/rustykv.v1.Backup/ReadValue"];

/// The methods that take one message which may be large: each path, and the message's limit in bytes.
type LargeMethods = &'static [(&'static str, usize)];

/// Wraps a service in `RequestChecks`. All connections share the layer's two budgets.
#[derive(Clone, Debug)]
pub struct RequestChecksLayer {
    incoming_budget: IncomingBudget,
    memory_budget: MemoryBudget,
    large_methods: LargeMethods,
}

/// Middleware that applies the checks and limits before it calls the `inner` service.
#[derive(Clone, Debug)]
pub struct RequestChecks<S> {
    inner: S,
    incoming_budget: IncomingBudget,
    memory_budget: MemoryBudget,
    large_methods: LargeMethods,
}

impl RequestChecksLayer {
    /// Creates the layer. Panics if a method's limit exceeds one connection's share of the memory budget,
    /// because such a message would wait for ever.
    pub fn new(large_methods: LargeMethods) -> RequestChecksLayer {
        assert!(large_methods.iter().all(|(_, max_bytes)| *max_bytes <= SHARE_MAX_BYTES as usize));
        RequestChecksLayer {
            incoming_budget: IncomingBudget::new(INCOMING_MAX_BYTES),
            memory_budget: MemoryBudget::default(),
            large_methods,
        }
    }
}

impl<S> Layer<S> for RequestChecksLayer {
    type Service = RequestChecks<S>;

    fn layer(&self, inner: S) -> RequestChecks<S> {
        RequestChecks {
            inner,
            incoming_budget: self.incoming_budget.clone(),
            memory_budget: self.memory_budget.clone(),
            large_methods: self.large_methods,
        }
    }
}

type HttpResponse = http::Response<Body>;

/// A request that has passed the checks, with the parts of its connection's state that it still needs.
struct AdmittedRequest {
    request: http::Request<Body>,
    open_stream: OpenStream,
    share: ConnectionShare,
}

impl<S> Service<http::Request<Body>> for RequestChecks<S>
where
    S: Service<http::Request<Body>, Response = HttpResponse, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = HttpResponse;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, Infallible>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let format = DetailsFormat::for_request(request.headers());
        let time_limit = timeout_of(request.headers());
        let path = request.uri().path();
        let large_method = self.large_methods.iter().find(|(method_path, _)| *method_path == path);
        let discard_flag = large_method.map(|_| DiscardFlag::default());

        let result = self.admit(request, discard_flag.clone());
        let AdmittedRequest { request, open_stream, share } = match result {
            Ok(admitted) => admitted,
            Err(refusal) => {
                return Box::pin(async move { Ok(format.convert_response(refusal.into_http(), None)) });
            }
        };
        let login = request.extensions().get::<Caller>().and_then(Caller::login);

        // Most methods never wait for memory, and go straight to their service.
        let Some((&(_, max_bytes), discard_flag)) = large_method.zip(discard_flag) else {
            return Box::pin(respond(
                current_login::scope(login, self.inner.call(request)),
                time_limit,
                format,
                open_stream,
            ));
        };

        // A large request calls its service later, once it has memory. It takes the instance that was polled,
        // because only that one is known to be ready.
        let unpolled = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, unpolled);
        let memory_budget = self.memory_budget.clone();
        let response = async move {
            let (head, body) = request.into_parts();
            let (prefix, body) = peek_prefix(AxumBody::new(body).into_data_stream()).await;
            let _permit = match memory_budget.acquire(&share, &prefix, max_bytes as u32).await {
                Ok(permit) => permit,
                Err(refusal) => {
                    discard_flag.set();
                    discard(body, max_bytes).await;
                    return Ok(refusal.into_http());
                }
            };

            inner.call(http::Request::from_parts(head, Body::new(AxumBody::from_stream(body)))).await
        };
        Box::pin(respond(current_login::scope(login, response), time_limit, format, open_stream))
    }
}

/// Waits for the response within the caller's time limit, and converts its error details. The stream counts
/// as open until the response is dropped.
async fn respond(
    response: impl Future<Output = Result<HttpResponse, Infallible>>,
    time_limit: Option<Duration>,
    format: DetailsFormat,
    open_stream: OpenStream,
) -> Result<HttpResponse, Infallible> {
    let response = match time_limit {
        None => response.await,
        Some(time_limit) => {
            timeout(time_limit, response).await.unwrap_or_else(|_| Ok(Status::from(too_late()).into_http()))
        }
    };
    response.map(|response| format.convert_response(response, Some(open_stream)))
}

impl<S> RequestChecks<S> {
    /// Authorizes a request, counts its stream as open, and attaches its `Caller` for the services. The body
    /// of a client's request also gets the limits of `body_limits`.
    fn admit(
        &self,
        mut request: http::Request<Body>,
        discard_flag: Option<DiscardFlag>,
    ) -> Result<AdmittedRequest, Status> {
        let ConnectionInfo { caller, activity, traffic, congestion, share } = request
            .extensions_mut()
            .remove::<ConnectionInfo>()
            .expect("every connection of ours says whom it met");
        let path = request.uri().path();
        authorize(&caller, path)?;

        let streams_max = if matches!(caller.proven, ProvenIdentity::Unauthenticated { .. }) {
            UNAUTHENTICATED_STREAMS_MAX
        } else {
            usize::MAX
        };
        let open_stream = activity.begin(streams_max);
        let open_stream = open_stream.ok_or_else(|| {
            not_executed(Reason::Overloaded, "too many streams for an unauthenticated client")
        })?;

        let may_be_silent = SILENT_METHODS.iter().any(|prefix| path.starts_with(prefix));
        let rate = if may_be_silent { None } else { Some(node::net::RateTimeout::for_request()) };
        let is_peer_request =
            matches!(caller.proven, ProvenIdentity::Node(_)) || path.starts_with(PEER_SERVICE_PREFIX);
        if BULK_METHODS.contains(&path) {
            request.extensions_mut().insert(congestion);
        }
        request.extensions_mut().insert(caller);
        if is_peer_request {
            request.extensions_mut().insert(traffic);
            // Transfers between nodes have limits of their own, so that clients cannot use up their memory.
            return Ok(AdmittedRequest { request, open_stream, share });
        }

        // The client of an upload with an id asks how much of it has arrived.
        let received = request.headers().contains_key(UPLOAD_ID_METADATA).then(ReceivedBytes::default);
        if let Some(received) = &received {
            request.extensions_mut().insert(received.clone());
        }

        let incoming_budget = self.incoming_budget.clone();
        let body_stream = open_stream.clone();
        let request = request.map(|body| {
            let bytes = AxumBody::new(body).into_data_stream();
            let mut limited = LimitedBody::new(bytes, rate, incoming_budget, body_stream);
            limited.discard_flag = discard_flag;
            limited.received = received;
            Body::new(AxumBody::from_stream(limited))
        });
        Ok(AdmittedRequest { request, open_stream, share })
    }
}

/// Checks that this kind of caller may use the method at `path`. Our own services check roles and key
/// prefixes themselves.
fn authorize(caller: &Caller, path: &str) -> Result<(), Status> {
    match caller.proven {
        ProvenIdentity::Revoked => Err(revoked().into()),
        ProvenIdentity::Unauthenticated { .. } if path == ADMISSION_PATH => Ok(()),
        ProvenIdentity::Unauthenticated { .. } if path.starts_with(PEER_SERVICE_PREFIX) => {
            Err(nodes_only_error())
        }
        ProvenIdentity::Unauthenticated { .. } => Err(forbidden(WITHOUT_LOGIN).into()),
        ProvenIdentity::Client { .. } | ProvenIdentity::Local if path.starts_with(PEER_SERVICE_PREFIX) => {
            Err(nodes_only_error())
        }
        _ if path.starts_with(LIBRARY_SERVICES_PREFIX) => Ok(caller.may_somewhere(Role::Read)?),
        _ => Ok(()),
    }
}

fn nodes_only_error() -> Status {
    rejected(Reason::Permission, "this call requires a node certificate of this cluster").into()
}

#[cfg(test)]
mod tests {
    use proto::v1::Outcome;
    use raft::NodeId;
    use tokio::time::Instant;
    use tonic::Code;
    use trust::Grant;

    use super::*;
    use crate::listener::StreamActivity;

    /// A service that keeps the requests that reach it.
    #[derive(Clone, Default)]
    struct RecordingService(std::sync::Arc<std::sync::Mutex<Vec<http::Request<Body>>>>);

    impl Service<http::Request<Body>> for RecordingService {
        type Response = HttpResponse;
        type Error = Infallible;
        type Future = std::future::Ready<Result<HttpResponse, Infallible>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, request: http::Request<Body>) -> Self::Future {
            self.0.lock().unwrap().push(request);
            std::future::ready(Ok(http::Response::new(Body::empty())))
        }
    }

    fn client() -> ProvenIdentity {
        ProvenIdentity::Client { id: 1, grant: Grant { role: Role::Admin, prefix: Vec::new() } }
    }

    fn unauthenticated() -> ProvenIdentity {
        ProvenIdentity::Unauthenticated { exporter: [0; 32] }
    }

    /// Sends a request through the checks. Returns the code of their error, or `None` if the request reached
    /// the service.
    async fn refusal_code(info: &ConnectionInfo, path: &str, service: &RecordingService) -> Option<Code> {
        let mut request = http::Request::new(Body::empty());
        *request.uri_mut() = path.parse().unwrap();
        request.extensions_mut().insert(info.clone());
        let response = RequestChecksLayer::new(&[]).layer(service.clone()).call(request).await.unwrap();
        Status::from_header_map(response.headers()).map(|status| status.code())
    }

    #[tokio::test]
    async fn callers_reach_only_their_services() {
        let service = RecordingService::default();
        let services = [
            "/rustykv.v1.Kv/Set",
            "/rustykv.v1.Admin/Status",
            "/rustykv.v1.Trust/Renew",
            "/grpc.health.v1.Health/Check",
        ];
        let peers = "/rustykv.v1.Raft/Identify";
        let connection_info = |proven| ConnectionInfo {
            caller: Caller { remote: None, proven },
            activity: StreamActivity::default(),
            traffic: Default::default(),
            congestion: Default::default(),
            share: ConnectionShare::default(),
        };

        for path in services {
            assert_eq!(
                refusal_code(&connection_info(unauthenticated()), path, &service).await,
                Some(Code::PermissionDenied),
                "{path}"
            );
            for known in [client(), ProvenIdentity::Open, ProvenIdentity::Local] {
                assert_eq!(refusal_code(&connection_info(known), path, &service).await, None, "{path}");
            }
            let refusal = path.contains("Health").then_some(Code::PermissionDenied);
            assert_eq!(
                refusal_code(&connection_info(ProvenIdentity::Node(NodeId(1))), path, &service).await,
                refusal,
                "{path}"
            );
        }

        for path in services.into_iter().chain([peers, ADMISSION_PATH]) {
            assert_eq!(
                refusal_code(&connection_info(ProvenIdentity::Revoked), path, &service).await,
                Some(Code::Unauthenticated)
            );
        }

        for proven in [unauthenticated(), client(), ProvenIdentity::Local] {
            assert!(refusal_code(&connection_info(proven), peers, &service).await.is_some());
        }
        for proven in [ProvenIdentity::Node(NodeId(1)), ProvenIdentity::Open] {
            assert_eq!(refusal_code(&connection_info(proven), peers, &service).await, None);
        }
        assert_eq!(refusal_code(&connection_info(unauthenticated()), ADMISSION_PATH, &service).await, None);
    }

    /// A service that never responds.
    #[derive(Clone)]
    struct StalledService;

    impl Service<http::Request<Body>> for StalledService {
        type Response = HttpResponse;
        type Error = Infallible;
        type Future = std::future::Pending<Result<HttpResponse, Infallible>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, _: http::Request<Body>) -> Self::Future {
            std::future::pending()
        }
    }

    #[tokio::test]
    async fn a_request_ends_with_the_time_that_its_caller_gives_it() {
        let mut request = http::Request::new(Body::empty());
        *request.uri_mut() = "/rustykv.v1.Kv/Set".parse().unwrap();
        request.headers_mut().insert("grpc-timeout", "50m".parse().unwrap());
        request.extensions_mut().insert(ConnectionInfo {
            caller: Caller { remote: None, proven: ProvenIdentity::Open },
            activity: StreamActivity::default(),
            traffic: Default::default(),
            congestion: Default::default(),
            share: ConnectionShare::default(),
        });

        let response = RequestChecksLayer::new(&[]).layer(StalledService).call(request).await.unwrap();
        let status = Status::from_header_map(response.headers()).unwrap();
        let detail = proto::details::read(status.details()).unwrap();
        assert_eq!(
            (status.code(), detail.outcome(), detail.reason()),
            (Code::DeadlineExceeded, Outcome::Unknown, Reason::TimedOut)
        );
    }

    /// A service whose responses have a body.
    #[derive(Clone)]
    struct StreamingService;

    impl Service<http::Request<Body>> for StreamingService {
        type Response = HttpResponse;
        type Error = Infallible;
        type Future = std::future::Ready<Result<HttpResponse, Infallible>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, _: http::Request<Body>) -> Self::Future {
            std::future::ready(Ok(http::Response::new(Body::new(AxumBody::from("the first page")))))
        }
    }

    #[tokio::test]
    async fn a_stream_is_open_until_its_answer_has_ended_whoever_asked_for_it() {
        for path in ["/rustykv.v1.Raft/RenewState", "/rustykv.v1.Keys/Watch", "/grpc.health.v1.Health/Watch"]
        {
            let activity = StreamActivity::default();
            let later = Instant::now() + Duration::from_secs(3_600);
            let is_open = || activity.idle_at(later, Duration::ZERO) == later;
            let mut request = http::Request::new(Body::empty());
            *request.uri_mut() = path.parse().unwrap();
            let caller = Caller { remote: None, proven: ProvenIdentity::Open };
            request.extensions_mut().insert(ConnectionInfo {
                caller,
                activity: activity.clone(),
                traffic: Default::default(),
                congestion: Default::default(),
                share: ConnectionShare::default(),
            });

            let response = RequestChecksLayer::new(&[]).layer(StreamingService).call(request).await.unwrap();
            assert!(is_open(), "{path}: the answer is still being read");
            drop(response);
            assert!(!is_open(), "{path}");
        }
    }

    #[tokio::test]
    async fn unauthenticated_streams_are_limited() {
        let service = RecordingService::default();
        let info = ConnectionInfo {
            caller: Caller { remote: None, proven: unauthenticated() },
            activity: StreamActivity::default(),
            traffic: Default::default(),
            congestion: Default::default(),
            share: ConnectionShare::default(),
        };

        for _ in 0..UNAUTHENTICATED_STREAMS_MAX {
            assert_eq!(refusal_code(&info, ADMISSION_PATH, &service).await, None);
        }
        assert_eq!(refusal_code(&info, ADMISSION_PATH, &service).await, Some(Code::ResourceExhausted));

        service.0.lock().unwrap().pop();
        assert_eq!(refusal_code(&info, ADMISSION_PATH, &service).await, None);
    }
}
