//! Writes a backup out as plain files, without a cluster. Each key is a path below the folder.
//!
//! - A file gets its name only after its bytes were verified, and all files are durable at the end.
//! - Nothing is written outside of the folder, or into the backup.
//! - A file with other contents stays, unless the user wants to replace it. One with the same contents is
//!   skipped, so the same command resumes.
//! - Only a full disk stops the work. Any other failure is reported for its key.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use client::{Error, Folder, Kind, SavedValue, WallTime};
use proto::v1::BackupRecord;
use tokio::{fs::File, task::spawn_blocking};
use transfer::{
    destination::{ExistingFile, PathMapper, existing},
    escape::escape,
    folder_identity::PinnedFolder,
    mounts,
    names::{LocalTarget, target_of},
    space_guard::growth_bytes,
};

use crate::{
    overwrite::Overwrite,
    progress::{OutcomeSink, Progress, RestoreOutcome},
    record::{content_hash, hash_of, size_of},
    repository::FileKind,
    restore::wanted_records,
    restore_plan::RestorePlan,
};

/// Writes the keys that begin with `prefix` into the destination folder at `path`.
pub struct Exporter<'a> {
    plan: &'a RestorePlan,
    prefix: &'a [u8],
    overwrite: Overwrite<'a>,
    path: &'a Path,
    folder: Arc<Folder>,
    /// Detects at the end whether the folder has gone meanwhile, as when its disk was unplugged.
    pinned: PinnedFolder,
    /// The backup's directory relative to the folder, if it is in there.
    backup_inside: Option<PathBuf>,
}

impl<'a> Exporter<'a> {
    /// Opens the destination folder, and creates it if it is missing. Refuses a folder inside the backup.
    pub fn open(
        plan: &'a RestorePlan,
        prefix: &'a [u8],
        path: &'a Path,
        overwrite: Overwrite<'a>,
    ) -> Result<Exporter<'a>, Error> {
        mounts::check_listed(path)?;
        let backup = mounts::resolve(plan.repository.dir());
        let resolved = mounts::resolve(path);
        if resolved.starts_with(&backup) {
            let message = format!("{} is part of the backup", path.display());
            return Err(Error::new(Kind::Usage, message, "name a folder outside of it"));
        }

        let folder = Arc::new(Folder::open(path).map_err(|error| file_error("open", path, error))?);
        let pinned = PinnedFolder::open(path).map_err(|error| file_error("open", path, error))?;
        let backup_inside = backup.strip_prefix(resolved).ok().map(PathBuf::from);
        Ok(Exporter { plan, prefix, overwrite, path, folder, pinned, backup_inside })
    }

    /// Writes the files, reports their outcomes, and syncs the folder.
    pub async fn write(&self, progress: &dyn Progress, outcomes: &mut dyn OutcomeSink) -> Result<(), Error> {
        let mut mapper = PathMapper::new(self.folder.clone());
        for file in &self.plan.manifest.files {
            let records = wanted_records(&self.plan.repository, file, self.prefix).await;
            for record in
                records.inspect_err(|error| outcomes.add(RestoreOutcome::Failed(error))).unwrap_or_default()
            {
                match self.write_key(&record, &mut mapper, progress).await {
                    Ok(Some(outcome)) => outcomes.add(outcome),
                    Ok(None) => {}
                    Err(error) if self.folder.is_full() => return Err(error),
                    Err(error) => {
                        let message = format!("{} is not written: {}", escape(&record.key), error.message);
                        outcomes.add(RestoreOutcome::Failed(&Error { message, ..error }));
                    }
                }
            }
        }

        let folder = self.folder.clone();
        let synced = spawn_blocking(move || folder.sync()).await.expect("syncing does not panic");
        synced.map_err(|error| file_error("sync", self.path, error))?;
        self.pinned.check()
    }

    /// Returns how much the folder grows if all files are written.
    pub async fn new_bytes(&self) -> u64 {
        let mut bytes = 0_u64;
        for file in &self.plan.manifest.files {
            for record in wanted_records(&self.plan.repository, file, self.prefix).await.unwrap_or_default() {
                let hash = Some(content_hash(&record).into());
                let is_kept = !self.overwrite.covers(&record.key);
                bytes = bytes.saturating_add(
                    growth_bytes(self.path, &record.key, size_of(&record), hash, is_kept).await,
                );
            }
        }
        bytes
    }

    /// Reports only the files that have other contents, and writes nothing.
    pub async fn preview_replacements(&self, outcomes: &mut dyn OutcomeSink) -> Result<(), Error> {
        for file in &self.plan.manifest.files {
            for record in wanted_records(&self.plan.repository, file, self.prefix).await.unwrap_or_default() {
                if self.overwrite.covers(&record.key)
                    && let Ok(LocalTarget::File(path)) = target_of(&record.key)
                    && self.existing(&record, path).await == Ok(ExistingFile::Different)
                {
                    outcomes.would_write(&record.key, true)?;
                }
            }
        }
        Ok(())
    }

    /// Exports one key, and returns the outcome; `None` if the key only stands for a folder.
    async fn write_key<'r>(
        &self,
        record: &'r BackupRecord,
        mapper: &mut PathMapper,
        progress: &dyn Progress,
    ) -> Result<Option<RestoreOutcome<'r>>, Error> {
        if let Ok(LocalTarget::File(path) | LocalTarget::Folder(path)) = target_of(&record.key)
            && self.backup_inside.as_ref().is_some_and(|backup| path.starts_with(backup))
        {
            return Err(Error::new(Kind::File, "it would be inside the backup", "name another folder"));
        }

        let Some(path) = mapper.map(&record.key, size_of(record)).map_err(destination_error)? else {
            return Ok(None);
        };
        match self.existing(record, path.clone()).await? {
            ExistingFile::Same => return Ok(Some(RestoreOutcome::Unchanged(record))),
            ExistingFile::Different if !self.overwrite.covers(&record.key) => {
                return Ok(Some(RestoreOutcome::Kept(record)));
            }
            ExistingFile::Different | ExistingFile::Nothing => {}
        }

        let blob = self.open_blob(record).await?;
        let written = record.written.map(|time| WallTime { ms: time.ms, is_certain: time.certain });
        let mut sink = self.folder.sink(&path, written).await?.with_mtime();
        let mut file_progress = progress.begin(size_of(record));
        let value = SavedValue::new(record, blob);
        let result = sink.write_saved(value, &mut |moved, _| file_progress.moved(moved)).await;
        if result.is_ok() {
            file_progress.end();
        } else {
            file_progress.moved(0);
        }
        result.map(|()| Some(RestoreOutcome::Written(record)))
    }

    /// Opens the record's blob in the backup; `None` if the value is inside the record, or the blob is
    /// missing.
    async fn open_blob(&self, record: &BackupRecord) -> Result<Option<File>, Error> {
        let Some(hash) = hash_of(record) else { return Ok(None) };
        let path = self.plan.repository.path_of(FileKind::Blob, &hash);
        match File::open(&path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            opened => opened.map(Some).map_err(|error| file_error("open", &path, error)),
        }
    }

    /// Compares the file at `path`, if there is one, with the record's value.
    async fn existing(&self, record: &BackupRecord, path: PathBuf) -> Result<ExistingFile, Error> {
        let folder = self.folder.clone();
        let size = size_of(record);
        let hash = content_hash(record).into();
        let result = spawn_blocking(move || existing(&folder, &path, size, Some(hash))).await;
        result.expect("reading a file does not panic").map_err(destination_error)
    }
}

fn destination_error(why: String) -> Error {
    Error::new(Kind::File, why, "")
}

fn file_error(what: &str, path: &Path, error: io::Error) -> Error {
    Error::file(format!("cannot {what} {}", path.display()), error)
}
