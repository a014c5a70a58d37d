//! The feature level of each kind of command and record. Older nodes exit when they decode an unknown command, and
//! would compute another state from a newer rule. So a feature is used only once its level is active, which the
//! leader arranges when all members support it.
//!
//! A released level never changes. The levels up to [`FLOOR`](crate::FLOOR) matter only for replaying old logs.

/// The features of the first version: values, blobs and tokens.
pub const BASE: u32 = 0;

/// Metadata of values, buckets, access keys, multipart uploads and the expiry clock.
pub const OBJECTS: u32 = 1;

/// Buckets can limit the age and the total size of their values.
pub const BUCKET_RULES: u32 = 2;

pub const TRANSACTIONS: u32 = 3;
/// Keys can have a time to live.
pub const EXPIRY: u32 = 3;
pub const LOCKS: u32 = 3;
/// The state records the last complete backup.
pub const BACKUPS: u32 = 3;

/// Larger inline values are stored separately from the records of their keys.
pub const SEPARATE_VALUES: u32 = 4;

/// The id of a revoked access key cannot be added again.
pub const REVOKED_KEYS: u32 = 5;
/// A restore can raise the fencing numbers of future locks.
pub const FENCE_FLOOR: u32 = 5;
/// Apply rejects a value that is larger than its whole bucket.
pub const OVERSIZED_VALUES: u32 = 5;

/// The index of pictures by camera and time.
pub const PICTURES: u32 = 6;
pub const CAMERAS: u32 = 6;
pub const CORS: u32 = 6;
/// The authority for https may have an intermediate, and can be replaced.
pub const HTTPS_ROTATION: u32 = 6;

/// The state records when alerts began and ended.
pub const INCIDENTS: u32 = 7;
/// Receivers of notifications.
pub const RECEIVERS: u32 = 7;
pub const LOGINS: u32 = 7;
/// The state records when each login and access key was last used.
pub const USES: u32 = 7;
/// The secret of an access key can be replaced.
pub const KEY_ROTATION: u32 = 7;

pub const MOVES: u32 = 8;
/// The state records when each camera's pictures arrive, to detect a silent camera.
pub const ARRIVALS: u32 = 8;
/// Receivers with the formats of Slack, Discord and Telegram.
pub const CHAT_RECEIVERS: u32 = 8;
/// Trashes, and the origins of commands.
pub const TRASH: u32 = 8;
/// Commands carry the kind and the time of their files, and the index has albums.
pub const ALBUMS: u32 = 8;
pub const MIRRORS: u32 = 8;

/// Moves, copies and restores share small values instead of writing them again.
pub const SHARED_VALUES: u32 = 9;
/// Short-lived versions are purged without an alert, and trashes and their entries have a second format.
pub const TRASH_ORDER: u32 = 9;
/// The shared address and name, and the FTP port, are stored in the cluster.
pub const SETTINGS: u32 = 9;
/// Mirrors record what their checks have found.
pub const MIRROR_PROOFS: u32 = 9;
/// The state lists the backups that are kept because many files were lost after them.
pub const PROTECTED_BACKUPS: u32 = 9;

/// Damage in backup directories, and the folders for which backups are protected.
pub const BACKUP_FINDINGS: u32 = 10;

// Level 11 added no command or record. With it, nodes relay writes over a stream.

/// The state records which browsers have logged out of the web page.
pub const LOGOUTS: u32 = 12;
/// A move to another bucket notes its target in the trash entry, which has a third format.
pub const MOVE_TARGETS: u32 = 12;

/// The state records how far each bucket's rules have deleted. Only with that mark does eviction skip the files
/// within a camera's share.
pub const EVICTION_MARKS: u32 = 13;
