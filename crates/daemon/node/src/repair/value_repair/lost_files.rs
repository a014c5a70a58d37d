//! Finds the values that were in *lost files*: files of the database that are missing or truncated.
//!
//! Only a *search*, which reads all records, shows which values those are. Until one has reached the last
//! record, the node does not report its data as complete.

use std::{sync::Arc, time::Duration};

use storage::{Error, Scan};
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};

use crate::{
    Node, engine::active_state::ActiveState, monitoring::events, repair::damage::Damage, shutdown::Shutdown,
};

/// Pause between two checks that all files of the database exist, and after a failed search.
const FILE_CHECK_PAUSE: Duration = Duration::from_secs(60);
/// The limits of one page of a search.
const SEARCH_ITEMS: usize = 1_024;
const SEARCH_BYTES: usize = 1 << 20;

/// Searches whenever a file is lost, which records its values for repair. Runs as long as the node.
pub async fn watch_for_lost_files(node: Arc<Node>) {
    while !node.is_stopping() {
        let search_node = node.clone();
        let check = spawn_blocking(move || {
            let Node { state, damage, shutdown, .. } = &*search_node;
            damage.record_lost_files(state.get().lost_files());
            search(state, damage, shutdown)
        });

        if let Ok(Err(error)) = check.await {
            log::warn!(error:%; "cannot find out which values were in the lost files; trying again in a minute");
            // The files are still unsearched, so `found_lost_file` would end the pause at once.
            sleep(FILE_CHECK_PAUSE).await;
        } else {
            let _ = timeout(FILE_CHECK_PAUSE, node.damage.found_lost_file.notified()).await;
        }
    }
}

/// If any lost file is unsearched, reads every record, so that the state's fallback records the damaged ones.
/// Marks the files as searched only after the last record.
fn search(state: &ActiveState, damage: &Damage, shutdown: &Shutdown) -> Result<(), Error> {
    let files = damage.unsearched_files();
    if files.is_empty() {
        return Ok(());
    }
    log::warn!(message_id = events::VALUES_DAMAGED, files = files.len(); "files of the database are lost");

    let mut start = Vec::new();
    while !shutdown.is_stopping() {
        let scan = Scan { start, end: None, max_items: SEARCH_ITEMS, max_bytes: SEARCH_BYTES };
        let last = match state.get().scan(&scan) {
            Err(Error::DamagedValue { key, .. }) => Some(key),
            page => page?.pop().map(|(key, _)| key),
        };
        let Some(last) = last else {
            damage.lost_files.lock().unwrap().extend(files.into_iter().map(|file| (file, true)));
            break;
        };
        start = [&last[..], &[0]].concat();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use storage::MemState;

    use super::*;
    use crate::repair::scrub::unreadable_state::UnreadableState;

    #[test]
    fn repair_is_pending_until_a_search_reaches_the_last_record() {
        let state = ActiveState::new(Arc::new(UnreadableState));
        let damage = Damage::default();
        damage.record_lost_files(vec![7]);

        search(&state, &damage, &Shutdown::default()).unwrap_err();
        assert!(damage.is_repair_pending(), "the search has failed");

        state.replace(Arc::new(MemState::default()));
        let stopping = Shutdown::default();
        stopping.stop();
        search(&state, &damage, &stopping).unwrap();
        assert!(damage.is_repair_pending(), "the search was interrupted");

        search(&state, &damage, &Shutdown::default()).unwrap();
        assert!(!damage.is_repair_pending());
    }
}
