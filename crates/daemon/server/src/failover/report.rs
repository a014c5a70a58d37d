//! Reports the node's health to the address service on its board, over an abstract Unix socket.
//!
//! The caller sends a request of one byte, and can change nothing:
//! - after [`WATCH`], the node keeps sending its [`NodeState`] as one byte, at least every [`REPORT_PERIOD`];
//! - after [`QUERY_HOLDER`], it sends 1 if another member holds the shared address, else 0.

use std::{
    io,
    net::Ipv4Addr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use config::Config;
use node::{Node, engine::requests::patient_read_barrier, net, peers::StatusPoller};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

pub use super::readiness::NodeState;
use super::{
    ip,
    readiness::{HealthReadings, LeaderReadings, Readiness},
    socket::{CONNECTIONS_MAX, bind},
};

pub const WATCH: u8 = b'w';
pub const QUERY_HOLDER: u8 = b'h';
pub const REPORT_PERIOD: Duration = Duration::from_millis(500);
/// How long the node waits for the caller's request, and for each member's status.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two comparisons of this board's settings with those of the others.
const COMPARE_PAUSE: Duration = Duration::from_secs(5);
/// The pause between two probes for linearizable reads.
const READ_PAUSE: Duration = Duration::from_secs(1);
/// A probe that takes this long is slow. On an idle link it takes milliseconds.
const SLOW_READ: Duration = Duration::from_millis(500);
/// How long a stopping node waits for the service to release the address.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);
const RELEASE_POLL: Duration = Duration::from_millis(10);

/// The results of the probes for linearizable reads.
#[derive(Clone, Copy, Default)]
struct Probes {
    succeeded_at: Option<Instant>,
    /// Whether no probe has succeeded since one has taken `SLOW_READ`.
    is_slow: bool,
}

/// Returns the name of the socket on which the node reports for the address `shared`.
///
/// The name is abstract, so it belongs to a network namespace, as the address does, and needs no directory
/// that both services may use.
pub fn socket(config: &Config, shared: Ipv4Addr) -> String {
    format!("\0rusty-kv/{}/{shared}", config.port)
}

/// Serves reports whenever a shared address is set. When the node is about to stop, this closes the
/// connections, and waits briefly for the service to release the address.
pub async fn serve(node: Arc<Node>) {
    let address = || node.settings().shared().address;
    let (shared, is_watched) = loop {
        let shared = address();
        // Dropping this set closes the connections, which tells the service that the node is down.
        let mut connections = JoinSet::new();
        tokio::select! {
            () = accept(&node, shared, &mut connections) => {}
            () = node.settings().until(|| address() != shared) => {}
            () = node.leaving() => break (shared, !connections.is_empty()),
        }
    };

    let Some(shared) = shared else { return };
    let released = async {
        while is_watched && ip::is_held(shared) {
            sleep(RELEASE_POLL).await;
        }
    };
    if timeout(RELEASE_TIMEOUT, released).await.is_err() {
        log::warn!("{shared} was not released in time; see `systemctl status rusty-kv-address`");
    }
}

/// Accepts callers and spawns their tasks in `connections`. Never returns, and idles if `shared` is `None`.
async fn accept(node: &Arc<Node>, shared: Option<Ipv4Addr>, connections: &mut JoinSet<io::Result<()>>) {
    let Some(shared) = shared else { return std::future::pending().await };
    let listener = bind(&socket(node.config(), shared)).await;
    loop {
        tokio::select! {
            (caller, _) = net::accept(|| listener.accept()) => if connections.len() < CONNECTIONS_MAX {
                connections.spawn(serve_connection(node.clone(), shared, caller));
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn serve_connection(node: Arc<Node>, shared: Ipv4Addr, mut caller: UnixStream) -> io::Result<()> {
    match timeout(REQUEST_TIMEOUT, caller.read_u8()).await?? {
        WATCH => {
            let probes = watch::Sender::new(Probes::default());
            let is_incomplete = AtomicBool::new(false);
            tokio::select! {
                result = report(&node, caller, probes.subscribe(), &is_incomplete) => result,
                result = keep_comparing(&node, &is_incomplete) => result,
                result = keep_reading(&node, &probes) => result,
            }
        }
        QUERY_HOLDER => caller.write_u8(is_held_by_member(&node, shared).await.into()).await,
        _ => Ok(()),
    }
}

/// Probes for linearizable reads forever, and publishes the results.
async fn keep_reading(node: &Arc<Node>, probes: &watch::Sender<Probes>) -> io::Result<()> {
    loop {
        let mut probe = pin!(patient_read_barrier(node));
        let result = match timeout(SLOW_READ, &mut probe).await {
            Ok(result) => result,
            Err(_) => {
                probes.send_modify(|probes| probes.is_slow = true);
                probe.await
            }
        };

        if result.is_ok() {
            probes.send_replace(Probes { succeeded_at: Some(Instant::now()), is_slow: false });
        }
        sleep(READ_PAUSE).await;
    }
}

/// Keeps `is_incomplete` up to date, by comparing this board's settings with those of the other members. A
/// difference must be seen twice in a row, because the boards do not apply a change in the same instant.
async fn keep_comparing(node: &Arc<Node>, is_incomplete: &AtomicBool) -> io::Result<()> {
    let mut poller = StatusPoller::default();
    let mut differed_before = false;
    loop {
        let differs = node::monitoring::status::is_incomplete(node, &mut poller).await;
        is_incomplete.store(differs && differed_before, Ordering::Relaxed);
        differed_before = differs;
        sleep(COMPARE_PAUSE).await;
    }
}

/// Sends the node's state after each successful probe and at least every `REPORT_PERIOD`, until the
/// connection breaks.
async fn report(
    node: &Node,
    mut caller: UnixStream,
    mut probes: watch::Receiver<Probes>,
    is_incomplete: &AtomicBool,
) -> io::Result<()> {
    let mut readiness = Readiness::default();
    let mut previous_state = NodeState::Down;
    loop {
        let now = Instant::now();
        let Probes { succeeded_at, is_slow } = *probes.borrow_and_update();
        let readings = HealthReadings {
            last_read: succeeded_at,
            is_read_slow: is_slow,
            leader: leader_readings(node),
            applied: node.member().map_or(0, |member| member.engine.status().applied),
            pushed_bytes: node.blobs().pushed_bytes(),
            is_disk_full: node.disk().is_full(),
            is_disk_hung: rules::health::is_hung(node.disk().waits_ms()),
            is_incomplete: is_incomplete.load(Ordering::Relaxed),
            failing: node.uploads().outcomes.streaks(now).collect(),
        };
        let (mut state, why) = readiness.evaluate(&readings, now);
        if node.member().is_none() || node.is_removed() {
            state = NodeState::Down;
        }

        if state == NodeState::ReadOnly && state != previous_state {
            log::warn!(reason = why.as_str(); "this board leaves the shared address to one that can store uploads");
        }
        previous_state = state;

        caller.write_u8(state as u8).await?;
        let _ = timeout(REPORT_PERIOD, probes.changed()).await;
    }
}

fn leader_readings(node: &Node) -> Option<LeaderReadings> {
    let contact = node.leader_contact()?;
    Some(LeaderReadings {
        heard_at: contact.at.into_std(),
        commit: contact.commit,
        is_reached: contact.leader == node.id() || node.book().is_reached(contact.leader),
        has_failed_to_connect: node.has_failed_to_connect(contact.leader),
    })
}

/// Returns whether another member says that it holds `shared`. The members are asked at their own addresses,
/// so a foreign device that has the shared address cannot pass for one of them.
async fn is_held_by_member(node: &Arc<Node>, shared: Ipv4Addr) -> bool {
    let Some(member) = node.member() else { return false };

    let mut requests = JoinSet::new();
    for id in member.engine.status().membership.members().filter(|id| *id != node.id()) {
        let node = node.clone();
        let status = async move { node::peers::status_of(&node, id).await };
        requests.spawn(timeout(REQUEST_TIMEOUT, status));
    }

    while let Some(response) = requests.join_next().await {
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
