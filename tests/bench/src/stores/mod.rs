//! The stores that are compared, behind one interface, and their clients.

mod caller;
mod etcd;
mod nats;
mod nats_client;
mod noop;
mod other_store;
mod store;

pub use caller::Caller;
pub use etcd::Etcd;
pub use nats::Nats;
pub use noop::Noop;
pub use other_store::OtherStore;
pub use store::{Api, Connections, RustyKv, Store};
pub(crate) use {caller::Methods, etcd::METHODS as ETCD_METHODS, store::METHODS as OUR_METHODS};
