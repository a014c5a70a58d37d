//! Writes a snapshot of the cluster to a folder, in as many [attempts](super::attempt) as that takes.
//!
//! - If the snapshot expires before everything is read, because its node stops, needs the space or cannot
//!   read its state, a newer one is begun, on another node if this one made no progress. What is in the
//!   folder by then is not fetched again.
//! - An attempt that saves an [old value](OldValues) does not count, so a backup may take any time. The number
//!   of other attempts is bounded, so a backup that is slower than the cluster's writers still ends.
//! - If the disk is full, space is [freed](crate::prune) and the backup is tried again, until no backup is
//!   left to delete or trim.
//! - A backup to the disk of this board's node is refused before its first value if it would make that node evict.
//!   No older backup is deleted for it.
//! - The cluster learns only of complete backups of all keys, and never of stale ones.
//! - A stale backup, which is read from one board without a quorum, uses only one snapshot, because no other
//!   node could help.

use std::{collections::HashSet, sync::Arc, time::Duration};

use proto::v1::{CompleteBackupRequest, Reason};
use tokio::{task::spawn_blocking, time::sleep};

use crate::{
    attempt::{BackupAttempt, OldValues, UnsavedKey, UnsavedReason, new_bytes},
    manifest::Manifest,
    progress::Progress,
    prune::{PendingBackup, PruneBlocker, PruneReport, Pruner, SpaceRemedy},
    repository::{ManifestName, Repository, WriteStats, is_disk_full},
};
use client::{Client, Error, Kind, Snapshot, SnapshotError};
use transfer::{
    space_guard::SpaceGuard,
    text::{counted, size},
    wait_notice,
};

/// Limit on consecutive attempts without progress: one for each of up to 7 nodes.
const FRUITLESS_MAX: u32 = 7;
/// Limit on the failed attempts that save no old value. It is needed because in a cluster that is written to,
/// each attempt finds something new to save.
const ATTEMPTS_MAX: u32 = 50;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Where a backup gets its snapshots.
#[derive(Clone, Copy)]
pub enum BackupSource<'a> {
    Cluster(&'a Client),
    /// A snapshot of one board, for a stale backup.
    Board(&'a Arc<Snapshot>),
}

impl<'a> BackupSource<'a> {
    fn cluster(self) -> Option<&'a Client> {
        if let BackupSource::Cluster(client) = self { Some(client) } else { None }
    }
}

/// Makes one backup of the keys that begin with `prefix`.
pub struct Saver<'a> {
    pub source: BackupSource<'a>,
    pub repository: Arc<Repository>,
    pub pruner: &'a Pruner,
    pub prefix: &'a [u8],
    pub progress: Arc<dyn Progress>,
    /// The limit for a repository on the disk of this board's node.
    pub space_guard: Option<SpaceGuard>,
}

/// A backup that is on the disk.
pub struct SavedBackup {
    pub name: ManifestName,
    pub manifest: Manifest,
    /// The count and size of the files that this run has written.
    pub written: WriteStats,
    /// The keys whose values could not be saved; empty if the backup is complete.
    pub gaps: Vec<UnsavedKey>,
}

/// What the attempts so far have found.
#[derive(Default)]
struct RetryState {
    /// `None` until the first snapshot is taken.
    old_values: Option<Arc<OldValues>>,
    /// Whether the backup has passed its space guard.
    is_space_checked: bool,
    /// The number of failed attempts that saved no old value.
    failures: u32,
    /// The number of consecutive failures without progress.
    fruitless: u32,
    /// Nodes on which an attempt made no progress.
    avoided_nodes: Vec<u64>,
    /// The values that are too large for the file system. Later attempts skip them.
    too_large: HashSet<blake3::Hash>,
}

/// What a failed attempt has added to the folder.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Gain {
    Nothing,
    /// Key files, or values that were written after the first snapshot.
    NewData,
    OldValue,
}

impl Saver<'_> {
    /// Makes the backup. If the disk was full, `freed` is set to what was pruned, even if the backup fails.
    pub async fn save(&self, freed: &mut Option<PruneReport>) -> Result<SavedBackup, Error> {
        let mut retries = RetryState::default();
        let mut is_last_search = self.source.cluster().is_none();

        loop {
            let BackupAttempt { manifest, referenced, gaps, full, missing_bytes, .. } =
                self.run_attempts(&mut retries).await?;
            let full = match full {
                Some(error) => error,
                // Blobs that no node had may have been deleted since the snapshot, so try a newer one, once.
                None if !manifest.lost.is_empty() && !std::mem::replace(&mut is_last_search, true) => {
                    self.pause(&format!("{} not found", counted(manifest.lost.len() as u64, "file"))).await;
                    continue;
                }
                None => match self.complete(manifest.clone(), gaps).await {
                    Err(error) if is_disk_full(&error) => error,
                    saved => return saved,
                },
            };

            // The disk is full: free space for another attempt.
            let is_retry = freed.is_some();
            let pending = PendingBackup { manifest, referenced, missing_bytes, is_retry };
            let pruner = self.pruner.clone();
            let pruned =
                spawn_blocking(move || pruner.free_space(&pending).map(|pruned| (pruned, pending))).await;
            let (pruned, pending) = pruned.expect("deleting files does not panic")?;

            let is_hopeless = is_retry && pruned.deleted.is_empty() && pruned.trimmed.is_empty();
            let has_faults = matches!(pruned.blocker, Some(PruneBlocker::Bookkeeping(_)));
            *freed = Some(pruned.after(freed.take().unwrap_or_default()));
            if has_faults {
                let next =
                    "no space is freed while files are damaged; run the command above, or delete other files";
                return Err(disk_full_error(&full, missing_bytes, next.into()));
            }
            if is_hopeless {
                let pruner = self.pruner.clone();
                let remedy =
                    spawn_blocking(move || pruner.remedy(&PendingBackup { is_retry: false, ..pending }))
                        .await;
                let remedy = remedy.expect("reading files does not panic")?;
                return Err(disk_full_error(&full, missing_bytes, self.space_advice(&remedy)));
            }
        }
    }

    /// Begins attempts until one reaches the last key.
    async fn run_attempts(&self, retries: &mut RetryState) -> Result<BackupAttempt, Error> {
        loop {
            let wait = |text: &str| self.progress.message(text);
            let snapshot = match self.source {
                BackupSource::Cluster(client) => Arc::new(
                    wait_notice::with_notice(client.freeze_avoiding(&retries.avoided_nodes), wait).await?,
                ),
                BackupSource::Board(snapshot) => snapshot.clone(),
            };

            let node = snapshot.node_id();
            let first = || Arc::new(OldValues::new(snapshot.head.revision));
            let old_values = retries.old_values.get_or_insert_with(first).clone();
            let old_values_before = old_values.saved();
            let written_before = self.repository.written();
            let attempt = async {
                if let Some(guard) = self.space_guard.as_ref().filter(|_| !retries.is_space_checked) {
                    let bytes = new_bytes(&snapshot, &self.repository, self.prefix).await?;
                    guard.check_job(bytes).map_err(SnapshotError::Final)?;
                    retries.is_space_checked = true;
                }
                let too_large = &retries.too_large;
                BackupAttempt::run(
                    snapshot,
                    &self.repository,
                    self.prefix,
                    too_large,
                    &old_values,
                    &self.progress,
                )
                .await
            };
            match attempt.await {
                Ok(attempt) => {
                    let too_large = attempt.gaps.iter().filter(|gap| gap.cause == UnsavedReason::TooLarge);
                    retries.too_large.extend(too_large.map(|gap| gap.hash));
                    return Ok(attempt);
                }
                Err(SnapshotError::Final(error)) => return Err(error),
                Err(error) if self.source.cluster().is_none() => return Err(error.into_error()),
                Err(SnapshotError::Over(error) | SnapshotError::Missing(error)) => {
                    let gain = if old_values.saved() > old_values_before {
                        Gain::OldValue
                    } else if self.repository.written() != written_before {
                        Gain::NewData
                    } else {
                        Gain::Nothing
                    };
                    retries.record_failure(node, gain, &error)?;
                    self.pause(&error.message).await;
                }
            }
        }
    }

    async fn pause(&self, why: &str) {
        self.progress.message(&format!("retrying with a newer snapshot: {why}"));
        sleep(RETRY_PAUSE).await;
    }

    /// Writes the manifest. Tells the cluster of the backup, unless it is incomplete, stale or has a prefix.
    async fn complete(&self, manifest: Manifest, gaps: Vec<UnsavedKey>) -> Result<SavedBackup, Error> {
        let repository = self.repository.clone();
        let pruner = self.pruner.clone();
        let completed = spawn_blocking(move || {
            repository.complete_as(pruner.next_number()?, &manifest).map(|name| (name, manifest))
        });
        let (name, manifest) = completed.await.expect("writing a file does not panic")?;

        if manifest.is_complete()
            && self.prefix.is_empty()
            && let Some(client) = self.source.cluster()
        {
            let revision = manifest.revision;
            let keys = manifest.keys;
            let bytes = manifest.bytes;
            let request = CompleteBackupRequest { revision, keys, bytes };
            if let Err(error) = client.complete_backup(request).await {
                self.progress.warn(&format!(
                    "the backup is complete, but the cluster could not record it: {}",
                    error.message
                ));
            }
        }

        Ok(SavedBackup { name, manifest, written: self.repository.written(), gaps })
    }

    fn space_advice(&self, remedy: &SpaceRemedy) -> String {
        let dir = self.repository.quoted();
        let fewer = match remedy.keep {
            Some(keep) => {
                format!("Or repeat the command with `--keep {keep}`, which deletes the older backups")
            }
            None => {
                "No --keep would free enough, because the last complete backup, protected ones and those of \
                     other clusters stay"
                    .into()
            }
        };

        format!(
            "with this --keep, it needs at least {} more: delete other files on it, or use a larger disk. {fewer}; \
             `rusty-kv backup --list {dir}` shows them",
            size(remedy.bytes.max(self.repository.block_bytes))
        )
    }
}

fn disk_full_error(error: &Error, missing_bytes: u64, next: String) -> Error {
    let rest = size(missing_bytes);
    Error::new(
        Kind::File,
        format!("the backup's disk is full, with {rest} left to save: {}", error.message),
        next,
    )
}

impl RetryState {
    /// Records an attempt that ended early. Fails if it was the last one.
    fn record_failure(&mut self, node: u64, gain: Gain, error: &Error) -> Result<(), Error> {
        if gain != Gain::OldValue {
            self.failures += 1;
        }

        let is_damaged = error.reason == Reason::Unreadable;
        // A damaged node fails at the same key again, whatever it delivers before.
        if gain != Gain::Nothing && !is_damaged {
            self.fruitless = 0;
        } else {
            self.fruitless += 1;
            // An avoided node was used, so all nodes have had their turn.
            if self.avoided_nodes.contains(&node) {
                self.avoided_nodes.clear();
            }
            self.avoided_nodes.push(node);
        }

        if self.fruitless < FRUITLESS_MAX && self.failures < ATTEMPTS_MAX {
            return Ok(());
        }

        let is_outrun = self.fruitless < FRUITLESS_MAX && !is_damaged;
        let message = if is_outrun {
            format!(
                "giving up after {ATTEMPTS_MAX} attempts that saved only new data, because the cluster changes \
                 faster than the backup can follow: {}",
                error.message
            )
        } else {
            format!("giving up after {} attempts: {}", self.failures.max(self.fruitless), error.message)
        };
        let next = if is_damaged {
            "`rusty-kv scrub` finds and repairs damage; then run the backup again".into()
        } else if is_outrun {
            "the same command resumes; if it fails again, use a faster link or disk".into()
        } else {
            error.next.clone()
        };
        Err(Error { message, next, ..error.clone() })
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::BackupRecord;

    use super::*;

    /// Fails up to 1,000 attempts, whose gains repeat `gains`. Returns the number of the one that ends the backup,
    /// and the message.
    fn last_attempt(gains: &[Gain], reason: Reason) -> Option<(u32, String)> {
        let mut retries = RetryState::default();
        let error = Error::new(Kind::NotExecuted, "", "").because(reason);
        (1..1_000).zip(gains.iter().cycle()).find_map(|(number, gain)| {
            Some((number, retries.record_failure(1, *gain, &error).err()?.message))
        })
    }

    #[test]
    fn attempts_without_progress_are_bounded() {
        let expected = Some((FRUITLESS_MAX, "giving up after 7 attempts: ".into()));
        assert_eq!(last_attempt(&[Gain::Nothing], Reason::Changed), expected);
        assert_eq!(last_attempt(&[Gain::NewData], Reason::Unreadable), expected);
        assert_eq!(last_attempt(&[Gain::OldValue], Reason::Unreadable), expected);
    }

    #[test]
    fn attempts_that_save_old_values_do_not_count() {
        assert_eq!(last_attempt(&[Gain::OldValue], Reason::Changed), None);
        let (number, _) = last_attempt(&[Gain::OldValue, Gain::NewData], Reason::Changed).unwrap();
        assert_eq!(number, 2 * ATTEMPTS_MAX);
    }

    #[test]
    fn backup_that_is_slower_than_the_writers_ends_and_says_why() {
        let (number, message) = last_attempt(&[Gain::NewData], Reason::Changed).unwrap();
        assert_eq!(number, ATTEMPTS_MAX);
        assert!(message.contains("the cluster changes faster"), "{message}");
    }

    #[test]
    fn value_is_old_up_to_the_first_snapshot() {
        for (modify_revision, expected) in [(1, 1), (70, 1), (71, 0)] {
            let old_values = OldValues::new(70);
            old_values.record_saved(&BackupRecord { modify_revision, ..BackupRecord::default() });
            assert_eq!(old_values.saved(), expected, "{modify_revision}");
        }
    }
}
