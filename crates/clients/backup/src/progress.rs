//! How this crate tells its caller what happens. The caller decides what to show, and what the exit code is.

use client::{Error, WallTime};
use proto::v1::BackupRecord;

/// Follows a backup, a verification or a restore. Several tasks call it at the same time.
pub trait Progress: Send + Sync {
    /// Reports something that the user may like to know.
    fn message(&self, text: &str);

    /// Reports something that the user must know.
    fn warn(&self, text: &str);

    /// Reports that work on a value of `size` bytes begins.
    fn begin(&self, size: u64) -> Box<dyn FileProgress>;
}

/// Follows one value.
pub trait FileProgress: Send {
    /// Reports how many bytes of the value have been transferred. The count falls if the transfer restarts.
    fn moved(&mut self, bytes: u64);

    fn end(self: Box<Self>);
}

/// Collects the results of a restore as they arrive, so that an interrupted one has them too.
pub trait OutcomeSink {
    fn add(&mut self, outcome: RestoreOutcome<'_>);

    /// A preview has found a key that would be written. An error ends the preview.
    fn would_write(&mut self, key: &[u8], replaces: bool) -> Result<(), Error>;
}

/// What a restore or an export did with a key, or with a bucket's rules.
pub enum RestoreOutcome<'a> {
    /// The key has other contents, and is about to be overwritten. The time is a node's, from when the key
    /// was listed. Another outcome follows.
    Replacing(&'a BackupRecord, Option<WallTime>),
    Written(&'a BackupRecord),
    /// The key already exists with the same contents.
    Unchanged(&'a BackupRecord),
    /// The key exists with other contents, which are kept.
    Kept(&'a BackupRecord),
    /// The key was skipped because it would evict newer files.
    TooOld(&'a BackupRecord),
    /// A bucket did not get its rules, because they would delete files.
    RulesSkipped,
    /// One or more keys were not restored. The restore continues.
    Failed(&'a Error),
}

/// Shows nothing.
pub struct NoProgress;

impl Progress for NoProgress {
    fn message(&self, _: &str) {}

    fn warn(&self, _: &str) {}

    fn begin(&self, _: u64) -> Box<dyn FileProgress> {
        Box::new(NoProgress)
    }
}

impl FileProgress for NoProgress {
    fn moved(&mut self, _: u64) {}

    fn end(self: Box<Self>) {}
}
