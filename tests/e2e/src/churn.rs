//! Requests changes of the membership and transfers of leadership while the cluster handles other faults.
//! Nobody waits for their completion.
//!
//! There is one node more than there are voters. It is added as a learner and then replaces a voter. The
//! replaced node returns as a new node once the caller has wiped its board, because a node id is never used
//! again.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::{Change, Client};
use proto::v1::{LearnerIntent, MemberKind, StatusResponse};
use tokio::task::JoinSet;

use crate::cluster::Cluster;

const TIMEOUT_S: u64 = 10;

/// Counts of the requests that were accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Taken {
    pub added: usize,
    pub replaced: usize,
    pub handed_over: usize,
}

pub struct MemberChurn {
    client: Client,
    asked: JoinSet<Taken>,
    taken: Taken,
    turns: usize,
    /// The reason for the latest refusal.
    refused: Arc<Mutex<String>>,
}

impl MemberChurn {
    pub async fn of(cluster: &Cluster) -> MemberChurn {
        let client = cluster.client(Duration::from_secs(TIMEOUT_S)).await;
        MemberChurn {
            client,
            asked: JoinSet::new(),
            taken: Taken::default(),
            turns: 0,
            refused: Arc::default(),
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
        while let Some(taken) = self.asked.try_join_next() {
            self.taken.count(taken.expect("asking does not panic"));
        }
        if self.turns.is_multiple_of(2) {
            let client = self.client.clone();
            self.asked.spawn(async move {
                let handed_over = usize::from(client.transfer_leader(None).await.is_ok());
                Taken { handed_over, ..Taken::default() }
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
                self.ask(Change::Replace { old_id, new_id: learner.node_id, address: None });
            }
            None => self.take_in(cluster, statuses),
        }
    }

    /// Requests that a node outside the cluster becomes a learner.
    pub fn take_in(&mut self, cluster: &Cluster, statuses: &[Option<StatusResponse>]) {
        let outside = statuses.iter().zip(&cluster.nodes).find_map(|(status, node)| {
            let status = status.as_ref().filter(|status| status.cluster_id.is_empty())?;
            Some((status.node_id, node.address()))
        });
        if let Some((node_id, address)) = outside {
            self.ask(Change::Add { node_id, as_voter: false, address: Some(address) });
        }
    }

    fn ask(&mut self, change: Change) {
        let (client, refused) = (self.client.clone(), self.refused.clone());
        self.asked.spawn(async move {
            // There may be no quorum, or another change may have come first. The next call reads the
            // membership again and repeats the request if necessary.
            let answer = client.change_member(&change).await;
            if let Err(error) = &answer {
                *refused.lock().expect("no change panics") = format!("{change:?}: {error}");
            }
            let taken = usize::from(answer.is_ok());
            match change {
                Change::Replace { .. } => Taken { replaced: taken, ..Taken::default() },
                _ => Taken { added: taken, ..Taken::default() },
            }
        });
    }

    pub fn last_refusal(&self) -> String {
        self.refused.lock().expect("no change panics").clone()
    }

    /// Waits for the answers to all requests.
    pub async fn settle(&mut self) -> Taken {
        while let Some(taken) = self.asked.join_next().await {
            self.taken.count(taken.expect("asking does not panic"));
        }
        self.taken
    }
}

impl Taken {
    fn count(&mut self, more: Taken) {
        self.added += more.added;
        self.replaced += more.replaced;
        self.handed_over += more.handed_over;
    }
}

/// Whether the set of voters is changing, or will change without a further request.
pub fn is_changing(leader: &StatusResponse) -> bool {
    let on_its_way = |intent| matches!(intent, LearnerIntent::Promote | LearnerIntent::Replace);
    !leader.membership_change.is_empty()
        || leader.members.iter().any(|member| member.outgoing_voter || on_its_way(member.intent()))
}
