//! The state that the commands of one connection share (`Session`), and that all connections share
//! (`FtpServer`).

use std::{
    net::IpAddr,
    sync::{Arc, Mutex, atomic::AtomicUsize},
};

use store::{AccessKey, AccessRole, Handle, Key, Principal, Store};
use tokio::time::Instant;

use crate::{
    error::FtpError,
    paths::RootFolder,
    rejections::RejectionLog,
    session_files::{SentFile, SessionFiles},
};

/// The state that all connections share.
pub struct FtpServer {
    pub store: Store,
    /// Counts the requests for a passive port, so that the ports are used in turn.
    pub port_counter: AtomicUsize,
    pub rejections: RejectionLog,
}

/// A client that has logged in.
#[derive(Clone, Debug)]
pub struct User {
    pub key: AccessKey,
    pub root: RootFolder,
}

impl User {
    pub fn new(key: AccessKey) -> User {
        let root = RootFolder::of(&key.prefix);
        User { key, root }
    }

    /// Returns whether the user has the role `add`, and so sees only the files that its session has sent.
    pub fn only_adds(&self) -> bool {
        self.key.role == AccessRole::Add
    }

    /// Returns whether `folder` could contain keys under the prefix of the access key.
    pub fn reaches(&self, folder: &[u8]) -> bool {
        let prefix = &self.key.prefix;
        folder.starts_with(prefix) || prefix.starts_with(folder)
    }
}

/// The state that the commands of one control connection share.
pub struct Session {
    pub server: Arc<FtpServer>,
    /// The client's address. An IPv4-mapped address is stored as plain IPv4.
    pub from: IpAddr,
    pub session_files: Mutex<SessionFiles>,
}

impl FtpServer {
    pub fn new(store: Store) -> FtpServer {
        FtpServer { store, port_counter: AtomicUsize::default(), rejections: RejectionLog::default() }
    }
}

impl Session {
    pub fn new(server: Arc<FtpServer>, from: IpAddr) -> Session {
        Session { server, from: from.to_canonical(), session_files: Mutex::default() }
    }

    /// Returns a store handle with the user's rights, for one command. Fails if the access key has been
    /// revoked or rotated since the login.
    pub async fn admit(&self, user: &User) -> Result<Handle, FtpError> {
        let keyring = self.server.store.keyring(self.from).await?;
        match keyring.find(&user.key.id).await? {
            Some(key) if key == user.key => Ok(keyring.handle(key)),
            Some(_) => Err(FtpError::new(550, "the access key has a new secret; log in again")),
            None => Err(FtpError::new(550, "the access key was revoked")),
        }
    }

    /// Returns the file that the client has recently sent under this name, on this connection.
    pub fn sent(&self, name: &Key) -> Option<SentFile> {
        self.session_files.lock().unwrap().find(name, Instant::now()).cloned()
    }

    /// Returns the piece that the client has sent under this name, if it is still stored unchanged.
    pub async fn piece(&self, store: &Handle, name: &Key) -> Result<Option<SentFile>, FtpError> {
        let Some(piece) = self.sent(name).filter(|sent| sent.is_piece) else { return Ok(None) };
        let head = store.existing(&piece.key).await?;
        Ok(head.is_some_and(|head| head.meta.modified == piece.revision).then_some(piece))
    }

    pub fn record_sent(&self, file: SentFile) {
        self.session_files.lock().unwrap().insert(file, Instant::now());
    }

    /// Removes a file from the session's records. The stored file is not affected.
    pub fn forget(&self, name: &Key) {
        self.session_files.lock().unwrap().forget(name);
    }

    /// Counts a refusal for the alert about refused cameras.
    pub fn record_refusal(&self, key: &AccessKey, target: Option<&Key>, error: &FtpError) {
        let target = target.map(Key::as_bytes).unwrap_or_default();
        let cause = format!("FTP {}: {}", error.code, error.why);
        store::record_refusal(self.server.store.node(), &Principal::Key(key.clone()), target, &cause);
    }
}
