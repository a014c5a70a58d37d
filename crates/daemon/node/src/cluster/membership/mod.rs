//! How a board becomes a member of a cluster, and how a failed member is replaced.

pub mod board;
pub mod changes;
pub mod features;
pub mod newcomers;
pub mod pending;
pub mod replacement;
