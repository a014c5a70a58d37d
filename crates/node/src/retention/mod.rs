//! Retention: what buckets with rules keep, and for how long.
//!
//! The leader decides which values to delete and names them in an entry; the state applies that without a clock
//! (`replica::state::Aged`). So every member deletes the same values, and a crash at any point loses at most the
//! decision.
//!
//! - `timekeeper`: advances the expiry clock (`shared::expiry_clock`), by which values, uploads and keys with a
//!   time to live expire;
//! - `choice`: what the rules delete next;
//! - `space`: how much to evict before disks are full;
//! - `rate`: how fast data arrives;
//! - `members`: what the other boards report about their disks;
//! - `peak`: how much is never evicted;
//! - `limit`: values that can never fit.

mod choice;
#[cfg(test)]
mod key_scenarios;
mod limit;
mod members;
mod peak;
mod planted;
#[cfg(test)]
mod properties;
mod rate;
#[cfg(test)]
mod scenarios;
mod space;
mod timekeeper;

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use raft::Index;
use replica::{
    Command, Input, Operation,
    state::{self, Bucket},
};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};

use self::{
    choice::{Choice, Lists, held_by_giving, holds_values, taken_in},
    members::Members,
    peak::Peak,
    rate::Rate,
    space::{Load, Making, Need},
};
use crate::{
    Error, Member, Node,
    requests::{blocking, read_barrier, write},
    shared::expiry_clock::pause_s,
};

pub use limit::Limit;
pub use members::disk_of;
pub use timekeeper::{date, keep_expiry_time};

/// Intervals between checks: until rules are supported, normally, and while disks are nearly full.
const BEGIN_PERIOD: Duration = Duration::from_secs(1);
const PERIOD: Duration = Duration::from_secs(5);
const NEAR_PERIOD: Duration = Duration::from_secs(1);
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
    let mut keeper = Keeper::new(peak);
    while !node.is_stopping() {
        let pause = keeper.look(&node, member).await.unwrap_or_else(|status| {
            log::debug!(reason = status.message(); "bucket rules cannot be applied now");
            PERIOD
        });
        // A new leader checks at once: disks may be nearly full.
        let mut statuses = member.engine.watch();
        let was_leader = statuses.borrow_and_update().settled_leader;
        let leads = statuses.wait_for(|status| status.settled_leader && !was_leader);
        if let Ok(Err(_)) = timeout(pause, leads).await {
            return;
        }
    }
}

struct Keeper {
    seen: Seen,
    peak: Peak,
    /// Large values, as written to this disk, and all values of buckets with rules.
    rates: [Rate; 2],
    leading: Leading,
}

/// What only a leader needs to know.
#[derive(Default)]
struct Leading {
    lists: Lists,
    making: Making,
    members: Members,
    /// Bytes evicted because disks are full, and when that was last logged.
    for_space: (u64, Option<Instant>),
}

/// The state at an index.
#[derive(Clone, Default)]
struct Seen {
    applied: Index,
    has_uploads: bool,
    buckets: Vec<Bucket>,
}

impl Seen {
    fn read(state: &dyn storage::StateStore) -> Result<Seen, replica::Error> {
        Ok(Seen {
            applied: state.applied()?.index,
            has_uploads: !state::uploads(state)?.is_empty(),
            buckets: state::buckets(state)?,
        })
    }

    fn pause_s(&self) -> Option<u64> {
        let holding = self.buckets.iter().filter(|bucket| bucket.is_being_listed || holds_values(bucket));
        pause_s(holding.filter_map(|bucket| bucket.rules.keep_s).min(), self.has_uploads)
    }
}

impl Keeper {
    fn new(peak: Peak) -> Keeper {
        Keeper { seen: Seen::default(), peak, rates: Default::default(), leading: Leading::default() }
    }

    /// Does what is due, and returns the delay until the next check.
    async fn look(&mut self, node: &Arc<Node>, member: &Member) -> Result<Duration, Error> {
        // Below that level there is no expiry clock.
        let level = node.features.level();
        if level < 1 {
            return Ok(BEGIN_PERIOD);
        }
        // Avoid rereading the state of an idle cluster.
        if self.seen.applied == 0 || member.engine.status().applied != self.seen.applied {
            self.read(node).await?;
        }
        let now = Instant::now();
        self.rates[0].note(node.blobs.files.written_bytes(), now);
        self.rates[1].note(taken_in(self.seen.buckets.iter()), now);
        if !member.engine.status().settled_leader || level < 2 {
            self.leading = Leading::default();
            return Ok(PERIOD);
        }
        let need = self.need(node, member).await;
        let is_done = self.apply_rules(node, need).await?;
        if need.collect || need.bytes > 0 {
            member.engine.inbox().complete([Input::CollectSoon]);
        }
        Ok(if need.is_near || !is_done { NEAR_PERIOD } else { PERIOD })
    }

    async fn read(&mut self, node: &Node) -> Result<(), Error> {
        let state = node.state.get();
        self.seen = blocking(move || Seen::read(&*state)).await?;
        node.counts.set_buckets(&self.seen.buckets);
        node.timekeeper.set_pause(self.seen.pause_s());
        node.disk.is_reclaiming.store(held_by_giving(&self.seen.buckets) > 0, Ordering::Relaxed);
        let unsaved = self.peak.observe(&self.seen.buckets);
        node.disk.protected_bytes.store(self.peak.protected_bytes(), Ordering::Relaxed);
        let data_dir = node.config.data_dir.clone();
        if let Some(bytes) = unsaved
            && let Ok(Err(error)) = spawn_blocking(move || peak::save(&data_dir, bytes)).await
        {
            log::warn!(error:%; "cannot write the file `retention`; after a restart, buckets may keep less");
        }
        Ok(())
    }

    /// How much space the disks need. Peers are asked only if some bucket allows eviction.
    async fn need(&mut self, node: &Arc<Node>, member: &Member) -> Need {
        let held_bytes = held_by_giving(&self.seen.buckets);
        if held_bytes == 0 {
            return Need::default();
        }
        let disks = self.leading.members.disks(node, member).await;
        let rate = self.rates.iter().map(Rate::per_s).max().unwrap_or(0);
        let low_mark_bytes = node.disk.space.borrow().low_mark_bytes;
        let status = member.engine.status();
        let (protected_bytes, quorum) = (self.peak.protected_bytes(), status.membership.voters.len() / 2 + 1);
        let load = Load { held_bytes, protected_bytes, quorum, rate, low_mark_bytes };
        self.leading.making.need(&disks, load, status.collect.unwrap_or(0), Instant::now())
    }

    /// Makes the changes that are due. Returns true if none remain.
    async fn apply_rules(&mut self, node: &Arc<Node>, need: Need) -> Result<bool, Error> {
        if self.next(node, need.bytes).await?.is_none() {
            return Ok(true);
        }
        // This node may not have applied a change of the rules yet.
        read_barrier(node).await?;
        let (begun, mut left) = (Instant::now(), need.bytes);
        while begun.elapsed() < WORK_MAX && !node.is_stopping() {
            self.read(node).await?;
            let Some(choice) = self.next(node, left).await? else { return Ok(true) };
            let started = Instant::now();
            change(node, Operation::Bucket(choice.change)).await?;
            if choice.values > 0 {
                let state = node.state.get();
                let through = blocking(move || Ok(state.applied()?.index)).await?;
                self.leading.making.deleted(choice.bytes, through, begun);
                log::debug!(values = choice.values, bytes = choice.bytes; "a bucket's rules deleted values");
            }
            if left > 0 {
                self.log_deleted(choice.bytes.min(left));
                left = left.saturating_sub(choice.bytes);
            } else {
                sleep(started.elapsed() * REST_FACTOR).await;
            }
        }
        Ok(false)
    }

    async fn next(&mut self, node: &Node, needed_bytes: u64) -> Result<Option<Choice>, Error> {
        let (state, clock, buckets) = (node.state.get(), node.timekeeper.clock(), self.seen.buckets.clone());
        let mut lists = std::mem::take(&mut self.leading.lists);
        let (lists, next) = blocking(move || {
            let next = lists.next(&*state, &buckets, &clock, needed_bytes)?;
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
            log::info!(bytes = *sum; "the disks are nearly full; buckets that allow it lose their oldest values");
            (*sum, *logged_at) = (0, Some(Instant::now()));
        }
    }
}

async fn change(node: &Arc<Node>, operation: Operation) -> Result<(), Error> {
    write(node, Command { session: None, operation }, None).await.map(drop)
}
