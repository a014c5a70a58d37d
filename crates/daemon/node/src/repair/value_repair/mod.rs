//! Serves and repairs values in the database that the disk has damaged, from the copies of peers.
//!
//! A read that hits such a value gets a peer's copy (`fetch`), so no caller has to know of damage. The value
//! is recorded, and [`repair_damaged_values`] has the apply thread overwrite it with the copy. Each value is
//! repaired individually, so this also works when every node has some damage. Damaged tables are handled by
//! `state_repair`.
//!
//! The recorded values are listed in the file `damaged-values`, so that `status` still shows them after a
//! restart.

mod fetch;
mod lost_files;
mod owners;

use std::{collections::BTreeSet, fs, path::Path, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use replica::state::ValueRecord;
use storage::Error;
use tokio::{task::spawn_blocking, time::timeout};

use crate::{Node, monitoring::events};

pub use fetch::{PeerFallback, serve_copy};
pub use lost_files::watch_for_lost_files;

const FILE: &str = "damaged-values";
/// Pause before peers are asked again for values that none of them had.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Repairs damaged values as they are recorded, and retries those without a copy. Runs as long as the node.
pub async fn repair_damaged_values(node: Arc<Node>) {
    let path = node.config.data_dir.join(FILE);
    let saved = spawn_blocking(move || load(&path)).await.unwrap_or_default();
    for record_key in &saved {
        node.damage.record_value(record_key);
    }
    *node.damage.saved.lock().await = saved;

    while !node.is_stopping() {
        let _ = timeout(RETRY_PAUSE, node.damage.found.notified()).await;
        repair_all(&node).await;
        // The blob fetcher reports this node as complete only while no repair is pending.
        node.blobs.inventory.wakes_fetcher.notify_one();
    }
}

/// Tries once to repair each value that is known to be damaged.
pub async fn repair_all(node: &Arc<Node>) {
    let mut saved = node.damage.saved.lock().await;
    if node.damage.values() == 0 && saved.is_empty() {
        return;
    }

    let node = node.clone();
    let before = saved.clone();
    let pass = spawn_blocking(move || {
        if let Err(error) = repair_pass(&node) {
            log::warn!(error:%; "damaged values cannot be repaired now");
        }
        let unrepaired = node.damage.keys();
        if unrepaired != before
            && let Err(error) = save(&node.config.data_dir.join(FILE), &unrepaired)
        {
            log::warn!(error:%; "after a restart, damaged values are unknown until they are read again");
        }
        unrepaired
    });

    if let Ok(unrepaired) = pass.await {
        *saved = unrepaired;
    }
}

/// Repairs the recorded values that a peer has, and looks up the owners of the others. Blocks on the disk and
/// on the peers.
fn repair_pass(node: &Node) -> Result<(), replica::Error> {
    let Some(member) = node.member() else { return Ok(()) };

    let mut repaired = Vec::new();
    let mut lost = BTreeSet::new();
    for record_key in node.damage.keys() {
        let state = node.state.get();
        match state.get_local(&record_key) {
            Err(Error::DamagedValue { .. }) => {}
            Err(error) => return Err(error.into()),
            // The value was replaced or deleted, or the damage was in a frozen copy.
            Ok(_) => {
                node.damage.forget(&record_key);
                continue;
            }
        }

        // The apply thread is held up only for a value that a peer is known to have.
        if state.get(&record_key).is_ok() && member.engine.repair(record_key.clone()) {
            repaired.push(record_key);
        } else if ValueRecord::of(&record_key) == Some(ValueRecord::Separate) {
            lost.insert(record_key);
        }
    }

    if !repaired.is_empty() {
        // Flush, because the log cannot replay a repair.
        node.state.get().flush().inspect_err(|error| node.fatal.report("the state", error))?;
        log::warn!(
            message_id = events::VALUES_DAMAGED, values = repaired.len();
            "values in the database on this disk were damaged, and are repaired from other nodes"
        );
    }
    for record_key in repaired {
        node.damage.repaired.add_one();
        node.damage.forget(&record_key);
    }

    owners::update(&node.state, &node.damage, lost)
}

/// Reads the record keys of the damaged values. The file is only a hint, so unreadable parts are skipped.
fn load(path: &Path) -> BTreeSet<Vec<u8>> {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines().filter_map(|line| STANDARD.decode(line).ok()).collect()
}

fn save(path: &Path, record_keys: &BTreeSet<Vec<u8>>) -> std::io::Result<()> {
    fs::write(path, record_keys.iter().map(|key| STANDARD.encode(key) + "\n").collect::<String>())
}
