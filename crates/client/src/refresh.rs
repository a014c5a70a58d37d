//! Keeps a client usable for months, however little it is used.
//!
//! Every hour a task connects to one node, which renews the login and reports the members' addresses. If the cluster
//! was found by mDNS and no known address leads to it any more, the task searches again. It ends with the pool.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::connection::pool::{LEARNED_PEERS_MAX, Pool};
use crate::find::discover;

/// Far less than the day that root's login lasts.
const PERIOD: Duration = Duration::from_secs(3_600);
/// The shortest pause. After failures it doubles, up to `PERIOD`.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const SEARCH_TIME: Duration = Duration::from_secs(3);

/// Starts the task. `may_search`: whether it may use mDNS.
pub fn start_refresh(pool: Pool, may_search: bool) -> Arc<Pool> {
    let (sender, outages) = mpsc::channel(1);
    let pool = Arc::new(pool.reporting_outages(sender));
    tokio::spawn(run(Arc::downgrade(&pool), outages, may_search));
    pool
}

async fn run(pool: Weak<Pool>, mut outages: mpsc::Receiver<()>, may_search: bool) {
    let mut retry_pause = None;
    loop {
        let needs_search = async { while outages.recv().await.is_some() && !may_search {} };
        let _due_either_way = timeout(retry_pause.unwrap_or(PERIOD), needs_search).await;
        sleep(PAUSE_MIN).await;
        let Some(pool) = pool.upgrade() else { return };
        retry_pause = if refresh(&pool, may_search).await {
            None
        } else {
            Some(retry_pause.map_or(PAUSE_MIN, |pause: Duration| PERIOD.min(2 * pause)))
        };
    }
}

/// Returns whether a node with a leader has answered, and the login is up to date.
async fn refresh(pool: &Pool, may_search: bool) -> bool {
    // The first request decides which cluster is meant.
    if pool.cluster().is_none() {
        return true;
    }
    for peer in pool.candidates() {
        if let Ok(status) = pool.probe(&peer).await
            && status.leader_id != 0
        {
            return !pool.needs_renewal(&status);
        }
    }
    if may_search {
        search(pool).await;
    }
    false
}

/// Anybody can answer a query, so an address counts only after its node has identified itself.
async fn search(pool: &Pool) {
    let mut nodes = discover(None, SEARCH_TIME).await.unwrap_or_default();
    nodes.retain(|node| node.cluster_id == pool.cluster() || pool.is_member(node.node_id));
    let mut recovered_peer = None;
    for peer in nodes.into_iter().flat_map(|node| node.addresses).take(LEARNED_PEERS_MAX) {
        match pool.probe(&peer).await {
            Ok(status) if status.leader_id != 0 => return pool.promote(peer),
            Err(failure) if failure.is_recovered() => recovered_peer = Some(peer),
            Ok(_) | Err(_) => {}
        }
    }
    // The next request then fails with that reason, instead of waiting.
    if let Some(peer) = recovered_peer {
        pool.promote(peer);
    }
}
