//! Records when each camera's pictures arrive (level 8), and derives its *limit*: the pause between two
//! pictures after which the camera counts as silent.
//!
//! A camera has one record of bounded size. The record does not depend on the camera's folders, and deleting
//! or moving files leaves it alone. The feature level freezes how apply writes the record, but not how the
//! limit is derived from it.

use serde::{Deserialize, Serialize};
use storage::{StateStore, Write};

use super::{
    ApplyBatch, CAMERA_BUCKET, Camera, camera, camera_totals, decode, encode, features, layout::ARRIVALS,
    pictures_per_hour,
};
use crate::{Error, WallTime, levels};

const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 24 * HOUR_S;
/// The longest pause is remembered for this many days with pictures.
const DAYS_MAX: usize = 28;
/// The days needed to derive a limit. With fewer, the camera may not have seen a night yet.
const DAYS_MIN: usize = 3;
/// With at least this many days, the longest pause counts as an outage, and the second longest as the usual
/// one.
const DAYS_FOR_OUTLIER: usize = 5;
/// A camera is silent after this many of its usual pauses, but not before `SILENT_MIN_S`.
const SHORT_PAUSES: u64 = 10;
const SILENT_MIN_S: u64 = 15 * 60;
/// The limit while too little is known about a camera. It is longer than a weekend.
const SILENT_DEFAULT_S: u64 = 3 * DAY_S;
/// Beyond `SILENT_DEFAULT_S`, this many usual pauses suffice, up to `SILENT_MAX_S`.
const LONG_PAUSES: u64 = 3;
const SILENT_MAX_S: u64 = 90 * DAY_S;
/// The most folders of one camera that are read while its record is missing or gives no limit.
const FOLDERS_MAX: usize = 1_000;

/// The stored record of one camera.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Arrivals {
    /// The time of the last arrival.
    last: WallTime,
    /// The highest arrival time so far. It can be after `last` if the boards' clocks differ.
    latest_ms: u64,
    /// The longest pause that ended on each day with pictures, the oldest first.
    pauses_s: Vec<u64>,
}

/// The facts needed to decide whether a camera is silent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CameraWatch {
    /// When the last picture or video arrived. If the camera has no record, there is one time for each
    /// folder.
    pub last_writes: Vec<WallTime>,
    /// The pause after which the camera is silent: its own setting, or else derived from its usual pauses.
    pub limit_s: u64,
}

/// Returns the camera's last arrival and its limit.
pub fn camera_watch(store: &dyn StateStore, camera: &Camera) -> Result<CameraWatch, Error> {
    let record = store.peek(&arrivals_key(&camera.name), |record| decode(record, "arrivals of a camera"))?;
    let record: Option<Arrivals> = record.transpose()?;
    let known_limit_s = camera.silent_after_s.or_else(|| record.as_ref()?.limit_s());

    // The picture index stands in for a record that is missing or has too few days.
    let mut folders = Vec::new();
    if record.is_none() || known_limit_s.is_none() {
        folders = camera_totals(store, camera.folder().as_bytes(), FOLDERS_MAX)?;
    }
    let limit_s = match (known_limit_s, folders.iter().max_by_key(|(_, totals)| totals.last_write)) {
        (None, Some((folder, totals))) => {
            steady_limit_s(&pictures_per_hour(store, folder, totals.last_write.ms)?)
        }
        _ => known_limit_s,
    };

    let folder_last_writes = || folders.iter().map(|(_, totals)| totals.last_write).collect();
    Ok(CameraWatch {
        last_writes: record.map_or_else(folder_last_writes, |record| vec![record.last]),
        limit_s: limit_s.unwrap_or(SILENT_DEFAULT_S),
    })
}

impl Arrivals {
    /// Records an arrival, and the pause before it if that is the longest of its day.
    fn record(&mut self, written: WallTime) {
        // The pause cannot be measured if the clock was set in between.
        let is_measured = self.last.ms > 0 && self.last.is_certain == written.is_certain;
        // If the boards' clocks differ, the jump back to the one that is ahead must not count as a pause.
        let before_ms = if written.ms >= self.latest_ms { self.latest_ms } else { self.last.ms };
        let pause_s = if is_measured { written.ms.saturating_sub(before_ms) / 1_000 } else { 0 };

        let day = |ms: u64| ms / 1_000 / DAY_S;
        match self.pauses_s.last_mut() {
            Some(longest) if !is_measured || day(written.ms) <= day(before_ms) => {
                *longest = pause_s.max(*longest);
            }
            _ => self.pauses_s.push(pause_s),
        }
        if self.pauses_s.len() > DAYS_MAX {
            self.pauses_s.remove(0);
        }

        self.last = written;
        self.latest_ms = written.ms.max(self.latest_ms);
    }

    /// Derives the limit from the usual pause; `None` with fewer than `DAYS_MIN` days.
    fn limit_s(&self) -> Option<u64> {
        let mut pauses_s = self.pauses_s.clone();
        pauses_s.sort_unstable();
        if pauses_s.len() >= DAYS_FOR_OUTLIER {
            pauses_s.pop();
        }
        if pauses_s.len() < DAYS_MIN {
            return None;
        }
        pauses_s.last().copied().map(limit_for_pause_s)
    }
}

/// Returns the limit for a camera with this usual pause, rounded up to whole minutes.
fn limit_for_pause_s(pause_s: u64) -> u64 {
    let max_s = pause_s.saturating_mul(LONG_PAUSES).clamp(SILENT_DEFAULT_S, SILENT_MAX_S);
    pause_s.saturating_mul(SHORT_PAUSES).clamp(SILENT_MIN_S, max_s).next_multiple_of(60)
}

/// Derives the limit from one day, if the camera sent about the same number of pictures in each of its 24
/// hours. Otherwise returns `None`.
fn steady_limit_s(per_hour: &[u64]) -> Option<u64> {
    let mut counts: [u64; 24] = per_hour.try_into().ok()?;
    counts.sort_unstable();
    let (low, median, high) = (counts[3], counts[12], counts[20]);
    (high - low <= median / 4).then(|| limit_for_pause_s(HOUR_S / median.max(1)))
}

impl ApplyBatch<'_> {
    /// Records the arrival of a picture or a video, if `key` is in a camera's folder. An old file (`is_old`),
    /// such as a restored or moved one, counts only if it was written after the last recorded arrival.
    pub(super) fn record_arrival(
        &mut self,
        key: &[u8],
        written: WallTime,
        is_old: bool,
    ) -> Result<(), Error> {
        if written.ms == 0 {
            return Ok(());
        }
        let Some(name) = camera_name(key) else { return Ok(()) };
        if features::level(self.store)? < levels::ARRIVALS || camera(self.store, name)?.is_none() {
            return Ok(());
        }

        let existing: Option<Arrivals> = self.index_record(&arrivals_key(name))?;
        if is_old && existing.as_ref().is_none_or(|existing| written.ms <= existing.last.ms) {
            return Ok(());
        }

        let mut arrivals = existing.unwrap_or_default();
        arrivals.record(written);
        self.write_index(arrivals_key(name), Some(encode(&arrivals)));
        Ok(())
    }

    pub(super) fn remove_arrivals(&mut self, name: &str) -> Result<(), Error> {
        if features::level(self.store)? >= levels::ARRIVALS {
            self.writes.push(Write::Delete(arrivals_key(name)));
        }
        Ok(())
    }
}

/// Returns `NAME` for a key below `cams/NAME/`.
fn camera_name(key: &[u8]) -> Option<&str> {
    let path = key.strip_prefix(CAMERA_BUCKET.as_bytes())?.strip_prefix(b"/")?;
    str::from_utf8(&path[..path.iter().position(|byte| *byte == b'/')?]).ok()
}

fn arrivals_key(name: &str) -> Vec<u8> {
    [ARRIVALS, name.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A Monday, at midnight.
    const START_S: u64 = 20_808 * DAY_S;

    fn at(seconds: u64) -> WallTime {
        WallTime { ms: (START_S + seconds) * 1_000, is_certain: true }
    }

    /// Returns the limit after these arrivals, and asserts that none of their pauses would have raised an
    /// alarm.
    fn learn(times_s: impl Iterator<Item = u64>) -> u64 {
        let mut arrivals = Arrivals::default();
        let limit_s = |arrivals: &Arrivals| arrivals.limit_s().unwrap_or(SILENT_DEFAULT_S);
        let mut last_s = None;
        for time_s in times_s {
            let pause_s = time_s - last_s.replace(time_s).unwrap_or(time_s);
            assert!(pause_s < limit_s(&arrivals), "a false alarm at {time_s} s: {arrivals:?}");
            arrivals.record(at(time_s));
            assert!(arrivals.pauses_s.len() <= DAYS_MAX);
        }
        limit_s(&arrivals)
    }

    #[test]
    fn usual_pauses_raise_no_alarm_whenever_the_camera_was_added() {
        for added_s in (0..7 * DAY_S).step_by(5 * HOUR_S as usize) {
            let every = |step_s: usize| (added_s..added_s + 40 * DAY_S).step_by(step_s);
            assert_eq!(learn(every(90)), SILENT_MIN_S);
            assert_eq!(learn(every(3_600)), 10 * HOUR_S);
            assert_eq!(learn(every(2 * DAY_S as usize)), 6 * DAY_S);

            // Days are those of UTC, so daylight may span two.
            for zone_s in [0, 10 * HOUR_S] {
                let is_light = |time_s: &u64| (8..17).contains(&((time_s + zone_s) % DAY_S / HOUR_S));
                assert_eq!(learn(every(600).filter(is_light)), SILENT_DEFAULT_S);
                let is_workday = |time_s: &u64| (time_s + zone_s) / DAY_S % 7 < 5;
                assert!(learn(every(600).filter(is_light).filter(is_workday)) > 7 * DAY_S);
            }
        }
    }

    #[test]
    fn one_outage_or_jump_of_the_clock_is_no_usual_pause() {
        let mut arrivals = Arrivals::default();
        arrivals.record(WallTime { ms: 5_000, is_certain: false });
        let minutes = |days: std::ops::Range<u64>| (days.start * DAY_S..days.end * DAY_S).step_by(60);
        minutes(0..3).chain(minutes(9..12)).for_each(|time_s| arrivals.record(at(time_s)));
        assert_eq!(arrivals.limit_s(), Some(SILENT_MIN_S));
        assert_eq!(limit_for_pause_s(u64::MAX), SILENT_MAX_S);
    }

    #[test]
    fn board_with_a_wrong_clock_teaches_no_pause() {
        for (own_s, wrong_s) in [(0, 40 * DAY_S), (40 * DAY_S, 0)] {
            let mut arrivals = Arrivals::default();
            for minute in 0..6 * DAY_S / 60 {
                arrivals.record(at(60 * minute + if minute % 2 == 0 { own_s } else { wrong_s }));
            }
            assert_eq!(arrivals.limit_s(), Some(20 * 60), "each clock sees every other picture");
        }
    }

    #[test]
    fn only_a_steady_camera_is_known_after_a_day() {
        assert_eq!(steady_limit_s(&[60; 24]), Some(SILENT_MIN_S));
        assert_eq!(steady_limit_s(&[1; 24]), Some(10 * HOUR_S));
        assert_eq!(steady_limit_s(&[60; 14]), None, "by daylight");
        assert_eq!(steady_limit_s(&Vec::from_iter(1..=24)), None, "motion in every hour");
    }
}
