//! The cluster as its owner changes it: the members, their shared settings, and the leader.
//!
//! - [`membership`] adds and replaces members, and raises the feature level;
//! - [`unformed`] and [`removal`] describe this node before it is a member, and afterwards;
//! - [`starts`] recognizes a member that runs from an old copy of its disk, and [`newest_write`] dates that disk;
//! - [`settings`] changes the shared address, name and FTP port, and [`live_settings`] has the values in effect;
//! - [`admin`] transfers the leadership, compacts the log, and says whether a node can stop.

pub mod admin;
pub mod live_settings;
pub mod membership;
pub mod newest_write;
pub mod removal;
pub mod settings;
pub mod starts;
pub mod unformed;
