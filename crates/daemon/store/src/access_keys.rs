//! Authenticates the clients of HTTP and FTP by their access keys, and lets administrators manage those keys.

use std::net::IpAddr;

use node::{
    access::web::session_token::new_login,
    clock::now,
    engine::requests::{blocking, fate_unknown, patient_read_barrier},
};
use replica::{
    Operation, WallTime,
    state::{self, AccessChange, AccessKey, BrowserLogin, Credential, Logout, Logouts, NewSecret, Rotation},
};
use tokio::time::Instant;

use crate::{
    error::{Error, Result, has_changed},
    handle::{Handle, Store},
    principal::Principal,
};

/// When an access key was last used, and when its secret was last replaced.
pub struct KeyActivity {
    /// The first use on the last day on which the key was used.
    pub last_use: Option<WallTime>,
    pub last_rotation: Option<Rotation>,
}

/// An access key with its new secret.
pub struct RotatedKey {
    pub key: AccessKey,
    /// The name of the camera that uses the key, if any.
    pub camera: Option<String>,
}

/// The lookups that a listener may make before it has authenticated a request.
#[derive(Clone)]
pub struct Keyring {
    pub(crate) store: Store,
    /// The client's address; `None` for a local keyring.
    remote: Option<IpAddr>,
    started: Instant,
    has_passed_barrier: bool,
}

impl Store {
    /// Begins a request with an access key, for the client at `from`. Waits for a read barrier, so a revoked key
    /// is never accepted.
    pub async fn keyring(&self, from: IpAddr) -> Result<Keyring> {
        let keyring = self.local_keyring();
        patient_read_barrier(&self.node).await?;
        Ok(Keyring { remote: Some(from), has_passed_barrier: true, ..keyring })
    }

    /// Returns a keyring with the access keys as this node last saw them. It works without a quorum, and may
    /// be stale.
    pub fn local_keyring(&self) -> Keyring {
        Keyring { store: self.clone(), remote: None, started: Instant::now(), has_passed_barrier: false }
    }
}

impl Keyring {
    /// Returns whether the keyring may lack a revocation or a logout, because it has passed no read barrier.
    pub fn may_be_stale(&self) -> bool {
        !self.has_passed_barrier
    }

    pub async fn all(&self) -> Result<Vec<AccessKey>> {
        let state = self.store.node.state();
        Ok(blocking(move || state::access_keys(&*state)).await?)
    }

    pub async fn find(&self, id: &str) -> Result<Option<AccessKey>> {
        let state = self.store.node.state();
        let id = id.to_owned();
        Ok(blocking(move || state::access_key(&*state, &id)).await?)
    }

    /// Returns the access key with this id if the secret is right. Otherwise returns `None` after a delay,
    /// which slows down guessing from the address `from`.
    pub async fn verify(&self, id: &str, secret: &str, from: IpAddr) -> Result<Option<AccessKey>> {
        let key = self.verify_without_delay(id, secret).await?;
        if key.is_none() {
            self.store.node.tls().record_refusal(from, "a wrong access key or secret");
            self.store.verifier.delay(from).await;
        }
        Ok(key)
    }

    /// Like [`Keyring::verify`], but without the delay. The result must therefore never reach a client.
    pub(crate) async fn verify_without_delay(&self, id: &str, secret: &str) -> Result<Option<AccessKey>> {
        let key = self.find(id).await?.filter(|key| self.store.verifier.matches_secret(key, secret));
        Ok(key.inspect(|key| self.record_use(key)))
    }

    /// Logs that the client at `from` has sent the secret of `key` unencrypted, which that key does not allow.
    /// Returns the advice for the client.
    pub fn report_exposed(&self, key: &AccessKey, from: IpAddr) -> String {
        self.store.verifier.log_exposed(key, from);
        format!("Others may have read its secret now: replace it with `rusty-kv key rotate {}`", key.id)
    }

    /// Records that a client has authenticated with `key`, without waiting. [`Keyring::verify`] and
    /// [`Keyring::handle`] do so themselves.
    pub fn record_use(&self, key: &AccessKey) {
        self.store.node.uses().record_key(&key.id);
    }

    /// Returns the id for a browser that logs in with `key` now.
    pub async fn new_browser_login(&self, key: &AccessKey) -> Result<BrowserLogin> {
        Ok(new_login(&self.logouts(key).await?)?)
    }

    /// Returns the browser logins of `key` that have ended.
    pub async fn logouts(&self, key: &AccessKey) -> Result<Logouts> {
        let state = self.store.node.state();
        let id = key.id.clone();
        Ok(blocking(move || state::logouts(&*state, &id)).await?)
    }

    /// Ends a browser login of `key` at all boards. The caller must have verified the token that names the
    /// login. Every role may log out, also on full disks.
    pub async fn log_out(&self, key: AccessKey, logout: Logout) -> Result<()> {
        let logouts = Logouts { recent: vec![logout], ..Logouts::default() };
        let change = AccessChange::LogOut { id: key.id.clone(), logouts, now: now() };
        has_changed(self.handle(key).commit(Operation::Access(change), None).await?).map(drop)
    }

    /// Returns whether a bucket exists, without checking permissions. S3 needs this to find out how a request
    /// is addressed.
    pub async fn has_bucket(&self, name: &str) -> Result<bool> {
        let state = self.store.node.state();
        let name = name.to_owned();
        Ok(blocking(move || state::bucket(&*state, &name)).await?.is_some())
    }

    /// Returns the handle for the rest of the request, which inherits the read barrier. `key` must come from
    /// this keyring, and the client must have proven that it knows the secret.
    pub fn handle(&self, key: AccessKey) -> Handle {
        self.record_use(&key);
        Handle::new(&self.store, Principal::Key(key), self.remote, self.started, self.has_passed_barrier)
    }
}

/// Access keys can open any prefix, so only administrators see and change them.
impl Handle {
    pub async fn access_keys(&self) -> Result<Vec<AccessKey>> {
        self.principal().check_admin()?;
        self.view(|view| Ok(state::access_keys(view.state)?)).await
    }

    /// Returns all access keys, and their activity in the same order.
    pub async fn access_keys_with_activity(&self) -> Result<(Vec<AccessKey>, Vec<KeyActivity>)> {
        self.principal().check_admin()?;

        self.view(|view| {
            let keys = state::access_keys(view.state)?;
            let mut activity = Vec::new();
            for key in &keys {
                let last_use = state::last_use(view.state, &Credential::AccessKey(key.id.clone()))?;
                activity.push(KeyActivity {
                    last_use,
                    last_rotation: state::last_rotation(view.state, &key.id)?,
                });
            }
            Ok((keys, activity))
        })
        .await
    }

    /// Adds an access key. Returns false if another access key has its id.
    pub async fn add_access_key(&self, key: AccessKey) -> Result<bool> {
        self.change_access(AccessChange::Add(key)).await
    }

    /// Revokes an access key. Returns false if there is no such access key.
    pub async fn revoke_access_key(&self, id: String) -> Result<bool> {
        self.change_access(AccessChange::Revoke { id }).await
    }

    /// Replaces the secret of a key that has been rotated `rotations` times so far. A retry with the same
    /// `request` returns the secret of the first attempt.
    ///
    /// Returns `None` if the key is gone, or if another request has rotated it.
    pub async fn rotate_access_key(
        &self,
        id: String,
        secret: String,
        rotations: u64,
        request: u64,
    ) -> Result<Option<RotatedKey>> {
        self.principal().check_admin()?;

        let rotation = Rotation { number: rotations.saturating_add(1), request, at: now() };
        let change = AccessChange::Rotate { id: id.clone(), secret: NewSecret(secret), rotation };
        let is_rotated = self.change_access(change).await?;

        let read = self.view(move |view| {
            // Read the key before its rotation, so that another rotation between the two reads cannot reveal
            // its secret.
            let key = state::access_key(view.state, &id)?;
            let is_own = state::last_rotation(view.state, &id)?.is_some_and(|last| last.request == request);
            let camera = state::cameras(view.state)?.into_iter().find(|camera| camera.key_id == id);
            if !is_own {
                return Ok(None);
            }
            Ok(key.map(|key| RotatedKey { key, camera: camera.map(|camera| camera.name) }))
        });

        match read.await {
            // The entry has taken effect, so a failed read must not be reported as "not executed".
            Err(_) if is_rotated => Err(Error::Node(fate_unknown())),
            result => result,
        }
    }

    /// Commits a change, for administrators only. Returns whether it changed anything.
    pub(crate) async fn change_access(&self, change: AccessChange) -> Result<bool> {
        self.principal().check_admin()?;
        has_changed(self.commit(Operation::Access(change), None).await?)
    }
}
