//! The thread that reads old entries from the log, for peers that need entries the core no longer keeps in
//! memory.

use std::sync::Arc;

use raft::{EntriesRead, NeedEntries};
use replica::Input;
use storage::{Error, LogStore};

use super::{Inbox, Worker};
use crate::fatal::FatalErrors;

/// Starts the thread. It delivers the entries to `inbox`, and reports a failed read to `fatal`.
pub fn start(log: Arc<dyn LogStore>, inbox: Arc<Inbox>, fatal: FatalErrors) -> Worker<NeedEntries> {
    Worker::spawn("log reads", move |jobs| {
        for NeedEntries { peer, term, first, last, max_bytes } in jobs {
            let read = match log.entries(first, last, max_bytes) {
                // The entries were truncated after the request. That also ended the leadership that asked for
                // them.
                Err(Error::NotInLog { .. }) => Ok(Vec::new()),
                read => read,
            };

            match read {
                Ok(entries) => inbox.complete([Input::EntriesRead(EntriesRead { peer, term, entries })]),
                Err(error) => return fatal.report("the log", &error),
            }
        }
    })
}
