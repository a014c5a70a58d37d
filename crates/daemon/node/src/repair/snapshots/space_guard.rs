//! Keeps a transfer of the state from filling the sender's disk.
//!
//! A frozen copy holds the small values that are evicted meanwhile, so a full disk gets no space back until
//! the transfer ends. The cameras' uploads take priority: shortly before the low mark, the copy is dropped.
//! Retention then makes space for the data that arrives during a whole transfer, and the peer begins again.
//! If that space cannot be made, nothing is evicted for it, an alert says so, and the attempts go on.
//!
//! *Spare* space is the free space above the low mark. The *margin* is the spare space that retention aims to
//! keep in any case.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use replica::Input;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Member, Node,
    space::retention::{margin, needs_frozen_space},
};

/// The shortest pause of transfers: enough for the engine to drop its copy, and for a new reading of the
/// disk.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The longest wait for space. Then the alert is raised, and the next attempt begins regardless.
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// The alert ends if no peer asks for a copy for this long. A peer that repairs its state asks once a minute.
const ABANDONED_AFTER: Duration = Duration::from_secs(120);
/// An attempt gets between these multiples of the space that the last one used. The lower bound makes up for a wrong
/// estimate, and the upper one keeps a single burst of uploads from evicting much.
const GROWTH_MIN: f64 = 1.25;
const GROWTH_MAX: f64 = 4.0;

#[derive(Clone, Copy)]
struct DiskReading {
    spare_bytes: i64,
    /// A running total of incoming bytes. Small values count twice, because the log cannot be cut during a
    /// transfer.
    arrived_bytes: u64,
}

impl DiskReading {
    fn of(node: &Node) -> DiskReading {
        DiskReading {
            spare_bytes: node.disk.space.borrow().spare_bytes(),
            arrived_bytes: node.blobs.files.added_bytes() + 2 * node.counts.logged_bytes.get(),
        }
    }
}

/// Checks each reading of the disk, and pauses the transfers if the disk needs the space of their copy. Runs
/// as long as the node.
pub async fn guard_transfers(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let disk = &node.disk;
    let mut readings = disk.space.subscribe();
    let mut start = DiskReading::of(&node);
    let mut last_running = Instant::now();

    while readings.changed().await.is_ok() && !node.is_stopping() {
        let is_running = disk.transfers.is_running();
        if is_running {
            last_running = Instant::now();
        }
        if disk.transfers.completed.swap(0, Ordering::Relaxed) > 0 || last_running.elapsed() > ABANDONED_AFTER
        {
            disk.findings.lock().unwrap().transfer_does_not_fit = false;
        }

        if is_running || member.engine.offered().mark().is_some() {
            if !needs_frozen_space(disk) {
                continue;
            }
            let wanted_bytes = if is_running { plan_next_attempt(&node, start) } else { 0 };
            pause(&node, member, wanted_bytes).await;
            last_running = Instant::now();
        }

        // The next transfer is measured from here.
        start = DiskReading::of(&node);
        disk.transfers.read_bytes.store(0, Ordering::Relaxed);
    }
}

/// Returns the bytes to free for the next attempt. If a whole transfer cannot fit, raises the alert and
/// returns 0.
fn plan_next_attempt(node: &Node, start: DiskReading) -> u64 {
    let disk = &node.disk;
    let progress =
        disk.transfers.read_bytes.load(Ordering::Relaxed) as f64 / disk.reading().frozen.total_bytes as f64;
    // The allowance leaves two margins, of which the transfer may use one.
    let margin = margin(disk.space.borrow().low_mark_bytes);
    let available_bytes = disk.allowance.left_bytes().map_or(0, |left| (left + margin).or_zero());

    let wanted_bytes = space_for_transfer(start, DiskReading::of(node), progress, available_bytes);
    disk.findings.lock().unwrap().transfer_does_not_fit = wanted_bytes.is_none();
    log::info!(wanted_bytes:?, available_bytes; "a snapshot begins again, because the disk needs the space that it holds");
    wanted_bytes.unwrap_or(0)
}

/// Estimates the space for the next attempt from the aborted one; `None` if a whole transfer cannot fit.
/// `progress` is the share of the copy that was sent between the two readings.
fn space_for_transfer(
    start: DiskReading,
    end: DiskReading,
    progress: f64,
    available_bytes: u64,
) -> Option<u64> {
    let used_bytes = (start.spare_bytes - end.spare_bytes).max(0) as f64;
    // Only incoming data grows with the length of the transfer. Other uses, such as rewritten tables, do not.
    let arrived_bytes = used_bytes.min((end.arrived_bytes - start.arrived_bytes) as f64);
    let needed_bytes = (used_bytes - arrived_bytes + arrived_bytes / progress.max(f64::EPSILON))
        .max(used_bytes * GROWTH_MIN);
    (needed_bytes <= available_bytes as f64).then(|| needed_bytes.min(used_bytes * GROWTH_MAX) as u64)
}

/// Ends all transfers, and allows none until the disk has `wanted_bytes` to spare, or `PAUSE_MAX` has passed.
async fn pause(node: &Node, member: &Member, wanted_bytes: u64) {
    let disk = &node.disk;
    disk.transfers.paused.send_replace(true);
    member.engine.inbox().complete([Input::CheckpointsPaused(true)]);
    disk.transfers.wanted_bytes.store(wanted_bytes, Ordering::Relaxed);
    sleep(PAUSE_MIN).await;

    // Retention aims at a whole margin more, but the database may keep half of that as garbage.
    let mut readings = disk.space.subscribe();
    let has_space = readings.wait_for(|space| {
        let target_bytes = wanted_bytes + margin(space.low_mark_bytes) / 2;
        wanted_bytes == 0 || space.spare_bytes() >= target_bytes.cast_signed()
    });
    if timeout(PAUSE_MAX, has_space).await.is_err() {
        disk.findings.lock().unwrap().transfer_does_not_fit = true;
    }

    disk.transfers.wanted_bytes.store(0, Ordering::Relaxed);
    disk.transfers.paused.send_replace(false);
    member.engine.inbox().complete([Input::CheckpointsPaused(false)]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_follows_from_the_progress_within_bounds() {
        let start = DiskReading { spare_bytes: 110, arrived_bytes: 0 };
        for (arrived_bytes, progress, expected) in [
            (100, 0.5, Some(200)),
            (900, 0.5, Some(200)),
            (20, 0.25, Some(160)),
            (100, 3.0, Some(125)),
            (100, 0.125, Some(400)),
            (100, 0.05, None),
            (100, 0.0, None),
        ] {
            let end = DiskReading { spare_bytes: 10, arrived_bytes };
            assert_eq!(
                space_for_transfer(start, end, progress, 1_000),
                expected,
                "{arrived_bytes} {progress}"
            );
        }
    }
}
