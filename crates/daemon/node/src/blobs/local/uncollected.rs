//! Counts the bytes that the next collection of blobs will free on this disk, so that no files are evicted to
//! gain that space.
//!
//! Only blobs that were released (lost a reference, or never got one) since the last collection began are counted. So blobs
//! that cannot be removed do not count as free space for ever.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
};

use replica::{blobs::Hash, state::Applied};

/// The most blobs that are tracked, which amount to 4 GiB or more. Further ones are not counted.
const BLOBS_MAX: usize = 65_536;
/// The most sizes that one measurement looks up. The other blobs wait for the next one.
const LOOKUPS_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub struct UncollectedBytes(Mutex<ReleasedBlobs>);

#[derive(Debug, Default)]
struct ReleasedBlobs {
    /// The released blobs, with their sizes once these are known.
    released: BTreeMap<Hash, Option<u64>>,
    /// The bytes that the running collection frees.
    collecting_bytes: u64,
}

impl UncollectedBytes {
    /// Tracks the blobs that the applied entries released, and forgets those that they refer to again.
    pub fn applied(&self, applied: &Applied) {
        let released = &mut self.blobs().released;
        for blob in &applied.blobs {
            released.remove(&blob.hash);
        }
        let free_slots = BLOBS_MAX - released.len();
        released.extend(applied.released.iter().take(free_slots).map(|hash| (*hash, None)));
    }

    /// Tracks a blob whose upload got no key.
    pub fn add(&self, hash: Hash) {
        let released = &mut self.blobs().released;
        if released.len() < BLOBS_MAX {
            released.insert(hash, None);
        }
    }

    /// Returns the bytes that the running and the next collection will free, as far as they are known.
    ///
    /// `garbage_size` returns the size of a blob's file, or `None` if something still refers to the blob. It
    /// is called without the lock.
    pub fn measure(&self, garbage_size: impl Fn(&Hash) -> Option<u64>) -> u64 {
        let unknown: Vec<Hash> = {
            let blobs = self.blobs();
            let unknown = blobs.released.iter().filter(|(_, size)| size.is_none());
            unknown.map(|(hash, _)| *hash).take(LOOKUPS_MAX).collect()
        };
        for hash in unknown {
            let size = garbage_size(&hash).unwrap_or(0);
            self.blobs().released.entry(hash).and_modify(|known| *known = Some(size));
        }

        let blobs = self.blobs();
        blobs.collecting_bytes + blobs.released.values().flatten().sum::<u64>()
    }

    pub fn begin_collection(&self) {
        let mut blobs = self.blobs();
        blobs.collecting_bytes = std::mem::take(&mut blobs.released).into_values().flatten().sum();
    }

    pub fn end_collection(&self) {
        self.blobs().collecting_bytes = 0;
    }

    fn blobs(&self) -> MutexGuard<'_, ReleasedBlobs> {
        self.0.lock().unwrap()
    }
}

#[cfg(test)]
mod tests {
    use replica::state::BlobRef;

    use super::*;

    #[test]
    fn garbage_counts_until_its_collection_ends() {
        let uncollected = UncollectedBytes::default();
        let measure = || uncollected.measure(|hash| (hash[0] != 3).then_some(100));
        uncollected.applied(&Applied { released: vec![[1; 32], [2; 32], [3; 32]], ..Applied::default() });
        assert_eq!(measure(), 200, "the third still has a key");
        uncollected
            .applied(&Applied { blobs: vec![BlobRef { hash: [1; 32], size: 100 }], ..Applied::default() });
        uncollected.begin_collection();
        assert_eq!(measure(), 100, "the first has a key again");
        uncollected.end_collection();
        assert_eq!(measure(), 0);
    }

    #[test]
    fn lookups_and_memory_are_bounded() {
        let uncollected = UncollectedBytes::default();
        let released = (0..=BLOBS_MAX).map(|number| blake3::hash(&number.to_be_bytes()).into()).collect();
        uncollected.applied(&Applied { released, ..Applied::default() });
        let sums: Vec<u64> =
            (0..=BLOBS_MAX / LOOKUPS_MAX).map(|_| uncollected.measure(|_| Some(1))).collect();
        assert_eq!(sums[0], LOOKUPS_MAX as u64);
        assert_eq!(sums.last(), Some(&(BLOBS_MAX as u64)));
    }
}
