//! Tracks the blobs that uploads have put on this disk, from their last byte until they have a key or are garbage.
//!
//! Such a blob is *keyless*. Its bytes are neither stored data nor incoming data yet, because the upload may still be
//! refused.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
};

use replica::blobs::Hash;

/// An upload of up to this size is a *picture*, which never has to ask for space. The working space has room for many
/// times `max_uploads` of them.
pub const PICTURE_MAX_BYTES: u64 = 2 << 20;
/// An upload of up to this size is a *clip*. In a bucket with `delete-oldest`, it never has to ask either.
pub const CLIP_MAX_BYTES: u64 = 64 << 20;
/// The most keyless blobs that are tracked. Further ones count as stored at once.
const BLOBS_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub struct ArrivingBlobs(Mutex<Arrivals>);

#[derive(Debug, Default)]
struct Arrivals {
    /// The size of each keyless blob.
    keyless: BTreeMap<Hash, u64>,
    stored: StoredBlobs,
}

/// The running totals of the uploaded blobs that have got a key. Only their differences matter.
#[derive(Clone, Copy, Debug, Default)]
pub struct StoredBlobs {
    pub total_bytes: u64,
    pub picture_bytes: u64,
    /// The clips that are no pictures.
    pub clip_bytes: u64,
}

impl StoredBlobs {
    pub fn add(&mut self, size: u64) {
        self.total_bytes += size;
        if size <= PICTURE_MAX_BYTES {
            self.picture_bytes += size;
        } else if size <= CLIP_MAX_BYTES {
            self.clip_bytes += size;
        }
    }
}

impl ArrivingBlobs {
    /// Records a complete blob that this disk did not have before.
    pub fn record_written(&self, hash: Hash, size: u64) {
        let mut arrivals = self.arrivals();
        if arrivals.keyless.len() < BLOBS_MAX {
            arrivals.keyless.insert(hash, size);
        } else {
            arrivals.stored.add(size);
        }
    }

    /// Records that the state refers to these blobs.
    pub fn record_referenced(&self, hashes: impl IntoIterator<Item = Hash>) {
        let mut arrivals = self.arrivals();
        for hash in hashes {
            if let Some(size) = arrivals.keyless.remove(&hash) {
                arrivals.stored.add(size);
            }
        }
    }

    /// Forgets a blob that has become garbage.
    pub fn record_abandoned(&self, hash: &Hash) {
        self.arrivals().keyless.remove(hash);
    }

    pub fn keyless_hashes(&self) -> Vec<Hash> {
        self.arrivals().keyless.keys().copied().collect()
    }

    /// Returns the size of the keyless blobs plus `StoredBlobs::total_bytes`, which a new key does not change.
    pub fn received_bytes(&self) -> u64 {
        let arrivals = self.arrivals();
        arrivals.keyless.values().sum::<u64>() + arrivals.stored.total_bytes
    }

    pub fn stored(&self) -> StoredBlobs {
        self.arrivals().stored
    }

    fn arrivals(&self) -> MutexGuard<'_, Arrivals> {
        self.0.lock().unwrap()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_blobs_that_get_a_key_count_as_stored() {
        let arriving = ArrivingBlobs::default();
        let sizes = [PICTURE_MAX_BYTES, CLIP_MAX_BYTES, CLIP_MAX_BYTES + 1, 7];
        sizes.into_iter().zip(0..).for_each(|(size, number)| arriving.record_written([number; 32], size));
        arriving.record_abandoned(&[3; 32]);
        arriving.record_referenced((0..5).map(|number| [number; 32]));

        let stored = arriving.stored();
        assert_eq!([stored.picture_bytes, stored.clip_bytes], sizes[..2]);
        assert_eq!([stored.total_bytes, arriving.received_bytes()], [sizes[..3].iter().sum(); 2]);
    }

    #[test]
    fn blobs_beyond_the_limit_count_as_stored() {
        let arriving = ArrivingBlobs::default();
        (0..=BLOBS_MAX)
            .for_each(|number| arriving.record_written(blake3::hash(&number.to_be_bytes()).into(), 1));
        assert_eq!((arriving.keyless_hashes().len(), arriving.stored().total_bytes), (BLOBS_MAX, 1));
    }
}
