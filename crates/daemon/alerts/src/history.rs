//! Records when this node saw members, the leader, cameras, buckets and mirrors change.
//! Times come from its monotonic clock, so a wrong wall clock does not affect them. Does no I/O.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use raft::NodeId;
use replica::{WallTime, state::MirrorStatus};
use rules::health::thresholds::ELECTION_MAX;

use crate::{
    facts::{BucketFacts, CameraFacts, DataFacts, MirrorFacts, is_short},
    state_facts::{StateFacts, StoredBucket},
};

/// For this long after a start or an outage, new files may be old ones that the node replays or fetches.
const CATCH_UP: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct ChangeHistory {
    last_up: BTreeMap<NodeId, Instant>,
    /// `None` while this node knows a leader.
    leaderless_since: Option<Instant>,
    /// Since when this node has known a leader. It is cleared only after `ELECTION_MAX` without one.
    serving_since: Option<Instant>,
    cameras: BTreeMap<String, EventTimer<Vec<WallTime>>>,
    buckets: BTreeMap<String, EventTimer<StoredBucket>>,
    mirrors: BTreeMap<String, EventTimer<MirrorStatus>>,
}

/// The latest observation of a camera, bucket or mirror, and the time of its last event: a new file, an
/// early deletion, or progress, respectively.
#[derive(Debug)]
struct EventTimer<T> {
    last: T,
    /// The time of the last event, or of the first observation if there was no event yet.
    since: Instant,
    saw_event: bool,
}

impl<T> EventTimer<T> {
    /// Returns the timer after the observation `last`. `is_event` gets the previous observation, and says
    /// whether an event has happened since.
    fn next(
        before: Option<EventTimer<T>>,
        last: T,
        now: Instant,
        is_event: impl Fn(&T) -> bool,
    ) -> EventTimer<T> {
        match before {
            Some(before) if is_event(&before.last) => EventTimer { last, since: now, saw_event: true },
            Some(before) => EventTimer { last, ..before },
            None => EventTimer { last, since: now, saw_event: false },
        }
    }
}

impl ChangeHistory {
    /// Records which members are up, given as `(id, is_up)`. Forgets those that are no longer listed.
    pub fn observe_members(&mut self, members: impl Iterator<Item = (NodeId, bool)>, now: Instant) {
        let last_up =
            |(id, is_up): (NodeId, bool)| Some((id, if is_up { now } else { *self.last_up.get(&id)? }));
        self.last_up = members.filter_map(last_up).collect();
    }

    pub fn observe_leader(&mut self, is_known: bool, now: Instant) {
        if is_known {
            self.leaderless_since = None;
            self.serving_since.get_or_insert(now);
        } else if now - *self.leaderless_since.get_or_insert(now) >= ELECTION_MAX {
            self.serving_since = None;
        }
    }

    /// Updates the timers of all cameras, buckets and mirrors, and drops those that are no longer listed.
    pub fn observe_state(&mut self, state_facts: &StateFacts, now: Instant) {
        let is_caught_up = self.serving(now) >= CATCH_UP;

        let mut cameras = std::mem::take(&mut self.cameras);
        for camera in &state_facts.cameras {
            let name = &camera.camera.name;
            let writes = &camera.watch.last_writes;
            // Emptying a folder removes its time from the list. Only a new time means that a file arrived.
            let has_arrived = |before: &Vec<WallTime>| {
                before != writes && writes.iter().any(|write| !before.contains(write))
            };
            let mut timer = EventTimer::next(cameras.remove(name), writes.clone(), now, has_arrived);
            timer.saw_event &= is_caught_up;
            self.cameras.insert(name.clone(), timer);
        }

        let mut buckets = std::mem::take(&mut self.buckets);
        for bucket in &state_facts.buckets {
            // Rules delete the oldest value first. If that one was not due, none was.
            let is_early = |before: &StoredBucket| {
                bucket.deleted_values > before.deleted_values
                    && is_short(age_s(state_facts, before), bucket.keep_s.min(before.keep_s))
            };
            let timer = EventTimer::next(buckets.remove(&bucket.name), bucket.clone(), now, is_early);
            self.buckets.insert(bucket.name.clone(), timer);
        }

        let mut mirrors = std::mem::take(&mut self.mirrors);
        for status in &state_facts.mirrors {
            let name = &status.mirror.settings.name;
            let complete = status.mirror.position.complete();
            let was_idle_or_advanced = |before: &MirrorStatus| {
                before.worker.is_some() && before.waiting_since.is_none()
                    || before.mirror.position.complete() < complete
            };
            let mut timer = EventTimer::next(mirrors.remove(name), status.clone(), now, was_idle_or_advanced);
            timer.saw_event &= is_caught_up;
            self.mirrors.insert(name.clone(), timer);
        }
    }

    /// Returns the time since each member was last seen up. Members that never were are absent.
    pub fn last_up(&self, now: Instant) -> BTreeMap<NodeId, Duration> {
        self.last_up.iter().map(|(id, at)| (*id, now - *at)).collect()
    }

    /// Returns for how long this node has known no leader; zero if it knows one.
    pub fn leaderless(&self, now: Instant) -> Duration {
        self.leaderless_since.map_or(Duration::ZERO, |since| now - since)
    }

    /// Returns for how long this node has known a leader, short elections aside; zero during an outage.
    pub fn serving(&self, now: Instant) -> Duration {
        self.serving_since.map_or(Duration::ZERO, |since| now - since)
    }

    /// Combines the facts from the state with their timers. `state_facts` must be the value that was last
    /// passed to `observe_state`.
    pub fn data(&self, state_facts: &StateFacts, now: Instant) -> DataFacts {
        let cameras = state_facts.cameras.iter().map(|entry| {
            let timer = &self.cameras[&entry.camera.name];
            CameraFacts {
                name: entry.camera.name.clone(),
                limit_s: rules::silence_limit_s(entry.watch.limit_s),
                is_limit_set: entry.camera.silent_after_s.is_some(),
                added: entry.camera.added,
                last_write: entry.watch.last_writes.iter().max().copied(),
                quiet: now - timer.since,
                saw_arrival: timer.saw_event,
                clock: entry.clock,
            }
        });

        let buckets = self.buckets.values().map(|timer| BucketFacts {
            name: timer.last.name.clone(),
            keep_s: timer.last.keep_s,
            oldest_s: age_s(state_facts, &timer.last),
            quiet: now - timer.since,
            saw_early_deletion: timer.saw_event,
        });

        let mirrors = self.mirrors.iter().map(|(name, timer)| MirrorFacts {
            name: name.clone(),
            limit_s: timer.last.mirror.settings.alert_after_s,
            has_worker: timer.last.worker.is_some(),
            is_waiting: timer.last.waiting_since.is_some(),
            stuck: now - timer.since,
            saw_progress: timer.saw_event,
            proof: timer.last.mirror.proof.clone(),
        });

        DataFacts {
            mirrors: mirrors.collect(),
            cameras: cameras.collect(),
            buckets: buckets.collect(),
            evictable_bytes: state_facts.evictable_bytes,
            purged: state_facts.purged.clone(),
            last_backup_ms: state_facts.last_backup_ms,
            backup_findings: state_facts.backup_findings.clone(),
            protected_backups: state_facts.protected_backups.clone(),
        }
    }
}

/// The age that the bucket's oldest value has, or would have, at the time of `state_facts`.
fn age_s(state_facts: &StateFacts, bucket: &StoredBucket) -> u64 {
    state_facts.expiry_time.saturating_add_signed(bucket.oldest_at.saturating_neg())
}

#[cfg(test)]
mod tests {
    use replica::state::{Camera, CameraWatch};

    use super::*;
    use crate::state_facts::StoredCamera;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn arrival_counts_whatever_its_clock_says() {
        let mut history = ChangeHistory::default();
        let start = Instant::now();
        history.observe_leader(true, start);
        let mut quiet = |at_s: u32, writes: &[u64]| {
            let name = "front".into();
            let key_id = String::new();
            let added = WallTime::default();
            let camera = Camera { name, key_id, silent_after_s: None, added, request: None };
            let last_writes = writes.iter().map(|ms| WallTime { ms: *ms, is_certain: false }).collect();
            let watch = CameraWatch { last_writes, limit_s: 600 };
            let cameras = vec![StoredCamera { camera, watch, clock: Default::default() }];
            let state_facts = StateFacts { cameras, ..StateFacts::default() };
            let now = start + SECOND * at_s;
            history.observe_state(&state_facts, now);
            let camera = history.data(&state_facts, now).cameras.remove(0);
            (camera.quiet.as_secs(), camera.saw_arrival)
        };

        assert_eq!(quiet(0, &[800]), (0, false));
        assert_eq!(quiet(5, &[900]), (0, false), "the node catches up");
        assert_eq!(quiet(45, &[900]), (40, false));
        assert_eq!(quiet(50, &[5]), (0, true));
        assert_eq!(quiet(60, &[]), (10, true), "its files were deleted");
    }

    #[test]
    fn only_a_deletion_before_its_time_is_early() {
        let mut history = ChangeHistory::default();
        let now = Instant::now();
        let mut is_early = |expiry_time, deleted_values, oldest_at| {
            let name = "cams".into();
            let bucket = StoredBucket { name, keep_s: 1_000, deleted_values, oldest_revision: 1, oldest_at };
            let state_facts = StateFacts { buckets: vec![bucket], expiry_time, ..StateFacts::default() };
            history.observe_state(&state_facts, now);
            history.data(&state_facts, now).buckets[0].saw_early_deletion
        };

        assert!(!is_early(990, 3, 0));
        assert!(!is_early(1_000, 4, 950), "it was due, however young the next one is");
        assert!(!is_early(1_010, 4, 960), "a user deleted it");
        assert!(is_early(1_020, 5, 970));
    }

    #[test]
    fn outage_restarts_the_serving_time_and_an_election_does_not() {
        let mut history = ChangeHistory::default();
        let start = Instant::now();
        let mut serving = |at_s: u32, has_leader| {
            history.observe_leader(has_leader, start + SECOND * at_s);
            history.serving(start + SECOND * at_s).as_secs()
        };

        let observations =
            [(0, true), (100, false), (105, true), (200, false), (220, false), (230, true), (240, true)];
        assert_eq!(
            observations.map(|(at_s, has_leader)| serving(at_s, has_leader)),
            [0, 100, 105, 200, 0, 0, 10]
        );
    }
}
