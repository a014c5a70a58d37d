//! Cluster time, which decides when certificates and tokens expire in a closed cluster. Values and uploads expire
//! by a separate clock; see `expiry_clock`.
//!
//! Boards boot in 1970, and their clocks jump by years. So certificates are validated against a time in the log,
//! never against a board's clock. Every hour the leader writes the time of its own clock to the log, but it
//! advances cluster time by at least the time that has passed since the last entry, and by at most twice that. A
//! wrong clock therefore causes no more than a drift, and a cluster that was off for a year accepts expired
//! certificates until cluster time has caught up.

use std::{sync::Arc, time::Duration};

use raft::RoleName;
use replica::state::{self, TrustChange};
use tokio::time::{Instant, interval};

use super::trust_state;
use crate::{Node, clock};

/// Interval between the leader's time entries, which are small. When all boards restart, the time since the last
/// entry is lost, and tokens stay valid for that much longer.
const PERIOD: Duration = Duration::from_secs(3_600);
const POLL_PERIOD: Duration = Duration::from_secs(5);

/// Follows the time of a closed cluster in the log, and writes it while this node is the leader. Runs as long
/// as the node.
pub async fn advance_cluster_time(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let mut last_time_at = Instant::now();
    let mut last_time = None;
    let mut ticks = interval(POLL_PERIOD);

    loop {
        ticks.tick().await;
        let Ok(Some(trust)) = state::trust(&*node.state.get()) else { continue };
        if last_time != Some(trust.time) {
            last_time = Some(trust.time);
            last_time_at = Instant::now();
            node.tls.advance_time(trust.time);
        }

        let elapsed = last_time_at.elapsed();
        if elapsed >= PERIOD && member.engine.status().role == RoleName::Leader {
            let at = next_cluster_time(trust.time, elapsed.as_secs(), clock::now_s());
            if let Err(error) = trust_state::change(&node, TrustChange::Time { at }).await {
                log::debug!(reason = error.message(); "cluster time was not written");
            }
        }
    }
}

/// Returns cluster time in seconds since 1970, including the time since this node last read it from the log.
pub fn now(node: &Node) -> u64 {
    node.tls.now().0
}

/// Returns `clock`, clamped so that it advances `last` by one to two times `elapsed`. All are in seconds.
fn next_cluster_time(last: u64, elapsed: u64, clock: u64) -> u64 {
    clock.clamp(last.saturating_add(elapsed), last.saturating_add(2 * elapsed))
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEARS: u64 = 20 * 365 * 86_400;

    #[test]
    fn a_right_clock_is_believed() {
        assert_eq!(next_cluster_time(1_000_000, 21_600, 1_021_630), 1_021_630);
    }

    #[test]
    fn a_clock_of_1970_lets_the_time_that_passed_pass() {
        assert_eq!(next_cluster_time(YEARS, 21_600, 12), YEARS + 21_600);
    }

    #[test]
    fn a_clock_that_jumps_by_years_ends_no_certificate() {
        assert_eq!(next_cluster_time(YEARS, 21_600, 3 * YEARS), YEARS + 43_200);
    }
}
