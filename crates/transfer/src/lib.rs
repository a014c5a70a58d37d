//! What backups have in common with the commands that copy many files. Nothing here prints.
//!
//! - `names`, `destination`: which file a key becomes; `mounts`: which disks are mounted;
//! - `pinned`: whether a folder is still there;
//! - `present`: which keys the cluster has; `bucket_rules`, `eviction`: what its buckets would delete;
//! - `failure`: which errors end a transfer; `slow`: when to say that the cluster does not answer;
//! - `escape`, `quote`, `text`: keys, commands and sizes in messages.

pub mod bucket_rules;
pub mod destination;
pub mod escape;
pub mod eviction;
pub mod failure;
pub mod mounts;
pub mod names;
pub mod pinned;
pub mod present;
pub mod quote;
pub mod slow;
pub mod text;
