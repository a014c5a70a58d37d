//! Opens the log and the state in a data directory, and decides whether they can be trusted.

use std::sync::Arc;

use config::{Config, InMemory};
use raft::{LogId, NodeId};
use storage::{
    Anchor, DAMAGE_ADVICE, DataDir, DataLoss, LogImage, LogStore, OpenedDataDir, Reserve, SpaceMonitor,
    SpaceState, StateGenerations, StateStore, detect_loss,
};

use crate::{monitoring::events, repair::state_repair::DamagedMember};

/// How many bytes of the log's newest entries are read into memory at startup.
const TAIL_BYTES: usize = 8 << 20;
/// How many data directories are set aside at one start. A new node's directory cannot be suspect; if it is,
/// an operator has to look at it.
const SET_ASIDE_MAX: u32 = 1;

/// Chooses the storage engine for the states in the configured data directory, which is locked when this is called.
pub type GenerationsFactory = fn(&Config) -> Arc<dyn StateGenerations>;

/// The open stores of one node.
pub struct Stores {
    pub dir: DataDir,
    pub anchor: Anchor,
    pub log: Arc<dyn LogStore>,
    /// The contents of `log` at startup.
    pub image: LogImage,
    pub generations: Arc<dyn StateGenerations>,
    /// The active state: the generation that the log names.
    pub state: Arc<dyn StateStore>,
}

/// Why the data directory is not open.
pub(super) enum OpenError {
    /// Only the state is damaged. It can be fetched from the leader.
    Damaged(Box<DamagedMember>),
    Failed(String),
}

impl From<String> for OpenError {
    fn from(reason: String) -> OpenError {
        OpenError::Failed(reason)
    }
}

/// The condition in which startup finds a data directory.
enum DataDirState {
    Intact(Box<Stores>),
    Suspect(NodeId, DataLoss),
    Damaged(Box<DamagedMember>),
}

/// Opens the data directory. If the disk has lost data that it once held, the node is suspect: it must never
/// take part again under its id, so its files are set aside and the board becomes a new node.
///
/// With `accept_damage`, a state that is marked as damaged is used as long as it opens.
pub(super) fn open(
    config: &Config,
    generations: GenerationsFactory,
    accept_damage: bool,
) -> Result<Stores, OpenError> {
    check_not_in_memory(config)?;

    let mut set_aside_count = 0;
    loop {
        let (suspect, reason) = match try_open(config, generations, NodeId(random()?), accept_damage) {
            Ok(DataDirState::Intact(stores)) => return Ok(*stores),
            Ok(DataDirState::Damaged(damaged)) => return Err(OpenError::Damaged(damaged)),
            Ok(DataDirState::Suspect(node, suspicion)) => (Some(node), suspicion.to_string()),
            Err(error) if error.is_amnesia() => (None, error.to_string()),
            Err(error) => return Err(with_advice(error).into()),
        };

        if set_aside_count == SET_ASIDE_MAX {
            return Err(format!("{reason}. {DAMAGE_ADVICE}").into());
        }

        set_aside_count += 1;
        let new = NodeId(random()?);
        let aside = DataDir::set_aside(&config.data_dir, new).map_err(with_advice)?;
        if DataDir::has_left(&aside) {
            log::info!(files:% = aside.display(), new:% = new; "the board has left its cluster, and waits for `cluster join`");
            continue;
        }

        let old = suspect.map_or("unknown".to_owned(), |id| id.to_string());
        log::error!(
            message_id = events::DISK_FORGOT, reason = reason.as_str(), files:% = aside.display(),
            old = old.as_str(), new:% = new;
            "the disk has lost data that this node may have acknowledged: its old id is retired and the \
             board starts as a new node; its blobs are kept. Replace the old node with `sudo rusty-kv member \
             replace OLD NEW`; in a closed cluster, first run `sudo rusty-kv cluster join TOKEN` on this board. \
             If no majority is left, stop the node and run `sudo rusty-kv cluster recover --accept-loss`"
        );
    }
}

/// Refuses a directory that is in memory, if the configuration forbids that. The node would acknowledge writes
/// that the next reboot erases.
fn check_not_in_memory(config: &Config) -> Result<(), String> {
    if config.storage.in_memory == InMemory::Refused && storage::is_in_memory(&config.data_dir) {
        return Err(format!(
            "{} is in memory (tmpfs, or an overlay file system), so a reboot would lose every write, and the node \
             does not start. Turn the overlay file system off in `sudo raspi-config`, or mount a disk there. If you \
             want this, set storage.allow_memory = true",
            config.data_dir.display()
        ));
    }
    Ok(())
}

/// Opens the stores once, and reports their condition. A new data directory gets the id `node_if_new`.
fn try_open(
    config: &Config,
    generations: GenerationsFactory,
    node_if_new: NodeId,
    accept_damage: bool,
) -> Result<DataDirState, storage::Error> {
    let OpenedDataDir { dir, log, anchor, formation, created } =
        DataDir::open(&config.data_dir, node_if_new, config.cluster_name.as_str())?;

    // A database writes while it opens. On a disk that something else has filled, it has only the reserve.
    if SpaceMonitor::new(dir.path(), config.storage.low_mark_bytes).read()?.state == SpaceState::Floor {
        Reserve::new(&dir.reserve_path())?.release()?;
    }

    let generations = generations(config);
    let image = log.load(TAIL_BYTES)?;

    // Look before anything is deleted. A database that has lost the end of its list of files opens as an older
    // one, and deletes the newer tables. If it does not open, only the log is checked here.
    let applied = generations
        .open_to_read(dir.generation())
        .and_then(|state| state.map_or(Ok(LogId::ZERO), |state| state.applied()));
    if let Some(suspicion) = detect_loss(anchor.read(), &image, applied.unwrap_or(image.mark)) {
        return Ok(DataDirState::Suspect(formation.node, suspicion));
    }

    generations.keep_only(dir.generation())?;
    let state = generations.open(dir.generation()).and_then(|state| Ok((state.applied()?, state)));

    // A damaged state can be repaired if the node belongs to a cluster and its log has lost nothing.
    let damage = match &state {
        Err(storage::Error::DamagedTables { detail, .. }) => Some((detail.clone(), false)),
        Ok((_, state)) if !accept_damage => state.damage().map(|detail| (detail, true)),
        _ => None,
    };
    if let Some((detail, opens)) = damage
        && formation.started.is_some()
    {
        drop(state);
        let reached = anchor.read().reached;
        return Ok(DataDirState::Damaged(Box::new(DamagedMember {
            dir,
            log,
            image,
            reached,
            generations,
            detail,
            opens,
        })));
    }

    let (applied, state) = state?;
    if let Some(suspicion) = detect_loss(anchor.read(), &image, applied) {
        return Ok(DataDirState::Suspect(formation.node, suspicion));
    }

    if created {
        log::info!(node:% = formation.node, data_dir:% = config.data_dir.display(); "made a new data directory");
    }
    Ok(DataDirState::Intact(Box::new(Stores { dir, anchor, log: Arc::new(log), image, generations, state })))
}

/// Formats the error, adding advice for the operator if data is damaged.
pub(super) fn with_advice(error: storage::Error) -> String {
    match error {
        storage::Error::Corrupt { .. } | storage::Error::DamagedTables { .. } => {
            format!("{error}. {DAMAGE_ADVICE}")
        }
        _ => error.to_string(),
    }
}

/// A random number for an id.
pub fn random() -> Result<u64, String> {
    getrandom::u64().map_err(|error| format!("cannot get random bytes from the system: {error}"))
}

#[cfg(test)]
mod tests {
    use std::{fs, path::PathBuf};

    use storage::MemGenerations;

    use super::*;

    #[test]
    fn full_disk_releases_the_reserve_at_start() {
        let dir = tempfile::tempdir().unwrap();
        let default_file = PathBuf::new();
        let hostname = "pi1".to_owned();
        let host_env =
            config::HostEnv { default_file, vars: vec![("HOME".into(), "/nowhere".into())], hostname };
        let mut config = config::load(&config::Request::default(), &host_env).unwrap();
        config.data_dir = dir.path().into();

        let reserve = dir.path().join("reserve");
        let mut is_kept = |low_mark_bytes| {
            config.storage.low_mark_bytes = Some(low_mark_bytes);
            let found = try_open(&config, |_| Arc::new(MemGenerations::new()), NodeId(1), false);
            assert!(matches!(found, Ok(DataDirState::Intact(_))));
            reserve.exists()
        };

        is_kept(0);
        fs::write(&reserve, "space").unwrap();
        assert!(is_kept(0), "there is free space");
        assert!(!is_kept(u64::MAX));
    }
}
