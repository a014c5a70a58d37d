//! Requests changes of the membership and transfers of leadership while the cluster handles other faults.
//! Nobody waits for their completion.
//!
//! There is one node more than there are voters. It is added as a learner and then replaces a voter. The
//! replaced node returns as a new node once the caller has wiped its board, because a node id is never used
//! again.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::{Change, Client};
use proto::v1::{MemberKind, StatusResponse};
use tokio::task::JoinSet;

use crate::cluster::{Cluster, is_changing};

const TIMEOUT_S: u64 = 10;

/// Counts of the requests that were accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Accepted {
    pub added: usize,
    pub replaced: usize,
    pub transferred: usize,
}

/// Sends the requests in the background, and counts those that the cluster accepts.
pub struct MemberChurn {
    client: Client,
    /// The requests whose outcomes are not yet counted in `accepted`.
    requests: JoinSet<Accepted>,
    accepted: Accepted,
    /// The number of calls of `propose` so far.
    turns: usize,
    /// The latest failed membership change with its error; empty if none has failed.
    last_refusal: Arc<Mutex<String>>,
}

impl MemberChurn {
    pub async fn of(cluster: &Cluster) -> MemberChurn {
        let client = cluster.client(Duration::from_secs(TIMEOUT_S)).await;
        MemberChurn {
            client,
            requests: JoinSet::new(),
            accepted: Accepted::default(),
            turns: 0,
            last_refusal: Arc::default(),
        }
    }

    /// Requests the next membership change if none is in progress. Every second call also requests another
    /// leader.
    pub fn propose(
        &mut self,
        cluster: &Cluster,
        statuses: &[Option<StatusResponse>],
        leader: &StatusResponse,
    ) {
        self.turns += 1;
        while let Some(accepted) = self.requests.try_join_next() {
            self.accepted.merge(accepted.expect("asking does not panic"));
        }

        if self.turns.is_multiple_of(2) {
            let client = self.client.clone();
            self.requests.spawn(async move {
                let transferred = usize::from(client.transfer_leader(None).await.is_ok());
                Accepted { transferred, ..Accepted::default() }
            });
        }

        if is_changing(leader) {
            return;
        }
        let learner = leader.members.iter().find(|member| member.kind() == MemberKind::Learner);
        let voters: Vec<u64> =
            leader.members.iter().filter(|member| member.voter).map(|member| member.node_id).collect();
        match learner {
            // The leader may be replaced like any other voter.
            Some(learner) => {
                let old_id = voters[self.turns % voters.len()];
                self.request_change(Change::Replace { old_id, new_id: learner.node_id, address: None });
            }
            None => self.add_learner(cluster, statuses),
        }
    }

    /// Requests that a node outside the cluster becomes a learner. Does nothing if `statuses` shows no such
    /// node.
    pub fn add_learner(&mut self, cluster: &Cluster, statuses: &[Option<StatusResponse>]) {
        let pending_node = statuses.iter().zip(&cluster.nodes).find_map(|(status, node)| {
            let status = status.as_ref().filter(|status| status.cluster_id.is_empty())?;
            Some((status.node_id, node.address()))
        });
        if let Some((node_id, address)) = pending_node {
            self.request_change(Change::Add { node_id, as_voter: false, address: Some(address) });
        }
    }

    fn request_change(&mut self, change: Change) {
        let (client, last_refusal) = (self.client.clone(), self.last_refusal.clone());
        self.requests.spawn(async move {
            // There may be no quorum, or another change may have come first. The next `propose` looks at the
            // membership again and repeats the request if necessary.
            let answer = client.change_member(&change).await;
            if let Err(error) = &answer {
                *last_refusal.lock().expect("no change panics") = format!("{change:?}: {error}");
            }

            let accepted = usize::from(answer.is_ok());
            match change {
                Change::Replace { .. } => Accepted { replaced: accepted, ..Accepted::default() },
                _ => Accepted { added: accepted, ..Accepted::default() },
            }
        });
    }

    pub fn last_refusal(&self) -> String {
        self.last_refusal.lock().expect("no change panics").clone()
    }

    /// Waits for the answers to all requests, and returns the totals since the start.
    pub async fn settle(&mut self) -> Accepted {
        while let Some(accepted) = self.requests.join_next().await {
            self.accepted.merge(accepted.expect("asking does not panic"));
        }
        self.accepted
    }
}

impl Accepted {
    fn merge(&mut self, more: Accepted) {
        self.added += more.added;
        self.replaced += more.replaced;
        self.transferred += more.transferred;
    }
}
