//! The FTP listener, for cameras that speak nothing else. The files are the keys of the access key that a
//! client logs in with.
//!
//! - `command`: the parser; `control`, `data`: the two connections; `connection`: executes the commands;
//! - `login`: who comes in; `session`: what commands share; `paths`: what keys are called; `own`: what a
//!   session has stored itself;
//! - `lookup` (facts, downloads), `listing` and its `lines`, `upload` and its `incoming` bytes,
//!   `modify` (names and folders);
//! - `shape`: whether a picture is complete; `error`: why something fails; `rejections`: its line in the log.
//!
//! Invariants:
//! - nobody is served without an access key, and beyond this board only with one whose secret may cross the
//!   network in clear. There is no TLS;
//! - no path leads out of the prefix of an access key;
//! - a file that was aborted or is incomplete is not stored, as far as FTP lets anybody know: the end
//!   of a file is the end of its connection;
//! - a write to the cluster that has begun is never cancelled, so the reply says what became of the file.

pub mod command;
mod connection;
mod control;
mod data;
mod error;
mod incoming;
mod lines;
mod listing;
mod login;
mod lookup;
mod modify;
mod own;
mod paths;
mod rejections;
mod session;
mod shape;
mod upload;

use std::sync::Arc;

use node::net::{self, ConnectionLimits};

use crate::session::{Server, Session};

const CONNECTIONS_MAX: usize = 64;
/// From one address. This board itself is not counted by address.
const CONNECTIONS_PER_ADDRESS_MAX: usize = 16;
/// Connections beyond these limits that are getting their 421. More are closed without a reply.
const TURNED_AWAY_MAX: usize = 16;
/// A session also has a passive listener and a data connection.
pub const SOCKETS_MAX: usize = 3 * CONNECTIONS_MAX + TURNED_AWAY_MAX;

/// Serves FTP at the configured address until the node stops, and ends once the transfers in progress have
/// gone.
pub async fn serve(store: store::Store) {
    let node = store.node().clone();
    let Some(address) = node.config().network.ftp else { return };
    let listener = tokio::select! {
        listener = net::bind(address, "network.ftp", "FTP clients") => listener,
        () = node.stopped() => return,
    };
    log::info!(address:%; "answering over FTP");
    let server = Arc::new(Server::new(store));
    let limits = ConnectionLimits::new(CONNECTIONS_MAX, CONNECTIONS_PER_ADDRESS_MAX);
    let accepted = ConnectionLimits::new(
        CONNECTIONS_MAX + TURNED_AWAY_MAX,
        CONNECTIONS_PER_ADDRESS_MAX + TURNED_AWAY_MAX,
    );
    net::serve(listener, accepted, node.stopped(), |socket, from| {
        let (session, permits) = (Session::new(server.clone(), from), limits.at(from).zip(limits.client()));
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
