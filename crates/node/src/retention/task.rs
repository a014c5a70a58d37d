//! The task that enforces the rules of buckets.
//!
//! In each pass, every member updates its view of the state and the rate of incoming data. The leader then
//! plans how much to evict, and proposes the deletions. The other members adopt the limits that it reports.
//! All I/O and the time come from a [`Host`], so the property tests run this very loop.
//!
//! Terms:
//! - To *evict* is to delete for disk space, from the trashes and the buckets with `delete-oldest`.
//! - The *allowance* is how many bytes all other keys may still add (see `disk::allowance`).
//! - The *peak* is the most that those buckets have held. Eviction stops at half of it (see `peak`).
//! - A *newcomer* is a learner that is to become a voter.

use std::{sync::atomic::Ordering, time::Duration};

use replica::Input;
use tokio::time::Instant;

use super::{
    account::StoredBytes,
    buckets::net_bytes_written,
    choice::Chooser,
    deletion::Choice,
    host::Host,
    members::{DiskReports, is_newcomer},
    peak::Peak,
    planted::{Bug, is_planted},
    rate::{Inflow, Totals},
    review::{classified, review},
    space::{EvictionPlanner, EvictionTarget, Load, working_bytes},
    view::StateView,
};
use crate::{Error, disk::DiskReview};

/// The normal interval between passes.
pub const PERIOD: Duration = Duration::from_secs(5);
/// The interval between passes while work is urgent, for example because disks are nearly full.
const FAST_PERIOD: Duration = Duration::from_secs(1);
/// `FAST_PERIOD` also applies while the incoming data could use up the allowance within this time.
const ALLOWANCE_LOOKAHEAD: Duration = Duration::from_secs(20);
/// While the allowance is low, the space of deleted values is reclaimed at least this often.
const REFUSING_COLLECT_PERIOD: Duration = Duration::from_secs(60);
/// The time limit for the changes of one pass. The next pass makes the remaining ones.
const PASS_TIME_MAX: Duration = Duration::from_secs(3);
/// After each change the leader pauses for this multiple of the time it took, to limit the effect on
/// requests. It does not pause while it evicts.
const REST_FACTOR: u32 = 3;
/// Interval between log lines about values evicted from full disks.
const LOG_PERIOD: Duration = Duration::from_secs(3_600);

/// The state that the task carries from one pass to the next.
#[derive(Default)]
pub struct RetentionTask {
    view: StateView,
    peak: Peak,
    inflow: Inflow,
    reports: DiskReports,
    leader: LeaderState,
    /// The verdicts on the disks in the last plan.
    #[cfg(test)]
    pub verdicts: Vec<super::review::ClassifiedDisk>,
}

/// The part of the task's state that only a leader needs. Each pass as a follower resets it.
#[derive(Default)]
struct LeaderState {
    chooser: Chooser,
    planner: EvictionPlanner,
    /// Whether this node has begun a pass since it became the leader.
    has_started: bool,
    /// Whether the peaks of the other members have been taken into account.
    has_adopted_peak: bool,
    /// When a collection was last requested because the allowance was low.
    collected_at: Option<Instant>,
    /// Bytes evicted for disk space since `eviction_logged_at`.
    unlogged_bytes: u64,
    eviction_logged_at: Option<Instant>,
}

impl RetentionTask {
    pub fn new(peak: Peak) -> RetentionTask {
        RetentionTask { peak, ..RetentionTask::default() }
    }

    /// Runs one pass, and returns the delay until the next one.
    pub async fn run_pass(&mut self, host: &mut impl Host) -> Result<Duration, Error> {
        if self.is_view_stale(host) {
            self.refresh_view(host).await?;
        }

        let status = host.status();
        let membership = &status.membership;
        let is_leader = status.settled_leader;
        let is_new_leader = is_leader && !self.leader.has_started;
        if is_new_leader {
            self.leader.has_started = true;
            // Measure the rate anew: as a follower, this node may have been catching up.
            self.inflow = Inflow::default();
        }
        self.record_inflow(host);

        let is_joining = is_newcomer(membership, status.id);
        // The leader needs a newcomer's capacity before it promotes it, so the measuring begins at once.
        if is_joining {
            host.request_capacity();
        }

        let is_urgent = if is_leader {
            let is_busy = self.run_as_leader(host).await?;
            is_busy || is_new_leader
        } else {
            self.run_as_follower(host).await;
            is_joining
        };
        Ok(self.next_delay(host, is_urgent))
    }

    /// Deletes the values that are due, and has their space reclaimed. Returns true if the next pass is
    /// urgent: disks are nearly full, work remains, a newcomer is joining, or a measurement is missing.
    async fn run_as_leader(&mut self, host: &mut impl Host) -> Result<bool, Error> {
        let can_free = self.view.has_delete_oldest_bucket() || self.view.held.total_bytes() > 0;
        let status = host.status();
        let membership = &status.membership;
        let has_newcomer = membership.members().any(|id| is_newcomer(membership, id));
        let has_full_peer = status.peers.iter().any(|peer| peer.is_at_floor);
        let (target, review) = if can_free || has_newcomer || has_full_peer {
            self.plan_eviction(host).await
        } else {
            (EvictionTarget::default(), DiskReview { is_complete: true, ..DiskReview::default() })
        };

        let awaits_measurement = !review.is_complete;
        host.disk().findings.lock().unwrap().review = review;
        self.publish_reclaiming(host);
        host.disk().headroom.measured(can_free.then_some(target.headroom_bytes));

        // After a failure, the chooser has moved past entries that are still there.
        let is_done = self.apply_rules(host, target).await.inspect_err(|_| {
            if !is_planted(Bug::ChooserKeptAfterFailure) {
                self.leader.chooser = Chooser::default();
            }
        })?;

        if target.collect || target.bytes > 0 || self.take_due_collection(host) {
            host.notify_replica(Input::CollectSoon);
        }
        Ok(target.is_nearly_full || !is_done || has_newcomer || awaits_measurement)
    }

    /// Drops the state of an earlier leadership, and follows the leader's limits if any bucket evicts.
    async fn run_as_follower(&mut self, host: &mut impl Host) {
        self.leader = LeaderState::default();
        host.disk().findings.lock().unwrap().review = DiskReview::default();
        self.publish_reclaiming(host);
        if self.view.has_delete_oldest_bucket() {
            self.adopt_leader_report(host).await;
        } else {
            host.disk().headroom.measured(None);
        }
    }

    fn next_delay(&self, host: &impl Host, is_urgent: bool) -> Duration {
        let load = self.current_load(host);
        let expected_bytes = load.rate.saturating_mul(ALLOWANCE_LOOKAHEAD.as_secs());
        let is_low = is_allowance_below(host, working_bytes(load.low_mark_bytes).max(expected_bytes));
        if is_urgent || is_low || self.view.is_estimate { FAST_PERIOD } else { PERIOD }
    }

    /// Returns whether the state must be read again. In an idle cluster it need not be.
    fn is_view_stale(&self, host: &impl Host) -> bool {
        let is_uncounted = self.view.is_estimate || host.has_dirty_shards();
        is_uncounted || self.view.applied == 0 || host.status().applied != self.view.applied
    }

    /// Reads the state, and publishes the figures that the rest of the node takes from it.
    async fn refresh_view(&mut self, host: &mut impl Host) -> Result<(), Error> {
        self.view = host.read_view().await?;

        let nominal_bytes = StoredBytes::nominal(&self.view.buckets, &self.view.trashes).total_bytes();
        let shared_bytes = nominal_bytes.cast_signed() - self.view.held.total_bytes().cast_signed();
        host.disk().shared_bytes.store(shared_bytes, Ordering::Relaxed);
        self.publish_reclaiming(host);

        let low_mark_bytes = host.disk().space.borrow().low_mark_bytes;
        host.disk().allowance.reserve(self.view.reservation(low_mark_bytes));
        self.update_peak(host).await;
        Ok(())
    }

    /// Tells the rest of the node whether eviction can free space, in which case writes wait for that space.
    fn publish_reclaiming(&self, host: &impl Host) {
        let is_blocked = host.disk().findings.lock().unwrap().review.blocks_quorum;
        host.disk().is_reclaiming.store(self.view.held.total_bytes() > 0 && !is_blocked, Ordering::Relaxed);
    }

    /// Updates the peak from the view, publishes the resulting limit, and saves the peak if necessary.
    async fn update_peak(&mut self, host: &mut impl Host) {
        let unsaved = self.peak.observe(&self.view);
        host.disk().protected_bytes.store(self.peak.persistent_limit_bytes(), Ordering::Relaxed);
        host.disk().overshoot_bytes.store(self.peak.overshoot_bytes(), Ordering::Relaxed);
        if let Some(unsaved) = unsaved {
            host.save_peak(unsaved).await;
        }
    }

    fn record_inflow(&mut self, host: &impl Host) {
        let totals = Totals {
            blob_bytes: host.added_blob_bytes(),
            restores: self.view.trashes.iter().map(|trash| trash.restores).sum(),
            logged_bytes: host.logged_bytes(),
            net_written_bytes: net_bytes_written(self.view.buckets.iter()),
        };
        self.inflow.record(totals, host.now());
    }

    fn current_load(&self, host: &impl Host) -> Load {
        Load {
            held: self.view.held,
            is_estimate: self.view.is_estimate,
            protected_bytes: self.peak.protected_bytes(&self.view),
            quorum: host.status().membership.voters.len() / 2 + 1,
            rate: self.inflow.rate.per_s(),
            recent_bytes: self.inflow.rate.recent_bytes(),
            low_mark_bytes: host.disk().space.borrow().low_mark_bytes,
        }
    }

    /// Estimates the allowance from this disk alone. This is the fallback while the leader reports none.
    fn estimate_allowance(&self, host: &impl Host) {
        let report = host.own_report();
        let spare_bytes = report.spare_bytes.saturating_sub_unsigned(report.released_reserve_bytes);
        let bytes = self.current_load(host).allowance_bytes(spare_bytes);
        host.disk().allowance.measured(bytes, host.now().into_std());
    }

    /// Takes over the leader's allowance and peak. A new leader has none to report yet.
    async fn adopt_leader_report(&mut self, host: &mut impl Host) {
        if host.disk().allowance.left_bytes().is_none() {
            self.estimate_allowance(host);
        }

        let Some(report) = self.reports.poll_leader(host).await else { return };
        host.disk().headroom.measured(report.headroom_bytes);

        let Some(bytes) = report.allowance_bytes else { return self.estimate_allowance(host) };
        host.disk().allowance.measured(bytes, host.now().into_std());
        if !is_planted(Bug::FollowerAdoptsNoPeak) {
            self.peak.adopt_limit(report.protected_bytes, report.overshoot_bytes);
        }
        self.update_peak(host).await;
    }

    /// Polls the members' disks, and updates the allowance. Returns how much to evict, and the findings about
    /// the disks for the status.
    async fn plan_eviction(&mut self, host: &mut impl Host) -> (EvictionTarget, DiskReview) {
        let started_at = host.now();
        let disks = self.reports.poll_disks(host).await;

        // Adopt a higher peak: this board may be new, or may have been down while the buckets were larger.
        if let Some(report) = self.reports.most_protective()
            && !self.leader.has_adopted_peak
            && !is_planted(Bug::LeaderAdoptsNoPeak)
        {
            self.leader.has_adopted_peak = true;
            if report.protected_bytes > self.peak.persistent_limit_bytes() {
                self.peak.adopt_limit(report.protected_bytes, report.overshoot_bytes);
            }
            self.update_peak(host).await;
        }

        let load = self.current_load(host);
        let shortened_by = host.disk().findings.lock().unwrap().review.shortened_by;
        let verdicts = classified(&self.leader.planner, &disks, load);
        let review = review(&verdicts, load, &self.view.buckets, shortened_by);
        #[cfg(test)]
        self.verdicts.clone_from(&verdicts);

        let disks = Vec::from_iter(disks.into_values());
        let collect = host.status().collect.unwrap_or(0);
        let target = self.leader.planner.plan(&disks, load, collect, host.now());
        host.disk().allowance.measured(target.allowance_bytes, started_at.into_std());
        (target, review)
    }

    /// Returns whether a low allowance calls for a collection now, and if so restarts the interval. Users
    /// whose writes are refused delete something, and should not wait long for the space.
    fn take_due_collection(&mut self, host: &impl Host) -> bool {
        let working_bytes = working_bytes(host.disk().space.borrow().low_mark_bytes);
        let is_low = is_allowance_below(host, working_bytes);
        let collected_at = &mut self.leader.collected_at;
        let is_due = is_low && collected_at.is_none_or(|at| host.now() - at >= REFUSING_COLLECT_PERIOD);
        if is_due {
            *collected_at = Some(host.now());
        }
        is_due
    }

    /// Makes the changes that are due. Returns true if none remain.
    async fn apply_rules(&mut self, host: &mut impl Host, mut target: EvictionTarget) -> Result<bool, Error> {
        // Skip the barrier if nothing is due. An eviction cannot be tried in advance like this, because
        // choosing it advances the chooser's cursors.
        if target.bytes == 0 && self.choose_next(host, target).await?.is_none() {
            return Ok(true);
        }

        // This node may not have applied a change of the rules yet.
        host.read_barrier().await?;

        let pass_started = host.now();
        while host.now() - pass_started < PASS_TIME_MAX && !host.is_stopping() {
            self.refresh_view(host).await?;
            let Some(choice) = self.choose_next(host, target).await? else { return Ok(true) };

            let choice_started = host.now();
            self.peak.record_eviction(choice.evicted_bytes);
            for change in choice.changes {
                host.write(change).await?;
            }

            if choice.values > 0 {
                let through = host.read_applied_index().await?;
                self.leader.planner.record_deletion(choice.bytes, through, pass_started);
                log::debug!(values = choice.values, bytes = choice.bytes; "a bucket's rules deleted values");
            }

            if target.bytes > 0 {
                self.log_eviction(choice.bytes.min(target.bytes), host.now());
                target.record_freed(choice.bytes);
            } else {
                host.sleep((host.now() - choice_started) * REST_FACTOR).await;
            }

            // Versions that replace each other give their space back, so no picture is evicted ahead for them.
            if choice.is_short_lived {
                self.inflow.discount(choice.bytes);
                if !is_planted(Bug::TargetNotLowered) {
                    self.leader.planner.lower_target(&mut target, self.current_load(host));
                }
            }
        }
        Ok(false)
    }

    /// Chooses the next changes; `None` if nothing is due.
    async fn choose_next(
        &mut self,
        host: &mut impl Host,
        target: EvictionTarget,
    ) -> Result<Option<Choice>, Error> {
        let quota = target.quota(self.view.held.file_bytes, self.peak.protected_bytes(&self.view));
        host.choose(&mut self.leader.chooser, &self.view, quota).await
    }

    /// Adds up the evicted bytes, and logs their sum at most once per `LOG_PERIOD`.
    fn log_eviction(&mut self, bytes: u64, now: Instant) {
        self.leader.unlogged_bytes += bytes;
        if self.leader.eviction_logged_at.is_none_or(|logged_at| now - logged_at >= LOG_PERIOD) {
            log::info!(bytes = self.leader.unlogged_bytes; "the disks are nearly full; short-lived versions in the trashes go first, then the oldest files of buckets that allow it, then other trash entries");
            self.leader.unlogged_bytes = 0;
            self.leader.eviction_logged_at = Some(now);
        }
    }
}

fn is_allowance_below(host: &impl Host, bytes: u64) -> bool {
    host.disk().allowance.left_bytes().is_some_and(|left| left.saturating_sub_unsigned(bytes) < 0)
}
