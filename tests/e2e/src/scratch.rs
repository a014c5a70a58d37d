//! A directory for one test. It is removed if the test passes; if it fails, the directory is kept and its
//! path is printed.

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

#[derive(Debug)]
pub struct Scratch(TempDir);

impl Scratch {
    pub fn new(test: &str) -> Scratch {
        Scratch(
            TempDir::with_prefix_in(format!("rusty-kv-{test}-"), temp_dir_on_disk())
                .expect("the temporary directory is writable"),
        )
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

/// Returns the temporary directory, or `/var/tmp` if the former is a tmpfs, as on Debian 13. On a tmpfs,
/// every node would have an alert, and no sync would be real.
fn temp_dir_on_disk() -> PathBuf {
    let temp_dir = std::env::temp_dir();
    let is_tmpfs = rustix::fs::statfs(&temp_dir).is_ok_and(|system| system.f_type == libc::TMPFS_MAGIC);
    if is_tmpfs { "/var/tmp".into() } else { temp_dir }
}

/// Unmounts the file systems below `dir`. A test may drop its disks after its directory, and their mount points
/// would then stop the removal and leave gigabytes of images behind.
fn unmount_below(dir: &Path) {
    let mounts = std::fs::read_to_string("/proc/thread-self/mounts").unwrap_or_default();
    let points = mounts.lines().filter_map(|line| line.split(' ').nth(1));
    for point in points.filter(|point| Path::new(point).starts_with(dir)) {
        let _ = Command::new("umount").args(["--lazy", point]).status();
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.disable_cleanup(true);
            eprintln!("logs and data are kept in {}", self.path().display());
        } else {
            unmount_below(self.path());
        }
    }
}
