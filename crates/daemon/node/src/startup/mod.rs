//! Starts and stops a node. This is the top layer of the crate: no other module imports it.
//!
//! 1. [`PreparedNode::open`] opens the data directory, recovers from damage, and builds the [`Node`](crate::Node);
//! 2. the caller binds its listeners and serves its protocols;
//! 3. [`PreparedNode::start`] spawns the background tasks. They form a cluster (`forming`), and then run this node's
//!    part in it (`member`);
//! 4. [`RunningNode::stop`] ends the node within a bounded time.
//!
//! [`Survivor`] recovers a cluster from a stopped node.

mod board_hint;
mod forming;
mod member;
mod node_name;
mod periodic;
mod prepared;
mod recovered_fences;
mod running;
mod stores;
mod survivor;

pub use member::ServiceState;
pub use prepared::PreparedNode;
pub use running::RunningNode;
pub use stores::{GenerationsFactory, Stores, random};
pub use survivor::Survivor;
