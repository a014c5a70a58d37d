//! Test files, and checks that they come back unchanged.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use e2e::{Cluster, Noise, files_below, output_text};

/// Writes a file that depends only on `seed`, in a folder that is made if necessary.
pub fn write(path: &Path, seed: u64, bytes: u64) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, Noise::new(seed, bytes).into_bytes()).unwrap();
}

/// Sets the file's modification time to one years ago that depends on `seed`.
pub fn date(path: &Path, seed: u64) {
    let time = UNIX_EPOCH + Duration::from_secs(1_500_000_000 + 1_000 * seed) + Duration::from_millis(123);
    File::options().write(true).open(path).unwrap().set_modified(time).unwrap();
}

/// Compares two files or folders byte by byte.
#[track_caller]
pub fn assert_same(one: &Path, other: &Path) {
    let output = Command::new("diff").args(["--recursive", "--brief"]).args([one, other]).output().unwrap();
    let printed = output_text(&output);
    assert!(output.status.success(), "they differ:\n{printed}");
}

/// Returns the modification times of all files below a folder, by relative path.
pub fn dates(folder: &Path) -> BTreeMap<PathBuf, SystemTime> {
    let files = files_below(folder).into_iter();
    files.map(|(path, meta)| (path.strip_prefix(folder).unwrap().into(), meta.modified().unwrap())).collect()
}

/// Writes the certificate that browsers and programs need for https.
pub fn export_authority(cluster: &Cluster, path: &Path) -> PathBuf {
    let exported = cluster.command(&["ca", "export"]);
    assert!(exported.status.success(), "{exported:?}");
    fs::write(path, exported.stdout).unwrap();
    path.into()
}
