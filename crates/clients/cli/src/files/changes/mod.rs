//! The changes of a watched folder that are still to be synced.
//!
//! `watcher` records changed paths in the `queue`, which hands them out as *jobs*. `growth` spaces out the
//! uploads of growing files. A *scan* syncs the whole folder instead.
//!
//! [`watch`](super::watch) runs the jobs and the scans. Meanwhile, [`send`](super::send) claims the files of a
//! walk in [`PendingChanges`], and [`prune`](super::prune) asks it which removals are still queued.

mod growth;
mod queue;
mod watcher;

pub use growth::Growth;
pub use queue::{ChangeKind, DuePath, Finding, Job, Lane, SMALL_MAX_BYTES};
pub use watcher::{PendingChanges, Watcher, is_denied};
