//! The pseudo-random keys and values that the benchmarks of small values write and read.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use e2e::Noise;

pub const KEY_BYTES: usize = 256;
pub const VALUE_BYTES: usize = 1_024;
/// Bytes of key and value together.
pub const PAYLOAD_BYTES: u64 = (KEY_BYTES + VALUE_BYTES) as u64;
/// The number of distinct keys.
pub const KEYS: u64 = 1_000_000;

/// The size of the random pool from which values are sliced. It is so large that values within one database
/// block hardly ever overlap, which would let them compress.
const POOL_BYTES: usize = 16 << 20;

/// Generates the keys and values for one store, and counts the writes.
pub struct Corpus {
    pool: Bytes,
    written: AtomicU64,
}

impl Default for Corpus {
    fn default() -> Corpus {
        Corpus { pool: Noise::new(1, POOL_BYTES as u64).into_bytes(), written: AtomicU64::new(0) }
    }
}

impl Corpus {
    /// Returns the next key to write, and its value. Keys repeat only after all [`KEYS`] were written.
    pub fn next(&self) -> (Bytes, Bytes) {
        let number = self.written.fetch_add(1, Ordering::Relaxed) % KEYS;
        let offset = mix(number) as usize % (POOL_BYTES - VALUE_BYTES);
        (key(number), self.pool.slice(offset..offset + VALUE_BYTES))
    }

    /// Returns a key that was written before. `draw` selects it, and may be any number.
    pub fn old(&self, draw: u64) -> Bytes {
        let written = self.written().clamp(1, KEYS);
        key(mix(draw) % written)
    }

    /// Returns the number of writes begun so far.
    pub fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }
}

/// Derives a key of pseudo-random bytes from its number.
fn key(number: u64) -> Bytes {
    let mut key = Vec::with_capacity(KEY_BYTES);
    for word in 0..KEY_BYTES as u64 / 8 {
        key.extend_from_slice(&mix(number << 8 | word).to_le_bytes());
    }
    key.into()
}

/// SplitMix64's output function: a bijection that leaves no pattern.
fn mix(number: u64) -> u64 {
    let mut word = number.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    word = (word ^ word >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ word >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ word >> 31
}
