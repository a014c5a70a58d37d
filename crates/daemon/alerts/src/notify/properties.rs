//! The planner and the retries together, in simulated time: scenarios, and seeded runs with changes of
//! leader, lost log entries and failing receivers.

use std::{collections::BTreeMap, time::Duration};

use replica::{
    WallTime,
    state::{Notification, Progress},
};

use super::{
    http::DeliveryError,
    plan::{ActiveAlert, NotificationPlanner, OUTBOX_MAX, Observation},
    reminders::Reminders,
    response::ErrorResponse,
    retry::DeliveryAttempts,
};

const STEP_S: u64 = 5;
const AFTER: Duration = Duration::from_secs(120);
const HOUR_S: u64 = 3_600;

/// A simulated cluster with one receiver.
#[derive(Default)]
struct World {
    now_s: u64,
    up_since_s: u64,
    /// The boards that are down, and since when. A name that starts with `full` gets the critical `disk-full`
    /// instead of `board-down`, and the alert of `hung` is urgent.
    down: BTreeMap<String, u64>,
    /// While true, no alert can be checked.
    is_unknown: bool,
    /// The error with which every delivery fails; `None` while the receiver works.
    failure: Option<DeliveryError>,
    /// While true, no change of `progress` can be committed.
    loses_entries: bool,
    progress: Progress,
    /// The number of log entries committed so far.
    entries: usize,
    planner: NotificationPlanner,
    reminders: Reminders,
    attempts: DeliveryAttempts,
    /// The delivered notifications, each with its time in seconds.
    received: Vec<(u64, Notification)>,
}

impl World {
    /// Returns a world whose boards have been up for an hour.
    fn new() -> World {
        let mut world = World { now_s: HOUR_S, ..World::default() };
        world.run(STEP_S);
        world
    }

    fn set_down(&mut self, board: &str, is_down: bool) {
        if is_down {
            self.down.entry(board.into()).or_insert(self.now_s);
        } else {
            self.down.remove(board);
        }
    }

    /// Discards everything that a leader keeps only in memory.
    fn change_leader(&mut self) {
        (self.planner, self.reminders, self.attempts) = Default::default();
    }

    /// Stores the progress, with a log entry if it has changed. Returns false if that entry is lost.
    fn commit(&mut self, progress: Progress) -> bool {
        if progress != self.progress {
            if self.loses_entries {
                return false;
            }
            self.entries += 1;
        }
        assert!(progress.outbox.len() <= OUTBOX_MAX);
        self.progress = progress;
        true
    }

    /// Advances the time in steps. Each step sends one notification at most, whose result the next step
    /// stores.
    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds / STEP_S {
            self.now_s += STEP_S;
            let active_alert = |(board, since_s): (&String, &u64)| ActiveAlert {
                alert: if board.starts_with("full") { "disk-full" } else { "board-down" }.into(),
                subject: board.clone(),
                message: String::new(),
                since_ms: Some(since_s * 1_000),
                is_urgent: board == "hung",
            };
            let is_unknown = self.is_unknown;
            let active_alerts: Vec<_> = self.down.iter().filter(|_| !is_unknown).map(active_alert).collect();
            let now = Observation {
                at: Duration::from_secs(self.now_s),
                wall_ms: self.now_s * 1_000,
                uptime: Duration::from_secs(self.now_s - self.up_since_s),
                active_alerts: &active_alerts,
                is_unknown: &|_, _| is_unknown,
            };

            let mut progress = self.progress.clone();
            self.attempts.settle(&mut progress);
            self.planner.plan(&mut progress, AFTER, &now);
            self.reminders.plan(&mut progress, AFTER, &now);
            if !self.commit(progress) {
                continue;
            }

            let Some(next) = self.attempts.due(&self.progress, now.at).cloned() else { continue };
            self.attempts.record_result(
                next.number,
                self.failure.clone().map_or(Ok(()), Err),
                now.at,
                WallTime { ms: now.wall_ms, is_certain: true },
            );
            if self.failure.is_none() {
                self.received.push((self.now_s, next));
            }
        }
    }

    /// Takes the board `pi` down and up again, for as many whole cycles as fit into `total_s`.
    fn flap(&mut self, down_s: u64, up_s: u64, total_s: u64) {
        for _ in 0..total_s / (down_s + up_s) {
            self.set_down("pi", true);
            self.run(down_s);
            self.set_down("pi", false);
            self.run(up_s);
        }
    }

    /// The hours since the first step at which messages about this board arrived.
    fn hours(&self, board: &str) -> Vec<u64> {
        let messages = self.received.iter().filter(|(_, notification)| notification.subject == board);
        messages.map(|(at_s, _)| at_s / HOUR_S - 1).collect()
    }

    /// Returns for each delivered notification whether it was `firing` (true) or `resolved` (false).
    fn states(&self) -> Vec<bool> {
        self.received.iter().map(|(_, notification)| notification.is_firing).collect()
    }
}

#[test]
fn outage_is_reported_on_time_and_a_restart_is_not() {
    let mut world = World::new();
    world.flap(60, HOUR_S, 2 * (HOUR_S + 60));
    assert_eq!(world.entries, 0);

    let begun = world.now_s + STEP_S;
    world.flap(600, 600, 1_200);
    let times: Vec<u64> = world.received.iter().map(|(at, _)| at - begun).collect();
    assert_eq!((world.states(), times), (vec![true, false], vec![120, 660]));
}

#[test]
fn urgent_alert_is_sent_before_the_watchdog_strikes() {
    let mut world = World::new();
    world.set_down("hung", true);
    world.run(20);
    assert!(world.received.is_empty());
    world.run(STEP_S);
    assert_eq!(world.states(), [true]);
}

#[test]
fn flapping_is_reported_without_a_flood() {
    for (down_s, up_s, messages) in [(5, 10, 2), (30, 30, 2), (30, 600, 2), (180, 180, 4), (600, 900, 4)] {
        let mut world = World::new();
        world.flap(down_s, up_s, 24 * HOUR_S);
        world.run(HOUR_S);
        assert_eq!(world.states(), [true, false, true, false][..messages], "{down_s} s down, {up_s} s up");
    }
}

#[test]
fn unchecked_alert_is_not_resolved() {
    let mut world = World::new();
    world.set_down("pi", true);
    world.run(300);
    world.is_unknown = true;
    world.run(HOUR_S);
    world.change_leader();
    world.run(HOUR_S);
    assert_eq!(world.states(), [true]);
}

#[test]
fn new_leaders_do_not_restart_the_wait() {
    let mut world = World::new();
    world.set_down("pi", true);
    for _ in 0..3 {
        world.change_leader();
        world.run(50);
    }
    assert_eq!(world.states(), [true]);
}

#[test]
fn slow_boot_is_no_outage() {
    let mut world = World::new();
    world.set_down("late", true);
    world.set_down("dead", true);
    world.now_s += HOUR_S;
    world.up_since_s = world.now_s;
    world.change_leader();

    world.run(280);
    world.set_down("late", false);
    world.run(HOUR_S);
    assert_eq!((world.states(), &world.received[0].1.subject[..]), (vec![true], "dead"));
}

#[test]
fn failure_soon_after_the_boot_is_reported_on_time() {
    let mut world = World::new();
    world.up_since_s = world.now_s;
    world.run(30);
    world.set_down("pi", true);
    world.run(130);
    assert_eq!(world.states(), [true]);
}

#[test]
fn only_critical_alerts_are_repeated_daily_whoever_leads() {
    for term_h in [1, 25, 50] {
        let mut world = World::new();
        for board in ["full", "full too", "pi"] {
            world.set_down(board, true);
        }
        world.run(600);
        for _ in 0..50 / term_h {
            world.change_leader();
            world.run(term_h * HOUR_S);
        }

        world.set_down("full", false);
        world.run(24 * HOUR_S);
        assert_eq!(world.hours("full"), [0, 24, 48, 50]);
        assert_eq!(world.hours("full too"), [0, 24, 48, 72]);
        assert_eq!(world.hours("pi"), [0]);
    }
}

#[test]
fn missed_reminders_are_made_up_for_once() {
    let obstacles: [fn(&mut World); 3] = [
        |world| world.failure = Some(DeliveryError::Timeout),
        |world| world.loses_entries = true,
        |world| world.is_unknown = true,
    ];
    for obstacle in obstacles {
        for has_new_leader in [false, true] {
            let mut world = World::new();
            world.set_down("full", true);
            world.run(HOUR_S);

            obstacle(&mut world);
            world.run(49 * HOUR_S);

            (world.failure, world.loses_entries, world.is_unknown) = Default::default();
            if has_new_leader {
                world.change_leader();
            }
            world.run(2 * HOUR_S);
            assert_eq!(world.hours("full"), [0, 50]);
        }
    }
}

#[test]
fn delivery_dated_in_the_future_skips_no_reminder() {
    let mut world = World::new();
    world.set_down("full", true);
    world.run(HOUR_S);
    world.is_unknown = true;
    world.run(49 * HOUR_S);
    world.is_unknown = false;

    world.progress.last_success = Some(WallTime { ms: 1_000 * HOUR_S * 1_000, is_certain: false });
    world.change_leader();
    world.run(2 * HOUR_S);
    assert_eq!(world.hours("full"), [0, 50]);
}

fn status(status: u16, retry_after_s: u64) -> DeliveryError {
    DeliveryError::Status(ErrorResponse {
        status,
        reason: String::new(),
        retry_after: Duration::from_secs(retry_after_s),
    })
}

#[test]
fn nothing_is_sent_during_a_pause() {
    let mut world = World { failure: Some(status(429, HOUR_S)), ..World::new() };
    world.set_down("pi", true);
    // The sixth pause drops the message, and holds up the next one.
    world.run(5 * HOUR_S + 200);
    assert_eq!(world.progress.dropped, 1);

    world.failure = None;
    world.set_down("pi", false);
    world.run(HOUR_S - 200);
    assert!(world.received.is_empty());

    let mut other = DeliveryAttempts::default();
    other.pause_like(&world.attempts);
    assert!(other.due(&world.progress, Duration::from_secs(world.now_s)).is_none());

    world.run(200);
    assert_eq!(world.states(), [false]);
}

#[test]
fn retries_write_nothing_and_rejected_messages_do_not_block() {
    for (failure, seconds, dropped) in
        [(DeliveryError::Timeout, 24 * HOUR_S, 0), (status(400, 0), 200, 1), (status(500, 0), 7 * HOUR_S, 1)]
    {
        let mut world = World { failure: Some(failure), ..World::new() };
        world.set_down("pi", true);
        world.run(seconds);
        assert_eq!((world.progress.dropped, world.entries as u64), (dropped, 2 + dropped));
        assert!(world.progress.failure.is_some());

        world.failure = None;
        world.set_down("pi", false);
        world.run(300);
        assert_eq!(world.states(), [true, false][dropped as usize..]);
        assert!(world.progress.failure.is_none());
    }
}

#[test]
fn receiver_ends_up_with_the_truth() {
    let mut repeats = 0;
    let mut dropped = 0;
    for seed in 1..=15u64 {
        let mut random = fastrand::Rng::with_seed(seed);
        // Some runs have a receiver that is down for long, and enough boards to fill its outbox.
        let is_crowded = seed.is_multiple_of(8);
        let mut world = World::new();
        let mut leaders = 0;
        for _ in 0..300 {
            match random.u64(..8) {
                0 => {
                    world.change_leader();
                    leaders += 1;
                }
                1 => world.failure = (is_crowded || random.u64(..3) == 0).then_some(DeliveryError::Timeout),
                2 => world.loses_entries = random.u64(..4) == 0,
                3 => world.is_unknown = random.u64(..4) == 0,
                _ => {
                    let board = random.u64(..if is_crowded { 30 } else { 3 }).to_string();
                    world.set_down(&board, !world.down.contains_key(&board));
                }
            }
            world.run(STEP_S << random.u64(..6));
        }

        world.failure = None;
        world.loses_entries = false;
        world.is_unknown = false;
        world.run(HOUR_S);

        let mut received: Vec<_> = world.received.iter().map(|(_, notification)| notification).collect();
        received.dedup();
        let repeated = world.received.len() - received.len();
        assert!(repeated <= leaders, "seed {seed}");
        assert!(received.is_sorted_by(|first, second| first.number < second.number), "seed {seed}");
        assert_eq!(received.len() as u64 + world.progress.dropped, world.progress.enqueued, "seed {seed}");
        assert!(is_crowded || world.progress.dropped == 0, "seed {seed}");

        let mut firing = BTreeMap::new();
        for notification in received {
            let was_firing = firing.insert(&notification.subject, notification.is_firing).unwrap_or(false);
            assert_ne!(was_firing, notification.is_firing, "seed {seed}");
        }
        firing.retain(|_, is_firing| *is_firing);
        assert!(firing.into_keys().eq(world.down.keys()), "seed {seed}");

        repeats += repeated;
        dropped += world.progress.dropped;
    }
    assert!(repeats > 0 && dropped > 0, "the runs reach both: {repeats} repeats, {dropped} dropped");
}
