//! Values that lie in files of their own, which RocksDB calls blob files.
//!
//! A table has only the keys of such values, and where each value is. So compacting tables costs little, however
//! much the pictures take, and needs hardly any free space. A file goes as a whole once no table refers to it
//! any more. A camera's pictures are written and deleted in the same order, so that is soon after they are
//! deleted.
//!
//! A few values that stay would keep their files for ever. So when much of all files is garbage, the values that
//! are left in the oldest files move to new ones.
//!
//! Tables of older versions have all values in them. RocksDB reads those as before, and takes the values out of
//! a table when it compacts it.

use rocksdb::{BottommostLevelCompaction, CompactOptions, DB, DBCompressionType, Options};
use storage::{Error, SpaceReport};

use crate::{Database, Sizes, engine_error, is_short};

/// Smaller values stay in the tables: each value outside needs a second read.
pub(super) const SEPARATE_MIN_BYTES: u64 = 4 << 10;
/// Values move when one part in so many of all files is garbage, and so many write buffers.
const GARBAGE_DIVISOR: u64 = 2;
const GARBAGE_BUFFERS_MIN: u64 = 4;
/// The same where the disk is short of space.
const SHORT_GARBAGE_DIVISOR: u64 = 4;
/// Of all files, one part in so many is emptied at a time. It is the free space that this takes.
const EMPTIED_DIVISOR: u64 = 4;

const AGE_CUTOFF: &str = "blob_garbage_collection_age_cutoff";
/// Properties of the database.
pub(super) const FILE_BYTES: &str = "rocksdb.live-blob-file-size";
pub(super) const GARBAGE_BYTES: &str = "rocksdb.live-blob-file-garbage-size";

pub(super) fn configure(options: &mut Options, write_buffer_bytes: u64) {
    options.set_enable_blob_files(true);
    options.set_min_blob_size(SEPARATE_MIN_BYTES);
    options.set_blob_file_size(write_buffer_bytes);
    options.set_blob_compression_type(DBCompressionType::Lz4);
    // RocksDB would move values in every compaction, however little garbage there is. So we decide when.
    options.set_enable_blob_gc(true);
    options.set_blob_gc_age_cutoff(0.0);
}

/// Whether it is worth the writing to move the values that are left in the oldest files.
pub(super) fn is_worth_emptying(sizes: &Sizes, space: &SpaceReport) -> bool {
    let divisor = if is_short(space) { SHORT_GARBAGE_DIVISOR } else { GARBAGE_DIVISOR };
    let least_bytes = (sizes.value_bytes / divisor).max(GARBAGE_BUFFERS_MIN * sizes.write_buffer_bytes);
    // A database that runs into a full disk ends the process.
    let fits =
        sizes.value_bytes / EMPTIED_DIVISOR + sizes.table_bytes + space.floor_bytes <= space.free_bytes;
    sizes.garbage_bytes >= least_bytes && fits
}

impl Database {
    /// Moves what is left in the oldest files.
    pub(super) fn empty_oldest_files(&self) -> Result<(), Error> {
        self.latch.run(|| {
            let mut all = CompactOptions::default();
            all.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
            set_age_cutoff(&self.db, 1.0 / EMPTIED_DIVISOR as f64)?;
            self.db.compact_range_opt(None::<&[u8]>, None::<&[u8]>, &all);
            set_age_cutoff(&self.db, 0.0)?;
            self.check_background()
        })
    }
}

/// Values in files that are older than this part of all files move in the next compaction.
fn set_age_cutoff(db: &DB, part: f64) -> Result<(), Error> {
    db.set_options(&[(AGE_CUTOFF, &part.to_string())]).map_err(engine_error("cannot configure", db.path()))
}
