//! Checks and limits that apply to every request before a service sees any of it.
//!
//! - A caller without a certificate may ask to be admitted, and nothing else; the peers' service, whose messages
//!   may be large, is for nodes. The services check both again; here it is checked before a message is read into
//!   memory.
//! - A revoked login gets an error that says so, whatever it asks. The writes of any other take it to the leader.
//! - A stream counts as open on its connection until it has ended.
//! - The incoming bytes of a client's request are counted, and must not arrive too slowly; see `inflow`.
//! - A large request waits for its turn; see `turns`.
//! - A request ends at the deadline that its caller sets.
//! - Error details are sent in the form that the caller understands; see `details`.

use std::{
    convert::Infallible,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use node::{
    caller::{Caller, Proven, WITHOUT_LOGIN, revoked},
    current_login,
    error::{forbidden, not_executed, rejected, too_late},
};
use proto::v1::Reason;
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
    Met, OpenStream,
    deadline::time_for,
    details::Form,
    inflow::{Budget, Discarding, Inflow, Rate},
    turns::{SHARE_MAX_BYTES, Share, Turns, discard, peek_prefix},
};

/// Streams of a connection without a certificate: one request for admission, and a few retries.
const UNAUTHENTICATED_STREAMS_MAX: usize = 4;
/// Bytes of incomplete messages in clients' requests, over all connections.
const INCOMING_MAX_BYTES: usize = 64 << 20;

const ADMISSION: &str = "/rustykv.v1.Trust/Admit";
const PEERS: &str = "/rustykv.v1.Raft/";
/// Health and reflection, which do not check their callers themselves. Nodes do not need them.
const LIBRARY_SERVICES: &str = "/grpc.";
/// Methods whose streams may be silent for as long as the client likes.
const SILENT: [&str; 2] = ["/rustykv.v1.Kv/Calls", "/grpc.reflection."];

/// The methods that take one message which may be large: each path, and the message's limit in bytes.
type LargeMethods = &'static [(&'static str, usize)];

#[derive(Clone, Debug)]
pub struct Gate {
    incoming: Budget,
    turns: Turns,
    large_methods: LargeMethods,
}

#[derive(Clone, Debug)]
pub struct Gated<S> {
    inner: S,
    incoming: Budget,
    turns: Turns,
    large_methods: LargeMethods,
}

impl Gate {
    pub fn new(large_methods: LargeMethods) -> Gate {
        assert!(large_methods.iter().all(|(_, max_bytes)| *max_bytes <= SHARE_MAX_BYTES as usize));
        Gate { incoming: Budget::of(INCOMING_MAX_BYTES), turns: Turns::default(), large_methods }
    }
}

impl<S> Layer<S> for Gate {
    type Service = Gated<S>;

    fn layer(&self, inner: S) -> Gated<S> {
        Gated {
            inner,
            incoming: self.incoming.clone(),
            turns: self.turns.clone(),
            large_methods: self.large_methods,
        }
    }
}

type Answer = http::Response<Body>;

impl<S> Service<http::Request<Body>> for Gated<S>
where
    S: Service<http::Request<Body>, Response = Answer, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = Answer;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Answer, Infallible>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let (form, time) = (Form::read_by(request.headers()), time_for(request.headers()));
        let path = request.uri().path();
        let large = self.large_methods.iter().find(|(large, _)| *large == path);
        let discarding = large.map(|_| Discarding::default());
        let (request, open_stream, share) = match self.pass(request, discarding.clone()) {
            Ok(passed) => passed,
            Err(refusal) => return Box::pin(async move { Ok(form.give(refusal.into_http(), None)) }),
        };
        let login = request.extensions().get::<Caller>().and_then(Caller::login);
        let Some((&(_, max_bytes), discarding)) = large.zip(discarding) else {
            return Box::pin(respond(
                current_login::scope(login, self.inner.call(request)),
                time,
                form,
                open_stream,
            ));
        };
        // The service that was polled is the one that is ready.
        let unpolled = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, unpolled);
        let turns = self.turns.clone();
        let answer = async move {
            let (head, body) = request.into_parts();
            let (prefix, body) = peek_prefix(AxumBody::new(body).into_data_stream()).await;
            let _turn = match turns.wait(&share, &prefix, max_bytes as u32).await {
                Ok(turn) => turn,
                Err(refusal) => {
                    discarding.begin();
                    discard(body, max_bytes).await;
                    return Ok(refusal.into_http());
                }
            };
            inner.call(http::Request::from_parts(head, Body::new(AxumBody::from_stream(body)))).await
        };
        Box::pin(respond(current_login::scope(login, answer), time, form, open_stream))
    }
}

/// Waits for the answer for as long as the caller allows.
async fn respond(
    answer: impl Future<Output = Result<Answer, Infallible>>,
    time: Option<Duration>,
    form: Form,
    open_stream: OpenStream,
) -> Result<Answer, Infallible> {
    let answer = match time {
        None => answer.await,
        Some(time) => {
            timeout(time, answer).await.unwrap_or_else(|_| Ok(Status::from(too_late()).into_http()))
        }
    };
    answer.map(|answer| form.give(answer, Some(open_stream)))
}

impl<S> Gated<S> {
    fn pass(
        &self,
        mut request: http::Request<Body>,
        discarding: Option<Discarding>,
    ) -> Result<(http::Request<Body>, OpenStream, Share), Status> {
        let Met { caller, activity, traffic, share } =
            request.extensions_mut().remove::<Met>().expect("every connection of ours says whom it met");
        let path = request.uri().path();
        may_pass(&caller, path)?;
        let streams_max = if matches!(caller.proven, Proven::Unauthenticated { .. }) {
            UNAUTHENTICATED_STREAMS_MAX
        } else {
            usize::MAX
        };
        let open_stream = activity.begin(streams_max);
        let open_stream = open_stream.ok_or_else(|| {
            not_executed(Reason::Overloaded, "too many streams for an unauthenticated client")
        })?;
        let rate = (!SILENT.iter().any(|silent| path.starts_with(silent))).then_some(Rate::LEAST);
        let of_node = matches!(caller.proven, Proven::Node(_)) || path.starts_with(PEERS);
        request.extensions_mut().insert(caller);
        if of_node {
            request.extensions_mut().insert(traffic);
            // Transfers between nodes have limits of their own, and clients must not use up their share.
            return Ok((request, open_stream, share));
        }
        let (incoming, held) = (self.incoming.clone(), open_stream.clone());
        let request = request.map(|body| {
            let bytes = AxumBody::new(body).into_data_stream();
            let mut inflow = Inflow::new(bytes, rate, incoming, held);
            inflow.discarding = discarding;
            Body::new(AxumBody::from_stream(inflow))
        });
        Ok((request, open_stream, share))
    }
}

fn may_pass(caller: &Caller, path: &str) -> Result<(), Status> {
    match caller.proven {
        Proven::Revoked => Err(revoked().into()),
        Proven::Unauthenticated { .. } if path == ADMISSION => Ok(()),
        Proven::Unauthenticated { .. } if path.starts_with(PEERS) => Err(only_nodes()),
        Proven::Unauthenticated { .. } => Err(forbidden(WITHOUT_LOGIN).into()),
        Proven::Client { .. } | Proven::Local if path.starts_with(PEERS) => Err(only_nodes()),
        _ if path.starts_with(LIBRARY_SERVICES) => Ok(caller.may_somewhere(Role::Read)?),
        _ => Ok(()),
    }
}

fn only_nodes() -> Status {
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
    use crate::listener::Activity;

    /// A service that keeps the requests that reach it.
    #[derive(Clone, Default)]
    struct Reached(std::sync::Arc<std::sync::Mutex<Vec<http::Request<Body>>>>);

    impl Service<http::Request<Body>> for Reached {
        type Response = Answer;
        type Error = Infallible;
        type Future = std::future::Ready<Result<Answer, Infallible>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, request: http::Request<Body>) -> Self::Future {
            self.0.lock().unwrap().push(request);
            std::future::ready(Ok(http::Response::new(Body::empty())))
        }
    }

    fn client() -> Proven {
        Proven::Client { id: 1, grant: Grant { role: Role::Admin, prefix: Vec::new() } }
    }

    fn unauthenticated() -> Proven {
        Proven::Unauthenticated { exporter: [0; 32] }
    }

    /// The error that a caller gets from the gate; `None` if the request reached a service.
    async fn asked(met: &Met, path: &str, reached: &Reached) -> Option<Code> {
        let mut request = http::Request::new(Body::empty());
        *request.uri_mut() = path.parse().unwrap();
        request.extensions_mut().insert(met.clone());
        let answer = Gate::new(&[]).layer(reached.clone()).call(request).await.unwrap();
        Status::from_header_map(answer.headers()).map(|status| status.code())
    }

    #[tokio::test]
    async fn callers_reach_only_their_services() {
        let reached = Reached::default();
        let services = [
            "/rustykv.v1.Kv/Set",
            "/rustykv.v1.Admin/Status",
            "/rustykv.v1.Trust/Renew",
            "/grpc.health.v1.Health/Check",
        ];
        let peers = "/rustykv.v1.Raft/Identify";
        let met = |proven| Met {
            caller: Caller { remote: None, proven },
            activity: Activity::default(),
            traffic: Default::default(),
            share: Share::default(),
        };
        for path in services {
            assert_eq!(
                asked(&met(unauthenticated()), path, &reached).await,
                Some(Code::PermissionDenied),
                "{path}"
            );
            for known in [client(), Proven::Open, Proven::Local] {
                assert_eq!(asked(&met(known), path, &reached).await, None, "{path}");
            }
            let refusal = path.contains("Health").then_some(Code::PermissionDenied);
            assert_eq!(asked(&met(Proven::Node(NodeId(1))), path, &reached).await, refusal, "{path}");
        }
        for path in services.into_iter().chain([peers, ADMISSION]) {
            assert_eq!(asked(&met(Proven::Revoked), path, &reached).await, Some(Code::Unauthenticated));
        }
        for proven in [unauthenticated(), client(), Proven::Local] {
            assert!(asked(&met(proven), peers, &reached).await.is_some());
        }
        for proven in [Proven::Node(NodeId(1)), Proven::Open] {
            assert_eq!(asked(&met(proven), peers, &reached).await, None);
        }
        assert_eq!(asked(&met(unauthenticated()), ADMISSION, &reached).await, None);
    }

    /// A service that never responds.
    #[derive(Clone)]
    struct Busy;

    impl Service<http::Request<Body>> for Busy {
        type Response = Answer;
        type Error = Infallible;
        type Future = std::future::Pending<Result<Answer, Infallible>>;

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
        request.extensions_mut().insert(Met {
            caller: Caller { remote: None, proven: Proven::Open },
            activity: Activity::default(),
            traffic: Default::default(),
            share: Share::default(),
        });
        let answer = Gate::new(&[]).layer(Busy).call(request).await.unwrap();
        let status = Status::from_header_map(answer.headers()).unwrap();
        let detail = proto::details::read(status.details()).unwrap();
        assert_eq!(
            (status.code(), detail.outcome(), detail.reason()),
            (Code::DeadlineExceeded, Outcome::Unknown, Reason::TimedOut)
        );
    }

    /// A service whose responses have a body.
    #[derive(Clone)]
    struct Streaming;

    impl Service<http::Request<Body>> for Streaming {
        type Response = Answer;
        type Error = Infallible;
        type Future = std::future::Ready<Result<Answer, Infallible>>;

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
            let activity = Activity::default();
            let later = Instant::now() + Duration::from_secs(3_600);
            let is_open = || activity.idle_at(later, Duration::ZERO) == later;
            let mut request = http::Request::new(Body::empty());
            *request.uri_mut() = path.parse().unwrap();
            let caller = Caller { remote: None, proven: Proven::Open };
            request.extensions_mut().insert(Met {
                caller,
                activity: activity.clone(),
                traffic: Default::default(),
                share: Share::default(),
            });
            let answer = Gate::new(&[]).layer(Streaming).call(request).await.unwrap();
            assert!(is_open(), "{path}: the answer is still being read");
            drop(answer);
            assert!(!is_open(), "{path}");
        }
    }

    #[tokio::test]
    async fn unauthenticated_streams_are_limited() {
        let reached = Reached::default();
        let met = Met {
            caller: Caller { remote: None, proven: unauthenticated() },
            activity: Activity::default(),
            traffic: Default::default(),
            share: Share::default(),
        };
        for _ in 0..UNAUTHENTICATED_STREAMS_MAX {
            assert_eq!(asked(&met, ADMISSION, &reached).await, None);
        }
        assert_eq!(asked(&met, ADMISSION, &reached).await, Some(Code::ResourceExhausted));
        reached.0.lock().unwrap().pop();
        assert_eq!(asked(&met, ADMISSION, &reached).await, None);
    }
}
