//! Checksums for the pages of a snapshot.

use storage::Pair;

/// BLAKE3 hash over all pairs of a snapshot, in order. Each key and each value is preceded by its length.
#[derive(Clone, Debug, Default)]
pub struct Digest {
    hasher: blake3::Hasher,
    pairs: u64,
}

impl Digest {
    pub fn update(&mut self, pairs: &[Pair]) {
        feed_pairs(pairs, |bytes| {
            self.hasher.update(bytes);
        });
        self.pairs += pairs.len() as u64;
    }

    /// Returns the number of pairs and their hash.
    pub fn finish(&self) -> (u64, [u8; 32]) {
        (self.pairs, self.hasher.finalize().into())
    }
}

/// The CRC-32 of one page, so that damage in transit is detected at once.
pub fn crc_of(pairs: &[Pair]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    feed_pairs(pairs, |bytes| crc.update(bytes));
    crc.finalize()
}

/// Passes the bytes that a checksum covers to `feed`: each key and each value, preceded by its length.
fn feed_pairs(pairs: &[Pair], mut feed: impl FnMut(&[u8])) {
    for (key, value) in pairs {
        for part in [key, value] {
            feed(&(part.len() as u32).to_le_bytes());
            feed(part);
        }
    }
}
