//! Advises the `--max` with which a disk that is too small would fit, and says how much that deletes. Pure.
//!
//! The advice never relies on a later eviction, on a trash, or on files that share their bytes. So it may
//! delete more than the least that would do, but it is enough, and it says how much.

use replica::state::Bucket;
use rules::cli_values::{Retention, approximate_size};

use super::{
    buckets::evicting_buckets,
    planner::{Load, margin},
};

/// The most commands that are spelled out, so that they fit into a notification. Further buckets are only
/// mentioned.
const COMMANDS_MAX: usize = 2;
/// The advised size is rounded down to this many significant digits.
const SIGNIFICANT_DIGITS: u32 = 3;
/// The trashes are mentioned if they hold more than 1/n of the needed bytes.
const TRASH_DIVISOR: u64 = 10;

/// Returns advice on how to free `needed_bytes`. It begins with "or", because it ends a message that has
/// offered to free or replace the disk.
pub fn describe(needed_bytes: u64, load: Load, buckets: &[Bucket]) -> String {
    let sizes =
        evicting_buckets(buckets).filter_map(|bucket| Some((bucket.name.as_str(), bucket.usage?.bytes)));
    describe_sizes(needed_bytes, load, sizes.collect())
}

/// Like `describe`, given the name and size of each evicting bucket.
fn describe_sizes(needed_bytes: u64, load: Load, mut sizes: Vec<(&str, u64)>) -> String {
    sizes.sort_by_key(|(_, bytes)| *bytes);
    let mut text = match advised_max(needed_bytes, load, &sizes) {
        Some(max_bytes) => describe_commands(max_bytes, &sizes),
        None => {
            "or delete files, because no --max on the buckets with delete-oldest would make it fit".into()
        }
    };

    if load.held.trash_bytes > needed_bytes / TRASH_DIVISOR {
        text += &format!("; emptying the trash first frees {}", approximate_size(load.held.trash_bytes));
    }
    text
}

/// Returns one maximum size that frees `needed_bytes` if all larger buckets get it, so that a small bucket
/// loses nothing. Returns `None` if there is no usable size. `sizes` must be ascending.
fn advised_max(needed_bytes: u64, load: Load, sizes: &[(&str, u64)]) -> Option<u64> {
    let mut left_bytes = load.held.file_bytes.checked_sub(needed_bytes)?;
    // With less, the cameras would have no history, and their files might be refused as too large.
    if left_bytes < margin(load.low_mark_bytes) {
        return None;
    }

    // Share the remaining bytes equally. A bucket below its share leaves the difference to the larger ones.
    for (smaller_buckets, (_, bytes)) in sizes.iter().enumerate() {
        let share_bytes = left_bytes / (sizes.len() - smaller_buckets) as u64;
        if *bytes > share_bytes {
            let digits = share_bytes.checked_ilog10()? + 1;
            return Some(share_bytes - share_bytes % 10u64.pow(digits.saturating_sub(SIGNIFICANT_DIGITS)));
        }
        left_bytes -= bytes;
    }
    None
}

/// Spells out the commands that limit the larger buckets to `max_bytes`, and how much they delete.
fn describe_commands(max_bytes: u64, sizes: &[(&str, u64)]) -> String {
    let options = Retention { keep_s: 0, max_bytes, deletes_oldest: false }.options();
    let larger: Vec<_> = sizes.iter().rev().filter(|(_, bytes)| *bytes > max_bytes).collect();
    let spelled_out = larger.iter().take(COMMANDS_MAX);
    let mut commands: Vec<String> =
        spelled_out.map(|(name, _)| format!("`sudo rusty-kv bucket set {name} {options}`")).collect();
    if larger.len() > COMMANDS_MAX {
        commands.push("the same for every other bucket with delete-oldest that holds more".into());
    }

    let held_bytes: u64 = larger.iter().map(|(_, bytes)| bytes).sum();
    let kept_bytes = (max_bytes - rules::eviction_slack_bytes(max_bytes)) * larger.len() as u64;
    format!(
        "or delete the oldest {} of {} for good, on all boards, with {}",
        approximate_size(held_bytes - kept_bytes),
        approximate_size(held_bytes),
        commands.join(" and ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::space::retention::account::StoredBytes;

    const GB: u64 = 1_000_000_000;

    fn advice(needed_gb: u64, sizes_gb: &[(&str, u64)], trash_gb: u64) -> String {
        let sizes: Vec<_> = sizes_gb.iter().map(|(name, gb)| (*name, gb * GB)).collect();
        let file_bytes = sizes.iter().map(|(_, bytes)| bytes).sum();
        let held = StoredBytes { file_bytes, trash_bytes: trash_gb * GB, record_bytes: 0 };
        describe_sizes(needed_gb * GB, Load { held, low_mark_bytes: GB, ..Load::default() }, sizes)
    }

    #[test]
    fn a_small_bucket_keeps_its_pictures() {
        assert_eq!(
            advice(70, &[("cams", 90), ("barn", 2)], 0),
            "or delete the oldest 70.1 GB of 90.0 GB for good, on all boards, with \
             `sudo rusty-kv bucket set cams --max 20GB`"
        );
    }

    #[test]
    fn many_buckets_share_one_size() {
        let text = advice(50, &[("cams", 40), ("barn", 30), ("yard", 20)], 0);
        assert!(
            text.contains(
                "cams --max 13300MB` and `sudo rusty-kv bucket set barn --max 13300MB` and the same"
            )
        );
    }

    #[test]
    fn no_size_is_advised_that_would_not_do() {
        assert!(advice(90, &[("cams", 90)], 0).contains("no --max"));
        assert!(advice(5, &[], 9).ends_with("would make it fit; emptying the trash first frees 9.0 GB"));
    }
}
