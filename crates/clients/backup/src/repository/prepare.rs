//! Creates the folder of a new backup, and refuses a folder that has other files.
//!
//! A folder is a backup once it contains `moments`, which is created first. A backup among photos would be
//! uploaded with them later, together with the secrets of access keys.

use std::{
    fs,
    io::ErrorKind,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use crate::{
    disk::sync_folder,
    repository::{MANIFESTS, names_in},
};
use client::{Error, Kind};
use transfer::{mounts, quote::quote};

/// Folders that a disk may have at its root before anybody has written to it. Like hidden files, they do not
/// prevent a backup there.
const FILE_SYSTEM_FOLDERS: [&str; 3] = ["lost+found", "System Volume Information", "$RECYCLE.BIN"];

/// Makes `dir` a backup folder, unless it is one already. Its parent must exist.
pub fn prepare(dir: &Path) -> Result<(), Error> {
    let open_error = |error| Error::file(format!("cannot open the backup {}", dir.display()), error);
    check_disk(dir)?;

    // The parents are not created: a missing one may mean that the disk is not mounted.
    match fs::create_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let message = format!("cannot create {}: its parent folder does not exist", dir.display());
            return Err(Error::new(Kind::File, message, "is the disk plugged in and mounted?"));
        }
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(open_error(error)),
        _ => {}
    }

    let manifests = dir.join(MANIFESTS);
    if manifests.is_dir() {
        return Ok(());
    }

    let is_foreign = |name: &String| !name.starts_with('.') && !FILE_SYSTEM_FOLDERS.contains(&name.as_str());
    if names_in(dir).map_err(open_error)?.iter().any(is_foreign) {
        let message = format!("{} contains other files and is not a backup", dir.display());
        let next = format!(
            "a backup needs a folder of its own: `rusty-kv backup {}`",
            quote(&suggest_folder(dir).display().to_string())
        );
        return Err(Error::new(Kind::File, message, next));
    }

    // After a power cut, blobs without `moments` would look like files of somebody else.
    fs::create_dir(&manifests).and_then(|()| sync_folder(dir)).map_err(open_error)?;
    match sync_folder(&dir.join("..")) {
        // If the parent is not readable, somebody else has created the folder for this user.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
        synced => synced.map_err(open_error),
    }
}

/// Fails if `dir` belongs on a disk that is not mounted. The backup would otherwise go to the card that holds
/// the node's own data.
fn check_disk(dir: &Path) -> Result<(), Error> {
    mounts::check_listed(dir)?;
    let manifests = dir.join(MANIFESTS);
    if manifests.is_dir() || !mounts::MountTable::read().lacks_unlisted_disk(&mounts::resolve(dir)) {
        return Ok(());
    }

    let message =
        format!("no disk is mounted for {}, so the backup would go to the system's disk", dir.display());
    let next = format!(
        "mount the disk; or, to use the system's disk, run `mkdir -p {}`",
        quote(&manifests.display().to_string())
    );
    Err(Error::new(Kind::File, message, next))
}

/// Suggests a folder on the same disk: beside `dir`, or inside it if `dir` is the mount point.
fn suggest_folder(dir: &Path) -> PathBuf {
    let disk = |path: &Path| fs::metadata(path).map(|meta| meta.dev()).ok();
    match dir.file_name() {
        Some(name) if disk(dir) == disk(&dir.join("..")) => {
            dir.with_file_name(format!("{}-backup", name.to_string_lossy()))
        }
        _ => dir.join("backup"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::tempdir;

    #[test]
    fn a_folder_with_other_files_is_refused_and_stays_as_it_is() {
        let photos = tempdir().unwrap();
        fs::create_dir_all(photos.path().join("new")).unwrap();
        let error = prepare(photos.path()).unwrap_err();
        let better = format!("{}-backup`", photos.path().display());
        assert!(error.next.contains("rusty-kv backup ") && error.next.ends_with(&better), "{}", error.next);
        assert_eq!(names_in(photos.path()).unwrap(), ["new"]);
    }

    #[test]
    fn an_empty_disk_and_an_earlier_backup_are_accepted() {
        let disk = tempdir().unwrap();
        fs::create_dir_all(disk.path().join("lost+found")).unwrap();
        prepare(disk.path()).unwrap();
        fs::create_dir(disk.path().join("new")).unwrap();
        prepare(disk.path()).unwrap();
        assert!(prepare(&disk.path().join("missing/home")).is_err(), "its disk may not be mounted");
    }
}
