//! The results of a bulk transfer: counts, the summary, and the exit code.

use std::{
    collections::HashSet,
    path::{Path, PathBuf},
};

use crate::{
    files::{
        eviction,
        in_flight::{WriteEffect, WritesInFlight},
    },
    json_output,
    messages::undo::ChangedKeys,
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        text::{counted, size},
    },
};
use client::{Client, Error};
pub use transfer::failure::is_fatal;

/// The failures by severity. Damage ranks above "not executed", because a retry does not fix it.
const WORST_FIRST: [Exit; 7] =
    [Exit::Unknown, Exit::Verification, Exit::NotExecuted, Exit::Rejected, Exit::File, Exit::Usage, Exit::No];

/// Collects the outcomes of all files in a transfer.
#[derive(Default)]
pub struct TransferReport {
    /// Files that were transferred, or would be in a dry run.
    pub done: FileTotals,
    /// Files that the destination already had with the same bytes.
    pub unchanged: FileTotals,
    /// Files that the destination has with other bytes, which had to stay.
    pub kept: u64,
    /// Files that were skipped because they would evict newer ones.
    pub too_old: u64,
    /// The key of the last file that was too old, as an example.
    too_old_last: Vec<u8>,
    /// Whether a picture or a video is among the files that an upload has stored or found unchanged.
    pub has_media: bool,
    pub deleted: u64,
    pub failed: u64,
    /// Files that may or may not be stored.
    unknown: u64,
    pub(super) in_flight: WritesInFlight,
    /// Local files with other contents that a download has replaced.
    pub replaced_files: u64,
    /// Files and folders that were deleted or renamed while the command ran.
    pub vanished: u64,
    vanished_first: Option<PathBuf>,
    pub changes: UndoableChanges,
    /// Links, devices and pipes, which are not uploaded.
    skipped: u64,
    /// The first skipped path, as an example.
    skipped_first: Option<PathBuf>,
    /// The worst outcome so far; `None` while all is well.
    exit: Option<Exit>,
    /// The first error from writing a result to stdout.
    print_error: Option<Error>,
}

/// The keys that have lost their contents, for the advice on undoing that. Empty after a dry run.
#[derive(Default)]
pub struct UndoableChanges {
    pub replaced: ChangedKeys,
    pub deleted: ChangedKeys,
    /// Keys whose contents a write in flight will replace. Needed where the response does not say so.
    pub replacing: HashSet<bytes::Bytes>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileTotals {
    pub files: u64,
    pub bytes: u64,
}

/// The direction of the transfer, for the summary.
pub enum TransferAction<'a> {
    /// Stored below this prefix.
    Stored(&'a [u8]),
    /// Would be stored below this prefix, in a dry run.
    WouldStore(&'a [u8]),
    /// Written to this folder.
    Fetched(&'a Path),
}

impl TransferAction<'_> {
    pub fn stored(prefix: &[u8], is_dry_run: bool) -> TransferAction<'_> {
        if is_dry_run { TransferAction::WouldStore(prefix) } else { TransferAction::Stored(prefix) }
    }
}

impl UndoableChanges {
    pub async fn report(&self, client: &Client, console: &Console) {
        self.replaced.report_replaced(client, console).await;
        self.deleted.report_deleted(client, console).await;
    }
}

impl FileTotals {
    pub fn add(&mut self, bytes: u64) {
        self.files += 1;
        self.bytes += bytes;
    }
}

impl TransferReport {
    /// Counts a link, device or pipe. This does not affect the exit code.
    pub fn skip(&mut self, path: PathBuf) {
        self.skipped += 1;
        self.skipped_first.get_or_insert(path);
    }

    pub fn add_vanished(&mut self, key: &[u8], path: PathBuf, console: &Console) {
        self.vanished += 1;
        self.record_print_result(console.json(&json_output::file(key, &path, "vanished")));
        self.vanished_first.get_or_insert(path);
    }

    pub fn warn_of_vanished(&self, console: &Console) {
        let Some(first) = &self.vanished_first else { return };
        console.warn(&format!(
            "rusty-kv: warning: files were deleted or renamed meanwhile, such as {}; run the command again to store \
             renamed ones",
            escape(first.as_os_str().as_encoded_bytes())
        ));
    }

    /// Counts a file whose destination keeps its other contents.
    pub fn keep(&mut self) {
        self.kept += 1;
        self.ends_with(Exit::No);
    }

    /// Counts a file that was skipped because it would evict newer ones.
    pub fn skip_old(&mut self, key: &[u8]) {
        self.too_old += 1;
        self.too_old_last = key.to_vec();
        self.ends_with(Exit::No);
    }

    /// Prints a single warning for all files that were too old, because they may be years of pictures.
    pub fn warn_of_old(&self, console: &Console) {
        console.warn(&format!(
            "skipped {}, such as {}: the bucket is full, and delete-oldest would delete newer ones\n  {}",
            counted(self.too_old, "old file"),
            escape(&self.too_old_last),
            eviction::NEXT
        ));
    }

    /// Counts a write that may or may not have been executed.
    pub(super) fn add_unknown(&mut self, key: &[u8], effect: WriteEffect) {
        self.unknown += 1;
        if effect == WriteEffect::Replaces {
            self.changes.replaced.add_uncertain(key);
        }
    }

    /// Ends an upload, and returns its changes. Writes that are still in flight count as unknown.
    pub fn end_upload(&mut self) -> UndoableChanges {
        for (key, effect) in self.in_flight.close() {
            self.add_unknown(&key, effect);
        }
        std::mem::take(&mut self.changes)
    }

    pub fn fail(&mut self, error: &Error) {
        self.failed += 1;
        self.ends_with(Exit::from(error.kind));
    }

    /// Remembers the first failure to print a result. Such a failure does not stop the transfer.
    pub fn record_print_result(&mut self, printed: Result<(), Error>) {
        if let Err(error) = printed {
            self.print_error.get_or_insert(error);
        }
    }

    /// Sets the exit code, unless a worse one is already recorded.
    pub fn ends_with(&mut self, exit: Exit) {
        let rank = |exit: &Exit| WORST_FIRST.iter().position(|bad| bad == exit).unwrap_or(WORST_FIRST.len());
        self.exit = self.exit.into_iter().chain([exit]).min_by_key(rank);
    }

    /// Returns the outcome of a transfer that `error` has ended early. If something worse happened before,
    /// prints the error, and returns the worse exit code instead.
    pub fn ended_by(&mut self, error: Error, console: &Console) -> Result<Exit, Error> {
        self.ends_with(Exit::from(error.kind));
        match self.exit {
            Some(worse) if worse != Exit::from(error.kind) => {
                console.fail(&error);
                Ok(worse)
            }
            _ => Err(error),
        }
    }

    /// Returns the outcome of a finished transfer. A failure to print counts only if all else went well.
    pub fn exit(&mut self) -> Result<Exit, Error> {
        match (self.exit, self.print_error.take()) {
            (Some(exit), _) => Ok(exit),
            (None, Some(error)) => Err(error),
            (None, None) => Ok(Exit::Done),
        }
    }

    pub fn is_empty(&self) -> bool {
        let others = self.kept + self.too_old + self.deleted + self.failed + self.skipped + self.vanished;
        self.done.files + self.unchanged.files + self.unknown + others == 0
    }

    /// Returns the summary as one sentence.
    pub fn summary(&self, action: &TransferAction) -> String {
        let done = format!("{} ({})", counted(self.done.files, "file"), size(self.done.bytes));
        let mut text = match action {
            TransferAction::Stored(prefix) => format!("stored {done} below {}", escape(prefix)),
            TransferAction::WouldStore(prefix) => {
                format!("dry run: would store {done} below {}", escape(prefix))
            }
            TransferAction::Fetched(folder) => format!("wrote {done} to {}", folder.display()),
        };

        let mut add = |count: u64, what: &str| {
            if count > 0 {
                text.push_str(&format!("; {count} {what}"));
            }
        };
        add(self.unknown, "with an unknown outcome");
        add(self.replaced_files, "replaced");
        add(self.unchanged.files, "unchanged");
        add(self.kept, "kept with a different value");
        add(self.too_old, "too old for the bucket");
        add(
            self.deleted,
            if matches!(action, TransferAction::WouldStore(_)) { "would be deleted" } else { "deleted" },
        );
        add(self.vanished, "vanished");
        add(self.failed, "failed (see above)");
        if let Some(first) = &self.skipped_first {
            add(self.skipped, &format!("skipped (links or devices), such as {}", first.display()));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use client::{Kind, Reason};

    use super::*;
    use crate::terminal::console::Format;

    fn error(kind: Kind, reason: Reason) -> Error {
        Error::new(kind, "m", "").because(reason)
    }

    #[test]
    fn the_summary_says_what_there_is_to_say() {
        let mut report = TransferReport::default();
        report.done.add(2 << 20);
        assert_eq!(report.summary(&TransferAction::Stored(b"cams/")), "stored 1 file (2 MiB) below cams/");

        report.done.add(1 << 20);
        report.unchanged.add(7);
        report.skip("photos/link".into());
        report.skip("photos/other".into());
        report.fail(&error(Kind::File, Reason::Unspecified));
        assert_eq!(
            report.summary(&TransferAction::Fetched(Path::new("out"))),
            "wrote 2 files (3 MiB) to out; 1 unchanged; 1 failed (see above); 2 skipped (links or \
             devices), such as photos/link"
        );
    }

    #[test]
    fn the_worst_failure_decides_the_exit_code() {
        let exit = |kinds: &[Kind]| {
            let mut report = TransferReport::default();
            kinds.iter().for_each(|kind| report.fail(&error(*kind, Reason::Unspecified)));
            report.exit().unwrap()
        };
        assert_eq!(exit(&[]), Exit::Done);
        assert_eq!(exit(&[Kind::File]), Exit::File);
        assert_eq!(exit(&[Kind::File, Kind::Rejected, Kind::File]), Exit::Rejected);
        assert_eq!(exit(&[Kind::Unknown, Kind::File]), Exit::Unknown);
        assert_eq!(exit(&[Kind::NotExecuted, Kind::Verification, Kind::NotExecuted]), Exit::Verification);

        let mut kept = TransferReport::default();
        kept.keep();
        assert_eq!(kept.exit().unwrap(), Exit::No);
        kept.fail(&error(Kind::File, Reason::Unspecified));
        assert_eq!(kept.exit().unwrap(), Exit::File);
    }

    #[test]
    fn damage_is_not_forgotten_when_the_cluster_is_lost_afterwards() {
        let console = Console::new(Format::Text, true);
        let gone = error(Kind::NotExecuted, Reason::NoLeader);
        let mut report = TransferReport::default();
        report.keep();
        assert_eq!(report.ended_by(gone.clone(), &console), Err(gone.clone()));
        report.fail(&error(Kind::Verification, Reason::Unspecified));
        assert_eq!(report.ended_by(gone, &console), Ok(Exit::Verification));
    }
}
