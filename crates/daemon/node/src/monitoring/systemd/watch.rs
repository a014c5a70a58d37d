//! The task that checks the running node, reports its phase and feeds the watchdog.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use replica::state::is_removed;
use sd_notify::NotifyState;
use tokio::time::{MissedTickBehavior, interval};

use super::{Phase, notify, stall::StallDetector};
use crate::{Node, monitoring::events};

/// Longest time for one step of a thread, unless a watchdog sets another.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval between checks, unless the watchdog must be fed more often.
const CHECK_PERIOD: Duration = Duration::from_secs(1);
/// The watchdog is fed several times in each of its periods, so that one late check causes no restart.
const FEEDS_PER_PERIOD: u32 = 4;

/// Reports changes of the phase, and feeds the watchdog while no thread is stalled. Runs until it is aborted.
/// It must run on a worker of the runtime, because it is the proof that the workers make progress.
///
/// A thread may stay at one step for as long as the watchdog's period. A card that takes 20 s for a sync is
/// within the 30 s of the packaged unit.
pub async fn watch(node: Arc<Node>) {
    let watchdog_period = sd_notify::watchdog_enabled();
    let limit = watchdog_period.unwrap_or(STALL_TIMEOUT);
    let feed_every = limit / FEEDS_PER_PERIOD;
    let mut ticks = interval(CHECK_PERIOD.min(feed_every));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    let mut engine = StallDetector::new(Instant::now());
    let mut sync = StallDetector::new(Instant::now());
    let mut fed_at: Option<Instant> = None;
    let mut reported_text = String::new();
    let mut stalled_before = None;
    loop {
        ticks.tick().await;
        let now = Instant::now();

        if knows_of_its_removal(&node) {
            node.removal.set_certain();
        }
        let phase = Phase::of(&node);
        let text = phase.to_string();
        if text != reported_text {
            notify(&phase, None);
            reported_text = text;
        }

        let stalled_part = node.member().and_then(|member| {
            let engine_waits = engine.observe(now, member.engine.watchdog().step());
            let sync_waits = sync.observe(now, member.engine.sync_watchdog().step());
            node.disk.set_waits(sync_waits);
            if engine_waits >= limit { Some("consensus") } else { (sync_waits >= limit).then_some("disk") }
        });
        if stalled_part != stalled_before {
            match stalled_part {
                Some(part) => {
                    log::error!(
                        message_id = events::STALLED, part, seconds = limit.as_secs();
                        "a part of this node is stalled; a watchdog would now restart it"
                    )
                }
                None => log::warn!("no part of this node is stalled any more"),
            }
            stalled_before = stalled_part;
        }

        if watchdog_period.is_some()
            && stalled_part.is_none()
            && fed_at.is_none_or(|fed_at| now - fed_at >= feed_every)
        {
            let _ = sd_notify::notify(&[NotifyState::Watchdog]);
            fed_at = Some(now);
        }
    }
}

/// Whether this node's own state records its removal. That is so if the node was up when it was removed.
fn knows_of_its_removal(node: &Node) -> bool {
    let is_out = node.member().is_some_and(|member| !member.engine.status().membership.contains(node.id));
    is_out && is_removed(&*node.state.get(), node.id).unwrap_or(false)
}
