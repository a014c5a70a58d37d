//! Where a receiver's [`Progress`] is kept: in the replicated state, or, for alerts that are sent while the
//! log does not work, in a file on the board that sends them.

use std::{io, path::Path, sync::Arc, time::Duration};

use node::{
    Error, Node,
    cluster::membership::features::leader_changed,
    engine::requests::{blocking, member, read_barrier, write},
};
use raft::Term;
use replica::{
    Command, Operation,
    state::{self, Notification, NotifyChange, ObjectOutcome, Outcome, Progress, Receiver, ReceiverFormat},
};
use tokio::{
    task::{JoinHandle, spawn_blocking},
    time::timeout,
};

use super::{plan::is_announced, progress_file::ProgressFile};

/// How long a notification waits for the file to be written. After that, it is sent anyway.
const SAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Loads and stores one receiver's progress: its outbox, its announced alerts and its delivery results.
pub trait ProgressStore {
    /// Returns the receiver with its current progress. An error means that this node must send nothing now.
    async fn load(&self) -> Result<Receiver, Error>;

    /// Replaces the progress of `loaded`, which is the result of the last `load`.
    async fn store(&mut self, loaded: &Receiver, progress: Progress) -> Result<(), Error>;

    /// Whether a notification of the outbox would be remembered after a power cut.
    fn is_durable(&self, notification: &Notification) -> bool;
}

/// The progress of the receiver `id` in the replicated state. Loading succeeds only while this node leads in
/// `term`, and storing only if the receiver has not changed since it was loaded.
pub struct ReplicatedProgress<'a> {
    pub node: &'a Arc<Node>,
    pub id: u64,
    pub term: Term,
}

impl ProgressStore for ReplicatedProgress<'_> {
    async fn load(&self) -> Result<Receiver, Error> {
        read_barrier(self.node).await?;
        let state = self.node.state();
        let id = self.id;
        let receiver = blocking(move || state::receiver(&*state, id)).await?.ok_or_else(receiver_changed)?;
        let status = member(self.node)?.engine.status();
        (status.settled_leader && status.term == self.term).then_some(receiver).ok_or_else(leader_changed)
    }

    async fn store(&mut self, loaded: &Receiver, progress: Progress) -> Result<(), Error> {
        let change = NotifyChange::Advance { id: self.id, version: loaded.version, progress };
        let command = Command { session: None, operation: Operation::Notify(change), origin: None };
        match write(self.node, command, None).await? {
            Outcome::Object(ObjectOutcome::Changed) => Ok(()),
            _ => Err(receiver_changed()),
        }
    }

    fn is_durable(&self, _: &Notification) -> bool {
        true
    }
}

/// The progress of the notifications that this board sends by itself, kept in memory and in a file.
///
/// If the disk fails or hangs, the memory suffices until the next restart. A failed write is repeated in every
/// round.
pub struct LocalProgress {
    file: ProgressFile,
    /// The receiver, with the local progress in place of the replicated one.
    receiver: Receiver,
    /// The progress that the file is known to hold.
    durable: Progress,
    file_state: FileState,
    /// The running write, which returns the progress that the file then holds. Only one runs at a time, so
    /// that they stay in order.
    saving: Option<JoinHandle<io::Result<Progress>>>,
}

#[derive(Clone, Copy, PartialEq)]
enum FileState {
    /// The file may not be allocated yet.
    Unchecked,
    Ready,
    /// The last attempt to allocate or write the file has failed.
    Failing,
}

impl LocalProgress {
    /// Loads the receiver's file. The progress starts empty if the file is missing or damaged.
    pub async fn open(data_dir: &Path, receiver: Receiver) -> LocalProgress {
        let file = ProgressFile::new(data_dir, receiver.id, receiver.added);
        let reader = file.clone();
        let durable = spawn_blocking(move || reader.read()).await.ok().flatten().unwrap_or_default();
        let receiver = Receiver { progress: durable.clone(), ..receiver };
        LocalProgress { file, receiver, durable, file_state: FileState::Unchecked, saving: None }
    }

    pub fn progress(&self) -> &Progress {
        &self.receiver.progress
    }

    /// Adopts the receiver's settings from the state. Forgets the alerts that the leader has announced too,
    /// because the leader resolves those.
    pub async fn follow(&mut self, replicated: &Receiver) {
        self.receiver.settings.clone_from(&replicated.settings);
        let mut progress = self.progress().clone();
        progress.announced.retain(|own| !is_announced(&replicated.progress, &own.alert, &own.subject));
        self.save(progress).await;
    }

    /// Deletes the file of a receiver that was removed.
    pub async fn remove(self) {
        if let Some(saving) = self.saving {
            let _ = saving.await;
        }
        if let Ok(Err(error)) = spawn_blocking(move || self.file.remove()).await {
            log::warn!(receiver = self.receiver.id, error:%; "cannot delete the file of a removed receiver");
        }
    }

    /// Sets the progress, and allocates or writes the file as needed, waiting at most `SAVE_TIMEOUT`. While
    /// an earlier write is still running, the change is left for a later call.
    async fn save(&mut self, progress: Progress) {
        self.receiver.progress = progress.clone();
        if self.saving.as_ref().is_some_and(|saving| !saving.is_finished()) {
            return;
        }
        self.await_write().await;

        let has_changed = progress != self.durable;
        let gets_alerts = self.receiver.settings.format != ReceiverFormat::Heartbeat;
        let needs_allocation = gets_alerts && self.file_state != FileState::Ready;
        if !has_changed && !needs_allocation {
            return;
        }

        let file = self.file.clone();
        self.saving = Some(spawn_blocking(move || {
            if has_changed {
                file.write(&progress)?;
            } else {
                file.allocate()?;
            }
            Ok(progress)
        }));
        self.await_write().await;
    }

    /// Waits at most `SAVE_TIMEOUT` for the running write, if any, and records its result.
    async fn await_write(&mut self) {
        let Some(saving) = &mut self.saving else { return };
        let Ok(result) = timeout(SAVE_TIMEOUT, saving).await else { return };
        self.saving = None;

        match result.unwrap_or_else(|error| Err(error.into())) {
            Ok(progress) => {
                self.durable = progress;
                self.file_state = FileState::Ready;
            }
            Err(error) => {
                if self.file_state != FileState::Failing {
                    log::warn!(
                        receiver = self.receiver.id, error:%;
                        "cannot record the notifications that this board sends by itself; retrying"
                    );
                }
                self.file_state = FileState::Failing;
            }
        }
    }
}

impl ProgressStore for LocalProgress {
    async fn load(&self) -> Result<Receiver, Error> {
        Ok(self.receiver.clone())
    }

    async fn store(&mut self, _: &Receiver, progress: Progress) -> Result<(), Error> {
        self.save(progress).await;
        Ok(())
    }

    fn is_durable(&self, notification: &Notification) -> bool {
        notification.number <= self.durable.enqueued
    }
}

fn receiver_changed() -> Error {
    node::error::not_executed(proto::v1::Reason::Changed, "the receiver was changed or removed")
}

#[cfg(test)]
mod tests {
    use replica::state::ReceiverSettings;
    use storage::testing::Scratch;

    use super::*;
    use crate::notify::message::test_notification;

    /// Runs the part of a round that saves the progress, and waits for the disk however slow it is.
    async fn run_round(local: &mut LocalProgress, receiver: &Receiver) {
        local.follow(receiver).await;
        while local.saving.is_some() {
            local.await_write().await;
        }
    }

    #[tokio::test]
    async fn notification_becomes_durable_once_the_disk_works_again() {
        let scratch = Scratch::create();
        let data_dir = scratch.join("missing");
        let settings =
            ReceiverSettings { url: "http://localhost/".into(), format: ReceiverFormat::Json, after_s: 0 };
        let receiver = Receiver {
            id: 1,
            version: 1,
            added: node::clock::now(),
            settings,
            progress: Progress::default(),
        };
        let alarm = Notification { number: 1, ..test_notification("home", 0) };
        let progress = Progress { outbox: vec![alarm.clone()], enqueued: 1, ..Progress::default() };

        let mut local = LocalProgress::open(&data_dir, receiver.clone()).await;
        local.save(progress.clone()).await;
        run_round(&mut local, &receiver).await;
        assert!(!local.is_durable(&alarm));

        std::fs::create_dir(&data_dir).unwrap();
        run_round(&mut local, &receiver).await;
        assert!(local.is_durable(&alarm));
        assert_eq!(LocalProgress::open(&data_dir, receiver).await.progress(), &progress);
    }
}
