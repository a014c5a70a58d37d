//! Starts and stops a node. This is the top layer of the crate: no other module imports it.
//!
//! 1. [`Prepared::open`] opens the data directory, recovers from damage, and builds the [`Node`](crate::Node);
//! 2. the caller binds its listeners and serves its protocols;
//! 3. [`Prepared::start`] spawns the background tasks. They form a cluster (`forming`), and then run this node's
//!    part in it (`member`);
//! 4. [`Running::stop`] ends the node within a bounded time.

mod board_hint;
mod forming;
mod member;
mod prepared;
mod running;
mod stores;

pub use member::ServiceState;
pub use prepared::Prepared;
pub use running::Running;
pub use stores::{HomeFactory, Stores, random};
