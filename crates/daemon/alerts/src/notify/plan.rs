//! Decides which notifications a receiver gets. Pure: time is an argument.
//!
//! - An alert is announced once it has lasted for `after`, a setting of the receiver. Short outages that
//!   follow each other add up.
//! - It is resolved once it has been over for a hold time, which grows to twice the longest pause after which
//!   it came back. So a flapping board is reported, and causes no flood.
//! - An alert that could not be checked is neither announced nor resolved.
//! - For each alert, `firing` and `resolved` alternate in the outbox, also when it is full.
//!
//! Only [`Progress`] is durable. The planner's own memory affects when a notification is due, never whether
//! it is a duplicate.

use std::{collections::BTreeMap, time::Duration};

use replica::state::{Notification, Progress, SentAlert};

use super::message::resolved_text;

/// The most notifications that may wait for one receiver.
pub const OUTBOX_MAX: usize = 64;
/// The most alerts that may be firing for one receiver. Further ones wait until one is resolved.
const ANNOUNCED_MAX: usize = 512;
/// The hold time begins as half of `after`, within these bounds.
const HOLD_MIN: Duration = Duration::from_secs(3);
const HOLD_MAX: Duration = Duration::from_secs(60);
/// An alert that returns within ten times `after`, within these bounds, is flapping.
const FLAP_WINDOW_MIN: Duration = Duration::from_secs(20);
const FLAP_WINDOW_MAX: Duration = Duration::from_secs(3_600);
/// The upper limit of `boot_grace`.
const BOOT_GRACE_MAX: Duration = Duration::from_secs(300);
/// An alert that begins this soon after the boot counts as present since the boot.
const BOOT_MARGIN: Duration = Duration::from_secs(10);
/// The most that an urgent alert waits. The watchdog restarts a node whose disk hangs after a minute.
const URGENT_AFTER_MAX: Duration = Duration::from_secs(20);
/// Of a longer time between two observations, only this much counts towards `after`.
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// An alert that holds now.
#[derive(Clone, Debug)]
pub struct ActiveAlert {
    pub alert: String,
    pub subject: String,
    pub message: String,
    pub since_ms: Option<u64>,
    /// Whether the alert waits at most `URGENT_AFTER_MAX`, because its sender may not run for much longer.
    pub is_urgent: bool,
}

/// The alerts and the clocks at one moment.
pub struct Observation<'a> {
    /// The time on the monotonic clock.
    pub at: Duration,
    pub wall_ms: u64,
    /// Time since the boards may have been switched on.
    pub uptime: Duration,
    pub active_alerts: &'a [ActiveAlert],
    /// Whether an alert with this name and subject could not be checked.
    pub is_unknown: &'a dyn Fn(&str, &str) -> bool,
}

/// Tracks how long each alert has been active or over, for one outbox.
#[derive(Default)]
pub struct NotificationPlanner {
    /// The episodes, by the alert's name and subject.
    episodes: BTreeMap<(String, String), Episode>,
    has_observed: bool,
}

/// The recent history of one alert.
#[derive(Default)]
struct Episode {
    is_active: bool,
    /// While the alert is active, the time of the last observation; otherwise, since when it is known to be
    /// over.
    at: Duration,
    /// How long the alert has been active in total since it was last resolved.
    lasted: Duration,
    since_ms: u64,
    /// The hold time that the alert's flapping calls for, before `plan` applies the bounds.
    hold: Duration,
}

impl NotificationPlanner {
    /// Adds the notifications that are due to `progress`. If the caller cannot store that, the next call adds
    /// them again.
    pub fn plan(&mut self, progress: &mut Progress, after: Duration, now: &Observation) {
        let flap_window = after.saturating_mul(10).clamp(FLAP_WINDOW_MIN, FLAP_WINDOW_MAX);
        self.observe(progress, flap_window, now);
        let hold =
            |episode: &Episode| episode.hold.max((after / 2).clamp(HOLD_MIN, HOLD_MAX)).min(flap_window);

        // Resolve the announced alerts that have been over for their hold time.
        for announced in progress.announced.clone() {
            let SentAlert { alert, subject, .. } = &announced;
            let Some(episode) = self.episodes.get_mut(&(alert.clone(), subject.clone())) else { continue };
            let is_over = !episode.is_active && now.at - episode.at >= hold(episode);
            let ended_ms = now.wall_ms.saturating_sub((now.at - episode.at).as_millis() as u64);
            if is_over && enqueue(progress, &announced, false, resolved_text(alert, subject, ended_ms)) {
                progress.announced.retain(|other| *other != announced);
                episode.lasted = Duration::ZERO;
            }
        }

        // Announce the active alerts that have lasted long enough.
        let is_booting = now.uptime < boot_grace(after);
        for ActiveAlert { alert, subject, message, is_urgent, .. } in now.active_alerts {
            let episode = &self.episodes[&(alert.clone(), subject.clone())];
            let age = Duration::from_millis(now.wall_ms.saturating_sub(episode.since_ms));
            if is_booting && age + BOOT_MARGIN >= now.uptime {
                continue;
            }

            let is_due = episode.lasted >= if *is_urgent { after.min(URGENT_AFTER_MAX) } else { after };
            if is_due && !is_announced(progress, alert, subject) && progress.announced.len() < ANNOUNCED_MAX {
                let since_ms = episode.since_ms;
                let hold_s = hold(episode).as_secs();
                let announced =
                    SentAlert { alert: alert.clone(), subject: subject.clone(), since_ms, hold_s };
                if enqueue(progress, &announced, true, message.clone()) {
                    progress.announced.push(announced);
                }
            }
        }
    }

    /// Updates the episodes with an observation, and forgets the unannounced ones that have been over for
    /// longer than `flap_window`.
    fn observe(&mut self, progress: &Progress, flap_window: Duration, now: &Observation) {
        let holds = |key: &(String, String)| {
            now.active_alerts.iter().any(|active| (&active.alert, &active.subject) == (&key.0, &key.1))
        };
        for (key, episode) in &mut self.episodes {
            let elapsed = now.at - episode.at;
            let is_active = holds(key);
            if episode.is_active {
                episode.lasted += elapsed.min(INTERVAL_MAX);
            } else if is_active {
                episode.hold = episode.hold.max(2 * elapsed);
            }
            if episode.is_active || is_active || (now.is_unknown)(&key.0, &key.1) {
                episode.at = now.at;
            }
            episode.is_active = is_active;
        }

        // Take over the alerts that were announced by an earlier leader, or before a restart.
        for SentAlert { alert, subject, since_ms, hold_s } in &progress.announced {
            let key = (alert.clone(), subject.clone());
            let is_active = holds(&key);
            let hold = Duration::from_secs(*hold_s);
            let inherited =
                Episode { is_active, at: now.at, since_ms: *since_ms, hold, ..Episode::default() };
            self.episodes.entry(key).or_insert(inherited);
        }

        for active in now.active_alerts {
            let since_ms = active.since_ms.unwrap_or(now.wall_ms);
            // A new leader does not wait all over again. Later on, the wall clock decides nothing: it may
            // jump.
            let lasted = if self.has_observed { 0 } else { now.wall_ms.saturating_sub(since_ms) };
            let lasted = Duration::from_millis(lasted);
            let new = Episode { is_active: true, at: now.at, lasted, since_ms, hold: Duration::ZERO };
            let episode = self.episodes.entry((active.alert.clone(), active.subject.clone())).or_insert(new);
            if episode.lasted.is_zero() {
                episode.since_ms = since_ms;
            }
        }

        self.episodes.retain(|(alert, subject), episode| {
            now.at - episode.at <= flap_window || is_announced(progress, alert, subject)
        });
        self.has_observed = true;
    }
}

/// Returns how long after a boot the alerts that have been present since then are held back. This gives slow
/// boards and cameras time to come up.
pub fn boot_grace(after: Duration) -> Duration {
    (after.saturating_mul(5) / 2).min(BOOT_GRACE_MAX)
}

/// Whether the alert's last notification, delivered or not, says that it is firing.
pub fn is_announced(progress: &Progress, alert: &str, subject: &str) -> bool {
    progress.announced.iter().any(|sent| sent.alert == alert && sent.subject == subject)
}

/// Appends a notification to the outbox. Returns false if the outbox is full and no room can be made.
pub fn enqueue(progress: &mut Progress, announced: &SentAlert, is_firing: bool, message: String) -> bool {
    if progress.outbox.len() >= OUTBOX_MAX && !drop_oldest_pair(progress) {
        return false;
    }

    progress.enqueued += 1;
    let number = progress.enqueued;
    let alert = announced.alert.clone();
    let subject = announced.subject.clone();
    progress.outbox.push(Notification {
        number,
        alert,
        subject,
        is_firing,
        message,
        since_ms: announced.since_ms,
    });
    true
}

/// Drops both notifications of the oldest alert that began and ended undelivered, and returns whether there
/// was one. The outbox's first notification stays, because it may be in flight.
fn drop_oldest_pair(progress: &mut Progress) -> bool {
    let outbox = &mut progress.outbox;
    let pair = (1..outbox.len()).filter(|first| outbox[*first].is_firing).find_map(|first| {
        let Notification { alert, subject, .. } = &outbox[first];
        let is_same = |other: &usize| outbox[*other].alert == *alert && outbox[*other].subject == *subject;
        Some((first, (first + 1..outbox.len()).find(is_same)?))
    });
    let Some((firing, resolved)) = pair else { return false };

    outbox.remove(resolved);
    outbox.remove(firing);
    progress.dropped += 2;
    true
}
