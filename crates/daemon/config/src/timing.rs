//! The timeouts of a node, and the rules that connect them.

use std::time::Duration;

use super::options::{DISK_STALL_MS, ELECTION_MAX_MS, ELECTION_MIN_MS, HEARTBEAT_MS, Key};
use super::settings::Settings;

/// The timeouts of one node.
///
/// - `election_min` is at least twice the heartbeat, so that one lost heartbeat does not start an election.
/// - `election_max` is at least 1.2 times `election_min`, so that two nodes seldom ask for votes at the same
///   time (the Raft paper, section 9.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    pub heartbeat: Duration,
    pub election_min: Duration,
    pub election_max: Duration,
    /// A leader steps down if its sync takes longer than this while the other voters commit without it.
    pub disk_stall: Duration,
}

/// Reads the timeouts, and checks them against each other. Returns `None` after a recorded error.
pub fn timing(settings: &mut Settings) -> Option<Timing> {
    let heartbeat = settings.integer(&HEARTBEAT_MS);
    let election_min = settings.integer(&ELECTION_MIN_MS);
    let election_max = settings.integer(&ELECTION_MAX_MS);

    let mut is_consistent = true;
    if let (Some(heartbeat), Some(min)) = (heartbeat, election_min)
        && min < 2 * heartbeat
    {
        let problem = format!(
            "{} is less than twice {}",
            describe(settings, &ELECTION_MIN_MS, min),
            describe(settings, &HEARTBEAT_MS, heartbeat)
        );
        let advice = format!(
            "one late heartbeat would call an election: allowed is election_min_ms >= {} or heartbeat_ms <= \
             {}",
            2 * heartbeat,
            min / 2
        );
        settings.add_error(settings.conflict_source(&ELECTION_MIN_MS, &HEARTBEAT_MS), problem, advice);
        is_consistent = false;
    }

    if let (Some(min), Some(max)) = (election_min, election_max)
        && 10 * max < 12 * min
    {
        let problem = format!(
            "{} is less than 1.2 times {}",
            describe(settings, &ELECTION_MAX_MS, max),
            describe(settings, &ELECTION_MIN_MS, min)
        );
        let advice = format!(
            "nodes would ask for votes at the same time: allowed is election_max_ms >= {}",
            (12 * min).div_ceil(10)
        );
        settings.add_error(settings.conflict_source(&ELECTION_MAX_MS, &ELECTION_MIN_MS), problem, advice);
        is_consistent = false;
    }

    let timing = Timing {
        heartbeat: Duration::from_millis(heartbeat?),
        election_min: Duration::from_millis(election_min?),
        election_max: Duration::from_millis(election_max?),
        disk_stall: Duration::from_millis(settings.integer(&DISK_STALL_MS)?),
    };
    is_consistent.then_some(timing)
}

/// Formats a value and its source for an error message, as in `timing.heartbeat_ms = 50 (default)`.
fn describe(settings: &Settings, key: &'static Key, value: u64) -> String {
    format!("{} = {value} ({})", key.path, settings.source(key))
}
