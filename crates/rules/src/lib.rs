//! The rules on which nodes, the command line and the client library must agree. Each is defined only here.
//!
//! They may change with a release, whereas what apply writes must not. So `replica` cannot use this crate, and its
//! index of pictures has frozen rules of its own.

pub mod board;
pub mod cli_values;
pub mod health;
pub mod jpeg;
pub mod media;
pub mod media_container;
pub mod mtime;
pub mod name_time;
pub mod names;
pub mod trash;
pub mod video;

/// How long the trash of a new bucket keeps its entries.
pub const TRASH_DEFAULT_S: u64 = 7 * 24 * 3_600;
/// Entries of a trash that one request restores, and that one request or log entry purges.
pub const TRASH_RESTORED_MAX: usize = 64;
pub const TRASH_PURGED_MAX: usize = 250;
/// Ranges of revisions that a mirror's position names as not sent yet.
pub const MIRROR_GAPS_MAX: usize = 256;
/// Boards that a mirror's record names as not seeing its copy.
pub const MIRROR_STRAY_BOARDS_MAX: usize = 16;
/// What S3 responds if the role `add` finds a name taken, and what may follow it. Mirrors of other clusters read these.
pub const EXISTS: &str = "there is such an object already";
pub const EXISTS_SAME: &str = " with this size and modification time";
pub const EXISTS_DIFFERENT: &str = " with another size or modification time";

/// A camera whose `silent_after_s` is at least this is not watched. Older nodes simply wait that long.
pub const SILENT_AFTER_OFF_S: u64 = u32::MAX as u64;

/// After how long a camera with this `silent_after_s` is silent; `None` if it is not watched.
pub fn silence_limit_s(silent_after_s: u64) -> Option<u64> {
    (silent_after_s < SILENT_AFTER_OFF_S).then_some(silent_after_s)
}

/// How far below its maximum a bucket is shrunk, so that not every new value causes a deletion.
pub fn eviction_slack_bytes(max_bytes: u64) -> u64 {
    max_bytes / 256
}
