//! The sessions and the connection that a node reuses when it relays its clients' writes to the leader.
//!
//! A session lets the state recognize a retried write by its *stamp* (session id and serial number), so that
//! the write executes once.

use std::sync::{Arc, Mutex};

use dial::Channel;
use proto::v1::{Reason, raft_client::RaftClient};
use raft::{Index, NodeId};
use replica::Stamp;
use tokio::sync::{OnceCell, Semaphore};

use super::{address_book::Address, relay_stream::RelayStream};
use crate::{Error, error::not_executed};

/// Idle sessions kept for later writes. The state remembers 10,000, and each new one beyond that evicts
/// another.
const SESSIONS_KEPT_MAX: usize = 1_024;
/// Writes of gRPC clients that are relayed at a time. Further ones are refused. The other sessions are for
/// HTTP and FTP.
const CALLS_MAX: usize = 768;

/// The resources that this node's relayed writes share.
#[derive(Debug)]
pub struct Relay {
    /// The last stamp of each idle session.
    sessions: Mutex<Vec<Stamp>>,
    /// One permit for each write of a gRPC client that may be relayed at a time.
    pub calls: Arc<Semaphore>,
    pub leader: Mutex<Option<Arc<LeaderConnection>>>,
    /// Held during a dial, so that hundreds of writes share one new connection.
    pub dialing: tokio::sync::Mutex<()>,
    /// The leader and the time, if the last attempt to connect to a leader has failed.
    pub failed_connect: Mutex<Option<(NodeId, tokio::time::Instant)>>,
}

#[derive(Debug)]
pub struct LeaderConnection {
    pub leader: NodeId,
    pub address: Address,
    pub client: RaftClient<Channel>,
    /// The stream that carries the writes. The first write opens it.
    pub stream: OnceCell<RelayStream>,
}

/// A session that is borrowed for one write. It becomes idle again when dropped.
///
/// The session is reused even if the write was abandoned. That is safe: once the state has applied a later
/// write of the session, it never applies the abandoned one.
pub struct Session<'a> {
    relay: &'a Relay,
    pub stamp: Stamp,
}

impl Default for Relay {
    fn default() -> Relay {
        Relay {
            sessions: Mutex::default(),
            calls: Arc::new(Semaphore::new(CALLS_MAX)),
            leader: Mutex::default(),
            dialing: tokio::sync::Mutex::default(),
            failed_connect: Mutex::default(),
        }
    }
}

impl Relay {
    /// Returns the cached connection if it leads to `leader` and its stream has not broken.
    pub fn connection_to(&self, leader: NodeId) -> Option<Arc<LeaderConnection>> {
        let is_broken =
            |connection: &LeaderConnection| connection.stream.get().is_some_and(RelayStream::is_broken);
        self.leader
            .lock()
            .unwrap()
            .clone()
            .filter(|connection| connection.leader == leader && !is_broken(connection))
    }

    /// Forgets a connection that has failed, unless another one has replaced it.
    pub fn discard(&self, connection: &Arc<LeaderConnection>) {
        self.leader.lock().unwrap().take_if(|current| Arc::ptr_eq(current, connection));
    }

    /// Returns the time since the last attempt to connect to this leader, if that has failed.
    pub fn connect_failed_ms_ago(&self, leader: NodeId) -> Option<u64> {
        let (id, at) = (*self.failed_connect.lock().unwrap())?;
        (id == leader).then(|| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    /// Borrows an idle session, or opens a new one at this applied index.
    pub fn session(&self, applied: Index) -> Result<Session<'_>, Error> {
        let stamp = match self.sessions.lock().unwrap().pop() {
            Some(last) => Stamp { serial: last.serial + 1, ..last },
            None => first_stamp(applied)?,
        };
        Ok(Session { relay: self, stamp })
    }
}

impl Session<'_> {
    /// Replaces a session that the state has evicted.
    pub fn reopen(&mut self, applied: Index) -> Result<(), Error> {
        self.stamp = first_stamp(applied)?;
        Ok(())
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        let mut idle = self.relay.sessions.lock().unwrap();
        if idle.len() < SESSIONS_KEPT_MAX {
            idle.push(self.stamp);
        }
    }
}

/// Returns the first stamp of a new session with a random id.
fn first_stamp(opened: Index) -> Result<Stamp, Error> {
    let session = getrandom::u64().map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;
    Ok(Stamp { session, opened, serial: 1 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bursts_reuse_their_sessions_up_to_the_limit() {
        let relay = Relay::default();
        let opened_by = |writes| {
            let burst = Vec::from_iter((0..writes).map(|_| relay.session(7).unwrap()));
            burst.iter().filter(|session| session.stamp.serial == 1).count()
        };
        assert_eq!([opened_by(500), opened_by(500)], [500, 0]);
        opened_by(SESSIONS_KEPT_MAX + 1);
        assert_eq!(opened_by(SESSIONS_KEPT_MAX + 1), 1);
    }
}
