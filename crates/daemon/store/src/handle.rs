//! The `Store` of a listener, and the `Handle` through which one request reads and writes it.
//!
//! This file has the steps that the operations share: the read barrier, the permission checks of writes, and
//! the route to the leader. A *stamp* identifies a write within a session, so that a retry executes once.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use node::{
    Node,
    access::security::caller::Caller,
    clock,
    cluster::membership::features::require_level,
    data::{
        media::{self, StoredValue},
        objects::{self, ConfirmedBlob, Proposal},
    },
    engine::requests::{blocking, member, not_leader, patient_read_barrier, read_barrier},
};
use replica::{
    Command, Condition, Key, Metadata, Operation, Origin, Stamp, Value,
    state::{Media, Outcome},
};
use tokio::{
    sync::{OnceCell, Semaphore},
    time::Instant,
};

use crate::{
    camera_picture::{CameraPicture, is_camera},
    error::Result,
    lookups::{Lookup, LookupBatcher},
    principal::{Access, Principal},
    secrets::SecretVerifier,
    upload_ids::UploadIds,
    view::View,
};

/// The maximum number of large values that one listener sends to its clients at a time, unless it has
/// a limit of its own.
const DOWNLOADS_MAX: usize = 24;

/// A listener's entry point to the node's data. Cheap to clone.
///
/// Each listener has its own store, so that the slow clients of one protocol do not block another protocol.
#[derive(Clone)]
pub struct Store {
    pub(crate) node: Arc<Node>,
    /// The permits for downloads of large values.
    pub(crate) downloads: Arc<Semaphore>,
    pub(crate) upload_ids: Arc<OnceCell<UploadIds>>,
    pub(crate) verifier: Arc<SecretVerifier>,
    pub(crate) lookups: Arc<LookupBatcher>,
}

impl Store {
    pub fn new(node: Arc<Node>) -> Store {
        Store {
            node,
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
            upload_ids: Arc::default(),
            verifier: Arc::default(),
            lookups: Arc::default(),
        }
    }

    /// Creates a store for another listener. It has its own limits, among them `downloads_max`, but shares
    /// the count of wrong secrets.
    pub fn for_listener(&self, downloads_max: usize) -> Store {
        let downloads = Arc::new(Semaphore::new(downloads_max));
        Store { downloads, verifier: self.verifier.clone(), ..Store::new(self.node.clone()) }
    }

    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Begins a request of a gRPC client. The handle for an access key comes from a [`crate::Keyring`].
    pub fn handle(&self, caller: Caller) -> Handle {
        let remote = caller.remote.map(|remote| remote.ip());
        Handle::new(self, Principal::Caller(caller), remote, Instant::now(), false)
    }

    /// Starts one lookup for each key. The caller must have checked the permissions, and passed a read barrier that
    /// began after the reads arrived.
    pub fn look_up(&self, keys: Vec<Key>) -> Vec<Lookup> {
        self.lookups.start(self.node.state(), keys)
    }
}

/// How a write reaches the leader.
#[derive(Clone, Copy)]
pub(crate) enum WriteRoute {
    /// This node forwards the write, and retries it with a stamp of its own.
    Relayed,
    /// This node must lead when the write begins. The client follows redirects, and retries with this stamp.
    Direct(Option<Stamp>),
    /// For a gRPC call without a session. If this node does not lead, it relays the write until the caller's
    /// deadline.
    Plain(Option<Instant>),
}

/// The store as one principal sees it during one request.
pub struct Handle {
    pub(crate) store: Store,
    principal: Arc<Principal>,
    /// The client's address; `None` on the node's own socket, and for the node's own work.
    pub(crate) remote: Option<IpAddr>,
    pub(crate) route: WriteRoute,
    /// When the request began, for the latency metrics.
    pub(crate) started: Instant,
    /// A key and its revision; see [`Handle::owning`].
    pub(crate) owned_key: Option<(Key, u64)>,
    /// Whether a read barrier has passed since the request began and since its last write.
    has_passed_barrier: AtomicBool,
}

impl Clone for Handle {
    fn clone(&self) -> Handle {
        Handle {
            store: self.store.clone(),
            principal: self.principal.clone(),
            owned_key: self.owned_key.clone(),
            has_passed_barrier: self.has_passed_barrier.load(Ordering::Relaxed).into(),
            ..*self
        }
    }
}

impl Handle {
    pub(crate) fn new(
        store: &Store,
        principal: Principal,
        remote: Option<IpAddr>,
        started: Instant,
        has_passed_barrier: bool,
    ) -> Handle {
        Handle {
            store: store.clone(),
            principal: Arc::new(principal),
            remote,
            route: WriteRoute::Relayed,
            started,
            owned_key: None,
            has_passed_barrier: has_passed_barrier.into(),
        }
    }

    /// Adapts the handle to a client that finds the leader and retries by itself. Writes fail with a redirect
    /// unless this node leads, and transfers fail instead of waiting for a permit.
    pub fn at_leader(self, stamp: Option<Stamp>) -> Handle {
        Handle { route: WriteRoute::Direct(stamp), ..self }
    }

    /// Chooses the route for a gRPC write. A client with a session [finds the leader](Handle::at_leader)
    /// itself. The writes of other clients are relayed.
    pub fn for_call(self, stamp: Option<Stamp>, deadline: Option<Instant>) -> Handle {
        if stamp.is_some() {
            self.at_leader(stamp)
        } else {
            Handle { route: WriteRoute::Plain(deadline), ..self }
        }
    }

    /// Lets a principal that may only add keys also replace, copy and delete `key`, while the key has
    /// `revision`. `None` grants nothing.
    ///
    /// The caller vouches that the principal has just stored that value itself, or that the value is empty.
    pub fn owning(self, key: &Key, revision: Option<u64>) -> Handle {
        Handle { owned_key: revision.map(|revision| (key.clone(), revision)), ..self }
    }

    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    pub fn node(&self) -> &Arc<Node> {
        &self.store.node
    }

    /// Runs `read` on a thread that may block. Its lookups see every write that was acknowledged before the
    /// request began.
    pub async fn view<T: Send + 'static>(
        &self,
        read: impl FnOnce(View<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.barrier().await?;

        let node = self.node().clone();
        let principal = self.principal.clone();
        blocking(move || {
            let state = node.state();
            Ok(read(View { state: &*state, blobs: Some(&node.blobs().files), principal: &principal }))
        })
        .await?
    }

    /// Makes the next lookup see every write that was acknowledged until now.
    pub fn expire_barrier(&self) {
        self.has_passed_barrier.store(false, Ordering::Relaxed);
    }

    /// Waits for a read barrier, unless the handle has passed one that has not expired.
    pub(crate) async fn barrier(&self) -> Result<()> {
        if !self.has_passed_barrier.load(Ordering::Relaxed) {
            // A gRPC client tries again by itself, and at another node.
            match *self.principal {
                Principal::Key(_) => patient_read_barrier(self.node()).await?,
                Principal::Caller(_) => read_barrier(self.node()).await?,
            }
            self.has_passed_barrier.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Checks that the principal may store a value at `key`. The right to add suffices if `condition` rules
    /// out replacing a value.
    pub(crate) fn check_put(&self, key: &Key, condition: Condition) -> Result<()> {
        match condition {
            Condition::Absent => self.principal.check(Access::Add, key.as_bytes()),
            _ => self.check_change(key, condition),
        }
    }

    /// Checks that the principal may replace or delete `key`. The right to add suffices if `condition` names
    /// the revision that the handle owns.
    pub(crate) fn check_change(&self, key: &Key, condition: Condition) -> Result<()> {
        let is_own = self.owned_key.as_ref().is_some_and(|(owned_key, revision)| {
            owned_key == key && condition == Condition::Revision(*revision)
        });
        self.principal.check(if is_own { Access::Add } else { Access::Change }, key.as_bytes())
    }

    /// Returns whether a write to `key` counts as a camera's: the key is in the cameras' bucket, or the
    /// principal lacks the right to change it.
    pub(crate) fn is_camera(&self, key: &Key) -> bool {
        is_camera(&self.principal, key)
    }

    /// Fails with a redirect if the route is direct and this node does not lead. Call it before work that
    /// only the leader can finish.
    pub(crate) fn check_leader(&self) -> Result<()> {
        let node = self.node();
        let leader = member(node)?.engine.status().leader;
        match self.route {
            WriteRoute::Direct(_) if leader != Some(node.id()) => Err(not_leader(node, leader).into()),
            _ => Ok(()),
        }
    }

    /// Commits an operation whose permissions the caller has checked. `blob` is the blob that the operation
    /// refers to, if any.
    pub(crate) async fn commit(
        &self,
        operation: Operation,
        blob: Option<&mut ConfirmedBlob>,
    ) -> Result<Outcome> {
        let media = media::of_operation(&operation);
        self.commit_with_media(operation, media, blob).await
    }

    /// Classifies a stored value that is about to get `key` as a picture or a video, and determines its time.
    /// `from` has the value's former key and headers, whose time it may keep.
    ///
    /// Returns the metadata to store, and the `media` argument of `commit_with_media`.
    pub(crate) async fn classify_media(
        &self,
        from: Option<(Key, Metadata)>,
        key: &Key,
        mut metadata: Metadata,
        value: Value,
    ) -> Result<(Metadata, Option<Vec<(u16, Media)>>)> {
        let node = self.node().clone();
        let key = key.clone();
        let classify = move || {
            let state = node.state();
            let key = key.as_bytes();
            let stored = StoredValue { state: &*state, blobs: Some(&node.blobs().files), value: &value };
            let read = |at, length| stored.read(at, length);

            if let (Some((from, old)), Ok(key)) = (from, str::from_utf8(key)) {
                let from = (&*String::from_utf8_lossy(from.as_bytes()), &old);
                metadata = media::keep_time(from, key, media::keep_kind(from, key, metadata), &read);
            }

            let classification = media::decide(key, &metadata, &read).map(|media| (0, media));
            Ok((metadata, Some(Vec::from_iter(classification))))
        };
        Ok(blocking(classify).await?)
    }

    /// Sends an authorized operation to the leader along this handle's route, and returns its outcome. The
    /// handle's next read waits for a new barrier.
    ///
    /// Unlike [`Handle::commit`], it takes the classification of the value as a picture or video from the
    /// caller; see [`Origin::media`].
    pub(crate) async fn commit_with_media(
        &self,
        operation: Operation,
        media: Option<Vec<(u16, Media)>>,
        blob: Option<&mut ConfirmedBlob>,
    ) -> Result<Outcome> {
        self.commit_as(self.principal.check_admin().is_ok(), operation, media, blob).await
    }

    /// Like [`Handle::commit_with_media`], but the caller says whether the operation counts as an admin's.
    pub(crate) async fn commit_as(
        &self,
        is_admin: bool,
        operation: Operation,
        media: Option<Vec<(u16, Media)>>,
        blob: Option<&mut ConfirmedBlob>,
    ) -> Result<Outcome> {
        // The leader would refuse it too, but without naming the members that need an upgrade.
        require_level(self.node(), operation.spec().level).await?;

        let origin = Some(Origin { actor: self.principal.actor(), is_admin, at: clock::now(), media });

        let session = match self.route {
            WriteRoute::Direct(session) => session,
            WriteRoute::Relayed | WriteRoute::Plain(_) => None,
        };
        let node = self.node();
        let command = Command { session, operation, origin };
        let camera_picture = CameraPicture::of(&command, |key| self.is_camera(key));
        let proposal = Proposal::new(command);

        let outcome = match self.route {
            WriteRoute::Relayed => objects::write_proposal(node, proposal, blob).await,
            WriteRoute::Plain(deadline) => {
                objects::write_for_plain_client(node, proposal, blob, deadline).await
            }
            WriteRoute::Direct(_) => objects::write_for_direct_client(node, proposal, blob).await,
        };
        self.expire_barrier();

        if let (Some(picture), Ok(_)) = (camera_picture, &outcome) {
            picture.announce(node);
        }
        Ok(outcome?)
    }
}
