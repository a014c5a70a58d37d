//! The node's side of backup and restore.
//!
//! - `snapshot`: the frozen state that a backup reads;
//! - `without_quorum`: that state without a quorum;
//! - `records`: keys with their metadata, in wire form;
//! - `restore`: writes them back;
//! - `protected`: the backups from before a loss;
//! - `last`: the last complete backup.

mod last;
mod protected;
mod records;
mod restore;
mod snapshot;
mod without_quorum;

pub use last::{complete, follow_backups};
pub use protected::report_protected;
pub use records::KeyToRestore;
pub use restore::{restore, restore_access_key};
pub use snapshot::{freeze, freeze_stale, read_keys, read_value};
