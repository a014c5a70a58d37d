//! Starts a member: its replica, its engine, the streams to its peers and the maintenance of its blobs.

use std::{sync::Arc, time::Duration};

use raft::Config;
use replica::{Input, Limits, LogLimits, Replica, state};
use storage::{Anchor, DataDir, LogImage, LogStore, Started, StateGenerations};
use tokio::{sync::mpsc, task::spawn_blocking};

use super::periodic;
use crate::{
    Member, Node,
    access::auth::{self, last_used::record_uses},
    blobs::{backup_snapshots::BackupSnapshots, collect_garbage, fetch_missing},
    cluster::{
        membership::{
            features::{from_floor, raise_level_when_supported, warn_below_floor},
            replacement::replace_failed_voters,
        },
        newest_write::date_newest_write,
        settings::publish_local_settings,
    },
    data::{
        backup::follow_backups,
        locks::{Locks, expire_leases},
        media::picture_index::build_picture_index,
        objects::expire_uploads,
    },
    engine::{
        Engine, EngineContext, MarkSuspect, NewPeer, OutboundQueues, SnapshotRequests, Stores, TICK_MS,
    },
    fatal::FatalErrors,
    monitoring::{events, hardware::watch_hardware},
    peers::{Link, watch_for_clones, watch_for_firewall, watch_for_split},
    repair::{
        scrub::{BackgroundScrub, BlobChecker},
        snapshots::{SnapshotFetcher, free_old_data_when_short, guard_transfers},
        state_repair::watch_for_damage,
        value_repair::{PeerFallback, repair_damaged_values, watch_for_lost_files},
    },
    space::{
        disk::{compact_tables, disk_space_of, measure_usage},
        retention::{enforce_bucket_rules, run_expiry_clock},
    },
};

/// Everything that is needed to become a member; used once.
pub(super) struct MemberParts {
    pub log: Arc<dyn LogStore>,
    /// The contents of the log at startup; empty if this node did not belong to a cluster yet.
    pub image: LogImage,
    pub generations: Arc<dyn StateGenerations>,
    pub anchor: Anchor,
    pub fatal: FatalErrors,
    pub services: ServiceState,
}

/// State that one background task shares with one gRPC service, and with nothing else.
#[derive(Clone)]
pub struct ServiceState {
    pub locks: Arc<Locks>,
    pub backup_snapshots: Arc<BackupSnapshots>,
}

/// Shortest configurable interval between `collect` entries. A node that holds garbage may be down, and its
/// last report must not fill the log with them.
const COLLECT_MIN: Duration = Duration::from_secs(1);
/// The log keeps at most 1/n of the disk for nodes that were off.
const LOG_DISK_DIVISOR: u64 = 16;

impl MemberParts {
    /// Starts everything that a member runs, or reports why it cannot.
    pub async fn start(self, node: Arc<Node>, started: Started) {
        let fatal = self.fatal.clone();
        let cluster_id = started.cluster_id;
        let services = self.services.clone();

        let task_node = node.clone();
        match spawn_blocking(move || self.open(&task_node, started)).await {
            Ok(Ok((replica, stores))) => run(node, cluster_id, replica, stores, fatal, services),
            Ok(Err(error)) => fatal.report("this node", &error),
            Err(_) => {}
        }
    }

    /// Opens the inventory of blobs and the replica, and records the cluster in the anchor. Blocks on the
    /// disk.
    fn open(mut self, node: &Node, started: Started) -> Result<(Replica, Stores), replica::Error> {
        // Nothing is written before it is known that this version understands the state.
        let position = state::position(&*node.state.get())?;
        node.blobs.inventory.open(&node.blobs.files, &*node.state.get(), &position)?;

        let mut record = self.anchor.read().clone();
        if record.cluster_id != Some(started.cluster_id) {
            record.cluster_id = Some(started.cluster_id);
            self.anchor.write(&record)?;
        }

        let mut image = self.image;
        image.formation.started = Some(started);
        let generation = image.generation;
        let vote = image.hard.vote.map_or("nobody".into(), |id| id.to_string());
        log::info!(
            term = image.hard.term.0, vote = vote.as_str(), last = image.last.index;
            "found on the disk"
        );

        let mut replica = Replica::open(core_config(node), limits(node), image, position)?;
        replica.set_initial_log_bytes(self.log.size_bytes());
        replica.handle(Input::AwaitAnswers);
        let stores = Stores {
            log: self.log,
            generations: self.generations,
            state: node.state.clone(),
            generation,
            anchor: self.anchor,
        };
        Ok((replica, stores))
    }
}

/// Starts the engine, makes the node a member, and spawns a member's background tasks.
fn run(
    node: Arc<Node>,
    cluster_id: [u8; 16],
    replica: Replica,
    stores: Stores,
    fatal: FatalErrors,
    services: ServiceState,
) {
    let generations = stores.generations.clone();
    generations.set_fallback(Arc::new(PeerFallback::new(&node)));

    let (outbound, new_peers) = OutboundQueues::new();
    let (request_sender, requests) = SnapshotRequests::channel();
    let context = EngineContext {
        outbound,
        blobs: node.blobs.inventory.clone(),
        changes: node.changes.clone(),
        revocations: node.revocations.clone(),
        settings: node.settings.clone(),
        snapshot_requests: request_sender,
        mark_suspect: mark_suspect(&node, fatal.clone()),
        counts: node.counts.clone(),
        fatal,
        requests_max: node.config.limits.requests_queued,
        eviction: node.disk.eviction.clone(),
        allowance: node.disk.allowance.clone(),
    };

    let engine = Engine::start(replica, stores, context);
    let space = node.disk.space.borrow().state;
    engine.set_disk_space(disk_space_of(space));
    let inbox = engine.inbox().clone();
    node.join(Member { cluster_id, engine });
    log::info!(message_id = events::MEMBER, cluster:% = node.config.cluster_name, node:% = node.id, cluster_id = hex::encode(cluster_id).as_str(); "member of a cluster");

    // The tasks come after `join`, because many of them end at once on a node that is no member.
    tokio::spawn(link_new_peers(node.clone(), cluster_id, new_peers));
    tokio::spawn(SnapshotFetcher { node: node.clone(), cluster_id, generations, inbox }.run(requests));
    tokio::spawn(free_old_data_when_short(node.clone(), cluster_id));
    tokio::spawn(guard_transfers(node.clone()));
    tokio::spawn(watch_for_clones(node.clone()));
    tokio::spawn(watch_for_split(node.clone()));
    tokio::spawn(date_newest_write(node.clone()));
    tokio::spawn(watch_for_firewall(node.clone()));
    tokio::spawn(fetch_missing(node.clone()));
    tokio::spawn(collect_garbage(node.clone(), services.backup_snapshots));
    tokio::spawn(replace_failed_voters(node.clone()));
    tokio::spawn(raise_level_when_supported(node.clone()));
    tokio::spawn(warn_below_floor(node.clone()));
    tokio::spawn(from_floor(node.clone(), build_picture_index(node.clone())));
    tokio::spawn(expire_uploads(node.clone()));
    tokio::spawn(from_floor(node.clone(), enforce_bucket_rules(node.clone())));
    tokio::spawn(from_floor(node.clone(), run_expiry_clock(node.clone())));
    tokio::spawn(record_uses(node.clone()));
    tokio::spawn(publish_local_settings(node.clone()));
    tokio::spawn(expire_leases(node.clone(), services.locks));
    tokio::spawn(compact_tables(
        node.state.clone(),
        node.disk.clone(),
        node.fatal.clone(),
        node.shutdown.clone(),
    ));
    tokio::spawn(follow_backups(node.clone()));
    tokio::spawn(background_scrub(&node).run(node.shutdown.clone()));
    tokio::spawn(watch_for_damage(node.clone()));
    tokio::spawn(repair_damaged_values(node.clone()));
    tokio::spawn(watch_for_lost_files(node.clone()));
    tokio::spawn(measure_usage(node.disk.clone(), node.config.data_dir.clone()));
    tokio::spawn(watch_hardware(node.hardware.clone(), node.counts.clone(), node.shutdown.clone()));

    if node.tls.current().is_some() {
        tokio::spawn(auth::advance_cluster_time(node.clone()));
        tokio::spawn(auth::store_founder_authority(node.clone()));
        tokio::spawn(auth::renew_when_due(node.clone()));
    }
    tokio::spawn(periodic::watch_role(node));
}

fn background_scrub(node: &Node) -> BackgroundScrub {
    BackgroundScrub {
        checker: BlobChecker {
            blobs: node.blobs.clone(),
            disk: node.disk.clone(),
            counts: node.counts.clone(),
        },
        state: node.state.clone(),
        damage: node.damage.clone(),
        data_dir: node.config.data_dir.clone(),
        default_part: node.boot as u8,
    }
}

/// Opens a stream to each peer that the engine starts to send to.
async fn link_new_peers(
    node: Arc<Node>,
    cluster_id: [u8; 16],
    mut new_peers: mpsc::UnboundedReceiver<NewPeer>,
) {
    while let (Some((peer, end)), Some(member)) = (new_peers.recv().await, node.member()) {
        let link = Link { peer, cluster_id, node: node.clone(), inbox: member.engine.inbox().clone() };
        tokio::spawn(link.run(end));
    }
}

/// Returns the callback that records durably that this node is suspect, and then stops it. The next start
/// brings the board back as a new node.
fn mark_suspect(node: &Arc<Node>, fatal: FatalErrors) -> MarkSuspect {
    let data_dir = node.config.data_dir.clone();
    Box::new(move |suspect| {
        if let Err(error) = DataDir::condemn(&data_dir, &suspect.to_string()) {
            log::error!(error:%; "could not write down that this node is suspect");
        }
        fatal.report("this node", suspect);
    })
}

fn limits(node: &Node) -> Limits {
    let storage = &node.config.storage;
    let space = *node.disk.space.borrow();
    let log_max_bytes = (space.free_bytes + space.used_bytes) / LOG_DISK_DIVISOR;
    let keep =
        LogLimits { bytes: storage.log_keep_bytes.min(log_max_bytes), entries: storage.log_keep_entries };
    Limits { keep, collect_ticks: ticks(node.config.limits.collect.max(COLLECT_MIN)), ..Limits::default() }
}

fn core_config(node: &Node) -> Config {
    let timing = &node.config.timing;
    Config {
        ticks_per_second: ticks(Duration::from_secs(1)),
        heartbeat_ticks: ticks(timing.heartbeat),
        election_min_ticks: ticks(timing.election_min),
        election_max_ticks: ticks(timing.election_max),
        disk_stall_ticks: ticks(timing.disk_stall),
        // Two members that start in the same instant must not draw the same timeouts.
        ..Config::with_defaults(node.id, node.boot ^ node.id.0, node.boot)
    }
}

/// Converts a duration to ticks of the Raft core, rounding up.
fn ticks(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX).div_ceil(TICK_MS)
}
