//! The HTTP listener: accepts connections, limits them, and passes their requests to `server`.
//!
//! http and https share one port, because a TLS client begins with a byte that no HTTP client begins with.
//! Everything is limited:
//! - requests beyond a limit wait (`queue`), and get `SlowDown` when the queue is full. The limit on
//!   connections is well above that, so that clients get this response; a connection beyond it is closed at
//!   once;
//! - only some connections are kept alive, so idle ones cannot use up the limit. The others end with a
//!   response that says so, because closing an idle connection would race with its client's next request;
//! - reads that wait for a change have limits of their own (`waiters`);
//! - a client must send its first byte and finish its TLS handshake in [`HELLO_TIMEOUT`], and the head of
//!   each request within [`HEAD_TIMEOUT`] after the previous answer;
//! - it must neither send a body too slowly (`body`) nor stop reading (`socket`).
//!
//! Memory use does not depend on the size of a body: bytes are read from a socket only as a handler consumes
//! them.

mod browser;
mod queue;
mod server;
mod socket;
mod waiters;

use std::{
    convert::Infallible,
    io,
    net::IpAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use hyper::{
    header::{CONNECTION, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use node::{
    Node,
    net::{self, ConnectionLimits},
};
use rustls::server::Acceptor;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::LazyConfigAcceptor;

use self::{
    server::{ClientConnection, HttpServer},
    socket::TimedSocket,
    waiters::WAITERS_MAX,
};
use crate::plain::Wait;

/// The limit on open connections. An idle connection over https takes up to 64 KiB of memory.
pub const CONNECTIONS_MAX: usize = 640 + WAITERS_MAX;
/// The most large values that are sent at a time. A viewer holds its download for as long as its video plays.
const DOWNLOADS_MAX: usize = 64;
/// The limit on connections from one address. Loopback addresses are exempt.
const CONNECTIONS_PER_ADDRESS_MAX: usize = 384;
/// How many connections may stay open between requests.
const KEEP_ALIVE_MAX: usize = 128;
/// How many of those may come from one address. The AWS SDK for JavaScript has a pool of 50.
const KEEP_ALIVE_PER_ADDRESS_MAX: usize = 64;
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
const HEAD_TIMEOUT: Duration = Duration::from_secs(60);
/// The size limit of the request line and all headers. A longer head is answered with 431.
const HEAD_MAX_BYTES: usize = 32 << 10;
/// The first byte of every TLS connection: a record of the handshake (RFC 8446, section 5.1).
const TLS_HANDSHAKE: u8 = 0x16;

/// Serves HTTP at the configured address until the node stops, and ends once the requests in flight are
/// answered.
pub async fn serve(store: store::Store, monitor: Arc<alerts::Monitor>) {
    let node = store.node().clone();
    let Some(address) = node.config().network.http else { return };
    let listener = tokio::select! {
        listener = net::bind(address, "network.http", "HTTP clients") => listener,
        () = node.stopped() => return,
    };
    log::info!(address:%; "answering over http and https");

    let server = Arc::new(HttpServer::new(store.for_listener(DOWNLOADS_MAX), monitor));
    let limits = ConnectionLimits::new(CONNECTIONS_MAX, CONNECTIONS_PER_ADDRESS_MAX);
    let keep_alive = Arc::new(ConnectionLimits::new(KEEP_ALIVE_MAX, KEEP_ALIVE_PER_ADDRESS_MAX));
    let handle = |socket, from| serve_connection(server.clone(), keep_alive.clone(), socket, from);

    let thumbnails = server.page.thumbnails.clone();
    let store = server.store.clone();
    let background = tokio::spawn(async move { thumbnails.make_in_background(&store).await });
    let stopped = async {
        tokio::select! {
            () = node.stopped() => {}
            () = follow_certificate(&node) => {}
        }
        background.abort();
    };

    net::serve(listener, limits, stopped, handle).await;
}

/// Reloads the custom https certificate, if one is configured, whenever its files change. Never returns.
async fn follow_certificate(node: &Node) {
    match &node.config().network.https_files {
        Some(files) => node.custom_certificate().follow(files).await,
        None => std::future::pending().await,
    }
}

/// A client's connection, encrypted or not.
trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Serves the requests of one connection, until it closes or the node stops.
async fn serve_connection(
    server: Arc<HttpServer>,
    keep_alive: Arc<ConnectionLimits>,
    socket: TcpStream,
    from: IpAddr,
) {
    let opening = timeout(HELLO_TIMEOUT, open_transport(&server, socket));
    let Ok(Ok((transport, is_encrypted))) = opening.await else { return };
    let node = server.store.node().clone();
    let client = ClientConnection { from, is_encrypted };

    // Once a connection has its keep-alive permits, it holds them until it closes, or waits for a change.
    let permits = &Mutex::new(None);
    let try_keep_alive = || {
        let mut permits = permits.lock().unwrap();
        *permits = permits.take().or_else(|| keep_alive.at(from).zip(keep_alive.client()));
        permits.is_some()
    };

    let server = &server;
    let try_keep_alive = &try_keep_alive;
    let service = service_fn(move |request| async move {
        if Wait::is_requested(&request) {
            permits.lock().unwrap().take();
        }

        // Boxed, because `hyper` allocates this future for every connection, idle or not.
        let mut response = Box::pin(server.respond(client, request)).await;
        if !response.headers().contains_key(CONNECTION) && !try_keep_alive() {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok::<_, Infallible>(response)
    });

    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEAD_MAX_BYTES)
        // Some clients say that they will send no more, and then wait for the answer.
        .half_close(true)
        .serve_connection(TokioIo::new(transport), service);
    tokio::pin!(connection);

    // Errors of a connection concern only its client.
    tokio::select! {
        _ = connection.as_mut() => return,
        () = node.stopped() => connection.as_mut().graceful_shutdown(),
    }
    let _ = connection.await;
}

/// Waits for the client's first byte, and completes the TLS handshake if that byte begins one. Returns the
/// transport, and whether it is encrypted.
async fn open_transport(server: &HttpServer, socket: TcpStream) -> io::Result<(Box<dyn Transport>, bool)> {
    let mut first_byte = [0];
    if socket.peek(&mut first_byte).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }

    let socket = TimedSocket::new(socket);
    if first_byte != [TLS_HANDSHAKE] {
        return Ok((Box::new(socket), false));
    }

    // Use the custom certificate if it covers the requested name, and otherwise the node's own.
    let node = server.store.node();
    let handshake = LazyConfigAcceptor::new(Acceptor::default(), socket).await?;
    let custom =
        handshake.client_hello().server_name().and_then(|name| node.custom_certificate().config_for(name));
    let config = match custom {
        Some(config) => config,
        None => server.https.config(node).await.map_err(|status| {
            log::debug!(reason = status.message(); "no certificate for https");
            io::Error::other(status)
        })?,
    };
    Ok((Box::new(handshake.into_stream(config).await?), true))
}

#[cfg(test)]
mod tests {
    use rustls::{ClientConfig, ClientConnection, RootCertStore, crypto::ring};

    use super::*;

    #[test]
    #[expect(deprecated, reason = "a client without post-quantum key exchange")]
    fn tls_and_http_begin_with_different_bytes() {
        let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth();

        let mut client = ClientConnection::new(Arc::new(config), "pi1.local".try_into().unwrap()).unwrap();
        let mut hello = Vec::new();
        client.write_tls(&mut hello).unwrap();

        assert_eq!(hello[0], TLS_HANDSHAKE);
        // Methods are words, and empty lines may come before them.
        assert!(!TLS_HANDSHAKE.is_ascii_alphabetic() && !b"\r\n".contains(&TLS_HANDSHAKE));
    }
}
