//! Finds the kinds of files in a data directory, and damages them.
//!
//! A file's *kind* is its path with `N` for each number or hash, such as `state.N/N.sst`.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use e2e::files_below;

/// Faults that also strike together, because one file would otherwise stand in for the other.
const PAIRS: [[&str; 2]; 8] = [
    ["anchor Missing", "blobs Empty"],
    ["anchor Missing", "raft/log.N WrongBit"],
    ["anchor Zeros", "raft/formation Zeros"],
    ["anchor Missing", "state.N Missing"],
    ["anchor Missing", "state.N/N.blob Zeros"],
    ["papers.toml Zeros", "raft/formation Missing"],
    ["papers.toml Missing", "raft/log.N Zeros"],
    ["raft/log.N Zeros", "state.N/CURRENT Missing"],
];
/// A wrong bit lies within this many bytes from the start of its file.
const WRONG_BIT_RANGE: u64 = 1 << 20;

#[derive(Clone, Copy, Debug)]
enum Damage {
    Missing,
    Empty,
    Zeros,
    WrongBit,
}

/// The damage to one file or folder.
#[derive(Clone)]
pub struct Fault {
    /// Relative to the data directory.
    pub path: PathBuf,
    label: String,
    damage: Damage,
}

/// Returns each single fault that the directory can have, and the `PAIRS`.
pub fn combinations(data_dir: &Path) -> Vec<Vec<Fault>> {
    let faults = single_faults(data_dir);
    let by_name = |name: &str| {
        let fault = faults.iter().find(|fault| fault.to_string() == name);
        fault.unwrap_or_else(|| panic!("no file can have the fault {name:?}")).clone()
    };
    let pairs = PAIRS.map(|pair| pair.map(by_name).to_vec());
    faults.into_iter().map(|fault| vec![fault]).chain(pairs).collect()
}

/// Returns the faults of the top-level folders, and of the last and the first file of each kind.
fn single_faults(data_dir: &Path) -> Vec<Fault> {
    let files = files_below(data_dir).into_iter().map(|(path, _)| path).filter(|path| path.is_file());
    let folders =
        fs::read_dir(data_dir).unwrap().map(|item| item.unwrap().path()).filter(|path| path.is_dir());
    let mut kinds: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for path in files.chain(folders) {
        let path = path.strip_prefix(data_dir).unwrap();
        kinds.entry(kind_of(path)).or_default().push(path.into());
    }

    let mut faults = Vec::new();
    for (kind, mut paths) in kinds {
        paths.sort();
        let last = paths.pop().map(|path| (kind.clone(), path));
        let first = paths.into_iter().next().map(|path| (format!("first {kind}"), path));
        for (label, path) in last.into_iter().chain(first) {
            for &damage in possible_damage(&data_dir.join(&path)) {
                faults.push(Fault { path: path.clone(), label: label.clone(), damage });
            }
        }
    }
    faults
}

fn kind_of(path: &Path) -> String {
    const SEPARATORS: [char; 3] = ['/', '.', '-'];
    let without_number = |part: &str| {
        let word = part.trim_end_matches(SEPARATORS);
        let is_number = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        if is_number { part.replace(word, "N") } else { part.to_owned() }
    };
    path.to_string_lossy().split_inclusive(SEPARATORS).map(without_number).collect()
}

fn possible_damage(path: &Path) -> &'static [Damage] {
    if path.is_dir() {
        &[Damage::Missing, Damage::Empty]
    } else if path.metadata().unwrap().len() == 0 {
        &[Damage::Missing]
    } else {
        &[Damage::Missing, Damage::Empty, Damage::Zeros, Damage::WrongBit]
    }
}

impl Fault {
    pub fn inflict(&self, data_dir: &Path) {
        let path = data_dir.join(&self.path);
        if path.is_dir() {
            fs::remove_dir_all(&path).unwrap();
            if matches!(self.damage, Damage::Empty) {
                fs::create_dir(&path).unwrap();
            }
            return;
        }

        let size = path.metadata().unwrap().len();
        match self.damage {
            Damage::Missing => fs::remove_file(path).unwrap(),
            Damage::Empty => fs::write(path, "").unwrap(),
            Damage::Zeros => File::create(path).unwrap().set_len(size).unwrap(),
            Damage::WrongBit => flip_bit(&path),
        }
    }
}

/// Flips a bit in the middle of the bytes that are not zero, because a preallocated file is mostly unused.
fn flip_bit(path: &Path) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let mut bytes = Vec::new();
    (&file).take(WRONG_BIT_RANGE).read_to_end(&mut bytes).unwrap();

    let used: Vec<usize> = (0..bytes.len()).filter(|offset| bytes[*offset] != 0).collect();
    let offset = used.get(used.len() / 2).copied().unwrap_or(0);
    file.write_all_at(&[bytes[offset] ^ 1], offset as u64).unwrap();
}

impl fmt::Display for Fault {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        write!(formatter, "{} {:?}", self.label, self.damage)
    }
}
