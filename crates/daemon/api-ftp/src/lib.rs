//! The FTP server, for cameras that support nothing else. A client logs in with an access key, and sees the
//! keys under that key's prefix as files.
//!
//! The protocol:
//! - `command` parses commands, and `connection` executes them;
//! - `control` and `data` are the two kinds of connection;
//! - `error` gives each failure its reply code, and `rejections` logs it.
//!
//! Sessions:
//! - `login` checks the access key, and `paths` maps the client's paths to keys;
//! - `session` holds the state that commands share, and `session_files` the files that a session has sent.
//!
//! Files:
//! - `lookup` answers queries and opens downloads; `listing` reads a folder, and `list_format` prints it;
//! - `upload` stores a file, whose bytes `incoming` reads;
//! - `completeness`, `jpeg_without_eoi` and `stated_length` detect truncated uploads;
//! - `modify` renames and deletes files, and manages folders.
//!
//! Invariants:
//! - every client needs an access key. There is no TLS, so a client on another machine needs one whose secret
//!   may be sent unencrypted;
//! - no path gives access to a key outside the prefix of the access key;
//! - an aborted file is not stored, and an incomplete one replaces nothing and leaves its name free, as far as
//!   that can be detected: FTP marks the end of a file only by closing its connection;
//! - a write to the cluster is never cancelled once it has begun, so the reply reports its outcome.

pub mod command;
mod completeness;
mod connection;
mod control;
mod data;
mod error;
mod incoming;
mod jpeg_without_eoi;
mod list_format;
mod listing;
mod login;
mod lookup;
mod modify;
mod paths;
mod rejections;
mod session;
mod session_files;
mod stated_length;
mod upload;

use std::{future::pending, net::SocketAddr, sync::Arc};

use node::{
    Node,
    cluster::settings::own_use_of,
    net::{self, ConnectionLimits},
};
use tokio::{net::TcpListener, sync::oneshot, task::JoinSet};

use crate::session::{FtpServer, Session};

const CONNECTIONS_MAX: usize = 64;
/// The limit for one client address. It does not apply to clients on this board.
const CONNECTIONS_PER_ADDRESS_MAX: usize = 16;
/// How many connections beyond these limits may be accepted just to reply 421. Further ones are closed
/// without a reply.
const TURNED_AWAY_MAX: usize = 16;
/// The number of sockets to reserve for FTP. Each session may have a control connection, a passive listener
/// and a data connection.
pub const SOCKETS_MAX: usize = 3 * CONNECTIONS_MAX + TURNED_AWAY_MAX;

/// Serves FTP at the configured address, and follows changes of that setting. Returns once the node stops and
/// the transfers in progress have ended.
///
/// Sessions outlive a change of the port, so that no upload is interrupted.
pub async fn serve(store: store::Store) {
    let node = store.node().clone();
    let server = Arc::new(FtpServer::new(store));
    let limits = Arc::new(ConnectionLimits::new(CONNECTIONS_MAX, CONNECTIONS_PER_ADDRESS_MAX));
    let mut listeners = JoinSet::new();

    while !node.is_stopping() {
        let address = node.ftp_address();
        let listener = tokio::select! {
            listener = bind(&node, address) => Some(listener),
            () = until_outdated(&node, address) => None,
        };
        node.settings().set_ftp_problem(None);
        let Some(listener) = listener else { continue };

        let (stop, stopped) = oneshot::channel();
        listeners.spawn(accept(listener, server.clone(), limits.clone(), stopped));
        until_outdated(&node, address).await;
        drop(stop);
        while listeners.try_join_next().is_some() {}
    }

    while listeners.join_next().await.is_some() {}
}

/// Resolves once the node should no longer listen at this address.
async fn until_outdated(node: &Node, address: Option<SocketAddr>) {
    tokio::select! {
        () = node.settings().until(|| node.ftp_address() != address) => {}
        () = node.stopped() => {}
    }
}

/// Binds the FTP listener, waiting until that succeeds. Meanwhile the node's status shows the error. Never
/// returns if FTP is off, or if the node uses the cluster's FTP port for something else.
async fn bind(node: &Node, address: Option<SocketAddr>) -> TcpListener {
    let Some(address) = address else { return pending().await };
    let report = |why: String| {
        node.settings().set_ftp_problem(Some(format!("FTP cannot listen on port {}: {why}", address.port())));
    };

    let is_set_locally = node.config().network.ftp.is_some();
    if !is_set_locally && let Some(why) = own_use_of(node.config(), address.port()) {
        report(why);
        return pending().await;
    }

    let source = if is_set_locally { "network.ftp" } else { "`rusty-kv cluster set --ftp`" };
    let listener =
        net::bind_reporting(address, source, "FTP clients", |error| report(error.to_string())).await;
    log::info!(address:%; "answering over FTP");
    listener
}

/// Accepts clients until `stopped` resolves, and then waits for their sessions to end. `limits` also counts
/// the sessions of earlier listeners.
async fn accept(
    listener: TcpListener,
    server: Arc<FtpServer>,
    limits: Arc<ConnectionLimits>,
    stopped: oneshot::Receiver<()>,
) {
    let accept_limits = ConnectionLimits::new(
        CONNECTIONS_MAX + TURNED_AWAY_MAX,
        CONNECTIONS_PER_ADDRESS_MAX + TURNED_AWAY_MAX,
    );

    net::serve(listener, accept_limits, async { stopped.await.unwrap_or(()) }, |socket, from| {
        let session = Session::new(server.clone(), from);
        let permits = limits.at(from).zip(limits.client());
        async move {
            // Errors of a connection concern only its client.
            let _ = match permits {
                Some(_permits) => connection::run(session, socket).await,
                None => connection::turn_away(session, socket).await,
            };
        }
    })
    .await;
}
