//! Keeps a full card working: who may use the free space, and what is deleted to make more.
//!
//! - [`disk`] measures this node's disk, and grants space to uploads;
//! - [`retention`] deletes values by the rules of their buckets, and evicts the oldest ones from full disks;
//! - [`thumbnail_cache`] keeps thumbnails in space that nothing else needs.

pub mod disk;
pub mod retention;
pub mod thumbnail_cache;
