//! Connects to nodes: without TLS, with TLS, or over a Unix socket.
//!
//! Besides the channel, a TLS connection returns what its session proved: the certificate of the node that
//! answered, and a value that only the two ends of the TLS session know. The caller decides whom to dial,
//! whether the right node has answered, and when to give up. For that, a [`Meter`] counts the bytes of a
//! connection, and [`race`] keeps a slow dial going.

use std::{
    convert::identity,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, UnixStream},
};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::transport::{self, Endpoint, Uri};
use tower::ServiceExt as _;

mod cause;
mod channel;
mod meter;
mod race;

pub use cause::{Cause, cause};
pub use channel::{Channel, checked};
pub use meter::{ByteCounts, Meter, MeteredSocket, PROGRESS_MIN_BYTES};
pub use race::{REDIAL_PERIOD, race};

/// The name of our clients and nodes in the `user-agent` header, followed by the version. The first release
/// did not send this name, and it reads error details in only one form: see `proto::details`.
pub const PRODUCT: &str = "rusty-kv/";
/// The error message of a channel that has lost its connection and must not reconnect.
pub const ENDED: &str = "the connection has ended";

/// What the TLS handshake of a new channel proved.
#[derive(Clone, Debug)]
pub struct Proof {
    /// The certificate of the node that answered and the certificates sent after it, in DER. Never empty.
    pub chain: Vec<Vec<u8>>,
    /// A value known only to the two ends of the session.
    pub exporter: [u8; 32],
}

/// A TCP connection, or a wrapper around one.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Socket for T {}

/// Opens a TCP connection to `host:port`, as every channel does. If a name has addresses of both IP versions,
/// and the preferred one is silent for 300 ms, the other one is tried too: a firewall may drop all of IPv6.
pub async fn tcp(address: &str) -> io::Result<TcpStream> {
    open_socket(format!("http://{address}").parse().map_err(io::Error::other)?).await
}

/// Connects without TLS.
pub async fn plain(endpoint: Endpoint) -> Result<Channel, transport::Error> {
    plain_wrapped(endpoint, identity).await
}

/// Like [`plain`], but passes each TCP connection of the channel through `wrap`.
pub async fn plain_wrapped<S: Socket>(
    endpoint: Endpoint,
    wrap: impl FnOnce(TcpStream) -> S + Clone + Send + 'static,
) -> Result<Channel, transport::Error> {
    let connector = tower::service_fn(open_socket).map_response(|socket| TokioIo::new(wrap(socket)));
    with_user_agent(endpoint).connect_with_connector(connector).await.map(checked)
}

/// Connects like [`plain_wrapped`], but stops reconnecting once the caller sets `is_identified`. Otherwise a
/// caller that has checked the node's identity could continue with another node at the same address.
pub async fn plain_until<S: Socket>(
    endpoint: Endpoint,
    is_identified: Arc<AtomicBool>,
    wrap: impl FnOnce(TcpStream) -> S + Clone + Send + 'static,
) -> Result<Channel, transport::Error> {
    let connector = tower::service_fn(move |uri: Uri| {
        let has_ended = is_identified.load(Ordering::Relaxed);
        let wrap = wrap.clone();
        async move {
            if has_ended {
                return Err(ended_error());
            }
            open_socket(uri).await.map(|socket| TokioIo::new(wrap(socket)))
        }
    });
    with_user_agent(endpoint).connect_with_connector(connector).await.map(checked)
}

/// Connects with TLS to the host and port of the endpoint's URI. The URI has the scheme `http`, because this
/// crate does the encryption, not tonic. The server must prove `name` under `config`. When the connection
/// ends, the channel makes a new one.
pub async fn tls(
    endpoint: Endpoint,
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
) -> Result<(Channel, Proof), transport::Error> {
    connect_tls(endpoint, config, name, usize::MAX, identity).await
}

/// Like [`tls`], but passes each TCP connection of the channel through `wrap`, below the encryption.
pub async fn tls_wrapped<S: Socket>(
    endpoint: Endpoint,
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
    wrap: impl FnOnce(TcpStream) -> S + Clone + Send + 'static,
) -> Result<(Channel, Proof), transport::Error> {
    connect_tls(endpoint, config, name, usize::MAX, wrap).await
}

/// Connects like [`tls`], but never reconnects. Use it for calls that rely on the returned `Proof`.
pub async fn one_session(
    endpoint: Endpoint,
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
) -> Result<(Channel, Proof), transport::Error> {
    one_session_wrapped(endpoint, config, name, identity).await
}

/// Like [`one_session`], but passes the TCP connection through `wrap`, below the encryption.
pub async fn one_session_wrapped<S: Socket>(
    endpoint: Endpoint,
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
    wrap: impl FnOnce(TcpStream) -> S + Clone + Send + 'static,
) -> Result<(Channel, Proof), transport::Error> {
    connect_tls(endpoint, config, name, 1, wrap).await
}

/// Connects over a node's Unix socket.
pub async fn local(endpoint: Endpoint, path: &Path) -> Result<Channel, transport::Error> {
    let path: PathBuf = path.to_owned();
    let connector = tower::service_fn(move |_: Uri| {
        let path = path.clone();
        async move { UnixStream::connect(path).await.map(TokioIo::new) }
    });
    with_user_agent(endpoint).connect_with_connector(connector).await.map(checked)
}

/// Opens a TLS channel that makes at most `sessions_max` connection attempts in its life.
async fn connect_tls<S: Socket>(
    endpoint: Endpoint,
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
    sessions_max: usize,
    wrap: impl FnOnce(TcpStream) -> S + Clone + Send + 'static,
) -> Result<(Channel, Proof), transport::Error> {
    // tonic runs the connector and returns only the channel, so the proof comes back through a shared slot.
    let proof = Arc::new(Mutex::new(None));
    let proof_slot = proof.clone();
    let mut sessions = 0;

    let connector = tower::service_fn(move |uri: Uri| {
        let config = config.clone();
        let name = name.clone();
        let proof_slot = proof_slot.clone();
        let wrap = wrap.clone();
        let is_allowed = sessions < sessions_max;
        sessions += usize::from(is_allowed);

        async move {
            if !is_allowed {
                return Err(ended_error());
            }

            let socket = wrap(open_socket(uri).await?);
            let session = TlsConnector::from(config).connect(name, socket).await?;
            *proof_slot.lock().unwrap() = Some(proof_of(&session)?);
            Ok::<_, io::Error>(TokioIo::new(session))
        }
    });

    let channel = with_user_agent(endpoint).connect_with_connector(connector).await?;
    let proof = proof.lock().unwrap().take().expect("a channel that is up has a session");
    Ok((checked(channel), proof))
}

fn with_user_agent(endpoint: Endpoint) -> Endpoint {
    endpoint
        .user_agent(format!("{PRODUCT}{}", env!("CARGO_PKG_VERSION")))
        .expect("a version is a header's value")
}

fn ended_error() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, ENDED)
}

async fn open_socket(uri: Uri) -> io::Result<TcpStream> {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    connector.oneshot(uri).await.map(TokioIo::into_inner).map_err(io::Error::other)
}

/// Extracts the server's certificates and the exporter value from a completed handshake.
fn proof_of(session: &TlsStream<impl Socket>) -> io::Result<Proof> {
    let (_, session) = session.get_ref();
    let chain = session
        .peer_certificates()
        .unwrap_or_default()
        .iter()
        .map(|certificate| certificate.to_vec())
        .collect();
    Ok(Proof { chain, exporter: trust::exporter(session).map_err(io::Error::other)? })
}
