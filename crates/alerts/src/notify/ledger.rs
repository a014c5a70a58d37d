//! Where a receiver's [`Progress`] is kept: in the replicated state, or, for the alert that there is no quorum, in
//! a file on the board that sends it.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
};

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
use tokio::task::spawn_blocking;

pub trait Ledger {
    /// The receiver with its current progress. An error means that this node must send nothing now.
    async fn load(&self) -> Result<Receiver, Error>;

    /// Replaces the progress that `loaded` has.
    async fn store(&mut self, loaded: &Receiver, progress: Progress) -> Result<(), Error>;
}

/// Works only while this node leads in `term`.
pub struct Replicated<'a> {
    pub node: &'a Arc<Node>,
    pub id: u64,
    pub term: Term,
}

impl Ledger for Replicated<'_> {
    async fn load(&self) -> Result<Receiver, Error> {
        read_barrier(self.node).await?;
        let receiver = read(self.node, self.id).await?;
        let status = member(self.node)?.engine.status();
        (status.settled_leader && status.term == self.term).then_some(receiver).ok_or_else(leader_changed)
    }

    async fn store(&mut self, loaded: &Receiver, progress: Progress) -> Result<(), Error> {
        let change = NotifyChange::Advance { id: self.id, version: loaded.version, progress };
        match write(self.node, Command { session: None, operation: Operation::Notify(change) }, None).await? {
            Outcome::Object(ObjectOutcome::Changed) => Ok(()),
            _ => Err(changed()),
        }
    }
}

/// The file exists only from an announcement until its end is delivered. If the disk fails, the memory suffices
/// until the next restart.
pub struct Local {
    node: Arc<Node>,
    id: u64,
    /// Distinguishes the receiver from one with the same id in a cluster to which this board belonged before.
    added: WallTime,
    progress: Progress,
}

impl Local {
    pub async fn open(node: Arc<Node>, id: u64, added: WallTime) -> Local {
        let path = path(&node, id);
        let bytes = spawn_blocking(move || fs::read(path).ok()).await.ok().flatten();
        let saved = bytes.and_then(|bytes| serde_json::from_slice::<(WallTime, Progress)>(&bytes).ok());
        let progress = saved.filter(|saved| saved.0 == added).map(|saved| saved.1).unwrap_or_default();
        Local { node, id, added, progress }
    }

    pub async fn save(&mut self, progress: Progress) {
        let is_idle = progress.announced.is_empty() && progress.outbox.is_empty();
        let bytes =
            (!is_idle).then(|| serde_json::to_vec(&(self.added, &progress)).expect("it is plain data"));
        let path = path(&self.node, self.id);
        self.progress = progress;
        if let Ok(Err(error)) = spawn_blocking(move || replace(&path, bytes)).await {
            log::warn!(receiver = self.id, error:%; "cannot record the notification about the quorum");
        }
    }
}

impl Ledger for Local {
    async fn load(&self) -> Result<Receiver, Error> {
        Ok(Receiver { progress: self.progress.clone(), ..read(&self.node, self.id).await? })
    }

    async fn store(&mut self, _: &Receiver, progress: Progress) -> Result<(), Error> {
        self.save(progress).await;
        Ok(())
    }
}

async fn read(node: &Node, id: u64) -> Result<Receiver, Error> {
    let state = node.state();
    blocking(move || state::receiver(&*state, id)).await?.ok_or_else(changed)
}

fn changed() -> Error {
    node::error::not_executed(proto::v1::Reason::Changed, "the receiver was changed or removed")
}

fn path(node: &Node, id: u64) -> PathBuf {
    node.config().data_dir.join(format!("no-quorum-{id}"))
}

/// Atomic and synced, because the next event may well be a power cut. `None` removes the file.
fn replace(path: &Path, bytes: Option<Vec<u8>>) -> io::Result<()> {
    match bytes {
        None if !path.exists() => return Ok(()),
        None => fs::remove_file(path)?,
        Some(bytes) => {
            let new = path.with_extension("new");
            let mut file = File::create(&new)?;
            file.write_all(&bytes)?;
            file.sync_all()?;
            fs::rename(new, path)?;
        }
    }
    path.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all())
}
