//! What a node knows when it evaluates the conditions. Durations come from its monotonic clock.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use proto::v1::StatusResponse;
use raft::{Membership, NodeId};
use replica::WallTime;
use rules::health::thresholds::RETENTION_SLACK_DIVISOR;
use time::Date;

use crate::{failover_facts::FailoverProblemId, report::Alert};

#[derive(Clone, Debug)]
pub struct ClusterFacts {
    pub me: NodeId,
    pub membership: Membership,
    /// Of this node, and of the members that responded.
    pub statuses: BTreeMap<NodeId, StatusResponse>,
    /// The time since this node last saw each other member up.
    pub last_up: BTreeMap<NodeId, Duration>,
    /// Members that have lost acknowledged entries. Only the leader knows them.
    pub suspects: Option<BTreeSet<NodeId>>,
    /// For how long this node has known no leader.
    pub leaderless: Duration,
    /// For how long it has known one, elections aside.
    pub serving: Duration,
    /// For how long this node has seen each failover problem.
    pub problem_ages: BTreeMap<FailoverProblemId, Duration>,
    /// The time since it last reported that uploads fail, or that there is no quorum.
    pub since_outage: Option<Duration>,
    /// The members that have not been seen to catch up, with for how long.
    pub behind: BTreeMap<NodeId, Duration>,
    /// `None` if the state could not be read.
    pub data: Option<DataFacts>,
    /// The open incidents in the state.
    pub recorded: Vec<Alert>,
    /// When the last recorded outage of each board ended.
    pub returned_ms: BTreeMap<NodeId, u64>,
    /// The other alerts of this node's last report.
    pub previous: Vec<Alert>,
    /// Alerts from before this node's start. They may be outdated, and only supply start times.
    pub saved_outages: Vec<Alert>,
}

#[derive(Clone, Debug, Default)]
pub struct DataFacts {
    pub cameras: Vec<CameraFacts>,
    /// The buckets that promise to keep values for a time, and may delete them earlier.
    pub buckets: Vec<BucketFacts>,
    /// What buckets with `delete-oldest` hold.
    pub evictable_bytes: u64,
    /// The buckets whose trashes have lost files for space.
    pub purged: Vec<(String, replica::state::PurgedFiles)>,
    pub last_backup_ms: Option<u64>,
    pub protected_backups: Vec<replica::state::ProtectedBackup>,
    pub backup_findings: Vec<replica::state::BackupFindings>,
    pub mirrors: Vec<MirrorFacts>,
}

#[derive(Clone, Debug, Default)]
pub struct MirrorFacts {
    pub name: String,
    pub limit_s: u64,
    pub has_worker: bool,
    pub is_waiting: bool,
    /// For how long this node has seen it without a worker, or with the same oldest revision unsent.
    pub stuck: Duration,
    /// That time began with progress or a change of its state, rather than with the watching.
    pub saw_progress: bool,
    pub proof: replica::state::MirrorProof,
}

#[derive(Clone, Debug, Default)]
pub struct CameraFacts {
    pub name: String,
    /// After how long it is silent; `None` if it is not watched.
    pub limit_s: Option<u64>,
    /// The owner has chosen that time.
    pub is_limit_set: bool,
    pub added: WallTime,
    pub last_write: Option<WallTime>,
    /// For how long this node has watched it without seeing a new file.
    pub quiet: Duration,
    /// That time began with a new file, rather than with the watching.
    pub saw_arrival: bool,
    pub clock: CameraClock,
}

#[derive(Clone, Copy, Debug, Default)]
pub enum CameraClock {
    #[default]
    Plausible,
    /// With the date under which its newest picture is listed.
    Wrong(Date),
    /// Its pictures could not be read.
    Unknown,
}

#[derive(Clone, Debug, Default)]
pub struct BucketFacts {
    pub name: String,
    pub keep_s: u64,
    /// The age of its oldest value.
    pub oldest_s: u64,
    /// For how long this node has watched it without seeing an early deletion.
    pub quiet: Duration,
    /// That time began with one.
    pub saw_early_deletion: bool,
}

impl ClusterFacts {
    pub fn own_status(&self) -> &StatusResponse {
        &self.statuses[&self.me]
    }

    /// The best clock among the boards: a synchronized one, and preferably this node's; otherwise their median. `None`
    /// if none was ever set.
    pub fn now(&self) -> Option<WallTime> {
        let clock = |status: &StatusResponse| {
            let clock = WallTime { ms: status.clock_ms, is_certain: status.clock_synchronized };
            is_plausible(clock.ms).then_some(clock)
        };
        let mut clocks: Vec<WallTime> = self.statuses.values().filter_map(clock).collect();
        clocks.sort_by_key(|clock| clock.ms);
        let synchronized =
            clock(self.own_status()).iter().chain(&clocks).copied().find(|clock| clock.is_certain);
        // Of two, the later one: a clock without a battery falls behind.
        synchronized.or(clocks.get(clocks.len() / 2).copied())
    }

    pub fn ago_ms(&self, time: Duration) -> Option<u64> {
        Some(self.now()?.ms.saturating_sub(u64::try_from(time.as_millis()).ok()?))
    }
}

pub fn is_plausible(ms: u64) -> bool {
    ms >= rules::board::CLOCK_SET_FROM_MS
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
