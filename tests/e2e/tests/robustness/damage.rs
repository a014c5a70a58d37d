//! Changes bits in a board's files, and deletes them. Each function returns what it did, for the timeline.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::files_below;

use super::history::FileId;
use super::random::Random;
use super::workload::MARKER;

/// From this size on, a value has a checksum of its own. Only such values have a marker.
pub const OWN_CHECKSUM_BYTES: u64 = 4_096;
const VALUES_PER_FAULT: usize = 4;
const BLOBS_PER_FAULT: usize = 12;
const BITS_PER_FAULT: usize = 3;

pub struct Damage {
    random: Random,
    /// The values that were damaged or deleted so far. Each is hit on one board at most.
    hit: BTreeSet<FileId>,
}

/// The files that contain a value, each with the value's offset.
type Copies = Vec<(PathBuf, u64)>;

impl Damage {
    pub fn new(seed: u64) -> Damage {
        Damage { random: Random::new(seed, "damage"), hit: BTreeSet::new() }
    }

    /// Flips a bit in each of a few values in `dir`. `others` are the data directories of the other boards.
    pub fn change_values(&mut self, dir: &Path, others: &[PathBuf]) -> String {
        let mut chosen = self.spare_values(dir, others, is_database, VALUES_PER_FAULT);
        chosen.extend(self.spare_values(dir, others, is_blob, VALUES_PER_FAULT));
        for (path, offset) in chosen.values().flatten() {
            self.flip(&dir.join(path), offset + OWN_CHECKSUM_BYTES / 2);
        }
        format!("files {:?}", chosen.keys())
    }

    pub fn delete_blobs(&mut self, dir: &Path, others: &[PathBuf]) -> String {
        let chosen = self.spare_values(dir, others, is_blob, BLOBS_PER_FAULT);
        for (path, _) in chosen.values().flatten() {
            // The node may just have deleted it.
            let _ = fs::remove_file(dir.join(path));
        }
        format!("files {:?}", chosen.keys())
    }

    pub fn change_data(&mut self, dir: &Path) -> String {
        let mut places = vec![self.change_any_bit(dir, is_blob)];
        places.extend((0..BITS_PER_FAULT).map(|_| self.change_any_bit(dir, is_database)));
        places.join(", ")
    }

    pub fn change_other_file(&mut self, dir: &Path) -> String {
        self.change_any_bit(dir, |path| !is_database(path) && !is_blob(path))
    }

    fn change_any_bit(&mut self, dir: &Path, is_wanted: fn(&Path) -> bool) -> String {
        let mut files = files_in(dir, is_wanted);
        self.random.shuffle(&mut files);

        for file in files {
            let bytes = fs::read(dir.join(&file)).unwrap_or_default();
            // Most zeros are padding, which nothing reads.
            let Some(last) = bytes.iter().rposition(|byte| *byte != 0) else { continue };
            let offset = self.random.within(0..=last);
            let offset = (offset..=last).find(|at| bytes[*at] != 0).expect("the last one is");
            self.flip(&dir.join(&file), offset as u64);
            return format!("{} at {offset}", file.display());
        }
        "no file".into()
    }

    /// Picks up to `count` values that all other boards have too and that were never hit, and marks them as
    /// hit.
    fn spare_values(
        &mut self,
        dir: &Path,
        others: &[PathBuf],
        is_wanted: fn(&Path) -> bool,
        count: usize,
    ) -> BTreeMap<FileId, Copies> {
        let elsewhere: Vec<_> = others.iter().map(|other| values_in(other, is_wanted)).collect();
        let mut values: Vec<_> = values_in(dir, is_wanted).into_iter().collect();
        values
            .retain(|(id, _)| !self.hit.contains(id) && elsewhere.iter().all(|other| other.contains_key(id)));

        self.random.shuffle(&mut values);
        values.truncate(count);
        self.hit.extend(values.iter().map(|(id, _)| *id));
        values.into_iter().collect()
    }

    /// Flips a random bit of the byte at `offset`. Does nothing if the node has just deleted the file.
    fn flip(&mut self, path: &Path, offset: u64) {
        let (mut byte, bit) = ([0], 1 << self.random.below(8));
        let _ = File::options().read(true).write(true).open(path).and_then(|file| {
            file.read_exact_at(&mut byte, offset)?;
            file.write_all_at(&[byte[0] ^ bit], offset)?;
            file.sync_data()
        });
    }
}

fn is_database(path: &Path) -> bool {
    path.to_string_lossy().starts_with("state.")
}

/// Returns whether the path has the form `blobs/ab/HASH`.
fn is_blob(path: &Path) -> bool {
    path.starts_with("blobs") && path.parent().and_then(Path::file_name).is_some_and(|name| name.len() == 2)
}

/// Returns the wanted files below `dir`, as sorted relative paths.
fn files_in(dir: &Path, is_wanted: fn(&Path) -> bool) -> Vec<PathBuf> {
    let files = files_below(dir).into_iter().filter(|(_, meta)| meta.is_file());
    let mut files: Vec<PathBuf> = files.map(|(path, _)| path.strip_prefix(dir).unwrap().into()).collect();
    files.retain(|path| is_wanted(path));
    files.sort();
    files
}

/// Finds the values by their markers.
fn values_in(dir: &Path, is_wanted: fn(&Path) -> bool) -> BTreeMap<FileId, Copies> {
    let (blobs, others): (Vec<_>, _) = files_in(dir, is_wanted).into_iter().partition(|path| is_blob(path));
    let mut values = BTreeMap::<FileId, Copies>::new();
    for (path, offset) in blobs.into_iter().map(|blob| (blob, 0)).chain(markers_in(dir, &others)) {
        if let Some(id) = marked_at(&dir.join(&path), offset) {
            values.entry(id).or_default().push((path, offset));
        }
    }
    values
}

/// Finds every `MARKER` in these files. It uses grep, because this program is not optimized.
fn markers_in(dir: &Path, files: &[PathBuf]) -> Copies {
    let mut grep = Command::new("grep");
    grep.args(["-obaHF", MARKER, "/dev/null"]).args(files).current_dir(dir).env("LC_ALL", "C");
    // A blank card has no directory to enter.
    let found = grep.output().map(|found| found.stdout).unwrap_or_default();

    let place = |line: &str| {
        let mut fields = line.split(':');
        Some((fields.next()?.into(), fields.next()?.parse().ok()?))
    };
    String::from_utf8_lossy(&found).lines().filter_map(place).collect()
}

fn marked_at(path: &Path, offset: u64) -> Option<FileId> {
    let mut start = [0; 32];
    File::open(path).ok()?.read_exact_at(&mut start, offset).ok()?;
    String::from_utf8_lossy(&start).strip_prefix(MARKER)?.split_once('-')?.0.parse().ok()
}
