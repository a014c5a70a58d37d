//! Pictures on a local disk, to compare what comes back with what was stored.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use e2e::{Noise, files_below};

/// The hash and the time of each file, by its path in a folder.
pub type Pictures = BTreeMap<PathBuf, (blake3::Hash, SystemTime)>;

/// Writes one picture of each size that the store treats differently.
pub fn write(folder: &Path, seed: u64) -> Pictures {
    write_one(&folder.join("front/1.jpg"), seed, 2_000);
    write_one(&folder.join("front/2.jpg"), seed + 1, 50_000);
    write_one(&folder.join("yard/Tür 3.jpg"), seed + 2, 300_000);
    read(folder)
}

/// Writes a file of noise. A higher seed gives it a later modification time.
pub fn write_one(path: &Path, seed: u64, bytes: u64) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, Noise::new(seed, bytes).into_bytes()).unwrap();
    let modified = SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000 + 60 * seed);
    File::open(path).unwrap().set_modified(modified).unwrap();
}

pub fn read(folder: &Path) -> Pictures {
    let mut pictures = Pictures::new();
    for (path, metadata) in files_below(folder) {
        let hash = blake3::hash(&fs::read(&path).unwrap());
        pictures.insert(path.strip_prefix(folder).unwrap().into(), (hash, metadata.modified().unwrap()));
    }
    pictures
}
