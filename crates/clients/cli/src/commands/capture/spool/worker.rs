//! The only thread that touches the spool's disk. It makes the files match the backlog, and retries failures.
//!
//! Pictures belong in the *current* directory, the one at the spool's path now, because the next start looks
//! there. When a disk is mounted, they are moved to it from the directory that it covers. Those on a disk
//! that was unmounted stay, because its return would cover them. A *former* directory stays open for uploads
//! until it is empty.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;

use super::{
    backlog::{BacklogEntry, PictureId, SpoolFile, SpoolLocation},
    directory::{Directory, DirectoryId},
    state::SharedSpoolState,
};
use client::Error;

/// How often an idle worker checks the spool's path, and retries failed work.
const CHECK_EVERY: Duration = Duration::from_secs(1);

pub struct DiskWorker {
    shared: Arc<SharedSpoolState>,
    path: PathBuf,
    prefix: Vec<u8>,
    /// The open directories, current and former.
    directories: BTreeMap<DirectoryId, Directory>,
    /// The directory at `path`; `None` if it cannot be opened.
    current: Option<DirectoryId>,
    /// The first failure since the last `publish_failure`.
    failure: Option<Error>,
    /// Whether a picture was written since the last `publish_failure`.
    has_written: bool,
}

impl DiskWorker {
    pub fn new(shared: Arc<SharedSpoolState>, path: PathBuf, prefix: Vec<u8>) -> DiskWorker {
        let directories = BTreeMap::new();
        DiskWorker { shared, path, prefix, directories, current: None, failure: None, has_written: false }
    }

    /// Works in rounds until the spool is closed. A round starts at a request, or else after `CHECK_EVERY`.
    pub fn run(mut self) {
        loop {
            let mut state = self.shared.lock();
            let request = state.requested;
            let next_upload = state.next_upload.take();
            let is_closing = state.is_closing;
            drop(state);

            // First do the work that `Spool::flush` waits for.
            self.follow_path();
            self.write_new_pictures();
            if let Some(id) = next_upload {
                self.prepare_upload(id);
            }
            self.delete_garbage();
            self.publish_failure();
            self.shared.lock().served = request;
            self.shared.progressed.notify_waiters();

            // Then tidy up, which may take long.
            self.move_and_rename(request);
            self.delete_garbage();
            self.close_former_directories();
            self.publish_failure();

            if is_closing {
                self.directories.clear();
                self.shared.lock().is_closed = true;
                return self.shared.progressed.notify_waiters();
            }

            let mut state = self.shared.lock();
            state.busy_since = None;
            drop(
                self.shared
                    .requested
                    .wait_timeout_while(state, CHECK_EVERY, |state| state.requested == request),
            );
        }
    }

    /// Marks the start of a disk operation, which restarts the stall timeout.
    fn begin_step(&self) {
        self.shared.lock().busy_since = Some(Instant::now());
    }

    /// Records an error, unless an earlier one is waiting to be published. Returns whether `result` is `Ok`.
    fn record_result(&mut self, result: io::Result<()>) -> bool {
        let Err(error) = result else { return true };
        let what = format!("cannot write to the spool {}", self.path.display());
        self.failure.get_or_insert(Error::file(what, error));
        false
    }

    /// Moves the recorded failure to the shared state. Only a written picture clears an earlier failure
    /// there.
    fn publish_failure(&mut self) {
        let has_written = std::mem::take(&mut self.has_written);
        if has_written || self.failure.is_some() {
            self.shared.lock().failure = self.failure.take();
        }
    }

    /// Makes the directory at the spool's path the current one. If it is not open yet, opens it and adopts
    /// its pictures.
    fn follow_path(&mut self) {
        self.begin_step();
        let at_path = fs::metadata(&self.path).ok().map(|metadata| DirectoryId::of(&metadata));
        let former = self.current;
        self.current = at_path.filter(|id| self.directories.contains_key(id));

        if self.current.is_none() {
            match Directory::open(&self.path, &self.prefix) {
                Ok((mut directory, files)) => {
                    self.shared.lock().backlog.adopt(directory.id, files);
                    self.shared.lock().had_damaged_owner |= directory.had_damaged_owner;
                    self.record_result(directory.claim());
                    self.current = Some(directory.id);
                    self.directories.insert(directory.id, directory);
                }
                Err(error) => self.failure = Some(error),
            }
        }

        let mut state = self.shared.lock();
        state.current = self.current;
        state.is_replaced |= former.zip(self.current).is_some_and(|(former, current)| former != current);
    }

    fn ids_where(&self, is_chosen: impl Fn(&BacklogEntry) -> bool) -> Vec<PictureId> {
        self.shared.lock().backlog.entries().filter(|(_, entry)| is_chosen(entry)).map(|(id, _)| id).collect()
    }

    /// Writes the pictures that are only in memory, oldest first, and stops at the first failure.
    fn write_new_pictures(&mut self) {
        let max_bytes = self.shared.lock().backlog.max_bytes.unwrap_or(u64::MAX);
        for id in self.ids_where(|entry| entry.is_in_memory() && entry.size <= max_bytes) {
            if !self.update_file(id) {
                return;
            }
        }
        if !self.ids_where(|entry| entry.is_in_memory() && entry.size > max_bytes).is_empty() {
            self.record_result(Err(io::Error::other("the picture is larger than --spool-max")));
        }
    }

    /// Makes the picture's name durable if the disk allows it, and reads the picture unless it is in memory.
    fn prepare_upload(&mut self, id: PictureId) {
        let file =
            |worker: &DiskWorker| worker.shared.lock().backlog.get(id).and_then(BacklogEntry::file).cloned();
        let Some(before) = file(self) else { return };
        self.rename(id);
        self.sync(before.directory);

        if self.shared.lock().backlog.bytes(id).is_none()
            && let Some(read) = file(self).and_then(|file| self.read(id, &file).transpose())
        {
            self.shared.lock().read_result = Some((id, read));
        }
    }

    /// Moves misplaced files to the current directory, and renames those with outdated names. There may be
    /// many, so any request newer than `request` interrupts this.
    fn move_and_rename(&mut self, request: u64) {
        let current = self.current;
        let now = Instant::now();
        let is_outdated = |entry: &BacklogEntry| {
            let differs = |file: &SpoolFile| self.is_misplaced(file) || file.name != entry.name;
            entry.file().is_some_and(differs) && !entry.is_backing_off(now)
        };

        for id in self.ids_where(is_outdated) {
            if !self.update_file(id) || self.shared.lock().requested != request {
                break;
            }
        }

        if let Some(current) = current {
            self.sync(current);
        }
    }

    /// Returns whether the file should move to the current directory. It stays if its own mount point is
    /// deeper than the current one, which means that its disk was unmounted.
    fn is_misplaced(&self, file: &SpoolFile) -> bool {
        let depth = |id| self.directories[&id].mount_depth;
        self.current
            .is_some_and(|current| current != file.directory && depth(current) >= depth(file.directory))
    }

    /// Writes, moves or renames the picture's file to match its entry. Returns false if the disk fails.
    fn update_file(&mut self, id: PictureId) -> bool {
        let Some(BacklogEntry { name, size, location, .. }) = self.shared.lock().backlog.get(id).cloned()
        else {
            return true;
        };
        if matches!(&location, SpoolLocation::Disk(file) if !self.is_misplaced(file)) {
            return self.rename(id);
        }

        let Some(current) = self.current else { return false };
        self.begin_step();
        match self.directories[&current].space().and_then(|space| space.admit(size)) {
            Ok(has_spare_space) => self.shared.lock().backlog.has_spare_space = has_spare_space,
            Err(error) => return self.record_result(Err(error)),
        }

        let in_memory = self.shared.lock().backlog.bytes(id).cloned();
        let bytes = match (in_memory, location) {
            (None, SpoolLocation::Disk(file)) => self.read(id, &file).ok().flatten(),
            (bytes, _) => bytes,
        };
        // Skip a picture that cannot be read; the uploader reports it.
        let Some(bytes) = bytes else { return true };

        let written = self.begin_step_in(current).write(&name, &bytes);
        if written.is_ok() {
            self.has_written = true;
            self.shared
                .lock()
                .backlog
                .relocate(id, SpoolLocation::Disk(SpoolFile { directory: current, name }));
        }
        self.record_result(written)
    }

    /// Renames the picture's file within its directory. Returns false if the current directory fails.
    fn rename(&mut self, id: PictureId) -> bool {
        let entry = self.shared.lock().backlog.get(id).cloned();
        let Some(BacklogEntry { name, location: SpoolLocation::Disk(file), .. }) = entry else { return true };
        if file.name == name {
            return true;
        }

        match self.begin_step_in(file.directory).rename(&file.name, &name) {
            Ok(()) => self.shared.lock().backlog.record_rename(id, SpoolFile { name, ..file }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.shared.lock().backlog.relocate(id, SpoolLocation::Lost);
            }
            failed => return Some(file.directory) != self.current || self.record_result(failed),
        }
        true
    }

    fn sync(&mut self, directory: DirectoryId) {
        let synced = self.begin_step_in(directory).sync();
        // A failure of a former directory does not affect new pictures.
        if Some(directory) == self.current {
            self.record_result(synced);
        }
    }

    /// Reads the picture's file, and records a loss or a failure in the backlog. Returns `None` if the
    /// picture is lost.
    fn read(&mut self, id: PictureId, file: &SpoolFile) -> io::Result<Option<Bytes>> {
        let read = self.begin_step_in(file.directory).read(&file.name);
        let mut state = self.shared.lock();
        state.has_last_read_failed = read.is_err();
        match read {
            Ok(Some(_)) => {}
            Ok(None) => state.backlog.relocate(id, SpoolLocation::Lost),
            Err(_) => state.backlog.record_unreadable(id, Instant::now()),
        }
        read
    }

    /// Deletes the files that the backlog has discarded. Stops at a failure in the current directory.
    fn delete_garbage(&mut self) {
        loop {
            let Some(file) = self.shared.lock().backlog.garbage.pop_front() else { return };
            let removed = self.begin_step_in(file.directory).remove(&file.name);
            // Only the current directory gets a retry: a former one may be on a disk that is gone for good.
            if Some(file.directory) == self.current && !self.record_result(removed) {
                return self.shared.lock().backlog.garbage.push_back(file);
            }
        }
    }

    /// Closes the former directories that have neither waiting pictures nor files to delete.
    fn close_former_directories(&mut self) {
        if self.directories.keys().all(|id| Some(*id) == self.current) {
            return;
        }

        let state = self.shared.lock();
        let files =
            state.backlog.entries().filter_map(|(_, entry)| entry.file()).chain(&state.backlog.garbage);
        let used: BTreeSet<DirectoryId> = files.map(|file| file.directory).chain(self.current).collect();
        drop(state);
        self.directories.retain(|id, _| used.contains(id));
    }

    /// Marks the start of a disk operation, and returns the open directory to perform it in.
    fn begin_step_in(&mut self, id: DirectoryId) -> &mut Directory {
        self.begin_step();
        self.directories.get_mut(&id).expect("a directory stays open while it has files")
    }
}
