//! The life of a node, from its configuration to its exit code.
//!
//! Start: open the data directory, databases, blobs and sockets; then report READY, without waiting for a
//! quorum. Stop: hand over the leadership, refuse new requests, let those under way finish, say goodbye by
//! mDNS, end the engine, and flush the state. Stopping takes a limited time even if a disk hangs or no other
//! node can take over, because everything acknowledged is durable at any time.

use std::{io::IsTerminal as _, process::ExitCode, sync::Arc, time::Duration};

use api_grpc::listener;
use config::{Config, Formation, Listen, Request};
use node::{
    Node, Parts,
    address_book::{Address, Book, Memory, Origin},
    engine::active_state::ActiveState,
    events,
    fatal::{Fatal, abort_on_panic},
    metrics,
    peers::{lan, locate},
    recovery::{Damaged, Recovered},
    shared::tls::Tls,
    startup::{forming::form, member::Entrance},
    supervision::{self, Phase, maintenance},
};
use raft::{NodeId, RoleName};
use sd_notify::NotifyState;
use storage::{
    Blobs, DataDir, LogImage, LogStore, Opened, Reserve, SpaceMonitor, SpaceState, StateHome as _,
    StateStore, Suspicion, suspicion,
};
use storage_rocks::{RocksHome, RocksTuning};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::mpsc::UnboundedReceiver,
    task::spawn_blocking,
    time::timeout,
};

use super::{descriptors, leaving::leave, logging, reloading::Reloading};

#[cfg(feature = "planted")]
use node::planted::Planted;

/// Threads for blocking file work. Uploads hold one each, up to eight of this node and sixteen of each peer;
/// others hold one only while they read.
const BLOCKING_THREADS_MAX: usize = 96;
/// How long a stopping leader waits until another node leads.
const HAND_OVER_TIMEOUT_MS: u64 = 1_000;
/// How long requests under way may take to finish when the node stops.
const DRAIN_TIMEOUT_MS: u64 = 1_500;
/// How long it may take to end the engine and flush the state.
const FLUSH_TIMEOUT_MS: u64 = 2_500;
const EXIT_GRACE_MS: u64 = 200;
const EXIT_FAILURE: u8 = 1;
/// Entries of the log read into memory at start.
const TAIL_BYTES: usize = 8 << 20;

/// Runs the node until it is told to stop, and ends the process. `config` was made from `request`, which is
/// kept to read the configuration again.
pub fn run(config: Config, request: Request) -> ExitCode {
    abort_on_panic();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            log::error!(error:%; "cannot start");
            return ExitCode::FAILURE;
        }
    };
    let ended = runtime.block_on(live(config, request));
    runtime.shutdown_timeout(Duration::from_millis(EXIT_GRACE_MS));
    match ended {
        Ok(()) => leave(0),
        Err(reason) => {
            log::error!(message_id = events::CANNOT_START; "{reason}");
            leave(EXIT_FAILURE)
        }
    }
}

/// Gives a node that holds no log entry a new id, so that it may form a cluster again.
pub fn forget_formation(config: Config) -> ExitCode {
    let node = random().map(NodeId);
    match node.and_then(|node| {
        DataDir::forget_formation(&config.data_dir, node, &RocksHome::new(&config.data_dir, tuning(&config)))
            .map_err(|error| error.to_string())
    }) {
        Ok(()) => {
            log::info!(data_dir:% = config.data_dir.display(); "formation forgotten; the node has a new id \
                                                                and may form a cluster again");
            ExitCode::SUCCESS
        }
        Err(reason) => {
            log::error!("{reason}");
            ExitCode::FAILURE
        }
    }
}

/// Makes this node the only voter of a new cluster.
pub fn recover(config: Config, cluster_name: &str) -> ExitCode {
    let id = || Ok::<_, String>((u128::from(random()?) << 64 | u128::from(random()?)).to_be_bytes());
    match id().and_then(|id| {
        DataDir::recover(
            &config.data_dir,
            cluster_name,
            id,
            &RocksHome::new(&config.data_dir, tuning(&config)),
        )
        .map_err(|error| error.to_string())
    }) {
        Ok(last) => {
            log::info!(
                data_dir:% = config.data_dir.display(), last:% = last;
                "recovered: this node is a new cluster of one, with everything up to this entry. Start it; \
                 bring in others, those of the old cluster \
                 with empty data directories: by the line that `rusty-kv token new` prints; in an open \
                 cluster with `rusty-kv member add`"
            );
            ExitCode::SUCCESS
        }
        Err(reason) => {
            log::error!("{reason}");
            ExitCode::FAILURE
        }
    }
}

/// The parts of a node that are open before it serves.
struct Start {
    node: Arc<Node>,
    entrance: Entrance,
    log: Arc<dyn LogStore>,
    formation: storage::Formation,
    memory: Memory,
    room: SpaceMonitor,
    reserve: Reserve,
    fatals: UnboundedReceiver<String>,
    _dir: DataDir,
}

async fn live(config: Config, request: Request) -> Result<(), String> {
    log::info!(version = env!("CARGO_PKG_VERSION"), port = config.port, data_dir:% = config.data_dir.display(); "starting");
    if let Some(descriptors) = descriptors::raise(config.limits.connections) {
        log::warn!(descriptors, connections = config.limits.connections; "fewer files may be open than \
                                                                          connections are allowed; raise \
                                                                          LimitNOFILE or lower \
                                                                          max_connections");
    }
    let mut interrupt = signal(SignalKind::interrupt()).map_err(|error| error.to_string())?;
    let mut terminate = signal(SignalKind::terminate()).map_err(|error| error.to_string())?;
    let mut hangup = signal(SignalKind::hangup()).map_err(|error| error.to_string())?;
    let mut reloading = Reloading::new(request, config.clone());
    let start = tokio::select! {
        started = open_healed(config) => started?,
        // Stopping here is as safe as a power cut.
        _ = terminate.recv() => return Ok(()),
        _ = interrupt.recv() => return Ok(()),
    };
    let Start { node, entrance, log, formation, memory, room, reserve, mut fatals, _dir } = start;
    logging::set_node(node.id());
    let port = node.config().port;
    if node.tls().current().is_none() && node.config().network.listen == Listen::Any {
        log::warn!(message_id = events::OPEN_TO_ALL; "insecure: whoever reaches this node may read and \
                                                      change everything; no encryption, no authentication");
    }
    let bound = tokio::select! {
        bound = supervision::with_extended_timeout(Phase::Port(port), listener::bind_with_retry(node.listen(), port)) => bound,
        _ = interrupt.recv() => return Ok(()),
        _ = terminate.recv() => return Ok(()),
    };
    let listeners = bound.map_err(|error| {
        format!(
            "cannot listen on port {port}: {error}; is another node running there? Choose another with --port"
        )
    })?;
    let listen = listeners[0].local_addr().map_err(|error| error.to_string())?;

    let fatal = entrance.fatal.clone();
    let socket = &node.config().socket;
    let local = listener::bind_local(socket)
        .inspect_err(
            |error| log::warn!(path:% = socket.display(), error:%; "cannot listen to this board itself"),
        )
        .ok();
    let server = tokio::spawn(api_grpc::serve(node.clone(), listener::open(node.clone(), listeners, local)));
    tokio::spawn(maintenance::watch_disk(node.clone(), room, reserve, log, fatal));
    tokio::spawn(maintenance::remember_addresses(node.clone(), memory));
    tokio::spawn(locate(node.clone()));
    tokio::spawn(metrics::serve(node.clone()));
    let http = tokio::spawn(api_http::serve(node.clone()));
    let ftp = tokio::spawn(api_ftp::serve(node.clone()));
    tokio::spawn(form(node.clone(), formation, entrance));
    let lan = tokio::spawn(lan::announce(node.clone(), listen));
    log::info!(listen:% = listen, node:% = node.id(), name:% = node.config().node_name; "listening");
    supervision::notify(&Phase::of(&node), Some(NotifyState::Ready));
    let watch = tokio::spawn(supervision::watch(node.clone()));

    loop {
        tokio::select! {
            _ = interrupt.recv() => break log::info!("interrupted; stopping"),
            _ = terminate.recv() => break log::info!("told to terminate; stopping"),
            _ = hangup.recv() => match std::io::stdin().is_terminal() {
                true => break log::info!("the terminal is gone; stopping"),
                false => {
                    supervision::reloading();
                    reloading.reload(&node).await;
                    supervision::reloaded();
                }
            },
            reason = fatals.recv() => fail(reason.unwrap_or_default()),
        }
    }
    watch.abort();
    supervision::notify(&Phase::HandingOver, Some(NotifyState::Stopping));
    hand_over(&node).await;
    supervision::notify(&Phase::Finishing, None);
    node.stop();
    let ended = async {
        let _ = server.await;
        let _ = http.await;
        let _ = ftp.await;
        let _ = lan.await;
    };
    let _ = timeout(Duration::from_millis(DRAIN_TIMEOUT_MS), ended).await;
    supervision::notify(&Phase::Flushing, None);
    let flushed = spawn_blocking(move || {
        if let Some(member) = node.member() {
            member.engine.stop();
        }
        node.state().flush()
    });
    match timeout(Duration::from_millis(FLUSH_TIMEOUT_MS), flushed).await {
        Ok(Ok(Ok(()))) => log::info!("stopped"),
        Ok(Ok(Err(error))) => {
            log::warn!(error:%; "stopped; the state could not be flushed and will be rebuilt from the log")
        }
        _ => log::warn!(
            "stopped before the disk was done; nothing acknowledged is lost, the next start takes longer"
        ),
    }
    Ok(())
}

/// Hands over the leadership, so that the others need not wait until they notice that the leader is gone.
async fn hand_over(node: &Node) {
    let Some(member) = node.member().filter(|member| member.engine.status().role == RoleName::Leader) else {
        return;
    };
    if member.engine.hand_over(Duration::from_millis(HAND_OVER_TIMEOUT_MS)).await.is_err() {
        log::info!("no other node took over in time");
    }
}

const WAY_OUT_OF_DAMAGE: &str = "If files were moved or copied, bring back the whole directory as it was; \
                                 otherwise move the data directory \
     away and start anew: the board then is a new node";
/// How many data directories are set aside at one start. A new node's directory cannot be suspect; if it is,
/// an operator has to look at it.
const SET_ASIDE_MAX: u32 = 1;

/// Opens everything on the disk. If the state is damaged, it is first fetched anew.
async fn open_healed(config: Config) -> Result<Start, String> {
    let mut takes_damage = false;
    loop {
        let opening = config.clone();
        let opened = spawn_blocking(move || open(opening, takes_damage));
        match supervision::with_extended_timeout(Phase::Opening, opened)
            .await
            .map_err(|error| error.to_string())?
        {
            Ok(start) => return Ok(start),
            Err(Unopened::Damaged(damaged)) => {
                takes_damage = damaged.recover(&config).await? == Recovered::NotNow;
            }
            Err(Unopened::Failed(reason)) => return Err(reason),
        }
    }
}

/// Why the data directory is not open.
enum Unopened {
    /// The state can be fetched anew, and nothing else is lost.
    Damaged(Box<Damaged>),
    Failed(String),
}

impl From<String> for Unopened {
    fn from(reason: String) -> Unopened {
        Unopened::Failed(reason)
    }
}

/// What a start finds in a data directory.
enum Found {
    Sound(Box<Stores>),
    Suspect(NodeId, Suspicion),
    Damaged(Box<Damaged>),
}

/// The open stores on the disk.
struct Stores {
    opened: Opened,
    image: LogImage,
    home: RocksHome,
    state: Arc<dyn StateStore>,
}

fn told(error: storage::Error) -> String {
    match error {
        storage::Error::Corrupt { .. } | storage::Error::DamagedTables { .. } => {
            format!("{error}. {WAY_OUT_OF_DAMAGE}")
        }
        _ => error.to_string(),
    }
}

/// Opens the data directory. If the disk has lost data that it once held, the node is suspect: it must never
/// take part again under its id, so its files are set aside and the board becomes a new node.
fn open_stores(config: &Config, takes_damage: bool) -> Result<Stores, Unopened> {
    let mut set_aside = 0;
    loop {
        let (suspect, reason) = match try_open(config, NodeId(random()?), takes_damage) {
            Ok(Found::Sound(stores)) => return Ok(*stores),
            Ok(Found::Damaged(damaged)) => return Err(Unopened::Damaged(damaged)),
            Ok(Found::Suspect(node, suspicion)) => (Some(node), suspicion.to_string()),
            Err(error) if error.is_amnesia() => (None, error.to_string()),
            Err(error) => return Err(told(error).into()),
        };
        if set_aside == SET_ASIDE_MAX {
            return Err(format!("{reason}. {WAY_OUT_OF_DAMAGE}").into());
        }
        set_aside += 1;
        let new = NodeId(random()?);
        let aside = DataDir::set_aside(&config.data_dir, new).map_err(told)?;
        let old = suspect.map_or("its old id".to_owned(), |id| id.to_string());
        log::error!(
            message_id = events::DISK_FORGOT, reason = reason.as_str(), files:% = aside.display(), old = old.as_str(), new:% = new;
            "the disk has forgotten what others may count on: this node is out under its old id, and the \
             board a new node; its blobs stay. Put it in the old one's place with `rusty-kv member replace \
             OLD NEW`; in a closed cluster, first run `rusty-kv cluster join TOKEN` on this board"
        );
    }
}

/// Reads every blob, because the disk has lost data. From then on, those whose content does not match their
/// name count as missing.
fn verify_all(blobs: &Blobs) -> Result<(), storage::Error> {
    let found = blobs.list()?;
    log::info!(blobs = found.len(); "verifying the blobs that were here before");
    for (hash, _) in found {
        let is_whole = matches!(blobs.open_blob(&hash), Ok(Some(reader)) if reader.verify(&hash).is_ok());
        if !is_whole {
            log::warn!(blob:% = hash; "a blob is damaged");
            blobs.doubt(&hash)?;
        }
    }
    Ok(())
}

fn try_open(config: &Config, node_if_new: NodeId, takes_damage: bool) -> Result<Found, storage::Error> {
    let opened = DataDir::open(&config.data_dir, node_if_new, config.cluster_name.as_str())?;
    // RocksDB writes while it opens. On a disk that something else has filled, it has only the reserve.
    if SpaceMonitor::new(opened.dir.path(), config.storage.low_mark_bytes).read()?.state == SpaceState::Floor
    {
        Reserve::new(&opened.dir.reserve_path())?.release()?;
    }
    let home = RocksHome::new(opened.dir.state_dir(), tuning(config));
    home.keep_only(opened.dir.generation())?;
    let image = opened.log.load(TAIL_BYTES)?;
    let state = home.open(opened.dir.generation()).and_then(|state| Ok((state.applied()?, state)));
    let damage = match &state {
        Err(storage::Error::DamagedTables { detail, .. }) => Some((detail.clone(), false)),
        Ok((_, state)) if !takes_damage => state.damage().map(|detail| (detail, true)),
        _ => None,
    };
    if let Some((detail, opens)) = damage
        && opened.formation.started.is_some()
        // Only the log is judged, as if the state fitted it.
        && suspicion(opened.anchor.read(), &image, image.mark).is_none()
    {
        drop(state);
        let Opened { dir, log, anchor, .. } = opened;
        let reached = anchor.read().reached;
        return Ok(Found::Damaged(Box::new(Damaged {
            dir,
            log,
            image,
            reached,
            home: Arc::new(home),
            detail,
            opens,
        })));
    }
    let (applied, state) = state?;
    match suspicion(opened.anchor.read(), &image, applied) {
        Some(suspicion) => Ok(Found::Suspect(opened.formation.node, suspicion)),
        None => Ok(Found::Sound(Box::new(Stores { opened, image, home, state }))),
    }
}

fn open(config: Config, takes_damage: bool) -> Result<Start, Unopened> {
    let Stores { opened, image, home, state } = open_stores(&config, takes_damage)?;
    let Opened { dir, log, anchor, mut formation, created } = opened;
    if formation.promised.is_none()
        && formation.started.is_none()
        && formation.cluster_name != config.cluster_name.as_str()
    {
        // No other node relies on this name yet. A service may have been started before its cluster's name
        // was configured.
        formation.cluster_name = config.cluster_name.to_string();
        log.save_formation(&formation).map_err(told)?;
    }
    if formation.cluster_name != config.cluster_name.as_str() {
        return Err(format!(
            "{} belongs to cluster \"{}\", but the configuration says \"{}\"; start it with --cluster {} or \
             with another --data-dir",
            config.data_dir.display(),
            formation.cluster_name,
            config.cluster_name,
            formation.cluster_name
        )
        .into());
    }
    if created {
        log::info!(node:% = formation.node, data_dir:% = config.data_dir.display(); "made a new data \
                                                                                     directory");
    }
    let blobs = Blobs::open(&dir.blobs_path()).map_err(told)?;
    #[cfg(feature = "planted")]
    if Planted::chosen()? == Some(Planted::NoDirectorySync) {
        blobs.leave_out_directory_sync();
    }
    if dir.has_unverified_blobs() {
        verify_all(&blobs).map_err(told)?;
        dir.blobs_verified().map_err(told)?;
    }
    let room = SpaceMonitor::new(dir.path(), config.storage.low_mark_bytes);
    let reserve = Reserve::new(&dir.reserve_path()).map_err(told)?;
    let first_reading = room.read().map_err(told)?;
    let book = Arc::new(Book::new(formation.node));
    if let Formation::Peers(peers) = &config.formation {
        for peer in peers {
            book.suggest(Address::from(peer), Origin::Fixed);
        }
    }
    let memory = Memory::recall(dir.path(), &book);
    let tls = Tls::open(dir.path(), formation.node).map_err(|error| error.to_string())?;
    // Without its credentials the node would admit everybody, and no other node would admit it.
    if tls.current().is_none() && replica::state::trust(&*state).map_err(|error| error.to_string())?.is_some()
    {
        return Err(format!(
            "{} is gone, and this node belongs to a closed cluster; put it back, or wipe the data directory \
             and join anew with a token",
            dir.path().join("papers.toml").display()
        )
        .into());
    }
    let (fatal, fatals) = Fatal::channel();
    let log: Arc<dyn LogStore> = Arc::new(log);
    let state = ActiveState::new(state);
    let parts = Parts {
        id: formation.node,
        boot: random()?,
        config,
        book,
        blobs,
        state,
        fatal: fatal.clone(),
        space: first_reading,
        tls,
    };
    let entrance = Entrance { log: log.clone(), image, home: Arc::new(home), anchor, fatal };
    Ok(Start {
        node: Arc::new(Node::new(parts)),
        entrance,
        log,
        formation,
        memory,
        room,
        reserve,
        fatals,
        _dir: dir,
    })
}

/// Ends the process at once, because a disk that failed may hold anything, and nothing should go on working
/// with it.
fn fail(reason: String) -> ! {
    log::error!(message_id = events::FAILED; "{reason}");
    leave(EXIT_FAILURE)
}

fn tuning(config: &Config) -> RocksTuning {
    // Below the low mark a node still applies what its leader sends, so merges can count on the floor alone.
    let spare = SpaceMonitor::new(&config.data_dir, config.storage.low_mark_bytes)
        .read()
        .map_or(0, |room| room.floor_bytes);
    RocksTuning::new(config.storage.write_buffer_bytes, config.storage.block_cache_bytes, spare)
}

fn random() -> Result<u64, String> {
    getrandom::u64().map_err(|error| format!("the system gives no randomness: {error}"))
}

#[cfg(test)]
mod tests {
    use std::{fs, path::PathBuf};

    use super::*;

    #[test]
    fn a_full_disk_gets_the_reserved_space_before_the_database_opens() {
        let dir = std::env::temp_dir().join(format!("rusty-kv-reserve-{}", std::process::id()));
        let (default_file, hostname) = (PathBuf::new(), "pi1".to_owned());
        let around =
            config::Surroundings { default_file, vars: vec![("HOME".into(), "/nowhere".into())], hostname };
        let mut config = config::load(&Request::default(), &around).unwrap();
        config.data_dir = dir.clone();
        let reserve = dir.join("reserve");
        let mut is_kept = |low_mark_bytes| {
            config.storage.low_mark_bytes = Some(low_mark_bytes);
            assert!(matches!(try_open(&config, NodeId(1), false), Ok(Found::Sound(_))));
            reserve.exists()
        };
        is_kept(0);
        fs::write(&reserve, "space").unwrap();
        assert!(is_kept(0), "there is room");
        assert!(!is_kept(u64::MAX));
        fs::remove_dir_all(dir).unwrap();
    }
}
