//! `Node`, the state that all parts of a running node share.
//!
//! Something is a field here only if requests of several kinds, or the status, need it. Other state belongs
//! to the task or the service that uses it.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, OnceLock},
    time::Instant,
};

use config::{Config, Listen};
use raft::NodeId;
use storage::{Blobs, SpaceReport, StateStore};
use tokio::sync::watch;

use crate::{
    access::{
        recent_uses::PendingUses,
        security::{custom_certificate::CertificateStore, revocations::Revocations, tls::Tls},
    },
    blobs::local::LocalBlobs,
    cluster::{
        live_settings::{LiveSettings, ftp_listener},
        removal::Removal,
        starts::Starts,
        unformed::FormationState,
    },
    convert::{Identity, PROTOCOL_VERSION},
    data::{
        expiry_clock::timekeeper::Timekeeper, last_backup::LastBackup, uploads::Uploads, watch::ChangeHistory,
    },
    engine::{Engine, active_state::ActiveState},
    fatal::FatalErrors,
    monitoring::{alerts::Alerts, counters::Counters, hardware::Hardware},
    peers::{
        address_book::AddressBook,
        leader_contact::{LastAppend, LeaderContact},
        relay::Relay,
    },
    repair::damage::Damage,
    shutdown::Shutdown,
    space::{disk::Disk, thumbnail_cache::ThumbnailCache},
};

/// Version shown to people and peers.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// One running node. The data directory is open; `member` is set as soon as the node belongs to a cluster.
pub struct Node {
    pub(crate) id: NodeId,
    /// A random number drawn at each start of the process.
    pub(crate) boot: u64,
    pub(crate) started: Instant,
    pub(crate) starts: Arc<Starts>,
    /// A hint that identifies the board, if one can be derived.
    pub(crate) board: Option<u64>,
    pub(crate) config: Config,
    /// The addresses and identities of the other nodes.
    pub(crate) book: Arc<AddressBook>,
    pub(crate) blobs: Arc<LocalBlobs>,
    /// This node's copy of the replicated state.
    pub(crate) state: ActiveState,
    /// Recent key changes, for watches.
    pub(crate) changes: Arc<ChangeHistory>,
    pub(crate) last_backup: LastBackup,
    /// Takes the reports of errors that end the process.
    pub(crate) fatal: FatalErrors,
    pub(crate) disk: Arc<Disk>,
    /// Counters and timings for monitoring.
    pub(crate) counts: Arc<Counters>,
    /// This node's TLS credentials, which it has only in a closed cluster.
    pub(crate) tls: Tls,
    /// The owner's own certificate for https.
    pub(crate) custom_certificate: CertificateStore,
    pub(crate) revocations: Arc<Revocations>,
    /// The shared address, shared name and FTP port that are in effect.
    pub(crate) settings: Arc<LiveSettings>,
    /// Uses of logins and access keys that have yet to be recorded.
    pub(crate) uses: PendingUses,
    /// State that is needed only until the node belongs to a cluster.
    pub(crate) unformed: FormationState,
    pub(crate) removal: Removal,
    /// Held while the leader raises the feature level or admits a node.
    pub(crate) level_lock: tokio::sync::Mutex<()>,
    /// The sessions and the connection to the leader that relayed writes reuse.
    pub(crate) relay: Relay,
    pub(crate) last_append: LastAppend,
    /// The expiry clock.
    pub(crate) timekeeper: Timekeeper,
    /// The known damage of this node's database.
    pub(crate) damage: Arc<Damage>,
    pub(crate) hardware: Arc<Hardware>,
    pub(crate) alerts: Alerts,
    member: OnceLock<Member>,
    formed: watch::Sender<bool>,
    uploads: Uploads,
    thumbnails: ThumbnailCache,
    pub(crate) shutdown: Shutdown,
}

/// The parts that a node has only in a formed cluster: the cluster's id, and the engine that drives Raft.
pub struct Member {
    pub cluster_id: [u8; 16],
    pub engine: Engine,
}

/// The arguments of `Node::new`.
pub struct NodeParts {
    pub id: NodeId,
    pub boot: u64,
    pub starts: Starts,
    pub board: Option<u64>,
    pub config: Config,
    pub book: Arc<AddressBook>,
    pub blobs: Blobs,
    pub state: ActiveState,
    pub fatal: FatalErrors,
    pub space: SpaceReport,
    pub tls: Tls,
}

impl Node {
    pub fn new(parts: NodeParts) -> Node {
        Node {
            id: parts.id,
            boot: parts.boot,
            started: Instant::now(),
            starts: Arc::new(parts.starts),
            board: parts.board,
            blobs: Arc::new(LocalBlobs::new(parts.blobs, parts.config.limits.uploads)),
            thumbnails: ThumbnailCache::new(
                &parts.config.data_dir,
                parts.config.storage.thumbnail_cache_bytes,
                &parts.space,
            ),
            settings: Arc::new(LiveSettings::new(&parts.config.network)),
            config: parts.config,
            book: parts.book,
            state: parts.state,
            changes: Arc::default(),
            last_backup: LastBackup::default(),
            fatal: parts.fatal,
            disk: Arc::new(Disk::new(parts.space)),
            counts: Arc::default(),
            tls: parts.tls,
            custom_certificate: CertificateStore::default(),
            revocations: Arc::default(),
            uses: PendingUses::default(),
            unformed: FormationState::default(),
            removal: Removal::default(),
            level_lock: Default::default(),
            relay: Relay::default(),
            last_append: LastAppend::default(),
            timekeeper: Timekeeper::default(),
            damage: Arc::default(),
            hardware: Arc::default(),
            alerts: Alerts::default(),
            member: OnceLock::new(),
            formed: watch::Sender::new(false),
            uploads: Uploads::default(),
            shutdown: Shutdown::default(),
        }
    }

    pub fn custom_certificate(&self) -> &CertificateStore {
        &self.custom_certificate
    }

    pub fn id(&self) -> NodeId {
        self.id
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    pub fn settings(&self) -> &LiveSettings {
        &self.settings
    }

    /// Returns the address for the FTP listener, by this node's configuration or else the cluster's. `None`
    /// if FTP is off.
    pub fn ftp_address(&self) -> Option<SocketAddr> {
        let network = &self.config.network;
        network.ftp.or_else(|| Some(ftp_listener(network, self.listen(), self.settings.ftp_port()?)))
    }

    pub fn tls(&self) -> &Tls {
        &self.tls
    }

    pub fn revocations(&self) -> &Revocations {
        &self.revocations
    }

    pub fn uses(&self) -> &PendingUses {
        &self.uses
    }

    pub fn book(&self) -> &AddressBook {
        &self.book
    }

    pub fn blobs(&self) -> &LocalBlobs {
        &self.blobs
    }

    pub fn changes(&self) -> &Arc<ChangeHistory> {
        &self.changes
    }

    pub fn counts(&self) -> &Arc<Counters> {
        &self.counts
    }

    pub fn alerts(&self) -> &Alerts {
        &self.alerts
    }

    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    pub fn timekeeper(&self) -> &Timekeeper {
        &self.timekeeper
    }

    /// The state as this node has applied it. It may be stale unless a read barrier came first.
    pub fn state(&self) -> Arc<dyn StateStore> {
        self.state.get()
    }

    /// Returns the cluster's id and the engine; `None` until the node belongs to a formed cluster.
    pub fn member(&self) -> Option<&Member> {
        self.member.get()
    }

    /// Returns the description of this node that it sends to other nodes.
    pub fn identity(&self) -> Identity {
        Identity {
            protocol_version: PROTOCOL_VERSION,
            id: self.id,
            boot: self.boot,
            cluster_name: self.config.cluster_name.to_string(),
            cluster_id: self.member().map(|member| member.cluster_id),
            promised: self.unformed.promised(),
            name: self.config.node_name.to_string(),
            version: VERSION.into(),
            port: self.config.port,
            board: self.board,
            level: replica::LEVEL,
        }
    }

    /// Whether a node that reports this cluster name and id can never belong to the same cluster as this
    /// node.
    pub fn is_other_cluster(&self, cluster_name: &str, cluster_id: Option<[u8; 16]>) -> bool {
        let ids = self.member().map(|member| member.cluster_id).zip(cluster_id);
        cluster_name != self.config.cluster_name.as_str() || ids.is_some_and(|(ours, theirs)| ours != theirs)
    }

    /// Returns whether `other` is another process with this node's id, as on a copy of its card.
    pub(crate) fn is_cloned_by(&self, other: &Identity) -> bool {
        other.id == self.id && other.boot != self.boot
    }

    /// The addresses that the node listens on now.
    pub fn listen(&self) -> Listen {
        match self.tls.current() {
            Some(_) => self.config.network.listen_when_closed,
            None => self.config.network.listen,
        }
    }

    /// Makes the node a member of a cluster. The start must be recorded durably, and the engine must be
    /// running.
    pub fn join(&self, member: Member) {
        assert!(self.member.set(member).is_ok(), "a node belongs to one cluster, once");
        self.unformed.wait_for(String::new());
        self.formed.send_replace(true);
    }

    /// Subscribes to a flag that becomes true when the node joins a cluster.
    pub fn formed(&self) -> watch::Receiver<bool> {
        self.formed.subscribe()
    }

    /// Returns whether this node has learned that it was removed from its cluster.
    pub fn is_removed(&self) -> bool {
        self.removal.is_removed(|| self.has_leader(), Instant::now)
    }

    /// Records that the peer `by`, which has proven its id, says that this node was removed. `is_recovered` is
    /// true if that peer is known to be in another cluster.
    pub(crate) fn record_removal_claim(&self, by: NodeId, is_recovered: bool) {
        let Some(member) = self.member() else { return };
        member.engine.inbox().complete([replica::Input::Disowned(by)]);

        let was_removed = self.is_removed();
        self.removal.record_claim(is_recovered.then_some(by), self.has_leader(), Instant::now());
        if !was_removed && self.is_removed() {
            log::warn!(peer:% = by; "{}", self.removed_message());
        }
    }

    /// Whether this node leads or knows a leader.
    pub fn has_leader(&self) -> bool {
        self.member().is_some_and(|member| member.engine.status().leader.is_some())
    }

    /// The time since a node was last both heard and reached; `None` if it never was in this run.
    ///
    /// Whatever relies on a node asks this. A node behind a firewall is still heard, because it keeps asking for
    /// votes, but it gets neither entries nor answers. And one that cannot connect to its leader still answers that
    /// leader's probes, so a leader counts only Raft messages as heard.
    pub fn since_two_way_contact(&self, id: NodeId) -> Option<std::time::Duration> {
        let leads = self.member().is_some_and(|member| member.engine.status().leader == Some(self.id));
        let nodes = &self.book.nodes;
        let since_heard = if leads { nodes.since_message(id) } else { nodes.since_contact(id) };
        Some(since_heard?.max(self.book.streams.since_up(id)?))
    }

    /// Returns the last sign of a leader; `None` if there has been none. A leader counts as heard by itself for
    /// as long as it hears a quorum.
    pub fn leader_contact(&self) -> Option<LeaderContact> {
        let status = self.member()?.engine.status();
        if status.leader != Some(self.id) {
            return self.last_append.get();
        }

        let now = tokio::time::Instant::now();
        let heard_at =
            |id| if id == self.id { Some(now) } else { now.checked_sub(self.book.nodes.since_contact(id)?) };
        let contacts: BTreeMap<_, _> =
            status.membership.members().filter_map(|id| Some((id, heard_at(id)?))).collect();
        let is_quorum_heard_since =
            |since: &_| status.membership.has_quorum(|id| contacts.get(&id) >= Some(since));
        let at = contacts.values().copied().filter(is_quorum_heard_since).max()?;
        Some(LeaderContact { leader: self.id, term: status.term, at, commit: status.commit })
    }

    /// Whether the last attempt to open a connection to this leader has failed, or is overdue.
    pub fn has_failed_to_connect(&self, leader: NodeId) -> bool {
        self.relay.connect_failed_ms_ago(leader).is_some()
    }

    /// A problem that only an operator can solve, described for the operator; empty if there is none.
    pub fn alarm(&self) -> String {
        self.member().map(|member| member.engine.alarm()).unwrap_or_default()
    }

    pub fn thumbnails(&self) -> &ThumbnailCache {
        &self.thumbnails
    }

    pub fn uploads(&self) -> &Uploads {
        &self.uploads
    }

    /// Resolves once the node is about to stop. It still serves, but clients should move to another one.
    pub async fn leaving(&self) {
        self.shutdown.leaving().await;
    }

    /// Tells the node's tasks to stop, without waiting for them.
    pub fn stop(&self) {
        self.shutdown.stop();
    }

    pub fn is_stopping(&self) -> bool {
        self.shutdown.is_stopping()
    }

    /// Resolves once the node begins to stop.
    pub async fn stopped(&self) {
        self.shutdown.stopped().await;
    }

    /// Resolves once the process has to start anew, as after a power cut.
    pub async fn restart_requested(&self) {
        self.shutdown.restart_requested().await;
    }

    /// The message for the owner of a board that was removed from its cluster.
    pub(crate) fn removed_message(&self) -> String {
        let removed =
            format!("this board was removed from its cluster: to add it again, {}", self.how_to_rejoin());
        let Some(recovered) = self.removal.recovered_node() else { return removed };

        let name = self.book.nodes.name_of(recovered).unwrap_or_else(|| recovered.to_string());
        format!(
            "{removed}. The cluster was recovered on {name}, and may lack files that `sudo rusty-kv backup --stale DIR` \
             saves here. To go on with the old boards instead, switch {name} off"
        )
    }

    /// Instructions for making a board that belongs to a cluster join one as a new node.
    fn how_to_rejoin(&self) -> String {
        match self.tls.current() {
            Some(_) => {
                "run `sudo rusty-kv token new` on a member, and the command that it prints on this board"
                    .into()
            }
            None => self.how_to_start_blank(),
        }
    }

    /// Instructions for giving a board a blank node by hand.
    pub(crate) fn how_to_start_blank(&self) -> String {
        format!(
            "stop its node, move {} away, start it, and run `sudo rusty-kv cluster join TOKEN`: the board \
             then is a new one",
            self.config.data_dir.display()
        )
    }
}
