//! Writes everything below a prefix to a folder, several files at a time.
//!
//! Promises:
//! - Nothing is written outside of the folder ([`Folder`]).
//! - A file that has the same bytes already is not fetched. So the same command resumes after an
//!   interruption.
//! - Keys that cannot be files are reported, and the others are still fetched.
//! - All files are on the disk before the command says that it is done.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use tokio::sync::Semaphore;
use tokio::task::{JoinSet, spawn_blocking};

use crate::{
    files::{
        report::{TransferReport, is_fatal},
        source::{KeyListing, ReadSource},
    },
    json_output,
    terminal::{
        console::Console,
        escape::escape,
        files_bar::{FileShare, FilesBar},
    },
};
use client::{Error, Folder, Item, Kind};
use transfer::{
    destination::{ExistingFile, PathMapper, existing},
    folder_identity::PinnedFolder,
    pacer::Pacer,
};

/// Maximum number of files in flight. The small ones share one connection.
const FILES_MAX: usize = 64;
/// Maximum number of files above 64 KiB in flight: enough to fill a Wi-Fi link, and few enough for a slow
/// card to write.
const LARGE_MAX: usize = 8;
/// Maximum number of local files that are read at a time to compare them with their stored values.
const COMPARED_MAX: usize = 4;

/// The downloads in flight. A caller that aborts them must wait for them to end, so that their half-written
/// files are removed.
pub type FetchTasks = JoinSet<FetchResult>;

pub struct FetchResult {
    item: Item,
    path: PathBuf,
    result: Result<FetchOutcome, Error>,
}

/// The outcome for a key.
enum FetchOutcome {
    Written,
    /// Written over a file with other contents.
    Replaced,
    /// The file has other contents, and stays.
    Kept,
    Unchanged,
    /// The key was deleted after it was listed.
    Gone,
}

/// The state that all downloads share.
struct FetchContext {
    keeps_existing: bool,
    /// The turns of the files up to 64 KiB, and of the larger ones.
    small: Pacer,
    large: Pacer,
    /// Permits for files that are read to compare them.
    comparisons: Semaphore,
    /// Tells the user which boards a download waits for. It prints only once, because other files wait for
    /// the same boards.
    notify: Box<dyn Fn(&str) + Send + Sync>,
}

/// Downloads the keys below `prefix` into the folder at `path`.
pub struct FolderFetcher<'a> {
    pub source: &'a ReadSource,
    /// The folder of the keys, which their paths leave out.
    pub prefix: &'a [u8],
    pub path: &'a Path,
    /// Whether to leave local files with other contents alone, instead of replacing them.
    pub keeps_existing: bool,
    pub console: &'a Console,
    pub bar: &'a FilesBar,
}

impl FolderFetcher<'_> {
    /// Downloads the keys of the first `page`, and then the rest of `listing`. Failures of single files go to
    /// `report`; a returned error concerns all files that are not written yet.
    pub async fn fetch(
        &self,
        mut page: Vec<Item>,
        mut listing: KeyListing,
        tasks: &mut FetchTasks,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let folder_error =
            |what: &str, error| Error::file(format!("cannot {what} {}", self.path.display()), error);
        let folder = Arc::new(Folder::open(self.path).map_err(|error| folder_error("open", error))?);
        let pinned = PinnedFolder::open(self.path).map_err(|error| folder_error("open", error))?;
        let context = Arc::new(FetchContext {
            keeps_existing: self.keeps_existing,
            small: Pacer::new(FILES_MAX),
            large: Pacer::new(LARGE_MAX),
            comparisons: Semaphore::new(COMPARED_MAX),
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
                        self.report_failure(&Error::new(Kind::File, message, ""), report);
                        continue;
                    }
                };

                while tasks.len() >= FILES_MAX {
                    self.record_result(tasks, &folder, report).await?;
                }
                let source = self.source.clone();
                let folder = folder.clone();
                let context = context.clone();
                let mut share = self.bar.begin(item.meta.size);
                tasks.spawn(async move {
                    let result = fetch_file(&source, &folder, &context, &item, &path, &mut share).await;
                    if result.is_ok() {
                        share.end();
                    } else {
                        share.moved(0);
                    }
                    FetchResult { item, path, result }
                });
            }

            let Some(next) = listing.next_page().await? else { break };
            page = next;
        }

        while !tasks.is_empty() {
            self.record_result(tasks, &folder, report).await?;
        }

        let synced = spawn_blocking(move || folder.sync()).await.expect("syncing does not panic");
        synced.map_err(|error| folder_error("sync", error))?;
        pinned.check()
    }

    /// Waits for one download to end, and reports its result. Fails if its error would hit other files too.
    async fn record_result(
        &self,
        tasks: &mut FetchTasks,
        folder: &Folder,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let Some(joined) = tasks.join_next().await else { return Ok(()) };
        let FetchResult { item, path, result } = joined.expect("a download does not panic");
        let path = self.path.join(path);
        let shown_path = escape(path.as_os_str().as_encoded_bytes());
        let replaced = matches!(result, Ok(FetchOutcome::Replaced));

        let outcome = match result {
            Ok(FetchOutcome::Replaced) => {
                report.done.add(item.meta.size);
                report.replaced_files += 1;
                self.bar.print_above(|| self.console.message(&format!("replaced {shown_path}")));
                "done"
            }
            Ok(FetchOutcome::Kept) => {
                report.keep();
                self.bar.print_above(|| {
                    self.console.message(&format!("{shown_path} has other contents, and is kept"))
                });
                "condition_false"
            }
            Ok(FetchOutcome::Written) => {
                report.done.add(item.meta.size);
                "done"
            }
            Ok(FetchOutcome::Unchanged) => {
                report.unchanged.add(item.meta.size);
                "unchanged"
            }
            Ok(FetchOutcome::Gone) => return Ok(()),
            Err(error) if is_fatal(&error) || folder.is_full() => return Err(error),
            Err(error) => {
                let message = match error.kind {
                    Kind::File => error.message,
                    _ => format!("{} is not fetched: {}", escape(&item.key), error.message),
                };
                self.report_failure(&Error { message, ..error }, report);
                return Ok(());
            }
        };

        let line = json_output::File { replaced, ..json_output::file(&item.key, &path, outcome) };
        report.record_print_result(self.console.json(&line));
        Ok(())
    }

    /// Returns a callback that prints only the first message that it gets.
    fn notify_once(&self) -> Box<dyn Fn(&str) + Send + Sync> {
        let bar = self.bar.clone();
        let once = Once::new();
        // The callback needs its own console, because the tasks may outlive the borrowed one.
        let console = Console::new(self.console.format, self.console.quiet);
        Box::new(move |text| {
            once.call_once(|| bar.print_above(|| console.message(&format!("rusty-kv: {text}"))));
        })
    }

    fn report_failure(&self, error: &Error, report: &mut TransferReport) {
        report.fail(error);
        self.bar.print_above(|| self.console.fail(error));
    }
}

/// Downloads one key to `path` in `folder`, unless the file there has the same bytes or must be kept.
async fn fetch_file(
    source: &ReadSource,
    folder: &Arc<Folder>,
    context: &FetchContext,
    item: &Item,
    path: &Path,
    share: &mut FileShare,
) -> Result<FetchOutcome, Error> {
    let is_large = item.meta.hash.is_some();
    let local_folder = folder.clone();
    let local_path = path.to_path_buf();
    let size = item.meta.size;
    let comparison = async {
        let _permit = context.comparisons.acquire().await.expect("nobody closes it");
        let stored_hash = item.hash;
        let compared = spawn_blocking(move || existing(&local_folder, &local_path, size, stored_hash));
        compared.await.expect("reading a file does not panic")
    };

    let outcome = match comparison.await {
        Ok(ExistingFile::Same) => return Ok(FetchOutcome::Unchanged),
        Ok(ExistingFile::Different) if context.keeps_existing => return Ok(FetchOutcome::Kept),
        Ok(ExistingFile::Different) => FetchOutcome::Replaced,
        Ok(ExistingFile::Nothing) => FetchOutcome::Written,
        Err(why) => {
            let message = format!("{} is not written: {why}", escape(&item.key));
            return Err(Error::new(Kind::File, message, ""));
        }
    };

    let pacer = if is_large { &context.large } else { &context.small };
    let download = async {
        let mut sink = folder.sink(path, item.written).await?.with_mtime();
        let mut progress = |moved, _| share.moved(moved);
        source.download(&item.key, &mut sink, &mut progress, &*context.notify).await
    };
    let meta = pacer.run(size, download).await?;
    Ok(if meta.is_some() { outcome } else { FetchOutcome::Gone })
}
