//! Stores the files of a folder as they appear, until the user ends it.
//!
//! Promises:
//! - A file is stored soon after its writer has closed it, or after it was renamed into the folder. It does
//!   not wait for a running scan of the whole folder.
//! - While the cluster is unavailable, the files wait in the folder, and this program remembers a limited
//!   number of them. If there are more, or if the kernel has missed some, the whole folder is scanned.
//! - If the folder vanishes, as with an unplugged disk, nothing is deleted, and the watch goes on when it is
//!   back. If another folder has replaced it, files are stored, and none is deleted.
//! - Disks that are mounted in the folder later, and files and folders that become readable later, are found
//!   within seconds.

mod queue;
mod watcher;

use std::fs::{metadata, symlink_metadata};
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::{
    bucket_hint,
    exclude::Exclude,
    files::{
        mounts::Table,
        prune::{Evidence, Held, History, Mirror, has_files},
        report::{Action, Report},
        send::Destination,
        walk::{LocalFile, Visited, Walk},
    },
    terminal::{console::Console, files_bar::FilesBar},
};
use client::{Client, Error, Kind};
use queue::Sign;
use watcher::{Noted, Watcher, is_denied};

/// How often the folder itself, the mounts in it and its unreadable paths are checked.
const FOLDER_CHECK_MS: u64 = 2_000;
/// Pauses while the cluster is unavailable: the first, and the longest.
const FIRST_PAUSE_MS: u64 = 1_000;
const LONGEST_PAUSE_MS: u64 = 30_000;

/// What is watched, and where its files go.
pub struct Watch<'a> {
    pub client: &'a Client,
    pub folder: &'a Path,
    pub prefix: &'a [u8],
    pub deletes: bool,
    pub exclude: &'a Exclude,
    pub history: &'a Arc<History>,
    /// The hint about the bucket is given only once.
    pub has_hinted: AtomicBool,
    pub console: &'a Console,
}

/// An outage of the cluster, which is reported once.
struct Outage<'a> {
    console: &'a Console,
    pause_ms: Option<u64>,
}

/// What has become of the paths that were noted.
#[derive(Default)]
struct Sorted {
    files: Vec<LocalFile>,
    folders: Vec<PathBuf>,
    gone: Vec<(PathBuf, Sign)>,
    denied: Vec<PathBuf>,
    /// They still change.
    later: Vec<(PathBuf, Sign)>,
}

impl Watch<'_> {
    /// Ends only with a permanent error.
    pub async fn run(&self) -> Result<(), Error> {
        let first = identity(self.folder).await;
        // Most likely the disk is not mounted yet. A service manager starts the command again.
        if self.deletes && !has_files(self.folder) {
            match self
                .mirror(&FilesBar::hidden())
                .prune_all(Evidence::None, None, &mut Report::default())
                .await
            {
                Err(refusal) if refusal.kind == Kind::File => return Err(refusal),
                // The first scan meets other errors again, and knows which ones to wait for.
                _ => {}
            }
        }
        loop {
            let Some(folder) = identity(self.folder).await else {
                sleep(Duration::from_millis(FOLDER_CHECK_MS)).await;
                continue;
            };
            let noted = Arc::new(Noted::default());
            let (path, notes) = (self.folder.to_path_buf(), noted.clone());
            let begun = spawn_blocking(move || Watcher::begin(&path, &notes)).await;
            let watcher = match begun.expect("watching a folder does not panic") {
                Ok(begun) => begun,
                // It vanished a moment ago.
                Err(_) if identity(self.folder).await != Some(folder) => continue,
                Err(error) => {
                    let message = format!("cannot watch {}: {error}", self.folder.display());
                    let next = "without --watch, the command stores what is there now";
                    return Err(Error::new(Kind::File, message, next));
                }
            };
            self.announce(&watcher);
            // A program that writes to the mount point of an unplugged disk leaves a folder that is not
            // empty.
            let deletes = self.deletes && first == Some(folder);
            if self.deletes && !deletes {
                self.console.warn("the folder was replaced: nothing is deleted until you start this again");
            }
            tokio::select! {
                ended = self.scan(&noted, deletes) => return ended,
                ended = self.follow(&noted, deletes) => return ended,
                () = self.maintain(watcher, folder) => {}
            }
            self.console.warn(&format!(
                "{} is gone or was replaced; nothing is deleted, and the watch resumes when it is back",
                self.folder.display()
            ));
        }
    }

    fn announce(&self, watcher: &Watcher) {
        let folder = self.folder.display();
        self.console.message(&match watcher.polls_because {
            None => format!("watching {folder}; Ctrl+C ends this"),
            Some(why) => format!("polling {folder} every few seconds, because {why}; Ctrl+C ends this"),
        });
    }

    /// Keeps the watch complete. Returns when the folder has vanished or was replaced.
    async fn maintain(&self, mut watcher: Watcher, known: Identity) {
        let mut is_failing = false;
        loop {
            sleep(Duration::from_millis(FOLDER_CHECK_MS)).await;
            if identity(self.folder).await != Some(known) {
                return;
            }
            let (history, before) = (self.history.clone(), watcher.polls_because);
            let maintained = spawn_blocking(move || {
                let mounts = Table::read();
                history.mounts.lock().unwrap().update(mounts.clone());
                (watcher.maintain(mounts), watcher)
            });
            let result;
            (result, watcher) = maintained.await.expect("watching a folder does not panic");
            let was_failing = std::mem::replace(&mut is_failing, result.is_err());
            match result {
                Ok(()) if was_failing || watcher.polls_because != before => self.announce(&watcher),
                Err(error) if !was_failing => {
                    self.console.warn(&format!("cannot watch {}: {error}; retrying", self.folder.display()));
                }
                _ => {}
            }
        }
    }

    /// Scans the whole folder whenever that is due.
    async fn scan(&self, noted: &Arc<Noted>, deletes: bool) -> Result<(), Error> {
        let mut outage = Outage { console: self.console, pause_ms: None };
        let mut last_refusal = None;
        loop {
            noted.wait(|queue, now| queue.take_scan(now).then_some(())).await;
            let (mut held, mut report) = (Held::default(), Report::default());
            self.history.survey(self.folder).await;
            let within = Walk::within(self.folder, Vec::new(), self.exclude);
            let mut looked = self.send(within, noted, &mut report).await;
            if looked.is_ok() && deletes {
                looked =
                    self.mirror(&FilesBar::hidden()).prune(b"", Evidence::None, &mut held, &mut report).await;
            }
            if !report.is_empty() {
                self.console.message(&report.summary(&Action::Stored(self.prefix)));
            }
            self.show_notices(&report).await;
            if let Err(error) = looked {
                let pause = outage.pause(error)?;
                noted.change(|queue| queue.scan(Instant::now() + pause));
                continue;
            }
            outage.end();
            let refusal = held.refusal(self.folder, self.prefix, self.exclude);
            if let Some(new) = refusal.as_ref().filter(|_| refusal != last_refusal) {
                self.console.fail(new);
            }
            last_refusal = refusal;
        }
    }

    /// Stores single files as they appear.
    async fn follow(&self, noted: &Arc<Noted>, deletes: bool) -> Result<(), Error> {
        let mut outage = Outage { console: self.console, pause_ms: None };
        let mut last_files = Vec::new();
        loop {
            let due = noted.wait(|queue, now| Some(queue.take_due(now)).filter(|due| !due.is_empty())).await;
            let mut report = Report::default();
            let synced = self.sync_paths(due.clone(), &mut last_files, noted, deletes, &mut report).await;
            self.show_notices(&report).await;
            match synced {
                Ok(()) => outage.end(),
                Err(error) => {
                    let now = Instant::now();
                    let later = now + outage.pause(error)?;
                    noted.change(|queue| {
                        due.into_iter().for_each(|(path, sign)| queue.put_back(path, sign, now, later))
                    });
                }
            }
        }
    }

    async fn show_notices(&self, report: &Report) {
        report.changes.report(self.client, self.console).await;
        if report.has_media && !self.has_hinted.swap(true, Ordering::Relaxed) {
            bucket_hint::show(self.client, self.prefix, self.console).await;
        }
    }

    /// Brings the cluster up to date with these paths. `last_files` are those whose deletion left the folder
    /// empty; their keys go when it has files again.
    async fn sync_paths(
        &self,
        mut due: Vec<(PathBuf, Sign)>,
        last_files: &mut Vec<PathBuf>,
        noted: &Arc<Noted>,
        deletes: bool,
        report: &mut Report,
    ) -> Result<(), Error> {
        due.retain(|(path, _)| !self.exclude.has(&name_of(self.folder, path)));
        let folder = self.folder.to_path_buf();
        let mut sorted = spawn_blocking(move || sort(&folder, due, SystemTime::now()))
            .await
            .expect("looking at files does not panic");
        sorted.folders.retain(|path| !self.exclude.has(&self.folder_name(path)));
        let now = Instant::now();
        noted.change(|queue| sorted.later.into_iter().for_each(|(path, sign)| queue.note(path, sign, now)));
        for path in sorted.denied {
            if deletes {
                self.history.unstored.add_unreadable(&path);
            }
            noted.deny(path);
        }
        if !sorted.files.is_empty() || !sorted.folders.is_empty() {
            noted.change(|queue| {
                last_files.drain(..).for_each(|path| queue.put_back(path, Sign::Removed, now, now))
            });
        }
        // A file that cannot be stored is named, and tried again when it changes or becomes readable.
        let (mut held, bar) = (Held::default(), FilesBar::hidden());
        let mirror = self.mirror(&bar);
        self.destination(&bar).send(sorted.files.into_iter().map(Visited::File), report).await?;
        for path in &sorted.folders {
            let within = Walk::within(path, self.folder_name(path), self.exclude);
            self.send(within, noted, report).await?;
        }
        if !deletes {
            return Ok(());
        }
        // In reverse, so that the files of a folder come before it.
        for (path, sign) in sorted.gone.into_iter().rev() {
            let (name, before) = (name_of(self.folder, &path), (report.deleted, held.keys(), held.renamed));
            if sign == Sign::Removed {
                mirror.prune(&name, Evidence::Observed, &mut held, report).await?;
            }
            if held.keys() > before.1 {
                last_files.push(path);
            } else if report.deleted == before.0 && held.renamed == before.2 {
                mirror.prune(&name, Evidence::None, &mut held, report).await?;
            }
        }
        // A folder may have replaced a file or another folder.
        for path in &sorted.folders {
            mirror.prune(&name_of(self.folder, path), Evidence::None, &mut held, report).await?;
        }
        if let Some(refusal) = held.refusal(self.folder, self.prefix, self.exclude) {
            self.console.fail(&refusal);
        }
        Ok(())
    }

    fn folder_name(&self, path: &Path) -> Vec<u8> {
        [&name_of(self.folder, path)[..], b"/"].concat()
    }

    /// Stores what a walk finds. Files that may still be written to, and what may not be read, are noted for
    /// later.
    async fn send(&self, walk: Walk, noted: &Arc<Noted>, report: &mut Report) -> Result<(), Error> {
        let noted = noted.clone();
        let at_rest = walk.filter(move |visited| {
            match visited {
                Visited::File(file)
                    if may_change(file.modified, Sign::Changed.pause(), SystemTime::now()) =>
                {
                    noted.change(|queue| queue.note_found(file.path.clone(), Instant::now()));
                    return false;
                }
                Visited::File(file) if is_denied(&file.path) => noted.deny(file.path.clone()),
                Visited::Failed(path, error) if error.kind() == ErrorKind::PermissionDenied => {
                    noted.deny(path.clone())
                }
                _ => {}
            }
            true
        });
        self.destination(&FilesBar::hidden()).send(at_rest, report).await
    }

    fn mirror<'b>(&'b self, bar: &'b FilesBar) -> Mirror<'b> {
        Mirror {
            client: self.client,
            folder: self.folder,
            prefix: self.prefix,
            history: self.history,
            exclude: self.exclude,
            reports_each: true,
            is_dry_run: false,
            console: self.console,
            bar,
        }
    }

    fn destination<'b>(&'b self, bar: &'b FilesBar) -> Destination<'b> {
        Destination {
            client: self.client,
            prefix: self.prefix,
            is_only_new: false,
            evicts_newer: false,
            is_watching: true,
            inventory: None,
            roots: None,
            is_dry_run: false,
            unstored: self.deletes.then_some(&self.history.unstored),
            console: self.console,
            bar,
        }
    }
}

impl Outage<'_> {
    /// How long to wait until the next attempt. Fails if waiting does not help.
    fn pause(&mut self, error: Error) -> Result<Duration, Error> {
        if !matches!(error.kind, Kind::NotExecuted | Kind::Unknown) {
            return Err(error);
        }
        let pause_ms = match self.pause_ms {
            Some(pause_ms) => (2 * pause_ms).min(LONGEST_PAUSE_MS),
            None => {
                self.console.warn(&format!("{}; the files wait here until it works again", error.message));
                FIRST_PAUSE_MS
            }
        };
        self.pause_ms = Some(pause_ms);
        Ok(Duration::from_millis(pause_ms))
    }

    fn end(&mut self) {
        if self.pause_ms.take().is_some() {
            self.console.warn("the cluster works again");
        }
    }
}

/// Device, inode and creation time of a folder. The inode of a removed folder is reused at once.
type Identity = (u64, u64, Option<SystemTime>);

/// The folder that lies at this path now. Another one, such as the bare mount point of a disk, has other
/// numbers.
async fn identity(folder: &Path) -> Option<Identity> {
    let folder = folder.to_path_buf();
    // A disk of another machine may not answer for a long time.
    let meta =
        spawn_blocking(move || metadata(folder)).await.expect("looking at a folder does not panic").ok()?;
    meta.is_dir().then(|| (meta.dev(), meta.ino(), meta.created().ok()))
}

/// The name that a path of the folder gets below the prefix.
fn name_of(folder: &Path, path: &Path) -> Vec<u8> {
    path.strip_prefix(folder).unwrap_or(path).as_os_str().as_bytes().to_vec()
}

fn sort(folder: &Path, due: Vec<(PathBuf, Sign)>, now: SystemTime) -> Sorted {
    let mut sorted = Sorted::default();
    for (path, sign) in due {
        let meta = match symlink_metadata(&path) {
            Ok(meta) => meta,
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                sorted.gone.push((path, sign));
                continue;
            }
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                sorted.denied.push(path);
                continue;
            }
            // The next scan of the whole folder reports it.
            Err(_) => continue,
        };
        let modified = meta.modified().unwrap_or(SystemTime::UNIX_EPOCH);
        if meta.is_dir() {
            sorted.folders.push(path);
        } else if meta.is_file() && sign != Sign::Ended && may_change(modified, sign.pause(), now) {
            sorted.later.push((path, sign));
        } else if meta.is_file() {
            sorted.denied.extend(is_denied(&path).then(|| path.clone()));
            let (name, size) = (name_of(folder, &path), meta.len());
            sorted.files.push(LocalFile { name, path, size, modified });
        }
    }
    sorted.files.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    // The folder itself is no path in it.
    sorted.folders.retain(|path| path != folder);
    sorted.gone.retain(|(path, _)| path != folder);
    sorted
}

/// Whether the last change is younger than this, so that another one may follow. A time far in the future is
/// that of another clock.
fn may_change(modified: SystemTime, pause: Duration, now: SystemTime) -> bool {
    now.duration_since(modified).unwrap_or_else(|error| error.duration()) < pause
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_sorted_by_what_they_are_now() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().to_path_buf();
        std::fs::create_dir_all(dir.join("sea")).unwrap();
        let hour_ago = SystemTime::now() - Duration::from_secs(3_600);
        let now = SystemTime::now();
        for (name, modified) in [("b", hour_ago), ("a", now), ("growing", now)] {
            std::fs::write(dir.join(name), "v").unwrap();
            let file = std::fs::File::options().write(true).open(dir.join(name)).unwrap();
            file.set_modified(modified).unwrap();
        }
        std::os::unix::fs::symlink("a", dir.join("link")).unwrap();
        let due = [
            ("b", Sign::Changed),
            ("a", Sign::Ended),
            ("growing", Sign::Changed),
            ("sea", Sign::Ended),
            ("sea/gone", Sign::Ended),
            ("link", Sign::Ended),
        ];
        let due =
            due.map(|(name, sign)| (dir.join(name), sign)).into_iter().chain([(dir.clone(), Sign::Ended)]);
        let sorted = sort(&dir, due.collect(), now);
        let names: Vec<&[u8]> = sorted.files.iter().map(|file| &file.name[..]).collect();
        assert_eq!(names, [b"a", b"b"]);
        assert_eq!(sorted.folders, [dir.join("sea")]);
        assert_eq!(sorted.gone, [(dir.join("sea/gone"), Sign::Ended)]);
        assert_eq!(sorted.later, [(dir.join("growing"), Sign::Changed)]);
    }

    #[test]
    fn only_a_missing_cluster_is_waited_for() {
        let console = Console::new(crate::terminal::console::Format::Text, true);
        let mut outage = Outage { console: &console, pause_ms: None };
        let mut pause = |kind| outage.pause(Error::new(kind, "m", "")).map(|pause| pause.as_millis() as u64);
        assert_eq!(pause(Kind::NotExecuted), Ok(FIRST_PAUSE_MS));
        assert_eq!(pause(Kind::Unknown), Ok(2 * FIRST_PAUSE_MS));
        for _ in 0..8 {
            pause(Kind::NotExecuted).unwrap();
        }
        assert_eq!(pause(Kind::NotExecuted), Ok(LONGEST_PAUSE_MS));
        assert!(pause(Kind::Rejected).is_err());
    }
}
