//! Picks from a listing the files that would be deleted first, and holds only those in memory. Does no I/O.

use std::{cmp::Reverse, collections::BinaryHeap};

use super::DatedFile;

/// Collects the files with the lowest ranks (`eviction_rank`) that together free `wanted_bytes`.
pub struct VictimPicker {
    wanted_bytes: u64,
    /// The victims so far. The one that would be deleted last is on top.
    kept: BinaryHeap<Victim>,
    kept_bytes: u128,
    listed_bytes: u64,
}

/// A stored file. The derived order is the order of deletion.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Victim {
    rank: u64,
    /// Breaks ties between the files of a transaction, which share their rank. To be safe, the newest
    /// counts as the first to be deleted.
    time_ms: Reverse<u64>,
    bytes: u64,
}

impl VictimPicker {
    /// Creates a picker for an eviction of up to `wanted_bytes`.
    pub fn new(wanted_bytes: u64) -> VictimPicker {
        VictimPicker { wanted_bytes, kept: BinaryHeap::new(), kept_bytes: 0, listed_bytes: 0 }
    }

    /// Adds a listed file, and drops the victims that are no longer needed to free `wanted_bytes`.
    pub fn add(&mut self, rank: u64, file: DatedFile) {
        self.listed_bytes = self.listed_bytes.saturating_add(file.bytes);
        self.kept_bytes += u128::from(file.bytes);
        self.kept.push(Victim { rank, time_ms: Reverse(file.time_ms), bytes: file.bytes });

        while let Some(last) = self.kept.peek()
            && self.kept_bytes - u128::from(last.bytes) >= u128::from(self.wanted_bytes)
        {
            self.kept_bytes -= u128::from(last.bytes);
            self.kept.pop();
        }
    }

    /// The total size of all files that were added, including the dropped ones.
    pub fn listed_bytes(&self) -> u64 {
        self.listed_bytes
    }

    pub fn in_order_of_deletion(self) -> Vec<DatedFile> {
        let sorted = self.kept.into_sorted_vec().into_iter();
        sorted.map(|victim| DatedFile { bytes: victim.bytes, time_ms: victim.time_ms.0 }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_exactly_the_first_files_that_free_enough() {
        for seed in 0..2_000_u64 {
            let random = *blake3::hash(&seed.to_le_bytes()).as_bytes();
            // The time of each file is also its rank.
            let files: Vec<DatedFile> = (0..)
                .zip(random)
                .map(|(time_ms, byte)| DatedFile { bytes: u64::from(byte % 8), time_ms })
                .collect();
            let mut listing = files.clone();
            listing.sort_by_key(|file| random[file.time_ms as usize]);
            let wanted_bytes = seed % 150;
            let mut victims = VictimPicker::new(wanted_bytes);
            listing.into_iter().for_each(|file| victims.add(file.time_ms, file));

            let total = |count: usize| files[..count].iter().map(|file| file.bytes).sum::<u64>();
            let needed = (0..files.len()).find(|count| total(*count) >= wanted_bytes).unwrap_or(files.len());
            assert_eq!(victims.listed_bytes(), total(files.len()), "seed {seed}");
            assert_eq!(victims.in_order_of_deletion(), files[..needed], "seed {seed}");
        }
    }
}
