//! An ext4 file system on a model of an SD card (`sd_card.py`). Needs root, FUSE and Debian's `python3-fusepy`.

use std::{
    fs::{self, File},
    os::unix::{fs::MetadataExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Child, Command},
    thread::sleep,
    time::Duration,
};

use e2e::{Scratch, about_device, run_tool};

pub const WRITE_BYTES_PER_S: f64 = 20e6;
const CARD_BYTES: u64 = 4 << 30;
const MODEL: &str = include_str!("sd_card.py");
const START_POLL: Duration = Duration::from_millis(20);

/// A mounted model of a card. Dropping it unmounts the card and removes its data.
pub struct SdCard {
    /// The mount point of the card's ext4 file system.
    mount: PathBuf,
    /// The folder in which the model serves the files `card`, which backs the loop device, and `busy`.
    fuse_mount: PathBuf,
    model: Child,
    _scratch: Scratch,
}

/// The cumulative I/O counters of a card.
#[derive(Clone, Copy, Default)]
pub struct Counts {
    pub written_bytes: u64,
    pub flushes: u64,
    /// The seconds that the card's reads and writes have taken, according to the model.
    pub busy_s: f64,
}

impl Counts {
    pub fn since(self, before: Counts) -> Counts {
        Counts {
            written_bytes: self.written_bytes - before.written_bytes,
            flushes: self.flushes - before.flushes,
            busy_s: self.busy_s - before.busy_s,
        }
    }
}

impl SdCard {
    /// Formats a new image, starts the model on it, and mounts the card through a loop device.
    pub fn insert() -> Result<SdCard, String> {
        let scratch = Scratch::new("sd-card");
        let [image, fuse_mount, mount] = ["image", "served", "mount"].map(|name| scratch.path().join(name));
        let created = File::create(&image).and_then(|file| file.set_len(CARD_BYTES));
        created
            .and(fs::create_dir(&fuse_mount))
            .and(fs::create_dir(&mount))
            .map_err(|error| error.to_string())?;

        // Initializes everything now, so that no background work runs later.
        run_tool(
            Command::new("mkfs.ext4")
                .args(["-q", "-E", "lazy_itable_init=0,lazy_journal_init=0"])
                .arg(&image),
        )?;

        let mut model = Command::new("/usr/bin/python3");
        model.args(["-c", MODEL]).arg(&image).arg(&fuse_mount).arg(WRITE_BYTES_PER_S.to_string());
        // A process group of its own keeps Ctrl+C from the model, which is still needed for unmounting.
        let model = model.process_group(0).spawn().map_err(|error| format!("python3: {error}"))?;

        let device = fuse_mount.join("card");
        let mut card = SdCard { mount, fuse_mount, model, _scratch: scratch };
        while !device.exists() {
            if card.model.try_wait().is_ok_and(|status| status.is_some()) {
                return Err("it needs root, /dev/fuse and the package python3-fusepy".into());
            }
            sleep(START_POLL);
        }

        run_tool(Command::new("mount").args(["-o", "loop,noatime"]).arg(&device).arg(&card.mount))?;
        Ok(card)
    }

    pub fn path(&self) -> &Path {
        &self.mount
    }

    pub fn counts(&self) -> Counts {
        const SECTOR_BYTES: u64 = 512;
        // Positions of fields in the block device's `stat` file.
        const SECTORS_WRITTEN: usize = 6;
        const FLUSHES: usize = 15;

        let device = fs::metadata(&self.mount).expect("it is mounted").dev();
        let stat =
            fs::read_to_string(about_device(device).join("stat")).expect("a block device has statistics");
        let fields: Vec<u64> =
            stat.split_whitespace().map(|field| field.parse().expect("a number")).collect();

        let busy = fs::read_to_string(self.fuse_mount.join("busy")).expect("the model runs");
        let busy_s = busy.trim().parse().expect("a number");
        Counts { written_bytes: fields[SECTORS_WRITTEN] * SECTOR_BYTES, flushes: fields[FLUSHES], busy_s }
    }
}

impl Drop for SdCard {
    fn drop(&mut self) {
        // The kernel detaches the loop device a little later, and the model ends when that has closed its file.
        for mount in [&self.mount, &self.fuse_mount] {
            let _ = Command::new("umount").args(["--lazy", "--quiet"]).arg(mount).status();
        }
        let _ = self.model.wait();
    }
}
