//! Finds the *ambiguous* names of a folder: those that it lists for several entries, but that open only one.
//!
//! A FAT disk that is mounted without `utf8` lists every foreign letter as `?`. So `Дача` and `Море` are both
//! `????`, and that name opens the first. FAT ignores case, so `????.jpg` and `????.JPG` are one name too.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::read_dir;
use std::io;
use std::os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _};
use std::path::{Path, PathBuf};

use client::{Error, Kind};

/// The state of the entry that a name opens. It changes when the entry is replaced.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    inode: u64,
    changed_s: i64,
    changed_ns: i64,
}

/// Returns whether the name may have lost letters. A name that is listed twice is a suspect too.
pub fn is_suspect(name: &OsStr) -> bool {
    name.as_bytes().contains(&b'?')
}

/// Returns the paths of those suspects that are ambiguous. If there are suspects, this lists the folder again.
pub fn ambiguous_paths(folder: &Path, suspects: &BTreeSet<OsString>) -> io::Result<Vec<PathBuf>> {
    if suspects.is_empty() {
        return Ok(Vec::new());
    }
    let list = || Ok(read_dir(Path::new(".").join(folder))?.map(|entry| Ok(entry?.file_name())));
    ambiguous_in(folder, suspects, list)
}

fn ambiguous_in<Names: Iterator<Item = io::Result<OsString>>>(
    folder: &Path,
    suspects: &BTreeSet<OsString>,
    list: impl FnOnce() -> io::Result<Names>,
) -> io::Result<Vec<PathBuf>> {
    let version_of = |name: &OsString| {
        let meta = folder.join(name).symlink_metadata().ok()?;
        Some(Version { inode: meta.ino(), changed_s: meta.ctime(), changed_ns: meta.ctime_nsec() })
    };
    let before: BTreeMap<&OsString, _> = suspects.iter().map(|name| (name, version_of(name))).collect();

    // Group the listed suspects by the entry that they open.
    let mut groups: BTreeMap<_, Vec<OsString>> = BTreeMap::new();
    for name in list()? {
        let name = name?;
        if let Some(version) = before.get(&name) {
            groups.entry((name.to_ascii_lowercase(), *version)).or_default().push(name);
        }
    }

    // Any disk may list a name twice if its file is replaced meanwhile, as a camera's snapshot is.
    let repeated = groups.into_values().filter(|names| names.len() > 1).flatten();
    Ok(repeated.filter(|name| version_of(name) == before[name]).map(|name| folder.join(name)).collect())
}

/// Returns the error for a file or folder whose path has an ambiguous name.
pub fn error(path: &Path) -> Error {
    let message = format!("{} is not stored: several files or folders have this name", path.display());
    let next = "a FAT disk shows foreign letters as `?`: mount it with the option `utf8`, and try again";
    Error::new(Kind::File, message, next)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Returns the ambiguous names of a folder with these files, whose listing shows `listed` and runs `meanwhile`.
    fn ambiguous(files: &[&str], listed: &[&str], meanwhile: impl FnOnce(&Path)) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        files.iter().for_each(|name| fs::write(dir.path().join(name), "").unwrap());
        let list = || {
            meanwhile(dir.path());
            Ok(listed.iter().map(|name| Ok(name.into())))
        };
        let paths = ambiguous_in(dir.path(), &listed.iter().map(OsString::from).collect(), list).unwrap();
        paths.iter().map(|path| path.file_name().unwrap().display().to_string()).collect()
    }

    #[test]
    fn a_name_that_is_listed_twice_is_ambiguous() {
        assert_eq!(ambiguous(&["??", "???"], &["??", "???", "??"], |_| ()), ["??", "??"]);
        assert_eq!(ambiguous(&[], &["??", "??"], |_| ()), ["??", "??"], "even if it opens nothing");
    }

    #[test]
    fn case_counts_only_if_the_names_open_different_files() {
        let names = ["?.JPG", "?.jpg"];
        assert!(ambiguous(&names, &names, |_| ()).is_empty());

        // A hard link stands in for a disk that ignores case.
        let dir = tempfile::tempdir().unwrap();
        let paths = names.map(|name| dir.path().join(name));
        fs::write(&paths[0], "").unwrap();
        fs::hard_link(&paths[0], &paths[1]).unwrap();
        let mut found = ambiguous_paths(dir.path(), &names.map(OsString::from).into()).unwrap();
        found.sort();
        assert_eq!(found, paths);
    }

    #[test]
    fn a_file_that_is_replaced_during_the_listing_is_not_ambiguous() {
        let replace = |dir: &Path| fs::rename(dir.join("new"), dir.join("now.jpg")).unwrap();
        assert!(ambiguous(&["now.jpg", "new"], &["now.jpg", "now.jpg"], replace).is_empty());
    }
}
