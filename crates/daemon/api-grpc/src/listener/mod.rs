//! Binds a node's sockets, accepts connections, and establishes who each caller is.
//!
//! A *closed* cluster uses mutual TLS; an *open* one has neither encryption nor authentication.
//!
//! - A node that belongs to no closed cluster listens without encryption: on loopback only, or on every
//!   address if it is configured to be open.
//! - As soon as it has the credentials of a closed cluster, it listens with TLS only, by default on every
//!   address, and closes all unencrypted connections.
//! - Root and the user that the node runs as can always reach it over its own socket in the file system.

mod activity;
mod body_limits;
mod connection;
pub(crate) mod deadline;
mod error_details;
mod handshakes;
mod memory_budget;
mod request_checks;
mod write_buffer;

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    sync::Arc,
    time::Duration,
};

use config::Listen;
use dial::Meter;
use node::{
    Node,
    access::{
        auth,
        security::{
            caller::{Caller, ProvenIdentity},
            revocations::LoginStatus,
            tls::TlsConfigs,
        },
    },
    net::{self, ConnectionLimits, ConnectionPermit, socket::PeerSocket, traffic::Traffic},
};
use raft::NodeId;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, UnixListener},
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, timeout},
};
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::ReceiverStream;
use trust::Principal;

use self::handshakes::{Handshake, Handshakes};

pub use activity::{OpenStream, StreamActivity};
pub use body_limits::ReceivedBytes;
pub use connection::{Connection, ConnectionInfo};
pub use memory_budget::{SHARE_WAITING_MAX_BYTES, UNREAD_MAX_BYTES};
pub use request_checks::RequestChecksLayer;

/// The most connections that are accepted, but not yet taken by the server.
const ACCEPT_QUEUE_MAX: usize = 16;
/// The server pings a caller after this much silence, because a pulled cable causes no TCP reset.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// A connection ends after this long without a sign of life from its caller; see [`PeerSocket`].
const SILENCE_MAX: Duration = KEEPALIVE_INTERVAL.saturating_mul(2);
/// How much longer a caller gets whose link is down, so that both ends keep a transfer for its stall time.
const DROP_OUT_GRACE: Duration = Duration::from_secs(10);
/// Time limit from connecting to the end of the TLS handshake, which takes one round trip.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a refused caller has to read the reason.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(300);
const DRAIN_MAX_BYTES: usize = 64 << 10;
/// How long to wait for the port: a closed connection keeps its port for another minute.
const PORT_TIMEOUT: Duration = Duration::from_secs(90);
const BIND_RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The mode of the local socket: only root and the user that the node runs as have access.
const SOCKET_MODE: u32 = 0o600;

/// Binds the port. On loopback, IPv4 is required and IPv6 is optional.
pub async fn bind(listen: Listen, port: u16) -> io::Result<Vec<TcpListener>> {
    match listen {
        Listen::Loopback => {
            let v4 = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
            let v6 = TcpListener::bind((Ipv6Addr::LOCALHOST, port)).await.ok();
            Ok([Some(v4), v6].into_iter().flatten().collect())
        }
        // Dual-stack where the system has IPv6 at all.
        Listen::Any => match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
            Ok(both) => Ok(vec![both]),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => Err(error),
            Err(_) => Ok(vec![TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await?]),
        },
    }
}

/// Like [`bind`], but waits while only a connection holds the port. The default port is in the range from
/// which the system takes ports for outgoing connections of any program, so a connection that was opened
/// while the node was down may have it.
pub async fn bind_with_retry(listen: Listen, port: u16) -> io::Result<Vec<TcpListener>> {
    let started_at = Instant::now();
    let mut has_warned = false;
    loop {
        let result = bind(listen, port).await;
        let is_in_use = result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
        let should_retry = is_in_use && started_at.elapsed() < PORT_TIMEOUT && !has_listener(port).await;
        if !should_retry {
            return result;
        }

        if !std::mem::replace(&mut has_warned, true) {
            log::warn!(port; "an outgoing connection of this machine uses the port; waiting for it to close");
        }
        tokio::time::sleep(BIND_RETRY_PAUSE).await;
    }
}

/// Returns whether some process accepts connections on this port of the loopback address.
async fn has_listener(port: u16) -> bool {
    TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.is_ok()
}

/// Binds the node's own socket, and removes one that a killed process has left behind.
pub fn bind_local(path: &Path) -> io::Result<UnixListener> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }

    let socket = UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(SOCKET_MODE))?;
    Ok(socket)
}

/// Starts accepting callers on all sockets, and returns the stream of their connections. The TCP listeners
/// are replaced when the node gets the credentials of a closed cluster.
pub fn open(
    node: Arc<Node>,
    listeners: Vec<TcpListener>,
    local: Option<UnixListener>,
) -> ReceiverStream<io::Result<Connection>> {
    let limits = Arc::new(ConnectionLimits::new(
        node.config().limits.connections,
        node.config().limits.connections_per_address,
    ));
    let (to_server, stream) = mpsc::channel(ACCEPT_QUEUE_MAX);

    if let Some(local) = local {
        tokio::spawn(accept_local(local, to_server.clone()));
    }
    tokio::spawn(run_listeners(node, listeners, limits, to_server));
    ReceiverStream::new(stream)
}

type ConnectionSender = mpsc::Sender<io::Result<Connection>>;

/// Accepts TCP connections until the server has ended. When the node gets its credentials, closes the
/// unencrypted connections and binds the port again, because the addresses to listen on may differ.
async fn run_listeners(
    node: Arc<Node>,
    mut listeners: Vec<TcpListener>,
    limits: Arc<ConnectionLimits>,
    to_server: ConnectionSender,
) {
    let mut credentials = node.tls().watch();
    loop {
        let has_credentials = credentials.borrow_and_update().is_some();
        let mut acceptors = JoinSet::new();
        let is_plaintext_allowed = watch::Sender::new(true);
        let handshakes = Arc::new(PendingHandshakes::default());
        for listener in listeners {
            acceptors.spawn(accept_tcp(
                node.clone(),
                listener,
                limits.clone(),
                handshakes.clone(),
                is_plaintext_allowed.subscribe(),
                to_server.clone(),
            ));
        }

        let credentials_changed = credentials.wait_for(|tls| tls.is_some() != has_credentials);
        tokio::select! {
            changed = credentials_changed => if changed.is_err() { return },
            () = to_server.closed() => return,
        }

        // The port is free once the tasks that hold it have ended.
        acceptors.shutdown().await;
        is_plaintext_allowed.send_replace(false);

        listeners = loop {
            match bind_with_retry(node.listen(), node.config().port).await {
                Ok(listeners) => break listeners,
                Err(error) => {
                    log::error!(port = node.config().port, error:%; "cannot listen with TLS; trying again")
                }
            }
            tokio::time::sleep(BIND_RETRY_PAUSE).await;
        };
        log::info!(port = node.config().port; "listening with TLS, for the closed cluster");
    }
}

/// Accepts the connections of one listener, and drops those that exceed the limits. Without TLS, a connection
/// goes straight to the server. With TLS, a task of its own authenticates it first.
async fn accept_tcp(
    node: Arc<Node>,
    listener: TcpListener,
    limits: Arc<ConnectionLimits>,
    handshakes: Arc<PendingHandshakes>,
    is_plaintext_allowed: watch::Receiver<bool>,
    to_server: ConnectionSender,
) {
    loop {
        let (socket, remote) = net::accept(|| listener.accept()).await;
        let remote = SocketAddr::new(remote.ip().to_canonical(), remote.port());
        let _ = socket.set_nodelay(true);
        let socket = PeerSocket::tcp(socket, SILENCE_MAX, Meter::default(), Traffic::default())
            .with_drop_out_grace(DROP_OUT_GRACE);

        let is_still_trusted = node.tls().watch_trust();
        let tls = node.tls().current();
        let unencrypted = match tls {
            None => limits.client().map(|permit| {
                let caller = Caller { remote: Some(remote), proven: ProvenIdentity::Open };
                let congestion = socket.congestion();
                Connection::new(socket, caller, vec![permit])
                    .with_congestion(congestion)
                    .while_allowed(is_plaintext_allowed.clone())
            }),
            Some(tls) => {
                let is_from_node = node.book().has_node_at(remote.ip());
                let address_permits = if is_from_node {
                    Some(Vec::new())
                } else {
                    limits.at(remote.ip()).map(|permit| vec![permit])
                };

                // A caller from an address that already holds too many connections must not displace another
                // handshake.
                if let Some(address_permits) = address_permits {
                    let handshakes = if is_from_node { &handshakes.nodes } else { &handshakes.others };
                    let pending = PendingConnection {
                        socket,
                        remote,
                        handshake: handshakes.begin(remote.ip()),
                        address_permits,
                        is_still_trusted,
                    };
                    tokio::spawn(authenticate(node.clone(), tls, pending, limits.clone(), to_server.clone()));
                }
                None
            }
        };

        if let Some(connection) = unencrypted
            && to_server.send(Ok(connection)).await.is_err()
        {
            return;
        }
    }
}

/// Handshakes in progress. Those from the addresses of known nodes compete only with each other. They are
/// limited too, because such an address may belong to another machine while its node is off.
#[derive(Default)]
struct PendingHandshakes {
    nodes: Handshakes,
    others: Handshakes,
}

/// A connection whose caller still has to prove its identity.
struct PendingConnection {
    socket: PeerSocket,
    remote: SocketAddr,
    /// Its slot among the handshakes, released when the handshake is over.
    handshake: Handshake,
    /// Its slot among the connections from its address; empty if the address is a known node's.
    address_permits: Vec<ConnectionPermit>,
    /// Turns false when the node stops trusting an authority that it trusted when the caller connected.
    is_still_trusted: watch::Receiver<bool>,
}

/// Runs the TLS handshake, identifies the caller, and hands the connection to the server if a slot is free
/// for that kind of caller.
async fn authenticate(
    node: Arc<Node>,
    tls: Arc<TlsConfigs>,
    pending: PendingConnection,
    limits: Arc<ConnectionLimits>,
    to_server: ConnectionSender,
) {
    let PendingConnection { socket, remote, handshake, address_permits, is_still_trusted } = pending;
    let congestion = socket.congestion();
    let acceptor = TlsAcceptor::from(tls.server.clone());
    let accepting = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(socket).into_fallible());
    let session = tokio::select! {
        result = accepting => result,
        () = handshake.displaced() => return,
    };
    let session = match session {
        Ok(Ok(session)) => session,
        Ok(Err((error, socket))) if is_refusal(&error) => {
            // A node that belongs to no cluster yet probes without TLS.
            if !matches!(dial::cause(&error), dial::Cause::NotTls) {
                node.tls().record_refusal(remote.ip(), &error.to_string());
            }
            return drain_and_close(socket).await;
        }
        Ok(Err(_)) | Err(_) => return,
    };

    let mut proven = match proven_identity(&tls, session.get_ref().1) {
        Ok(proven) => proven,
        Err(reason) => return node.tls().record_refusal(remote.ip(), &reason),
    };
    drop(handshake);

    // A login that is already revoked still gets a connection, so that its requests can report the reason.
    let mut revocation = None;
    if let (ProvenIdentity::Client { id, grant }, Some([leaf, ..])) =
        (&proven, session.get_ref().1.peer_certificates())
    {
        match node.revocations().connect(*id) {
            LoginStatus::Allowed(on_revocation) => {
                auth::record_login(&node, *id, grant, leaf, remote.ip());
                revocation = Some(on_revocation);
            }
            LoginStatus::Revoked => {
                node.tls().record_refusal(remote.ip(), &format!("the revoked login {id:016x}"));
                proven = ProvenIdentity::Revoked;
            }
            // The node cannot read its revocations. It accepts only logins from a node's own socket, because
            // root must be able to look at a damaged node.
            LoginStatus::Unknown if *id <= auth::LOCAL_ID_MAX => {}
            LoginStatus::Unknown => return,
        }
    }

    let permits = match proven {
        // Nodes are not counted by address.
        ProvenIdentity::Node(_) => limits.node().map(|permit| vec![permit]),
        ProvenIdentity::Unauthenticated { .. } | ProvenIdentity::Revoked => {
            limits.unauthenticated().map(|permit| address_permits.into_iter().chain([permit]).collect())
        }
        _ => limits.client().map(|permit| address_permits.into_iter().chain([permit]).collect()),
    };
    let Some(permits) = permits else { return };

    let caller = Caller { remote: Some(remote), proven };
    let connection = Connection::new(session, caller, permits).with_congestion(congestion);
    let _ = to_server.send(Ok(connection.while_allowed(is_still_trusted).until_revoked(revocation))).await;
}

/// Whether TLS itself has failed a handshake. A caller that only hangs up was not refused: on a slow link, it
/// dials several times and keeps one connection.
fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData
}

/// Gives a refused caller time to read the reason. If the node closed the connection at once, with bytes of
/// the caller unread, the kernel would discard the bytes sent to the caller.
async fn drain_and_close(mut socket: PeerSocket) {
    let drain = async {
        let mut buffer = [0; 1024];
        let mut bytes_left = DRAIN_MAX_BYTES;
        let _ = socket.shutdown().await;
        while let Ok(count @ 1..) = socket.read(&mut buffer).await
            && count < bytes_left
        {
            bytes_left -= count;
        }
    };
    let _ = timeout(DRAIN_TIMEOUT, drain).await;
}

/// Returns the identity that the caller has proven in its handshake, or the reason to refuse it. A caller
/// without a certificate is not refused, because it may ask for admission.
fn proven_identity(tls: &TlsConfigs, session: &rustls::ServerConnection) -> Result<ProvenIdentity, String> {
    let Some([leaf, ..]) = session.peer_certificates() else {
        return Ok(ProvenIdentity::Unauthenticated {
            exporter: trust::exporter(session).map_err(|error| error.to_string())?,
        });
    };
    let subject = trust::subject_of(leaf).map_err(|error| error.to_string())?;
    if subject.cluster_id != tls.cluster_id {
        return Err("a certificate of another cluster".into());
    }
    Ok(match subject.who {
        Principal::Node(id) => ProvenIdentity::Node(NodeId(id)),
        Principal::Client { id, grant } => ProvenIdentity::Client { id, grant },
    })
}

/// Accepts connections on the node's own socket, from root and the node's user. They take no slot.
async fn accept_local(listener: UnixListener, to_server: ConnectionSender) {
    let own_uid = rustix::process::geteuid().as_raw();
    loop {
        let (socket, _) = net::accept(|| listener.accept()).await;

        // The file's mode ensures the same, but a careless chmod must not open the cluster to every local
        // user.
        let is_trusted = socket.peer_cred().is_ok_and(|peer| peer.uid() == 0 || peer.uid() == own_uid);
        if is_trusted {
            let socket = PeerSocket::local(socket, SILENCE_MAX);
            let caller = Caller { remote: None, proven: ProvenIdentity::Local };
            if to_server.send(Ok(Connection::new(socket, caller, Vec::new()))).await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rustls::{ServerConfig, server::ResolvesServerCertUsingSni};

    use super::*;

    #[tokio::test]
    async fn an_abandoned_dial_is_no_refusal() {
        let certificates = Arc::new(ResolvesServerCertUsingSni::new());
        let config = ServerConfig::builder_with_provider(Arc::new(trust::crypto_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(certificates);
        let acceptor = TlsAcceptor::from(Arc::new(config));
        for (sent, expected) in [("", false), ("\x16\x03\x01", false), ("PRI * HTTP/2.0", true)] {
            let error =
                acceptor.accept(tokio::io::join(sent.as_bytes(), tokio::io::sink())).await.unwrap_err();
            assert_eq!(is_refusal(&error), expected, "{error}");
        }
    }
}
