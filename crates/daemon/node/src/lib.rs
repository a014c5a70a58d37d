//! The node: threads, files and peer connections around a replica. It speaks no client protocol: those are
//! separate crates, above the `store` crate.
//!
//! To follow a node's life, begin at [`startup`]. To follow a write, read [`objects`], [`requests`] and [`engine`].
//!
//! The modules form five layers, and none imports from a later one. [`Node`] holds the components, which do not
//! know it. So a feature whose data is in the node has two parts: that data in layer 2, and its tasks above.
//!
//! | layer | module | purpose |
//! |---|---|---|
//! | 1. Basics | [`error`], [`fatal`] | errors that fail a request, and those that end the process |
//! | | [`events`] | ids of the log lines for the operator |
//! | | [`clock`], [`tasks`] | wall-clock time; waiting for tasks |
//! | | [`convert`] | to and from protobuf |
//! | | [`net`] | listeners, connection limits and streamed responses |
//! | 2. Components | [`engine`] | the replica, and the threads that do its disk work |
//! | | [`watch`] | recent changes of keys, for watchers |
//! | | `address_book` | which node was found at which address |
//! | | [`security`] | this node's credentials, and the identity of callers |
//! | | [`local_blobs`] | the large values on this disk |
//! | | [`expiry_clock`] | the time by which values and uploads expire |
//! | | [`disk`], `hardware`, [`counters`] | measurements of free space, of the board, and of requests |
//! | | [`thumbnail_cache`] | the thumbnails on this disk |
//! | | [`live_state`] | smaller data in memory that several features use |
//! | 3. Replication | [`requests`] | reads and writes through the engine |
//! | | [`peers`] | finding the other nodes, and connections to them |
//! | | [`blobs`] | replicating and collecting large values |
//! | 4. Features | [`objects`] | clients' values of any size, at any node |
//! | | [`retention`] | expiry, and eviction from full disks |
//! | | [`media`] | kind, album and time of pictures and videos |
//! | | [`locks`] | leases and wait queues |
//! | | [`membership`] | adding and replacing members; feature levels |
//! | | [`auth`] | closed clusters: joining, tokens, logins and certificates |
//! | | [`web_access`] | certificates for https, and browser sessions |
//! | | [`settings`] | the cluster's shared address, name and FTP port |
//! | | [`backup`] | the node's side of backup and restore |
//! | | `snapshots` | sending the whole state to a member that lags |
//! | 5. Operation | [`status`], [`metrics`], [`admin`] | what operators read, and their commands |
//! | | [`systemd`] | readiness, the status line and the watchdog |
//! | | [`integrity`] | finding and repairing damage on the disk |
//! | | [`peer_service`] | the gRPC service that other nodes call |
//! | | [`startup`] | starting and stopping all of the above |

pub mod admin;
pub mod auth;
pub mod backup;
pub mod blobs;
pub mod clock;
pub mod convert;
pub mod counters;
pub mod disk;
pub mod engine;
pub mod error;
pub mod events;
pub mod expiry_clock;
pub mod fatal;
pub mod integrity;
pub mod live_state;
pub mod local_blobs;
pub mod locks;
pub mod media;
pub mod membership;
pub mod metrics;
pub mod net;
pub mod objects;
pub mod peer_service;
pub mod peers;
#[cfg(feature = "planted")]
pub mod planted;
pub mod requests;
pub mod retention;
pub mod security;
pub mod settings;
pub mod startup;
pub mod status;
pub mod systemd;
pub mod tasks;
pub mod thumbnail_cache;
pub mod watch;
pub mod web_access;

mod address_book;
mod hardware;
mod node;
mod snapshots;

pub use error::Error;
pub use node::{Member, Node, NodeParts, VERSION};
