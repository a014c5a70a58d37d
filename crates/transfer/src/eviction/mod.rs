//! Keeps old files from evicting newer ones.
//!
//! A bucket with `delete-oldest` deletes in the order of the writes. So a file that the rule has deleted, and that
//! `sync` or `restore` brings back, would count as the newest and push out today's pictures. Such files are
//! skipped. Keys are listed only if the files do not fit anyway. That takes 24 bytes of memory for each key that
//! they would evict.

mod plan;
mod victims;

use std::{cmp::Reverse, time::Duration};

use proto::v1::{Bucket, Reason};

pub use plan::DatedFile;
use plan::SpaceLimit;
use victims::VictimPicker;

use crate::bucket_rules::{buckets, deletes_oldest};
use client::{Client, Error, Item, WallTime};

/// The time of a file that is new in any case. It is never skipped, and never evicted for an old one.
pub const NEW: u64 = u64::MAX;
/// What to do about skipped files.
pub const NEXT: &str = "raise the bucket's --max, free disk space, or add --evict-newer";

/// Nodes delete before their low mark: by a margin, and by what arrives in some seconds. Each is at most this.
const RESERVE_MAX_BYTES: u64 = 1 << 30;
/// How much of a short burst of uploads the nodes expect to follow.
const BURST_FACTOR: u64 = 3;
/// For asking all nodes for their free space.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(4);

/// The buckets that delete their oldest files.
pub struct EvictingBuckets<'a> {
    client: &'a Client,
    buckets: Vec<Bucket>,
}

/// A file that would make a bucket grow by `file.bytes`.
#[derive(Clone, Copy, Debug)]
pub struct IncomingFile {
    /// From [`EvictingBuckets::bucket_of`].
    pub bucket: u32,
    pub file: DatedFile,
    /// False if its bytes are on the disks already, so that only the size of the bucket matters.
    pub needs_disk: bool,
}

impl<'a> EvictingBuckets<'a> {
    pub async fn find(client: &'a Client) -> Result<EvictingBuckets<'a>, Error> {
        let mut buckets = buckets(client).await?;
        buckets.retain(deletes_oldest);
        Ok(EvictingBuckets { client, buckets })
    }

    /// Reads again what the buckets hold.
    pub async fn refresh(&mut self) -> Result<(), Error> {
        for current in self.client.list_buckets().await? {
            if let Some(known) = self.buckets.iter_mut().find(|known| known.name == current.name) {
                known.usage = current.usage;
            }
        }
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.buckets.is_empty()
    }

    /// Which of these buckets a file would be stored in. `None` also if it is larger than the bucket, because the
    /// node then rejects it.
    pub fn bucket_of(&self, key: &[u8], size: u64) -> Option<u32> {
        let is_inside = |bucket: &Bucket| {
            key.strip_prefix(bucket.name.as_bytes()).is_some_and(|rest| rest.starts_with(b"/"))
        };
        self.buckets
            .iter()
            .position(|bucket| is_inside(bucket) && max_bytes(bucket).is_none_or(|max| size <= max))
            .map(|index| index as u32)
    }

    /// For each of the files, whether it has to be skipped. `time_of` dates a stored file, given the node's time. `own_prefix` is what
    /// the user can list in any case.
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
        // Each bucket's own size, and then the disks, which all of them share.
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

    async fn space_of_disks(&self, incoming_bytes: u64) -> Option<SpaceLimit> {
        let survey = self.client.survey(SURVEY_TIMEOUT).await;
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

    /// The files of these buckets that would go to free so many bytes. Those that the user may not list come last,
    /// as new.
    async fn victims(
        &self,
        buckets: &[Bucket],
        evicted_bytes: u64,
        own_prefix: &[u8],
        time_of: impl Fn(&Item, Option<WallTime>) -> u64,
    ) -> Result<VictimPicker, Error> {
        let mut victims = VictimPicker::new(evicted_bytes);
        let mut list = async |prefix: &[u8]| {
            let mut listing = self.client.list(prefix, b"", None);
            while let Some(page) = listing.next_page().await? {
                for item in &page {
                    let file = DatedFile { bytes: item.meta.size, time_ms: time_of(item, listing.now()) };
                    victims.add(item.meta.modify_revision, file);
                }
            }
            Ok::<_, Error>(())
        };
        let mut is_partial = false;
        for bucket in buckets {
            let prefix = format!("{}/", bucket.name).into_bytes();
            match list(&prefix).await {
                Err(error) if error.reason == Reason::Permission => {
                    is_partial = true;
                    if own_prefix.starts_with(&prefix) {
                        list(own_prefix).await?;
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

pub fn max_bytes(bucket: &Bucket) -> Option<u64> {
    bucket.rules.map(|rules| rules.max_bytes).filter(|max| *max > 0)
}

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
