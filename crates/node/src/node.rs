//! What the parts of a running node share.

use std::sync::{Arc, Mutex, OnceLock};

use config::{Config, Listen};
use raft::NodeId;
use storage::{Blobs, SpaceReport};
use tokio::sync::watch;

use crate::{
    backup::{LastBackup, Moments},
    blobs::Holdings,
    changes::Changes,
    engine::{Engine, active_state::ActiveState},
    fatal::Fatal,
    guard::{Guard, Guesses},
    healing::Turns,
    locks::Locks,
    membership::{board, features::Features, removal::Removal, unformed::Unformed},
    metrics::Counts,
    objects::Relay,
    peers::{Book, Identity, PROTOCOL_VERSION},
    repair::Damage,
    retention::Timekeeper,
    scrub::Scrub,
    snapshots::OfferedSnapshot,
    supervision::disk::Disk,
    thumbnails::Thumbnails,
};

/// Version shown to people and peers.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// One running node. The data directory is open; `member` is set as soon as the node belongs to a cluster.
pub struct Node {
    pub id: NodeId,
    /// A random number drawn at each start of the process.
    pub boot: u64,
    /// A hint that identifies the board, if one can be derived.
    pub board: Option<u64>,
    pub config: Config,
    /// The other nodes.
    pub book: Arc<Book>,
    pub blobs: Arc<Holdings>,
    pub state: ActiveState,
    /// What has changed lately.
    pub changes: Arc<Changes>,
    /// The frozen copy of the state that peers may fetch.
    pub offered: Arc<OfferedSnapshot>,
    /// What backups read.
    pub moments: Arc<Moments>,
    pub last_backup: LastBackup,
    pub fatal: Fatal,
    pub disk: Disk,
    pub counts: Arc<Counts>,
    /// This node's part in a closed cluster.
    pub guard: Guard,
    pub guesses: Guesses,
    pub unformed: Unformed,
    pub removal: Removal,
    pub features: Features,
    pub relay: Relay,
    pub locks: Locks,
    pub thumbnails: Thumbnails,
    pub timekeeper: Timekeeper,
    pub scrub: Scrub,
    pub damage: Damage,
    /// Whose turn it is to be given the state anew.
    pub turns: Turns,
    member: OnceLock<Member>,
    formed: watch::Sender<bool>,
    alarm: Mutex<String>,
    stopping: watch::Sender<bool>,
}

/// A node's part in a formed cluster.
pub struct Member {
    pub cluster_id: [u8; 16],
    pub engine: Engine,
}

/// What a node starts with.
pub struct Parts {
    pub id: NodeId,
    pub boot: u64,
    pub config: Config,
    pub book: Arc<Book>,
    pub blobs: Blobs,
    pub state: ActiveState,
    pub fatal: Fatal,
    pub room: SpaceReport,
    pub guard: Guard,
}

impl Node {
    pub fn new(parts: Parts) -> Node {
        Node {
            id: parts.id,
            boot: parts.boot,
            board: board::hint(&parts.config),
            blobs: Arc::new(Holdings::new(parts.blobs, parts.config.limits.uploads)),
            config: parts.config,
            book: parts.book,
            state: parts.state,
            changes: Arc::default(),
            offered: Arc::default(),
            moments: Arc::default(),
            last_backup: LastBackup::default(),
            fatal: parts.fatal,
            disk: Disk::new(parts.room),
            counts: Arc::default(),
            guard: parts.guard,
            guesses: Guesses::default(),
            unformed: Unformed::default(),
            removal: Removal::default(),
            features: Features::default(),
            relay: Relay::default(),
            locks: Locks::default(),
            thumbnails: Thumbnails::default(),
            timekeeper: Timekeeper::default(),
            scrub: Scrub::default(),
            damage: Damage::default(),
            turns: Turns::default(),
            member: OnceLock::new(),
            formed: watch::Sender::new(false),
            alarm: Mutex::default(),
            stopping: watch::Sender::new(false),
        }
    }

    /// `None` until the node belongs to a formed cluster.
    pub fn member(&self) -> Option<&Member> {
        self.member.get()
    }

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
    pub fn is_apart_from(&self, cluster_name: &str, cluster_id: Option<[u8; 16]>) -> bool {
        let ids = self.member().map(|member| member.cluster_id).zip(cluster_id);
        cluster_name != self.config.cluster_name.as_str() || ids.is_some_and(|(ours, theirs)| ours != theirs)
    }

    /// The addresses that the node listens on now.
    pub fn listen(&self) -> Listen {
        match self.guard.current() {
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

    pub fn formed(&self) -> watch::Receiver<bool> {
        self.formed.subscribe()
    }

    pub fn is_removed(&self) -> bool {
        self.removal.is_removed(|| self.is_led())
    }

    /// Whether this node leads or knows a leader.
    pub fn is_led(&self) -> bool {
        self.member().is_some_and(|member| member.engine.status().leader.is_some())
    }

    /// A problem that only people can solve, described for the operator; empty if there is none.
    pub fn alarm(&self) -> String {
        self.alarm.lock().unwrap().clone()
    }

    pub fn raise_alarm(&self, what: String) {
        *self.alarm.lock().unwrap() = what;
    }

    pub fn stop(&self) {
        self.stopping.send_replace(true);
    }

    pub fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }

    /// Resolves once the node is told to stop.
    pub async fn stopped(&self) {
        let mut stopping = self.stopping.subscribe();
        let _ = stopping.wait_for(|stopping| *stopping).await;
    }
}
