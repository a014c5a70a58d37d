//! Finds out why a connection is silent: its node is busy, its node is gone, or the network is down.
//!
//! It pings the node. If that stays unanswered, it opens new connections to all addresses, and keeps asking the
//! other nodes who leads. It only gathers these facts, from which each waiting request decides for itself. A
//! connection has one inquiry at a time, which ends with the silence, or soon after the last request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dial::REDIAL_PERIOD;
use discovery::Peer;
use proto::v1::StatusRequest;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::connection::liveness::SILENCE_MAX;
use crate::connection::node::Node;
use crate::connection::ping;
use crate::connection::pool::Pool;

/// How long the ping may take beyond the usual round trip, before new connections are opened.
const PING_MARGIN: Duration = Duration::from_millis(250);
/// The pause between two questions about the leader, and between two checks whether the inquiry is over.
const POLL_PERIOD: Duration = Duration::from_millis(150);

/// Starts an inquiry in the background, unless the connection has one.
pub fn start(pool: &Arc<Pool>, node: &Arc<Node>) {
    if let Some(started_at) = node.begin_inquiry() {
        ping::start(pool, node);
        tokio::spawn(run(pool.clone(), node.clone(), started_at));
    }
}

async fn run(pool: Arc<Pool>, node: Arc<Node>, started_at: Instant) {
    let mut questions = JoinSet::new();
    let mut asked = BTreeSet::new();
    sleep(node.round_trip() + PING_MARGIN).await;

    loop {
        let connection = node.liveness();
        if connection.inquiry.is_none_or(|inquiry| inquiry.started_at != started_at) {
            return;
        }
        // Callers that cancel their requests report no failure, and must not get this connection for ever.
        let is_awaited = connection.awaited_at.elapsed() < REDIAL_PERIOD;
        if !is_awaited && (node.is_retired() || connection.heard_at.elapsed() >= SILENCE_MAX) {
            return pool.disconnect(&node);
        }

        if questions.is_empty() {
            asked.clear();
        }
        // A search may find the boards at new addresses meanwhile.
        for peer in pool.candidates() {
            if asked.insert(peer.clone()) {
                questions.spawn(ask(pool.clone(), node.clone(), peer));
            }
        }
        sleep(POLL_PERIOD).await;
    }
}

/// Opens a new connection to `peer`, because an old one may have died with the silent one, as when this machine
/// has changed its network. Then keeps the pool informed of that node's leader.
async fn ask(pool: Arc<Pool>, silent: Arc<Node>, peer: Peer) {
    loop {
        if let Ok(node) = pool.redial(&peer, silent.lane).result().await
            && node.cluster().is_some()
        {
            silent.record_other_answer();
            if node.identity.node_id == silent.identity.node_id {
                return silent.record_answer_elsewhere();
            }

            while let Ok(status) = node.admin().status(StatusRequest {}).await {
                pool.dropouts.record_contact(Instant::now());
                pool.routes(|routes| routes.record_status(&peer, status.get_ref()));
                sleep(POLL_PERIOD).await;
            }
        }
        sleep(REDIAL_PERIOD).await;
    }
}
