//! The node: threads, files and peer connections around a replica. It speaks no client protocol: those are
//! separate crates, above the `store` crate.
//!
//! To follow a node's life, begin at [`startup`]. To follow a write, read [`data::objects`], [`engine::requests`]
//! and [`engine`].
//!
//! | subject | purpose |
//! |---|---|
//! | [`engine`] | the replica, the threads that do its disk work, and requests to it |
//! | [`peers`] | finding the other nodes, and calls to and from them |
//! | [`blobs`] | storing, replicating and collecting large values |
//! | [`data`] | clients' values, pictures, watches, locks and backups |
//! | [`space`] | free space, expiry, and eviction from full disks |
//! | [`cluster`] | members, feature levels and shared settings |
//! | [`access`] | credentials, tokens, logins and browser sessions |
//! | [`repair`] | finding and repairing damage; snapshots |
//! | [`monitoring`] | status, metrics, and systemd |
//!
//! All subjects use the basics: [`error`] and [`fatal`] for what fails a request or the process, [`clock`],
//! [`tasks`], [`shutdown`], [`convert`] for protobuf, and [`net`] for the connections of every protocol.
//!
//! Subjects may import each other, but their modules form layers, and none imports from a later one: the basics,
//! the components, [`Node`], replication, the features, and operation. [`Node`] holds the components, which do
//! not know it. So a feature whose data is in the node has two modules: that data, and its tasks in a later layer.
//! `NODE_LAYERS` in `crates/dev/xtask/tests/architecture/modules.rs` lists the layers, and its test checks them.

pub mod access;
pub mod blobs;
pub mod clock;
pub mod cluster;
pub mod convert;
pub mod data;
pub mod engine;
pub mod error;
pub mod fatal;
pub mod monitoring;
pub mod net;
pub mod peers;
#[cfg(feature = "planted")]
pub mod planted;
pub mod repair;
pub mod shutdown;
pub mod space;
pub mod startup;
pub mod tasks;

mod node;

pub use error::Error;
pub use node::{Member, Node, NodeParts, VERSION};
