//! Remembers when this board's state was fetched again, because a card that damages it often is worn out.
//!
//! Also keeps, across restarts, why the last repair was given up. These files affect only warnings and the
//! timing of repairs, so a failed write is no error.

use std::{fs, path::Path};

use crate::{clock, repair::snapshots::SpaceWait};

/// Lists the times of recent repairs, one per line, in seconds since 1970.
const FILE: &str = "repairs";
/// Exists if the last attempt was given up because no leader offered its state.
const NO_LEADER_FILE: &str = "repair-postponed";
/// Exists if the last attempt was given up for lack of space. The node restarts for the next one, which has
/// to know of the earlier failures.
const NO_SPACE_FILE: &str = "repair-lacks-space";
/// This many repairs within [`PERIOD_S`] are no coincidence.
const MANY: usize = 3;
const PERIOD_S: u64 = 7 * 86_400;
/// After this many repairs within [`PERIOD_S`], the next one waits until [`REST_S`] after the last.
const TOO_MANY: usize = 6;
const REST_S: u64 = 3_600;

/// Whether the state was fetched so often, and so recently, that the next repair has to wait. Whatever
/// damages it would otherwise wear out the card within days.
pub fn are_too_many(data_dir: &Path) -> bool {
    let history = fs::read_to_string(data_dir.join(FILE)).unwrap_or_default();
    is_too_soon(&history, clock::now_s())
}

fn is_too_soon(history: &str, now: u64) -> bool {
    let times = recent_and_now(history, now);
    // The last item is `now`, so the one before it is the latest repair.
    times.len() > TOO_MANY && now - times[times.len() - 2] < REST_S
}

/// Records a repair. Returns the number of repairs in the last days if the operator should replace the card.
pub fn record(data_dir: &Path) -> Option<usize> {
    let path = data_dir.join(FILE);
    let history = fs::read_to_string(&path).unwrap_or_default();
    let times = recent_and_now(&history, clock::now_s());
    let lines: String = times.iter().map(|time| format!("{time}\n")).collect();
    if let Err(error) = fs::write(&path, lines) {
        log::warn!(path:% = path.display(), error:%; "could not record that the state was fetched again");
    }
    (times.len() >= MANY).then_some(times.len())
}

/// Returns whether the last repair was given up because no leader offered its state.
pub fn lacked_leader(data_dir: &Path) -> bool {
    data_dir.join(NO_LEADER_FILE).exists()
}

/// Records whether the repair was given up for lack of a leader. A failed write only delays the next attempt.
pub fn set_lacked_leader(data_dir: &Path, lacked_leader: bool) {
    let path = data_dir.join(NO_LEADER_FILE);
    let _ = if lacked_leader { fs::write(path, "") } else { fs::remove_file(path) };
}

/// Returns the free space that the next repair waits for; `None` if there is no readable record.
pub fn space_wait(data_dir: &Path) -> Option<SpaceWait> {
    let text = fs::read_to_string(data_dir.join(NO_SPACE_FILE)).ok()?;
    let mut lines = text.lines();
    Some(SpaceWait {
        needed_bytes: lines.next()?.parse().ok()?,
        tried_bytes: lines.next()?.parse().ok()?,
        unexpected_failures: lines.next()?.parse().ok()?,
    })
}

/// Saves the wait for free space, or clears it with `None`. A failed write only delays the next attempt.
pub fn set_space_wait(data_dir: &Path, wait: Option<SpaceWait>) {
    let path = data_dir.join(NO_SPACE_FILE);
    let _ = match wait {
        Some(SpaceWait { needed_bytes, tried_bytes, unexpected_failures }) => {
            fs::write(path, format!("{needed_bytes}\n{tried_bytes}\n{unexpected_failures}\n"))
        }
        None => fs::remove_file(path),
    };
}

/// Returns the times in `history` that are within `PERIOD_S`, followed by `now`. Dropping the older ones
/// keeps the file small.
fn recent_and_now(history: &str, now: u64) -> Vec<u64> {
    let times = history.lines().filter_map(|line| line.parse().ok());
    // A board without a clock may have recorded a time in the future.
    let is_recent = |time: &u64| *time <= now && now - *time < PERIOD_S;
    times.filter(is_recent).chain([now]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_for_space_survives_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        for wait in [Some(SpaceWait { needed_bytes: 1, tried_bytes: 2, unexpected_failures: 3 }), None] {
            set_space_wait(dir.path(), wait);
            assert_eq!(space_wait(dir.path()), wait);
        }
    }

    #[test]
    fn only_repairs_of_the_last_days_count() {
        let day = 86_400;
        let now = 100 * day;
        let before = format!("{}\nrot\n{}\n{}\n", now - 8 * day, now - 2 * day, now + day);
        assert_eq!(recent_and_now(&before, now), [now - 2 * day, now]);
        assert_eq!(recent_and_now("", now), [now]);
    }

    #[test]
    fn after_many_repairs_the_next_one_waits_for_an_hour() {
        let now = 1_000_000;
        let repaired = |times: usize| format!("{}\n", now - 60).repeat(times);
        assert!(!is_too_soon("", now) && !is_too_soon(&repaired(TOO_MANY - 1), now));
        assert!(is_too_soon(&repaired(TOO_MANY), now));
        assert!(!is_too_soon(&repaired(TOO_MANY), now + REST_S), "and then it is done");
    }
}
