//! What clients store, and what they can do with it, at whichever node they reach.
//!
//! - [`objects`] stores and reads values of any size, and [`uploads`] counts those that are in flight;
//! - [`media`] gives pictures and videos their album and time;
//! - [`watch`] and [`locks`] let programs coordinate;
//! - [`expiry_clock`] is the time by which values and uploads expire;
//! - [`backup`] is the node's side of backup and restore, and [`last_backup`] caches when one was completed.

pub mod backup;
pub mod expiry_clock;
pub mod last_backup;
pub mod locks;
pub mod media;
pub mod objects;
pub mod uploads;
pub mod watch;
