//! The state that a `Discovery` and its `Browser` share.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;

use mdns_sd::ServiceDaemon;

use crate::interfaces::Scope;

pub(crate) struct MdnsState {
    pub daemon: ServiceDaemon,
    pub scope: Scope,
    pub browsing: AtomicBool,
    pub announced: Mutex<Option<OwnAnnouncement>>,
}

pub(crate) struct OwnAnnouncement {
    pub node_id: u64,
    pub listen: SocketAddr,
}

impl MdnsState {
    /// The id of the node announced here.
    pub fn own_id(&self) -> Option<u64> {
        self.announced.lock().unwrap().as_ref().map(|announced| announced.node_id)
    }
}
