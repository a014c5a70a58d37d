//! Manages the cluster-wide settings that cameras rely on: the shared address and name, the FTP port and the
//! router id. [`live_settings`](super::live_settings) has the values in effect.
//!
//! - `change` stores new values, unless a member objects;
//! - `validate` finds this board's objections;
//! - `arp` detects another device at an address;
//! - `publish_local` records in the cluster the values that boards have in their own files.

mod arp;
mod change;
mod publish_local;
mod validate;

pub use change::set;
pub(crate) use publish_local::publish_local_settings;
pub use validate::{objections, own_use_of};
