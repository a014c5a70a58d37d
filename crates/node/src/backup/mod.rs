//! Backup and restore, as far as the node takes part.
//!
//! - `snapshot`: the frozen state from which a backup is read;
//! - `records`: a key with its metadata, as it is sent; `restoring`: writes it again;
//! - `last`: the last complete backup.

mod last;
mod records;
mod restore;
mod snapshot;

pub use last::{complete, follow_backups};
pub use records::Restored;
pub use restore::{restore, restore_access_key};
pub use snapshot::{freeze, read_keys, read_value};
