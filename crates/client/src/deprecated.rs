//! Keeps the names from earlier releases working, for methods and for items at the crate's root.
//!
//! The old names of functions in public modules are at the end of those modules. The programs in this crate's
//! `tests/released` use them all.

use std::time::Duration;

use proto::v1::StatusResponse;

use crate::{
    AddressCache, Answer, Client, ClusterId, Error, Lock, LockQueue, Login, Logins, Snapshot, matches_cluster,
};

// Enums are re-exported, because variants cannot be imported through a type alias.
#[doc(hidden)]
#[deprecated(note = "renamed to `NodeError`")]
pub use crate::NodeError as Miss;
#[doc(hidden)]
#[deprecated(note = "renamed to `SnapshotError`")]
pub use crate::SnapshotError as Lapse;

#[deprecated(note = "renamed to `AddressCache`")]
pub type Memory = AddressCache;

#[deprecated(note = "renamed to `Snapshot`")]
pub type Moment = Snapshot;

#[deprecated(note = "renamed to `matches_cluster`")]
#[doc(hidden)]
pub fn is_meant(wanted: Option<&str>, name: &str, id: Option<ClusterId>) -> bool {
    matches_cluster(wanted, name, id)
}

impl Client {
    #[deprecated(note = "renamed to `identify_nodes`")]
    pub async fn meet(&self, time: Duration) {
        self.identify_nodes(time).await
    }

    #[deprecated(note = "renamed to `ambiguity`")]
    pub fn several(&self) -> Option<Error> {
        self.ambiguity()
    }
}

impl Lock {
    #[deprecated(note = "renamed to `expiring`")]
    pub async fn endangered(&self) {
        self.expiring().await
    }

    #[deprecated(note = "renamed to `expired`")]
    pub async fn over(&self) {
        self.expired().await
    }

    #[deprecated(note = "renamed to `release`")]
    pub async fn free(self) -> Result<(), Error> {
        self.release().await
    }
}

impl LockQueue {
    #[deprecated(note = "renamed to `acquire`")]
    pub async fn ask(&mut self, timeout: Duration) -> Result<Answer, Error> {
        self.acquire(timeout).await
    }
}

impl Login {
    #[deprecated(note = "renamed to `readable_key`")]
    #[doc(hidden)]
    pub fn some_key(&self) -> Vec<u8> {
        self.readable_key()
    }

    #[deprecated(note = "renamed to `needs_renewal`")]
    pub fn is_to_be_renewed(&self, status: &StatusResponse) -> bool {
        self.needs_renewal(status)
    }

    #[deprecated(note = "renamed to `is_signed_by`")]
    pub fn is_of(&self, authority: &[u8]) -> bool {
        self.is_signed_by(authority)
    }
}

impl Logins {
    #[deprecated(note = "renamed to `matching`")]
    pub fn meant(&self, wanted: Option<&str>) -> Result<Vec<Login>, Error> {
        self.matching(wanted)
    }
}
