//! The inputs from which a node evaluates the conditions. Durations come from its monotonic clock, and points
//! in time are milliseconds since 1970.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use proto::v1::StatusResponse;
use raft::{Membership, NodeId};
use replica::WallTime;
use rules::health::thresholds::RETENTION_SLACK_DIVISOR;
use time::{Date, UtcDateTime, macros::format_description};

use crate::{failover_facts::FailoverProblemId, report::Alert};

/// One node's view of the cluster at one moment.
#[derive(Clone, Debug)]
pub struct ClusterFacts {
    pub me: NodeId,
    pub membership: Membership,
    /// The statuses of the members that responded. This node's own is always present.
    pub statuses: BTreeMap<NodeId, StatusResponse>,
    /// The time since this node last saw each other member up.
    pub last_up: BTreeMap<NodeId, Duration>,
    /// The members that have lost acknowledged entries; `None` unless this node leads.
    pub suspects: Option<BTreeSet<NodeId>>,
    /// For how long this node has known no leader.
    pub leaderless: Duration,
    /// For how long this node has known a leader. Short elections do not reset the time.
    pub serving: Duration,
    /// For how long this node has seen each failover problem.
    pub problem_ages: BTreeMap<FailoverProblemId, Duration>,
    /// The time since this node last reported `uploads-failing` or `no-quorum`; `None` if it never has.
    pub since_outage: Option<Duration>,
    /// For each member that is behind, how long it has failed to catch up.
    pub behind: BTreeMap<NodeId, Duration>,
    /// `None` if the state could not be read.
    pub data: Option<DataFacts>,
    /// The open incidents in the state.
    pub recorded: Vec<Alert>,
    /// When the last recorded outage of each board ended.
    pub returned_ms: BTreeMap<NodeId, u64>,
    /// The alerts of this node's last report that were not recorded in the state.
    pub previous: Vec<Alert>,
    /// Alerts from before this node's start. They may be outdated, and only supply start times.
    pub saved_outages: Vec<Alert>,
}

/// The facts about the stored data: read from the state, and timed by this node.
#[derive(Clone, Debug, Default)]
pub struct DataFacts {
    pub cameras: Vec<CameraFacts>,
    /// The buckets that promise to keep values for a time, and may delete them earlier.
    pub buckets: Vec<BucketFacts>,
    /// The total size of the buckets with `delete-oldest`.
    pub evictable_bytes: u64,
    /// The buckets whose trashes have lost files for lack of space.
    pub purged: Vec<(String, replica::state::PurgedFiles)>,
    pub last_backup_ms: Option<u64>,
    pub protected_backups: Vec<replica::state::ProtectedBackup>,
    pub backup_findings: Vec<replica::state::BackupFindings>,
    pub mirrors: Vec<MirrorFacts>,
}

#[derive(Clone, Debug, Default)]
pub struct MirrorFacts {
    pub name: String,
    /// How long the mirror may be stuck before it gets an alert.
    pub limit_s: u64,
    /// Whether a board runs the mirror.
    pub has_worker: bool,
    /// Whether files are waiting to be copied.
    pub is_waiting: bool,
    /// For how long this node has seen the mirror without a worker, or with the same oldest revision unsent.
    pub stuck: Duration,
    /// Whether `stuck` counts from when the mirror was seen to advance or be idle, rather than from when this
    /// node began to watch.
    pub saw_progress: bool,
    pub proof: replica::state::MirrorProof,
}

#[derive(Clone, Debug, Default)]
pub struct CameraFacts {
    pub name: String,
    /// The time without a file after which the camera counts as silent; `None` if it is not watched.
    pub limit_s: Option<u64>,
    /// Whether the owner has chosen `limit_s`.
    pub is_limit_set: bool,
    pub added: WallTime,
    pub last_write: Option<WallTime>,
    /// For how long this node has watched the camera without seeing a new file.
    pub quiet: Duration,
    /// Whether `quiet` counts from a new file, rather than from when this node began to watch.
    pub saw_arrival: bool,
    pub clock: CameraClock,
}

/// The state of a camera's own clock, judged by the dates of its pictures.
#[derive(Clone, Copy, Debug, Default)]
pub enum CameraClock {
    #[default]
    Plausible,
    /// The clock is wrong, so the newest picture is listed under this date.
    Wrong(Date),
    /// The camera's pictures could not be read.
    Unknown,
}

#[derive(Clone, Debug, Default)]
pub struct BucketFacts {
    pub name: String,
    pub keep_s: u64,
    /// The age of the bucket's oldest value.
    pub oldest_s: u64,
    /// For how long this node has watched the bucket without seeing a value deleted well before `keep_s`.
    pub quiet: Duration,
    /// Whether `quiet` counts from such a deletion, rather than from when this node began to watch.
    pub saw_early_deletion: bool,
}

impl ClusterFacts {
    pub fn own_status(&self) -> &StatusResponse {
        &self.statuses[&self.me]
    }

    /// Returns the time by the best clock among the boards: a synchronized one, preferably this node's, or
    /// else their median. Returns `None` if no clock was ever set.
    pub fn now(&self) -> Option<WallTime> {
        let clock = |status: &StatusResponse| {
            let clock = WallTime { ms: status.clock_ms, is_certain: status.clock_synchronized };
            is_plausible(clock.ms).then_some(clock)
        };
        let mut clocks: Vec<WallTime> = self.statuses.values().filter_map(clock).collect();
        clocks.sort_by_key(|clock| clock.ms);

        let synchronized =
            clock(self.own_status()).iter().chain(&clocks).copied().find(|clock| clock.is_certain);
        // Of two middle clocks, take the later one, because a clock without a battery falls behind.
        synchronized.or(clocks.get(clocks.len() / 2).copied())
    }

    /// Returns the wall time `time` ago, or `None` if no board has a usable clock.
    pub fn ago_ms(&self, time: Duration) -> Option<u64> {
        Some(self.now()?.ms.saturating_sub(u64::try_from(time.as_millis()).ok()?))
    }
}

/// Whether a wall time is late enough to come from a clock that has been set.
pub fn is_plausible(ms: u64) -> bool {
    ms >= rules::board::CLOCK_SET_FROM_MS
}

/// Formats a wall time for people. Returns `None` if it is out of range, or from a clock that was never set.
pub fn readable_time(ms: u64) -> Option<String> {
    if !is_plausible(ms) {
        return None;
    }
    let time = UtcDateTime::from_unix_timestamp((ms / 1_000) as i64).ok()?;
    time.format(format_description!("[year]-[month]-[day] [hour]:[minute] UTC")).ok()
}

/// Whether a stored time is so far ahead that a clock was or is wrong, and its age is unknown.
pub fn is_in_future(ms: u64, now_ms: u64) -> bool {
    /// Without a time server, each power cut sets the boards back by some hours.
    const SLACK_MS: u64 = 24 * 3_600 * 1_000;
    ms.saturating_sub(now_ms) > SLACK_MS
}

/// Whether an age falls clearly short of `--keep`.
pub fn is_short(age_s: u64, keep_s: u64) -> bool {
    age_s < keep_s - keep_s / RETENTION_SLACK_DIVISOR
}
