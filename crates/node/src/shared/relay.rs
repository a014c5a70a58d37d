//! What relayed writes reuse: sessions, and the connection to the leader.

use std::sync::Mutex;

use dial::Channel;
use proto::v1::{Reason, raft_client::RaftClient};
use raft::{Index, NodeId};
use replica::Stamp;

use crate::{Error, error::not_executed};

/// Idle sessions kept for later writes. They are reused because the state remembers only a limited number.
const SESSIONS_KEPT_MAX: usize = 64;

/// What this node reuses for later writes.
#[derive(Debug, Default)]
pub struct Relay {
    sessions: Mutex<Vec<Session>>,
    pub leader: Mutex<Option<(NodeId, RaftClient<Channel>)>>,
}

/// A session has one write in progress at a time.
#[derive(Debug)]
pub struct Session {
    id: u64,
    opened: Index,
    serial: u64,
}

impl Session {
    pub(crate) fn open(opened: Index) -> Result<Session, Error> {
        let id = getrandom::u64().map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;
        Ok(Session { id, opened, serial: 0 })
    }

    pub(crate) fn next(&mut self) -> Stamp {
        self.serial += 1;
        Stamp { session: self.id, opened: self.opened, serial: self.serial }
    }
}

impl Relay {
    /// An idle session, if there is one.
    pub fn take(&self) -> Option<Session> {
        self.sessions.lock().unwrap().pop()
    }

    pub fn keep(&self, session: Session) {
        let mut kept = self.sessions.lock().unwrap();
        if kept.len() < SESSIONS_KEPT_MAX {
            kept.push(session);
        }
    }
}
