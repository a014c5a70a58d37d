//! The record of one address, and its rank among the addresses of a node. It reads no clock.
//!
//! A node often has several addresses, such as those of a cable and of Wi-Fi. The one with the fastest probe is
//! preferred until it *fails*: a dial there ends with an error, or takes over a second. A *recheck* is a probe
//! that measures an address, or finds out that a failed one works again.

use std::{
    cmp::Reverse,
    time::{Duration, Instant},
};

use raft::NodeId;

use crate::convert::Identity;

/// Backoff for probing an address of another cluster; it doubles up to the maximum. DHCP may give the address to
/// a member later.
const OTHER_CLUSTER_PAUSE_MIN: Duration = Duration::from_secs(1);
const OTHER_CLUSTER_PAUSE_MAX: Duration = Duration::from_secs(60);
/// The shortest pause before a failed address is rechecked. The pause grows with the duration of the failure, so
/// an old lease costs ever fewer probes.
const RECHECK_PAUSE_MIN: Duration = Duration::from_secs(1);

/// How many times faster another address must be before an open stream moves there. Two addresses on one link
/// differ by less, and a cable and Wi-Fi by far more.
const MOVE_FACTOR: u32 = 2;

/// How an address came to be known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Configured by the operator. Never evicted, and probed without backoff.
    Fixed,
    /// Proven in an earlier run.
    Remembered,
    /// From mDNS or from a caller.
    Heard,
}

/// A sample of an address's speed. The smaller one is the better: any measurement replaces an estimate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Speed {
    /// The round trip of a recheck's padded request.
    Measured(Duration),
    /// The duration of a whole probe in a search. It depends on the processors as much as on the link.
    Estimated(Duration),
}

impl Speed {
    fn time(self) -> Duration {
        let (Speed::Measured(time) | Speed::Estimated(time)) = self;
        time
    }
}

/// The place of an address among those of its node. The smallest is tried first, and earlier fields weigh more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    is_shared: bool,
    is_failing: bool,
    /// A copy of the node's card answers with the same id, and may be faster.
    is_other_process: bool,
    probe_time: Duration,
    answered_at: Reverse<Option<Instant>>,
    remembered_rank: usize,
}

/// The book's record of one address.
#[derive(Debug)]
pub(super) struct Candidate {
    pub origin: Origin,
    /// The identity that answered last, and when.
    pub answer: Option<(Identity, Instant)>,
    /// The node that answered here in an earlier run; cleared by the first answer in this run.
    pub remembered: Option<NodeId>,
    /// The address's place among those of that node in the earlier run; 0 was the preferred one.
    pub remembered_rank: usize,
    /// The best sample. The others show only that a board or its link was busy.
    pub speed: Option<Speed>,
    /// The time of the first failure since the address last worked; `None` if it has not failed since.
    pub failing_since: Option<Instant>,
    pub is_recheck_requested: bool,
    pub probed_at: Option<Instant>,
    pub suggested_at: Instant,
    /// How long to wait before asking again, because another cluster answered there.
    pub pause: Duration,
}

impl Candidate {
    pub fn new(origin: Origin, now: Instant) -> Candidate {
        Candidate {
            origin,
            answer: None,
            remembered: None,
            remembered_rank: 0,
            speed: None,
            failing_since: None,
            is_recheck_requested: false,
            probed_at: None,
            suggested_at: now,
            pause: Duration::ZERO,
        }
    }

    /// The node that answered here last, in this run or an earlier one.
    pub fn node(&self) -> Option<NodeId> {
        self.answer.as_ref().map(|(identity, _)| identity.id).or(self.remembered)
    }

    /// Ranks the address. `boot` names the process at the other end of the latest stream to its node, if there
    /// was one.
    pub fn rank(&self, is_shared: bool, boot: Option<u64>) -> Rank {
        let answer = self.answer.as_ref();
        Rank {
            is_shared,
            is_failing: self.failing_since.is_some(),
            is_other_process: boot
                .is_some_and(|boot| answer.is_none_or(|(identity, _)| identity.boot != boot)),
            probe_time: self.speed.map_or(Duration::MAX, Speed::time),
            answered_at: Reverse(answer.map(|(_, at)| *at)),
            remembered_rank: self.remembered_rank,
        }
    }

    /// Whether this address works, and is so much faster than `current` that a stream should move from there.
    /// Estimates are too rough to tell.
    pub fn is_worth_moving_from(&self, current: &Candidate) -> bool {
        let (Some(Speed::Measured(time)), Some(Speed::Measured(current_time))) = (self.speed, current.speed)
        else {
            return false;
        };
        let process = |candidate: &Candidate| candidate.answer.as_ref().map(|(identity, _)| identity.boot);
        self.failing_since.is_none() && process(self) == process(current) && time * MOVE_FACTOR < current_time
    }

    /// Records that a node has answered here, and returns whether its identity differs from the previous answer.
    pub fn record_answer(&mut self, identity: Identity, now: Instant) -> bool {
        let has_changed = self.answer.as_ref().is_none_or(|(before, _)| *before != identity);
        if self.node() != Some(identity.id) {
            self.speed = None;
        }

        self.answer = Some((identity, now));
        self.remembered = None;
        self.failing_since = None;
        self.pause = Duration::ZERO;
        has_changed
    }

    /// Forgets the node that answered here, and backs off.
    pub fn record_other_cluster(&mut self, now: Instant) {
        self.answer = None;
        self.remembered = None;
        self.failing_since = None;
        self.probed_at = Some(now);
        if self.origin != Origin::Fixed {
            self.pause = (self.pause * 2).clamp(OTHER_CLUSTER_PAUSE_MIN, OTHER_CLUSTER_PAUSE_MAX);
        }
    }

    pub fn is_due_for_recheck(&self, now: Instant) -> bool {
        let Some(failing_since) = self.failing_since else { return self.is_recheck_requested };
        let tried_at = self.probed_at.map_or(failing_since, |probed_at| probed_at.max(failing_since));
        self.is_recheck_requested || now - tried_at >= (tried_at - failing_since).max(RECHECK_PAUSE_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_address_is_rechecked_ever_more_rarely() {
        let failed_at = Instant::now();
        let mut candidate =
            Candidate { failing_since: Some(failed_at), ..Candidate::new(Origin::Heard, failed_at) };

        let mut recheck_times = Vec::new();
        for halves in 0..40 {
            let now = failed_at + RECHECK_PAUSE_MIN * halves / 2;
            if candidate.is_due_for_recheck(now) {
                candidate.probed_at = Some(now);
                recheck_times.push(now - failed_at);
            }
        }
        assert_eq!(recheck_times, [1, 2, 4, 8, 16].map(|factor| RECHECK_PAUSE_MIN * factor));
    }
}
