//! The alert data that status and metrics show. The crate `alerts` evaluates the alerts, and publishes the
//! result here.
//!
//! An *outage* is a period without a leader. A receiver of alerts is *untold* if the quorum came back before
//! this node could send it `no-quorum`.

use std::{
    collections::BTreeMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use raft::NodeId;
use replica::state::MirrorStatus;

/// How long a receiver stays listed as untold. The boards decide within this time of each other which of them
/// reports the outage.
const UNTOLD_LIFETIME: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub struct Alerts {
    /// By receiver: when this node last held back a `no-quorum` because the quorum was back.
    untold: Mutex<BTreeMap<u64, Instant>>,
    summary: Mutex<AlertSummary>,
    outage: Mutex<Outage>,
    mirrors: Mutex<Vec<MirrorStatus>>,
}

/// The last period without a leader. A node's start counts as one.
#[derive(Debug, Default)]
struct Outage {
    ended: Option<Instant>,
    /// When this node last had a `no-quorum` of its own to resolve.
    reported: Option<Instant>,
}

#[derive(Clone, Debug, Default)]
pub struct AlertSummary {
    /// The boards that are down, with the time in milliseconds since 1970.
    pub down_since_ms: Vec<(NodeId, u64)>,
    /// Alert, subject and severity, with the number of such alerts.
    pub gauges: Vec<([String; 3], u64)>,
}

impl Alerts {
    pub fn publish(&self, summary: AlertSummary) {
        *self.summary.lock().unwrap() = summary;
    }

    pub fn set_mirrors(&self, mirrors: Vec<MirrorStatus>) {
        *self.mirrors.lock().unwrap() = mirrors;
    }

    /// Returns the status of the mirrors, which may be a few seconds old.
    pub fn mirrors(&self) -> Vec<MirrorStatus> {
        self.mirrors.lock().unwrap().clone()
    }

    /// Records when the last outage ended; `None` while there is no leader.
    pub fn set_outage_end(&self, ended: Option<Instant>) {
        self.outage.lock().unwrap().ended = ended;
    }

    pub fn record_outage_reported(&self, now: Instant) {
        self.outage.lock().unwrap().reported = Some(now);
    }

    pub fn record_untold(&self, receiver: u64, now: Instant) {
        self.untold.lock().unwrap().insert(receiver, now);
    }

    /// Returns the ids of the untold receivers, and forgets those older than `UNTOLD_LIFETIME`.
    pub(crate) fn untold_receivers(&self, now: Instant) -> Vec<u64> {
        let mut untold = self.untold.lock().unwrap();
        untold.retain(|_, at| now - *at < UNTOLD_LIFETIME);
        untold.keys().copied().collect()
    }

    /// Returns the time since the last outage ended; `None` if it continues, or this node has reported it.
    pub(crate) fn unreported_outage(&self) -> Option<Duration> {
        let Outage { ended, reported } = *self.outage.lock().unwrap();
        ended.filter(|ended| reported.is_none_or(|reported| reported < *ended)).map(|ended| ended.elapsed())
    }

    pub(crate) fn down_since_ms(&self, id: NodeId) -> Option<u64> {
        self.summary.lock().unwrap().down_since_ms.iter().find(|(down, _)| *down == id).map(|(_, ms)| *ms)
    }

    pub(crate) fn gauges(&self) -> Vec<([String; 3], u64)> {
        self.summary.lock().unwrap().gauges.clone()
    }
}
