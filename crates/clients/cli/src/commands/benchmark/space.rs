//! Refuses a benchmark that could fill a disk, or make a bucket evict files.
//!
//! The *low mark* is the amount of free space below which a node refuses new data.

use client::{Client, Error, Kind};
use proto::v1::{Reason, WhenFull};

use crate::{
    cluster::survey::formed_cluster,
    terminal::text::{clean, size},
};

/// Free space above the low mark that every member needs.
const AVAILABLE_MIN_BYTES: u64 = 512 << 20;
/// The free space needed instead if a bucket evicts its oldest files. The leader starts to evict up to 512
/// MiB above the low mark, plus up to three times what arrived in the last minute, and refuses other keys up
/// to 1 GiB above it (`node::space::retention::planner`).
const AVAILABLE_MIN_EVICTING_BYTES: u64 = 3 << 30;

/// Fails unless every member answers and has enough free space.
pub async fn check(client: &Client) -> Result<(), Error> {
    let view = formed_cluster(client).await?;
    let buckets = client.list_buckets().await?;
    let mut rules = buckets.iter().filter_map(|bucket| bucket.rules);
    let may_evict = rules.any(|rules| rules.when_full() == WhenFull::DeleteOldest);
    let (needed, purpose) = if may_evict {
        (AVAILABLE_MIN_EVICTING_BYTES, "no bucket deletes its oldest files")
    } else {
        (AVAILABLE_MIN_BYTES, "no disk fills up")
    };

    for member in &view.members {
        let name = clean(&member.label);
        let Some(status) = &member.status else {
            let message =
                format!("{name} does not answer, so its free space is unknown; nothing was written");
            return Err(Error::new(
                Kind::NotExecuted,
                message,
                "try again when `rusty-kv status` is healthy",
            ));
        };

        let available = status.available_bytes();
        if available < needed {
            let message = format!(
                "{name} has {} available, and the benchmark needs {} so that {purpose}; nothing was written",
                size(available),
                size(needed)
            );
            let next = "free some space first; `rusty-kv df` shows the disks";
            return Err(Error::new(Kind::NotExecuted, message, next).because(Reason::NoRoom));
        }
    }

    Ok(())
}
