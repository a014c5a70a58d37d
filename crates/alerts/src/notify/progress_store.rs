//! Where a receiver's [`Progress`] is kept: in the replicated state, or, for alerts that are sent while the
//! log does not work, in a file on the board that sends them.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use atomic_file::{FileSync, MODE_DEFAULT, Options, replace_file, sync_parent};
use node::{
    Error, Node,
    membership::features::leader_changed,
    requests::{blocking, member, read_barrier, write},
};
use raft::Term;
use replica::{
    Command, Operation, WallTime,
    state::{self, NotifyChange, ObjectOutcome, Outcome, Progress, Receiver},
};
use tokio::{
    task::{JoinHandle, spawn_blocking},
    time::timeout,
};

use super::plan::is_announced;

/// How long a notification waits for the file to be written. After that, it is sent anyway.
const SAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Loads and stores one receiver's progress: its outbox, its announced alerts and its delivery results.
pub trait ProgressStore {
    /// Returns the receiver with its current progress. An error means that this node must send nothing now.
    async fn load(&self) -> Result<Receiver, Error>;

    /// Replaces the progress of `loaded`, which is the result of the last `load`.
    async fn store(&mut self, loaded: &Receiver, progress: Progress) -> Result<(), Error>;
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
}

/// The progress of the notifications that this board sends by itself, kept in memory and in a file.
///
/// The file exists only from an announcement until its end is delivered. If the disk fails or hangs, the
/// memory suffices until the next restart.
pub struct LocalProgress {
    path: PathBuf,
    /// The receiver, with the local progress in place of the replicated one.
    receiver: Receiver,
    /// False while the progress has a change whose write has not been started.
    is_saved: bool,
    /// The latest write to the file. Only one runs at a time, so that they stay in order.
    saving: Option<JoinHandle<()>>,
}

impl LocalProgress {
    /// Loads the receiver's file. The progress starts empty if the file is missing or damaged.
    pub async fn open(node: &Node, receiver: Receiver) -> LocalProgress {
        let path = node.config().data_dir.join(format!("no-quorum-{}", receiver.id));
        let file = path.clone();
        let bytes = spawn_blocking(move || fs::read(file).ok()).await.ok().flatten();
        let saved = bytes.and_then(|bytes| serde_json::from_slice::<(WallTime, Progress)>(&bytes).ok());
        // The board may have belonged to another cluster, which had a receiver with the same id.
        let progress =
            saved.filter(|saved| saved.0 == receiver.added).map(|saved| saved.1).unwrap_or_default();
        LocalProgress { path, receiver: Receiver { progress, ..receiver }, is_saved: true, saving: None }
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

    /// Sets the progress, and writes it to the file if it has changed, waiting at most `SAVE_TIMEOUT`. While
    /// an earlier write is still running, the change is left for a later call.
    pub async fn save(&mut self, progress: Progress) {
        self.is_saved &= progress == self.receiver.progress;
        self.receiver.progress = progress;
        if self.is_saved || self.saving.as_ref().is_some_and(|saving| !saving.is_finished()) {
            return;
        }

        let Receiver { id, added, ref progress, .. } = self.receiver;
        let is_idle = progress.announced.is_empty() && progress.outbox.is_empty();
        let bytes = (!is_idle).then(|| serde_json::to_vec(&(added, progress)).expect("it is plain data"));
        let path = self.path.clone();

        self.is_saved = true;
        let saving = self.saving.insert(spawn_blocking(move || {
            if let Err(error) = replace_or_remove(&path, bytes) {
                log::warn!(receiver = id, error:%; "cannot record a notification that this board sends by itself");
            }
        }));
        let _ = timeout(SAVE_TIMEOUT, saving).await;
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
}

fn receiver_changed() -> Error {
    node::error::not_executed(proto::v1::Reason::Changed, "the receiver was changed or removed")
}

/// Replaces the file atomically, or removes it if `bytes` is `None`. Both are synced, because the next event
/// may well be a power cut.
fn replace_or_remove(path: &Path, bytes: Option<Vec<u8>>) -> io::Result<()> {
    match bytes {
        None if !path.exists() => Ok(()),
        None => {
            fs::remove_file(path)?;
            sync_parent(path)
        }
        Some(bytes) => {
            let temporary = path.with_extension("new");
            let options = Options {
                temporary: &temporary,
                mode: MODE_DEFAULT,
                owner: None,
                sync_file: FileSync::All,
                sync_directory: true,
            };
            Ok(replace_file(path, &bytes, options)?)
        }
    }
}
