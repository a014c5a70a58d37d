//! Counters and timings, updated by the code that does the work.

pub mod durations;

use std::sync::{
    Mutex,
    atomic::{AtomicU64, Ordering},
};

use replica::state::Bucket;

use self::durations::DurationHistogram;

/// The node's statistics since the process started.
#[derive(Debug, Default)]
pub struct Counters {
    /// Changes from one known leader to another.
    pub leader_changes: Counter,
    /// How long it took to write groups of entries to the log, including the sync.
    pub log_syncs: DurationHistogram,
    /// The size of the entries that were written to the log.
    pub logged_bytes: Counter,
    /// Latency of executed reads, from arrival to response.
    pub reads: DurationHistogram,
    /// Latency of executed writes, from arrival to response.
    pub writes: DurationHistogram,
    /// Latency of uploads, including the time that their bytes took to arrive.
    pub uploads: DurationHistogram,
    pub writes_not_executed: Counter,
    /// Writes that ended with an unknown outcome.
    pub writes_unknown: Counter,
    /// Blobs fetched from another node, because they were missing or damaged here.
    pub blobs_repaired: Counter,
    /// Blobs that the scrub has found intact.
    pub blobs_verified: Counter,
    /// Watches that missed changes, because those were no longer kept.
    pub watches_too_old: Counter,
    buckets: Mutex<Vec<Bucket>>,
}

impl Counters {
    /// The buckets with rules, as recently read from this node's state.
    pub fn buckets(&self) -> Vec<Bucket> {
        self.buckets.lock().unwrap().clone()
    }

    /// Replaces the cached buckets with those of `all` whose usage is tracked.
    pub fn set_buckets(&self, all: &[Bucket]) {
        *self.buckets.lock().unwrap() = all.iter().filter(|bucket| bucket.usage.is_some()).cloned().collect();
    }
}

/// A count that only grows, shared between threads.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn add_one(&self) {
        self.add(1);
    }

    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
