//! Keeps old files from evicting newer ones.
//!
//! A bucket with `delete-oldest` deletes in the order of the writes. So a file that the rule has deleted, and
//! that `sync` or `restore` brings back, would count as the newest and push out today's pictures. Such files
//! are skipped.
//!
//! The stored files that the incoming ones would evict are the *victims*. Keys are listed only if the
//! incoming files do not fit, and each victim takes 24 bytes of memory.

mod plan;
mod victims;

use std::{cmp::Reverse, time::Duration};

use proto::v1::{Bucket, Reason};

pub use plan::DatedFile;
use plan::SpaceLimit;
use victims::VictimPicker;

use crate::bucket_rules::{buckets, deletes_oldest, eviction_rank};
use client::{Client, Error, Item, WallTime};

/// The `time_ms` of a file that always counts as new. It is never skipped, and never evicted for an old one.
pub const NEW: u64 = u64::MAX;
/// The advice to show the user when files were skipped.
pub const NEXT: &str = "raise the bucket's --max, free disk space, or add --evict-newer";

/// The cap on each of the two reserves by which nodes start deleting before their low mark: a margin, and the
/// bytes expected in the next seconds.
const RESERVE_MAX_BYTES: u64 = 1 << 30;
/// After a short burst of uploads, the nodes expect this multiple of its size to follow.
const BURST_FACTOR: u64 = 3;
/// How long to wait for the nodes to report their free space.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(4);

/// The buckets that delete their oldest files.
pub struct EvictingBuckets<'a> {
    client: &'a Client,
    buckets: Vec<Bucket>,
}

/// A file that would make a bucket grow by `file.bytes`.
#[derive(Clone, Copy, Debug)]
pub struct IncomingFile {
    /// The bucket's index, from [`EvictingBuckets::bucket_of`].
    pub bucket: u32,
    pub file: DatedFile,
    /// Whether the file takes more disk space. If its bytes are on the disks already, only the bucket's size
    /// limit matters.
    pub needs_disk: bool,
}

impl<'a> EvictingBuckets<'a> {
    /// Asks the cluster for the buckets with `delete-oldest` that this user may see.
    pub async fn find(client: &'a Client) -> Result<EvictingBuckets<'a>, Error> {
        let mut buckets = buckets(client).await?;
        buckets.retain(deletes_oldest);
        Ok(EvictingBuckets { client, buckets })
    }

    /// Updates the usage and the eviction marks of the known buckets.
    pub async fn refresh(&mut self) -> Result<(), Error> {
        for current in self.client.list_buckets().await? {
            if let Some(known) = self.buckets.iter_mut().find(|known| known.name == current.name) {
                known.usage = current.usage;
                known.evicted_through = current.evicted_through;
            }
        }
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.buckets.is_empty()
    }

    /// Returns the index of the bucket that a file would be stored in. Returns `None` if the key is in none
    /// of these buckets, or if the file is larger than its bucket, because the node then rejects it.
    pub fn bucket_of(&self, key: &[u8], size: u64) -> Option<u32> {
        let is_inside = |bucket: &Bucket| {
            key.strip_prefix(bucket.name.as_bytes()).is_some_and(|rest| rest.starts_with(b"/"))
        };
        self.buckets
            .iter()
            .position(|bucket| is_inside(bucket) && max_bytes(bucket).is_none_or(|max| size <= max))
            .map(|index| index as u32)
    }

    /// Returns, for each incoming file, whether it must be skipped so that no newer file is evicted.
    ///
    /// `time_of` dates a stored file, given the node's time. `own_prefix` is listed instead of its whole
    /// bucket if the user may not list that.
    pub async fn skipped(
        &self,
        incoming: &[IncomingFile],
        own_prefix: &[u8],
        time_of: impl Fn(&Item, Option<WallTime>) -> u64,
    ) -> Result<Vec<bool>, Error> {
        let mut skipped = vec![false; incoming.len()];
        if incoming.iter().all(|candidate| candidate.file.time_ms == NEW) {
            return Ok(skipped);
        }

        let mut newest_first: Vec<usize> = (0..incoming.len()).collect();
        newest_first.sort_unstable_by_key(|index| (Reverse(incoming[*index].file.time_ms), *index));
        let total = |files: &[usize]| files.iter().map(|index| incoming[*index].file.bytes).sum();

        // Check the size limit of each bucket (`Some`), and then the disks that all of them share (`None`).
        for scope in (0..self.buckets.len()).map(Some).chain([None]) {
            let is_in_scope = |index: &usize| {
                !skipped[*index]
                    && scope.map_or(incoming[*index].needs_disk, |bucket| {
                        incoming[*index].bucket as usize == bucket
                    })
            };
            let files: Vec<usize> = newest_first.iter().copied().filter(is_in_scope).collect();
            if files.is_empty() {
                continue;
            }
            let (space, buckets) = match scope {
                Some(bucket) => (space_of(&self.buckets[bucket]), &self.buckets[bucket..=bucket]),
                None => (self.space_of_disks(total(&files)).await, &self.buckets[..]),
            };
            let Some(mut space) = space.filter(|space| space.evicted_bytes(total(&files)) > 0) else {
                continue;
            };

            let victims =
                self.victims(buckets, space.evicted_bytes(total(&files)), own_prefix, &time_of).await?;
            if scope.is_some() {
                // The listing is exact, unless the user may see only a part.
                let used = victims.listed_bytes();
                space.free_bytes = space.free_bytes.max(signed(space.capacity_bytes) - signed(used));
            }

            let stored = victims.in_order_of_deletion();
            let accepted = space.accepts(&stored, files.iter().map(|index| incoming[*index].file));
            for index in &files[accepted..] {
                skipped[*index] = incoming[*index].file.time_ms != NEW;
            }
        }
        Ok(skipped)
    }

    /// Estimates how much the fullest member can take before eviction starts: nothing, if no member answers.
    async fn space_of_disks(&self, incoming_bytes: u64) -> Option<SpaceLimit> {
        let survey = self.client.survey_patiently(SURVEY_TIMEOUT, self.client.options.stall).await;
        let burst_bytes = incoming_bytes.saturating_mul(BURST_FACTOR).min(RESERVE_MAX_BYTES);
        let members =
            survey.answers.iter().map(|(_, status)| status).filter(|status| !status.cluster_id.is_empty());
        let free = members.map(|status| {
            let reserve_bytes = status.low_mark_bytes.min(RESERVE_MAX_BYTES) + burst_bytes;
            status.available_bytes().saturating_sub(reserve_bytes)
        });

        Some(SpaceLimit {
            free_bytes: signed(free.min().unwrap_or(0)),
            slack_bytes: 0,
            capacity_bytes: u64::MAX,
        })
    }

    /// Finds the files of these buckets that would be deleted to free `evicted_bytes`. Files that the user
    /// may not list count as new, and as the last to be deleted.
    async fn victims(
        &self,
        buckets: &[Bucket],
        evicted_bytes: u64,
        own_prefix: &[u8],
        time_of: impl Fn(&Item, Option<WallTime>) -> u64,
    ) -> Result<VictimPicker, Error> {
        let mut victims = VictimPicker::new(evicted_bytes);
        let mut list = async |bucket: &Bucket, prefix: &[u8]| {
            let mut listing = self.client.list(prefix, b"", None);
            while let Some(page) = listing.next_page().await? {
                for item in &page {
                    let file = DatedFile { bytes: item.meta.size, time_ms: time_of(item, listing.now()) };
                    victims.add(eviction_rank(bucket, item.meta.modify_revision), file);
                }
            }
            Ok::<_, Error>(())
        };

        let mut is_partial = false;
        for bucket in buckets {
            let prefix = format!("{}/", bucket.name).into_bytes();
            match list(bucket, &prefix).await {
                Err(error) if error.reason == Reason::Permission => {
                    is_partial = true;
                    if own_prefix.starts_with(&prefix) {
                        list(bucket, own_prefix).await?;
                    }
                }
                result => result?,
            }
        }

        if is_partial {
            victims.add(u64::MAX, DatedFile { bytes: u64::MAX, time_ms: NEW });
        }
        Ok(victims)
    }
}

/// Returns the bucket's size limit, or `None` if it has none.
pub fn max_bytes(bucket: &Bucket) -> Option<u64> {
    bucket.rules.map(|rules| rules.max_bytes).filter(|max| *max > 0)
}

/// Returns the space that the bucket's size limit leaves, or `None` if it has no limit.
fn space_of(bucket: &Bucket) -> Option<SpaceLimit> {
    let max = max_bytes(bucket)?;
    // A bucket that is still being counted may be full.
    let used = bucket.usage.filter(|usage| !usage.counting).map_or(max, |usage| usage.bytes);
    Some(SpaceLimit {
        free_bytes: signed(max) - signed(used),
        slack_bytes: rules::eviction_slack_bytes(max),
        capacity_bytes: max,
    })
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
