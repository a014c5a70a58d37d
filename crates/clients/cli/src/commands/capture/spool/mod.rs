//! The spool: a queue of the pictures that wait for the cluster, in the order in which they were taken. Each
//! picture is one file in a directory.
//!
//! - No fault of the disk stops new pictures. The `backlog` is in memory, and only the `worker` thread
//!   touches the disk. If one of its steps exceeds the stall timeout, the disk is *stalled*, and nobody waits
//!   for it.
//! - Before an upload, a picture's time is final. If the disk works, its file's name is durable too, so an
//!   upload that is repeated after a crash uses the same key.

mod backlog;
mod directory;
mod name;
mod owner;
mod space;
mod state;
#[cfg(test)]
mod tests;
mod worker;

use std::{
    io,
    path::{Path, PathBuf},
    pin::pin,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use tokio::{sync::Notify, time::timeout};

pub use self::backlog::{DroppedPictures, PictureId};
use self::{
    backlog::{Backlog, SpoolLocation},
    state::{SharedSpoolState, SpoolState},
    worker::DiskWorker,
};
use super::{
    picture::Picture,
    timestamp::{BootClock, CaptureTime},
};
use client::{Error, Kind};

/// How long the disk may take for one file before it counts as stalled.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the exit waits for a disk that makes progress. systemd allows 30 s.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(20);

/// The handle through which async code uses the spool. Dropping it tells the worker to finish.
pub struct Spool {
    shared: Arc<SharedSpoolState>,
    stall_timeout: Duration,
    /// The spool's path as it was given, for messages.
    pub dir: PathBuf,
    /// Notified of each new picture.
    pub added: Notify,
}

/// The result of loading a picture for an upload.
pub enum LoadOutcome {
    /// The picture, and its number among the pictures with the same time.
    Ready(Picture, usize),
    /// The picture was dropped meanwhile, or its disk does not respond.
    Unavailable,
    /// Reading the file failed. The picture is tried again later.
    Unreadable(io::Error),
    /// The file was deleted or damaged, so the picture has been removed from the spool.
    Lost,
}

/// How many pictures were still waiting when the spool was closed.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct RemainingPictures {
    /// Pictures in the directory at the spool's path, where the next capture finds them.
    pub in_directory: u64,
    /// Pictures in a directory that is no longer at the spool's path.
    pub elsewhere: u64,
    /// Pictures that were only in memory, or whose file was deleted or damaged.
    pub lost: u64,
}

impl Spool {
    /// Starts the worker, and takes over the pictures that are already in `dir`. Fails if the directory
    /// belongs to another capture, but not for a fault of the disk. `max_bytes` is `--spool-max`.
    pub async fn open(
        dir: &Path,
        prefix: &[u8],
        max_bytes: Option<u64>,
        boot: BootClock,
        stall_timeout: Duration,
    ) -> Result<Spool, Error> {
        let spool_error = |error| Error::file(format!("cannot use the spool {}", dir.display()), error);
        let shared = Arc::new(SharedSpoolState::new(Backlog::new(max_bytes, boot)));
        let worker =
            DiskWorker::new(shared.clone(), std::path::absolute(dir).map_err(spool_error)?, prefix.into());
        thread::Builder::new().name("spool".into()).spawn(|| worker.run()).map_err(spool_error)?;
        let spool = Spool { shared, stall_timeout, dir: dir.into(), added: Notify::new() };

        spool.flush().await;
        let Some(error) = spool.failure().filter(|error| error.kind == Kind::Usage) else {
            return Ok(spool);
        };
        spool.close().await;
        Err(error)
    }

    /// Wakes the worker for another round, and returns the number of this request.
    fn request(&self) -> u64 {
        let mut state = self.shared.lock();
        state.requested += 1;
        self.shared.requested.notify_one();
        state.requested
    }

    /// Waits until the worker has tried to write the new pictures, or the disk is stalled.
    pub async fn flush(&self) {
        let request = self.request();
        self.wait_until(|state| state.served >= request).await;
    }

    /// Waits until `is_done` returns true, or the disk is stalled.
    async fn wait_until(&self, is_done: impl Fn(&SpoolState) -> bool) {
        loop {
            // Register before the check, so that no notification is missed in between.
            let progressed = pin!(self.shared.progressed.notified());
            let time_left = {
                let state = self.shared.lock();
                if is_done(&state) { Duration::ZERO } else { self.time_until_stall(&state) }
            };

            if time_left.is_zero() {
                return;
            }
            let _checked_above = timeout(time_left, progressed).await;
        }
    }

    /// Returns the time that is left for the worker's current step; zero if the disk is stalled.
    fn time_until_stall(&self, state: &SpoolState) -> Duration {
        self.stall_timeout.saturating_sub(state.busy_since.map_or(Duration::ZERO, |since| since.elapsed()))
    }

    pub fn is_stalled(&self) -> bool {
        self.time_until_stall(&self.shared.lock()).is_zero()
    }

    /// Returns why pictures cannot be written, or `None` if no fault is known.
    pub fn failure(&self) -> Option<Error> {
        if self.is_stalled() {
            let message =
                format!("cannot write to the spool {}: its disk does not respond", self.dir.display());
            return Some(Error::new(Kind::File, message, ""));
        }
        self.shared.lock().failure.clone()
    }

    /// Returns whether another directory has appeared at the spool's path since the last call.
    pub fn take_replacement(&self) -> bool {
        std::mem::take(&mut self.shared.lock().is_replaced)
    }

    /// Returns whether pictures were adopted despite a damaged prefix file since the last call.
    pub fn take_owner_damage(&self) -> bool {
        std::mem::take(&mut self.shared.lock().had_damaged_owner)
    }

    pub fn count(&self) -> u64 {
        self.shared.lock().backlog.entries().len() as u64
    }

    /// Adds a picture, waits for the attempt to write it, and then drops the oldest pictures above the
    /// limits.
    pub async fn add(&self, picture: Picture) -> DroppedPictures {
        let id = self.shared.lock().backlog.add(picture);
        self.flush().await;
        let dropped = self.shared.lock().backlog.trim(id);
        if !dropped.times_ms.is_empty() {
            self.request();
        }
        self.added.notify_one();
        dropped
    }

    /// Corrects the times of the pictures, also in their files' names, so that they survive a power cut.
    pub fn redate(&self, boot: BootClock) {
        if self.shared.lock().backlog.redate(boot) {
            self.request();
        }
    }

    /// Returns the oldest picture that is due. After a failed read, pictures in memory come first; while the
    /// disk is stalled, only those are returned.
    pub fn next(&self, now: Instant) -> Option<(PictureId, CaptureTime)> {
        let state = self.shared.lock();
        let is_stalled = self.time_until_stall(&state).is_zero();
        let in_memory = if state.has_last_read_failed { state.backlog.next(now, true) } else { None };
        in_memory.or_else(|| state.backlog.next(now, is_stalled))
    }

    /// Makes the picture's time final, and reads it for an upload.
    pub async fn load(&self, id: PictureId) -> LoadOutcome {
        let (name, in_memory) = {
            let mut state = self.shared.lock();
            let Some(name) = state.backlog.finalize(id) else { return LoadOutcome::Unavailable };
            state.next_upload = Some(id);
            (name, state.backlog.bytes(id).cloned())
        };
        self.flush().await;

        let mut state = self.shared.lock();
        let from_disk =
            state.read_result.take().filter(|(read_id, _)| *read_id == id).map(|(_, bytes)| bytes);
        let Some(entry) = state.backlog.get(id) else { return LoadOutcome::Unavailable };
        match in_memory.map(Ok).or(from_disk) {
            Some(Ok(bytes)) => {
                LoadOutcome::Ready(Picture { bytes, captured_at: name.captured_at }, name.number)
            }
            Some(Err(error)) => LoadOutcome::Unreadable(error),
            None if matches!(entry.location, SpoolLocation::Lost) => {
                state.backlog.remove(id);
                LoadOutcome::Lost
            }
            None => LoadOutcome::Unavailable,
        }
    }

    /// Gives the picture the next key, because another picture has this one.
    pub fn renumber(&self, id: PictureId) {
        self.shared.lock().backlog.renumber(id);
    }

    /// Keeps `next` from returning the picture before `until`.
    pub fn postpone(&self, id: PictureId, until: Instant) {
        self.shared.lock().backlog.postpone(id, until);
    }

    /// Removes the picture. Its file is deleted in the background.
    pub fn remove(&self, id: PictureId) {
        self.shared.lock().backlog.remove(id);
        self.request();
    }

    /// Brings all pictures into the directory, as far as the disk allows, and unlocks it.
    pub async fn close(&self) -> RemainingPictures {
        self.begin_closing();
        let _the_rest_is_counted = timeout(CLOSE_TIMEOUT, self.wait_until(|state| state.is_closed)).await;

        let state = self.shared.lock();
        let mut remaining = RemainingPictures::default();
        for (_, entry) in state.backlog.entries() {
            match entry.file() {
                Some(file) if Some(file.directory) == state.current => remaining.in_directory += 1,
                Some(_) => remaining.elsewhere += 1,
                None => remaining.lost += 1,
            }
        }
        remaining
    }

    fn begin_closing(&self) {
        // Set both under one lock, so that the request does not interrupt the worker's last round.
        let mut state = self.shared.lock();
        state.is_closing = true;
        state.requested += 1;
        self.shared.requested.notify_one();
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        self.begin_closing();
    }
}
