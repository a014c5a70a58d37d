//! One attempt at a backup: reads a snapshot, and fetches what the directory lacks.
//!
//! A value that cannot be saved does not stop the others. On a full disk nothing more is fetched, but the keys
//! are read to their end, so that it is known how much space is missing and which files have to stay.
//! Nothing is remembered per key, except for the keys whose values cannot be saved.

use std::{
    collections::{HashMap, HashSet},
    io::ErrorKind,
    path::PathBuf,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use proto::v1::BackupRecord;
use tokio::task::{JoinSet, spawn_blocking};

use crate::{
    blob_filter::BlobFilter,
    chunker::Chunker,
    manifest::Manifest,
    progress::Progress,
    record::{hash_of, line_of, size_of},
    referenced::ReferencedFiles,
    repository::{FileKind, Repository, is_disk_full},
};
use client::{Error, SnapshotError};
use transfer::{escape::escape, pacer::Pacer};

/// Limit on concurrent blob downloads: enough to saturate Wi-Fi, and few enough for a slow disk.
const BLOBS_MAX: usize = 8;
/// Disk blocks that the estimate of space adds for the retention policy, its copy, and folders that grow.
const SPARE_BLOCKS: u64 = 5;

/// Counts the saved *old values*: the large values that are no newer than the backup's first snapshot. There is
/// only a fixed number of them, however much is written to the cluster meanwhile.
pub struct OldValues {
    first_revision: u64,
    saved: AtomicU64,
}

/// The downloads of an attempt.
#[derive(Default)]
struct Downloads {
    tasks: JoinSet<(blake3::Hash, BackupRecord, Result<FetchOutcome, SnapshotError>)>,
    /// The attempt's first error. Downloads that still wait for their turn fail with it instead of starting.
    failure: Arc<OnceLock<SnapshotError>>,
}

/// The state of an attempt, and in the end its result. Writing the manifest is left to the caller.
pub struct BackupAttempt {
    pub manifest: Manifest,
    /// The files that this backup needs, which pruning must spare.
    pub referenced: ReferencedFiles,
    /// The keys whose values could not be saved.
    pub gaps: Vec<UnsavedKey>,
    /// The error of the first write that found the disk full, if any.
    pub full: Option<Error>,
    /// An estimate of the disk space that the backup still needs.
    pub missing_bytes: u64,
    block_bytes: u64,
    /// The folders that may get new files; at most 512.
    folders: HashSet<PathBuf>,
    chunker: Chunker,
    /// The blobs that are being downloaded.
    fetching: HashSet<blake3::Hash>,
    /// Why each value in `gaps` was not saved, so that it is not tried again for another key.
    causes: HashMap<blake3::Hash, UnsavedReason>,
}

/// A value that the directory lacked when its key was read.
struct MissingValue {
    hash: blake3::Hash,
    record: BackupRecord,
    /// Whether an earlier key may have the same value.
    may_repeat: bool,
}

/// A key that is in the backup without its value.
pub struct UnsavedKey {
    pub key: Bytes,
    pub hash: blake3::Hash,
    pub size: u64,
    pub cause: UnsavedReason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnsavedReason {
    /// No node has the bytes.
    Lost,
    /// The file system cannot hold a file of this size.
    TooLarge,
}

enum FetchOutcome {
    Saved,
    Unsaved(UnsavedReason),
    /// The backup's disk is full.
    Full(Error),
}

impl OldValues {
    pub fn new(first_revision: u64) -> OldValues {
        OldValues { first_revision, saved: AtomicU64::new(0) }
    }

    pub fn saved(&self) -> u64 {
        self.saved.load(Ordering::Relaxed)
    }

    /// Counts the saved value of `record`, if it is old.
    pub fn record_saved(&self, record: &BackupRecord) {
        if record.modify_revision <= self.first_revision {
            self.saved.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Downloads {
    /// Lets the running downloads finish after `error` has ended the attempt, and starts no others.
    async fn finish_running(self, error: &SnapshotError) {
        self.failure.get_or_init(|| error.clone());
        // The next attempt fetches the values that fail here, and meets a lasting error again.
        self.tasks.join_all().await;
    }
}

impl BackupAttempt {
    /// Saves the snapshot's keys that begin with `prefix`, and their values. Skips the values in `too_large`,
    /// which an earlier attempt found too large for the file system.
    pub async fn run(
        snapshot: Arc<client::Snapshot>,
        repository: &Arc<Repository>,
        prefix: &[u8],
        too_large: &HashSet<blake3::Hash>,
        old_values: &Arc<OldValues>,
        progress: &Arc<dyn Progress>,
    ) -> Result<BackupAttempt, SnapshotError> {
        let mut downloads = Downloads::default();
        let result =
            Self::save_keys(snapshot, repository, prefix, too_large, old_values, progress, &mut downloads)
                .await;

        // A node goes on sending a value after its snapshot has ended. A video may take longer than any snapshot
        // lasts, and would never be saved if its download were dropped.
        if let Err(error @ SnapshotError::Over(_)) = &result {
            downloads.finish_running(error).await;
        }
        result
    }

    /// Does the work of [`BackupAttempt::run`]. After an error, `downloads` has those that are unfinished.
    async fn save_keys(
        snapshot: Arc<client::Snapshot>,
        repository: &Arc<Repository>,
        prefix: &[u8],
        too_large: &HashSet<blake3::Hash>,
        old_values: &Arc<OldValues>,
        progress: &Arc<dyn Progress>,
        downloads: &mut Downloads,
    ) -> Result<BackupAttempt, SnapshotError> {
        let cluster_id = snapshot.cluster().map(|id| id.to_string()).unwrap_or_default();
        let mut attempt = BackupAttempt {
            manifest: Manifest::begin(&snapshot.head, cluster_id, prefix),
            referenced: ReferencedFiles::default(),
            gaps: Vec::new(),
            full: None,
            missing_bytes: 0,
            block_bytes: repository.block_bytes,
            folders: HashSet::new(),
            chunker: Chunker::default(),
            fetching: HashSet::new(),
            causes: HashMap::new(),
        };

        let pacer = Arc::new(Pacer::new(BLOBS_MAX));
        let mut after = Bytes::new();
        loop {
            let page = snapshot.keys(prefix, &after).await?;
            let last_key = page.last().map(|record| record.key.clone());
            let task_repository = repository.clone();
            let added = spawn_blocking(move || {
                attempt.add_page(&task_repository, page).map(|missing| (attempt, missing))
            })
            .await;
            let missing;
            (attempt, missing) =
                added.expect("writing files does not panic").map_err(SnapshotError::Final)?;

            for MissingValue { hash, record, may_repeat } in missing {
                // Damaged blobs are replaced one at a time, which needs only the space of one file.
                let is_repair = repository.is_suspect(&hash);
                let tasks_max = if is_repair { 1 } else { BLOBS_MAX };
                attempt.record_folder(repository, FileKind::Blob, &hash);
                while downloads.tasks.len() >= tasks_max || attempt.fetching.contains(&hash) {
                    attempt.join_next_fetch(downloads).await?;
                }

                if let Some(cause) = attempt.causes.get(&hash).copied() {
                    attempt.add_gap(hash, &record, cause);
                } else if too_large.contains(&hash) || record.size > repository.file_max_bytes {
                    attempt.add_gap(hash, &record, UnsavedReason::TooLarge);
                } else if attempt.full.is_some() {
                    attempt.missing_bytes += if may_repeat || is_repair {
                        0
                    } else {
                        record.size.next_multiple_of(attempt.block_bytes)
                    };
                } else if !(may_repeat && has_blob(repository.clone(), hash, record.size).await) {
                    attempt.fetching.insert(hash);
                    let snapshot = snapshot.clone();
                    let repository = repository.clone();
                    let progress = progress.clone();
                    let pacer = pacer.clone();
                    let old_values = old_values.clone();
                    let failure = downloads.failure.clone();
                    downloads.tasks.spawn(async move {
                        let download = async {
                            if let Some(error) = failure.get() {
                                return Err(error.clone());
                            }
                            let fetched = fetch(&snapshot, repository, hash, &record, &*progress).await;
                            fetched.map_err(|error| failure.get_or_init(|| error).clone())
                        };
                        let fetched = pacer.run(record.size, download).await;
                        if matches!(fetched, Ok(FetchOutcome::Saved)) {
                            old_values.record_saved(&record);
                        }
                        (hash, record, fetched)
                    });
                }
            }

            let Some(last_key) = last_key else { break };
            after = last_key;
        }

        while !downloads.tasks.is_empty() {
            attempt.join_next_fetch(downloads).await?;
        }

        attempt.missing_bytes += attempt.overhead_bytes();
        attempt.gaps.sort_by(|one, other| one.key.cmp(&other.key));
        Ok(attempt)
    }

    /// Adds a page of keys, and writes the key files that it completes. An empty page marks the end of the
    /// keys. Returns the values that the directory lacks.
    fn add_page(
        &mut self,
        repository: &Repository,
        page: Vec<BackupRecord>,
    ) -> Result<Vec<MissingValue>, Error> {
        self.manifest.keys += page.len() as u64;
        self.manifest.bytes += page.iter().map(size_of).sum::<u64>();

        let mut files: Vec<_> =
            page.iter().filter_map(|record| self.chunker.add(&record.key, &line_of(record))).collect();
        if page.is_empty() {
            files.extend(std::mem::take(&mut self.chunker).finish());
        }
        for file in files {
            let hash = match repository.add_key_file(&file) {
                Err(error) if is_disk_full(&error) => {
                    self.record_disk_full(error, file.len() as u64);
                    blake3::hash(&file)
                }
                result => result?,
            };
            self.record_folder(repository, FileKind::Keys, &hash);
            self.referenced.keys.insert(hash);
            self.manifest.files.push(hash.to_hex().to_string());
        }

        let missing = page.into_iter().filter_map(|record| {
            let hash = hash_of(&record)?;
            let may_repeat = !self.referenced.blobs.insert(&hash);
            (!repository.has_blob(&hash, record.size)).then_some(MissingValue { hash, record, may_repeat })
        });
        Ok(missing.collect())
    }

    /// Waits for one download to end, if any is running, and records its outcome.
    async fn join_next_fetch(&mut self, downloads: &mut Downloads) -> Result<(), SnapshotError> {
        let Some(task_result) = downloads.tasks.join_next().await else { return Ok(()) };
        let (hash, record, fetched) = task_result.expect("fetching a blob does not panic");
        self.fetching.remove(&hash);
        match fetched? {
            FetchOutcome::Saved => {}
            FetchOutcome::Unsaved(cause) => self.add_gap(hash, &record, cause),
            FetchOutcome::Full(error) => self.record_disk_full(error, record.size),
        }
        Ok(())
    }

    /// Records a key whose value was not saved, both in `gaps` and in the manifest.
    fn add_gap(&mut self, hash: blake3::Hash, record: &BackupRecord, cause: UnsavedReason) {
        // The record's own key would keep its whole page in memory.
        self.gaps.push(UnsavedKey {
            key: Bytes::copy_from_slice(&record.key),
            hash,
            size: record.size,
            cause,
        });
        self.causes.insert(hash, cause);

        let list =
            if cause == UnsavedReason::Lost { &mut self.manifest.lost } else { &mut self.manifest.unsaved };
        list.insert(hash.to_hex().to_string());
    }

    fn record_folder(&mut self, repository: &Repository, kind: FileKind, hash: &blake3::Hash) {
        self.folders.extend(repository.path_of(kind, hash).parent().map(PathBuf::from));
    }

    /// Estimates the space for the manifest, the policy and new folders. If that were ignored, old backups
    /// could be deleted for a new one that still does not fit.
    fn overhead_bytes(&self) -> u64 {
        let new_folders = self.folders.iter().filter(|folder| !folder.exists()).count() as u64;
        (new_folders + SPARE_BLOCKS) * self.block_bytes + self.manifest.encode().len() as u64
    }

    fn record_disk_full(&mut self, error: Error, bytes: u64) {
        self.full.get_or_insert(error);
        self.missing_bytes += bytes.next_multiple_of(self.block_bytes);
    }
}

/// Returns how much the repository grows by a backup of the snapshot's keys that begin with `prefix`. Writes nothing.
pub async fn new_bytes(
    snapshot: &client::Snapshot,
    repository: &Repository,
    prefix: &[u8],
) -> Result<u64, SnapshotError> {
    let in_blocks = |bytes: u64| bytes.next_multiple_of(repository.block_bytes);
    let key_file_bytes = |file: Vec<u8>| match repository.keys(&blake3::hash(&file)) {
        Some(_) => 0,
        None => in_blocks(file.len() as u64),
    };

    let mut chunker = Chunker::default();
    let mut counted_blobs = BlobFilter::default();
    let mut bytes = 0;
    let mut after = Bytes::new();
    loop {
        let page = snapshot.keys(prefix, &after).await?;
        let Some(last) = page.last() else { return Ok(bytes + chunker.finish().map_or(0, key_file_bytes)) };
        after = last.key.clone();

        for record in &page {
            bytes += chunker.add(&record.key, &line_of(record)).map_or(0, key_file_bytes);
            if hash_of(record)
                .is_some_and(|hash| counted_blobs.insert(&hash) && !repository.has_blob(&hash, record.size))
            {
                bytes += in_blocks(record.size);
            }
        }
    }
}

async fn has_blob(repository: Arc<Repository>, hash: blake3::Hash, size: u64) -> bool {
    spawn_blocking(move || repository.has_blob(&hash, size)).await.expect("looking for a file does not panic")
}

/// Downloads a blob into the repository. A lost blob, one that is too large and a full disk are outcomes
/// rather than errors, because the attempt continues after them.
async fn fetch(
    snapshot: &client::Snapshot,
    repository: Arc<Repository>,
    hash: blake3::Hash,
    record: &BackupRecord,
    progress: &dyn Progress,
) -> Result<FetchOutcome, SnapshotError> {
    let on_write_error = |error: Error, is_full: bool| {
        let error =
            Error { message: format!("cannot save {}: {}", escape(&record.key), error.message), ..error };
        if is_full { Ok(FetchOutcome::Full(error)) } else { Err(SnapshotError::Final(error)) }
    };

    let mut file_progress = progress.begin(record.size);
    let mut sink = match repository.create_blob(&hash).await {
        Ok(sink) => sink,
        Err(error) => return on_write_error(error.clone(), is_disk_full(&error)),
    };
    let downloaded = snapshot.download(record, &mut sink, &mut |moved, _| file_progress.moved(moved)).await;
    match (downloaded, sink.failure()) {
        (Ok(()), _) => file_progress.end(),
        (Err(SnapshotError::Missing(error)), _) => {
            log::debug!(key:% = escape(&record.key), error:% = error; "blob not found");
            return Ok(FetchOutcome::Unsaved(UnsavedReason::Lost));
        }
        (Err(_), Some(ErrorKind::FileTooLarge)) => return Ok(FetchOutcome::Unsaved(UnsavedReason::TooLarge)),
        (Err(SnapshotError::Final(error)), Some(kind)) => {
            return on_write_error(error, matches!(kind, ErrorKind::StorageFull | ErrorKind::QuotaExceeded));
        }
        (Err(error), _) => return Err(error),
    }

    let size = record.size;
    let result = match spawn_blocking(move || repository.add_file(FileKind::Blob, hash, size)).await {
        // Another error has ended the command, and the runtime is shutting down.
        Err(error) if error.is_cancelled() => std::future::pending().await,
        result => result.expect("syncing files does not panic"),
    };
    match result {
        Ok(()) => Ok(FetchOutcome::Saved),
        Err(error) if is_disk_full(&error) => Ok(FetchOutcome::Full(error)),
        Err(error) => Err(SnapshotError::Final(error)),
    }
}
