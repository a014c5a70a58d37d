//! Detects changes in a folder and its subfolders, and records them in the queue.
//!
//! inotify reports when a writer closes a file, but it misses remote writers on network file systems, and the
//! number of watches is limited. In those cases the folder is polled, and a file counts as complete once it
//! stops changing.
//!
//! The kernel does not report that a disk was mounted, or that a folder that it could not watch has become
//! readable. [`Watcher::maintain`] checks for both.

use std::collections::BTreeSet;
use std::future::pending;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use notify::event::{AccessKind, AccessMode, CreateKind, ModifyKind, RemoveKind, RenameMode};
use notify::{
    Config, Event, EventKind, EventKindMask, PollWatcher, RecommendedWatcher, RecursiveMode, Watcher as _,
};
use rustix::fs::{Mode, OFlags, open, statfs};
use rustix::io::Errno;
use tokio::sync::Notify;
use tokio::time::sleep_until;

use super::queue::{ChangeKind, ChangeQueue};
use crate::files::mounts::MountTable;

const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The shortest wait for the next due path, so that the paths of a burst share a job.
const MIN_SLEEP: Duration = Duration::from_millis(100);
/// Maximum number of paths that wait to become readable. Beyond that, the whole folder is scanned every
/// [`RESCAN_INTERVAL`].
const DENIED_MAX: usize = 1_000;
const RESCAN_INTERVAL: Duration = Duration::from_mins(10);
/// The `statfs` magic numbers of file systems that other machines may write to: 9p, AFS, Ceph, CIFS, FUSE,
/// NFS, SMB and SMB2.
const SHARED_FILE_SYSTEMS: [u32; 8] =
    [0x0102_1997, 0x5346_414f, 0x00c3_6400, 0xff53_4d42, 0x6573_5546, 0x0000_6969, 0x0000_517b, 0xfe53_4d42];

/// The changes that the watcher has recorded, and that are still to be synced.
#[derive(Default)]
pub struct PendingChanges {
    queue: Mutex<ChangeQueue>,
    wakeup: Notify,
    /// Files and folders that this user could not read.
    denied: Mutex<BTreeSet<PathBuf>>,
    /// Set if the kernel's watches may no longer cover all folders. `Watcher::maintain` then sets them up
    /// anew.
    is_stale: AtomicBool,
}

/// A file that a walk is uploading. No job gets its path until this is dropped.
pub struct Claim<'a> {
    changes: &'a PendingChanges,
    path: &'a Path,
}

/// Records the changes of a folder in `PendingChanges`, until it is dropped.
pub struct Watcher {
    folder: PathBuf,
    changes: Arc<PendingChanges>,
    /// The inotify watcher; `None` if the whole folder is polled.
    native: Option<RecommendedWatcher>,
    /// Polls the whole folder, or only the shared file systems that are mounted in it.
    polling: Option<PollWatcher>,
    /// The mounts in the folder at `started_at`.
    mounts: MountTable,
    /// When the watches were last set up.
    started_at: Instant,
    /// Why the whole folder has to be polled, if it does.
    pub polls_because: Option<&'static str>,
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.changes.update_queue(|queue| queue.release(self.path));
    }
}

impl PendingChanges {
    pub fn new(deletes: bool) -> PendingChanges {
        PendingChanges { queue: Mutex::new(ChangeQueue::new(deletes)), ..PendingChanges::default() }
    }

    /// Waits until nothing else syncs this file, and reserves it.
    pub async fn claim<'a>(&'a self, path: &'a Path) -> Claim<'a> {
        self.wait(|queue, _| queue.claim(path).then_some(())).await;
        Claim { changes: self, path }
    }

    pub fn is_removal_queued(&self, path: &Path) -> bool {
        self.queue.lock().unwrap().is_removal_queued(path)
    }

    /// Remembers an unreadable path, so that it is queued once this user may read it.
    pub fn deny(&self, path: PathBuf) {
        let mut denied = self.denied.lock().unwrap();
        if denied.len() < DENIED_MAX {
            denied.insert(path);
        }
    }

    /// Changes the queue, and wakes the tasks that wait for it.
    pub fn update_queue<T>(&self, change: impl FnOnce(&mut ChangeQueue) -> T) -> T {
        let result = change(&mut self.queue.lock().unwrap());
        self.wakeup.notify_waiters();
        result
    }

    /// Waits until `take` returns work. Calls it again whenever the queue changes or an entry becomes due.
    pub async fn wait<T>(&self, mut take: impl FnMut(&mut ChangeQueue, Instant) -> Option<T>) -> T {
        loop {
            let wakeup = self.wakeup.notified();
            let next = {
                let mut queue = self.queue.lock().unwrap();
                let now = Instant::now();
                if let Some(work) = take(&mut queue, now) {
                    return work;
                }
                queue.next(now)
            };

            let earliest = Instant::now() + MIN_SLEEP;
            let timer = async {
                match next {
                    Some(next) => sleep_until(next.max(earliest).into()).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                () = wakeup => {}
                () = timer => {}
            }
        }
    }
}

impl Watcher {
    /// Begins to watch, and asks for a scan of the whole folder.
    pub fn begin(folder: &Path, changes: &Arc<PendingChanges>) -> notify::Result<Watcher> {
        let mut watcher = Watcher {
            folder: folder.into(),
            changes: changes.clone(),
            native: None,
            polling: None,
            mounts: MountTable::default(),
            started_at: Instant::now(),
            polls_because: None,
        };
        watcher.restart().map(|()| watcher)
    }

    /// Extends the watch to new mounts and to paths that have become readable, and restarts it if it is
    /// stale. After an error, the next call tries again.
    pub fn maintain(&mut self, mounts: MountTable) -> notify::Result<()> {
        let denied = self.changes.denied.lock().unwrap().clone();
        let is_overdue = denied.len() >= DENIED_MAX && self.started_at.elapsed() >= RESCAN_INTERVAL;
        let is_remounted = mounts.below(&self.folder.canonicalize()?) != self.mounts;

        let readable: Vec<PathBuf> = denied.into_iter().filter(|path| !is_denied(path)).collect();
        self.changes.denied.lock().unwrap().retain(|path| readable.binary_search(path).is_err());

        let mut is_stale = self.changes.is_stale.swap(false, Ordering::Relaxed) || is_remounted || is_overdue;
        if !is_stale
            && readable.iter().any(|path| path.is_dir())
            && let Some(native) = &mut self.native
        {
            // This keeps the existing watches, and adds the missing ones.
            is_stale = native.watch(&self.folder, RecursiveMode::Recursive).is_err();
        }
        if is_stale {
            return self.restart().inspect_err(|_| self.changes.is_stale.store(true, Ordering::Relaxed));
        }

        let now = Instant::now();
        self.changes.update_queue(|queue| {
            readable.into_iter().for_each(|path| queue.record_unless_queued(path, ChangeKind::Changed, now))
        });
        Ok(())
    }

    /// Sets up all watches anew, and schedules a scan of the whole folder.
    fn restart(&mut self) -> notify::Result<()> {
        // Drop the old watches first, because they count against the kernel's limit. The scan finds the
        // changes that happen meanwhile.
        (self.native, self.polling) = (None, None);
        let absolute = self.folder.canonicalize()?;
        self.mounts = MountTable::read().below(&absolute);
        self.started_at = Instant::now();

        self.polls_because = is_shared(&self.folder).then_some("other machines may write to it");
        if self.polls_because.is_none() {
            match self.watch_natively() {
                Ok(native) => self.native = Some(native),
                Err(error) if is_watch_limit(&error) => {
                    self.polls_because =
                        Some("the kernel's watch limit is reached (fs.inotify.max_user_watches)");
                }
                Err(error) => return Err(error),
            }
        }

        let polled_folders: Vec<PathBuf> = match self.polls_because {
            Some(_) => vec![self.folder.clone()],
            None => {
                let shared = self.mounts.points().filter(|point| is_shared(point));
                shared
                    .filter_map(|point| Some(self.folder.join(point.strip_prefix(&absolute).ok()?)))
                    .collect()
            }
        };
        if !polled_folders.is_empty() {
            let config = Config::default().with_poll_interval(POLL_INTERVAL);
            let mut polling = PollWatcher::new(self.handler(false), config.with_follow_symlinks(false))?;
            polled_folders.iter().try_for_each(|folder| polling.watch(folder, RecursiveMode::Recursive))?;
            self.polling = Some(polling);
        }

        self.changes.update_queue(|queue| queue.scan(Instant::now()));
        Ok(())
    }

    fn watch_natively(&self) -> notify::Result<RecommendedWatcher> {
        let event_kinds = EventKindMask::CREATE
            | EventKindMask::REMOVE
            | EventKindMask::MODIFY_NAME
            | EventKindMask::ACCESS_CLOSE;
        let config = Config::default().with_follow_symlinks(false).with_event_kinds(event_kinds);
        let mut native = RecommendedWatcher::new(self.handler(true), config)?;
        native.watch(&self.folder, RecursiveMode::Recursive)?;
        Ok(native)
    }

    /// Returns the callback that records a watcher's events. `is_native` is true for inotify, false for
    /// polling.
    fn handler(&self, is_native: bool) -> impl notify::EventHandler + use<> {
        let changes = self.changes.clone();
        let folder = self.folder.clone();
        move |event: notify::Result<Event>| {
            let now = Instant::now();
            match event {
                Ok(event) if is_native && loses_watches(&event, &folder) => {
                    changes.is_stale.store(true, Ordering::Relaxed);
                }
                // This follows the events of the two names.
                Ok(Event { kind: EventKind::Modify(ModifyKind::Name(RenameMode::Both)), paths, .. }) => {
                    if let [from, to] = &paths[..] {
                        changes.update_queue(|queue| queue.record_rename(from, to));
                    }
                }
                Ok(event) => {
                    if let Some(change_kind) = classify_event(event.kind, is_native) {
                        changes.update_queue(|queue| {
                            event.paths.into_iter().for_each(|path| queue.record(path, change_kind, now))
                        });
                    }
                }
                Err(error) if is_watch_limit(&error) => changes.is_stale.store(true, Ordering::Relaxed),
                Err(notify::Error { kind: notify::ErrorKind::Io(error), paths, .. })
                    if error.kind() == ErrorKind::PermissionDenied && !paths.is_empty() =>
                {
                    paths.into_iter().for_each(|path| changes.deny(path));
                }
                // Something was missed. Where a folder cannot be watched, a full scan finds its files.
                Err(_) => changes.update_queue(|queue| queue.scan(now + POLL_INTERVAL)),
            }
        }
    }
}

/// Whether this user may not read a file or folder.
pub fn is_denied(path: &Path) -> bool {
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    matches!(open(path, flags, Mode::empty()), Err(Errno::ACCESS | Errno::PERM))
}

/// Whether the folder is on a file system that other machines may write to.
fn is_shared(folder: &Path) -> bool {
    statfs(folder).is_ok_and(|disk| SHARED_FILE_SYSTEMS.contains(&(disk.f_type as u32)))
}

/// Whether the kernel has dropped events, a disk was unmounted, or the folder itself was removed or renamed.
fn loses_watches(event: &Event, folder: &Path) -> bool {
    event.need_rescan()
        || event.kind == EventKind::Remove(RemoveKind::Other)
        || event.paths.iter().any(|path| path == folder)
}

/// Returns the change that an event means for its paths; `None` if the event is to be ignored.
fn classify_event(event: EventKind, is_native: bool) -> Option<ChangeKind> {
    match event {
        EventKind::Remove(_) | EventKind::Modify(ModifyKind::Name(RenameMode::From)) if is_native => {
            Some(ChangeKind::Removed)
        }
        EventKind::Access(AccessKind::Close(AccessMode::Write))
        | EventKind::Create(CreateKind::Folder)
        | EventKind::Modify(ModifyKind::Name(_))
        | EventKind::Remove(_) => Some(ChangeKind::Ended),
        EventKind::Create(CreateKind::File) => Some(ChangeKind::Created),
        // Only the polling watcher reports these.
        EventKind::Create(_) | EventKind::Modify(_) => Some(ChangeKind::Changed),
        _ => None,
    }
}

/// Whether the kernel has run out of inotify watches or instances.
fn is_watch_limit(error: &notify::Error) -> bool {
    match &error.kind {
        notify::ErrorKind::MaxFilesWatch => true,
        notify::ErrorKind::Io(error) => [Errno::MFILE, Errno::NOSPC]
            .iter()
            .any(|limit| error.raw_os_error() == Some(limit.raw_os_error())),
        _ => false,
    }
}
