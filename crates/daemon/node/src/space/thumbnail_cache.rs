//! The cache of thumbnails on this board's disk, and the queue of new camera pictures that need one.
//!
//! - The cache has two files. *Tiles*, the small thumbnails for lists, have their own, so that a time lapse
//!   does not evict them.
//! - A file grows by a small step when it is full, up to its budget, and never into the space that cameras
//!   need. If it cannot grow, its oldest thumbnails are overwritten.
//! - Below the low mark both files are removed, before the node refuses anything.
//!
//! Calls that touch the disk block. Callers check permissions, and derive keys from a picture's contents.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use replica::Key;
use storage::{CacheFile, CacheKey, DataDir, SpaceReport, SpaceState};
use thumbnails::Size;
use tokio::sync::broadcast;

/// The cache takes at most 1/n of the disk.
const DISK_SHARE_DIVISOR: u64 = 32;
/// Tiles get 1/n of the cache's budget.
const TILES_SHARE_DIVISOR: u64 = 4;
/// The step by which a file grows. Smaller steps would fragment the files.
const STEP_BYTES: u64 = 1 << 20;
/// How long a step may take to show in the readings of free space.
const READING_DELAY: Duration = Duration::from_secs(3);
/// The length of the queue. Beyond it, the oldest pictures get their thumbnail only at their first view.
const ARRIVALS_MAX: usize = 4096;

pub struct ThumbnailCache {
    dir: PathBuf,
    tiles: CacheFile,
    larger: CacheFile,
    bytes: AtomicU64,
    /// The steps within the last [`READING_DELAY`].
    recent_steps: Mutex<Vec<GrowthStep>>,
    arrivals: broadcast::Sender<Key>,
    last_arrival: Mutex<Option<Instant>>,
}

/// One growth of a file.
struct GrowthStep {
    at: Instant,
    bytes: u64,
}

impl ThumbnailCache {
    /// Creates a cache with a budget of `wanted_bytes`, or less on a small disk. 0 turns the cache off.
    pub fn new(data_dir: &Path, wanted_bytes: u64, space: &SpaceReport) -> ThumbnailCache {
        let budget = wanted_bytes.min((space.free_bytes + space.used_bytes) / DISK_SHARE_DIVISOR);
        let dir = DataDir::thumbnails_path(data_dir);
        let for_tiles = budget / TILES_SHARE_DIVISOR;

        ThumbnailCache {
            tiles: CacheFile::new(dir.join("tiles"), for_tiles),
            larger: CacheFile::new(dir.join("larger"), budget - for_tiles),
            dir,
            bytes: AtomicU64::new(0),
            recent_steps: Mutex::default(),
            arrivals: broadcast::Sender::new(ARRIVALS_MAX),
            last_arrival: Mutex::default(),
        }
    }

    pub fn is_enabled(&self) -> bool {
        self.tiles.budget_bytes() > 0
    }

    /// Returns the cache's size on the disk as of the last `trim`, which runs at each reading of free space.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub fn get(&self, key: &CacheKey, size: Size) -> Option<Vec<u8>> {
        self.file(size).get(key)
    }

    /// Stores a thumbnail, and returns whether it is cached now. `growth_bytes` is how much more of the disk
    /// the cache may take, according to the last reading of free space.
    pub fn put(&self, key: &CacheKey, size: Size, jpeg: &[u8], growth_bytes: u64, now: Instant) -> bool {
        let file = self.file(size);

        // Held until the thumbnail is written, so that no other one takes the space that was added for it.
        let mut recent_steps = self.recent_steps.lock().unwrap();
        recent_steps.retain(|step| now.saturating_duration_since(step.at) < READING_DELAY);
        let spent_bytes = recent_steps.iter().map(|step| step.bytes).sum();

        let wanted_bytes = file.missing_bytes(jpeg).next_multiple_of(STEP_BYTES);
        let bytes = wanted_bytes.min(growth_bytes.saturating_sub(spent_bytes));
        if bytes > 0 {
            self.grow(file, bytes);
            recent_steps.push(GrowthStep { at: now, bytes });
        }

        let result = file.put(key, jpeg);
        result.inspect_err(|error| log::debug!(error:%; "a thumbnail was not cached")).unwrap_or(false)
    }

    /// Removes the files if the disk is low on space, and any file that exceeds a lowered budget. Returns
    /// whether that freed space.
    pub fn trim(&self, space: &SpaceReport) -> bool {
        let mut kept_bytes = 0;
        let mut has_freed = false;
        for file in [&self.tiles, &self.larger] {
            let bytes = file.bytes();
            let allowed = if space.state == SpaceState::Enough { file.budget_bytes() } else { 0 };
            if bytes > allowed && file.remove() {
                log::info!(bytes, allowed; "removed cached thumbnails: the disk is full, or their budget was lowered");
                has_freed = true;
            } else {
                kept_bytes += bytes;
            }
        }

        self.bytes.store(kept_bytes, Ordering::Relaxed);
        has_freed
    }

    /// Records that this board has stored a camera's picture.
    pub fn record_arrival(&self, key: Key, now: Instant) {
        *self.last_arrival.lock().unwrap() = Some(now);
        // Nobody listens if background thumbnails are off.
        let _ = self.arrivals.send(key);
    }

    /// Subscribes to the keys of the pictures that arrive from now on.
    pub fn arrivals(&self) -> broadcast::Receiver<Key> {
        self.arrivals.subscribe()
    }

    pub fn last_arrival(&self) -> Option<Instant> {
        *self.last_arrival.lock().unwrap()
    }

    fn file(&self, size: Size) -> &CacheFile {
        if size == Size::Tile { &self.tiles } else { &self.larger }
    }

    fn grow(&self, file: &CacheFile, bytes: u64) {
        // Not `create_dir_all`, which would recreate a data directory that was removed.
        let _ = fs::create_dir(&self.dir);
        if let Err(error) = file.grow(bytes) {
            log::debug!(error:%; "the cache of thumbnails cannot grow");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn space(state: SpaceState) -> SpaceReport {
        SpaceReport { free_bytes: 28 * MIB, used_bytes: 100 * MIB, low_mark_bytes: 0, floor_bytes: 0, state }
    }

    fn measured(cache: &ThumbnailCache) -> u64 {
        cache.trim(&space(SpaceState::Enough));
        cache.bytes()
    }

    #[test]
    fn grows_with_its_use_and_a_full_disk_frees_it() {
        let dir = tempfile::tempdir().unwrap();
        let cache = ThumbnailCache::new(dir.path(), 1024 * MIB, &space(SpaceState::Enough));
        assert_eq!(measured(&cache), 0);
        assert!(cache.put(&[1; 32], Size::Tile, b"tile", u64::MAX, Instant::now()));
        assert_eq!(measured(&cache), MIB);

        for number in 2..10 {
            assert!(cache.put(&[number; 32], Size::Medium, &[0; 200_000], u64::MAX, Instant::now()));
        }
        assert_eq!(measured(&cache), 3 * MIB);
        assert!((2..10).all(|number| cache.get(&[number; 32], Size::Medium).is_some()));

        for number in 10..100 {
            assert!(cache.put(&[number; 32], Size::Medium, &[0; 200_000], u64::MAX, Instant::now()));
        }
        assert_eq!((measured(&cache), cache.get(&[1; 32], Size::Tile)), (4 * MIB, Some(b"tile".to_vec())));

        assert!(cache.trim(&space(SpaceState::Low)));
        assert!(!cache.put(&[1; 32], Size::Tile, b"tile", 0, Instant::now()));
        assert_eq!(fs::read_dir(&cache.dir).unwrap().count(), 0);
    }

    #[test]
    fn one_reading_of_free_space_is_spent_once() {
        let dir = tempfile::tempdir().unwrap();
        let now = Instant::now();
        let cache = ThumbnailCache::new(dir.path(), 1024 * MIB, &space(SpaceState::Enough));
        for (at, expected) in [(now, MIB), (now + READING_DELAY / 2, MIB), (now + READING_DELAY, 2 * MIB)] {
            assert!(cache.put(&[1; 32], Size::Medium, &vec![0; 700_000], MIB, at));
            assert_eq!(measured(&cache), expected);
        }
    }

    /// An older version may have left a file with its whole budget allocated.
    #[test]
    fn fully_allocated_file_keeps_its_thumbnails() {
        let dir = tempfile::tempdir().unwrap();
        let cache = ThumbnailCache::new(dir.path(), 1024 * MIB, &space(SpaceState::Enough));
        cache.grow(&cache.larger, u64::MAX);
        assert!(cache.larger.put(&[1; 32], b"old").unwrap());
        assert!(cache.put(&[2; 32], Size::Medium, b"new", u64::MAX, Instant::now()));
        assert_eq!(measured(&cache), 3 * MIB);
        assert_eq!(cache.get(&[1; 32], Size::Medium).unwrap(), b"old");
        assert_eq!(cache.get(&[2; 32], Size::Medium).unwrap(), b"new");
    }

    #[test]
    fn lower_setting_frees_the_old_files() {
        let dir = tempfile::tempdir().unwrap();
        let with = |bytes| ThumbnailCache::new(dir.path(), bytes, &space(SpaceState::Enough));
        assert!(with(4 * MIB).put(&[1; 32], Size::Tile, b"tile", u64::MAX, Instant::now()));
        assert_eq!([4 * MIB, 0].map(|bytes| measured(&with(bytes))), [MIB, 0]);
        assert!(!with(0).put(&[1; 32], Size::Tile, b"tile", u64::MAX, Instant::now()));
    }
}
