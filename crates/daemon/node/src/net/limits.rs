//! Limits on the number of connections, for each kind of caller and for each address.
//!
//! Invariants:
//! - a connection beyond a limit is closed at once, so that its caller goes to another node; one left in the
//!   kernel's queue would wait for ever;
//! - nodes never compete with clients, because their connections have a separate limit. So a flood of clients
//!   does not stop heartbeats;
//! - loopback addresses have no limit of their own, because a program on this board could do worse.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex},
};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The limit on connections from nodes: enough for two from each of six others, and for some that are being
/// closed.
pub const NODE_CONNECTIONS_MAX: usize = 64;
/// The limit on callers without a certificate, which ask for admission. It is separate, so that clients that
/// are already admitted do not wait behind them.
pub const UNAUTHENTICATED_MAX: usize = 128;

/// The connection slots of a listener. The methods that take a slot return `None` at the limit.
#[derive(Debug)]
pub struct ConnectionLimits {
    nodes: Arc<Semaphore>,
    clients: Arc<Semaphore>,
    unauthenticated: Arc<Semaphore>,
    /// The number of connections from each address.
    by_address: Arc<Mutex<BTreeMap<IpAddr, usize>>>,
    per_address_max: usize,
}

/// One slot; dropping it releases it.
#[derive(Debug)]
pub enum ConnectionPermit {
    PerKind(#[allow(dead_code, reason = "held for its drop")] OwnedSemaphorePermit),
    PerAddress(#[allow(dead_code, reason = "held for its drop")] AddressPermit),
}

/// One connection in the count of its address, until it is dropped.
#[derive(Debug)]
pub struct AddressPermit {
    address: IpAddr,
    by_address: Arc<Mutex<BTreeMap<IpAddr, usize>>>,
}

impl ConnectionLimits {
    pub fn new(clients_max: usize, per_address_max: usize) -> ConnectionLimits {
        ConnectionLimits {
            nodes: Arc::new(Semaphore::new(NODE_CONNECTIONS_MAX)),
            clients: Arc::new(Semaphore::new(clients_max)),
            unauthenticated: Arc::new(Semaphore::new(UNAUTHENTICATED_MAX)),
            by_address: Arc::default(),
            per_address_max,
        }
    }

    pub fn node(&self) -> Option<ConnectionPermit> {
        try_acquire(&self.nodes)
    }

    pub fn client(&self) -> Option<ConnectionPermit> {
        try_acquire(&self.clients)
    }

    pub fn unauthenticated(&self) -> Option<ConnectionPermit> {
        try_acquire(&self.unauthenticated)
    }

    /// Takes one of the slots of an address. A connection holds it from when it is accepted.
    pub fn at(&self, address: IpAddr) -> Option<ConnectionPermit> {
        let address = address.to_canonical();
        let mut by_address = self.by_address.lock().unwrap();
        let held = by_address.get(&address).copied().unwrap_or(0);
        if held >= self.per_address_max && !address.is_loopback() {
            return None;
        }

        by_address.insert(address, held + 1);
        Some(ConnectionPermit::PerAddress(AddressPermit { address, by_address: self.by_address.clone() }))
    }
}

impl Drop for AddressPermit {
    fn drop(&mut self) {
        let mut by_address = self.by_address.lock().unwrap();
        let left = by_address.get_mut(&self.address).map(|held| {
            *held -= 1;
            *held
        });
        if left == Some(0) {
            by_address.remove(&self.address);
        }
    }
}

fn try_acquire(semaphore: &Arc<Semaphore>) -> Option<ConnectionPermit> {
    semaphore.clone().try_acquire_owned().ok().map(ConnectionPermit::PerKind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_per_address_are_limited() {
        let limits = ConnectionLimits::new(8, 2);
        let camera: IpAddr = "192.168.1.7".parse().unwrap();
        let held = [limits.at(camera).unwrap(), limits.at(camera).unwrap()];
        assert!(limits.at(camera).is_none());
        assert!(limits.at("192.168.1.8".parse().unwrap()).is_some());
        assert!(
            limits.at("::ffff:192.168.1.7".parse().unwrap()).is_none(),
            "the same address in another dress"
        );
        drop(held);
        assert!(limits.at(camera).is_some());
    }

    #[test]
    fn this_board_is_not_counted_by_address() {
        let limits = ConnectionLimits::new(8, 1);
        let held: Vec<_> = (0..5).map(|_| limits.at("127.0.0.1".parse().unwrap())).collect();
        assert!(held.iter().all(Option::is_some));
    }

    #[test]
    fn each_kind_has_its_own_limit() {
        let limits = ConnectionLimits::new(1, 64);
        let _client = limits.client().unwrap();
        let _unauthenticated: Vec<_> =
            (0..UNAUTHENTICATED_MAX).map(|_| limits.unauthenticated().unwrap()).collect();
        assert!(limits.client().is_none() && limits.unauthenticated().is_none());
        assert!(limits.node().is_some());

        let limits = ConnectionLimits::new(1, 64);
        let _unauthenticated: Vec<_> =
            (0..UNAUTHENTICATED_MAX).map(|_| limits.unauthenticated().unwrap()).collect();
        assert!(limits.client().is_some(), "admitted clients do not wait for applicants");
    }

    #[test]
    fn node_connections_are_limited() {
        let limits = ConnectionLimits::new(1, 64);
        let nodes: Vec<_> = (0..NODE_CONNECTIONS_MAX).map(|_| limits.node().unwrap()).collect();
        assert!(limits.node().is_none());
        drop(nodes);
        assert!(limits.node().is_some());
    }

    #[test]
    fn what_is_free_again_leaves_no_trace() {
        let limits = ConnectionLimits::new(1, 1);
        drop(limits.at("192.168.1.7".parse().unwrap()).unwrap());
        assert!(limits.by_address.lock().unwrap().is_empty());
    }
}
