//! Looks at a job's paths on the disk.

use std::fs::symlink_metadata;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::files::{
    by_age,
    changes::{ChangeKind, DuePath, Finding, Growth, is_denied},
    exclude::Exclude,
    walk::LocalFile,
};

/// The present state of a changed path.
pub struct Inspection {
    pub due: DuePath,
    pub finding: Finding,
    /// Set if the finding is a file.
    pub file: Option<LocalFile>,
    /// Whether this user may not read the path. Such a file is still sent, so that its error is reported.
    pub is_denied: bool,
}

/// Looks up a changed path of the watched `folder`. Blocks on the file system.
pub fn inspect(folder: &Path, exclude: &Exclude, due: DuePath, now: SystemTime) -> Inspection {
    let mut inspection = Inspection { due, finding: Finding::Ignored, file: None, is_denied: false };
    let DuePath { path, change_kind, last_sample } = &inspection.due;
    let name = name_of(folder, path);
    // Changes of the watched folder itself are left to `maintain`.
    if path == folder || exclude.has(&name) {
        return inspection;
    }

    match symlink_metadata(path) {
        Ok(meta) if meta.is_dir() && !exclude.has(&folder_name(folder, path)) => {
            inspection.finding = Finding::Folder;
        }
        Ok(meta) if meta.is_file() => {
            let size = meta.len();
            let modified = meta.modified().unwrap_or(SystemTime::UNIX_EPOCH);
            if *change_kind != ChangeKind::Ended && may_change(modified, change_kind.pause(), now) {
                inspection.finding = Finding::StillChanging;
                return inspection;
            }

            let growth = Growth::measure(path, size, *last_sample).ok();
            inspection.finding = Finding::File { size, is_new: by_age::is_recent(path, modified), growth };
            inspection.is_denied = growth.is_none() && is_denied(path);
            inspection.file = Some(LocalFile { name, path: path.clone(), size, modified });
        }
        Ok(_) => {}
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            inspection.finding = Finding::Gone;
        }
        // The next scan of the whole folder reports other errors.
        Err(error) => inspection.is_denied = error.kind() == ErrorKind::PermissionDenied,
    }
    inspection
}

/// Returns `path` relative to `folder`, which is its name below the prefix.
pub fn name_of(folder: &Path, path: &Path) -> Vec<u8> {
    path.strip_prefix(folder).unwrap_or(path).as_os_str().as_bytes().to_vec()
}

/// Returns the name of a subfolder below the prefix, with a trailing slash.
pub fn folder_name(folder: &Path, path: &Path) -> Vec<u8> {
    [&name_of(folder, path)[..], b"/"].concat()
}

/// Returns whether the last change is less than `pause` away from `now`, so that another one may follow. A
/// time far in the future comes from another clock, and must not hold the file back.
pub fn may_change(modified: SystemTime, pause: Duration, now: SystemTime) -> bool {
    now.duration_since(modified).unwrap_or_else(|error| error.duration()) < pause
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_judged_by_what_they_are_now() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        std::fs::create_dir_all(dir.join("sea")).unwrap();
        let hour_ago = SystemTime::now() - Duration::from_secs(3_600);
        let now = SystemTime::now();
        for (name, modified) in [("old", hour_ago), ("new", now)] {
            std::fs::write(dir.join(name), "v").unwrap();
            let file = std::fs::File::options().write(true).open(dir.join(name)).unwrap();
            file.set_modified(modified).unwrap();
        }
        std::os::unix::fs::symlink("new", dir.join("link")).unwrap();

        let finding = |name: &str, change_kind| {
            let due = DuePath { path: dir.join(name), change_kind, last_sample: None };
            inspect(dir, &Exclude::default(), due, now).finding
        };
        assert!(matches!(finding("old", ChangeKind::Changed), Finding::File { is_new: false, .. }));
        assert!(matches!(finding("new", ChangeKind::Ended), Finding::File { is_new: true, .. }));
        assert!(matches!(finding("new", ChangeKind::Changed), Finding::StillChanging));
        assert!(matches!(finding("sea", ChangeKind::Ended), Finding::Folder));
        assert!(matches!(finding("sea/gone", ChangeKind::Ended), Finding::Gone));
        assert!(matches!(finding("link", ChangeKind::Ended), Finding::Ignored));
        assert!(matches!(finding("", ChangeKind::Ended), Finding::Ignored));
    }
}
