//! What the spool's users share with its thread. Nobody holds the lock while they wait for a disk.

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
    /// Wakes the thread.
    pub requested: Condvar,
    /// Wakes those who wait for the thread.
    pub progressed: Notify,
}

pub struct SpoolState {
    pub backlog: Backlog,
    /// The number of the last request, and of the last one that the thread has served.
    pub requested: u64,
    pub served: u64,
    /// The picture that is about to be uploaded, and the result of reading it.
    pub next_upload: Option<PictureId>,
    pub read_result: Option<(PictureId, io::Result<Bytes>)>,
    pub has_last_read_failed: bool,
    /// When the thread began its current step. `None` while it sleeps.
    pub busy_since: Option<Instant>,
    /// The directory at the spool's path, if it could be opened.
    pub current: Option<DirectoryId>,
    pub is_replaced: bool,
    /// The last failure, until a picture is written again.
    pub failure: Option<Error>,
    pub is_closing: bool,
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
