//! The HTTP listener for monitoring: `/metrics`, `/livez` and `/readyz`.
//!
//! Each connection serves one request, and everything is limited: a client that keeps a connection open
//! occupies one slot briefly and never costs the node more.

use std::{convert::Infallible, net::SocketAddr, sync::Arc, time::Duration};

use hyper::{
    Method, Request, Response, StatusCode,
    body::Incoming,
    header::{ALLOW, CONTENT_TYPE},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::timeout,
};

use super::{health, text};
use crate::{
    Node,
    net::{self, bind},
};

/// The most connections that are served at a time. Further ones wait in the listen backlog.
const CONNECTIONS_MAX: usize = 8;
/// Longest time from connecting to the last byte of the response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// The size limit for the request line and all headers. A longer request is answered with 431.
const HEAD_MAX_BYTES: usize = 8 << 10;

/// Serves metrics at the configured address, if there is one. A failure to bind is retried, and does not stop
/// the node.
pub async fn serve(node: Arc<Node>) {
    let Some(address) = node.config.network.metrics else { return };
    let listener = bind(address, "network.metrics", "metrics requests").await;
    accept(node, listener, address).await
}

async fn accept(node: Arc<Node>, listener: TcpListener, address: SocketAddr) {
    log::info!(address:%; "serving metrics");

    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let permit = permits.clone().acquire_owned().await.expect("nobody closes it");
        let (socket, _) = net::accept(|| listener.accept()).await;
        let node = node.clone();
        tokio::spawn(async move {
            let _result = timeout(CONNECTION_TIMEOUT, serve_connection(node, socket)).await;
            drop(permit);
        });
    }
}

async fn serve_connection(node: Arc<Node>, socket: TcpStream) {
    let service = service_fn(move |request| {
        let node = node.clone();
        async move { Ok::<_, Infallible>(respond(&node, &request).await) }
    });

    // Errors of a connection concern only its client.
    let _ = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(HEAD_MAX_BYTES)
        .serve_connection(TokioIo::new(socket), service)
        .await;
}

async fn respond(node: &Arc<Node>, request: &Request<Incoming>) -> Response<String> {
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        let mut refusal = plain_text(StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD are answered here");
        refusal.headers_mut().insert(ALLOW, "GET, HEAD".parse().expect("a header's value"));
        return refusal;
    }

    match request.uri().path() {
        "/metrics" => build_response(StatusCode::OK, text::CONTENT_TYPE, text::render(node)),
        "/livez" => health_response(health::live(node).await),
        "/readyz" => health_response(health::ready(node).await),
        _ => plain_text(StatusCode::NOT_FOUND, "the endpoints are /metrics, /livez and /readyz"),
    }
}

fn health_response(health: Result<(), String>) -> Response<String> {
    match health {
        Ok(()) => plain_text(StatusCode::OK, "ok"),
        Err(why) => plain_text(StatusCode::SERVICE_UNAVAILABLE, &why),
    }
}

fn plain_text(status: StatusCode, line: &str) -> Response<String> {
    build_response(status, "text/plain; charset=utf-8", format!("{line}\n"))
}

fn build_response(status: StatusCode, content_type: &str, body: String) -> Response<String> {
    let response = Response::builder().status(status).header(CONTENT_TYPE, content_type).body(body);
    response.expect("status and type are sound")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_that_a_connection_has_is_taken_once_it_is_free() {
        let far = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connection = TcpStream::connect(far.local_addr().unwrap()).await.unwrap();
        let (accepted, _) = far.accept().await.unwrap();
        let address = connection.local_addr().unwrap();

        let mut bound = tokio::spawn(bind(address, "network.metrics", "a test"));
        assert!(timeout(Duration::from_millis(300), &mut bound).await.is_err(), "the port is in use");

        // The far end closes first, so that no closed connection lingers on the port.
        drop(accepted);
        connection.readable().await.unwrap();
        drop(connection);
        let listener = timeout(Duration::from_secs(10), bound).await.expect("the port is free").unwrap();
        assert_eq!(listener.local_addr().unwrap(), address);
    }
}
