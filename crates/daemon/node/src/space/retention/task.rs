//! The task that enforces the rules of buckets.
//!
//! In each pass, every member updates its view of the state and the rate of incoming data. The leader then
//! plans how much to evict, and proposes the deletions. The other members adopt the limits that it reports.
//! All I/O and the time come from a [`Host`], so the property tests run this very loop.
//!
//! Terms:
//! - To *evict* is to delete for disk space, from the trashes and the buckets with `delete-oldest`.
//! - The *allowance* is how many bytes all other keys may still add (see `disk::allowance`).
//! - The *room* is the space that can be granted to uploads (see `disk::room`).
//! - The *peak* is the most that those buckets have held. Eviction stops at half of it (see `peak`).
//! - A *newcomer* is a learner that is to become a voter.

use std::time::Duration;

use replica::Input;
use tokio::time::Instant;

use super::{
    account::StoredBytes,
    buckets::{evicting_buckets, net_bytes_written},
    choice::Chooser,
    deletion::Choice,
    host::{Host, Report},
    members::{DiskReports, is_newcomer, room_without_deleting},
    multiparts::MultipartActivity,
    peak::Peak,
    planner::{EvictionPlanner, EvictionTarget, Load, margin, working_bytes},
    projection::reported_disk,
    rate::{Inflow, Totals},
    review::{classified, review},
    view::StateView,
};
use crate::{
    Error,
    blobs::local::arriving::CLIP_MAX_BYTES,
    space::disk::{
        DiskReview, SignedBytes,
        allowance::MeasuredWrites,
        eviction::EvictionState,
        grants::{ReportedClaims, Scope},
        planted::{Bug, is_planted},
        room::{OpenMultipart, Room},
    },
};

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
/// Eviction runs ahead of the granted uploads by at most 1/n of the pictures, or the working space if that is more.
const AHEAD_DIVISOR: u64 = 10;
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
    multiparts: MultipartActivity,
    /// See [`Load::granted_ahead_bytes`].
    granted_ahead_bytes: u64,
    /// How much more this disk could take than a quorum of the disks, at the last poll. An idle cluster without
    /// anything to evict is not polled.
    own_lead_bytes: SignedBytes,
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

/// This member's disk at the beginning of a measurement. The other members are asked at the same moment, so that an
/// upload which ends meanwhile is either running in all reports, or stored.
struct Measurement {
    began_at: Instant,
    writes: MeasuredWrites,
    own_report: Report,
}

impl Measurement {
    fn begin(host: &impl Host) -> Measurement {
        Measurement {
            began_at: host.now(),
            writes: host.disk().allowance.measured_writes(),
            own_report: host.own_report(),
        }
    }

    fn own_claims(&self) -> ReportedClaims<'_> {
        ReportedClaims { board: None, asked_at: self.began_at, claims: &self.own_report.claims }
    }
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
        let needs_plan = can_free || has_newcomer || has_full_peer;

        let measurement = Measurement::begin(host);
        if host.disk().grants.take_interest() || needs_plan {
            self.reports.poll_members(host).await;
            self.leader.own_lead_bytes = self.reports.lead_over_quorum(&measurement.own_report, membership);
        } else {
            self.reports = DiskReports::default();
        }
        let reported_claims = self.reports.claims().chain([measurement.own_claims()]);
        host.disk().grants.record_reports(reported_claims, host.now());

        let (target, review) = if needs_plan {
            self.plan_eviction(host, &measurement.own_report).await
        } else {
            (EvictionTarget::default(), DiskReview { is_complete: true, ..DiskReview::default() })
        };
        host.disk().allowance.measured(target.allowance_bytes, measurement.writes);
        self.record_multipart_activity(host);
        self.publish_room(host, &target, &measurement, Scope::Cluster);

        let awaits_measurement = !review.is_complete;
        host.disk().findings.lock().unwrap().review = review;
        self.publish_eviction(host);
        host.disk().headroom.measured(can_free.then_some(target.headroom_bytes));

        self.abort_idle_multipart(host).await?;

        // After a failure, the chooser has moved past entries that are still there.
        let is_done = self.apply_rules(host, target).await.inspect_err(|_| {
            if !is_planted(Bug::ChooserKeptAfterFailure) {
                self.leader.chooser = Chooser::default();
            }
        })?;

        if target.collect
            || target.bytes > 0
            || self.needs_garbage_space(host)
            || self.take_due_collection(host)
        {
            host.notify_replica(Input::CollectSoon);
        }
        Ok(target.is_nearly_full || !is_done || has_newcomer || awaits_measurement)
    }

    /// Drops the state of an earlier leadership, and follows the leader's limits if any bucket evicts.
    async fn run_as_follower(&mut self, host: &mut impl Host) {
        self.leader = LeaderState::default();
        host.disk().findings.lock().unwrap().review = DiskReview::default();
        self.publish_eviction(host);

        let measurement = Measurement::begin(host);
        let estimate =
            self.leader.planner.estimate(&reported_disk(&measurement.own_report), self.current_load(host));
        let mut leader_room_bytes = 0;
        if self.view.has_delete_oldest_bucket() {
            let grantable_bytes =
                self.adopt_leader_report(host, estimate.allowance_bytes, measurement.writes).await;
            leader_room_bytes = grantable_bytes.unwrap_or(0);
        } else {
            host.disk().headroom.measured(None);
        }

        host.disk().grants.record_reports([measurement.own_claims()].into_iter(), host.now());
        self.publish_room(host, &estimate, &measurement, Scope::Board { leader_room_bytes });
    }

    /// Tells the ledger how much space it can grant. Without a bucket that evicts, only the disks limit that.
    fn publish_room(
        &self,
        host: &impl Host,
        target: &EvictionTarget,
        measurement: &Measurement,
        scope: Scope,
    ) {
        let evicts = self.view.has_delete_oldest_bucket();
        let multiparts = self.view.uploads.iter().map(|upload| {
            let evicts = self.view.evicts(&upload.key);
            let bytes = upload.bytes.saturating_sub(if evicts { CLIP_MAX_BYTES } else { 0 });
            OpenMultipart {
                id: upload.id,
                bytes,
                evicts,
                is_idle: self.leader.multiparts.is_idle(upload, host.now()),
            }
        });

        let room = Room {
            allowance_bytes: if evicts {
                target.allowance_bytes
            } else {
                self.disk_room_bytes(&measurement.own_report)
            },
            pictures: evicts.then(|| self.current_load(host).pictures(target)),
            multiparts: multiparts.collect(),
        };
        host.disk().grants.record_room(room, scope, measurement.began_at);
    }

    /// Returns how much a quorum of the disks can take, or this disk on a follower, if the trashes are purged.
    fn disk_room_bytes(&self, own_report: &Report) -> SignedBytes {
        room_without_deleting(own_report) - self.leader.own_lead_bytes + self.view.held.total_bytes()
    }

    /// Notes which multipart uploads have a request running. Only a bucket that evicts has all boards polled all the
    /// time, so without one, no upload becomes idle.
    fn record_multipart_activity(&mut self, host: &impl Host) {
        let claims = host.disk().grants.counted_claims();
        let is_watched = self.view.has_delete_oldest_bucket();
        let has_request = |id| !is_watched || claims.iter().any(|(_, claim)| claim.target == id);
        self.leader.multiparts.record(&self.view.uploads, has_request, host.now());
    }

    /// Aborts the multipart upload whose share another upload needs, if it is still idle.
    async fn abort_idle_multipart(&mut self, host: &mut impl Host) -> Result<(), Error> {
        let Some(id) = host.disk().grants.take_upload_to_abort() else { return Ok(()) };
        let upload = self.view.uploads.iter().find(|upload| upload.id == id);
        if let Some(upload) = upload.filter(|upload| self.leader.multiparts.is_idle(upload, host.now())) {
            host.abort_upload(id).await?;
            self.leader.planner.record_deletion(upload.bytes, host.read_applied_index().await?, host.now());
            log::info!(upload = id; "aborted an upload in parts that was idle for an hour, because another one needs its space");
        }
        Ok(())
    }

    fn next_delay(&self, host: &impl Host, is_urgent: bool) -> Duration {
        let load = self.current_load(host);
        let expected_bytes = load.rate.saturating_mul(ALLOWANCE_LOOKAHEAD.as_secs());
        let is_low = is_allowance_below(host, working_bytes(load.low_mark_bytes).max(expected_bytes));
        let has_claims = !host.disk().grants.counted_claims().is_empty();
        if is_urgent || is_low || has_claims || self.view.is_estimate { FAST_PERIOD } else { PERIOD }
    }

    /// Returns whether the state must be read again. In an idle cluster it need not be.
    fn is_view_stale(&self, host: &impl Host) -> bool {
        let is_uncounted = self.view.is_estimate || host.has_dirty_shards();
        is_uncounted || self.view.applied == 0 || host.status().applied != self.view.applied
    }

    /// Reads the state, and publishes the figures that the rest of the node takes from it.
    async fn refresh_view(&mut self, host: &mut impl Host) -> Result<(), Error> {
        self.view = host.read_view().await?;

        let low_mark_bytes = host.disk().low_mark_bytes();
        host.disk().allowance.set_working_space(self.view.working_space(low_mark_bytes));
        self.update_peak(host).await;
        Ok(())
    }

    /// Tells the rest of the node what eviction can free, by the view, the peak and the review of the disks.
    fn publish_eviction(&self, host: &impl Host) {
        let disk = host.disk();
        let is_blocked = disk.findings.lock().unwrap().review.blocks_quorum;
        let held_bytes = self.view.held.total_bytes();
        let nominal_bytes = StoredBytes::nominal(&self.view.buckets, &self.view.trashes).total_bytes();

        disk.eviction.publish(EvictionState {
            is_reclaiming: held_bytes > 0 && !is_blocked,
            protected_bytes: self.peak.persistent_limit_bytes(),
            overshoot_bytes: self.peak.overshoot_bytes(),
            shared_bytes: SignedBytes::from(nominal_bytes) - held_bytes,
        });
    }

    /// Updates the peak from the view, publishes the resulting limit, and saves the peak if necessary.
    async fn update_peak(&mut self, host: &mut impl Host) {
        let unsaved = self.peak.observe(&self.view);
        self.publish_eviction(host);
        if let Some(unsaved) = unsaved {
            host.save_peak(unsaved).await;
        }
    }

    fn record_inflow(&mut self, host: &impl Host) {
        let stored = host.stored_blobs();
        let totals = Totals {
            blob_bytes: stored.picture_bytes,
            clip_bytes: stored.clip_bytes,
            evicting_written_bytes: net_bytes_written(evicting_buckets(&self.view.buckets)),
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
            granted_ahead_bytes: self.leader.granted_ahead_bytes,
            low_mark_bytes: host.disk().low_mark_bytes(),
        }
    }

    /// Returns for how many granted bytes eviction makes space in advance, so that a fast upload need not wait. That
    /// is never more than has arrived, so a grant alone evicts nothing.
    fn granted_ahead_bytes(&self, host: &impl Host) -> u64 {
        let claims = host.disk().grants.counted_claims().into_iter().map(|(_, claim)| claim);
        let ahead = claims
            .map(|claim| claim.granted_bytes.saturating_sub(claim.arrived_bytes).min(claim.arrived_bytes));

        let working_bytes = working_bytes(host.disk().low_mark_bytes());
        ahead.sum::<u64>().min((self.view.held.file_bytes / AHEAD_DIVISOR).max(working_bytes))
    }

    /// Takes over the leader's allowance and peak, and returns how much it would grant to any upload. While the leader
    /// reports no allowance, this board's own estimate applies.
    async fn adopt_leader_report(
        &mut self,
        host: &mut impl Host,
        estimated_bytes: SignedBytes,
        writes: MeasuredWrites,
    ) -> Option<u64> {
        if host.disk().allowance.left_bytes().is_none() {
            host.disk().allowance.measured(estimated_bytes, writes);
        }

        let report = self.reports.poll_leader(host).await?;
        host.disk().headroom.measured(report.headroom_bytes.map(SignedBytes));
        host.disk().allowance.measured(report.allowance_bytes.map_or(estimated_bytes, SignedBytes), writes);

        if report.allowance_bytes.is_some() {
            if !is_planted(Bug::FollowerAdoptsNoPeak) {
                self.peak.adopt_limit(report.protected_bytes, report.overshoot_bytes);
            }
            self.update_peak(host).await;
        }
        report.grantable_bytes
    }

    /// Returns how much to evict for the disks that were polled, and the findings about them for the status.
    async fn plan_eviction(
        &mut self,
        host: &mut impl Host,
        own_report: &Report,
    ) -> (EvictionTarget, DiskReview) {
        let disks = self.reports.disks(host, own_report.clone());
        self.leader.granted_ahead_bytes = self.granted_ahead_bytes(host);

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
        (self.leader.planner.plan(&disks, load, collect, host.now()), review)
    }

    /// Returns whether the disks have garbage whose space the granted uploads need, or much of it and are nearly
    /// full. This also applies where nothing can be evicted.
    fn needs_garbage_space(&self, host: &impl Host) -> bool {
        let reading = host.disk().reading();
        let claims = host.disk().grants.counted_claims();
        let coming_bytes =
            claims.iter().map(|(_, claim)| claim.granted_bytes.saturating_sub(claim.arrived_bytes));
        let left_bytes = reading.spare_bytes() - self.leader.own_lead_bytes - coming_bytes.sum::<u64>();

        let is_nearly_full = left_bytes < margin(reading.space.low_mark_bytes);
        is_nearly_full && (reading.has_much_garbage() || reading.uncollected_bytes > 0 && !claims.is_empty())
    }

    /// Returns whether a low allowance calls for a collection now, and if so restarts the interval. Users
    /// whose writes are refused delete something, and should not wait long for the space.
    fn take_due_collection(&mut self, host: &impl Host) -> bool {
        let working_bytes = working_bytes(host.disk().low_mark_bytes());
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
        let is_evicting = target.bytes > 0 || self.leader.chooser.is_catching_up();
        if !is_evicting && self.choose_next(host, target).await?.is_none() {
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
    host.disk().allowance.left_bytes().is_some_and(|left| left < bytes)
}
