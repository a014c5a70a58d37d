//! The node: threads, files and peer connections around a replica. It speaks no client protocol: those are
//! separate crates, above the `store` crate.
//!
//! The modules form layers, and each imports only from those before it:
//!
//! 1. **Basics.** [`Error`]; [`events`] for the operator; [`fatal`] errors; [`tasks`]; [`clock`]; [`convert`] to and from
//!    protobuf; [`credentials`]; the [`caller`] of a connection and the [`current_login`];
//!    [`net`] listeners; [`stream`]s of responses.
//! 2. **Components.** The [`engine`] that owns the replica; the [`changes`] that watches read; the
//!    `address_book`; [`counters`]; the [`revocations`] of logins; the [`disk`] and the other `hardware`; the blobs in
//!    its [`holdings`]; [`uploads`] in flight; the [`thumbnail_cache`]; the [`custom_certificate`]; and the [`shared`]
//!    data. [`Node`] holds them together, and none of them knows it.
//! 3. **Requests.** [`requests`] to the engine; connections to [`peers`]; [`blobs`] and [`objects`].
//! 4. **Features.** [`retention`], [`locks`], [`membership`], [`auth`], [`web_access`], [`backup`], [`scrub`],
//!    `repair` of single values, `recovery` of a damaged state, `snapshots`, the `picture_index`, last `uses`,
//!    the cluster's [`settings`].
//! 5. **Operation.** [`status`], [`admin`], [`metrics`], [`supervision`] by systemd, the [`peer_service`], and
//!    [`startup`].

pub mod admin;
pub mod auth;
pub mod backup;
pub mod blobs;
pub mod bucket_name;
pub mod caller;
pub mod changes;
pub mod clock;
pub mod convert;
pub mod counters;
pub mod credentials;
pub mod current_login;
pub mod custom_certificate;
pub mod disk;
pub mod engine;
pub mod error;
pub mod events;
pub mod fatal;
pub mod holdings;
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
pub mod revocations;
pub mod scrub;
pub mod settings;
pub mod shared;
pub mod startup;
pub mod status;
pub mod stream;
pub mod supervision;
pub mod tasks;
pub mod thumbnail_cache;
pub mod uploads;
pub mod web_access;

mod address_book;
mod hardware;
mod node;
pub mod picture_index;
mod recovery;
mod repair;
mod snapshots;
mod uses;

pub use error::Error;
pub use node::{Member, Node, Parts, VERSION};
