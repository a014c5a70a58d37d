//! Retention: what buckets with rules keep, and for how long.
//!
//! The leader decides which values to delete and names them in an entry; the state applies that without a clock
//! (`replica::state::Aged`). So every member deletes the same values, and a crash at any point loses at most the
//! decision.
//!
//! - `timekeeper`: advances the expiry clock (`shared::expiry_clock`), by which values, uploads and keys with a
//!   time to live expire;
//! - `choice`: what the rules delete next;
//! - `trash`: which entries of the trashes are due;
//! - `order`: what goes first when space is short;
//! - `deletion`: how many bytes that frees, and `account`: how many could be freed in all;
//! - `seen`: what these read of the state;
//! - `space`: how much to evict before disks are full, and how much other buckets may take (`disk::allowance`);
//! - `rate`: how fast data arrives;
//! - `members`: what the other boards report about their disks;
//! - `peak`: how much is never evicted;
//! - `limit`: values that can never fit.

mod account;
mod choice;
mod deletion;
#[cfg(test)]
mod key_scenarios;
mod limit;
mod members;
mod order;
mod peak;
mod planted;
#[cfg(test)]
mod properties;
mod rate;
#[cfg(test)]
mod scenarios;
mod seen;
mod space;
mod timekeeper;
mod trash;
mod unfinished;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use raft::NodeId;
use replica::{Actor, Command, Input, Operation, levels};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};

use self::{
    account::{Account, Held},
    choice::{Lists, gives_way, taken_in},
    deletion::Choice,
    members::{Members, is_newcomer},
    peak::Peak,
    rate::{Inflow, Totals},
    seen::Seen,
    space::{Disk, Load, Making, Need, working_bytes},
    unfinished::UnfinishedUploads,
};
use crate::{
    Error, Member, Node,
    requests::{blocking, read_barrier, read_state, write},
};

pub use limit::Limit;
pub use members::{disk_of, space_report};
pub(crate) use space::margin;
pub use timekeeper::{date, keep_expiry_time};

/// How much more of this disk the cache of thumbnails may take now.
pub fn cache_growth_bytes(node: &Node) -> u64 {
    let space = *node.disk.space.borrow();
    space::cache_growth_bytes(space.spare_bytes(), space.low_mark_bytes, node.disk.allowance.left_bytes())
}

/// Whether the frozen copies of the state have to go. Eviction counts on their space.
pub(crate) fn needs_frozen_space(disk: &crate::disk::Disk) -> bool {
    let space = *disk.space.borrow();
    disk.is_reclaiming.load(Ordering::Relaxed)
        && space::needs_frozen_space(space.spare_bytes(), disk.frozen().exclusive_bytes, space.low_mark_bytes)
}

/// Intervals between checks: until rules are supported, normally, and while disks are nearly full.
const BEGIN_PERIOD: Duration = Duration::from_secs(1);
const PERIOD: Duration = Duration::from_secs(5);
const NEAR_PERIOD: Duration = Duration::from_secs(1);
/// Checks are also frequent while other buckets could use up their allowance within this time.
const ALLOWANCE_NEAR_S: u64 = 20;
/// While other buckets are close to being refused, the space of deleted values is reclaimed at this interval at least.
const REFUSING_COLLECT_PERIOD: Duration = Duration::from_secs(60);
/// Time limit for the changes of one check. The next check continues.
const WORK_MAX: Duration = Duration::from_secs(3);
/// After each change the leader pauses for this multiple of the time it took, to limit the effect on requests. It
/// does not pause while disks are nearly full.
const REST_FACTOR: u32 = 3;
/// Interval between log lines about values evicted from full disks.
const LOG_PERIOD: Duration = Duration::from_secs(3_600);

/// Applies the rules of buckets while this node is the leader. Runs as long as the node.
pub async fn keep_buckets(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let data_dir = node.config.data_dir.clone();
    let Ok(peak) = spawn_blocking(move || Peak::load(&data_dir)).await else { return };
    let mut keeper = Keeper { peak, ..Keeper::default() };
    while !node.is_stopping() {
        let mut statuses = member.engine.watch();
        let was_leader = statuses.borrow_and_update().settled_leader;
        let pause = keeper.look(&node, member).await.unwrap_or_else(|status| {
            log::debug!(reason = status.message(); "bucket rules cannot be applied now");
            PERIOD
        });
        // A new leader checks at once: disks may be nearly full.
        let leads = statuses.wait_for(|status| status.settled_leader && !was_leader);
        if let Ok(Err(_)) = timeout(pause, leads).await {
            return;
        }
    }
}

#[derive(Default)]
struct Keeper {
    seen: Seen,
    account: Account,
    unfinished: UnfinishedUploads,
    peak: Peak,
    inflow: Inflow,
    members: Members,
    leading: Leading,
}

/// What only a leader needs to know.
#[derive(Default)]
struct Leading {
    lists: Lists,
    making: Making,
    has_begun: bool,
    /// The peak of the other members has been taken into account.
    has_peak: bool,
    /// When a collection was last requested for the sake of other buckets.
    collected_at: Option<Instant>,
    /// Bytes evicted because disks are full, and when that was last logged.
    for_space: (u64, Option<Instant>),
}

impl Keeper {
    /// Does what is due, and returns the delay until the next check.
    async fn look(&mut self, node: &Arc<Node>, member: &Member) -> Result<Duration, Error> {
        // Below that level there is no expiry clock.
        let level = node.features.level();
        if level < levels::OBJECTS {
            return Ok(BEGIN_PERIOD);
        }
        // Avoid rereading the state of an idle cluster.
        let is_uncounted = self.seen.is_estimate || !node.blobs.inventory.touched.is_empty();
        if is_uncounted || self.seen.applied == 0 || member.engine.status().applied != self.seen.applied {
            self.read(node).await?;
        }
        let status = member.engine.status();
        let (leads, membership) =
            (status.settled_leader && level >= levels::BUCKET_RULES, &status.membership);
        // What this node wrote as a follower may have been catching up.
        let is_new_leader = leads && !std::mem::replace(&mut self.leading.has_begun, true);
        if is_new_leader {
            self.inflow = Inflow::default();
        }
        self.note_inflow(node);
        let is_reserving = self.seen.buckets.iter().any(gives_way);
        let is_joining = is_newcomer(membership, node.id);
        let has_newcomer =
            is_reserving && leads && membership.members().any(|id| is_newcomer(membership, id));
        let is_outgrown = disk_of(node).is_smaller_than(self.peak.bytes());
        let is_projected = is_joining || is_outgrown;
        let projects =
            has_newcomer || is_reserving && leads && self.members.needs_projection(self.peak.bytes());
        node.disk.is_capacity_wanted.store(is_projected || projects, Ordering::Relaxed);
        if !(leads && is_reserving) {
            node.disk.findings.lock().unwrap().crowded_voters.clear();
            self.peak.set_cap(None);
        }
        let is_near = if leads {
            let can_free = is_reserving || self.seen.held.total_bytes() > 0;
            let need = if can_free { self.need(node, member).await } else { Need::default() };
            node.disk.headroom.measured(can_free.then_some(need.headroom_bytes));
            // After a failure, the lists have passed entries that are still there.
            let is_done = self
                .apply_rules(node, member, need)
                .await
                .inspect_err(|_| self.leading.lists = Lists::default())?;
            if need.collect || need.bytes > 0 || self.is_collection_due(node) {
                member.engine.inbox().complete([Input::CollectSoon]);
            }
            need.is_near || !is_done || has_newcomer || is_new_leader
        } else {
            self.leading = Leading::default();
            if is_reserving {
                self.follow(node, member).await;
            } else {
                node.disk.headroom.measured(None);
            }
            is_joining
        };
        let load = self.load(node, member);
        let near_bytes = working_bytes(load.low_mark_bytes).max(load.rate.saturating_mul(ALLOWANCE_NEAR_S));
        let is_low =
            node.disk.allowance.left_bytes().is_some_and(|left| left.saturating_sub_unsigned(near_bytes) < 0);
        Ok(if is_near || is_low || self.seen.is_estimate { NEAR_PERIOD } else { PERIOD })
    }

    async fn read(&mut self, node: &Node) -> Result<(), Error> {
        let inventory = node.blobs.inventory.clone();
        let mut account = std::mem::take(&mut self.account);
        let unfinished = std::mem::take(&mut self.unfinished);
        (self.seen, self.account, self.unfinished) = read_state(node, move |state| {
            let seen = Seen::read(state, &mut account, &inventory.touched)?;
            Ok((seen, account, unfinished.updated(state)?))
        })
        .await?;
        node.disk.findings.lock().unwrap().unfinished_upload_bytes = self.unfinished.bytes();
        let nominal_bytes = Held::nominal(&self.seen.buckets, &self.seen.trashes).total_bytes();
        let shared_bytes = nominal_bytes.cast_signed() - self.seen.held.total_bytes().cast_signed();
        node.disk.shared_bytes.store(shared_bytes, Ordering::Relaxed);
        node.counts.set_buckets(&self.seen.buckets);
        node.timekeeper.set_pause(self.seen.pause_s());
        node.disk.is_reclaiming.store(self.seen.held.total_bytes() > 0, Ordering::Relaxed);
        let low_mark_bytes = node.disk.space.borrow().low_mark_bytes;
        node.disk.allowance.reserve(self.seen.reservation(low_mark_bytes));
        self.update_peak(node).await;
        Ok(())
    }

    async fn update_peak(&mut self, node: &Node) {
        let unsaved = self.peak.observe(&self.seen);
        node.disk.protected_bytes.store(self.peak.lasting_bytes(), Ordering::Relaxed);
        node.disk.overshoot_bytes.store(self.peak.overshoot_bytes(), Ordering::Relaxed);
        let data_dir = node.config.data_dir.clone();
        if let Some(unsaved) = unsaved
            && let Ok(Err(error)) = spawn_blocking(move || peak::save(&data_dir, unsaved)).await
        {
            log::warn!(error:%; "cannot write the file `retention`; after a restart, buckets may keep less");
        }
    }

    fn note_inflow(&mut self, node: &Node) {
        let totals = Totals {
            blob_bytes: node.blobs.files.added_bytes(),
            restores: self.seen.trashes.iter().map(|trash| trash.restores).sum(),
            logged_bytes: node.counts.logged_bytes.get(),
            taken_in_bytes: taken_in(self.seen.buckets.iter()),
        };
        self.inflow.note(totals, Instant::now());
    }

    fn load(&self, node: &Node, member: &Member) -> Load {
        Load {
            held: self.seen.held,
            is_estimate: self.seen.is_estimate,
            protected_bytes: self.peak.protected_bytes(&self.seen),
            quorum: member.engine.status().membership.voters.len() / 2 + 1,
            rate: self.inflow.rate.per_s(),
            recent_bytes: self.inflow.rate.recent_bytes(),
            low_mark_bytes: node.disk.space.borrow().low_mark_bytes,
        }
    }

    /// Judges the allowance by this disk alone, for lack of anything better.
    fn estimate_allowance(&self, node: &Node, member: &Member) {
        let bytes = self.load(node, member).allowance_bytes(disk_of(node).spare_bytes);
        node.disk.allowance.measured(bytes, Instant::now().into_std());
    }

    /// Takes over the leader's allowance and peak. A leader of an older version reports neither.
    async fn follow(&mut self, node: &Arc<Node>, member: &Member) {
        if node.disk.allowance.left_bytes().is_none() {
            self.estimate_allowance(node, member);
        }
        let Some(report) = self.members.leader(node, member).await else { return };
        node.disk.headroom.measured(report.headroom_bytes);
        let Some(bytes) = report.allowance_bytes else { return self.estimate_allowance(node, member) };
        node.disk.allowance.measured(bytes, Instant::now().into_std());
        self.peak.protect(report.protected_bytes, report.overshoot_bytes);
        self.update_peak(node).await;
    }

    /// Asks the members how much space their disks need, and updates the allowance.
    async fn need(&mut self, node: &Arc<Node>, member: &Member) -> Need {
        let began = Instant::now();
        let disks = self.members.disks(node, member).await;
        // This board may be new, or may have been down while the buckets were larger.
        if let Some(report) = self.members.most_protective().filter(|_| !self.leading.has_peak) {
            self.leading.has_peak = true;
            if report.protected_bytes > self.peak.lasting_bytes() {
                self.peak.protect(report.protected_bytes, report.overshoot_bytes);
            }
            self.update_peak(node).await;
        }
        if self.seen.buckets.iter().any(gives_way) {
            self.review_voters(node, member, disks.clone()).await;
        }
        let disks = Vec::from_iter(disks.into_values());
        let (load, collect) = (self.load(node, member), member.engine.status().collect.unwrap_or(0));
        let need = self.leading.making.need(&disks, load, collect, Instant::now());
        node.disk.allowance.measured(need.allowance_bytes, began.into_std());
        need
    }

    /// Finds the voters that other files crowd, and caps the peak for those that the buckets have outgrown.
    async fn review_voters(&mut self, node: &Node, member: &Member, mut voters: BTreeMap<NodeId, Disk>) {
        voters.retain(|_, disk| !disk.is_newcomer);
        let load = self.load(node, member);
        let all = Vec::from_iter(voters.values().copied());
        let mut crowded = Vec::new();
        let mut outgrown = Vec::new();
        for (id, disk) in voters {
            if space::is_crowded(&disk, &all, load) {
                crowded.push(id);
            } else if disk.is_smaller_than(self.peak.bytes())
                && self
                    .members
                    .projected(node, id)
                    .is_some_and(|disk| space::fits_at_half_its_size(&disk, load))
            {
                outgrown.push((disk.size_bytes(), id));
            }
        }
        node.disk.findings.lock().unwrap().crowded_voters = crowded;
        let smallest = outgrown.into_iter().min();
        self.peak.set_cap(smallest.map(|(bytes, _)| bytes));
        if let Some((_, id)) = smallest {
            node.disk.findings.lock().unwrap().shortened_by = Some((id, Instant::now()));
            self.update_peak(node).await;
        }
    }

    /// Users who are refused delete something, and should not wait long for the space.
    fn is_collection_due(&mut self, node: &Node) -> bool {
        let working_bytes = working_bytes(node.disk.space.borrow().low_mark_bytes);
        let is_low = node
            .disk
            .allowance
            .left_bytes()
            .is_some_and(|left| left.saturating_sub_unsigned(working_bytes) < 0);
        let collected_at = &mut self.leading.collected_at;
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
        mut need: Need,
    ) -> Result<bool, Error> {
        // A choice for space moves on in the lists, so it is made only once.
        if need.bytes == 0 && self.next(node, need).await?.is_none() {
            return Ok(true);
        }
        // This node may not have applied a change of the rules yet.
        read_barrier(node).await?;
        let begun = Instant::now();
        while begun.elapsed() < WORK_MAX && !node.is_stopping() {
            self.read(node).await?;
            let Some(choice) = self.next(node, need).await? else { return Ok(true) };
            let started = Instant::now();
            self.peak.note_eviction(choice.evicted_bytes);
            for change in choice.changes {
                let origin = node.features.origin(Actor::Rule, false);
                write(node, Command { session: None, operation: Operation::Bucket(change), origin }, None)
                    .await?;
            }
            if choice.values > 0 {
                let through = read_state(node, move |state| Ok(state.applied()?.index)).await?;
                self.leading.making.deleted(choice.bytes, through, begun);
                log::debug!(values = choice.values, bytes = choice.bytes; "a bucket's rules deleted values");
            }
            if need.bytes > 0 {
                self.log_deleted(choice.bytes.min(need.bytes));
                need.note_freed(choice.bytes);
            } else {
                sleep(started.elapsed() * REST_FACTOR).await;
            }
            // Versions that replace each other give their space back, so no picture is evicted ahead for them.
            if choice.is_short_lived {
                self.inflow.discount(choice.bytes);
                self.leading.making.lower(&mut need, self.load(node, member));
            }
        }
        Ok(false)
    }

    async fn next(&mut self, node: &Node, need: Need) -> Result<Option<Choice>, Error> {
        let quota = need.quota(self.seen.held.file_bytes, self.peak.protected_bytes(&self.seen));
        let (state, clock, seen) = (node.state.get(), node.timekeeper.clock(), self.seen.clone());
        let mut lists = std::mem::take(&mut self.leading.lists);
        let (lists, next) = blocking(move || {
            let next = lists.next(&*state, &seen, &clock, quota)?;
            Ok((lists, next))
        })
        .await?;
        self.leading.lists = lists;
        Ok(next)
    }

    fn log_deleted(&mut self, bytes: u64) {
        let (sum, logged_at) = &mut self.leading.for_space;
        *sum += bytes;
        if logged_at.is_none_or(|logged_at| logged_at.elapsed() >= LOG_PERIOD) {
            log::info!(bytes = *sum; "the disks are nearly full; short-lived versions in the trashes go first, then the oldest files of buckets that allow it, then other trash entries");
            (*sum, *logged_at) = (0, Some(Instant::now()));
        }
    }
}

async fn change(node: &Arc<Node>, operation: Operation) -> Result<(), Error> {
    write(node, Command { session: None, operation, origin: None }, None).await.map(drop)
}
