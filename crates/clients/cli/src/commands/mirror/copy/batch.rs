//! Sends a batch of files to the remote without replacing any. Small files are first *staged*: downloaded
//! from the cluster into a folder in memory.
//!
//! A file gets its *plain name*, which is its key below the prefix, only where that cannot replace another
//! file: the key was never overwritten, and the remote can compare files. Otherwise, or if the name is taken,
//! it gets a name with its hash; see `names`. A file counts as sent only if rclone says so, or if the remote
//! is found to have it.

use std::{
    cell::RefCell,
    collections::HashSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use proto::v1::WrittenFile;
use tempfile::TempDir;

use super::{
    compare::{Comparison, compare},
    http_source,
    names::{NAMES_MAX, fallback_name, is_folder, name_of_file, needs_fallback, skeleton},
};
use crate::commands::mirror::{
    machine::{STAGED_MAX_BYTES, cannot_stage, temp_dir_in_memory},
    remote::{FileVerdict, RcloneResult, Remote, RemoteAccess, UploadSource},
};
use crate::{cluster::lost_blobs, files::report::is_fatal};
use client::{Client, Error, Folder, WallTime};

/// Sends files from the cluster to a remote. Several calls of `send` may be in progress at once.
pub struct BatchSender<'a> {
    client: &'a Client,
    remote: &'a Remote,
    prefix: &'a [u8],
    /// The skeletons of the names being sent. Names that a remote may treat as equal share a skeleton, and
    /// must not be sent at the same time, because both would be found free.
    in_flight: RefCell<HashSet<String>>,
    /// One file name from each transfer that has succeeded, by which the caller can check the remote later.
    receipts: RefCell<Vec<String>>,
}

/// A file that has not arrived, and why.
type SendFailure<'f> = (&'f WrittenFile, String);

struct PendingFile<'f> {
    file: &'f WrittenFile,
    /// The path of the staged file; `None` if the file is streamed.
    staged: Option<PathBuf>,
    /// Which of the file's names to try next; 0 is the plain name.
    name_number: u32,
    /// Whether the remote has rejected a name, so that `name_number` counts the fallback names.
    is_rejected: bool,
}

impl<'a> BatchSender<'a> {
    pub fn new(client: &'a Client, remote: &'a Remote, prefix: &'a [u8]) -> BatchSender<'a> {
        BatchSender { client, remote, prefix, in_flight: RefCell::default(), receipts: RefCell::default() }
    }

    /// Returns the name of one file from each successful transfer since the last call.
    pub fn take_receipts(&self) -> Vec<String> {
        self.receipts.take()
    }

    /// Sends the files, and returns those that have not arrived. Skips keys that only mark a folder, and
    /// small files that have been replaced or deleted since they were listed.
    pub async fn send<'f>(&self, files: &'f [WrittenFile]) -> Result<Vec<SendFailure<'f>>, Error> {
        let mut waiting = Vec::new();
        let mut failures = Vec::new();
        if files.is_empty() {
            return Ok(failures);
        }

        let staging_dir = temp_dir_in_memory()?;
        let folder = Arc::new(Folder::open(staging_dir.path()).map_err(cannot_stage)?);
        let access = self.remote.access();

        // Choose each file's first name, and stage the small files.
        for (number, file) in files.iter().enumerate().filter(|(_, file)| !is_folder(file)) {
            let is_plain = access != RemoteAccess::Blind
                && !file.overwritten
                && name_of_file(self.prefix, file, 0).is_some();
            let mut pending =
                PendingFile { file, staged: None, name_number: (!is_plain).into(), is_rejected: false };
            if file.size <= STAGED_MAX_BYTES {
                pending.staged = Some(staging_dir.path().join(number.to_string()));
                match self.stage(&folder, number.to_string().as_ref(), file).await {
                    Ok(true) => {}
                    Ok(false) => continue,
                    Err(error) if is_fatal(&error) => return Err(error),
                    Err(error) => {
                        failures.push((file, error.message));
                        continue;
                    }
                }
            }
            waiting.push(pending);
        }

        // Send in rounds. A file whose name is taken tries its next name in a later round.
        while !waiting.is_empty() {
            let round: Vec<_> = waiting
                .extract_if(.., |pending| {
                    self.in_flight.borrow_mut().insert(skeleton(&self.current_name(pending)))
                })
                .collect();
            if round.is_empty() {
                failures.extend(
                    waiting.drain(..).map(|pending| (pending.file, "a similar name is being sent".into())),
                );
            }

            // An error is propagated only after the names have been released.
            let verdicts = self.attempt(access, &round, staging_dir.path()).await;
            for pending in &round {
                self.in_flight.borrow_mut().remove(&skeleton(&self.current_name(pending)));
            }

            let mut receipt = None;
            for (pending, verdict) in round.into_iter().zip(verdicts?) {
                match verdict {
                    Some(FileVerdict::Done | FileVerdict::Refused { is_same: true }) => {
                        receipt = Some(self.current_name(&pending))
                    }
                    // This name contains the hash, so the existing file is taken to be ours.
                    Some(FileVerdict::Exists) if pending.name_number > 0 => {
                        receipt = Some(self.current_name(&pending))
                    }
                    Some(
                        FileVerdict::Exists | FileVerdict::Differs | FileVerdict::Refused { is_same: false },
                    ) => {
                        if pending.name_number < NAMES_MAX {
                            waiting.push(PendingFile { name_number: pending.name_number + 1, ..pending });
                        } else {
                            failures.push((pending.file, "all its names are taken".into()));
                        }
                    }
                    Some(FileVerdict::Failed(why))
                        if !pending.is_rejected && needs_fallback(self.prefix, pending.file, &why) =>
                    {
                        waiting.push(PendingFile { name_number: 1, is_rejected: true, ..pending });
                    }
                    Some(FileVerdict::Failed(why)) => failures.push((pending.file, why)),
                    // Not tried yet: a large file is sent alone, and rclone skips one of two folders with
                    // similar names.
                    None => waiting.push(pending),
                }
            }
            self.receipts.borrow_mut().extend(receipt);
        }
        Ok(failures)
    }

    /// Tries to send each file under its current name, and returns the verdicts in the same order. `None`
    /// means that a file must be tried again. At least one file gets a verdict, so that `send` makes
    /// progress.
    async fn attempt(
        &self,
        access: RemoteAccess,
        round: &[PendingFile<'_>],
        staging_dir: &Path,
    ) -> Result<Vec<Option<FileVerdict>>, Error> {
        let mut verdicts = vec![None; round.len()];
        if access == RemoteAccess::Read {
            // The usual batch is a single new picture. Checking and writing it in one step saves requests.
            if let [pending @ PendingFile { staged: Some(staged), .. }] = round
                && let Some(verdict) = self.remote.write_if_free(staged, &self.current_name(pending)).await?
            {
                return Ok(vec![Some(verdict)]);
            }
            verdicts = self.compare_taken_names(round).await?;
        }

        let (free, open_verdicts): (Vec<_>, Vec<_>) =
            round.iter().zip(&mut verdicts).filter(|(_, verdict)| verdict.is_none()).unzip();
        if !free.is_empty() {
            let run = self.copy(access, &free, staging_dir).await?;
            let is_stuck = free.iter().all(|pending| run.verdict(&self.current_name(pending)).is_none());
            for (pending, verdict) in free.into_iter().zip(open_verdicts) {
                *verdict = if is_stuck {
                    Some(FileVerdict::Failed(run.why_unsent().into()))
                } else {
                    run.verdict(&self.current_name(pending))
                };
            }
        }
        Ok(verdicts)
    }

    /// Compares each file with the one that has its name at the remote. The verdict is `None` if the name is
    /// free.
    async fn compare_taken_names(
        &self,
        round: &[PendingFile<'_>],
    ) -> Result<Vec<Option<FileVerdict>>, Error> {
        let named: Vec<_> = round.iter().map(|pending| (self.current_name(pending), pending.file)).collect();
        let results = compare(self.remote, &named).await?;

        let verdicts = results.into_iter().map(|comparison| match comparison {
            Comparison::Nothing => None,
            Comparison::Same => Some(FileVerdict::Done),
            Comparison::SameSize => Some(FileVerdict::Exists),
            Comparison::Other => Some(FileVerdict::Differs),
            Comparison::Failed(why) => Some(FileVerdict::Failed(why)),
        });
        Ok(verdicts.collect())
    }

    /// Downloads a file to `path` in the staging folder. Returns false if its key no longer has this
    /// revision.
    async fn stage(&self, folder: &Arc<Folder>, path: &Path, file: &WrittenFile) -> Result<bool, Error> {
        let written = file.written.map(|time| WallTime { ms: time.ms, is_certain: time.certain });
        let mut sink = folder.sink(path, written).await?.with_mtime();
        let meta = lost_blobs::download(self.client, &file.key, &mut sink, &mut |_, _| {}, &|_| {}).await?;
        Ok(meta.is_some_and(|meta| meta.modify_revision == file.revision))
    }

    /// Hard-links the staged files into a tree under their remote names, and uploads that tree. If `waiting`
    /// has large files, streams only the first of those instead.
    async fn copy(
        &self,
        access: RemoteAccess,
        waiting: &[&PendingFile<'_>],
        staging_dir: &Path,
    ) -> Result<RcloneResult, Error> {
        let tree = TempDir::new_in(staging_dir).map_err(cannot_stage)?;
        let mut unlinked = Vec::new();
        for pending in waiting {
            let name = self.current_name(pending);
            let Some(staged) = &pending.staged else {
                return http_source::serve(self.client, pending.file, async |url| {
                    self.remote.write(access, UploadSource::Stream { url, name: &name }).await
                })
                .await;
            };

            let path = tree.path().join(&name);
            // This fails if one key is a folder of another.
            if let Err(error) =
                fs::create_dir_all(path.parent().unwrap_or(&path)).and_then(|()| fs::hard_link(staged, &path))
            {
                unlinked.push((name, FileVerdict::Failed(error.to_string())));
            }
        }

        Ok(self.remote.write(access, UploadSource::Folder(tree.path())).await?.with(unlinked))
    }

    fn current_name(&self, pending: &PendingFile<'_>) -> String {
        let name_of = if pending.is_rejected { fallback_name } else { name_of_file };
        name_of(self.prefix, pending.file, pending.name_number).expect("a file tries only names that it has")
    }
}
