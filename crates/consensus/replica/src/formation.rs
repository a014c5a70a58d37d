//! How boards form one cluster, and never two.
//!
//! P is the sorted list of exactly N node ids, and the cluster's id is a hash of P and the cluster's name. A
//! node promises P only if P is exactly the set of nodes that it sees, itself included, and it makes only one
//! promise in its life. It starts P when every node of P has promised P, or when a node of P has already
//! started it. Promise and start are on the disk before any other node learns of them.
//!
//! Invariants:
//! - a node promises at most one P, so of two overlapping lists at most one can collect all its promises;
//! - a node can neither refuse a list nor promise a second one: a formation that cannot finish waits, and
//!   reports which nodes it is waiting for;
//! - a node that belongs to a cluster never forms another;
//! - a node makes no promise that cannot be of use: it does not promise while it sees a node that has
//!   promised another list.
//!
//! Limit: 2N boards with the same cluster name, in two groups that do not see each other, can form two
//! clusters. So each cluster needs a name of its own.
//!
//! This module does no I/O: it takes sightings of other nodes, and returns the record to write. A *sighting*
//! is a node's own recent answer, never its mDNS announcement. A wiped board is a new node, and the caller
//! must forget the old node's answer.

use raft::{
    Membership, NodeId,
    planted::{Bug, is_planted},
};
use storage::{Formation as Record, Started};

/// How this node is configured to find its cluster. Used only while it belongs to none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plan {
    /// Waits until a cluster admits it.
    Wait,
    /// Also waits, because an earlier node lost its data on this board: a new cluster would look healthy but
    /// be empty.
    Forgot,
    /// Forms a cluster with the nodes at a fixed list of addresses, of which `addresses` is the length.
    Peers { addresses: usize },
    /// Forms a cluster of `nodes` nodes, including this one, that are found on the LAN.
    Expect { nodes: usize },
}

/// What another node reported about itself when asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sighting {
    pub id: NodeId,
    pub cluster_name: String,
    /// The cluster that the node belongs to; `None` while it is pending.
    pub cluster_id: Option<[u8; 16]>,
    /// The nodes with which it has promised to form a cluster, including itself.
    pub promised: Option<Vec<NodeId>>,
}

/// The caller's next step in forming a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Write and sync the promise, then call [`Formation::written`].
    Promise(Vec<NodeId>),
    /// Write the start and the membership at index 0, as one synced batch, then call [`Formation::written`].
    Start(Started),
    /// Nothing to do now; the text explains why to the user.
    Wait(String),
    /// This node belongs to a cluster.
    Formed,
}

/// One node's part in forming a cluster.
#[derive(Clone, Debug)]
pub struct Formation {
    record: Record,
    plan: Plan,
}

impl Formation {
    /// Continues from the record on the disk.
    pub fn new(record: Record, plan: Plan) -> Formation {
        Formation { record, plan }
    }

    /// The record on the disk.
    pub fn record(&self) -> &Record {
        &self.record
    }

    /// Decides the next step, given all other nodes that currently answer.
    pub fn step(&self, seen: &[Sighting]) -> Step {
        if self.record.started.is_some() {
            return Step::Formed;
        }

        match &self.record.promised {
            Some(_)
                if is_planted(Bug::SecondPromise)
                    && matches!(self.consider_promise(seen), Step::Promise(_)) =>
            {
                self.consider_promise(seen)
            }
            Some(promised) => self.collect_promises(promised, seen),
            None => self.consider_promise(seen),
        }
    }

    /// Handles a Raft message that a node of a started cluster has addressed to this node's id. If this node
    /// promised that very cluster, the message proves that all of the cluster's nodes did. If this node
    /// promised nothing, the cluster has admitted it: no other node would know its id and send it Raft
    /// messages. The node learns the membership from the log.
    pub fn heard_started(&self, from: NodeId, cluster_id: [u8; 16], cluster_name: &str) -> Step {
        match (&self.record.started, &self.record.promised) {
            (Some(_), _) => Step::Formed,
            (None, None) if cluster_name == self.record.cluster_name => {
                Step::Start(Started { cluster_id, membership: Membership::default() })
            }
            (None, Some(promised)) if promised.contains(&from) && cluster_id == self.id_of(promised) => {
                self.start(promised)
            }
            _ => Step::Wait("a cluster that this node has promised nothing to speaks to it".into()),
        }
    }

    /// Returns the record to write for a `Step::Promise`. Panics if this node has promised or started before.
    pub fn with_promise(&self, promised: Vec<NodeId>) -> Record {
        let may_promise = self.record.promised.is_none() || is_planted(Bug::SecondPromise);
        assert!(may_promise && self.record.started.is_none(), "one promise in a node's life");
        assert!(
            promised.contains(&self.record.node) && promised.is_sorted(),
            "a promise names this node, sorted"
        );
        Record { promised: Some(promised), ..self.record.clone() }
    }

    /// Returns the record to write for a `Step::Start`. Panics if this node already belongs to a cluster.
    pub fn with_start(&self, started: Started) -> Record {
        assert!(self.record.started.is_none(), "a node belongs to one cluster, once");
        Record { started: Some(started), ..self.record.clone() }
    }

    /// Reports that the record is on the disk.
    pub fn written(&mut self, record: Record) {
        self.record = record;
    }

    /// Decides whether this node can promise to form a cluster with exactly the nodes that it sees.
    fn consider_promise(&self, seen: &[Sighting]) -> Step {
        let wanted = match self.plan {
            Plan::Wait => return Step::Wait(self.advice_without_plan(seen)),
            Plan::Forgot => return Step::Wait(self.advice_after_loss(seen)),
            Plan::Peers { addresses } => addresses + 1,
            Plan::Expect { nodes } => nodes,
        };

        let has_peer_list = matches!(self.plan, Plan::Peers { .. });
        if let Some(other) =
            seen.iter().find(|other| has_peer_list && other.cluster_name != self.record.cluster_name)
        {
            return Step::Wait(format!(
                "node {} from --peers calls its cluster \"{}\", this one \"{}\"; give both the same \
                 --cluster",
                other.id, other.cluster_name, self.record.cluster_name
            ));
        }

        let namesakes = || seen.iter().filter(|other| other.cluster_name == self.record.cluster_name);
        if let Some(formed) = namesakes().find(|other| other.cluster_id.is_some()) {
            return Step::Wait(format!(
                "pending: node {} already belongs to a formed cluster \"{}\"; take this node in with \
                 `rusty-kv member add {}`, or give it another \
                 --cluster for a cluster of its own",
                formed.id, formed.cluster_name, self.record.node
            ));
        }

        let mut ids: Vec<NodeId> = namesakes().map(|other| other.id).chain([self.record.node]).collect();
        ids.sort_unstable();
        ids.dedup();
        let promised_elsewhere =
            namesakes().find(|other| other.promised.as_ref().is_some_and(|promised| *promised != ids));

        match (ids.len(), promised_elsewhere) {
            // That node has already made its only promise, so this list would never be complete, and this
            // node's promise would be wasted too.
            (count, Some(promised_elsewhere)) if count == wanted => Step::Wait(format!(
                "sees {count} nodes of cluster \"{}\", but node {} has promised to form it with others; if \
                 it cannot, it says so and what to do",
                self.record.cluster_name, promised_elsewhere.id
            )),
            (count, None) if count == wanted => Step::Promise(ids),
            (count, _) if count < wanted => Step::Wait(format!(
                "sees {count} of {wanted} nodes of cluster \"{}\"",
                self.record.cluster_name
            )),
            (count, _) => Step::Wait(format!(
                "sees {count} unformed nodes of cluster \"{}\" but expects {wanted}; take the surplus away \
                 or name them apart",
                self.record.cluster_name
            )),
        }
    }

    /// Starts the promised cluster if all its nodes have promised it too, or else names the missing ones.
    fn collect_promises(&self, promised: &[NodeId], seen: &[Sighting]) -> Step {
        // A node of the list that has started had every promise, including those of nodes that no longer
        // answer.
        if seen
            .iter()
            .any(|other| promised.contains(&other.id) && other.cluster_id == Some(self.id_of(promised)))
        {
            return self.start(promised);
        }

        // A promise of the same nodes under another name is for another cluster.
        let agrees = |other: &Sighting| {
            other.promised.as_deref() == Some(promised) && other.cluster_name == self.record.cluster_name
        };
        let has_promised =
            |id: NodeId| id == self.record.node || seen.iter().any(|other| other.id == id && agrees(other));
        let awaited: Vec<String> =
            promised.iter().filter(|id| !has_promised(**id)).map(NodeId::to_string).collect();
        if awaited.is_empty() {
            return self.start(promised);
        }

        Step::Wait(format!(
            "has promised to form a cluster of {} and waits for the promise of {}; if such a board is gone \
             for good or was wiped, stop this \
             node and run `sudo rusty-kvd --forget-formation`",
            promised.len(),
            awaited.join(", ")
        ))
    }

    fn start(&self, promised: &[NodeId]) -> Step {
        Step::Start(Started {
            cluster_id: self.id_of(promised),
            membership: Membership::of_voters(promised.iter().copied()),
        })
    }

    fn id_of(&self, promised: &[NodeId]) -> [u8; 16] {
        cluster_id(promised, &self.record.cluster_name)
    }

    /// Tells the user how to continue under `Plan::Forgot`.
    fn advice_after_loss(&self, seen: &[Sighting]) -> String {
        let sees_cluster = seen
            .iter()
            .any(|other| other.cluster_name == self.record.cluster_name && other.cluster_id.is_some());
        if sees_cluster {
            return self.advice_without_plan(seen);
        }

        "pending: this board has lost what a node held here, was an old copy, or has left its cluster, and a new \
         cluster would be an empty one; start the other boards of the old one. If they serve, or one was recovered, \
         run `sudo rusty-kv token new` there, and the command that it prints here. If there are none, or all have \
         forgotten, stop this node and run `sudo rusty-kv cluster recover --accept-loss`; see \"A disk that lost \
         data\" in docs/recovery.md"
            .into()
    }

    /// Tells the user how to join the cluster in sight, or else how to create or join one.
    fn advice_without_plan(&self, seen: &[Sighting]) -> String {
        match seen
            .iter()
            .find(|other| other.cluster_name == self.record.cluster_name && other.cluster_id.is_some())
        {
            Some(formed) => format!(
                "pending: cluster \"{}\" is in sight; run `sudo rusty-kv cluster join TOKEN` on this board \
                 to enter it, or, if it is an open one, \
                 `rusty-kv member add {}`",
                formed.cluster_name, self.record.node
            ),
            None => {
                "run `sudo rusty-kv cluster create` on this board to make one, or `sudo rusty-kv cluster \
                 join TOKEN` to enter one"
                    .into()
            }
        }
    }
}

/// The id of the cluster that these nodes form under this name.
fn cluster_id(sorted: &[NodeId], name: &str) -> [u8; 16] {
    let mut hasher = blake3::Hasher::new_derive_key("rusty-kv 1 cluster id from formation");
    hasher.update(&(name.len() as u64).to_be_bytes());
    hasher.update(name.as_bytes());
    for id in sorted {
        hasher.update(&id.0.to_be_bytes());
    }

    let mut id = [0; 16];
    id.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
    id
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the record of a new node, which has promised nothing.
    fn blank(id: u64) -> Record {
        Record { node: NodeId(id), cluster_name: "home".into(), promised: None, started: None }
    }

    fn sighting(id: u64, promised: Option<&[u64]>) -> Sighting {
        let promised = promised.map(|ids| ids.iter().map(|id| NodeId(*id)).collect());
        Sighting { id: NodeId(id), cluster_name: "home".into(), cluster_id: None, promised }
    }

    fn promise(formation: &mut Formation, ids: &[u64]) {
        let record = formation.with_promise(ids.iter().map(|id| NodeId(*id)).collect());
        formation.written(record);
    }

    #[test]
    fn a_promise_needs_exactly_the_expected_nodes() {
        let one = Formation::new(blank(1), Plan::Expect { nodes: 3 });
        assert!(matches!(one.step(&[sighting(2, None)]), Step::Wait(_)));
        assert_eq!(
            one.step(&[sighting(3, None), sighting(2, None)]),
            Step::Promise(vec![NodeId(1), NodeId(2), NodeId(3)])
        );
        assert!(
            matches!(one.step(&[sighting(2, None), sighting(3, None), sighting(4, None)]), Step::Wait(why) if why.contains("sees 4"))
        );
    }

    #[test]
    fn a_formed_namesake_makes_a_blank_node_pending() {
        let one = Formation::new(blank(1), Plan::Expect { nodes: 3 });
        let formed = Sighting { cluster_id: Some([7; 16]), ..sighting(2, None) };
        assert!(matches!(one.step(&[formed, sighting(3, None)]), Step::Wait(why) if why.contains("pending")));
    }

    #[test]
    fn all_promises_start_the_cluster_and_a_missing_one_is_named() {
        let mut one = Formation::new(blank(1), Plan::Peers { addresses: 2 });
        promise(&mut one, &[1, 2, 3]);
        let wait = one.step(&[sighting(2, Some(&[1, 2, 3])), sighting(3, None)]);
        assert!(
            matches!(&wait, Step::Wait(why) if why.contains("0000000000000003") && why.contains("--forget-formation")),
            "{wait:?}"
        );

        let Step::Start(started) = one.step(&[sighting(2, Some(&[1, 2, 3])), sighting(3, Some(&[1, 2, 3]))])
        else {
            panic!("all have promised")
        };
        assert_eq!(started.membership.voters.len(), 3);

        one.written(one.with_start(started));
        assert_eq!(one.step(&[]), Step::Formed);
    }

    #[test]
    fn a_started_node_of_the_promised_list_is_enough() {
        let mut one = Formation::new(blank(1), Plan::Expect { nodes: 2 });
        let id = cluster_id(&[NodeId(1), NodeId(2)], "home");

        let promised_nothing = one.clone();
        assert!(
            matches!(promised_nothing.heard_started(NodeId(2), id, "garden"), Step::Wait(_)),
            "of another name"
        );
        let Step::Start(started) = promised_nothing.heard_started(NodeId(2), id, "home") else {
            panic!("its members take it in")
        };
        assert_eq!(started.membership, Membership::default(), "who is a member it learns from the log");

        promise(&mut one, &[1, 2]);
        assert!(matches!(one.heard_started(NodeId(2), [9; 16], "home"), Step::Wait(_)), "another cluster");
        assert!(
            matches!(one.heard_started(NodeId(3), id, "home"), Step::Wait(_)),
            "a node that is not named"
        );
        assert!(matches!(one.heard_started(NodeId(2), id, "home"), Step::Start(_)));
    }

    #[test]
    fn no_promise_is_wasted_beside_a_node_that_promised_another_list() {
        let one = Formation::new(blank(1), Plan::Expect { nodes: 3 });
        let wait = one.step(&[sighting(2, Some(&[2, 3, 4])), sighting(3, None)]);
        assert!(matches!(&wait, Step::Wait(why) if why.contains("0000000000000002")), "{wait:?}");
        assert!(matches!(one.step(&[sighting(2, Some(&[1, 2, 3])), sighting(3, None)]), Step::Promise(_)));
    }

    #[test]
    fn one_that_has_started_stands_for_all_that_cannot_be_asked_any_more() {
        let mut one = Formation::new(blank(1), Plan::Expect { nodes: 3 });
        promise(&mut one, &[1, 2, 3]);
        let started = |id, cluster_id| Sighting { cluster_id: Some(cluster_id), ..sighting(id, None) };
        let ours = cluster_id(&[NodeId(1), NodeId(2), NodeId(3)], "home");

        assert!(matches!(one.step(&[started(2, [9; 16])]), Step::Wait(_)), "another cluster");
        assert!(matches!(one.step(&[started(4, ours)]), Step::Wait(_)), "a node that is not named");
        assert!(matches!(one.step(&[started(2, ours)]), Step::Start(_)));
    }

    #[test]
    fn a_promise_under_another_name_does_not_count() {
        let mut one = Formation::new(blank(1), Plan::Peers { addresses: 1 });
        promise(&mut one, &[1, 2]);
        let renamed = Sighting { cluster_name: "garden".into(), ..sighting(2, Some(&[1, 2])) };
        assert!(matches!(one.step(&[renamed]), Step::Wait(_)));
    }

    #[test]
    fn the_name_is_part_of_the_clusters_id() {
        assert_ne!(cluster_id(&[NodeId(1)], "a"), cluster_id(&[NodeId(1)], "b"));
    }
}
