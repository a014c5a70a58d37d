//! The thread that applies committed entries to the state, and replaces the state with a fetched snapshot. It is
//! the only one that writes to the state, so it also repairs damaged values.

use std::{
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use replica::{
    ApplyJob, Input,
    state::{self, Applier, Rules},
};
use storage::{Error, LogStore, StateHome, StateStore};

use super::{Inbox, Worker, active_state::ActiveState};
use crate::{changes::Changes, fatal::Fatal, revocations::Revocations, shared::inventory::Inventory};

/// Interval between two checks whether the last reader of a replaced state is done.
const OLD_READERS_PERIOD_MS: u64 = 100;

pub enum Job {
    Replica(ApplyJob),
    /// Replace a damaged record by a peer's copy, and report whether that succeeded.
    Repair {
        record_key: Vec<u8>,
        done: mpsc::Sender<bool>,
    },
}

/// What the thread works on.
pub struct Apply {
    pub log: Arc<dyn LogStore>,
    pub home: Arc<dyn StateHome>,
    pub state: ActiveState,
    /// The applier of the active state.
    pub applier: Applier,
    pub generation: u64,
    pub inbox: Arc<Inbox>,
    pub blobs: Arc<Inventory>,
    pub changes: Arc<Changes>,
    pub revocations: Arc<Revocations>,
}

pub fn start(mut apply: Apply, fatal: Fatal) -> Worker<Job> {
    match apply.state.get().applied() {
        Ok(applied) => apply.changes.begin(applied.index),
        Err(error) => fatal.report("the state", &error),
    }
    Worker::spawn("apply", move |jobs| {
        for job in jobs {
            let job = match job {
                Job::Replica(job) => job,
                Job::Repair { record_key, done } => {
                    let repaired = state::repair(&*apply.state.get(), &record_key);
                    match repaired {
                        Ok(()) | Err(Error::DamagedValue { .. } | Error::DamagedTables { .. }) => {
                            let _ = done.send(repaired.is_ok());
                            continue;
                        }
                        Err(error) => return fatal.report("the state", &error),
                    }
                }
            };
            let done = match job {
                ApplyJob::Entries(entries) => apply.entries(&entries),
                ApplyJob::FromLog { first, last, max_bytes } => {
                    match apply.log.entries(first, last, max_bytes) {
                        Ok(entries) => apply.entries(&entries),
                        // A snapshot has replaced these entries in the meantime. If there is none, the
                        // replica treats the missing entries as a bug.
                        Err(Error::NotInLog { .. }) => Ok(Input::NothingApplied),
                        Err(error) => Err(error.into()),
                    }
                }
                ApplyJob::Switch { generation } => apply.switch(generation),
            };
            match done {
                Ok(input) => apply.inbox.complete([input]),
                Err(error) => {
                    // The entry needs a value that no peer has any more, and would fail again after a restart.
                    if let replica::Error::Storage(Error::DamagedValue { detail, .. }) = &error {
                        apply.state.get().mark_damaged(detail);
                    }
                    return fatal.report("the state", &error);
                }
            }
        }
    })
}

impl Apply {
    fn entries(&mut self, entries: &[raft::Entry]) -> Result<Input, replica::Error> {
        let mut applied = self.applier.apply(entries)?;
        if !applied.revoked_logins.is_empty() || applied.changes_access {
            self.revocations.add(applied.revoked_logins.iter().copied());
            // After a restart without a quorum, the node cannot apply its log, and knows only what was flushed.
            self.state.get().flush()?;
            self.revocations.load(&*self.state.get())?;
        }
        // Append before the entries are reported as applied: a watch that starts after that must not receive them.
        self.changes.append(std::mem::take(&mut applied.changes), applied.through.index);
        self.blobs.applied(&applied);
        Ok(Input::Applied(applied))
    }

    fn switch(&mut self, generation: u64) -> Result<Input, replica::Error> {
        let new = self.home.open(generation)?;
        let position = state::position(&*new)?;
        self.revocations.load(&*new)?;
        self.applier = Applier::new(Rules::default(), new.clone());
        let old = self.state.replace(new);
        self.changes.begin(position.applied.index);
        let before = std::mem::replace(&mut self.generation, generation);
        forget(old, before, self.home.clone());
        self.blobs.replaced(position.applied.index);
        log::info!(generation, applied:% = position.applied; "a snapshot is installed");
        Ok(Input::Switched(position))
    }
}

/// Removes a replaced state once its last reader is done. If the process stops earlier, the next start
/// removes it.
fn forget(old: Arc<dyn StateStore>, generation: u64, home: Arc<dyn StateHome>) {
    let work = move || {
        while Arc::strong_count(&old) > 1 {
            thread::sleep(Duration::from_millis(OLD_READERS_PERIOD_MS));
        }
        drop(old);
        if let Err(error) = home.remove(generation) {
            log::warn!(generation, error:%; "a replaced state could not be removed");
        }
    };
    thread::Builder::new().name("old state".into()).spawn(work).expect("the system has threads left");
}
