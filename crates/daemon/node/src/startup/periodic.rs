//! Periodic tasks of a running node: they watch the free disk space, check for stores that failed in the
//! background, log changes of role and save the members' addresses and starts.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use raft::RoleName;
use storage::{BlobHash, DataDir, LogStore, Reserve, SpaceMonitor, SpaceState, StateStore};
use tokio::{task::spawn_blocking, time::Instant};

use crate::{
    Node,
    fatal::FatalErrors,
    monitoring::events,
    peers::address_book::AddressCache,
    space::disk::{Reading, disk_space_of},
};

const SPACE_PERIOD: Duration = Duration::from_secs(1);
/// The pause before the starts of peers are saved again, if that has failed.
const SAVE_RETRY_PAUSE: Duration = Duration::from_secs(60);
/// The pause before addresses are saved. Changes come in bursts: all members are found within seconds.
const SAVE_PAUSE: Duration = Duration::from_millis(300);

/// Publishes the free space each second, and checks that the log and the state still work. An error is fatal.
pub async fn watch_disk(
    node: Arc<Node>,
    monitor: SpaceMonitor,
    reserve: Reserve,
    log: Arc<dyn LogStore>,
    fatal: FatalErrors,
) {
    let stores = Arc::new((monitor, reserve, log.clone()));
    let mut previous_state = None;
    loop {
        let task_stores = stores.clone();
        let state = node.state.get();
        let task_node = node.clone();

        // Read these before the free space, so that the reading includes what they have freed.
        let swept = node.blobs.inventory.garbage().swept();
        let compacted = node.disk.compacted();
        let reading = spawn_blocking(move || {
            let (monitor, reserve, log) = &*task_stores;
            log.check()?;
            state.check()?;

            let uncollected_bytes = uncollected_bytes(&task_node, &*state);
            let frozen = state.frozen_size();
            let written_bytes = task_node.blobs.files.written_bytes();
            let received_before = received_bytes(&task_node, &*state);
            let mut report = monitor.read()?;
            if task_node.thumbnails().trim(&report) {
                report = monitor.read()?;
            }
            let mut released_reserve_bytes = if reserve.is_held() { 0 } else { reserve.bytes() };
            adjust_reserve(reserve, &report);
            // Uploads must not count on the space that the reserve has just taken back.
            if released_reserve_bytes > 0 && reserve.is_held() {
                released_reserve_bytes = 0;
                report = monitor.read()?;
            }
            // Only the bytes of uploads that were there all the time are surely in the free space.
            let received_bytes = received_before.min(received_bytes(&task_node, &*state));

            let awaits_compaction = state.has_reclaimable_space(&task_node.disk.space_for_compaction(report));
            Ok::<_, storage::Error>(Reading {
                space: report,
                reclaimed_index: if awaits_compaction { swept.min(compacted) } else { swept },
                uncollected_bytes,
                released_reserve_bytes,
                frozen,
                cache_bytes: task_node.thumbnails().bytes(),
                received_bytes,
                written_bytes,
            })
        });

        match reading.await {
            Ok(Ok(reading)) => {
                let report = reading.space;
                node.disk.record_reading(reading, Instant::now());
                node.disk.set_log_bytes(log.size_bytes());

                if previous_state != Some(report.state) {
                    match report.state {
                        SpaceState::Enough if previous_state.is_none() => {}
                        SpaceState::Enough => {
                            log::info!(free_bytes = report.free_bytes; "the disk has free space again")
                        }
                        _ => {
                            log::warn!(message_id = events::DISK_SHORT, free_bytes = report.free_bytes, low_mark_bytes = report.low_mark_bytes; "the disk is low on space; new data is refused")
                        }
                    }
                    previous_state = Some(report.state);
                }

                if let Some(member) = node.member() {
                    // A node that waits for space for a snapshot accepts no entries, and no other node
                    // should keep its log for it.
                    let awaits_space = node.disk.is_short_for_snapshot.load(Ordering::Relaxed);
                    member.engine.set_disk_space(if awaits_space {
                        raft::DiskSpace::Floor
                    } else {
                        disk_space_of(report.state)
                    });
                }
            }
            Ok(Err(error)) => return fatal.report("the disk", &error),
            Err(_) => return,
        }

        tokio::time::sleep(SPACE_PERIOD).await;
    }
}

/// Returns the bytes that the next collection and compaction will free. Blocks on the disk.
fn uncollected_bytes(node: &Node, state: &dyn StateStore) -> u64 {
    let blob_bytes = node.blobs.inventory.uncollected.measure(|hash| {
        let is_referenced = replica::state::refers_to(state, hash).ok()?;
        if is_referenced { None } else { node.blobs.files.has(&BlobHash(*hash)).ok()? }
    });
    let space = node.disk.space_for_compaction(*node.disk.space.borrow());
    blob_bytes + state.reclaimable_bytes(&space)
}

/// Returns `Reading::received_bytes`. Blocks on the disk.
fn received_bytes(node: &Node, state: &dyn StateStore) -> u64 {
    // On a slow board, the entry can be applied before the blob is complete.
    let arriving = &node.blobs.inventory.arriving;
    let mut hashes = arriving.keyless_hashes();
    hashes.retain(|hash| matches!(replica::state::refers_to(state, hash), Ok(true)));
    arriving.record_referenced(hashes);

    arriving.received_bytes() + node.blobs.files.uploading_bytes()
}

/// Logs each change of role or leader once, and counts the changes of leader.
pub async fn watch_role(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let mut statuses = member.engine.watch();
    let mut logged = None;
    let mut last_leader = None;

    loop {
        let status = statuses.borrow_and_update().clone();
        let leadership = (status.role == RoleName::Leader, status.leader, status.term);
        if logged != Some(leadership)
            && (status.leader.is_some() || logged.is_some_and(|(_, leader, _)| leader.is_some()))
        {
            match status.leader {
                Some(leader) if leader == node.id => {
                    log::info!(message_id = events::LEADS, role = "leader", term = status.term.0, index = status.last.index; "this node leads")
                }
                Some(leader) => {
                    log::info!(message_id = events::FOLLOWS, role = "follower", term = status.term.0, leader:% = leader, index = status.last.index; "follows a leader")
                }
                None => {
                    log::info!(message_id = events::LEADERLESS, term = status.term.0; "no leader is known")
                }
            }
            logged = Some(leadership);
        }

        if status.leader.is_some() && status.leader != last_leader {
            if last_leader.is_some() {
                node.counts.leader_changes.add_one();
            }
            last_leader = status.leader;
        }

        if statuses.changed().await.is_err() {
            return;
        }
    }
}

/// Saves the addresses of the members when they or the members have changed.
pub async fn remember_addresses(node: Arc<Node>, mut address_cache: AddressCache) {
    let mut changes = node.book.changes();
    let mut formed = node.formed();
    loop {
        tokio::time::sleep(SAVE_PAUSE).await;

        let membership_watch =
            node.member().map(|member| (member.engine.watch(), member.engine.status().membership.clone()));
        if let Some((_, members)) = &membership_watch {
            let members = members.clone();
            let book = node.book.clone();
            let me = node.id;
            let save_task = spawn_blocking(move || {
                address_cache.save(&book, members.members().filter(|id| *id != me));
                address_cache
            });
            match save_task.await {
                Ok(cache) => address_cache = cache,
                Err(_) => return,
            }
        }

        // Wake up for a new membership too. A removal changes no address, but `cluster recover` reads the
        // list of members from this file.
        let membership_changes = async {
            let (mut statuses, members) = membership_watch?;
            statuses.wait_for(|status| status.membership != members).await.ok().map(drop)
        };
        tokio::select! {
            Some(()) = membership_changes => {}
            _ = changes.changed() => {}
            _ = formed.changed() => {}
        }
    }
}

/// Saves the starts of the peers when they have changed.
pub fn remember_starts(node: Arc<Node>) -> impl Future<Output = ()> {
    let mut saved = node.starts.witness.lock().unwrap().known().clone();
    async move {
        loop {
            node.starts.changed.notified().await;
            let Some(status) = node.member().map(|member| member.engine.status()) else { continue };
            let known = {
                let mut witness = node.starts.witness.lock().unwrap();
                witness.retain(|id| status.membership.contains(id));
                witness.known().clone()
            };
            if known == saved {
                continue;
            }

            let (dir, id, to_save) = (node.config.data_dir.clone(), node.id, known.clone());
            match spawn_blocking(move || DataDir::save_peer_starts(&dir, id, to_save)).await {
                Ok(Ok(())) => saved = known,
                Ok(Err(error)) => {
                    log::debug!(error:%; "the starts of the peers could not be saved");
                    tokio::time::sleep(SAVE_RETRY_PAUSE).await;
                    node.starts.changed.notify_one();
                }
                Err(_) => return,
            }
        }
    }
}

/// Releases the reserve below the floor mark, and sets it aside again once there is enough space.
fn adjust_reserve(reserve: &Reserve, report: &storage::SpaceReport) {
    // With a small low mark, restoring the reserve could cross the floor and release it again, every second.
    let fits = report.free_bytes >= report.floor_bytes.saturating_add(reserve.bytes());
    let result = match report.state {
        SpaceState::Enough if fits => reserve.restore(),
        SpaceState::Enough | SpaceState::Low => Ok(()),
        SpaceState::Floor => reserve.release(),
    };

    if let Err(error) = result {
        log::warn!(error:%; "the disk reserve could not be changed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserve_is_not_restored_below_the_floor() {
        let dir = tempfile::tempdir().unwrap();
        let reserve = Reserve::new(&dir.path().join("reserve")).unwrap();
        let is_held_with = |free_bytes| {
            let used_bytes = 0;
            let low_mark_bytes = 4_000;
            let floor_bytes = 1_000;
            let state = SpaceState::Enough;
            adjust_reserve(
                &reserve,
                &storage::SpaceReport { free_bytes, used_bytes, low_mark_bytes, floor_bytes, state },
            );
            reserve.is_held()
        };

        assert!(!is_held_with(reserve.bytes()));
        assert!(is_held_with(reserve.bytes() + 1_000));
    }
}
