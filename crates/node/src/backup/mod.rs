//! The node's side of backup and restore.
//!
//! - `snapshot`: the frozen state that a backup reads;
//! - `records`: keys with their metadata, in wire form;
//! - `restore`: writes them back;
//! - `last`: the last complete backup.

mod last;
mod records;
mod restore;
mod snapshot;

pub use last::{complete, follow_backups};
pub use records::Restored;
pub use restore::{restore, restore_access_key};
pub use snapshot::{freeze, read_keys, read_value};
