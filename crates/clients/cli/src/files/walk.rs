//! Walks through local files and folders, in the byte order of the keys that they get. A *named* path is one
//! that the user gave, as opposed to one found in a folder.
//!
//! Promises:
//! - Only named links are followed. So a walk ends, and stays in the named folders.
//! - An entry that cannot be read or vanishes meanwhile is reported, and the walk goes on.
//! - A name that stands for several entries is reported, and not opened.
//! - Excluded entries are not opened, so an excluded folder need not be readable.
//! - Memory use grows with the names in the largest folder, not with the number of files.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{CStr, OsStr, OsString};
use std::fs::{DirEntry, metadata, read_dir, symlink_metadata};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::equal_names::{ambiguous_paths, is_suspect};
use crate::{files::exclude::Exclude, terminal::quote::quote};
use client::{Error, Kind};

/// A file, and the name that it gets below the prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalFile {
    pub name: Vec<u8>,
    pub path: PathBuf,
    pub size: u64,
    pub modified: SystemTime,
}

/// An entry that a walk visits.
#[derive(Debug)]
pub enum WalkEntry {
    File(LocalFile),
    /// A link, a device or a pipe.
    Skipped(PathBuf),
    Failed(PathBuf, io::Error),
    /// A path that [stands for several entries](super::equal_names), so that some of them are out of reach.
    Ambiguous(PathBuf),
    /// A file or a folder that was listed, and is no longer there.
    Vanished {
        name: Vec<u8>,
        path: PathBuf,
    },
}

/// A depth-first iterator over files. It blocks on the file system.
pub struct Walk {
    /// The named paths that cannot be read, and have yet to be reported.
    failed: Vec<(PathBuf, io::Error)>,
    /// The stack of folders that lead to the current one, which is last.
    folders: Vec<Folder>,
    /// The path and the name of the folder to begin with, until it is read.
    top: Option<(PathBuf, Vec<u8>)>,
    is_ordered: bool,
    exclude: Exclude,
}

/// A folder that the walk has entered.
struct Folder {
    path: PathBuf,
    /// The prefix of its files' names.
    name: Vec<u8>,
    remaining: Steps,
    /// The ambiguous paths at or above its entries.
    ambiguous: BTreeSet<PathBuf>,
}

type Steps = Box<dyn Iterator<Item = Step> + Send>;

/// A named path or a folder's entry that the walk has yet to visit.
struct Step {
    name: OsString,
    entry_kind: EntryKind,
    /// The entry's path, or `None` if that is `name` within the current folder.
    path: Option<PathBuf>,
    /// Whether the user named the entry. If so, a link is followed, and a missing entry is an error.
    is_named: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum EntryKind {
    File,
    Folder,
    Other,
}

impl Walk {
    /// Walks through these files and folders, each under its own name. A folder with a trailing slash stands
    /// for its contents. Fails if two different paths would get the same name.
    pub fn through(named: &[PathBuf], exclude: &Exclude) -> Result<Walk, Error> {
        // The names in one folder cannot collide, so they need not be compared.
        if let [only] = named
            && own_name(only).is_none()
        {
            return Ok(Walk::within(only, Vec::new(), exclude));
        }

        let mut failed = Vec::new();
        let mut steps: BTreeMap<OsString, Step> = BTreeMap::new();
        let mut repeated = BTreeSet::new();
        for path in named {
            let path_steps = match steps_for_path(path) {
                Ok(path_steps) => path_steps,
                Err(error) => {
                    failed.push((path.clone(), error));
                    continue;
                }
            };
            for step in path_steps.into_iter().filter(|step| !exclude.has(&step.name_below(b""))) {
                match steps.get(&step.name) {
                    Some(other) if other.path != step.path => return Err(same_name_error(other, &step)),
                    Some(_) => repeated.extend(step.path),
                    None => drop(steps.insert(step.name.clone(), step)),
                }
            }
        }

        let mut steps: Vec<Step> = steps.into_values().collect();
        steps.sort_by_cached_key(|step| step.name_below(b""));
        let ambiguous = ambiguous_among(&steps, &repeated);
        let remaining = Box::new(steps.into_iter());
        Ok(Walk {
            failed,
            folders: vec![Folder { path: PathBuf::new(), name: Vec::new(), remaining, ambiguous }],
            top: None,
            is_ordered: true,
            exclude: exclude.clone(),
        })
    }

    /// Walks through the contents of a folder. `name` is the prefix of its files' names.
    pub fn within(path: &Path, name: Vec<u8>, exclude: &Exclude) -> Walk {
        Walk {
            failed: Vec::new(),
            folders: Vec::new(),
            top: Some((path.into(), name)),
            is_ordered: true,
            exclude: exclude.clone(),
        }
    }

    /// Turns sorting off, so that no folder's listing is kept in memory. Files then come in any order, and a
    /// read error or an ambiguous name may go unreported.
    pub fn unordered(self) -> Walk {
        Walk { is_ordered: false, ..self }
    }

    /// Opens a folder, and makes it the current one.
    fn enter(&mut self, path: &Path, name: Vec<u8>) -> io::Result<()> {
        let steps = read_dir(path)?.map(Step::of);
        let mut suspects = BTreeSet::new();
        let remaining = if self.is_ordered {
            in_order(steps, &mut suspects)?
        } else {
            Box::new(steps.map_while(Result::ok))
        };
        let ambiguous = ambiguous_paths(path, &suspects)?.into_iter().collect();
        self.folders.push(Folder { path: path.into(), name, remaining, ambiguous });
        Ok(())
    }
}

impl Step {
    fn of(entry: io::Result<DirEntry>) -> io::Result<Step> {
        let entry = entry?;
        let entry_kind = match entry.file_type()? {
            kind if kind.is_dir() => EntryKind::Folder,
            kind if kind.is_file() => EntryKind::File,
            _ => EntryKind::Other,
        };
        Ok(Step { name: entry.file_name(), entry_kind, path: None, is_named: false })
    }

    /// Returns the entry's name with the prefix `folder`. The name of a subfolder ends in a slash.
    fn name_below(&self, folder: &[u8]) -> Vec<u8> {
        let slash: &[u8] = if self.entry_kind == EntryKind::Folder { b"/" } else { b"" };
        [folder, self.name.as_bytes(), slash].concat()
    }
}

impl Iterator for Walk {
    type Item = WalkEntry;

    fn next(&mut self) -> Option<WalkEntry> {
        if let Some((path, name)) = self.top.take()
            && let Err(error) = self.enter(&path, name)
        {
            return Some(WalkEntry::Failed(path, error));
        }
        if let Some((path, error)) = self.failed.pop() {
            return Some(WalkEntry::Failed(path, error));
        }

        loop {
            let folder = self.folders.last_mut()?;
            let Some(step) = folder.remaining.next() else {
                self.folders.pop();
                continue;
            };

            let name = step.name_below(&folder.name);
            if self.exclude.has(&name) {
                continue;
            }

            let path = step.path.unwrap_or_else(|| folder.path.join(&step.name));
            if !folder.ambiguous.is_empty() && path.ancestors().any(|path| folder.ambiguous.contains(path)) {
                return Some(WalkEntry::Ambiguous(path));
            }

            let result = match step.entry_kind {
                EntryKind::Other => return Some(WalkEntry::Skipped(path)),
                EntryKind::Folder => self.enter(&path, name.clone()).map(|()| None),
                EntryKind::File => {
                    let meta = if step.is_named { metadata(&path) } else { symlink_metadata(&path) };
                    meta.and_then(|meta| {
                        if !meta.is_file() {
                            return Ok(Some(WalkEntry::Skipped(path.clone())));
                        }
                        let size = meta.len();
                        let modified = meta.modified()?;
                        let file = LocalFile { name: name.clone(), path: path.clone(), size, modified };
                        Ok(Some(WalkEntry::File(file)))
                    })
                }
            };

            match result {
                Ok(None) => {}
                Ok(entry) => return entry,
                Err(error) if error.kind() == ErrorKind::NotFound && !step.is_named => {
                    return Some(WalkEntry::Vanished { name, path });
                }
                Err(error) => return Some(WalkEntry::Failed(path, error)),
            }
        }
    }
}

/// Returns the steps for a named path: one for the path itself, or one per entry if its contents are meant.
fn steps_for_path(path: &Path) -> io::Result<Vec<Step>> {
    let meta = metadata(path)?;
    if !meta.is_dir() && !meta.is_file() {
        return Err(io::Error::new(ErrorKind::InvalidInput, "it is neither a file nor a folder"));
    }

    let entry_kind = if meta.is_dir() { EntryKind::Folder } else { EntryKind::File };
    match own_name(path) {
        Some(name) => {
            Ok(vec![Step { name: name.into(), entry_kind, path: Some(path.into()), is_named: true }])
        }
        None => {
            let with_path = |step: Step| Step { path: Some(path.join(&step.name)), ..step };
            read_dir(path)?.map(|entry| Step::of(entry).map(with_path)).collect()
        }
    }
}

/// Returns the ambiguous paths at or above those of the first steps. A shell expands `stick/*` to the same
/// path twice if the folder has equal names, so the `repeated` paths are suspects.
fn ambiguous_among(steps: &[Step], repeated: &BTreeSet<PathBuf>) -> BTreeSet<PathBuf> {
    let mut suspects: BTreeMap<&Path, BTreeSet<OsString>> = BTreeMap::new();
    for path in steps.iter().flat_map(|step| &step.path) {
        for part in path.ancestors() {
            if let (Some(folder), Some(name)) = (part.parent(), part.file_name())
                && (is_suspect(name) || repeated.contains(path))
            {
                suspects.entry(folder).or_default().insert(name.into());
            }
        }
    }

    // If a folder cannot be listed, the named paths in it do not come from its listing.
    suspects.iter().flat_map(|(folder, names)| ambiguous_paths(folder, names).unwrap_or_default()).collect()
}

/// Returns the name under which a named path is stored, or `None` if the path stands for a folder's contents.
pub fn own_name(path: &Path) -> Option<&OsStr> {
    let text = path.as_os_str().as_bytes();
    let means_contents = text.ends_with(b"/") || text.ends_with(b"/.");
    if means_contents { None } else { path.file_name() }
}

/// Sorts the entries of a folder in the order of their keys, and drops repetitions. Adds the names that may be
/// ambiguous to `suspects`. There may be a million entries, so their names share one buffer.
fn in_order(
    steps: impl Iterator<Item = io::Result<Step>>,
    suspects: &mut BTreeSet<OsString>,
) -> io::Result<Steps> {
    let mut names = Vec::new();
    let mut entries = Vec::new();
    for step in steps {
        let step = step?;
        let start = u32::try_from(names.len()).map_err(|_| ErrorKind::OutOfMemory)?;
        entries.push((start, step.entry_kind));
        names.extend(step.name_below(b""));
        names.push(0);
        if is_suspect(&step.name) {
            suspects.insert(step.name);
        }
    }

    // The slices run on into later names. That is harmless: no name contains a zero, so a comparison is
    // decided at the latest where the shorter name ends.
    entries.sort_unstable_by_key(|(start, _)| &names[*start as usize..]);

    entries.dedup_by(|(start, _), (previous, _)| {
        let name = name_at(&names, *start);
        let is_repeated = name == name_at(&names, *previous);
        if is_repeated {
            suspects.insert(name.into());
        }
        is_repeated
    });

    Ok(Box::new(entries.into_iter().map(move |(start, entry_kind)| Step {
        name: name_at(&names, start).into(),
        entry_kind,
        path: None,
        is_named: false,
    })))
}

/// Returns a name from the buffer of `in_order`, without the slash of a folder.
fn name_at(names: &[u8], start: u32) -> &OsStr {
    let name = CStr::from_bytes_until_nul(&names[start as usize..]).expect("a zero follows").to_bytes();
    OsStr::from_bytes(name.strip_suffix(b"/").unwrap_or(name))
}

fn same_name_error(one: &Step, other: &Step) -> Error {
    let word = |step: &Step| quote(&step.path.as_deref().unwrap_or(Path::new("")).to_string_lossy());
    let message = format!(
        "{} and {} would both be stored as {}; nothing was stored",
        word(one),
        word(other),
        quote(&one.name.to_string_lossy())
    );
    Error::new(Kind::Usage, message, "name their parent folders, or store them one after the other")
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Scratch(tempfile::TempDir);

    impl Scratch {
        /// Creates a directory with these files, each of which contains its own name.
        fn with(files: &[&str]) -> Scratch {
            let dir = tempfile::tempdir().unwrap();
            for file in files {
                let path = dir.path().join(file);
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, file).unwrap();
            }
            Scratch(dir)
        }

        fn names(&self, named: &[&str]) -> Vec<String> {
            let named: Vec<PathBuf> =
                named.iter().map(|path| format!("{}/{path}", self.0.path().display()).into()).collect();
            names(Walk::through(&named, &Exclude::default()).unwrap())
        }
    }

    /// Returns a line for each entry of the walk, and checks that each file's path leads to its contents.
    fn names(walk: Walk) -> Vec<String> {
        walk.map(|visited| match visited {
            WalkEntry::File(file) => {
                let written = std::fs::read_to_string(&file.path).unwrap();
                assert_eq!(Path::new(&written).file_name(), file.path.file_name());
                String::from_utf8(file.name).unwrap()
            }
            WalkEntry::Skipped(path) => format!("skipped {}", path.file_name().unwrap().display()),
            WalkEntry::Ambiguous(path) => format!("ambiguous {}", path.file_name().unwrap().display()),
            WalkEntry::Vanished { name, .. } => format!("vanished {}", name.escape_ascii()),
            WalkEntry::Failed(path, _) => format!("failed {}", path.file_name().unwrap().display()),
        })
        .collect()
    }

    #[test]
    fn files_come_in_the_order_of_their_keys() {
        let scratch = Scratch::with(&["a/b", "a-1", "a.jpg", "a/c/d", "a0", "B", "B\x01"]);
        let found = names(Walk::within(scratch.0.path(), b"x/".to_vec(), &Exclude::default()));
        assert_eq!(found, ["x/B", "x/B\x01", "x/a-1", "x/a.jpg", "x/a/b", "x/a/c/d", "x/a0"]);
        assert!(found.is_sorted());

        let mut unordered =
            names(Walk::within(scratch.0.path(), b"x/".to_vec(), &Exclude::default()).unordered());
        unordered.sort();
        assert_eq!(unordered, found);
    }

    #[test]
    fn a_folder_keeps_its_name_unless_a_slash_follows() {
        let scratch = Scratch::with(&["photos/1.jpg", "photos/sea/2.jpg", "3.jpg"]);
        assert_eq!(scratch.names(&["photos", "3.jpg"]), ["3.jpg", "photos/1.jpg", "photos/sea/2.jpg"]);
        for inside in ["photos/", "photos/.", "photos/sea/.."] {
            assert_eq!(scratch.names(&[inside]), ["1.jpg", "sea/2.jpg"], "{inside}");
        }
        assert_eq!(scratch.names(&["3.jpg", "3.jpg"]), ["3.jpg"], "named twice");
    }

    #[test]
    fn two_files_of_one_name_are_not_stored_over_each_other() {
        let scratch = Scratch::with(&["cam1/snap.jpg", "cam2/snap.jpg"]);
        let both = ["cam1/snap.jpg", "cam2/snap.jpg"].map(|path| scratch.0.path().join(path));
        let Err(error) = Walk::through(&both, &Exclude::default()) else { panic!("one was dropped") };
        assert!(error.kind == Kind::Usage && error.message.contains("stored as snap.jpg"), "{error}");
    }

    #[test]
    fn question_marks_alone_are_not_ambiguous() {
        let scratch = Scratch::with(&["why?/a?", "why?/A?"]);
        assert_eq!(scratch.names(&["why?", "why?"]), ["why?/A?", "why?/a?"]);
    }

    #[test]
    fn links_are_followed_only_if_they_are_named() {
        let scratch = Scratch::with(&["in/a", "out/b"]);
        std::os::unix::fs::symlink("../out", scratch.0.path().join("in/folder")).unwrap();
        std::os::unix::fs::symlink("..", scratch.0.path().join("in/round")).unwrap();
        assert_eq!(scratch.names(&["in"]), ["in/a", "skipped folder", "skipped round"]);
        assert_eq!(scratch.names(&["in/folder"]), ["folder/b"]);
    }

    #[test]
    fn missing_paths_do_not_stop_the_walk() {
        let scratch = Scratch::with(&["a", "b"]);
        assert_eq!(scratch.names(&["a", "gone", "b", "b/"]), ["failed b", "failed gone", "a", "b"]);
    }

    #[test]
    fn what_vanishes_is_reported() {
        let scratch = Scratch::with(&["a", "b", "c/d", "e"]);
        let mut walk = Walk::within(scratch.0.path(), Vec::new(), &Exclude::default());
        walk.next();
        std::fs::remove_file(scratch.0.path().join("b")).unwrap();
        std::fs::remove_dir_all(scratch.0.path().join("c")).unwrap();
        assert_eq!(names(walk), ["vanished b", "vanished c/", "e"]);
    }
}
