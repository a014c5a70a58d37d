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

use std::{sync::Arc, time::Duration};

use node::{Node, listening::Places, metrics};
use tokio::{task::JoinSet, time::sleep};

use self::session::{Door, Session};

const CONNECTIONS_MAX: usize = 64;
/// From one address. This board itself is not counted by address.
const CONNECTIONS_PER_ADDRESS_MAX: usize = 16;
/// Pause after a failed accept, for example for lack of file descriptors.
const ACCEPT_PAUSE_MS: u64 = 100;

/// Serves FTP at the configured address until the node stops, and ends once the files under way have come or
/// gone.
pub async fn serve(node: Arc<Node>) {
    let Some(address) = node.config.network.ftp else { return };
    let listener = tokio::select! {
        listener = metrics::bind(address, "network.ftp", "FTP clients") => listener,
        () = node.stopped() => return,
    };
    log::info!(address:%; "answering over FTP");
    let door = Arc::new(Door::new(node.clone()));
    let places = Places::new(CONNECTIONS_MAX, CONNECTIONS_PER_ADDRESS_MAX);
    let mut open = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = open.join_next() => continue,
            () = node.stopped() => break,
        };
        let Ok((socket, from)) = accepted else {
            sleep(Duration::from_millis(ACCEPT_PAUSE_MS)).await;
            continue;
        };
        if let (Some(at), Some(place)) = (places.at(from.ip()), places.client()) {
            let session = Session::new(door.clone(), from.ip());
            open.spawn(async move {
                // Errors of a connection concern only its client.
                let _ = dialogue::run(session, socket).await;
                drop((at, place));
            });
        }
    }
    drop(listener);
    while open.join_next().await.is_some() {}
}
