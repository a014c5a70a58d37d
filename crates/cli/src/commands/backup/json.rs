//! What `backup` prints with `-o json`. Fields are only ever added.

use serde::Serialize;

/// A backup that was made.
#[derive(Serialize)]
pub struct Backup {
    /// `done`, or `lost` if blobs are missing whose bytes no node has, or else `incomplete` if values were too
    /// large for the disk.
    pub result: &'static str,
    /// Grows with each backup in the same directory.
    pub number: u64,
    /// The time of its snapshot, and the last revision that it includes.
    pub time: String,
    pub revision: u64,
    pub keys: u64,
    pub bytes: u64,
    /// What was not in the directory before.
    pub new_files: u64,
    pub new_bytes: u64,
    /// Keys whose values are not in the backup, escaped as in messages.
    pub missing: Vec<String>,
    /// The numbers of the backups that were deleted, and of those that stay until they are released.
    pub pruned: Vec<u64>,
    pub protected: Vec<u64>,
    /// The protected backups that gave up their buckets with deletion rules, because the disk was full.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trimmed: Vec<u64>,
    /// It was made with `--stale`. Then `time` is that of its last write, and missing blobs make it `incomplete`.
    pub stale: bool,
}

/// One backup in a directory.
#[derive(Serialize)]
pub struct ListedBackup {
    pub number: u64,
    /// `complete`, `incomplete` if values are missing, or `damaged` if its file in `moments` cannot be read.
    pub state: &'static str,
    /// It stays until it is released.
    pub protected: bool,
    /// Absent if it is damaged.
    #[serde(flatten)]
    pub contents: Option<BackupContents>,
}

#[derive(Serialize)]
pub struct BackupContents {
    pub time: String,
    pub cluster: String,
    pub cluster_id: String,
    /// Escaped as in messages; empty if it has all keys.
    pub prefix: String,
    pub keys: u64,
    pub bytes: u64,
    /// It was made with `--stale`.
    pub stale: bool,
    /// The buckets that it gave up when the disk was full.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trimmed: Vec<String>,
}

/// One key in one backup.
#[derive(Serialize)]
pub struct BackupVersion {
    /// Of the backup.
    pub number: u64,
    pub time: String,
    pub cluster_id: String,
    /// `saved`, `absent`, `unsaved` if an incomplete backup lacks the value, or `damaged`.
    pub state: &'static str,
    /// Of the value, if it is `saved` or `unsaved`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written: Option<String>,
}

/// What is in the directory of a backup.
#[derive(Serialize)]
pub struct VerifiedBackup {
    /// `done`, `damaged`, or `incomplete` if all backups are.
    pub result: &'static str,
    pub backups: u64,
    /// The numbers of further backups, which lack values that were too large for the disk.
    pub incomplete: Vec<u64>,
    /// The newest one; absent if none can be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// Of all backups together.
    pub images: u64,
    pub bytes: u64,
    /// One sentence for each file that is damaged or missing.
    pub damage: Vec<String>,
}
