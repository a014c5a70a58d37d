//! Access keys: authentication with them, and their administration.

use node::requests::{blocking, read_barrier};
use replica::{
    Operation,
    state::{self, AccessChange, AccessKey},
};
use tokio::time::Instant;

use crate::{
    error::{Result, changed},
    handle::{Handle, Store},
    principal::Principal,
};

/// What a listener may look up before it knows who sends a request.
#[derive(Clone)]
pub struct Keyring {
    pub(crate) store: Store,
    started: Instant,
    is_current: bool,
}

impl Store {
    /// Begins a request with an access key. Waits for a read barrier, so a revoked key is never accepted.
    pub async fn keyring(&self) -> Result<Keyring> {
        let keyring = self.local_keyring();
        self.require_level(1).await?;
        read_barrier(&self.node).await?;
        Ok(Keyring { is_current: true, ..keyring })
    }

    /// The access keys as this node last saw them. It works without a quorum, and may be stale.
    pub fn local_keyring(&self) -> Keyring {
        Keyring { store: self.clone(), started: Instant::now(), is_current: false }
    }
}

impl Keyring {
    pub async fn all(&self) -> Result<Vec<AccessKey>> {
        let state = self.store.node.state();
        Ok(blocking(move || state::access_keys(&*state)).await?)
    }

    pub async fn find(&self, id: &str) -> Result<Option<AccessKey>> {
        let (state, id) = (self.store.node.state(), id.to_owned());
        Ok(blocking(move || state::access_key(&*state, &id)).await?)
    }

    /// The access key with this id, if the secret is right. A truncated secret is logged.
    pub async fn verify(&self, id: &str, secret: &str) -> Result<Option<AccessKey>> {
        Ok(self.find(id).await?.filter(|key| self.store.verifier.is_right(key, secret)))
    }

    /// For S3, which must find out how a request is addressed before it knows the bucket.
    pub async fn has_bucket(&self, name: &str) -> Result<bool> {
        let (state, name) = (self.store.node.state(), name.to_owned());
        Ok(blocking(move || state::bucket(&*state, &name)).await?.is_some())
    }

    /// Continues the request for a key from this keyring that the client has proven.
    pub fn handle(&self, key: AccessKey) -> Handle {
        Handle::new(&self.store, Principal::Key(key), self.started, self.is_current)
    }
}

/// Access keys can open any prefix, so only administrators see and change them.
impl Handle {
    pub async fn access_keys(&self) -> Result<Vec<AccessKey>> {
        self.principal().check_admin()?;
        self.store.keyring().await?.all().await
    }

    /// Returns false if another access key has its id.
    pub async fn add_access_key(&self, key: AccessKey) -> Result<bool> {
        self.change_access(AccessChange::Add(key)).await
    }

    /// Returns false if there is no such access key.
    pub async fn revoke_access_key(&self, id: String) -> Result<bool> {
        self.change_access(AccessChange::Revoke { id }).await
    }

    pub(crate) async fn change_access(&self, change: AccessChange) -> Result<bool> {
        self.principal().check_admin()?;
        self.store.require_level(1).await?;
        changed(self.commit(Operation::Access(change), None).await?)
    }
}
