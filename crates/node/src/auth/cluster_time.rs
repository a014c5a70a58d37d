//! Cluster time, which decides when certificates and tokens expire in a closed cluster. Values and uploads expire
//! by a separate clock; see `shared::expiry_clock`.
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

use super::tokens;
use crate::{Node, clock};

/// Interval between the leader's time entries, which are small. When all boards restart, the time since the last
/// entry is lost, and tokens stay valid for that much longer.
const PERIOD_S: u64 = 3_600;
const LOOK_PERIOD_S: u64 = 5;

/// Follows the time of a closed cluster in the log, and writes it while this node is the leader. Runs as long
/// as the node.
pub async fn keep_time(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let mut heard_at = Instant::now();
    let mut heard = None;
    let mut look = interval(Duration::from_secs(LOOK_PERIOD_S));
    loop {
        look.tick().await;
        let Ok(Some(trust)) = state::trust(&*node.state.get()) else { continue };
        if heard != Some(trust.time) {
            heard = Some(trust.time);
            heard_at = Instant::now();
            node.tls.hears_time(trust.time);
        }
        let elapsed = heard_at.elapsed().as_secs();
        if elapsed >= PERIOD_S && member.engine.status().role == RoleName::Leader {
            let at = as_late_as_may_be(trust.time, elapsed, clock::now_s());
            if let Err(status) = tokens::change(&node, TrustChange::Time { at }).await {
                log::debug!(reason = status.message(); "cluster time was not written");
            }
        }
    }
}

/// Cluster time, including the time that has passed since this node last read it from the log.
pub fn now(node: &Node) -> u64 {
    node.tls.now().0
}

fn as_late_as_may_be(last: u64, elapsed: u64, clock: u64) -> u64 {
    clock.clamp(last.saturating_add(elapsed), last.saturating_add(2 * elapsed))
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEARS: u64 = 20 * 365 * 86_400;

    #[test]
    fn a_right_clock_is_believed() {
        assert_eq!(as_late_as_may_be(1_000_000, 21_600, 1_021_630), 1_021_630);
    }

    #[test]
    fn a_clock_of_1970_lets_the_time_that_passed_pass() {
        assert_eq!(as_late_as_may_be(YEARS, 21_600, 12), YEARS + 21_600);
    }

    #[test]
    fn a_clock_that_jumps_by_years_ends_no_certificate() {
        assert_eq!(as_late_as_may_be(YEARS, 21_600, 3 * YEARS), YEARS + 43_200);
    }
}
