//! Retention: what buckets with rules keep, and for how long.
//!
//! The leader decides which values to delete and names them in an entry; the state applies that without a clock
//! (`replica::state::AgeEntry`). So every member deletes the same values, and a crash at any point loses at most the
//! decision.
//!
//! - `task`: the loop that enforces the rules, using the modules below;
//! - `clock_task`: advances the `expiry_clock`, by which values, uploads and keys with a
//!   time to live expire;
//! - `choice`: what the rules delete next;
//! - `trash`: which entries of the trashes are due;
//! - `order`: what is deleted first when space is short;
//! - `deletion`: how many bytes that frees, and `account`: how many could be freed in all;
//! - `view`: what these read of the state, and `buckets`: which buckets evict;
//! - `space`: how much to evict before disks are full, and how much other buckets may take (`disk::allowance`);
//! - `reclaims`: the deletions whose space is not free on every disk yet;
//! - `rate`: how fast data arrives;
//! - `members`: what the other boards report about their disks, and `projection`: these disks with all files;
//! - `fit`: which disks pictures are evicted for;
//! - `review`: what the owner is told about them, and `remedy`: the `--max` with which one would fit;
//! - `peak`: how much is never evicted;
//! - `limit`: values that can never fit.

mod account;
mod buckets;
mod choice;
mod clock_task;
mod deletion;
mod fit;
#[cfg(test)]
mod key_scenarios;
mod limit;
mod members;
mod order;
mod peak;
mod planted;
mod projection;
#[cfg(test)]
mod properties;
mod rate;
mod reclaims;
mod remedy;
mod review;
#[cfg(test)]
mod scenarios;
mod space;
mod task;
mod trash;
mod unfinished;
mod view;

use std::sync::atomic::Ordering;

use crate::Node;

pub use clock_task::run_expiry_clock;
pub use limit::SizeLimit;
pub use members::{disk_of, space_report};
pub(crate) use space::margin;
pub use task::enforce_bucket_rules;

/// How much more of this disk the cache of thumbnails may take now.
pub fn cache_growth_bytes(node: &Node) -> u64 {
    let space = *node.disk.space.borrow();
    space::cache_growth_bytes(space.spare_bytes(), space.low_mark_bytes, node.disk.allowance.left_bytes())
}

/// Whether the frozen copies of the state must be dropped. Eviction counts on their space.
pub(crate) fn needs_frozen_space(disk: &crate::disk::Disk) -> bool {
    let space = *disk.space.borrow();
    disk.is_reclaiming.load(Ordering::Relaxed)
        && space::needs_frozen_space(space.spare_bytes(), disk.frozen().exclusive_bytes, space.low_mark_bytes)
}
