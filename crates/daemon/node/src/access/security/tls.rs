//! This node's credentials in a closed cluster, the TLS configurations made from them, and cluster time.
//! *Cluster time* is the time of day recorded in the log, against which certificates are checked.
//!
//! Invariants:
//! - credentials are durable before they are presented to anybody;
//! - refused callers are counted, and logged once for each address.

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use dial::Cause;
use raft::NodeId;
use tokio::{sync::watch, time::Instant};
use trust::{Clock, Credentials, Principal, UnixSecs};

use crate::{
    access::security::credentials::{CredentialsError, NodeCredentials},
    peers::address_book::Address,
};

/// How many refused addresses are logged; callers from further addresses are only counted.
const REFUSED_LOGGED_MAX: usize = 64;

/// The node's credentials and everything else that it needs in a closed cluster.
#[derive(Debug)]
pub struct Tls {
    path: PathBuf,
    configs: watch::Sender<Option<Arc<TlsConfigs>>>,
    /// The latest cluster time that this node has learned.
    time: Arc<AtomicU64>,
    /// When `time` last advanced.
    time_learned_at: Mutex<Instant>,
    /// Turns false for all connections accepted so far when an authority is no longer trusted.
    still_trusted: Mutex<watch::Sender<bool>>,
    /// Held while this node creates or joins a cluster, so that only one such request runs at a time.
    pub(crate) entering: tokio::sync::Mutex<()>,
    refused_count: AtomicU64,
    /// The addresses for which a refused caller has been logged.
    logged: Mutex<BTreeSet<IpAddr>>,
    /// The addresses for which a removed node has been logged.
    logged_removed: Mutex<BTreeSet<IpAddr>>,
}

/// The active credentials, with the TLS configurations made from them.
pub struct TlsConfigs {
    pub cluster_id: [u8; 16],
    pub credentials: NodeCredentials,
    /// Hash of the authority that signed the node's certificate.
    pub signer: [u8; 32],
    /// When this node started to trust these authorities; `None` if that was before this run.
    pub since: Option<Instant>,
    pub server: Arc<rustls::ServerConfig>,
    pub client: Arc<rustls::ClientConfig>,
}

impl std::fmt::Debug for TlsConfigs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Secured").field("credentials", &self.credentials).finish_non_exhaustive()
    }
}

impl Tls {
    /// Reads the credentials from the data directory, if there are any. Credentials of another node, which
    /// ran on this board before its disk lost its data, are set aside: the board has to join again.
    pub fn open(data_dir: &Path, id: NodeId) -> Result<Tls, CredentialsError> {
        let tls = Tls {
            path: data_dir.join("papers.toml"),
            configs: watch::Sender::new(None),
            time: Arc::default(),
            time_learned_at: Mutex::new(Instant::now()),
            still_trusted: Mutex::new(watch::Sender::new(true)),
            entering: tokio::sync::Mutex::default(),
            refused_count: AtomicU64::new(0),
            logged: Mutex::default(),
            logged_removed: Mutex::default(),
        };

        let credentials = NodeCredentials::read(&tls.path)?;
        let damaged = |why: trust::Error| CredentialsError::Damaged {
            path: tls.path.display().to_string(),
            why: why.to_string(),
        };

        if let Some(credentials) = &credentials
            && credentials.tls.subject().map_err(damaged)?.who != Principal::Node(id.0)
        {
            let set_aside = std::fs::rename(&tls.path, tls.path.with_extension("old"));
            set_aside
                .map_err(|error| CredentialsError::File { path: tls.path.display().to_string(), error })?;
            log::warn!(
                path:% = tls.path.display();
                "these credentials are of the node that this board was before; it is a new one, and joins \
                 again"
            );
            return Ok(tls);
        }

        if let Some(credentials) = credentials {
            tls.advance_time(credentials.time_s);
            let configs = TlsConfigs { since: None, ..tls.build_configs(credentials).map_err(damaged)? };
            tls.configs.send_replace(Some(Arc::new(configs)));
        }
        Ok(tls)
    }

    /// The active credentials; `None` outside a closed cluster.
    pub fn current(&self) -> Option<Arc<TlsConfigs>> {
        self.configs.borrow().clone()
    }

    /// Returns a flag that stays true until one of the authorities trusted now is no longer trusted.
    pub fn watch_trust(&self) -> watch::Receiver<bool> {
        self.still_trusted.lock().unwrap().subscribe()
    }

    pub fn watch(&self) -> watch::Receiver<Option<Arc<TlsConfigs>>> {
        self.configs.subscribe()
    }

    /// Writes the credentials durably, and then activates them. Blocks on the disk.
    pub fn install(&self, credentials: NodeCredentials) -> Result<(), CredentialsError> {
        let configs = self.build_configs(credentials)?;
        configs.credentials.write(&self.path)?;
        self.advance_time(configs.credentials.time_s);

        let previous = self.configs.send_replace(Some(Arc::new(configs)));
        let current = self.current().expect("just installed");
        let trusted = &current.credentials.tls.authorities;
        let keeps_all_authorities = previous.is_none_or(|previous| {
            previous.credentials.tls.authorities.iter().all(|authority| trusted.contains(authority))
        });
        if !keeps_all_authorities {
            // Connections accepted until now end, so that every caller proves its identity again.
            std::mem::replace(&mut *self.still_trusted.lock().unwrap(), watch::Sender::new(true))
                .send_replace(false);
        }
        Ok(())
    }

    /// The last known cluster time, in seconds since 1970.
    pub fn time(&self) -> UnixSecs {
        UnixSecs(self.time.load(Ordering::Relaxed))
    }

    /// Cluster time, including the time that has passed since it was learned. So a token that is valid for an
    /// hour expires within the hour, although the log advances less often.
    pub fn now(&self) -> UnixSecs {
        let elapsed_s = self.time_learned_at.lock().unwrap().elapsed().as_secs();
        UnixSecs(self.time().0.saturating_add(elapsed_s))
    }

    /// Time until the node's certificate expires, by cluster time; `None` outside a closed cluster.
    pub fn certificate_left_s(&self) -> Option<u64> {
        let expires_at = self.current()?.credentials.tls.expires().ok()?;
        Some(expires_at.0.saturating_sub(self.time().0))
    }

    /// Adopts the time from the log or from new credentials. Cluster time never goes backwards.
    pub fn advance_time(&self, time_s: u64) {
        if self.time.fetch_max(time_s, Ordering::Relaxed) < time_s {
            *self.time_learned_at.lock().unwrap() = Instant::now();
        }
    }

    /// Counts a caller that could not prove its identity.
    pub fn record_refusal(&self, address: IpAddr, why: &str) {
        self.refused_count.fetch_add(1, Ordering::Relaxed);
        if mark_logged(&self.logged, address) {
            log::warn!(address:%, reason = why; "refused a caller; more from this address are only counted");
        }
    }

    /// Counts a refused call from a removed node. It is logged apart from other refusals, so that a stray
    /// caller from the same address cannot hide it.
    pub fn refused_removed(&self, address: IpAddr) {
        self.refused_count.fetch_add(1, Ordering::Relaxed);
        if mark_logged(&self.logged_removed, address) {
            log::warn!(address:%; "refused a removed node; its further calls are only counted");
        }
    }

    /// Counts a failed outgoing connection if the other end could not prove to be a node of this cluster. An
    /// address that does not answer is not counted.
    pub fn refused_at(&self, address: &Address, cause: &Cause) {
        if matches!(cause, Cause::Untrusted(_) | Cause::NoCertificate)
            && let Ok(address) = address.to_string().parse::<SocketAddr>()
        {
            self.record_refusal(address.ip(), &cause.to_string());
        }
    }

    pub fn refused_count(&self) -> u64 {
        self.refused_count.load(Ordering::Relaxed)
    }

    fn clock(&self) -> Clock {
        let time = self.time.clone();
        Arc::new(move || UnixSecs(time.load(Ordering::Relaxed)))
    }

    fn build_configs(&self, credentials: NodeCredentials) -> Result<TlsConfigs, trust::Error> {
        let tls: &Credentials = &credentials.tls;
        let current = self.current();
        let with_same_authorities =
            current.filter(|current| current.credentials.tls.authorities == tls.authorities);
        let since = with_same_authorities.map_or_else(|| Some(Instant::now()), |current| current.since);

        Ok(TlsConfigs {
            cluster_id: tls.subject()?.cluster_id,
            signer: tls.signer()?,
            since,
            server: trust::server_config(tls, self.clock())?,
            client: trust::client_config(tls, self.clock())?,
            credentials,
        })
    }
}

/// Adds the address to `logged`, and returns whether to log it: false if it is known, or the set is full.
fn mark_logged(logged: &Mutex<BTreeSet<IpAddr>>, address: IpAddr) -> bool {
    let mut logged = logged.lock().unwrap();
    logged.len() < REFUSED_LOGGED_MAX && logged.insert(address)
}
