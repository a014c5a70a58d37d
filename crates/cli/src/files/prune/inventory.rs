//! The files that a folder had when the command began, in 8 bytes each.
//!
//! One of them that is missing later may have been renamed to a place that the upload had already passed.

use crate::files::walk::{Visited, Walk};

/// Sorted digests of names. A collision only keeps keys.
pub struct Inventory(Vec<u64>);

impl Inventory {
    pub fn take(walk: Walk) -> Inventory {
        let mut digests = Vec::new();
        for visited in walk.unordered() {
            if let Visited::File(file) = visited {
                digests.push(digest(&file.name));
            }
        }
        digests.sort_unstable();
        Inventory(digests)
    }

    pub fn contains(&self, name: &[u8]) -> bool {
        self.0.binary_search(&digest(name)).is_ok()
    }
}

fn digest(name: &[u8]) -> u64 {
    u64::from_le_bytes(*blake3::hash(name).as_bytes().first_chunk().expect("a hash has 32 bytes"))
}
