//! A set of blobs in a fixed amount of memory: a Bloom filter with a random seed. It never misses a member.

use std::hash::{BuildHasher as _, RandomState};

const FILTER_BYTES: usize = 4 << 20;
const BITS_PER_BLOB: u64 = 4;

#[derive(Clone)]
pub struct BlobFilter {
    bits: Vec<u8>,
    seed: RandomState,
}

impl Default for BlobFilter {
    fn default() -> BlobFilter {
        BlobFilter::new(FILTER_BYTES)
    }
}

impl BlobFilter {
    fn new(bytes: usize) -> BlobFilter {
        BlobFilter { bits: vec![0; bytes], seed: RandomState::new() }
    }

    /// Adds a blob. Returns true if it is certainly new, and false if it may have been added before.
    pub fn insert(&mut self, hash: &blake3::Hash) -> bool {
        let mut is_new = false;
        for (byte, mask) in self.positions(hash) {
            is_new |= self.bits[byte] & mask == 0;
            self.bits[byte] |= mask;
        }
        is_new
    }

    pub fn may_contain(&self, hash: &blake3::Hash) -> bool {
        self.positions(hash).all(|(byte, mask)| self.bits[byte] & mask != 0)
    }

    /// Returns the blob's bits, each as the index of a byte and a mask. They are derived by double hashing.
    fn positions(&self, hash: &blake3::Hash) -> impl Iterator<Item = (usize, u8)> + use<> {
        let mixed = self.seed.hash_one(hash.as_bytes());
        let bits = 8 * self.bits.len() as u64;
        let first = mixed >> 32;
        let step = u64::from(mixed as u32 | 1);
        (0..BITS_PER_BLOB).map(move |probe| {
            let bit = (first + probe * step) % bits;
            ((bit / 8) as usize, 1 << (bit % 8))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overfull_filter_keeps_what_is_needed_and_later_ones_drop_the_rest() {
        let blob = |number: u32| blake3::hash(&number.to_le_bytes());
        let referenced: Vec<_> = (0..250).map(blob).collect();
        let mut unneeded: Vec<_> = (250..1_250).map(blob).collect();

        // Each run keeps about a seventh.
        for run in 0..30 {
            let mut filter = BlobFilter::new(128);
            for hash in &referenced {
                filter.insert(hash);
            }
            assert!(referenced.iter().all(|hash| filter.may_contain(hash) && !filter.insert(hash)));
            unneeded.retain(|hash| filter.may_contain(hash));
            assert!(run > 0 || !unneeded.is_empty(), "the filter is not overfull");
        }
        assert!(unneeded.is_empty());
    }
}
