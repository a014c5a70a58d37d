//! A repository: the folder that holds backups, and its files. The crate's documentation has the layout.
//!
//! Invariant: a file that has its final name in `images` or `keys` is intact and durable. New files are
//! *queued* in `new` and synced in batches, because waiting for each one takes very long on a USB stick.
//!
//! Each file and folder gets an `fsync`: `syncfs` does nothing on ntfs-3g, and sends no flush on FAT. It
//! still comes first, because it writes everything in one go where it works. A failed sync is never repeated.

mod damage;
mod dismissed;
mod prepare;

use std::{
    collections::BTreeSet,
    fs::{self, File, OpenOptions},
    io::{self, ErrorKind, Read as _, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use atomic_file::{FileSync, MODE_PRIVATE, Options, replace_file};
use proto::v1::{BackupRecord, Reason};
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};
use serde::{Deserialize, Serialize};

use crate::{
    disk::{self, open_uncached, sync_folder},
    manifest::Manifest,
    record::records_of,
};
use client::{Error, Folder, Kind, Sink, hash_of};
use damage::DamageRecord;
use prepare::prepare;
use transfer::{folder_identity::PinnedFolder, mounts, quote::quote};

const NEW: &str = "new";
const BLOBS: &str = "images";
const KEYS: &str = "keys";
pub const MANIFESTS: &str = "moments";
/// The queue is flushed once it has this many files, or `QUEUED_MAX_BYTES`.
const QUEUED_FILES_MAX: usize = 256;
const QUEUED_MAX_BYTES: u64 = 1 << 30;
/// Digits of the hash in the name of a manifest.
const CHECK_DIGITS: usize = 16;

/// An open backup folder. It is locked exclusively for writing, and shared for reading.
pub struct Repository {
    /// No larger file fits on the disk.
    pub file_max_bytes: u64,
    /// The block size of the file system.
    pub block_bytes: u64,
    dir: PathBuf,
    open_mode: OpenMode,
    folder: Arc<Folder>,
    /// Checked before each write by path, which would otherwise create the folder again without its disk.
    pinned: PinnedFolder,
    /// The damage that the last `--verify` found, if any. It is loaded only with `OpenMode::Write`.
    damage: Option<DamageRecord>,
    unsynced: Mutex<UnsyncedFiles>,
    /// Locked as long as the folder is in use.
    _lock: File,
}

/// The queue of complete files in `new` that wait to be synced and renamed.
#[derive(Default)]
struct UnsyncedFiles {
    files: Vec<(FileKind, blake3::Hash)>,
    bytes: u64,
    /// What was written since the folder was opened.
    written: WriteStats,
    /// The error of a failed sync, which discarded the queued files. No backup can be finished after that,
    /// because it may refer to them.
    failed_sync: Option<Error>,
}

/// The number and total size of newly written blobs and key files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteStats {
    pub files: u64,
    pub bytes: u64,
}

/// The kinds of files that are named by their hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileKind {
    Blob,
    Keys,
}

/// The name of a manifest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ManifestName {
    /// Grows with each backup in this folder, whatever the clocks say.
    pub number: u64,
    pub file: String,
}

/// What the folder is opened for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    Read,
    /// Reads bypass the page cache.
    Verify,
    Write,
}

impl Repository {
    /// Opens and locks the folder; fails at once if another process holds a conflicting lock.
    /// `OpenMode::Write` also creates the folder, and recovers the blobs of an interrupted backup.
    pub fn open(dir: &Path, open_mode: OpenMode) -> Result<Repository, Error> {
        let open_error = |error| Error::file(format!("cannot open the backup {}", dir.display()), error);
        match open_mode {
            OpenMode::Read | OpenMode::Verify => check_is_backup(dir)?,
            OpenMode::Write => prepare(dir)?,
        }
        let pinned = PinnedFolder::open(dir).map_err(open_error)?;
        let folder = Arc::new(Folder::open(dir).map_err(open_error)?);

        let lock = File::open(dir).map_err(open_error)?;
        let operation = match open_mode {
            OpenMode::Read | OpenMode::Verify => FlockOperation::NonBlockingLockShared,
            OpenMode::Write => FlockOperation::NonBlockingLockExclusive,
        };
        // Other errors are ignored, because some network file systems have no locks.
        if flock(&lock, operation) == Err(Errno::WOULDBLOCK) {
            let message = format!("another rusty-kv process is using the backup {}", dir.display());
            return Err(Error::new(Kind::NotExecuted, message, "try again when it has finished"));
        }

        let repository = Repository {
            file_max_bytes: disk::file_max_bytes(dir),
            block_bytes: disk::block_bytes(dir),
            dir: dir.into(),
            open_mode,
            folder,
            pinned,
            damage: if open_mode == OpenMode::Write { DamageRecord::read(dir) } else { None },
            unsynced: Mutex::default(),
            _lock: lock,
        };
        if open_mode == OpenMode::Write {
            repository.recover_leftovers().map_err(|error| repository.io_error("write to", error))?;
        }
        Ok(repository)
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the directory's path, quoted for a shell command that the user is to type.
    pub fn quoted(&self) -> String {
        quote(&self.dir.display().to_string())
    }

    pub fn free_bytes(&self) -> Option<u64> {
        disk::free_bytes(&self.dir)
    }

    /// Returns the final path of a blob or a key file.
    pub fn path_of(&self, kind: FileKind, hash: &blake3::Hash) -> PathBuf {
        let name = hash.to_hex();
        self.dir.join(kind.folder()).join(&name[..2]).join(&name[..])
    }

    pub fn manifest_path(&self, name: &ManifestName) -> PathBuf {
        self.dir.join(MANIFESTS).join(&name.file)
    }

    /// Returns whether a blob of this size is stored or queued. Its contents are checked only if it is
    /// suspect.
    pub fn has_blob(&self, hash: &blake3::Hash, size: u64) -> bool {
        let has_size =
            |path: PathBuf| fs::metadata(path).is_ok_and(|meta| meta.is_file() && meta.len() == size);
        // A complete blob in `new` is not queued if its download was interrupted before `add_file`.
        let is_queued = || self.unsynced().files.contains(&(FileKind::Blob, *hash));

        // Look in `new` first, because another thread may rename the blob meanwhile.
        if has_size(self.new_path(FileKind::Blob, hash)) && is_queued() {
            return true;
        }
        has_size(self.path_of(FileKind::Blob, hash)) && (!self.is_suspect(hash) || self.is_blob_intact(hash))
    }

    /// Whether the last `--verify` gives reason to doubt the stored copy of this blob.
    pub fn is_suspect(&self, hash: &blake3::Hash) -> bool {
        self.damage.as_ref().is_some_and(|damage| damage.suspects(hash))
            && self.path_of(FileKind::Blob, hash).exists()
    }

    /// How many files the last `--verify` has found damaged.
    pub fn damaged_files(&self) -> u64 {
        self.damage.as_ref().map_or(0, |damage| damage.files)
    }

    /// Records the result of `--verify` for later backups.
    pub fn record_damage(&self, files: u64, blobs: &[blake3::Hash]) -> Result<(), Error> {
        self.pinned.check()?;
        damage::write(&self.dir, files, blobs).map_err(|error| self.io_error("write to", error))
    }

    /// Creates the file in `new` that a blob is downloaded to. The blob counts as stored only after
    /// [`Repository::add_file`].
    pub async fn create_blob(&self, hash: &blake3::Hash) -> Result<Sink<'static>, Error> {
        let sink = self.folder.sink(&Path::new(NEW).join(&hash.to_hex()[..]), None).await;
        sink.map_err(|error| if self.folder.is_full() { error.because(Reason::NoRoom) } else { error })
    }

    /// Queues a file in `new` whose bytes are complete and verified. Flushes the queue if it is full, or if
    /// the file replaces a suspect blob.
    pub fn add_file(&self, kind: FileKind, hash: blake3::Hash, bytes: u64) -> Result<(), Error> {
        // The old file may be intact behind a bad cable, so only a copy that was read back replaces it.
        let is_repair = kind == FileKind::Blob && self.is_suspect(&hash);
        if is_repair && !has_hash(&self.new_path(kind, &hash), &hash) {
            let message = format!("the disk of {} does not return what was just written", self.dir.display());
            return Err(Error::new(Kind::Verification, message, "replace its cable, or the disk"));
        }

        let is_queue_full = {
            let mut unsynced = self.unsynced();
            unsynced.files.push((kind, hash));
            unsynced.bytes += bytes;
            unsynced.written.files += 1;
            unsynced.written.bytes += bytes;
            unsynced.files.len() >= QUEUED_FILES_MAX || unsynced.bytes >= QUEUED_MAX_BYTES
        };

        // A repair frees its old file at once, so it needs little space.
        if is_queue_full || is_repair { self.flush() } else { Ok(()) }
    }

    /// Stores a file with keys, unless it is there and intact. Returns its hash.
    pub fn add_key_file(&self, bytes: &[u8]) -> Result<blake3::Hash, Error> {
        let hash = blake3::hash(bytes);
        let is_queued = self.unsynced().files.contains(&(FileKind::Keys, hash));
        if !is_queued && self.keys(&hash).is_none() {
            self.pinned.check()?;
            self.write(&self.new_path(FileKind::Keys, &hash), bytes)
                .map_err(|error| self.io_error("write to", error))?;
            self.add_file(FileKind::Keys, hash, bytes.len() as u64)?;
        }
        Ok(hash)
    }

    /// What was written since the folder was opened.
    pub fn written(&self) -> WriteStats {
        self.unsynced().written
    }

    /// Syncs all queued files, then gives them their final names. If the sync fails, the files are discarded,
    /// and every later flush fails too.
    pub fn flush(&self) -> Result<(), Error> {
        let mut unsynced = self.unsynced();
        if let Some(error) = &unsynced.failed_sync {
            return Err(error.clone());
        }
        self.pinned.check()?;
        if unsynced.files.is_empty() {
            return Ok(());
        }

        // Two keys with the same bytes may have been fetched at the same time.
        let ok_if_renamed = |result: io::Result<()>, path: &Path| match result {
            Err(error) if error.kind() == ErrorKind::NotFound && path.is_file() => Ok(()),
            result => result,
        };

        let sync = |(kind, hash): &(FileKind, blake3::Hash)| {
            let synced = File::open(self.new_path(*kind, hash)).and_then(|file| file.sync_all());
            ok_if_renamed(synced, &self.path_of(*kind, hash))
        };
        if let Err(error) = self.folder.sync().and_then(|()| unsynced.files.iter().try_for_each(sync)) {
            for (kind, hash) in unsynced.files.drain(..) {
                let _best_effort = fs::remove_file(self.new_path(kind, &hash));
            }
            return Err(unsynced.failed_sync.insert(self.io_error("write to", error)).clone());
        }

        let rename = |(kind, hash): &(FileKind, blake3::Hash)| {
            let path = self.path_of(*kind, hash);
            fs::create_dir_all(path.parent().expect("it has a folder"))?;
            ok_if_renamed(fs::rename(self.new_path(*kind, hash), &path), &path)
        };
        unsynced.files.iter().try_for_each(rename).map_err(|error| self.io_error("write to", error))?;
        unsynced.files.clear();
        unsynced.bytes = 0;
        Ok(())
    }

    /// Completes a backup under the number after the last manifest's.
    #[cfg(test)]
    pub fn complete(&self, manifest: &Manifest) -> Result<ManifestName, Error> {
        let number = self.manifests()?.last().map_or(1, |last| last.number + 1);
        self.complete_as(number, manifest)
    }

    /// Completes a backup by durably writing its manifest. Every file that the backup needs must be stored or
    /// queued. Another manifest with this number stays.
    pub fn complete_as(&self, number: u64, manifest: &Manifest) -> Result<ManifestName, Error> {
        self.flush()?;

        let bytes = manifest.encode();
        let name = ManifestName::of(number, manifest);
        let write = || {
            // The names of the other files must be durable before the manifest is. An interrupted backup may
            // have left some unsynced, so all folders are synced.
            self.folder.sync()?;
            for kind in [FileKind::Blob, FileKind::Keys] {
                let root = self.dir.join(kind.folder());
                let folders = names_in(&root)?.into_iter().map(|name| root.join(name)).chain([root.clone()]);
                folders.filter(|path| path.is_dir()).try_for_each(|path| sync_folder(&path))?;
            }

            self.publish(&name.file, &self.manifest_path(&name), &bytes)
        };
        write().map_err(|error| self.io_error("write to", error))?;

        self.pinned.check()?;
        Ok(name)
    }

    /// Atomically and durably replaces a mutable file, such as the policy. `path` is relative to the folder;
    /// the full path is returned.
    pub fn replace(&self, path: &Path, bytes: &[u8]) -> Result<PathBuf, Error> {
        let path = self.dir.join(path);
        self.pinned.check()?;
        self.publish("replacement", &path, bytes).map_err(|error| self.io_error("write to", error))?;
        Ok(path)
    }

    /// Durably renames a file at the top of the folder, which needs no free block.
    pub fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let renamed = fs::rename(self.dir.join(from), self.dir.join(to));
        renamed.and_then(|()| sync_folder(&self.dir)).map_err(|error| self.io_error("write to", error))
    }

    /// Reads a file by its path relative to the folder. The inner error says that this file is missing, or
    /// that the disk cannot return it; the outer one is any other failure.
    pub fn read(&self, path: &Path) -> Result<io::Result<Vec<u8>>, Error> {
        let error = match self.contents(&self.dir.join(path)) {
            Ok(bytes) => return Ok(Ok(bytes)),
            Err(error) => error,
        };
        match Errno::from_io_error(&error) {
            Some(Errno::NOENT | Errno::IO | Errno::BADMSG | Errno::UCLEAN) => {
                self.pinned.check().map(|()| Err(error))
            }
            _ => Err(self.io_error("read", error)),
        }
    }

    /// Writes a file under a temporary name, and gives it its own once it is durable.
    fn publish(&self, temporary: &str, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let staging = self.dir.join(NEW);
        let folder = path.parent().expect("it has a folder");
        fs::create_dir_all(&staging)?;
        fs::create_dir_all(folder)?;

        let temporary = staging.join(temporary);
        let options = Options {
            temporary: &temporary,
            mode: MODE_PRIVATE,
            owner: None,
            sync_file: FileSync::All,
            sync_directory: false,
        };
        replace_file(path, bytes, options)?;

        // On FAT, the size and the location of a file are part of its directory entry. So the file is synced
        // once more under its new name, before the folders are.
        File::open(path)?.sync_all()?;
        sync_folder(folder)?;
        sync_folder(&self.dir)
    }

    /// The full paths of the files in a folder; none if there is no such folder.
    pub fn files_in(&self, folder: &str) -> Result<Vec<PathBuf>, Error> {
        let folder = self.dir.join(folder);
        let names = names_in(&folder).map_err(|error| self.io_error("read", error))?;
        Ok(names.into_iter().map(|name| folder.join(name)).collect())
    }

    /// Lists the names of all manifests, oldest first, without reading them.
    pub fn manifests(&self) -> Result<Vec<ManifestName>, Error> {
        let files = names_in(&self.dir.join(MANIFESTS)).map_err(|error| self.io_error("read", error))?;
        // A folder that has gone looks like one without backups, in which no file is needed.
        self.pinned.check()?;
        let mut manifests: Vec<ManifestName> = files.into_iter().filter_map(ManifestName::parse).collect();
        manifests.sort();
        Ok(manifests)
    }

    /// Reads a manifest. The inner error says why this file cannot be used; the outer one is any other
    /// failure.
    pub fn manifest(&self, name: &ManifestName) -> Result<Result<Manifest, String>, Error> {
        let bytes = match self.read(&Path::new(MANIFESTS).join(&name.file))? {
            Ok(bytes) => bytes,
            Err(error) => return Ok(Err(error.to_string())),
        };
        Ok(if name.file.contains(&blake3::hash(&bytes).to_hex()[..CHECK_DIGITS]) {
            Manifest::decode(&bytes)
        } else {
            Err("its contents do not match the hash in its name".into())
        })
    }

    /// Reads a file with keys; `None` if it is missing or damaged.
    pub fn keys(&self, hash: &blake3::Hash) -> Option<Vec<u8>> {
        self.contents(&self.path_of(FileKind::Keys, hash)).ok().filter(|bytes| blake3::hash(bytes) == *hash)
    }

    /// Parses a key file, given its hash in hex as a manifest lists it; `None` if it is missing or damaged.
    pub fn records(&self, file: &str) -> Option<Vec<BackupRecord>> {
        records_of(&self.keys(&blake3::Hash::from_hex(file).ok()?)?).collect()
    }

    /// Reads a stored blob from the disk, and returns whether it exists and matches its hash.
    pub fn is_blob_intact(&self, hash: &blake3::Hash) -> bool {
        has_hash(&self.path_of(FileKind::Blob, hash), hash)
    }

    /// Returns the error for a damaged or missing file.
    pub fn damaged(&self, kind: FileKind, hash: &blake3::Hash) -> Error {
        let message = format!("{} is damaged or missing", self.path_of(kind, hash).display());
        let dir = self.quoted();
        Error::new(Kind::Verification, message, format!("`rusty-kv backup --verify {dir}` lists all damage"))
    }

    /// Dismisses and durably deletes manifests, but not the files they refer to.
    pub fn delete_manifests(&self, names: &[ManifestName]) -> Result<(), Error> {
        names.iter().try_for_each(|name| ignore_disk_full(self.dismiss(name)))?;
        let removed = names.iter().try_for_each(|name| fs::remove_file(self.manifest_path(name)));
        removed
            .and_then(|()| sync_folder(&self.dir.join(MANIFESTS)))
            .map_err(|error| self.io_error("write to", error))
    }

    /// Deletes the blobs and key files, stored or queued, for which `is_needed` is false.
    pub fn sweep(&self, is_needed: impl Fn(FileKind, &blake3::Hash) -> bool) -> Result<(), Error> {
        let removed = self.each_unneeded(&is_needed, fs::remove_file);
        self.unsynced().files.retain(|(kind, hash)| is_needed(*kind, hash));
        removed.map_err(|error| self.io_error("write to", error))
    }

    /// How much space [`Repository::sweep`] would free.
    pub fn unneeded_bytes(&self, is_needed: impl Fn(FileKind, &blake3::Hash) -> bool) -> Result<u64, Error> {
        let mut bytes = 0;
        let counted = self.each_unneeded(is_needed, |path| {
            fs::metadata(path).map(|meta| bytes += meta.len().next_multiple_of(self.block_bytes))
        });
        counted.map(|()| bytes).map_err(|error| self.io_error("read", error))
    }

    /// How many blobs have their final names, whether needed or not.
    pub fn blob_count(&self) -> Result<u64, Error> {
        let mut count = 0;
        let counted = self.each_file(FileKind::Blob, |_, _| {
            count += 1;
            Ok(())
        });
        counted.map(|()| count).map_err(|error| self.io_error("read", error))
    }

    /// Visits the path of each queued or stored file for which `is_needed` is false.
    fn each_unneeded(
        &self,
        is_needed: impl Fn(FileKind, &blake3::Hash) -> bool,
        mut visit: impl FnMut(PathBuf) -> io::Result<()>,
    ) -> io::Result<()> {
        let unsynced: BTreeSet<PathBuf> = (self.unsynced().files.iter())
            .filter(|(kind, hash)| !is_needed(*kind, hash))
            .map(|(kind, hash)| self.new_path(*kind, hash))
            .collect();
        unsynced.into_iter().filter(|path| path.exists()).try_for_each(&mut visit)?;

        for kind in [FileKind::Blob, FileKind::Keys] {
            self.each_file(kind, |hash, path| if is_needed(kind, &hash) { Ok(()) } else { visit(path) })?;
        }
        Ok(())
    }

    /// Visits the stored files of one kind, listing one of the 256 folders at a time. Files whose names are
    /// not hashes are somebody else's, and are skipped.
    fn each_file(
        &self,
        kind: FileKind,
        mut visit: impl FnMut(blake3::Hash, PathBuf) -> io::Result<()>,
    ) -> io::Result<()> {
        let root = self.dir.join(kind.folder());
        for folder in names_in(&root)? {
            for name in names_in(&root.join(&folder))? {
                if let Ok(hash) = blake3::Hash::from_hex(&name)
                    && name.starts_with(&folder)
                {
                    visit(hash, root.join(&folder).join(name))?;
                }
            }
        }
        Ok(())
    }

    /// Queues the intact blobs that an interrupted backup has left in `new`, and removes the other files
    /// there.
    fn recover_leftovers(&self) -> io::Result<()> {
        for name in names_in(&self.dir.join(NEW))? {
            let path = self.dir.join(NEW).join(&name);
            let intact = blake3::Hash::from_hex(&name).ok().filter(|hash| has_hash(&path, hash));
            match intact {
                Some(hash) => self.unsynced().files.push((FileKind::Blob, hash)),
                None => fs::remove_file(path)?,
            }
        }
        Ok(())
    }

    /// Returns a file's temporary path in `new`. Only a blob is named by its bare hash, which is how
    /// [`Repository::recover_leftovers`] recognizes it.
    fn new_path(&self, kind: FileKind, hash: &blake3::Hash) -> PathBuf {
        let extension = if kind == FileKind::Keys { ".keys" } else { "" };
        self.dir.join(NEW).join(format!("{}{extension}", hash.to_hex()))
    }

    /// Writes a private file without syncing it, and removes it if the write fails.
    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        fs::create_dir_all(path.parent().expect("it has a folder"))?;
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
        file.write_all(bytes)
            .and_then(|()| atomic_file::close(file))
            .inspect_err(|_| drop(fs::remove_file(path)))
    }

    fn contents(&self, path: &Path) -> io::Result<Vec<u8>> {
        let mut file =
            if self.open_mode == OpenMode::Verify { open_uncached(path) } else { File::open(path) }?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map(|_| bytes)
    }

    fn unsynced(&self) -> std::sync::MutexGuard<'_, UnsyncedFiles> {
        self.unsynced.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Converts an I/O error, and marks a full disk for `is_disk_full`. `what` is the verb for the message.
    fn io_error(&self, what: &str, error: io::Error) -> Error {
        let cause = error.kind();
        let error = Error::file(format!("cannot {what} the backup {}", self.dir.display()), error);
        match cause {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => error.because(Reason::NoRoom),
            ErrorKind::PermissionDenied => {
                let next = "some of its files may belong to another user, as after a backup with sudo; run the \
                            command with sudo, or take the folder back with `sudo chown -R $USER FOLDER`";
                Error { next: next.into(), ..error }
            }
            _ => error,
        }
    }
}

/// Returns whether the file can be read and has this hash. Bypasses the page cache.
fn has_hash(path: &Path, hash: &blake3::Hash) -> bool {
    open_uncached(path).and_then(hash_of).is_ok_and(|actual| actual == *hash.as_bytes())
}

/// Whether an error of a [`Repository`] means that its disk is full.
pub fn is_disk_full(error: &Error) -> bool {
    (error.kind, error.reason) == (Kind::File, Reason::NoRoom)
}

pub(crate) fn ignore_disk_full(written: Result<(), Error>) -> Result<(), Error> {
    written.or_else(|error| if is_disk_full(&error) { Ok(()) } else { Err(error) })
}

impl FileKind {
    fn folder(self) -> &'static str {
        match self {
            FileKind::Blob => BLOBS,
            FileKind::Keys => KEYS,
        }
    }
}

impl ManifestName {
    /// Builds the name `NUMBER-DATE-HASH.json`. The hash serves as the manifest's checksum.
    pub fn of(number: u64, manifest: &Manifest) -> ManifestName {
        let date: String = manifest.time.chars().filter(|c| !matches!(c, '-' | ':')).collect();
        let check = &blake3::hash(&manifest.encode()).to_hex()[..CHECK_DIGITS];
        ManifestName { number, file: format!("{number:06}-{date}-{check}.json") }
    }

    pub(crate) fn parse(file: String) -> Option<ManifestName> {
        let number = file.strip_suffix(".json")?.split('-').next()?.parse().ok()?;
        Some(ManifestName { number, file })
    }
}

/// The names in a folder; none if there is no such folder.
pub fn names_in(dir: &Path) -> io::Result<Vec<String>> {
    match fs::read_dir(dir) {
        Ok(items) => items.map(|item| Ok(item?.file_name().to_string_lossy().into_owned())).collect(),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(Vec::new())
        }
        Err(error) => Err(error),
    }
}

/// Fails unless `dir` is a readable backup folder. A backup that merely cannot be read is never reported as
/// absent, because its owner might then erase the disk.
fn check_is_backup(dir: &Path) -> Result<(), Error> {
    let Err(error) = fs::read_dir(dir.join(MANIFESTS)) else { return Ok(()) };
    mounts::check_listed(dir)?;

    let next = match error.kind() {
        ErrorKind::NotFound | ErrorKind::NotADirectory => {
            let message = format!("there is no backup in {}", dir.display());
            return Err(Error::new(Kind::File, message, "name the folder that `rusty-kv backup` wrote to"));
        }
        ErrorKind::PermissionDenied => {
            "only the user who made a backup can read it; run the command with sudo"
        }
        _ => "check the disk and its cable, and mount it again",
    };
    Err(Error::new(Kind::File, format!("cannot open the backup {}: {error}", dir.display()), next))
}

#[cfg(test)]
mod tests;
