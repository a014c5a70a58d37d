//! The stores that are compared, behind one interface, and their clients.

mod caller;
mod etcd;
mod nats;
mod noop;
mod store;

pub use caller::Caller;
pub use etcd::Etcd;
pub use nats::Nats;
pub use noop::Noop;
pub use store::{Api, Connections, OtherStore, RustyKv, Store};
pub(crate) use {caller::Methods, etcd::METHODS as ETCD_METHODS, store::METHODS as OUR_METHODS};
