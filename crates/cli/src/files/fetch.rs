//! Writes everything below a prefix to a folder, several files at a time.
//!
//! Promises:
//! - Nothing is written outside of the folder ([`Folder`]).
//! - A file that has the same bytes already is not fetched. So the same command resumes after an
//!   interruption.
//! - Keys that cannot be files are named, and the others are fetched.
//! - All files are on the disk before the command says that it is done.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use tokio::sync::Semaphore;
use tokio::task::{JoinSet, spawn_blocking};

use crate::{
    files::{
        report::{Report, is_fatal},
        source::{Keys, Source},
    },
    json_output,
    terminal::{
        console::Console,
        escape::escape,
        files_bar::{FilesBar, Share},
    },
};
use client::{Error, Folder, Item, Kind};
use transfer::{
    destination::{Existing, PathMapper, existing},
    pinned::PinnedFolder,
};

/// Maximum number of files in flight. The small ones share one connection.
const FILES_MAX: usize = 64;
/// Files above 64 KiB that are fetched at a time: enough for a Wi-Fi, and few enough for a slow card to
/// write.
const LARGE_MAX: usize = 8;
/// Files that are read at a time to compare them with what is there.
const COMPARED_MAX: usize = 4;

/// The downloads in flight. A caller that aborts them must wait until they are removed.
pub type Tasks = JoinSet<Done>;

pub struct Done {
    item: Item,
    path: PathBuf,
    result: Result<Got, Error>,
}

/// The outcome for a key.
enum Got {
    Written,
    /// Written over a file with other contents.
    Replaced,
    /// The file has other contents, and stays.
    Kept,
    Unchanged,
    /// It is not there any more.
    Gone,
}

/// What all files in flight share.
struct Shared {
    keeps_existing: bool,
    /// Permits for large files.
    large: Semaphore,
    /// Permits for files that are read to compare them.
    compared: Semaphore,
    /// Says what is waited for. The first time is enough: other files wait for the same boards.
    notify: Box<dyn Fn(&str) + Send + Sync>,
}

/// Where files come from and go to, and where progress is reported.
pub struct Origin<'a> {
    pub source: &'a Source,
    pub prefix: &'a [u8],
    pub path: &'a Path,
    pub keeps_existing: bool,
    pub console: &'a Console,
    pub bar: &'a FilesBar,
}

impl Origin<'_> {
    /// Fetches these keys, which come page by page. An error concerns all that are not written yet.
    pub async fn fetch(
        &self,
        mut page: Vec<Item>,
        mut listing: Keys,
        tasks: &mut Tasks,
        report: &mut Report,
    ) -> Result<(), Error> {
        let cannot = |what: &str, error| Error::file(format!("cannot {what} {}", self.path.display()), error);
        let folder = Arc::new(Folder::open(self.path).map_err(|error| cannot("open", error))?);
        let pinned = PinnedFolder::open(self.path).map_err(|error| cannot("open", error))?;
        let shared = Arc::new(Shared {
            keeps_existing: self.keeps_existing,
            large: Semaphore::new(LARGE_MAX),
            compared: Semaphore::new(COMPARED_MAX),
            notify: self.notify_once(),
        });
        let mut mapper = PathMapper::new(folder.clone());
        loop {
            for item in page {
                let path = match mapper.map(&item.key[self.prefix.len()..], item.meta.size) {
                    Ok(Some(path)) => path,
                    Ok(None) => continue,
                    Err(why) => {
                        let message = format!("{} cannot be a file here: {why}", escape(&item.key));
                        self.failed(&Error::new(Kind::File, message, ""), report);
                        continue;
                    }
                };
                while tasks.len() >= FILES_MAX {
                    self.settle(tasks, &folder, report).await?;
                }
                let (source, folder, shared) = (self.source.clone(), folder.clone(), shared.clone());
                let mut share = self.bar.begin(item.meta.size);
                tasks.spawn(async move {
                    let result = get(&source, &folder, &shared, &item, &path, &mut share).await;
                    share.end();
                    Done { item, path, result }
                });
            }
            let Some(next) = listing.next_page().await? else { break };
            page = next;
        }
        while !tasks.is_empty() {
            self.settle(tasks, &folder, report).await?;
        }
        let synced = spawn_blocking(move || folder.sync()).await.expect("syncing does not panic");
        synced.map_err(|error| cannot("sync", error))?;
        pinned.check()
    }

    async fn settle(&self, tasks: &mut Tasks, folder: &Folder, report: &mut Report) -> Result<(), Error> {
        let Some(joined) = tasks.join_next().await else { return Ok(()) };
        let Done { item, path, result } = joined.expect("a download does not panic");
        let path = self.path.join(path);
        let shown = escape(path.as_os_str().as_encoded_bytes());
        let replaced = matches!(result, Ok(Got::Replaced));
        let outcome = match result {
            Ok(Got::Replaced) => {
                report.done.add(item.meta.size);
                report.replaced_files += 1;
                self.bar.beside(|| self.console.message(&format!("replaced {shown}")));
                "done"
            }
            Ok(Got::Kept) => {
                report.keep();
                self.bar.beside(|| self.console.message(&format!("{shown} has other contents, and is kept")));
                "condition_false"
            }
            Ok(Got::Written) => {
                report.done.add(item.meta.size);
                "done"
            }
            Ok(Got::Unchanged) => {
                report.unchanged.add(item.meta.size);
                "unchanged"
            }
            Ok(Got::Gone) => return Ok(()),
            Err(error) if is_fatal(&error) || folder.is_full() => return Err(error),
            Err(error) => {
                let message = match error.kind {
                    Kind::File => error.message,
                    _ => format!("{} is not fetched: {}", escape(&item.key), error.message),
                };
                self.failed(&Error { message, ..error }, report);
                return Ok(());
            }
        };
        let line = json_output::File { replaced, ..json_output::file(&item.key, &path, outcome) };
        report.note_printed(self.console.json(&line));
        Ok(())
    }

    fn notify_once(&self) -> Box<dyn Fn(&str) + Send + Sync> {
        let (bar, once) = (self.bar.clone(), Once::new());
        // The tasks may outlive what this borrows.
        let console = Console::new(self.console.format, self.console.quiet);
        Box::new(move |text| {
            once.call_once(|| bar.beside(|| console.message(&format!("rusty-kv: {text}"))));
        })
    }

    fn failed(&self, error: &Error, report: &mut Report) {
        report.fail(error);
        self.bar.beside(|| self.console.fail(error));
    }
}

async fn get(
    source: &Source,
    folder: &Arc<Folder>,
    shared: &Shared,
    item: &Item,
    path: &Path,
    share: &mut Share,
) -> Result<Got, Error> {
    let is_large = item.meta.hash.is_some();
    let (looking, own) = (folder.clone(), path.to_path_buf());
    let size = item.meta.size;
    let comparison = async {
        let _permit = shared.compared.acquire().await.expect("nobody closes it");
        let known = item.hash;
        let compared = spawn_blocking(move || existing(&looking, &own, size, known));
        compared.await.expect("reading a file does not panic")
    };
    let outcome = match comparison.await {
        Ok(Existing::Same) => return Ok(Got::Unchanged),
        Ok(Existing::Different) if shared.keeps_existing => return Ok(Got::Kept),
        Ok(Existing::Different) => Got::Replaced,
        Ok(Existing::Nothing) => Got::Written,
        Err(why) => {
            let message = format!("{} is not written: {why}", escape(&item.key));
            return Err(Error::new(Kind::File, message, ""));
        }
    };
    let _permit = if is_large { Some(shared.large.acquire().await.expect("nobody closes it")) } else { None };
    let mut sink = folder.sink(path, item.written).await?.with_mtime();
    let mut progress = |moved, _| share.moved(moved);
    let found = source.download(&item.key, &mut sink, &mut progress, &*shared.notify).await?;
    Ok(if found.is_some() { outcome } else { Got::Gone })
}
