//! Builds a node from its stores, and spawns its background tasks.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use config::{Config, Formation, InMemory};
use storage::{Blobs, DAMAGE_ADVICE, DataDir, Reserve, SpaceMonitor, Witness};
use tokio::{sync::mpsc::UnboundedReceiver, task::spawn_blocking};

use super::{
    board_hint,
    forming::form,
    member::{MemberParts, ServiceState},
    node_name, periodic,
    running::RunningNode,
    stores::{self, GenerationsFactory, OpenError, Stores, random, with_advice},
    survivor::trust_founded_by,
};
#[cfg(feature = "planted")]
use crate::planted::Planted;
use crate::{
    Node, NodeParts,
    access::security::tls::Tls,
    cluster::starts::Starts,
    engine::active_state::ActiveState,
    fatal::FatalErrors,
    monitoring::{
        events, metrics,
        systemd::{self, Phase},
    },
    peers::{
        address_book::{Address, AddressBook, AddressCache, Origin},
        lan, locate,
    },
    repair::state_repair::RepairOutcome,
};

/// A node whose data is open and whose tasks do not run yet.
pub struct PreparedNode {
    node: Arc<Node>,
    member: MemberParts,
    address_cache: AddressCache,
    space: SpaceMonitor,
    reserve: Reserve,
    failures: UnboundedReceiver<String>,
    dir: DataDir,
}

impl PreparedNode {
    /// Opens everything on the disk. A damaged state is first fetched from the leader, which may take arbitrarily
    /// long. Cancelling is as safe as a power cut.
    pub async fn open(config: Config, generations: GenerationsFactory) -> Result<PreparedNode, String> {
        let mut accept_damage = false;
        loop {
            let task_config = config.clone();
            let open_task = spawn_blocking(move || {
                let stores = stores::open(&task_config, generations, accept_damage)?;
                Ok(PreparedNode::new(task_config, stores)?)
            });

            match systemd::with_extended_timeout(Phase::Opening, open_task)
                .await
                .map_err(|error| error.to_string())?
            {
                Ok(prepared) => return Ok(prepared),
                Err(OpenError::Damaged(damaged)) => {
                    accept_damage = damaged.recover(&config).await? == RepairOutcome::NotNow;
                }
                Err(OpenError::Failed(reason)) => return Err(reason),
            }
        }
    }

    /// Builds a node on stores that are known to be intact. Blocks while it reads the data directory.
    pub fn new(config: Config, mut stores: Stores) -> Result<PreparedNode, String> {
        check_cluster_name(&config, &mut stores)?;
        let Stores { dir, anchor, log, image, generations, state } = stores;
        let id = image.formation.node;
        node_name::save(dir.path(), config.node_name.as_str());

        let blobs = open_blobs(&dir)?;
        let space = SpaceMonitor::new(dir.path(), config.storage.low_mark_bytes);
        let reserve = Reserve::new(&dir.reserve_path()).map_err(with_advice)?;
        let report = space.read().map_err(with_advice)?;

        let book = Arc::new(AddressBook::new(id, config.network.shared.clone()));
        if let Formation::Peers(peers) = &config.formation {
            for peer in peers {
                book.suggest(Address::from(peer), Origin::Fixed);
            }
        }
        let address_cache = AddressCache::load(dir.path(), &book);

        let tls = Tls::open(dir.path(), id).map_err(|error| error.to_string())?;
        // Without its credentials the node would admit everybody, and no other node would admit it. After a
        // power cut, the authority may be only in the log.
        if tls.current().is_none()
            && (replica::state::trust(&*state).map_err(|error| error.to_string())?.is_some()
                || image.tail.iter().any(|entry| trust_founded_by(entry).is_some()))
        {
            return Err(format!(
                "{} is gone, and this node belongs to a closed cluster. {DAMAGE_ADVICE}",
                dir.path().join("papers.toml").display()
            ));
        }

        let boot = random()?;
        let starts = Starts {
            own: dir.record_start(id, boot).map_err(with_advice)?,
            witness: Mutex::new(Witness::new(dir.peer_starts(id))),
            ..Starts::default()
        };

        let (fatal, failures) = FatalErrors::channel();
        let state = ActiveState::new(state);
        let parts = NodeParts {
            id,
            boot,
            starts,
            board: board_hint::of(&config),
            config,
            book,
            blobs,
            state,
            fatal: fatal.clone(),
            space: report,
            tls,
        };
        let services = ServiceState { locks: Arc::default(), backup_snapshots: Arc::default() };
        let member = MemberParts { log, image, generations, anchor, fatal, services };
        let node = Arc::new(Node::new(parts));

        examine_file_system(&node);
        // A damaged state must not keep the node from starting: it still votes, and a snapshot will replace it.
        if let Err(error) = node.revocations.load(&*node.state.get()) {
            log::error!(error:%; "cannot read which logins are revoked, so this node accepts none");
        }
        node.settings.load(&*node.state.get());

        Ok(PreparedNode { node, member, address_cache, space, reserve, failures, dir })
    }

    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    pub fn service_state(&self) -> ServiceState {
        self.member.services.clone()
    }

    /// Spawns the node's tasks. Peers reach it at `listen`.
    pub fn start(self, listen: SocketAddr) -> RunningNode {
        let PreparedNode { node, member, address_cache, space, reserve, failures, dir } = self;
        let log = member.log.clone();
        let fatal = member.fatal.clone();

        tokio::spawn(periodic::watch_disk(node.clone(), space, reserve, log, fatal));
        tokio::spawn(periodic::remember_addresses(node.clone(), address_cache));
        tokio::spawn(periodic::remember_starts(node.clone()));
        tokio::spawn(locate(node.clone()));
        tokio::spawn(metrics::serve(node.clone()));
        tokio::spawn(form(node.clone(), member.image.formation.clone(), member));
        let announcer = tokio::spawn(lan::announce(node.clone(), listen));

        RunningNode {
            node,
            failures,
            draining: vec![announcer],
            leaving: Vec::new(),
            watchdog: None,
            _dir: dir,
        }
    }
}

/// Notes the data directory's file system, and warns if that is in memory, where it would not survive a reboot.
fn examine_file_system(node: &Node) {
    let Config { data_dir, storage, .. } = node.config();
    if let Some(id) = rules::board::file_system_id(data_dir) {
        node.hardware.data_file_system.get_or_init(|| id);
    }
    if storage::is_in_memory(data_dir) {
        log::warn!(
            message_id = events::DATA_IN_MEMORY, data_dir:% = data_dir.display();
            "the data directory is in memory: a reboot loses everything that is written from now on"
        );
        node.hardware.set_data_in_memory(storage.in_memory != InMemory::Allowed);
    }
}

/// Checks that the data directory has the configured cluster name. A node that has neither promised nor
/// started a cluster adopts the configured name instead, and so does one that was recovered without its name.
fn check_cluster_name(config: &Config, stores: &mut Stores) -> Result<(), String> {
    let formation = &mut stores.image.formation;
    if formation.cluster_name == config.cluster_name.as_str() {
        return Ok(());
    }

    if formation.cluster_name.is_empty() || (formation.promised.is_none() && formation.started.is_none()) {
        // No other node relies on this name yet. A service may have been started before its cluster's name
        // was configured.
        formation.cluster_name = config.cluster_name.to_string();
        return stores.log.save_formation(formation).map_err(with_advice);
    }

    Err(format!(
        "{} belongs to cluster \"{}\", but the configuration says \"{}\"; start it with --cluster {} or with \
         another --data-dir",
        config.data_dir.display(),
        formation.cluster_name,
        config.cluster_name,
        formation.cluster_name
    ))
}

/// Opens the blob files, and verifies them first if they are left from a node that lost data.
fn open_blobs(dir: &DataDir) -> Result<Blobs, String> {
    let blobs = Blobs::open(&dir.blobs_path()).map_err(with_advice)?;
    #[cfg(feature = "planted")]
    if Planted::chosen()? == Some(Planted::NoDirectorySync) {
        blobs.leave_out_directory_sync();
    }

    if dir.has_unverified_blobs() {
        verify_all(&blobs).and_then(|()| dir.blobs_verified()).map_err(with_advice)?;
    }
    Ok(blobs)
}

/// Reads every blob, because the disk has lost data. From then on, those whose content does not match their
/// name count as missing.
fn verify_all(blobs: &Blobs) -> Result<(), storage::Error> {
    let listing = blobs.list()?;
    log::info!(blobs = listing.len(); "verifying the blobs that were here before");
    for (hash, _) in listing {
        let is_intact = matches!(blobs.open_blob(&hash), Ok(Some(reader)) if reader.verify(&hash).is_ok());
        if !is_intact {
            log::warn!(blob:% = hash; "a blob is damaged");
            blobs.mark_damaged(&hash)?;
        }
    }
    Ok(())
}
