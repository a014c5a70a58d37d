//! Remembers the mount points at which any `sync` of this user has seen a disk. `sync --delete` treats them like
//! those of /etc/fstab, so a stray file on a bare one does not make its disk's files look deleted.
//!
//! `--yes` *retires* the bare ones, until a disk is seen there again. That holds only for the confirmed *job*:
//! the same folder, prefix and exclusions. Other jobs may still have keys from the missing disk.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use atomic_file::{FileSync, MODE_PRIVATE, Options, replace_file};
use client::home;
use serde::{Deserialize, Serialize};

use super::local::has_files;
use crate::files::{exclude::Exclude, mounts::resolve};

/// The name of the record in the user's state directory.
const RECORD_NAME: &str = "sync-mounts.json";
/// Maximum number of mount points in the record, and of retirements. Beyond it, the oldest are forgotten.
const ENTRIES_MAX: usize = 10_000;

/// One job's access to the record. All methods block on the file system.
pub struct SeenMounts {
    path: PathBuf,
    /// The synced folder, absolute and free of links.
    top: PathBuf,
    /// A hash that identifies the job.
    job: String,
}

/// The stored lists, oldest first. They hold `OsString`s, because serde rejects a path that is not UTF-8.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    seen: Vec<OsString>,
    retired: Vec<Retirement>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Retirement {
    point: OsString,
    job: String,
}

impl SeenMounts {
    pub fn new(state_dir: &Path, folder: &Path, prefix: &[u8], exclude: &Exclude) -> SeenMounts {
        let top = resolve(folder);
        let job = [top.as_os_str().as_bytes(), exclude.options().as_bytes(), prefix].join(&0);
        SeenMounts { path: state_dir.join(RECORD_NAME), top, job: blake3::hash(&job).to_string() }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the mount points above, at and below the folder at which this job expects a disk. Fails if
    /// there is a record that is damaged or unreadable.
    pub fn expected(&self) -> io::Result<Vec<PathBuf>> {
        Ok(self.expected_in(&self.load()?))
    }

    /// Records those of the current mount points that hold files of the folder. A damaged record stays as it
    /// is, so that it keeps deletions waiting for `--yes`.
    pub fn record(&self, mounted: &[PathBuf]) -> io::Result<()> {
        // A record in an empty folder would make that look filled.
        if self.path.starts_with(&self.top) && !has_files(&self.top) {
            return Ok(());
        }

        let own = self.top.ancestors().find(|folder| mounted.iter().any(|point| point == folder));
        let below = mounted.iter().map(PathBuf::as_path).filter(|point| point.starts_with(&self.top));
        let points: Vec<&Path> = below.chain(own).filter(|point| point.parent().is_some()).collect();

        self.update(|record| {
            let mut record = record?;
            record.retired.retain(|retirement| !points.contains(&Path::new(&retirement.point)));
            for point in &points {
                if !record.seen.iter().any(|seen| seen == point) {
                    push_bounded(&mut record.seen, point.into());
                }
            }
            Ok(record)
        })
    }

    /// Retires the expected mount points that are not among the current ones. Replaces a damaged record.
    pub fn retire_bare(&self, mounted: &[PathBuf]) -> io::Result<()> {
        self.update(|record| {
            let mut record = record.unwrap_or_default();
            for point in self.expected_in(&record).into_iter().filter(|point| !mounted.contains(point)) {
                push_bounded(&mut record.retired, Retirement { point: point.into(), job: self.job.clone() });
            }
            Ok(record)
        })
    }

    fn expected_in(&self, record: &Record) -> Vec<PathBuf> {
        let is_retired =
            |point: &Path| record.retired.iter().any(|it| it.job == self.job && it.point == point);
        let is_related = |point: &Path| point.starts_with(&self.top) || self.top.starts_with(point);
        record
            .seen
            .iter()
            .map(PathBuf::from)
            .filter(|point| is_related(point) && !is_retired(point))
            .collect()
    }

    fn load(&self) -> io::Result<Record> {
        // A user who cannot enter the state directory, such as that of a service, never had a record.
        if let Err(error) = self.path.symlink_metadata()
            && matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory | io::ErrorKind::PermissionDenied
            )
        {
            return Ok(Record::default());
        }
        Ok(serde_json::from_slice(&fs::read(&self.path)?)?)
    }

    /// Replaces the record with the result of `change`, which gets the result of loading it.
    fn update(&self, change: impl Fn(io::Result<Record>) -> io::Result<Record>) -> io::Result<()> {
        // Most calls change nothing, and then they write nothing.
        let old = self.load();
        let unchanged = old.as_ref().ok().cloned();
        if Some(change(old)?) == unchanged {
            return Ok(());
        }

        // Load it again under a lock, because other jobs run at the same time.
        let dir = atomic_file::parent_of(&self.path);
        home::make(dir)?;
        let lock_path = self.path.with_extension("lock");
        let lock = File::options().append(true).create(true).open(&lock_path)?;
        home::hand_over(&lock_path, dir)?;
        lock.lock()?;
        let bytes = serde_json::to_vec(&change(self.load())?)?;

        let options = Options {
            temporary: &self.path.with_extension("new"),
            mode: MODE_PRIVATE,
            owner: None,
            sync_file: FileSync::Data,
            sync_directory: true,
        };
        replace_file(&self.path, &bytes, options)?;
        home::hand_over(&self.path, dir)
    }
}

fn push_bounded<T>(entries: &mut Vec<T>, entry: T) {
    entries.push(entry);
    entries.drain(..entries.len().saturating_sub(ENTRIES_MAX));
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;

    use super::*;

    fn job(state: &tempfile::TempDir, folder: &str, prefix: &str) -> SeenMounts {
        SeenMounts::new(state.path(), Path::new(folder), prefix.as_bytes(), &Exclude::default())
    }

    fn paths<const COUNT: usize>(paths: [&str; COUNT]) -> Vec<PathBuf> {
        paths.map(PathBuf::from).into()
    }

    #[test]
    fn only_the_disks_of_the_folder_are_recorded() {
        let state = tempfile::tempdir().unwrap();
        let mut mounted = paths(["/", "/x", "/x/usb", "/x/usb/photos/card", "/x/usb/music"]);
        mounted.push(OsStr::from_bytes(b"/x/usb/photos/\xff").into());
        job(&state, "/x/usb/photos", "a/").record(&mounted).unwrap();

        let expected = job(&state, "/x", "b/").expected().unwrap();
        assert_eq!(expected, [&mounted[3], &mounted[5], &mounted[2]].map(PathBuf::clone));
        assert_eq!(job(&state, "/x/usb/films", "b/").expected().unwrap(), paths(["/x/usb"]));
        assert_eq!(job(&state, "/x/other", "b/").expected().unwrap(), paths([]));
    }

    #[test]
    fn a_bare_point_is_retired_for_one_job_until_its_disk_returns() {
        let state = tempfile::tempdir().unwrap();
        let both = paths(["/x/card", "/x/usb"]);
        let confirmed = job(&state, "/x", "a/");
        confirmed.record(&both).unwrap();

        confirmed.retire_bare(&both[..1]).unwrap();
        assert_eq!(confirmed.expected().unwrap(), both[..1]);
        assert_eq!(job(&state, "/x", "b/").expected().unwrap(), both);
        assert_eq!(job(&state, "/x/usb", "a/").expected().unwrap(), both[1..]);

        job(&state, "/x/usb", "b/").record(&both).unwrap();
        assert_eq!(confirmed.expected().unwrap(), both);
    }

    #[test]
    fn a_damaged_record_is_an_error_until_it_is_confirmed() {
        let state = tempfile::tempdir().unwrap();
        let job = job(&state, "/x", "a/");
        fs::write(job.path(), "").unwrap();
        assert!(job.record(&paths(["/x"])).is_err() && job.expected().is_err());

        job.retire_bare(&[]).unwrap();
        assert_eq!(job.expected().unwrap(), paths([]));
    }

    #[test]
    fn an_empty_folder_gets_no_record() {
        let home = tempfile::tempdir().unwrap();
        let home = home.path().canonicalize().unwrap();
        let job = SeenMounts::new(&home.join("state"), &home, b"a/", &Exclude::default());
        job.record(std::slice::from_ref(&home)).unwrap();
        assert!(!has_files(&home));
    }

    #[test]
    fn the_oldest_entry_is_forgotten() {
        let mut entries = Vec::new();
        (0..=ENTRIES_MAX).for_each(|number| push_bounded(&mut entries, number));
        assert_eq!(entries, Vec::from_iter(1..=ENTRIES_MAX));
    }
}
