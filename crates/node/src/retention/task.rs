//! The task that enforces the rules of buckets.
//!
//! In each pass, every member updates its view of the state and the rate of incoming data. The leader then
//! plans how much to evict, and proposes the deletions. The other members adopt the limits that it reports.
//!
//! Terms:
//! - To *evict* is to delete for disk space, from the trashes and the buckets with `delete-oldest`.
//! - The *allowance* is how many bytes all other keys may still add (see `disk::allowance`).
//! - The *peak* is the most that those buckets have held. Eviction stops at half of it (see `peak`).
//! - A *newcomer* is a learner that is to become a voter.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use replica::{Actor, Command, Input, Operation, levels};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};

use super::{
    account::{Account, StoredBytes},
    buckets::net_bytes_written,
    choice::Chooser,
    deletion::Choice,
    members::{DiskReports, disk_of, is_newcomer},
    peak::{self, Peak},
    rate::{Inflow, Totals},
    review::{classified, review},
    space::{EvictionPlanner, EvictionTarget, Load, working_bytes},
    unfinished::UnfinishedUploads,
    view::StateView,
};
use crate::{
    Error, Member, Node,
    disk::DiskReview,
    requests::{blocking, read_barrier, read_state, write},
};

/// The interval between passes until the cluster's feature level has an expiry clock.
const STARTUP_PERIOD: Duration = Duration::from_secs(1);
/// The normal interval between passes.
const PERIOD: Duration = Duration::from_secs(5);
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

/// Applies the rules of buckets while this node is the leader. Runs as long as the node.
pub async fn enforce_bucket_rules(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let data_dir = node.config.data_dir.clone();
    let Ok(peak) = spawn_blocking(move || Peak::load(&data_dir)).await else { return };
    let mut task = RetentionTask { peak, ..RetentionTask::default() };

    while !node.is_stopping() {
        let mut statuses = member.engine.watch();
        let was_leader = statuses.borrow_and_update().settled_leader;
        let pause = task.run_pass(&node, member).await.unwrap_or_else(|error| {
            log::debug!(reason = error.message(); "bucket rules cannot be applied now");
            PERIOD
        });

        // A new leader checks at once: disks may be nearly full.
        let elected = statuses.wait_for(|status| status.settled_leader && !was_leader);
        if let Ok(Err(_)) = timeout(pause, elected).await {
            return;
        }
    }
}

/// The state that the task carries from one pass to the next.
#[derive(Default)]
struct RetentionTask {
    view: StateView,
    account: Account,
    unfinished: UnfinishedUploads,
    peak: Peak,
    inflow: Inflow,
    reports: DiskReports,
    leader: LeaderState,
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
    /// Runs one pass, and returns the delay until the next one.
    async fn run_pass(&mut self, node: &Arc<Node>, member: &Member) -> Result<Duration, Error> {
        // Below `levels::OBJECTS` there is no expiry clock.
        let level = node.features.level();
        if level < levels::OBJECTS {
            return Ok(STARTUP_PERIOD);
        }
        if self.is_view_stale(node, member) {
            self.refresh_view(node).await?;
        }

        let status = member.engine.status();
        let membership = &status.membership;
        let is_leader = status.settled_leader && level >= levels::BUCKET_RULES;
        let is_new_leader = is_leader && !self.leader.has_started;
        if is_new_leader {
            self.leader.has_started = true;
            // Measure the rate anew: as a follower, this node may have been catching up.
            self.inflow = Inflow::default();
        }
        self.record_inflow(node);

        let is_joining = is_newcomer(membership, node.id);
        // A leader of an older version needs a newcomer's capacity too, but does not ask for it.
        if is_joining {
            node.disk.request_capacity();
        }

        let is_urgent = if is_leader {
            let is_busy = self.run_as_leader(node, member).await?;
            is_busy || is_new_leader
        } else {
            self.run_as_follower(node, member).await;
            is_joining
        };
        Ok(self.next_delay(node, member, is_urgent))
    }

    /// Deletes the values that are due, and has their space reclaimed. Returns true if the next pass is
    /// urgent: disks are nearly full, work remains, a newcomer is joining, or a measurement is missing.
    async fn run_as_leader(&mut self, node: &Arc<Node>, member: &Member) -> Result<bool, Error> {
        let can_free = self.view.has_delete_oldest_bucket() || self.view.held.total_bytes() > 0;
        let status = member.engine.status();
        let membership = &status.membership;
        let has_newcomer = membership.members().any(|id| is_newcomer(membership, id));
        let has_full_peer = status.peers.iter().any(|peer| peer.is_at_floor);
        let (target, review) = if can_free || has_newcomer || has_full_peer {
            self.plan_eviction(node, member).await
        } else {
            (EvictionTarget::default(), DiskReview { is_complete: true, ..DiskReview::default() })
        };

        let awaits_measurement = !review.is_complete;
        node.disk.findings.lock().unwrap().review = review;
        self.publish_reclaiming(node);
        node.disk.headroom.measured(can_free.then_some(target.headroom_bytes));

        // After a failure, the chooser has moved past entries that are still there.
        let is_done = self
            .apply_rules(node, member, target)
            .await
            .inspect_err(|_| self.leader.chooser = Chooser::default())?;

        if target.collect || target.bytes > 0 || self.take_due_collection(node) {
            member.engine.inbox().complete([Input::CollectSoon]);
        }
        Ok(target.is_nearly_full || !is_done || has_newcomer || awaits_measurement)
    }

    /// Drops the state of an earlier leadership, and follows the leader's limits if any bucket evicts.
    async fn run_as_follower(&mut self, node: &Arc<Node>, member: &Member) {
        self.leader = LeaderState::default();
        node.disk.findings.lock().unwrap().review = DiskReview::default();
        self.publish_reclaiming(node);
        if self.view.has_delete_oldest_bucket() {
            self.adopt_leader_report(node, member).await;
        } else {
            node.disk.headroom.measured(None);
        }
    }

    fn next_delay(&self, node: &Node, member: &Member, is_urgent: bool) -> Duration {
        let load = self.current_load(node, member);
        let expected_bytes = load.rate.saturating_mul(ALLOWANCE_LOOKAHEAD.as_secs());
        let is_low = is_allowance_below(node, working_bytes(load.low_mark_bytes).max(expected_bytes));
        if is_urgent || is_low || self.view.is_estimate { FAST_PERIOD } else { PERIOD }
    }

    /// Returns whether the state must be read again. In an idle cluster it need not be.
    fn is_view_stale(&self, node: &Node, member: &Member) -> bool {
        let is_uncounted = self.view.is_estimate || !node.blobs.inventory.dirty_shards.is_empty();
        is_uncounted || self.view.applied == 0 || member.engine.status().applied != self.view.applied
    }

    /// Reads the state, and publishes the figures that the rest of the node takes from it.
    async fn refresh_view(&mut self, node: &Node) -> Result<(), Error> {
        let inventory = node.blobs.inventory.clone();
        let mut account = std::mem::take(&mut self.account);
        let unfinished = std::mem::take(&mut self.unfinished);
        (self.view, self.account, self.unfinished) = read_state(node, move |state| {
            let view = StateView::read(state, &mut account, &inventory.dirty_shards)?;
            Ok((view, account, unfinished.updated(state)?))
        })
        .await?;

        node.disk.findings.lock().unwrap().unfinished_upload_bytes = self.unfinished.bytes();
        let nominal_bytes = StoredBytes::nominal(&self.view.buckets, &self.view.trashes).total_bytes();
        let shared_bytes = nominal_bytes.cast_signed() - self.view.held.total_bytes().cast_signed();
        node.disk.shared_bytes.store(shared_bytes, Ordering::Relaxed);

        node.counts.set_buckets(&self.view.buckets);
        node.timekeeper.set_pause(self.view.pause_s());
        self.publish_reclaiming(node);

        let low_mark_bytes = node.disk.space.borrow().low_mark_bytes;
        node.disk.allowance.reserve(self.view.reservation(low_mark_bytes));
        self.update_peak(node).await;
        Ok(())
    }

    /// Tells the rest of the node whether eviction can free space, in which case writes wait for that space.
    fn publish_reclaiming(&self, node: &Node) {
        let is_blocked = node.disk.findings.lock().unwrap().review.blocks_quorum;
        node.disk.is_reclaiming.store(self.view.held.total_bytes() > 0 && !is_blocked, Ordering::Relaxed);
    }

    /// Updates the peak from the view, publishes the resulting limit, and saves the peak if necessary.
    async fn update_peak(&mut self, node: &Node) {
        let unsaved = self.peak.observe(&self.view);
        node.disk.protected_bytes.store(self.peak.persistent_limit_bytes(), Ordering::Relaxed);
        node.disk.overshoot_bytes.store(self.peak.overshoot_bytes(), Ordering::Relaxed);
        let data_dir = node.config.data_dir.clone();
        if let Some(unsaved) = unsaved
            && let Ok(Err(error)) = spawn_blocking(move || peak::save(&data_dir, unsaved)).await
        {
            log::warn!(error:%; "cannot write the file `retention`; after a restart, buckets may keep less");
        }
    }

    fn record_inflow(&mut self, node: &Node) {
        let totals = Totals {
            blob_bytes: node.blobs.files.added_bytes(),
            restores: self.view.trashes.iter().map(|trash| trash.restores).sum(),
            logged_bytes: node.counts.logged_bytes.get(),
            net_written_bytes: net_bytes_written(self.view.buckets.iter()),
        };
        self.inflow.record(totals, Instant::now());
    }

    fn current_load(&self, node: &Node, member: &Member) -> Load {
        Load {
            held: self.view.held,
            is_estimate: self.view.is_estimate,
            protected_bytes: self.peak.protected_bytes(&self.view),
            quorum: member.engine.status().membership.voters.len() / 2 + 1,
            rate: self.inflow.rate.per_s(),
            recent_bytes: self.inflow.rate.recent_bytes(),
            low_mark_bytes: node.disk.space.borrow().low_mark_bytes,
        }
    }

    /// Estimates the allowance from this disk alone. This is the fallback while the leader reports none.
    fn estimate_allowance(&self, node: &Node, member: &Member) {
        let bytes = self.current_load(node, member).allowance_bytes(disk_of(node).spare_bytes);
        node.disk.allowance.measured(bytes, Instant::now().into_std());
    }

    /// Takes over the leader's allowance and peak. A leader of an older version reports neither.
    async fn adopt_leader_report(&mut self, node: &Arc<Node>, member: &Member) {
        if node.disk.allowance.left_bytes().is_none() {
            self.estimate_allowance(node, member);
        }

        let Some(report) = self.reports.poll_leader(node, member).await else { return };
        node.disk.headroom.measured(report.headroom_bytes);

        let Some(bytes) = report.allowance_bytes else { return self.estimate_allowance(node, member) };
        node.disk.allowance.measured(bytes, Instant::now().into_std());
        self.peak.adopt_limit(report.protected_bytes, report.overshoot_bytes);
        self.update_peak(node).await;
    }

    /// Polls the members' disks, and updates the allowance. Returns how much to evict, and the findings about
    /// the disks for the status.
    async fn plan_eviction(&mut self, node: &Arc<Node>, member: &Member) -> (EvictionTarget, DiskReview) {
        let started_at = Instant::now();
        let disks = self.reports.poll_disks(node, member).await;

        // Adopt a higher peak: this board may be new, or may have been down while the buckets were larger.
        if let Some(report) = self.reports.most_protective()
            && !self.leader.has_adopted_peak
        {
            self.leader.has_adopted_peak = true;
            if report.protected_bytes > self.peak.persistent_limit_bytes() {
                self.peak.adopt_limit(report.protected_bytes, report.overshoot_bytes);
            }
            self.update_peak(node).await;
        }

        let load = self.current_load(node, member);
        let shortened_by = node.disk.findings.lock().unwrap().review.shortened_by;
        let review =
            review(&classified(&self.leader.planner, &disks, load), load, &self.view.buckets, shortened_by);

        let disks = Vec::from_iter(disks.into_values());
        let collect = member.engine.status().collect.unwrap_or(0);
        let target = self.leader.planner.plan(&disks, load, collect, Instant::now());
        node.disk.allowance.measured(target.allowance_bytes, started_at.into_std());
        (target, review)
    }

    /// Returns whether a low allowance calls for a collection now, and if so restarts the interval. Users
    /// whose writes are refused delete something, and should not wait long for the space.
    fn take_due_collection(&mut self, node: &Node) -> bool {
        let working_bytes = working_bytes(node.disk.space.borrow().low_mark_bytes);
        let is_low = is_allowance_below(node, working_bytes);
        let collected_at = &mut self.leader.collected_at;
        let is_due = is_low && collected_at.is_none_or(|at| at.elapsed() >= REFUSING_COLLECT_PERIOD);
        if is_due {
            *collected_at = Some(Instant::now());
        }
        is_due
    }

    /// Makes the changes that are due. Returns true if none remain.
    async fn apply_rules(
        &mut self,
        node: &Arc<Node>,
        member: &Member,
        mut target: EvictionTarget,
    ) -> Result<bool, Error> {
        // Skip the barrier if nothing is due. An eviction cannot be tried in advance like this, because
        // choosing it advances the chooser's cursors.
        if target.bytes == 0 && self.choose_next(node, target).await?.is_none() {
            return Ok(true);
        }

        // This node may not have applied a change of the rules yet.
        read_barrier(node).await?;

        let pass_started = Instant::now();
        while pass_started.elapsed() < PASS_TIME_MAX && !node.is_stopping() {
            self.refresh_view(node).await?;
            let Some(choice) = self.choose_next(node, target).await? else { return Ok(true) };

            let choice_started = Instant::now();
            self.peak.record_eviction(choice.evicted_bytes);
            for change in choice.changes {
                let origin = node.features.origin(Actor::Rule, false);
                write(node, Command { session: None, operation: Operation::Bucket(change), origin }, None)
                    .await?;
            }

            if choice.values > 0 {
                let through = read_state(node, move |state| Ok(state.applied()?.index)).await?;
                self.leader.planner.record_deletion(choice.bytes, through, pass_started);
                log::debug!(values = choice.values, bytes = choice.bytes; "a bucket's rules deleted values");
            }

            if target.bytes > 0 {
                self.log_eviction(choice.bytes.min(target.bytes));
                target.record_freed(choice.bytes);
            } else {
                sleep(choice_started.elapsed() * REST_FACTOR).await;
            }

            // Versions that replace each other give their space back, so no picture is evicted ahead for them.
            if choice.is_short_lived {
                self.inflow.discount(choice.bytes);
                self.leader.planner.lower_target(&mut target, self.current_load(node, member));
            }
        }
        Ok(false)
    }

    /// Chooses the next changes on a blocking thread; `None` if nothing is due.
    async fn choose_next(&mut self, node: &Node, target: EvictionTarget) -> Result<Option<Choice>, Error> {
        let quota = target.quota(self.view.held.file_bytes, self.peak.protected_bytes(&self.view));
        let state = node.state.get();
        let clock = node.timekeeper.clock();
        let view = self.view.clone();
        let mut chooser = std::mem::take(&mut self.leader.chooser);

        let (chooser, next) = blocking(move || {
            let next = chooser.next(&*state, &view, &clock, quota)?;
            Ok((chooser, next))
        })
        .await?;
        self.leader.chooser = chooser;
        Ok(next)
    }

    /// Adds up the evicted bytes, and logs their sum at most once per `LOG_PERIOD`.
    fn log_eviction(&mut self, bytes: u64) {
        self.leader.unlogged_bytes += bytes;
        if self.leader.eviction_logged_at.is_none_or(|logged_at| logged_at.elapsed() >= LOG_PERIOD) {
            log::info!(bytes = self.leader.unlogged_bytes; "the disks are nearly full; short-lived versions in the trashes go first, then the oldest files of buckets that allow it, then other trash entries");
            self.leader.unlogged_bytes = 0;
            self.leader.eviction_logged_at = Some(Instant::now());
        }
    }
}

fn is_allowance_below(node: &Node, bytes: u64) -> bool {
    node.disk.allowance.left_bytes().is_some_and(|left| left.saturating_sub_unsigned(bytes) < 0)
}
