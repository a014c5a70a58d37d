//! The revoked logins as this node has applied them, and the open connections of all other logins.
//!
//! The apply thread adds a revocation before it reports the entry as applied. So a connection is marked for closing
//! before any read or watch on it can see a later write.
//!
//! The listener looks up the login of each new connection here, so no service has to check it again.

use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard, PoisonError},
};

use replica::state::{self, LOGIN_RECORDS_MAX};
use storage::StateStore;
use tokio::sync::oneshot;

/// The limit on revoked ids in memory. Up to it, `load` keeps even the ids that the state has dropped.
const REVOKED_MAX: usize = 2 * LOGIN_RECORDS_MAX;

#[derive(Debug, Default)]
pub struct Revocations(Mutex<RevocationState>);

#[derive(Debug, Default)]
struct RevocationState {
    /// Whether the revocations have been read from the state. Until then no login is accepted.
    is_known: bool,
    revoked: BTreeSet<u64>,
    /// The login id of each connection, with a sender whose drop ends the connection. The listener's limit on
    /// connections bounds the length.
    connections: Vec<(u64, oneshot::Sender<()>)>,
}

/// Whether a login may use a connection.
#[derive(Debug)]
pub enum LoginStatus {
    /// The login may use the connection until the receiver resolves, which signals its revocation.
    Allowed(oneshot::Receiver<()>),
    Revoked,
    /// This node cannot read its revocations.
    Unknown,
}

impl Revocations {
    /// Checks the login `id` of a new connection. If it is allowed, registers the connection so that a
    /// revocation ends it.
    pub fn connect(&self, id: u64) -> LoginStatus {
        let mut inner = self.inner();
        if inner.revoked.contains(&id) {
            return LoginStatus::Revoked;
        }
        if !inner.is_known {
            return LoginStatus::Unknown;
        }

        let (sender, receiver) = oneshot::channel();
        inner.connections.retain(|(_, sender)| !sender.is_closed());
        inner.connections.push((id, sender));
        LoginStatus::Allowed(receiver)
    }

    /// Returns whether this node knows the login to be revoked.
    pub fn contains(&self, id: u64) -> bool {
        self.inner().revoked.contains(&id)
    }

    /// The logins that have an open connection.
    pub(crate) fn connected(&self) -> BTreeSet<u64> {
        self.inner().connections.iter().filter(|(_, sender)| !sender.is_closed()).map(|(id, _)| *id).collect()
    }

    /// Refuses these logins from now on, and ends their connections.
    pub(crate) fn add(&self, ids: impl IntoIterator<Item = u64>) {
        let RevocationState { revoked, connections, .. } = &mut *self.inner();
        revoked.extend(ids);
        connections.retain(|(id, _)| !revoked.contains(id));
    }

    /// Adds the revocations of a state. Blocks on the disk.
    pub(crate) fn load(&self, state: &dyn StateStore) -> Result<(), replica::Error> {
        let logins = state::logins(state)?.into_iter();
        let ids: BTreeSet<u64> =
            logins.filter(|login| login.revoked.is_some()).map(|login| login.id).collect();
        self.add(ids.iter().copied());

        let mut inner = self.inner();
        if inner.revoked.len() > REVOKED_MAX {
            inner.revoked = ids;
        }
        inner.is_known = true;
        Ok(())
    }

    fn inner(&self) -> MutexGuard<'_, RevocationState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use storage::MemState;
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn revocation_ends_only_the_connections_of_its_login() {
        let revocations = Revocations::default();
        assert!(matches!(revocations.connect(1), LoginStatus::Unknown));

        revocations.load(&MemState::new()).unwrap();
        let (LoginStatus::Allowed(mut one), LoginStatus::Allowed(mut two)) =
            (revocations.connect(1), revocations.connect(2))
        else {
            panic!("nothing is revoked yet");
        };

        revocations.add([1]);
        assert_eq!((one.try_recv(), two.try_recv()), (Err(TryRecvError::Closed), Err(TryRecvError::Empty)));
        assert_eq!(revocations.connected(), [2].into());

        revocations.load(&MemState::new()).unwrap();
        assert!(matches!(revocations.connect(1), LoginStatus::Revoked), "an older state takes nothing back");
    }
}
