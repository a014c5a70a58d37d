//! Describes this node's cluster to a person who has to tell it from another one of the same name.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use proto::v1::ClusterSummary;
use replica::state;
use storage::StateStore;
use tokio::task::spawn_blocking;

use crate::{Member, Node};

/// After this time, the keys that were counted so far are reported as a lower bound.
const COUNT_TIME_MAX: Duration = Duration::from_secs(5);
const PAGE_KEYS: usize = 4_096;
const PAGE_BYTES: usize = 1 << 20;

/// Returns the summary from this node's own state, which needs no quorum.
pub async fn summarize(node: &Arc<Node>, member: &Member) -> ClusterSummary {
    let name_of = |id| match id == node.id {
        true => node.config.node_name.to_string(),
        false => {
            node.book.nodes.name_of(id).filter(|name| !name.is_empty()).unwrap_or_else(|| id.to_string())
        }
    };
    let mut boards: Vec<String> = member.engine.status().membership.members().map(name_of).collect();
    boards.sort();

    let state = node.state.get();
    let deadline = Instant::now() + COUNT_TIME_MAX;
    let (keys, are_keys_counted) =
        spawn_blocking(move || count_keys(&*state, deadline)).await.unwrap_or_default();
    ClusterSummary {
        cluster_id: member.cluster_id.to_vec().into(),
        cluster_name: node.config.cluster_name.to_string(),
        boards,
        keys,
        are_keys_counted,
    }
}

/// Returns the number of keys, and whether those are all. Stops at `deadline`, and at damage.
fn count_keys(state: &dyn StateStore, deadline: Instant) -> (u64, bool) {
    let mut count = 0;
    let mut after = Vec::new();
    while Instant::now() < deadline
        && let Ok(mut page) = state::list(state, b"", &after, PAGE_KEYS, PAGE_BYTES)
    {
        count += page.len() as u64;
        match page.pop() {
            Some((last, _)) => after = last,
            None => return (count, true),
        }
    }
    (count, false)
}

#[cfg(test)]
mod tests {
    use storage::MemState;

    use super::*;

    #[test]
    fn a_count_that_takes_too_long_is_a_lower_bound() {
        let state = MemState::new();
        assert_eq!(count_keys(&state, Instant::now() + Duration::from_secs(3_600)), (0, true));
        assert_eq!(count_keys(&state, Instant::now()), (0, false));
    }
}
