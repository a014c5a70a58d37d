//! Backups in a folder: `save` writes them, `verify` checks them, and `restore` restores them. `export`
//! writes one out as plain files. Nothing here prints: the caller implements the traits of [`progress`].
//!
//! | name in the folder | contents |
//! |---|---|
//! | `images/ab/ab…` | a *blob*: a value above 64 KiB; the name is its BLAKE3 hash |
//! | `keys/cd/cd…` | a *key file*: about 128 keys in order, one JSON object a line ([`record`]); the name is the hash of the file |
//! | `moments/000012-DATE-HASH.json` | the [`manifest`] of a backup: buckets, access keys, cameras, receivers, logins, and the hashes of its key files |
//! | `authorities/ID.json` | only with `--authority`: the private keys of the cluster's authorities ([`authority`]) |
//! | `retention.json` | which backups exist, how many stay, which ones are protected, and why ([`retention`]) |
//! | `retention-copy.json` | the same again, in case that file is damaged ([`policy_file`]) |
//! | `.dismissed-MANIFEST` | an empty file, which says that the absence of this manifest is no damage |
//! | `damaged` | what the last `--verify` has found, if anything |
//! | `new/` | files that are not durable yet; the next backup reuses the intact blobs of an interrupted one |
//!
//! Promises:
//! - Files never change, except damaged ones, `retention*.json` and those in `authorities`, and what has not
//!   changed in the cluster has the same files. So the next backup writes only what is new, and `rsync` and
//!   `restic` copy only that. A backup that is trimmed or archived gets a new manifest with the same number.
//! - A manifest gets its name last, once everything that it names is on the disk. So a disk that is pulled in
//!   the middle still has all earlier backups.
//! - Nothing but files with such names is ever deleted, and only once no manifest needs them. Backups of
//!   another cluster are never deleted.

mod access_keys;
pub mod alert;
pub mod attempt;
pub mod authority;
mod blob_filter;
mod cameras;
pub mod catalog;
pub mod chunker;
mod cors;
pub mod disk;
mod dry_run;
pub mod export;
pub mod faults;
pub mod fence;
pub mod history;
pub mod logins;
mod logouts;
pub mod loss;
pub mod manifest;
pub mod overwrite;
pub mod policy_file;
pub mod progress;
pub mod prune;
mod receivers;
pub mod record;
mod referenced;
pub mod repository;
pub mod restore;
mod restore_order;
pub mod restore_plan;
pub mod retention;
pub mod save;
pub mod settings;
pub mod table;
mod trim;
pub mod verify;
pub mod versions;
