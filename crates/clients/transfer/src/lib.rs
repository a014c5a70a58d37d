//! Code shared by backups and by the commands that copy many files. Nothing here prints.
//!
//! Local files:
//! - `names` turns keys into relative paths, and `destination` places them in a download folder.
//! - `mounts` reads the mount table, to recognize a missing disk.
//! - `folder_identity` notices that a folder was renamed or unplugged during a command.
//! - `space_guard` keeps a job from filling the disk of this board's node.
//!
//! The cluster:
//! - `remote_lookup` finds out which keys are stored already.
//! - `bucket_rules` predicts how much a change of a bucket's rules would delete.
//! - `eviction` keeps old files from pushing newer ones out of a bucket.
//! - `pacer` decides how many files are in flight.
//! - `room_wait` retries the files whose space other uploads hold.
//! - `failure` decides which errors end the whole transfer.
//!
//! Messages:
//! - `escape` makes keys safe to print, and `quote` makes words safe for a shell.
//! - `text` formats tables, sizes and times.
//! - `wait_notice` decides when to say that the cluster does not answer.

pub mod bucket_rules;
pub mod destination;
pub mod escape;
pub mod eviction;
pub mod failure;
pub mod folder_identity;
pub mod mounts;
pub mod names;
pub mod pacer;
pub mod quote;
pub mod remote_lookup;
pub mod room_wait;
pub mod space_guard;
pub mod text;
pub mod wait_notice;
