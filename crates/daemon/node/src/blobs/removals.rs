//! Notices blob files that are deleted or moved away while the node runs, with inotify.
//!
//! This only speeds up repairs, and misses a removal in the moment between a folder's creation and its watch. A joint
//! phase and the scrub list the folders whatever was reported here.

use std::{collections::BTreeSet, io, mem::MaybeUninit};

use replica::blobs::Folder;
use rustix::{
    fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags},
    io::Errno,
};
use storage::{BlobHash, Blobs};
use tokio::net::unix::pipe;

const REMOVED: WatchFlags = WatchFlags::DELETE.union(WatchFlags::MOVED_FROM);
const ADDED: WatchFlags = WatchFlags::CREATE.union(WatchFlags::MOVED_TO);
const BUFFER_BYTES: usize = 16 << 10;
/// Files reported at a time. The kernel queues the others.
const FILES_MAX: usize = 1_024;

pub struct RemovalWatcher {
    /// The inotify descriptor. It is no pipe, but that is how tokio waits for a descriptor that it owns.
    events: pipe::Receiver,
    blobs: Blobs,
}

/// The files that were removed, including those that this node has deleted itself.
#[derive(Default)]
pub struct RemovedFiles {
    pub files: Vec<BlobHash>,
    /// Folders in which any file may be gone: the folder itself was removed or moved, or events were lost.
    pub folders: BTreeSet<Folder>,
}

impl RemovalWatcher {
    /// Starts watching the directory of blobs and all its folders. Blocks on the disk.
    pub fn watch(blobs: Blobs) -> io::Result<RemovalWatcher> {
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        let events = pipe::Receiver::from_owned_fd_unchecked(events)?;
        inotify::add_watch(&events, blobs.dir(), REMOVED | ADDED)?;
        let removals = RemovalWatcher { events, blobs };
        (0..=Folder::MAX).try_for_each(|folder| removals.watch_folder(folder))?;
        Ok(removals)
    }

    /// Watches a folder for removals, if it exists. `take` adds the folders that are created later.
    fn watch_folder(&self, folder: Folder) -> io::Result<()> {
        match inotify::add_watch(&self.events, self.blobs.folder_path(folder), REMOVED) {
            Ok(_) | Err(Errno::NOENT) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    pub fn has_events(&self) -> bool {
        rustix::io::ioctl_fionread(&self.events).is_ok_and(|bytes| bytes > 0)
    }

    /// Waits until there are events. Never returns if the descriptor fails.
    pub async fn changed(&self) {
        let check = || if self.has_events() { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) };
        while self.events.readable().await.is_ok() {
            if self.events.try_io(check).is_ok() {
                return;
            }
        }
        std::future::pending().await
    }

    /// Takes the removals since the last call, up to about `FILES_MAX`, and starts watching new folders.
    /// Blocks on the disk.
    pub fn take(&self) -> RemovedFiles {
        let mut removed = RemovedFiles::default();
        let mut folders_to_watch = BTreeSet::new();
        let mut buffer = [MaybeUninit::uninit(); BUFFER_BYTES];
        let mut reader = inotify::Reader::new(&self.events, &mut buffer);

        while (removed.files.len() < FILES_MAX || !reader.is_buffer_empty())
            && let Ok(event) = reader.next()
        {
            let name = event.file_name().and_then(|name| name.to_str().ok()).unwrap_or_default();
            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                removed.folders.extend(0..=Folder::MAX);
                folders_to_watch.extend(0..=Folder::MAX);
            } else if let Ok(hash) = name.parse() {
                removed.files.push(hash);
            } else if let Ok(folder) = Folder::from_str_radix(name, 16) {
                if !event.events().contains(ReadFlags::CREATE) {
                    removed.folders.insert(folder);
                }
                folders_to_watch.insert(folder);
            }
        }

        if let Err(error) = folders_to_watch.into_iter().try_for_each(|folder| self.watch_folder(folder)) {
            log::warn!(error:%; "cannot watch a folder of blobs; only the scrub will find files that vanish there");
        }
        removed
    }
}
