//! The order in which a restore writes keys, and which ones it skips (see `transfer::eviction`).
//!
//! A bucket with `delete-oldest` deletes in the order of the writes, so its files have to come back by age.
//! Small values are stored with their keys and do not all fit into memory. So the restore makes several
//! rounds through the keys, each for the next span of time.

use proto::v1::BackupRecord;

use super::{overwrite::Overwrite, record::size_of};
use client::{Client, Error, Item, WallTime};
use transfer::{
    eviction::{DatedFile, EvictingBuckets, IncomingFile, NEW},
    remote_lookup::RemoteLookup,
};

/// The number of rounds. Within a round, small values are restored in the order of their keys, not by age.
pub const ROUNDS: u8 = 32;

/// The round of each record, indexed by its key file and then by its position among that file's wanted
/// records; `None` if it is skipped. Records without an entry are in round 0.
#[derive(Default)]
pub struct RestoreOrder(Vec<Vec<Option<u8>>>);

impl RestoreOrder {
    /// Assigns the records to rounds. `files` is the number of key files, and `records_of` reads the wanted
    /// records of one of them. The records must be in the order of their keys.
    pub async fn plan(
        client: &Client,
        prefix: &[u8],
        files: usize,
        records_of: impl AsyncFn(usize) -> Vec<BackupRecord>,
        overwrite: Overwrite<'_>,
        evicts_newer: bool,
    ) -> Result<RestoreOrder, Error> {
        let evicting = EvictingBuckets::find(client).await?;
        if evicting.is_empty() {
            return Ok(RestoreOrder::default());
        }

        // Collect the records that add bytes to an evicting bucket. All others stay in round 0.
        let mut lookup = RemoteLookup::new(client.clone(), prefix);
        // Until the end, the records without a round are those of `incoming`, in the same order.
        let mut rounds = Vec::new();
        let mut incoming = Vec::new();
        for file in 0..files {
            let records = records_of(file).await;
            rounds.push(vec![Some(0); records.len()]);
            for (at, record) in records.iter().enumerate() {
                let Some(bucket) = evicting.bucket_of(&record.key, size_of(record)) else { continue };
                let bytes = match lookup.find(&record.key).await? {
                    None => size_of(record),
                    Some(existing)
                        if overwrite.covers(&record.key) && existing.meta.size < size_of(record) =>
                    {
                        size_of(record) - existing.meta.size
                    }
                    Some(_) => continue,
                };
                let time_ms = record.written.map_or(0, |written| written.ms);
                incoming.push(IncomingFile { bucket, file: DatedFile { bytes, time_ms }, needs_disk: true });
                rounds[file][at] = None;
            }
        }

        let skipped = if evicts_newer {
            vec![false; incoming.len()]
        } else {
            evicting.skipped(&incoming, prefix, time_of).await?
        };

        // Spread the incoming files evenly over the rounds, oldest first.
        let mut by_age: Vec<usize> = (0..incoming.len()).collect();
        by_age.sort_unstable_by_key(|index| (incoming[*index].file.time_ms, *index));
        let mut due = vec![None; incoming.len()];
        for (rank, index) in by_age.into_iter().enumerate() {
            due[index] = (!skipped[index]).then_some((rank * usize::from(ROUNDS) / incoming.len()) as u8);
        }

        for (round, due) in rounds.iter_mut().flatten().filter(|round| round.is_none()).zip(due) {
            *round = due;
        }
        Ok(RestoreOrder(rounds))
    }

    /// Returns whether a round has to read this key file. The first round reads every file, because it
    /// reports the skipped records.
    pub fn reads(&self, file: usize, round: u8) -> bool {
        round == 0 || self.0.get(file).is_some_and(|rounds| rounds.contains(&Some(round)))
    }

    /// Returns the round of the wanted record at position `at` of a key file; `None` if it is skipped.
    pub fn round_of(&self, file: usize, at: usize) -> Option<u8> {
        self.0.get(file).and_then(|rounds| rounds.get(at)).copied().unwrap_or(Some(0))
    }
}

/// Returns when a file in the cluster was written; 0 if unknown. An uncertain time counts as `NEW`: new
/// boards may not know the time yet, and what they have stored is newer than any backup.
fn time_of(item: &Item, _: Option<WallTime>) -> u64 {
    item.written.map_or(0, |written| written.certain_ms().unwrap_or(NEW))
}
