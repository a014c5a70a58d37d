//! What the spool's users share with its thread. Nobody holds the lock while they wait for a disk.

use std::{
    io,
    sync::{Condvar, Mutex, MutexGuard},
    time::Instant,
};

use bytes::Bytes;
use tokio::sync::Notify;

use super::{
    backlog::{Backlog, Id},
    directory::DirectoryId,
};
use client::Error;

pub struct Shared {
    state: Mutex<State>,
    /// Wakes the thread.
    pub requested: Condvar,
    /// Wakes those who wait for the thread.
    pub progressed: Notify,
}

pub struct State {
    pub backlog: Backlog,
    /// The number of the last request, and of the last one that the thread has served.
    pub requested: u64,
    pub served: u64,
    /// The picture that is about to be uploaded, and the result of reading it.
    pub wanted: Option<Id>,
    pub read: Option<(Id, io::Result<Bytes>)>,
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

impl Shared {
    pub fn new(backlog: Backlog) -> Shared {
        let state = State {
            backlog,
            requested: 0,
            served: 0,
            wanted: None,
            read: None,
            has_last_read_failed: false,
            busy_since: None,
            current: None,
            is_replaced: false,
            failure: None,
            is_closing: false,
            is_closed: false,
        };
        Shared { state: Mutex::new(state), requested: Condvar::new(), progressed: Notify::new() }
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the spool does not panic")
    }
}
