//! A cache of bounded size in one file, which may be lost or damaged at any time.
//!
//! - [`CacheFile::get`] returns a value that was put under that key, or nothing. Each value has a checksum
//!   that depends on its key, and nothing else in the file is trusted.
//! - Values are written to a ring, so the oldest are overwritten first. The index is a hash table in the same
//!   file: a start reads nothing, and the process keeps nothing in memory.
//! - Only [`CacheFile::grow`] takes space. It lengthens the ring, and keeps all values.
//! - Nothing is synced. The file is open only during a call, so removing it frees its space.
//!
//! | part | contents |
//! |---|---|
//! | head (one block) | the ring's next block, and the number of values written |
//! | index | buckets of slots; a key's bucket follows from its first bytes |
//! | ring | values, each followed by its checksum and padded to whole blocks; up to the end of the file |

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt as _,
    path::PathBuf,
    sync::Mutex,
};

use rustix::{fs::FallocateFlags, io::Errno};

/// The key of a cached value. It must be a hash, because the index uses its bytes without hashing them.
pub type CacheKey = [u8; 32];

const VALUE_MAX_BYTES: usize = 4 << 20;
/// The unit of the ring. The kernel can write a whole block without reading it first.
const BLOCK_BYTES: u64 = 4096;
const SLOT_BYTES: usize = 16;
const BUCKET_BYTES: usize = 16 * SLOT_BYTES;
const CHECKSUM_BYTES: usize = blake3::OUT_LEN;

/// A handle to the cache file at one path.
pub struct CacheFile {
    path: PathBuf,
    /// The size up to which the file may grow, rounded down to whole blocks.
    budget_bytes: u64,
    /// Serializes calls of `put`. Readers take no lock, because they verify the checksum.
    write_lock: Mutex<()>,
}

/// An entry of the index, which points to one value in the ring.
#[derive(Clone, Copy)]
struct Slot {
    fingerprint: u32,
    /// The number of values written before this one, which gives the slot's age. It wraps around.
    sequence: u32,
    /// The block of the file at which the value begins.
    block: u32,
    /// The length in bytes of the value and its checksum; 0 in an unused slot.
    length: u32,
}

impl CacheFile {
    /// Returns a handle without touching the disk; `grow` creates the file. The layout depends on the budget,
    /// so values that were written under another budget may no longer be found.
    pub fn new(path: PathBuf, budget_bytes: u64) -> CacheFile {
        let budget_bytes = (budget_bytes / BLOCK_BYTES).min(u32::MAX.into()) * BLOCK_BYTES;
        CacheFile { path, budget_bytes, write_lock: Mutex::default() }
    }

    pub fn budget_bytes(&self) -> u64 {
        self.budget_bytes
    }

    /// Returns the size of the file, or 0 if there is none.
    pub fn bytes(&self) -> u64 {
        self.path.metadata().map_or(0, |meta| meta.len())
    }

    /// Returns how much the file must grow, within its budget, to take this value without the ring wrapping
    /// around.
    pub fn missing_bytes(&self, value: &[u8]) -> u64 {
        let file_bytes = self.bytes();
        let first = self.first_block();
        let head = File::open(&self.path).and_then(|file| read_head(&file));
        let next = head.map_or(first, |[next, _]| next.into());
        let block = if (first..=file_bytes / BLOCK_BYTES).contains(&next) { next } else { first };

        let end_bytes = (block + blocks_of(value)) * BLOCK_BYTES;
        end_bytes.min(self.budget_bytes).saturating_sub(file_bytes)
    }

    /// Grows the file by up to `bytes`, in whole blocks and within the budget. Creates the file if needed.
    pub fn grow(&self, bytes: u64) -> io::Result<()> {
        let file = File::options().create(true).truncate(false).write(true).open(&self.path)?;
        let old_bytes = file.metadata()?.len();
        let new_bytes = old_bytes.saturating_add(bytes).min(self.budget_bytes) / BLOCK_BYTES * BLOCK_BYTES;
        if new_bytes <= old_bytes {
            return Ok(());
        }

        match rustix::fs::fallocate(&file, FallocateFlags::empty(), old_bytes, new_bytes - old_bytes) {
            Ok(()) => Ok(()),
            Err(Errno::OPNOTSUPP) => file.set_len(new_bytes),
            // Give back the part of the range that may have been allocated.
            Err(error) => file.set_len(old_bytes).and(Err(error.into())),
        }
    }

    /// Removes the file. Returns `false` if there was none, or if it could not be removed.
    pub fn remove(&self) -> bool {
        fs::remove_file(&self.path).is_ok()
    }

    /// Returns the key's value, or `None` if it is absent, overwritten, damaged or unreadable.
    pub fn get(&self, key: &CacheKey) -> Option<Vec<u8>> {
        let file = File::open(&self.path).ok()?;
        let slots = read_bucket(&file, self.bucket_offset(key)).ok()?;
        let slot = slots.into_iter().find(|slot| slot.fingerprint == fingerprint(key))?;

        let length =
            (slot.length as usize).checked_sub(CHECKSUM_BYTES).filter(|length| *length <= VALUE_MAX_BYTES)?;
        let mut record = vec![0; length + CHECKSUM_BYTES];
        file.read_exact_at(&mut record, u64::from(slot.block) * BLOCK_BYTES).ok()?;
        let checksum = record.split_off(length);
        (blake3::keyed_hash(key, &record) == *checksum).then_some(record)
    }

    /// Stores a value, overwriting the oldest ones if the ring is full. Returns `false` if the value is too
    /// large for the ring at its current size, or exceeds `VALUE_MAX_BYTES`.
    pub fn put(&self, key: &CacheKey, value: &[u8]) -> io::Result<bool> {
        let mut record = [value, blake3::keyed_hash(key, value).as_bytes()].concat();
        let length = record.len();
        let blocks = blocks_of(value);
        record.resize((blocks * BLOCK_BYTES) as usize, 0);

        let _guard = self.write_lock.lock().unwrap();
        let first = self.first_block();
        let end = self.bytes().min(self.budget_bytes) / BLOCK_BYTES;
        if value.len() > VALUE_MAX_BYTES || first + blocks > end {
            return Ok(false);
        }

        let file = File::options().read(true).write(true).open(&self.path)?;
        let [next, sequence] = read_head(&file)?;
        // Wrap around if the record does not fit before the end, or if the head points outside the ring.
        let block = if (first..=end - blocks).contains(&next.into()) { next } else { first as u32 };
        file.write_all_at(&record, u64::from(block) * BLOCK_BYTES)?;

        // Reuse the key's own slot, else an unused one, else the oldest in the bucket.
        let bucket_offset = self.bucket_offset(key);
        let fingerprint = fingerprint(key);
        let rank = |slot: &Slot| {
            (slot.fingerprint == fingerprint, slot.length == 0, sequence.wrapping_sub(slot.sequence))
        };
        let slots = read_bucket(&file, bucket_offset)?.into_iter().enumerate();
        let (slot_index, _) = slots.max_by_key(|(_, slot)| rank(slot)).expect("a bucket has slots");
        let slot = [fingerprint, sequence, block, length as u32].map(u32::to_le_bytes);
        file.write_all_at(slot.as_flattened(), bucket_offset + (slot_index * SLOT_BYTES) as u64)?;

        let head = [block + blocks as u32, sequence.wrapping_add(1)].map(u32::to_le_bytes);
        file.write_all_at(head.as_flattened(), 0)?;
        Ok(true)
    }

    /// Returns the first block of the ring, which follows the head and the index.
    fn first_block(&self) -> u64 {
        1 + (self.bucket_count() * BUCKET_BYTES as u64).div_ceil(BLOCK_BYTES)
    }

    /// Returns the number of buckets. The index has a slot for each block, so they rarely overflow.
    fn bucket_count(&self) -> u64 {
        (self.budget_bytes / BLOCK_BYTES / (BUCKET_BYTES / SLOT_BYTES) as u64).max(1)
    }

    /// Returns the offset in the file of the key's bucket.
    fn bucket_offset(&self, key: &CacheKey) -> u64 {
        BLOCK_BYTES + u64::from_le_bytes(key.as_chunks().0[0]) % self.bucket_count() * BUCKET_BYTES as u64
    }
}

/// Returns the part of a key that identifies it within its bucket. Other bytes select the bucket.
fn fingerprint(key: &CacheKey) -> u32 {
    u32::from_le_bytes(key.as_chunks().0[2])
}

/// Returns how many blocks a value takes, including its checksum.
fn blocks_of(value: &[u8]) -> u64 {
    ((value.len() + CHECKSUM_BYTES) as u64).div_ceil(BLOCK_BYTES)
}

/// Reads the head: the ring's next block, and the number of values written.
fn read_head(file: &File) -> io::Result<[u32; 2]> {
    let mut head = [[0; 4]; 2];
    file.read_exact_at(head.as_flattened_mut(), 0)?;
    Ok(head.map(u32::from_le_bytes))
}

fn read_bucket(file: &File, offset: u64) -> io::Result<[Slot; BUCKET_BYTES / SLOT_BYTES]> {
    let mut slots = [[[0; 4]; SLOT_BYTES / 4]; BUCKET_BYTES / SLOT_BYTES];
    file.read_exact_at(slots.as_flattened_mut().as_flattened_mut(), offset)?;
    Ok(slots.map(|fields| {
        let [fingerprint, sequence, block, length] = fields.map(u32::from_le_bytes);
        Slot { fingerprint, sequence, block, length }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Scratch;

    const BUDGET_BYTES: u64 = 1 << 20;

    fn key(number: u64) -> CacheKey {
        blake3::hash(&number.to_le_bytes()).into()
    }

    fn random(seed: u64) -> u64 {
        u64::from_le_bytes(key(!seed).as_chunks().0[0])
    }

    /// Returns the value for `key(number)`, which takes up to five blocks.
    fn value(number: u64) -> Vec<u8> {
        key(number).repeat(random(number) as usize % 600)
    }

    fn full_size_cache(scratch: &Scratch) -> CacheFile {
        let cache = CacheFile::new(scratch.join("cache"), BUDGET_BYTES);
        cache.grow(u64::MAX).unwrap();
        cache
    }

    #[test]
    fn newest_values_survive_a_restart_within_the_budget() {
        let scratch = Scratch::create();
        for number in 0..1_000 {
            assert!(full_size_cache(&scratch).put(&key(number), &value(number)).unwrap());
        }

        let cache = CacheFile::new(scratch.join("cache"), BUDGET_BYTES);
        assert_eq!(cache.bytes(), BUDGET_BYTES);
        assert!((950..1_000).all(|number| cache.get(&key(number)) == Some(value(number))));
        assert!((0..700).all(|number| cache.get(&key(number)).is_none()));
    }

    #[test]
    fn only_growing_takes_space() {
        let scratch = Scratch::create();
        let cache = CacheFile::new(scratch.join("cache"), BUDGET_BYTES);
        assert!(!cache.put(&key(1), b"small").unwrap());

        cache.grow(5 * BLOCK_BYTES).unwrap();
        assert!(cache.put(&key(1), b"small").unwrap() && !cache.put(&key(2), &[2; 20_000]).unwrap());
        assert_eq!(cache.bytes(), 5 * BLOCK_BYTES);

        cache.grow(u64::MAX).unwrap();
        assert!(cache.put(&key(2), &[2; 20_000]).unwrap());
        assert_eq!(cache.get(&key(1)).unwrap(), b"small");

        assert!(cache.remove() && cache.get(&key(1)).is_none() && !cache.put(&key(1), b"small").unwrap());
    }

    #[test]
    fn growing_by_what_is_missing_overwrites_nothing() {
        let scratch = Scratch::create();
        let cache = CacheFile::new(scratch.join("cache"), BUDGET_BYTES);
        let mut blocks = cache.first_block();
        for number in 0..40 {
            cache.grow(cache.missing_bytes(&value(number))).unwrap();
            assert!(cache.put(&key(number), &value(number)).unwrap());
            blocks += blocks_of(&value(number));
        }
        assert_eq!(cache.bytes(), blocks * BLOCK_BYTES);
        assert!((0..40).all(|number| cache.get(&key(number)) == Some(value(number))));

        let file = File::options().write(true).open(&cache.path).unwrap();
        file.write_all_at(&[0xff; 8], 0).unwrap();
        assert_eq!(cache.missing_bytes(b"small"), 0, "a damaged first block takes no space");
    }

    #[test]
    fn value_above_the_limit_is_not_cached() {
        let scratch = Scratch::create();
        let cache = CacheFile::new(scratch.join("cache"), 2 * VALUE_MAX_BYTES as u64);
        cache.grow(u64::MAX).unwrap();
        assert!(!cache.put(&key(1), &vec![1; VALUE_MAX_BYTES + 1]).unwrap());
        assert!(cache.put(&key(1), &vec![1; VALUE_MAX_BYTES]).unwrap() && cache.get(&key(1)).is_some());
    }

    #[test]
    fn damage_causes_only_misses() {
        let scratch = Scratch::create();
        let (mut hits, mut misses) = (0, 0);
        for round in 0..300 {
            let cache = full_size_cache(&scratch);
            for number in (0..10).map(|step| random(round * 100 + step) % 60) {
                assert!(cache.put(&key(number), &value(number)).unwrap());
                assert_eq!(cache.get(&key(number)), Some(value(number)), "round {round}");
            }

            let file = File::options().read(true).write(true).open(&cache.path).unwrap();
            let (anywhere, in_index) = (random(!round) % BUDGET_BYTES, random(!round) % (2 * BLOCK_BYTES));
            match random(round) % 6 {
                0 => file.set_len(anywhere).unwrap(),
                1 => file.write_all_at(&key(round), 0).unwrap(),
                2 => file.write_all_at(&key(round).repeat(9), in_index).unwrap(),
                3 => file.write_all_at(&[0; 30_000], anywhere.min(BUDGET_BYTES - 30_000)).unwrap(),
                4 => drop(
                    CacheFile::new(cache.path.clone(), BUDGET_BYTES / 2).put(&key(0), &value(0)).unwrap(),
                ),
                // Slots point to intact records of other keys.
                _ => {
                    let mut index = [0; BLOCK_BYTES as usize];
                    file.read_exact_at(&mut index, BLOCK_BYTES).unwrap();
                    index
                        .as_chunks_mut::<{ 2 * SLOT_BYTES }>()
                        .0
                        .iter_mut()
                        .for_each(|two| two.copy_within(24.., 8));
                    file.write_all_at(&index, BLOCK_BYTES).unwrap();
                }
            }

            for number in 0..60 {
                let found = cache.get(&key(number));
                assert!(found.as_ref().is_none_or(|found| *found == value(number)), "round {round}");
                *(if found.is_some() { &mut hits } else { &mut misses }) += 1;
            }
        }

        assert!(hits > 1_000 && misses > 1_000, "{hits} hits, {misses} misses");
    }
}
