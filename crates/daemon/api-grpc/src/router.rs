//! Hands a request to the service that its path names.
//!
//! tonic's own router is that of a web framework, which allocates many times for each request.

use std::{
    convert::Infallible,
    future::ready,
    sync::Arc,
    task::{Context, Poll},
};

use tonic::{
    Status,
    body::Body,
    codegen::{
        BoxFuture, Service,
        http::{Request, Response},
    },
    server::NamedService,
};

type ResponseFuture = BoxFuture<Response<Body>, Infallible>;
type Handler = Arc<dyn Fn(Request<Body>) -> ResponseFuture + Send + Sync>;

/// The gRPC services by name. A request for any other service fails as "unimplemented".
#[derive(Clone, Default)]
pub struct Router(Arc<Vec<(&'static str, Handler)>>);

impl Router {
    /// Adds a service, which must always be ready, as tonic's generated servers are. Services are searched in
    /// the order in which they were added.
    pub fn add_service<S>(mut self, service: S) -> Router
    where
        S: Service<Request<Body>, Future = ResponseFuture> + NamedService + Clone + Send + Sync + 'static,
    {
        Arc::make_mut(&mut self.0).push((S::NAME, Arc::new(move |request| service.clone().call(request))));
        self
    }
}

impl Service<Request<Body>> for Router {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = ResponseFuture;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> ResponseFuture {
        // The path is `/package.Service/Method`.
        let service = request.uri().path().split('/').nth(1);
        match self.0.iter().find(|(name, _)| Some(*name) == service) {
            Some((_, handler)) => handler(request),
            None => Box::pin(ready(Ok(Status::unimplemented("").into_http()))),
        }
    }
}
