//! Retention: deletes values according to the rules of their buckets, and frees space before the disks are
//! full.
//!
//! The leader decides which values to delete and names them in a log entry; the state applies that without a
//! clock (`replica::state::AgeEntry`). So every member deletes the same values, and a crash at any point
//! loses at most the decision.
//!
//! # Terms
//!
//! - To *evict* is to delete the oldest files for disk space. Only the *evicting buckets*, those with
//!   `delete-oldest`, allow that. Their files are typically the pictures of cameras.
//! - Their *limit*, or *protected bytes*, is the size at which eviction stops: half of their peak size.
//! - *Spare* space is the free space above the *low mark*, below which a node refuses new data.
//! - Deleted bytes stay on a disk until they are *reclaimed*, by a collection of blobs or a compaction.
//!
//! # Modules
//!
//! Two tasks run on every member:
//! - `task` enforces the rules, using the modules below. It sees only a `host`, which `node_host` provides;
//! - `clock_task` advances the `expiry_clock`, by which values, uploads and keys with a time to live expire.
//!   `leader_time` reads it for clients.
//!
//! Which values to delete:
//! - `choice` picks the next deletion, and `trash` finds the trash entries that are due;
//! - `list_cursor` finds a bucket's oldest files, and `shares` those of them that a camera keeps;
//! - `order` ranks files and trash entries when space is short;
//! - `deletion` counts the bytes that one deletion frees, and `account` those that could be freed in all;
//! - `view` reads the state for these modules, and `buckets` selects the evicting buckets.
//!
//! How much to evict:
//! - `planner` computes the target, and how much other buckets may take (`disk::allowance`);
//! - `peak` tracks the limit, `rate` the incoming data, and `reclaims` the deletions that are not reclaimed
//!   yet;
//! - `members` polls the members' disks, and `projection` predicts each disk once it has all files;
//! - `fit` decides for which disks files are evicted.
//!
//! Which uploads may take space:
//! - `admission` checks an upload before and while it arrives, and `claims` gets it a grant (`disk::grants`);
//! - `multiparts` measures the open multipart uploads.
//!
//! `review` finds the disks to warn the owner about, and `remedy` the `--max` with which one would fit.

mod account;
mod admission;
mod buckets;
mod choice;
mod claims;
mod clock_task;
mod deletion;
mod fit;
mod host;
#[cfg(test)]
mod key_scenarios;
mod leader_time;
mod list_cursor;
mod members;
mod multiparts;
mod node_host;
mod order;
mod peak;
mod planner;
mod projection;
#[cfg(test)]
mod properties;
mod rate;
mod reclaims;
mod remedy;
mod review;
#[cfg(test)]
mod scenarios;
mod shares;
mod task;
mod trash;
mod view;

use crate::{Node, space::disk::SignedBytes};

pub use admission::Admission;
pub use claims::answer_claim;
pub use clock_task::run_expiry_clock;
pub use leader_time::expiry_time;
pub use members::{disk_of, space_report};
pub use node_host::enforce_bucket_rules;
pub(crate) use planner::margin;

/// Returns whether all disks can take `bytes` more, and are then still a margin away from evicting. Each eviction
/// frees a little more than is needed, and disks are full although they have that much.
pub fn has_headroom_for(node: &Node, bytes: u64) -> bool {
    let space = *node.disk.space.borrow();
    let margin_bytes = margin(space.low_mark_bytes);
    let local_bytes = SignedBytes(space.spare_bytes()) - margin_bytes;
    let headroom_bytes =
        node.disk.headroom.cluster_bytes().map_or(local_bytes, |bytes| bytes.min(local_bytes));
    headroom_bytes - margin_bytes >= bytes
}

/// Describes this node's disk for the commands on its board that would write to it; `None` unless a bucket evicts.
pub(crate) fn data_disk(node: &Node) -> Option<proto::v1::DataDisk> {
    // Only a bucket that evicts limits the others.
    node.disk.allowance.left_bytes()?;
    let margin_bytes = margin(node.disk.low_mark_bytes());
    Some(proto::v1::DataDisk {
        file_system: node.hardware.data_file_system.get()?.clone(),
        headroom_bytes: (node.disk.reading().spare_bytes() - margin_bytes).or_zero(),
        margin_bytes,
    })
}

/// Returns how much more of this disk the cache of thumbnails may take now.
pub fn cache_growth_bytes(node: &Node) -> u64 {
    let space = *node.disk.space.borrow();
    planner::cache_growth_bytes(
        SignedBytes(space.spare_bytes()),
        space.low_mark_bytes,
        node.disk.allowance.left_bytes(),
    )
}

/// Returns whether the frozen copies of the state must be dropped, because eviction counts on their space.
pub(crate) fn needs_frozen_space(disk: &crate::space::disk::Disk) -> bool {
    let space = *disk.space.borrow();
    disk.eviction.get().is_reclaiming
        && planner::needs_frozen_space(
            SignedBytes(space.spare_bytes()),
            disk.reading().frozen.exclusive_bytes,
            space.low_mark_bytes,
        )
}
