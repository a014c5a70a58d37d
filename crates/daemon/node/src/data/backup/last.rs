//! The record of the last complete backup: stored in the state and cached in memory.

use std::{sync::Arc, time::Duration};

use proto::v1::Reason;
use replica::{
    Operation,
    state::{self, BackupNote},
};
use tokio::time::sleep;

use crate::{
    Error, Node, clock,
    data::objects,
    engine::requests::{read_current, read_state},
    error::rejected,
};

const PERIOD: Duration = Duration::from_secs(10);

/// Periodically copies the record of the last backup from the state to memory. Runs as long as the node.
pub async fn follow_backups(node: Arc<Node>) {
    while !node.is_stopping() {
        // Read errors are left for other readers of the state to report.
        if let Ok(Some(note)) = read_state(&node, state::last_backup).await {
            node.last_backup.update(note);
        }
        sleep(PERIOD).await;
    }
}

/// Records that a backup of this revision is complete.
pub async fn complete(node: &Arc<Node>, revision: u64, keys: u64, bytes: u64) -> Result<(), Error> {
    let newest = read_current(node, move |state| Ok(state.applied()?.index)).await?;
    if revision > newest {
        // A future revision would hide all later backups, because the state keeps only the newest one.
        let message = format!("there is no revision {revision} yet; the newest one is {newest}");
        return Err(rejected(Reason::Malformed, message));
    }

    let note = BackupNote { at: clock::now(), revision, keys, bytes };
    objects::write(node, Operation::Backup(note), None).await?;
    node.last_backup.update(note);
    Ok(())
}
