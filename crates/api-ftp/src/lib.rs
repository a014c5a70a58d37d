//! The FTP listener, for cameras that speak nothing else. The files are the keys of the access key that a
//! client logs in with.
//!
//! - `command`: the parser; `control`, `data`: the two connections; `connection`: executes the commands;
//! - `login`: who comes in; `session`: what commands share; `paths`: what keys are called; `session_files`: what a
//!   session has stored itself;
//! - `lookup` (facts, downloads), `listing` and its `list_format`, `upload` and its `incoming` bytes,
//!   `modify` (names and folders);
//! - `completeness`: whether a picture is complete; `error`: why something fails; `rejections`: its line in the log.
//!
//! Invariants:
//! - nobody is served without an access key, and beyond this board only with one whose secret may cross the
//!   network in clear. There is no TLS;
//! - no path leads out of the prefix of an access key;
//! - a file that was aborted or is incomplete is not stored, as far as FTP lets anybody know: the end
//!   of a file is the end of its connection;
//! - a write to the cluster that has begun is never cancelled, so the reply says what became of the file.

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
mod upload;

use std::{future::pending, net::SocketAddr, sync::Arc};

use node::{
    Node,
    net::{self, ConnectionLimits},
    settings::own_use_of,
};
use tokio::{net::TcpListener, sync::oneshot, task::JoinSet};

use crate::session::{FtpServer, Session};

const CONNECTIONS_MAX: usize = 64;
/// From one address. This board itself is not counted by address.
const CONNECTIONS_PER_ADDRESS_MAX: usize = 16;
/// Connections beyond these limits that are getting their 421. More are closed without a reply.
const TURNED_AWAY_MAX: usize = 16;
/// A session also has a passive listener and a data connection.
pub const SOCKETS_MAX: usize = 3 * CONNECTIONS_MAX + TURNED_AWAY_MAX;

/// Serves FTP wherever the settings say, until the node stops, and ends once the transfers in progress have gone.
/// Sessions outlive a change of the port, so that no picture breaks off.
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

/// Waits for as long as it takes. Meanwhile the node's status says why.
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
