//! The state that `Spool` shares with its worker thread. Nobody holds the lock while waiting for a disk.

use std::{
    io,
    sync::{Condvar, Mutex, MutexGuard},
    time::Instant,
};

use bytes::Bytes;
use tokio::sync::Notify;

use super::{
    backlog::{Backlog, PictureId},
    directory::DirectoryId,
};
use client::Error;

pub struct SharedSpoolState {
    state: Mutex<SpoolState>,
    /// Wakes the worker for a new request.
    pub requested: Condvar,
    /// Wakes the waiting tasks when the worker has served a request, or has closed the spool.
    pub progressed: Notify,
}

pub struct SpoolState {
    pub backlog: Backlog,
    /// The number of the last request to the worker.
    pub requested: u64,
    /// The number of the last request that the worker has served.
    pub served: u64,
    /// The picture that the worker should prepare for an upload.
    pub next_upload: Option<PictureId>,
    /// The result of reading that picture, unless it was in memory or is lost.
    pub read_result: Option<(PictureId, io::Result<Bytes>)>,
    pub has_last_read_failed: bool,
    /// When the worker began its current step. `None` while it sleeps.
    pub busy_since: Option<Instant>,
    /// The directory at the spool's path, if it could be opened.
    pub current: Option<DirectoryId>,
    /// Whether another directory has appeared at the spool's path, and that has not been reported yet.
    pub is_replaced: bool,
    /// Whether pictures were adopted despite a damaged prefix file, and that has not been reported yet.
    pub had_damaged_owner: bool,
    /// The last failure, until a picture is written again.
    pub failure: Option<Error>,
    /// Tells the worker to exit after one more round.
    pub is_closing: bool,
    /// Set by the worker once it has finished and unlocked its directories.
    pub is_closed: bool,
}

impl SharedSpoolState {
    pub fn new(backlog: Backlog) -> SharedSpoolState {
        let state = SpoolState {
            backlog,
            requested: 0,
            served: 0,
            next_upload: None,
            read_result: None,
            has_last_read_failed: false,
            busy_since: None,
            current: None,
            is_replaced: false,
            had_damaged_owner: false,
            failure: None,
            is_closing: false,
            is_closed: false,
        };
        SharedSpoolState { state: Mutex::new(state), requested: Condvar::new(), progressed: Notify::new() }
    }

    pub fn lock(&self) -> MutexGuard<'_, SpoolState> {
        self.state.lock().expect("the spool does not panic")
    }
}
