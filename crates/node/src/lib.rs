//! The node: sockets, threads and files around a replica. The program `rusty-kvd` starts it, and adds listeners
//! for HTTP and FTP that are crates of their own.
//!
//! - [`Node`]: what all parts of a running node share;
//! - [`membership`]: how a board becomes a member; [`guard`]: the closed cluster and its access control;
//! - [`engine`]: the thread that owns the replica, and the threads that do disk work for it;
//! - [`listening`]: incoming connections; [`services`]: gRPC; [`peers`]: connections to other nodes, and mDNS;
//! - [`objects`]: values as clients of any node see them;
//! - [`backup`]: frozen moments, and what comes back from a backup;
//! - [`retention`]: what buckets with rules keep, and for how long;
//! - `changes`: the latest changes of the keys, for those who watch them; `locks`: locks as the leader keeps them;
//! - `blobs`: storage and transfer of large values; `scrub`: finds those that the disk has damaged; `snapshots`: transfer of the whole state to another node;
//! - [`healing`]: a state that the disk has damaged comes anew from the leader; `repair`: single damaged values come from peers;
//! - [`supervision`]: reports to systemd, and upkeep; [`metrics`]: metrics and health checks;
//! - [`events`]: events that the operator should know about; [`fatal`]: errors that end the process;
//! - [`thumbnails`]: small JPEGs of stored pictures, made by a process of their own;
//! - [`web_access`]: what gRPC clients can ask for in order to use HTTP: certificates and links.

pub mod backup;
pub mod convert;
pub mod credentials;
pub mod engine;
pub mod events;
pub mod fatal;
pub mod guard;
pub mod healing;
pub mod listening;
pub mod membership;
pub mod metrics;
pub mod objects;
pub mod peers;
#[cfg(feature = "planted")]
pub mod planted;
pub mod retention;
pub mod services;
pub mod supervision;
pub mod thumbnails;
pub mod web_access;

mod blobs;
mod changes;
mod locks;
mod node;
mod repair;
mod scrub;
mod snapshots;

pub use node::{Member, Node, Parts, VERSION};
