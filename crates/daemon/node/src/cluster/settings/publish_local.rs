//! Records in the cluster the settings from this board's own files and flags, so that the values outlive its
//! card. Nothing is written while the record is up to date.

use std::{sync::Arc, time::Duration};

use replica::{
    Operation,
    state::{SettingValues, SettingsChange},
};
use tokio::time::{sleep, timeout};

use crate::{Member, Node, convert::settings::from_wire, data::objects};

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

/// Publishes this board's values whenever the record differs from them. Never returns.
async fn keep_published(node: &Arc<Node>, member: &Member) {
    let own = own_values(node);
    let mut stored = node.settings.stored();
    loop {
        let _ = stored.wait_for(|stored| stored.of_board(node.id.0) != own).await;
        publish(node, member, &own).await;
        let _ = timeout(APPLY_TIMEOUT, stored.changed()).await;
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

/// Records `values` as the settings of this board, retrying until the entry is committed.
async fn publish(node: &Arc<Node>, member: &Member, values: &SettingValues) {
    let change = SettingsChange::Remember { node: node.id.0, values: values.clone().into_iter().collect() };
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
