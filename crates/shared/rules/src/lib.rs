//! The rules on which nodes, the command line and the client library must agree. Each is defined only here.
//!
//! They may change with a release, whereas the result of applying a log entry must not. So `replica` cannot
//! use this crate, and its index of pictures has frozen rules of its own.
//!
//! | module | purpose |
//! |---|---|
//! | `health` | declares the conditions behind alerts, and their thresholds |
//! | `floor` | the lowest feature level with which this version works |
//! | `fences` | keeps the fencing numbers of locks growing after a restore or a recovery |
//! | `board` | checks a board's clock and power supply |
//! | `media` | classifies files as pictures or videos |
//! | `jpeg` | detects truncated JPEGs |
//! | `media_container`, `video` | parse MP4-like files, and find a video's recording time |
//! | `name_time`, `mtime` | read a file's time from its name, or from its headers |
//! | `names` | names the pictures that arrive without a name |
//! | `trash` | chooses the version of a key to restore |
//! | `cli_values` | formats values and advice for the command line |
//! | `units` | parses durations and sizes |

pub mod avi;
pub mod board;
pub mod cli_values;
pub mod fences;
pub mod floor;
pub mod health;
pub mod jpeg;
pub mod media;
pub mod media_container;
pub mod mtime;
pub mod name_time;
pub mod names;
pub mod trash;
pub mod units;
pub mod video;

/// How long the trash of a new bucket keeps its entries.
pub const TRASH_DEFAULT_S: u64 = 7 * 24 * 3_600;
/// The maximum number of trash entries that one request restores.
pub const TRASH_RESTORED_MAX: usize = 64;
/// The maximum number of trash entries that one request or log entry purges.
pub const TRASH_PURGED_MAX: usize = 250;

/// The maximum number of gaps (ranges of revisions that are not sent yet) in a mirror's position.
pub const MIRROR_GAPS_MAX: usize = 256;
/// The maximum number of boards that a mirror's record lists as not seeing its remote copy.
pub const MIRROR_STRAY_BOARDS_MAX: usize = 16;
/// Follows a board's name in that list if the board sends nothing, because anybody has its encryption key.
pub const MIRROR_WEAK_KEY_SUFFIX: &str = " (weak key)";
/// Follows a board's name in that list if the board sends nothing, because the copy would fill its node's disk.
pub const MIRROR_NO_SPACE_SUFFIX: &str = " (no space)";

/// The S3 error message for an access key with the role `add` that finds a name taken. Mirrors of other
/// clusters parse this message and its two optional suffixes.
pub const EXISTS: &str = "there is such an object already";
/// Follows `EXISTS` if the existing object looks like the uploaded one.
pub const EXISTS_SAME: &str = " with this size and modification time";
/// Follows `EXISTS` if the existing object differs from the uploaded one.
pub const EXISTS_DIFFERENT: &str = " with another size or modification time";

/// A camera whose `silent_after_s` is at least this is not watched.
pub const SILENT_AFTER_OFF_S: u64 = u32::MAX as u64;

/// Returns the time without a picture after which a camera counts as silent; `None` if it is not watched.
pub fn silence_limit_s(silent_after_s: u64) -> Option<u64> {
    (silent_after_s < SILENT_AFTER_OFF_S).then_some(silent_after_s)
}

/// How far below its maximum a bucket is shrunk, so that not every new value causes a deletion.
pub fn eviction_slack_bytes(max_bytes: u64) -> u64 {
    max_bytes / 256
}

/// Returns a value as text, if it is UTF-8 without control characters other than tabs and line ends.
pub fn as_text(value: &[u8]) -> Option<&str> {
    let is_harmless = |c: char| !c.is_control() || matches!(c, '\n' | '\t' | '\r');
    str::from_utf8(value).ok().filter(|text| text.chars().all(is_harmless))
}
