//! The thread that applies committed entries to the state, and replaces the state with a fetched snapshot. It is
//! the only one that writes to the state, so it also repairs damaged values.
//!
//! An entry that needs a damaged value never ends the process: the peers may depend on this node's vote and on its
//! copies of other values. The entry waits for a copy, and the node is then *blocked* until it gets one or a new state.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

use raft::{Entry, Payload};
use replica::{
    ApplyJob, Input,
    state::{self, Applier, Rules},
};
use storage::{Error, LogStore, StateGenerations, StateStore};
use tokio::sync::{oneshot, watch};

use super::{EngineStatus, Inbox, ReplyTo, Request, Worker};
use crate::{
    access::security::revocations::Revocations, blobs::local::inventory::Inventory,
    cluster::live_settings::LiveSettings, data::watch::ChangeHistory, engine::active_state::ActiveState,
    fatal::FatalErrors, monitoring::events,
};

/// Interval between two checks whether the last reader of a replaced state is done.
const OLD_READERS_PERIOD: Duration = Duration::from_millis(100);
/// How long an entry waits for the copy of a damaged value until the node asks for a new state.
const COPY_TIMEOUT: Duration = Duration::from_secs(10);
const COPY_RETRY_PAUSE: Duration = Duration::from_millis(250);

pub enum Job {
    /// Apply entries or switch to a fetched snapshot, as the replica asks.
    Replica(ApplyJob),
    /// Replace a damaged record by a peer's copy, and report whether that succeeded.
    Repair { record_key: Vec<u8>, done: mpsc::Sender<bool> },
}

/// The state of the apply thread, and the parts of the node that it keeps up to date.
pub struct ApplyThread {
    pub log: Arc<dyn LogStore>,
    pub generations: Arc<dyn StateGenerations>,
    pub state: ActiveState,
    /// The applier of the active state.
    pub applier: Applier,
    /// The generation of the active state.
    pub generation: u64,
    pub inbox: Arc<Inbox>,
    pub blobs: Arc<Inventory>,
    pub changes: Arc<ChangeHistory>,
    pub revocations: Arc<Revocations>,
    pub settings: Arc<LiveSettings>,
    pub status: watch::Receiver<Arc<EngineStatus>>,
    /// Since when the next entry has been waiting for the copy of a damaged value; `None` if it is not
    /// waiting.
    pub waiting_since: Option<Instant>,
    /// Whether that wait has lasted for [`COPY_TIMEOUT`].
    pub is_blocked: Arc<AtomicBool>,
    /// Whether the log has yet to be compacted past an entry that was skipped.
    pub has_skipped: bool,
}

/// Starts the apply thread. It runs until its queue is closed, or until it reports an error to `fatal`.
pub fn start(mut apply: ApplyThread, fatal: FatalErrors) -> Worker<Job> {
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

            let result = match job {
                ApplyJob::Entries(entries) => apply.apply_entries(&entries),
                ApplyJob::FromLog { first, last, max_bytes } => {
                    match apply.log.entries(first, last, max_bytes) {
                        Ok(entries) => apply.apply_entries(&entries),
                        // A snapshot has replaced these entries in the meantime. If there is none, the
                        // replica treats the missing entries as a bug.
                        Err(Error::NotInLog { .. }) => Ok(Input::NothingApplied),
                        Err(error) => Err(error.into()),
                    }
                }
                ApplyJob::Switch { generation } => apply.switch(generation),
            };

            match result {
                Ok(input) => {
                    apply.inbox.complete([input]);
                    // A node that joins later must get a snapshot: from the log it would execute the skipped entry.
                    if std::mem::take(&mut apply.has_skipped) {
                        let reply = ReplyTo::Once(oneshot::channel().0);
                        apply.has_skipped = apply.inbox.request(Request::Compact { reply }).is_err();
                    }
                }
                Err(error) => return fatal.report("the state", &error),
            }
        }
    })
}

impl ApplyThread {
    /// Applies `entries`, and returns the result for the replica. If the first entry needs a damaged value,
    /// the job is postponed, or that entry is skipped if this node is the only member.
    fn apply_entries(&mut self, entries: &[Entry]) -> Result<Input, replica::Error> {
        match self.try_apply(entries) {
            Err(error) if error.is_damaged_value() => {}
            result => return result.inspect(|_| self.unblock()),
        }

        if self.status.borrow().membership.members().count() == 1 {
            return self.skip(&entries[0]);
        }

        if self.waiting_since.get_or_insert_with(Instant::now).elapsed() >= COPY_TIMEOUT {
            self.is_blocked.store(true, Ordering::Relaxed);
        }
        thread::sleep(COPY_RETRY_PAUSE);
        Ok(Input::ApplyPostponed)
    }

    fn unblock(&mut self) {
        if self.waiting_since.take().is_some() {
            self.is_blocked.store(false, Ordering::Relaxed);
        }
    }

    /// Applies a no-op in place of an entry that needs a damaged value. Only a sole member may do so: it
    /// cannot get a copy, and no other state has to equal its own. It loses only this entry's value.
    fn skip(&mut self, entry: &Entry) -> Result<Input, replica::Error> {
        log::error!(
            message_id = events::VALUES_DAMAGED, revision = entry.id.index;
            "a value on this disk is damaged, so its copy or move has no effect; the value is lost"
        );
        let applied = self.try_apply(&[Entry { id: entry.id, payload: Payload::Noop }])?;
        self.unblock();
        self.has_skipped = true;
        Ok(applied)
    }

    /// Applies `entries`, and passes their effects on to the revocations, the settings, the watches and the
    /// inventory of blobs.
    fn try_apply(&mut self, entries: &[Entry]) -> Result<Input, replica::Error> {
        let mut applied = self.applier.apply(entries)?;
        if !applied.revoked_logins.is_empty() || applied.changes_access {
            self.revocations.add(applied.revoked_logins.iter().copied());
            // After a restart without a quorum, the node cannot apply its log, and knows only what was flushed.
            self.state.get().flush()?;
            self.revocations.load(&*self.state.get())?;
            self.settings.load(&*self.state.get());
        }

        // Append before the entries are reported as applied: a watch that starts after that must not receive them.
        self.changes.append(std::mem::take(&mut applied.changes), applied.through.index);
        self.blobs.applied(&applied);
        Ok(Input::Applied(applied))
    }

    /// Makes the snapshot that was staged as `generation` the active state.
    fn switch(&mut self, generation: u64) -> Result<Input, replica::Error> {
        let new = self.generations.open(generation)?;
        let position = state::position(&*new)?;
        self.revocations.load(&*new)?;
        self.settings.load(&*new);

        self.applier = Applier::new(Rules::default(), new.clone());
        let old = self.state.replace(new);
        self.changes.begin(position.applied.index);

        let old_generation = std::mem::replace(&mut self.generation, generation);
        remove_when_unused(old, old_generation, self.generations.clone());
        self.blobs.replaced(position.applied.index);
        self.unblock();
        log::info!(generation, applied:% = position.applied; "a snapshot is installed");
        Ok(Input::Switched(position))
    }
}

/// Removes a replaced state once its last reader is done. If the process stops earlier, the next start
/// removes it.
fn remove_when_unused(old: Arc<dyn StateStore>, generation: u64, generations: Arc<dyn StateGenerations>) {
    let work = move || {
        while Arc::strong_count(&old) > 1 {
            thread::sleep(OLD_READERS_PERIOD);
        }
        drop(old);
        if let Err(error) = generations.remove(generation) {
            log::warn!(generation, error:%; "a replaced state could not be removed");
        }
    };
    thread::Builder::new().name("old state".into()).spawn(work).expect("the system has threads left");
}
