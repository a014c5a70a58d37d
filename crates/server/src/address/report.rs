//! What a node reports to rusty-kv-address.service on its board, over an abstract Unix socket.
//!
//! The caller sends one byte, and can change nothing. After [`WATCH`], the node sends its [`State`] as one byte, at
//! each change and every [`REPORT_MS`]. After [`ASK_HOLDER`], it sends 1 if another member has the address, else 0.

use std::{
    io,
    net::Ipv4Addr,
    sync::Arc,
    time::{Duration, Instant},
};

use config::Config;
use node::{Node, metrics, net, status::HUNG_WRITE_MS};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{UnixListener, UnixStream},
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

pub use super::readiness::State;
use super::{
    ip,
    readiness::{Readiness, Readings},
};

pub const WATCH: u8 = b'w';
pub const ASK_HOLDER: u8 = b'h';
pub const REPORT_MS: u64 = 500;
/// For the caller's byte, and for each member's status.
pub const REQUEST_TIMEOUT_MS: u64 = 2_000;
const CONNECTIONS_MAX: usize = 8;
const READ_PAUSE_MS: u64 = 1_000;
const RELEASE_TIMEOUT_MS: u64 = 1_000;
const RELEASE_POLL_MS: u64 = 10;

/// An abstract name belongs to a network namespace, as the address does, and needs no directory that both
/// services may use.
pub fn socket(config: &Config, shared: Ipv4Addr) -> String {
    format!("\0rusty-kv/{}/{shared}", config.port)
}

/// Reports until the node stops, if it has a shared address. Before that, it has the address released.
pub async fn serve(node: Arc<Node>) {
    let Some(shared) = node.config().network.shared.address else { return };
    let listener = match UnixListener::bind(socket(node.config(), shared)) {
        Ok(listener) => listener,
        Err(error) => {
            return log::warn!(error:%; "cannot listen for rusty-kv-address; this board will not take {shared}");
        }
    };
    let mut open = JoinSet::new();
    loop {
        tokio::select! {
            (caller, _) = net::accept(|| listener.accept()) => if open.len() < CONNECTIONS_MAX {
                open.spawn(answer(node.clone(), shared, caller));
            },
            Some(_) = open.join_next() => {}
            () = node.leaving() => break,
        }
    }
    let is_watched = !open.is_empty();
    // The end of its connection shows the service that this node is down.
    drop((listener, open));
    let released = async {
        while is_watched && ip::is_held(shared) {
            sleep(Duration::from_millis(RELEASE_POLL_MS)).await;
        }
    };
    if timeout(Duration::from_millis(RELEASE_TIMEOUT_MS), released).await.is_err() {
        log::warn!("{shared} was not released in time; see `systemctl status rusty-kv-address`");
    }
}

async fn answer(node: Arc<Node>, shared: Ipv4Addr, mut caller: UnixStream) -> io::Result<()> {
    match timeout(Duration::from_millis(REQUEST_TIMEOUT_MS), caller.read_u8()).await?? {
        WATCH => {
            let last_read = watch::Sender::new(None);
            tokio::select! {
                ended = report(&node, caller, last_read.subscribe()) => ended,
                ended = keep_reading(&node, &last_read) => ended,
            }
        }
        ASK_HOLDER => caller.write_u8(is_held_by_member(&node, shared).await.into()).await,
        _ => Ok(()),
    }
}

async fn keep_reading(node: &Arc<Node>, last_read: &watch::Sender<Option<Instant>>) -> io::Result<()> {
    loop {
        if metrics::ready(node).await.is_ok() {
            last_read.send_replace(Some(Instant::now()));
        }
        sleep(Duration::from_millis(READ_PAUSE_MS)).await;
    }
}

async fn report(
    node: &Node,
    mut caller: UnixStream,
    mut last_read: watch::Receiver<Option<Instant>>,
) -> io::Result<()> {
    let (mut readiness, mut before) = (Readiness::default(), State::Down);
    loop {
        let now = Instant::now();
        let readings = Readings {
            last_read: *last_read.borrow_and_update(),
            is_disk_full: node.disk().is_full(),
            is_disk_hung: node.disk().waits_ms() >= HUNG_WRITE_MS,
            failing: node.uploads().outcomes.streaks(now).collect(),
        };
        let (mut state, why) = readiness.judge(&readings, now);
        if node.member().is_none() || node.is_removed() {
            state = State::Down;
        }
        if std::mem::replace(&mut before, state) != state && state == State::ReadOnly {
            log::warn!(reason = why.as_str(); "this board leaves the shared address to one that can store uploads");
        }
        caller.write_u8(state as u8).await?;
        let _ = timeout(Duration::from_millis(REPORT_MS), last_read.changed()).await;
    }
}

/// Asks the members at their own addresses, so a device that has the shared one cannot pass for one of them.
async fn is_held_by_member(node: &Arc<Node>, shared: Ipv4Addr) -> bool {
    let Some(member) = node.member() else { return false };
    let mut asked = JoinSet::new();
    for id in member.engine.status().membership.members().filter(|id| *id != node.id()) {
        let node = node.clone();
        let status = async move { node::peers::status_of(&node, id).await };
        asked.spawn(timeout(Duration::from_millis(REQUEST_TIMEOUT_MS), status));
    }
    while let Some(response) = asked.join_next().await {
        if let Ok(Ok(Some(status))) = response
            && status
                .shared
                .is_some_and(|theirs| theirs.holds_address && theirs.address == shared.to_string())
        {
            return true;
        }
    }
    false
}
