//! Many files at once, between folders of this machine and the cluster.
//!
//! - `walk`: which files there are here; `remote_lookup`: which keys there are in the cluster;
//! - `roots`: whether the folders are still there;
//! - `names`: which file a key becomes, and which key a file;
//! - `send`: uploads files; `fetch`: writes keys to files; `prune`: deletes keys without a file;
//! - `source`: whether keys are read from the cluster or from this board;
//! - `unstored`: files that were not uploaded, whose old keys `prune` must keep;
//! - `eviction`, `by_age`: old files that would make a bucket delete newer ones;
//! - `watch`: stores files as they appear; `mounts`: which disks are mounted;
//! - `report`: the final summary.

mod by_age;
pub mod fetch;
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
    exit::Exit,
    terminal::{console::Console, files_bar::FilesBar},
};
use client::{Client, Error};
use report::{TransferAction, TransferReport};
use walk::{Walk, WalkEntry};

/// Appended to the summary when a command stops early.
const RESUME_HINT: &str = "run the same command again to resume";

/// Gives every request the timeout of a large transfer, because an election must not stop them all.
pub fn with_transfer_timeout(mut client: Client) -> Client {
    client.options.timeout = client.options.stall;
    client
}

/// Counts the files for the bar, beside the work on them.
pub fn count(files: Walk, bar: FilesBar) {
    spawn_blocking(move || {
        let sizes = files
            .unordered()
            .filter_map(|entry| if let WalkEntry::File(file) = entry { Some(file.size) } else { None });
        let (files, bytes) = sizes.fold((0, 0), |(files, bytes), size| (files + 1, bytes + size));
        bar.expect(files, bytes);
    });
}

/// Prints the summary. `ended` is `None` if the command was interrupted.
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
