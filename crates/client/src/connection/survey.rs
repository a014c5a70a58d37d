//! Asks every node for its own view, including nodes that only other nodes know of.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use discovery::Peer;
use proto::v1::StatusResponse;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::connection::pool::Pool;
use crate::fault::NodeError;
use crate::survey::Survey;

/// The number of rounds after the first. A follower that has just started may know only the leader's address,
/// and the leader knows those of all members.
const FURTHER_ROUNDS: usize = 2;

impl Survey {
    /// Asks all known addresses at once, then those that the answers name, and so on. A round takes at most
    /// half of `time`, and all of them end within it.
    #[doc(hidden)]
    pub async fn take(pool: &Arc<Pool>, time: Duration) -> Survey {
        let deadline = Instant::now() + time;
        let mut survey = Survey::default();
        let mut asked = pool.candidates();
        survey.query_peers(pool, &asked, time / 2).await;

        for _ in 0..FURTHER_ROUNDS {
            let time_left = deadline.saturating_duration_since(Instant::now());
            let further = survey.further_addresses(&asked);
            survey.query_peers(pool, &further, time_left.min(time / 2)).await;
            asked.extend(further);
        }
        survey
    }

    /// Returns the addresses of the members that have not answered, except those in `asked`.
    fn further_addresses(&self, asked: &[Peer]) -> Vec<Peer> {
        let answering_ids: BTreeSet<u64> = self.answers.iter().map(|(_, status)| status.node_id).collect();
        let members = self.answers.iter().flat_map(|(_, status)| &status.members);
        let addresses = members
            .filter(|member| !answering_ids.contains(&member.node_id))
            .flat_map(|member| &member.addresses);
        let further: BTreeSet<Peer> = addresses
            .filter_map(|address| address.parse().ok())
            .filter(|peer| !asked.contains(peer))
            .collect();
        Vec::from_iter(further)
    }

    /// Asks `peers` for their status in parallel, and adds the results to the survey. A node that answers at
    /// several addresses is recorded once.
    async fn query_peers(&mut self, pool: &Arc<Pool>, peers: &[Peer], time: Duration) {
        let mut queries = JoinSet::new();
        for peer in peers.iter().cloned() {
            let pool = pool.clone();
            queries.spawn(async move {
                let answer = tokio::time::timeout(time, fetch_status(&pool, &peer, time)).await;
                (peer, answer.unwrap_or_else(|_| Err(NodeError::Unreachable("no answer".into()))))
            });
        }

        while let Some(joined) = queries.join_next().await {
            match joined.expect("asking a node does not panic") {
                (peer, Ok(status))
                    if self.answers.iter().all(|(_, known)| known.node_id != status.node_id) =>
                {
                    self.answers.push((peer, status))
                }
                (_, Ok(_)) => {}
                (peer, Err(failure)) => self.silent.push((peer, failure)),
            }
        }

        self.answers.sort_by_key(|(_, status)| status.node_id);
        self.silent.sort_by(|(a, _), (b, _)| a.cmp(b));
    }
}

/// Asks one node for its current status. Reconnects once if the pooled connection has ended.
async fn fetch_status(pool: &Pool, peer: &Peer, time: Duration) -> Result<StatusResponse, NodeError> {
    let node = pool.dial(peer, 0).await?;
    let answer = match node.status(time).await {
        // The node has been restarted since it was last asked.
        Err(fault) if fault.message == dial::ENDED => {
            pool.disconnect(&node).await;
            pool.dial(peer, 0).await?.status(time).await
        }
        answer => answer,
    };

    if answer.is_err() {
        pool.disconnect(&node).await;
    }
    answer.map_err(|fault| NodeError::Unreachable(fault.message))
}
