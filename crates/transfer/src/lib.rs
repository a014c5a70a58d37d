//! What backups have in common with the commands that copy many files. Nothing here prints.
//!
//! - `names`, `destination`: which file a key becomes; `mounts`: which disks are mounted;
//! - `folder_identity`: whether a folder is still there;
//! - `remote_lookup`: which keys the cluster has; `bucket_rules`, `eviction`: what its buckets would delete;
//! - `failure`: which errors end a transfer; `wait_notice`: when to say that the cluster does not answer;
//! - `escape`, `quote`, `text`: keys, commands and sizes in messages.

pub mod bucket_rules;
pub mod destination;
pub mod escape;
pub mod eviction;
pub mod failure;
pub mod folder_identity;
pub mod mounts;
pub mod names;
pub mod quote;
pub mod remote_lookup;
pub mod text;
pub mod wait_notice;
