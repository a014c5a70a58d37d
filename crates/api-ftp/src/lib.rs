//! The FTP listener, for cameras that speak nothing else. The files are the keys of the access key that a
//! client logs in with.
//!
//! - `command`: the parser; `control`, `data`: the two connections; `dialogue`: executes the commands;
//! - `login`: who comes in; `session`: what commands share; `paths`: what keys are called; `own`: what a
//!   session has stored itself;
//! - `looking` (facts, downloads), `listing` and its `lines`, `storing` (uploads), `changing` (names and
//!   folders);
//! - `shape`: whether a picture is whole; `refusal`: why something fails.
//!
//! Invariants:
//! - nobody is served without an access key, and beyond this board only with one whose secret may cross the
//!   network in clear. There is no TLS;
//! - no path leads out of the prefix of an access key;
//! - a file that was aborted or did not arrive whole is not stored, as far as FTP lets anybody know: the end
//!   of a file is the end of its connection;
//! - a write to the cluster that has begun is never cancelled, so the reply says what became of the file.

mod changing;
mod command;
mod control;
mod data;
mod dialogue;
mod lines;
mod listing;
mod login;
mod looking;
mod own;
mod paths;
mod refusal;
mod session;
mod shape;
mod storing;

use std::sync::Arc;

use node::{
    Node,
    net::{self, ConnectionLimits},
};

use crate::session::{Door, Session};

const CONNECTIONS_MAX: usize = 64;
/// From one address. This board itself is not counted by address.
const CONNECTIONS_PER_ADDRESS_MAX: usize = 16;

/// Serves FTP at the configured address until the node stops, and ends once the files under way have come or
/// gone.
pub async fn serve(node: Arc<Node>) {
    let Some(address) = node.config().network.ftp else { return };
    let listener = tokio::select! {
        listener = net::bind(address, "network.ftp", "FTP clients") => listener,
        () = node.stopped() => return,
    };
    log::info!(address:%; "answering over FTP");
    let door = Arc::new(Door::new(node.clone()));
    let limits = ConnectionLimits::new(CONNECTIONS_MAX, CONNECTIONS_PER_ADDRESS_MAX);
    net::serve(listener, limits, node.stopped(), |socket, from| {
        let session = Session::new(door.clone(), from);
        // Errors of a connection concern only its client.
        async move { drop(dialogue::run(session, socket).await) }
    })
    .await;
}
