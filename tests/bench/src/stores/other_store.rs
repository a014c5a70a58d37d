//! Whichever store rusty-kv is compared with, as one type.

use super::{Caller, Connections, Etcd, Nats, Noop, Store};

/// The store to compare with.
pub enum OtherStore {
    Etcd(Etcd),
    Nats(Nats),
    Noop(Noop),
}

impl Store for OtherStore {
    fn name(&self) -> &'static str {
        match self {
            OtherStore::Etcd(etcd) => etcd.name(),
            OtherStore::Nats(nats) => nats.name(),
            OtherStore::Noop(noop) => noop.name(),
        }
    }

    fn pids(&self) -> Vec<u32> {
        match self {
            OtherStore::Etcd(etcd) => etcd.pids(),
            OtherStore::Nats(nats) => nats.pids(),
            OtherStore::Noop(noop) => noop.pids(),
        }
    }

    async fn callers(&self, clients: usize, connections: Connections) -> Vec<Caller> {
        match self {
            OtherStore::Etcd(etcd) => etcd.callers(clients, connections).await,
            OtherStore::Nats(nats) => nats.callers(clients, connections).await,
            OtherStore::Noop(noop) => noop.callers(clients, connections).await,
        }
    }
}
