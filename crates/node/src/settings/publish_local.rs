//! Records in the cluster the settings from this board's own files and flags, so that the values outlive its
//! card. Nothing is written while the record is up to date.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use raft::NodeId;
use replica::{
    Operation, levels,
    state::{SettingValues, SettingsChange},
};
use tokio::time::{sleep, timeout};

use crate::{Member, Node, convert::settings::from_wire, objects, peers::StatusPoller};

/// The interval between checks of the feature level.
const LEVEL_PERIOD: Duration = Duration::from_millis(200);
/// The interval between polls while some members run an older version.
const OLDER_PERIOD: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a node that lags waits for its own entry before it writes another one.
const APPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// Keeps this board's settings recorded, and the address book informed, until the node stops.
pub async fn publish_local_settings(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    tokio::select! {
        () = keep_published(&node, member) => {}
        () = inform_address_book(&node) => {}
        () = node.stopped() => {}
    }
}

/// Passes each change of the shared address or name on to the address book. Never returns.
async fn inform_address_book(node: &Node) {
    loop {
        let shared = node.settings.shared();
        node.book.set_floating(shared.clone());
        node.settings.until(|| node.settings.shared() != shared).await;
    }
}

/// Waits until the cluster can store settings, and then publishes this board's values whenever the record
/// differs from them. Never returns.
async fn keep_published(node: &Arc<Node>, member: &Member) {
    let mut older_values = BTreeMap::new();
    tokio::select! {
        biased;
        () = wait_for_level(node) => {}
        () = poll_older_members(node, member, &mut older_values) => {}
    }

    // Publish for the boards that have left. Those that are still members have been upgraded, and publish
    // their own values.
    older_values.retain(|id, values| !values.is_empty() && !member.engine.status().membership.contains(*id));
    for (id, values) in older_values {
        publish(node, member, id, &values).await;
    }

    let own = own_values(node);
    let mut stored = node.settings.stored();
    loop {
        let _ = stored.wait_for(|stored| stored.of_board(node.id.0) != own).await;
        publish(node, member, node.id, &own).await;
        let _ = timeout(APPLY_TIMEOUT, stored.changed()).await;
    }
}

async fn wait_for_level(node: &Node) {
    while node.features.level() < levels::SETTINGS {
        sleep(LEVEL_PERIOD).await;
    }
}

/// Collects the members' own values while any member is too old to publish them. Never returns.
///
/// Such boards may be replaced and never upgraded. The cluster can store their values only once the last of
/// them is gone, so until then this node keeps them in memory.
async fn poll_older_members(
    node: &Arc<Node>,
    member: &Member,
    older_values: &mut BTreeMap<NodeId, SettingValues>,
) {
    let mut poller = StatusPoller::default();
    let is_older = |id| node.book.level_of(id).is_some_and(|level| level < levels::SETTINGS);
    loop {
        if !member.engine.status().membership.members().any(is_older) {
            sleep(LEVEL_PERIOD).await;
            continue;
        }

        for (id, status) in poller.poll(node, member).await {
            older_values.insert(id, from_wire(status.shared.unwrap_or_default().own().enabled()));
        }
        sleep(OLDER_PERIOD).await;
    }
}

fn own_values(node: &Node) -> SettingValues {
    let mut own = node.settings.own().clone().enabled();
    // No camera relies on a port that only this machine reaches.
    if node.config.network.ftp.is_some_and(|listener| listener.ip().is_loopback()) {
        own.ftp_port = None;
    }
    from_wire(own)
}

/// Records `values` as the settings of node `id`, retrying until the entry is committed.
async fn publish(node: &Arc<Node>, member: &Member, id: NodeId, values: &SettingValues) {
    let change = SettingsChange::Remember { node: id.0, values: values.clone().into_iter().collect() };
    loop {
        let is_member = !node.is_removed() && member.engine.status().membership.contains(node.id);
        if is_member && node.has_leader() {
            match objects::write(node, Operation::Settings(change.clone()), None).await {
                Ok(_) => return,
                Err(error) => {
                    log::debug!(reason = error.message(); "a board's settings cannot be recorded now")
                }
            }
        }
        sleep(RETRY_PAUSE).await;
    }
}
