//! How this crate tells its caller what happens. The caller decides what to show, and what the exit code is.

use client::{Error, WallTime};
use proto::v1::BackupRecord;

/// Follows a backup, a verification or a restore. Several tasks call it at the same time.
pub trait Progress: Send + Sync {
    /// Something that the user may like to know.
    fn message(&self, text: &str);

    /// Something that the user must know.
    fn warn(&self, text: &str);

    /// Work on a value of this size begins.
    fn begin(&self, size: u64) -> Box<dyn FileProgress>;
}

/// Follows one value.
pub trait FileProgress: Send {
    /// `bytes` counts from the beginning of the value, so it falls if the transfer begins again.
    fn moved(&mut self, bytes: u64);

    fn end(self: Box<Self>);
}

/// Collects the results of a restore as they arrive, so that an interrupted one has them too.
pub trait OutcomeSink {
    fn add(&mut self, outcome: RestoreOutcome<'_>);

    /// A preview has found a key that would be written. An error ends the preview.
    fn would_write(&mut self, key: &[u8], replaces: bool) -> Result<(), Error>;
}

pub enum RestoreOutcome<'a> {
    /// The key had other contents at this time, and is about to be written. Another outcome follows.
    Replacing(&'a BackupRecord, Option<WallTime>),
    Written(&'a BackupRecord),
    /// It is there with the same contents.
    Unchanged(&'a BackupRecord),
    /// It is there with other contents, which stay.
    Kept(&'a BackupRecord),
    /// It was skipped because it would evict newer files.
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
