//! Turns a blank node into a member: discovers the other nodes, records what formation decides, and starts the
//! engine.
//!
//! `replica::Formation` makes the decisions: a node first *promises* to form a cluster with one list of
//! nodes, and *starts* that cluster once all of them have promised the same.

use std::{sync::Arc, time::Duration};

use replica::{Formation, Plan, Step};
use storage::{DataDir, Formation as Record};
use tokio::task::spawn_blocking;

use super::member::MemberParts;
use crate::{Node, peers::lan::WITHOUT_MDNS};

/// A response older than this is ignored, because the board may have been wiped since.
const RESPONSE_MAX_AGE: Duration = Duration::from_millis(1_500);
/// The longest pause between two steps. A change in the address book ends it early.
const PERIOD: Duration = Duration::from_millis(100);

/// Drives formation until the node belongs to a cluster, and then starts the member. A node whose `record`
/// already names a cluster starts at once.
pub(super) async fn form(node: Arc<Node>, record: Record, member: MemberParts) {
    // A board that has lost its data forms no cluster. Otherwise boards that all lost their data at once, for
    // example in a power cut, would form a new cluster of the same name, healthy and empty, and delete the
    // blobs of the old one as garbage.
    let has_lost_data = DataDir::has_set_aside(&node.config.data_dir).unwrap_or(true);
    let plan = if has_lost_data {
        Plan::Forgot
    } else {
        match &node.config.formation {
            config::Formation::Peers(peers) => Plan::Peers { addresses: peers.len() },
            config::Formation::Expect(nodes) => Plan::Expect { nodes: nodes.get().into() },
            config::Formation::Pending => Plan::Wait,
        }
    };

    if let Some(promised) = &record.promised {
        node.unformed.record_promise(promised.clone());
    }
    let mut formation = Formation::new(record, plan);
    let mut changes = node.book.changes();
    loop {
        // With a list of peers, this node makes its promise only to nodes at the listed addresses. After that,
        // the promises of the others are collected from any address.
        let listed_only = matches!(plan, Plan::Peers { .. }) && formation.record().promised.is_none();
        let responses = node.book.recently_seen(RESPONSE_MAX_AGE, listed_only);
        let sightings: Vec<_> = responses.into_iter().map(|(_, identity)| identity.sighting()).collect();

        // An operator may have asked this node to create or join a cluster.
        let is_blank = formation.record().started.is_none() && formation.record().promised.is_none();
        if let Some(started) = node.unformed.take_start()
            && is_blank
        {
            let record = formation.with_start(started);
            if !save(&member, &mut formation, record).await {
                return;
            }
        }

        // A hello from a running cluster may let this node start, whatever the sightings say.
        let step_after_hello = node
            .unformed
            .take_hello()
            .map(|hello| formation.heard_started(hello.from, hello.cluster_id, &hello.cluster_name));
        let step = step_after_hello
            .filter(|step| matches!(step, Step::Start(_)))
            .unwrap_or_else(|| formation.step(&sightings));
        match step {
            Step::Wait(_) if let Some(own) = node.book.listed_self() => {
                node.unformed
                    .wait_for(format!("--peers names this node itself ({own}); list only the others"));
            }
            Step::Wait(reason) => {
                let tunnels = node.unformed.tunnels();
                let reason =
                    if tunnels.is_empty() { reason } else { format!("{reason}; {tunnels}: {WITHOUT_MDNS}") };
                node.unformed.wait_for(reason);
            }
            Step::Promise(ids) => {
                let record = formation.with_promise(ids.clone());
                if !save(&member, &mut formation, record).await {
                    return;
                }
                log::info!(nodes = ids.len(); "promised to form a cluster");
                node.unformed.record_promise(ids);
                continue;
            }
            Step::Start(started) => {
                let record = formation.with_start(started);
                if !save(&member, &mut formation, record).await {
                    return;
                }
                continue;
            }
            Step::Formed => {
                let started = formation.record().started.clone().expect("a formed node has started");
                return member.start(node, started).await;
            }
        }

        let _ = tokio::time::timeout(PERIOD, changes.changed()).await;
    }
}

/// Makes the record durable before any other node learns of it. Returns false if the process is about to end.
async fn save(member: &MemberParts, formation: &mut Formation, record: Record) -> bool {
    let log = member.log.clone();
    match spawn_blocking(move || log.save_formation(&record).map(|()| record)).await {
        Ok(Ok(record)) => {
            formation.written(record);
            true
        }
        Ok(Err(error)) => {
            member.fatal.report("formation", &error);
            false
        }
        Err(_) => false,
    }
}
