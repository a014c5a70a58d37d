//! A tonic service that does nothing, in a process of its own. No store can answer unary calls faster.

use std::{
    convert::Infallible,
    env,
    net::TcpStream,
    process::{Child, Command},
};

use bytes::Bytes;
use e2e::{Raw, eventually, free_ports};
use tonic::{Request, Response, body::Body, codegen::http, server::Grpc, transport::Server};
use tower::service_fn;

use super::{
    Caller, Connections, Store,
    store::{METHODS, plain_callers},
};
use crate::VALUE_BYTES;

/// The environment variable that makes this program run the service, at the address that it contains.
const ADDRESS_VARIABLE: &str = "RUSTY_KV_BENCH_NOOP";
/// The size of a response without a value.
const META_BYTES: usize = 16;
static RESPONSE: [u8; META_BYTES + VALUE_BYTES] = [0; _];

/// The running service. Dropping it kills the process.
pub struct Noop {
    process: Child,
    address: String,
}

impl Noop {
    /// Starts this program again as the service, and waits until it listens.
    pub async fn start() -> Result<Noop, String> {
        let address = format!("127.0.0.1:{}", free_ports::<1>()[0]);
        let process =
            env::current_exe().and_then(|own| Command::new(own).env(ADDRESS_VARIABLE, &address).spawn());
        let noop = Noop { process: process.map_err(|error| error.to_string())?, address };
        eventually(30, "it listens", async || TcpStream::connect(&noop.address).is_ok(), |is_up| *is_up)
            .await;
        Ok(noop)
    }

    /// Serves forever if [`Noop::start`] has started this process, and otherwise returns at once.
    pub fn serve_if_asked() {
        let Ok(address) = env::var(ADDRESS_VARIABLE) else { return };
        let server = Server::builder().serve(address.parse().expect("an address"), service_fn(respond));
        tokio::runtime::Runtime::new().expect("threads start").block_on(server).expect("the port is free");
    }
}

async fn respond(request: http::Request<Body>) -> Result<http::Response<Body>, Infallible> {
    let bytes = if request.uri().path() == METHODS.get { &RESPONSE[..] } else { &RESPONSE[..META_BYTES] };
    let method =
        service_fn(|_: Request<Bytes>| std::future::ready(Ok(Response::new(Bytes::from_static(bytes)))));
    Ok(Grpc::new(Raw).unary(method, request).await)
}

impl Store for Noop {
    fn name(&self) -> &'static str {
        "no-op"
    }

    fn pids(&self) -> Vec<u32> {
        vec![self.process.id()]
    }

    async fn callers(&self, clients: usize, connections: Connections) -> Vec<Caller> {
        plain_callers(&self.address, clients, connections, METHODS).await
    }
}

impl Drop for Noop {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
