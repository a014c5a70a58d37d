//! The uploads that this node has refused to each camera since that camera's last picture.
//!
//! The next picture may arrive at another board. So the refusals name the picture that they follow, and
//! whoever evaluates them compares that with the replicated state. Time is an argument, and nothing here
//! reads or writes a disk.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use proto::v1 as wire;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Refusals are forgotten this long after the last one. A camera that detects motion may pause for a night.
const STREAK_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
const CAUSE_MAX_CHARS: usize = 200;
/// Refusals whose camera is being looked up. Further ones are not counted, so that a slow disk holds few
/// threads.
const LOOKUPS_MAX: usize = 8;

#[derive(Debug)]
pub struct CameraRefusals {
    /// The streaks by camera name. Only cameras that the state knows are recorded, which bounds the map.
    streaks: Mutex<BTreeMap<String, Streak>>,
    lookups: Arc<Semaphore>,
}

/// The refusals of one camera without a stored picture between them.
#[derive(Debug)]
struct Streak {
    /// The time of the picture that these refusals follow.
    last_picture_ms: u64,
    count: u64,
    first: Instant,
    last: Instant,
    /// The cause of the latest refusal.
    cause: String,
}

impl Default for CameraRefusals {
    fn default() -> CameraRefusals {
        CameraRefusals { streaks: Mutex::default(), lookups: Arc::new(Semaphore::new(LOOKUPS_MAX)) }
    }
}

impl CameraRefusals {
    /// Returns a permit to look up a camera in the state; `None` if too many lookups are running.
    pub fn begin_lookup(&self) -> Option<OwnedSemaphorePermit> {
        self.lookups.clone().try_acquire_owned().ok()
    }

    /// Counts a refusal. The count restarts if the camera's last picture has changed, or its streak has
    /// expired.
    pub fn record(&self, camera: String, last_picture_ms: u64, cause: &str, now: Instant) {
        let mut streaks = self.streaks.lock().unwrap();
        streaks.retain(|_, streak| streak.is_recent(now));

        let earlier = streaks.get(&camera).filter(|streak| streak.last_picture_ms == last_picture_ms);
        let streak = Streak {
            last_picture_ms,
            count: earlier.map_or(1, |streak| streak.count + 1),
            first: earlier.map_or(now, |streak| streak.first),
            last: now,
            // The cause may quote the client, and ends up on terminals.
            cause: cause.chars().filter(|c| !c.is_control()).take(CAUSE_MAX_CHARS).collect(),
        };
        streaks.insert(camera, streak);
    }

    pub fn to_wire(&self, now: Instant) -> Vec<wire::CameraRefusals> {
        let streaks = self.streaks.lock().unwrap();
        let recent = streaks.iter().filter(|(_, streak)| streak.is_recent(now));
        recent
            .map(|(camera, streak)| wire::CameraRefusals {
                camera: camera.clone(),
                last_picture_ms: streak.last_picture_ms,
                count: streak.count,
                first_ms_ago: now.duration_since(streak.first).as_millis() as u64,
                last_ms_ago: now.duration_since(streak.last).as_millis() as u64,
                cause: streak.cause.clone(),
            })
            .collect()
    }
}

impl Streak {
    fn is_recent(&self, now: Instant) -> bool {
        now.duration_since(self.last) < STREAK_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn picture_or_long_pause_starts_a_new_count() {
        let refusals = CameraRefusals::default();
        let mut now = Instant::now();
        let second = Duration::from_secs(1);
        for (pause, last_picture_ms, count) in
            [(second, 0, 1), (second, 0, 2), (second, 7, 1), (second, 7, 2), (STREAK_TIMEOUT, 7, 1)]
        {
            now += pause;
            refusals.record("front".into(), last_picture_ms, "", now);
            let reported = &refusals.to_wire(now + second)[0];
            assert_eq!(
                (reported.count, reported.first_ms_ago, reported.last_ms_ago),
                (count, count * 1_000, 1_000)
            );
        }
        assert!(refusals.to_wire(now + STREAK_TIMEOUT).is_empty());
    }

    #[test]
    fn causes_and_lookups_are_bounded() {
        let refusals = CameraRefusals::default();
        let now = Instant::now();
        refusals.record("front".into(), 0, &"é\x1b".repeat(CAUSE_MAX_CHARS + 1), now);
        assert_eq!(refusals.to_wire(now)[0].cause, "é".repeat(CAUSE_MAX_CHARS));

        let permits: Vec<_> = (0..=LOOKUPS_MAX).filter_map(|_| refusals.begin_lookup()).collect();
        assert_eq!(permits.len(), LOOKUPS_MAX);
    }
}
