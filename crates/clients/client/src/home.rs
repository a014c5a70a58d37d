//! Locates and creates the current user's directories.
//!
//! Without `HOME`, as in services, the home directory comes from the system's user database. Under `sudo`,
//! root may have another user's `HOME`. Files created there are given to that user, who could not use them
//! otherwise.

use std::fs::{DirBuilder, metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, lchown};
use std::path::{Path, PathBuf};

use atomic_file::Owner;

const PROGRAM: &str = "rusty-kv";
const DIRECTORY_MODE: u32 = 0o700;

/// Returns the directory for the user's settings and credentials, or `None` without a home directory.
pub fn config() -> Option<PathBuf> {
    xdg_dir("XDG_CONFIG_HOME", ".config")
}

/// Returns the directory for state that outlasts a run, such as cached addresses, or `None` without a home
/// directory.
pub fn state() -> Option<PathBuf> {
    xdg_dir("XDG_STATE_HOME", ".local/state")
}

/// Returns this program's directory below the path in the environment `variable`, or else below
/// `default_in_home`. A relative path in the environment is ignored.
fn xdg_dir(variable: &str, default_in_home: &str) -> Option<PathBuf> {
    let absolute = |path: PathBuf| Some(path).filter(|path| path.is_absolute());
    let from_variable = std::env::var_os(variable).map(PathBuf::from).and_then(absolute);
    let dir = from_variable
        .or_else(|| std::env::home_dir().and_then(absolute).map(|home| home.join(default_in_home)))?;
    Some(dir.join(PROGRAM))
}

/// Creates a directory and its missing parents, accessible only to their owner. Root gives each new directory
/// to the owner of its parent.
pub fn make(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }

    let parent = dir.parent().ok_or(ErrorKind::NotFound)?;
    make(parent)?;
    match DirBuilder::new().mode(DIRECTORY_MODE).create(dir) {
        // Another process has just made it.
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        result => result.and_then(|()| hand_over(dir, parent)),
    }
}

/// Gives `path` to the owner of `dir`, if this process runs as root and `dir` belongs to another user.
pub fn hand_over(path: &Path, dir: &Path) -> io::Result<()> {
    match owner_of_new_files(dir)? {
        Some(Owner { uid, gid }) => lchown(path, Some(uid), Some(gid)),
        None => Ok(()),
    }
}

/// Returns the owner of `dir`, if this process runs as root and `dir` belongs to another user. `None` means
/// that new files keep their default owner.
pub(crate) fn owner_of_new_files(dir: &Path) -> io::Result<Option<Owner>> {
    if !rustix::process::geteuid().is_root() {
        return Ok(None);
    }
    let dir = metadata(dir)?;
    let owner = Owner { uid: dir.uid(), gid: dir.gid() };
    Ok((owner.uid != 0).then_some(owner))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_directories_belong_to_the_home_owner() {
        let temp = tempfile::tempdir().unwrap();
        let home = temp.path();
        let is_root = rustix::process::geteuid().is_root();
        if is_root {
            lchown(home, Some(1234), Some(1235)).unwrap();
        }

        let dir = home.join(".local/state/rusty-kv");
        make(&dir).unwrap();
        make(&dir).unwrap();

        let owner = metadata(home).unwrap();
        for dir in dir.ancestors().take(3) {
            let meta = metadata(dir).unwrap();
            assert_eq!((meta.uid(), meta.gid()), (owner.uid(), owner.gid()), "{dir:?}");
            assert_eq!(meta.mode() & 0o777, DIRECTORY_MODE, "{dir:?}");
        }
    }
}
