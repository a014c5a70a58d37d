//! The state that a `Discovery` shares with its `Browser` and its `HostName`s.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;

use mdns_sd::ServiceDaemon;

use crate::interfaces::Scope;

pub(crate) struct MdnsState {
    pub daemon: ServiceDaemon,
    pub scope: Scope,
    /// Whether a `Browser` exists. There may be only one.
    pub browsing: AtomicBool,
    /// `None` until this node is announced.
    pub announced: Mutex<Option<OwnAnnouncement>>,
}

/// The node that this daemon announces, and the address that its listener is bound to.
pub(crate) struct OwnAnnouncement {
    pub node_id: u64,
    pub listen: SocketAddr,
}

impl MdnsState {
    /// Returns this node's id, or `None` if it has not been announced.
    pub fn own_id(&self) -> Option<u64> {
        self.announced.lock().unwrap().as_ref().map(|announced| announced.node_id)
    }
}
