//! Transfers many files at once between local folders and the cluster.
//!
//! A file's *name* is its key without the command's prefix, and may contain slashes.
//!
//! - `walk`: lists local files; `remote_lookup`: finds their keys in the cluster;
//! - `exclude`: the patterns of `--exclude`;
//! - `equal_names`: finds names that a folder lists for several entries;
//! - `roots`: checks that the source folders are still in place;
//! - `folder_cluster`: keeps a synced folder with its cluster;
//! - `send`: uploads files; `fetch`: writes keys to files; `prune`: deletes keys without a file;
//! - `source`: reads keys from the cluster, or from this board alone;
//! - `unstored`: files that were not uploaded, whose old keys `prune` must keep;
//! - `by_age`: old files that would make a bucket delete newer ones;
//! - `watch`: stores files as they appear; `changes`: detects and queues them for it;
//! - `report`: the final summary; `in_flight`: the writes whose outcome it does not know yet.
//!
//! `names` (keys as paths), `mounts` and `eviction` come from the crate `transfer`, which backups share.

mod by_age;
mod changes;
mod equal_names;
pub mod exclude;
pub mod fetch;
pub mod folder_cluster;
mod in_flight;
pub mod prune;
pub mod remote_lookup;
pub mod report;
pub mod roots;
pub mod send;
pub mod source;
pub mod unstored;
pub mod walk;
pub mod watch;

use tokio::task::spawn_blocking;
pub use transfer::{eviction, mounts, names};

use crate::{
    process::exit::Exit,
    terminal::{console::Console, files_bar::FilesBar},
};
use client::Error;
use report::{TransferAction, TransferReport};
use walk::{Walk, WalkEntry};

/// Appended to the summary when a command stops early.
const RESUME_HINT: &str = "run the same command again to resume";

/// Counts the files and their bytes in the background, and then sets the progress bar's totals.
pub fn count(files: Walk, bar: FilesBar) {
    spawn_blocking(move || {
        let sizes = files
            .unordered()
            .filter_map(|entry| if let WalkEntry::File(file) = entry { Some(file.size) } else { None });
        let (files, bytes) = sizes.fold((0, 0), |(files, bytes), size| (files + 1, bytes + size));
        bar.expect(files, bytes);
    });
}

/// Prints the summary of a transfer, and returns the command's outcome. `result` is `None` if the command was
/// interrupted.
pub fn conclude(
    result: Option<Result<(), Error>>,
    mut report: TransferReport,
    action: &TransferAction,
    console: &Console,
) -> Result<Exit, Error> {
    match result {
        None => {
            console.warn(&format!("rusty-kv: interrupted: {}; {RESUME_HINT}", report.summary(action)));
            Ok(Exit::Interrupted)
        }
        Some(Err(error)) if report.is_empty() => Err(error),
        Some(Err(error)) => {
            console.message(&format!("{}; {RESUME_HINT}", report.summary(action)));
            report.ended_by(error, console)
        }
        Some(Ok(())) => {
            report.warn_of_vanished(console);
            console.message(&report.summary(action));
            report.exit()
        }
    }
}
