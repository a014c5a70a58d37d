//! Keeps a client usable for months, however little it is used.
//!
//! Every hour a task connects to one node, which renews the login if that is due, and reports the members'
//! addresses. If the cluster was found by mDNS and no known address leads to it any more, the task searches
//! again. The task ends when the pool is dropped.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::connection::dialing::DIAL_PATIENCE;
use crate::connection::pool::Pool;
use crate::connection::routes::LEARNED_PEERS_MAX;
use crate::find::discover;

/// The time between refreshes, which is far less than the day that root's login lasts.
const PERIOD: Duration = Duration::from_secs(3_600);
/// The shortest pause between refreshes. After each failure the pause doubles, up to `PERIOD`.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest wait for one stage of a dial.
const PATIENCE_MAX: Duration = Duration::from_secs(4);
const SEARCH_TIME: Duration = Duration::from_secs(3);

/// Spawns the refresh task for `pool`, and returns the shared pool. `may_search` allows the task to use mDNS.
pub fn start_refresh(pool: Pool, may_search: bool) -> Arc<Pool> {
    let (sender, outages) = mpsc::channel(1);
    let pool = Arc::new(pool.reporting_outages(sender));
    tokio::spawn(run(Arc::downgrade(&pool), outages, may_search));
    pool
}

async fn run(pool: Weak<Pool>, mut outages: mpsc::Receiver<()>, may_search: bool) {
    let mut retry_pause: Option<Duration> = None;
    loop {
        // The wait ends early if the pool is dropped, or on an outage if a search is allowed.
        let needs_search = async { while outages.recv().await.is_some() && !may_search {} };
        let _due_either_way = timeout(retry_pause.unwrap_or(PERIOD), needs_search).await;
        sleep(PAUSE_MIN).await;

        let Some(pool) = pool.upgrade() else { return };
        // The last refresh may have failed only because the link is slow.
        let patience = retry_pause.unwrap_or_default().clamp(DIAL_PATIENCE, PATIENCE_MAX);
        retry_pause = if refresh(&pool, may_search, patience).await {
            None
        } else {
            Some(retry_pause.map_or(PAUSE_MIN, |pause| PERIOD.min(2 * pause)))
        };
    }
}

/// Probes the known addresses until a node reports a leader. If none does, searches for the cluster if that
/// is allowed. Returns false if the refresh should be retried soon: no known node reported a leader, or the
/// login still needs renewal.
async fn refresh(pool: &Arc<Pool>, may_search: bool, patience: Duration) -> bool {
    // There is nothing to refresh until the first request has decided which cluster is meant.
    if pool.cluster().is_none() {
        return true;
    }

    for peer in pool.candidates() {
        if let Ok(status) = pool.probe(&peer, patience).await
            && status.leader_id != 0
        {
            return !pool.needs_renewal(&status);
        }
    }

    if may_search {
        search(pool, patience).await;
    }
    false
}

/// Searches for the cluster by mDNS, and makes a node that reports a leader the pool's first candidate.
/// Anybody can answer a query, so an address counts only after its node has identified itself.
async fn search(pool: &Arc<Pool>, patience: Duration) {
    let mut nodes = discover(None, SEARCH_TIME).await.unwrap_or_default();
    nodes.retain(|node| node.cluster_id == pool.cluster() || pool.is_member(node.node_id));

    let mut recovered_peer = None;
    for peer in nodes.into_iter().flat_map(|node| node.addresses).take(LEARNED_PEERS_MAX) {
        match pool.probe(&peer, patience).await {
            Ok(status) if status.leader_id != 0 => return pool.routes(|routes| routes.promote(&peer)),
            Err(failure) if failure.is_recovered() => recovered_peer = Some(peer),
            Ok(_) | Err(_) => {}
        }
    }

    // Point the next request at the recovered node, so that it fails with that reason instead of waiting.
    if let Some(peer) = recovered_peer {
        pool.routes(|routes| routes.promote(&peer));
    }
}
