//! The output of `backup` with `-o json`. Fields are only ever added.

use serde::Serialize;

/// The result of making a backup.
#[derive(Serialize)]
pub struct Backup {
    /// `done`; `lost` if it lacks blobs that no node has; otherwise `incomplete` if values were too large for
    /// the disk.
    pub result: &'static str,
    /// The backup's number, which grows with each backup in the same directory.
    pub number: u64,
    /// The time of the backup's snapshot.
    pub time: String,
    /// The last revision that the backup includes.
    pub revision: u64,
    pub keys: u64,
    pub bytes: u64,
    /// The number of files that were not in the directory before. `new_bytes` is their size.
    pub new_files: u64,
    pub new_bytes: u64,
    /// Keys whose values are not in the backup, escaped as in messages.
    pub missing: Vec<String>,
    /// The numbers of the backups that were deleted.
    pub pruned: Vec<u64>,
    /// The numbers of the backups that are exempt from `--keep`, because their successors lost files.
    pub protected: Vec<u64>,
    /// The numbers of the backups that this run has archived instead of deleting them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub archived: Vec<u64>,
    /// The protected backups that gave up their buckets with deletion rules, because the disk was full.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trimmed: Vec<u64>,
    /// Whether the backup was made with `--stale`. If so, `time` is that of its last write, and missing blobs
    /// make it `incomplete` instead of `lost`.
    pub stale: bool,
}

/// One backup in the output of `--list`.
#[derive(Serialize)]
pub struct ListedBackup {
    pub number: u64,
    /// `complete`, `incomplete` if values are missing, or `damaged` if its file in `moments` cannot be read.
    pub state: &'static str,
    /// Whether the backup is exempt from `--keep`, because its successor lost files.
    pub protected: bool,
    /// `None` if the backup is damaged.
    #[serde(flatten)]
    pub contents: Option<BackupContents>,
}

/// The fields of a listed backup that come from its manifest.
#[derive(Serialize)]
pub struct BackupContents {
    pub time: String,
    pub cluster: String,
    pub cluster_id: String,
    /// The prefix of the saved keys, escaped as in messages; empty if the backup covers all keys.
    pub prefix: String,
    pub keys: u64,
    pub bytes: u64,
    /// Whether the backup was made with `--stale`.
    pub stale: bool,
    /// Whether the backup stays beyond `--keep` for a week's or a month's deleted files.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub archived: bool,
    /// The buckets that were removed from the backup when the disk was full, or when it was archived.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trimmed: Vec<String>,
}

/// The state of one key in one backup, in the output of `--list DIR KEY`.
#[derive(Serialize)]
pub struct BackupVersion {
    /// The backup's number. `time` and `cluster_id` also describe the backup.
    pub number: u64,
    pub time: String,
    pub cluster_id: String,
    /// `saved`, `absent`, `unsaved` if an incomplete backup lacks the value, or `damaged`.
    pub state: &'static str,
    /// The value's size. Like `hash`, it is present only if the state is `saved` or `unsaved`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
    /// When the value was written; absent unless that time is certain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written: Option<String>,
}

/// The result of `--verify`, which covers all backups in the directory.
#[derive(Serialize)]
pub struct VerifiedBackup {
    /// `done`; `damaged` if there is damage or no readable backup; `incomplete` if no backup is complete.
    pub result: &'static str,
    /// The number of backups, not counting those in `incomplete`.
    pub backups: u64,
    /// The numbers of the backups that lack values which were lost, or too large for the disk.
    pub incomplete: Vec<u64>,
    /// The number of the newest readable backup, which `time` and `keys` also describe; absent if there is
    /// none. A stale backup counts only if there is no other.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// The number of distinct blobs in all backups.
    pub images: u64,
    /// The total size of the blobs and key files that were checked.
    pub bytes: u64,
    /// One sentence for each file that is damaged or missing.
    pub damage: Vec<String>,
}
