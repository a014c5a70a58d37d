//! The node's side of backup and restore.
//!
//! - `snapshot`: the frozen state that a backup reads;
//! - `without_quorum`: builds that state from this node's disk alone;
//! - `records`: keys with their metadata, in wire form;
//! - `restore`: writes keys and access keys back;
//! - `protected`: the record of backups that are damaged, or kept because files were lost after them;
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
