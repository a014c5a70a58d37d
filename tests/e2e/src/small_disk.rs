//! A small separate file system that a test can fill: an image file, formatted and mounted through a loop
//! device. Needs root.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::output::run_tool;
use crate::prerequisites::{require_root, required};

/// A mounted ext4 file system, which is unmounted on drop.
#[derive(Debug)]
pub struct SmallDisk {
    mount: PathBuf,
}

/// The name of the file that fills the disk.
const FILLER: &str = "filler";
const FILL_STEP_BYTES: usize = 64 * 1024;

impl SmallDisk {
    /// Creates and formats an image of size `bytes` in `dir`, and mounts it at `dir/name`.
    pub fn mount(dir: &Path, name: &str, bytes: u64) -> SmallDisk {
        require_root();

        let image = dir.join(format!("{name}.img"));
        let mount = dir.join(name);
        File::create(&image)
            .and_then(|file| file.set_len(bytes))
            .and_then(|()| fs::create_dir(&mount))
            .expect("the scratch directory is writable");

        run_tool(Command::new(required("mkfs.ext4")).args(["-q", "-m", "0"]).arg(&image))
            .expect("the image can be formatted");
        run_tool(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(&mount))
            .expect("the image can be mounted");
        SmallDisk { mount }
    }

    pub fn path(&self) -> &Path {
        &self.mount
    }

    /// Writes to a file until the disk is full.
    pub fn fill(&self) {
        let mut filler = File::options()
            .create(true)
            .append(true)
            .open(self.mount.join(FILLER))
            .expect("a file can be made");
        let block = vec![0x5a; FILL_STEP_BYTES];
        while filler.write_all(&block).and_then(|()| filler.sync_data()).is_ok() {}
    }

    pub fn free_bytes(&self) -> u64 {
        let stat = rustix::fs::statvfs(&self.mount).expect("it is mounted");
        stat.f_bavail * stat.f_frsize
    }

    /// Fills the disk until only `bytes` are free.
    pub fn fill_but(&self, bytes: u64) {
        let filler = File::options()
            .create(true)
            .append(true)
            .open(self.mount.join(FILLER))
            .expect("a file can be made");

        let len = filler.metadata().expect("just opened").len();
        let excess_bytes = self.free_bytes().saturating_sub(bytes);
        if excess_bytes == 0 {
            return;
        }

        rustix::fs::fallocate(&filler, rustix::fs::FallocateFlags::empty(), len, excess_bytes)
            .expect("there is enough free space");
        filler.sync_all().expect("it can be synced");
    }

    /// Makes all writes to the disk hang until the returned guard is dropped.
    pub fn freeze(&self) -> Frozen {
        run_tool(Command::new("fsfreeze").arg("--freeze").arg(&self.mount))
            .expect("a file system can be frozen");
        Frozen { mount: self.mount.clone() }
    }

    /// Removes the file that fills the disk.
    pub fn free_up(&self) {
        fs::remove_file(self.mount.join(FILLER)).expect("it was filled");
        let _ = File::open(&self.mount).and_then(|dir| dir.sync_all());
    }
}

/// A disk that hangs: every process that writes to it waits until this is dropped.
#[derive(Debug)]
pub struct Frozen {
    mount: PathBuf,
}

impl Drop for Frozen {
    fn drop(&mut self) {
        run_tool(Command::new("fsfreeze").arg("--unfreeze").arg(&self.mount)).expect("it was frozen");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // A lazy unmount, because a node that is killed a moment later may still use the disk.
        let _ = Command::new("umount").arg("-l").arg(&self.mount).output();
    }
}
