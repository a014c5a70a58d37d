//! What the commands of one connection share, and what all connections share.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, atomic::AtomicUsize},
    time::Duration,
};

use node::Node;
use store::{AccessKey, AccessRole, Handle, Key, Meta, Store, WallTime};
use tokio::time::Instant;

use crate::{
    error::FtpError,
    own::{Own, OwnFile},
    paths::Root,
};

/// The log has the same reason for the same access key once in this time, however often its client tries.
const LOG_PERIOD_MS: u64 = 60_000;
/// And no more lines than this.
const LOGGED_MAX: usize = 64;

/// What all connections share.
pub struct Server {
    pub store: Store,
    /// How many ports were opened for files.
    pub ports: AtomicUsize,
    /// When the log last had a reason for an access key.
    logged: Mutex<BTreeMap<(String, String), Instant>>,
}

/// A client that has logged in.
#[derive(Clone, Debug)]
pub struct User {
    pub key: AccessKey,
    pub root: Root,
}

impl User {
    pub fn new(key: AccessKey) -> User {
        let root = Root::of(&key.prefix);
        User { key, root }
    }

    /// Whether it sees nothing but what it has stored itself.
    pub fn only_adds(&self) -> bool {
        self.key.role == AccessRole::Add
    }

    /// Whether some keys of the access key are in this folder, or could be.
    pub fn reaches(&self, folder: &[u8]) -> bool {
        let own = &self.key.prefix;
        folder.starts_with(own) || own.starts_with(folder)
    }
}

pub struct Session {
    pub server: Arc<Server>,
    pub from: IpAddr,
    pub own: Mutex<Own>,
}

impl Server {
    pub fn new(node: Arc<Node>) -> Server {
        Server { store: Store::new(node), ports: AtomicUsize::default(), logged: Mutex::default() }
    }

    /// Logs why a client fails: a camera shows its replies to nobody.
    pub fn log_failure(&self, id: &str, from: IpAddr, why: &str) {
        let (mut logged, now) = (self.logged.lock().unwrap(), Instant::now());
        logged.retain(|_, at| now - *at < Duration::from_millis(LOG_PERIOD_MS));
        let line = (id.to_owned(), why.to_owned());
        if logged.len() < LOGGED_MAX && !logged.contains_key(&line) {
            logged.insert(line, now);
            log::warn!(access_key = id, address:% = from, reason = why; "an FTP client failed");
        }
    }
}

impl Session {
    pub fn new(server: Arc<Server>, from: IpAddr) -> Session {
        Session { server, from: from.to_canonical(), own: Mutex::default() }
    }

    /// Begins a command. Fails if the user's access key has been revoked since the login.
    pub async fn admit(&self, user: &User) -> Result<Handle, FtpError> {
        let keyring = self.server.store.keyring().await?;
        match keyring.find(&user.key.id).await? {
            Some(key) if key == user.key => Ok(keyring.handle(key)),
            _ => Err(FtpError::new(550, "the access key was revoked")),
        }
    }

    /// The revision of a file that this connection has stored recently.
    pub fn own_revision(&self, key: &Key) -> Option<u64> {
        self.own.lock().unwrap().find(key.as_bytes(), Instant::now()).map(|own| own.revision)
    }

    pub fn note_own(&self, key: &Key, meta: Meta, written: WallTime) {
        let file =
            OwnFile { key: key.as_bytes().to_vec(), revision: meta.modified, size: meta.size, written };
        self.own.lock().unwrap().note(file, Instant::now());
    }
}
