//! The file `sent-alerts-<id>`, in which a board records the alerts that it has sent to one receiver by
//! itself, so that it can resolve them after a power cut.
//!
//! The disk may be full by then, so the file is allocated in advance and overwritten in place. It has two
//! *slots* with the same record. Each is synced before the next is written, so a power cut tears at most one.
//! A slot begins with one line: the CRC-32 of the record in hex, and the record as JSON.
//!
//! Versions up to 0.8.0 wrote the bare record to `no-quorum-<id>`, the *legacy file*.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use atomic_file::sync_parent;
use replica::{WallTime, state::Progress};

/// Enough for a full outbox, in which every second notification is a short `resolved`.
const SLOT_BYTES: usize = 64 << 10;
const FILE_BYTES: usize = 2 * SLOT_BYTES;
const CHECKSUM_DIGITS: usize = 8;

/// One receiver's file. Its operations block on the disk.
#[derive(Clone)]
pub struct ProgressFile {
    path: PathBuf,
    legacy_path: PathBuf,
    /// When the receiver was added. The board may have belonged to another cluster, which had a receiver with
    /// the same id.
    receiver_added: WallTime,
}

impl ProgressFile {
    pub fn new(data_dir: &Path, receiver_id: u64, receiver_added: WallTime) -> ProgressFile {
        ProgressFile {
            path: data_dir.join(format!("sent-alerts-{receiver_id}")),
            legacy_path: data_dir.join(format!("no-quorum-{receiver_id}")),
            receiver_added,
        }
    }

    /// Returns the recorded progress; `None` if no intact record of this receiver can be read.
    pub fn read(&self) -> Option<Progress> {
        let parse = |record: &[u8]| {
            let (added, progress): (WallTime, Progress) = serde_json::from_slice(record).ok()?;
            (added == self.receiver_added).then_some(progress)
        };

        // Every write removes the legacy file, so one that exists has the latest complete record.
        let legacy = fs::read(&self.legacy_path).ok().and_then(|record| parse(&record));
        legacy.or_else(|| parse(fs::read(&self.path).ok()?.chunks(SLOT_BYTES).find_map(intact_record)?))
    }

    /// Creates the file or extends it to its full size, and returns it. Keeps an existing record.
    pub fn allocate(&self) -> io::Result<File> {
        let file = File::options().create(true).truncate(false).write(true).open(&self.path)?;
        let length = file.metadata()?.len();
        if length < FILE_BYTES as u64 {
            // After `fallocate`, the first write could still need a block for the file system's metadata.
            file.write_all_at(&vec![0; FILE_BYTES - length as usize], length)?;
        }

        // An earlier attempt may have ended before these syncs.
        file.sync_all()?;
        sync_parent(&self.path)?;
        Ok(file)
    }

    /// Records the progress durably. Needs no free space once the file is allocated.
    pub fn write(&self, progress: &Progress) -> io::Result<()> {
        let record = serde_json::to_string(&(self.receiver_added, progress))?;
        let line = format!("{}{record}\n", checksum(record.as_bytes()));
        if line.len() > SLOT_BYTES {
            return Err(io::Error::other("too many notifications are waiting"));
        }

        let file = self.allocate()?;
        for offset in [0, SLOT_BYTES as u64] {
            file.write_all_at(line.as_bytes(), offset)?;
            file.sync_data()?;
        }
        remove_durably(&self.legacy_path)
    }

    pub fn remove(&self) -> io::Result<()> {
        remove_durably(&self.legacy_path).and(remove_durably(&self.path))
    }
}

fn checksum(record: &[u8]) -> String {
    format!("{:0CHECKSUM_DIGITS$x}", crc32fast::hash(record))
}

/// Returns the slot's record; `None` if the slot is damaged or was never written.
fn intact_record(slot: &[u8]) -> Option<&[u8]> {
    let line = slot.split(|byte| *byte == b'\n').next()?;
    let (stored_checksum, record) = line.split_at_checked(CHECKSUM_DIGITS)?;
    (stored_checksum == checksum(record).as_bytes()).then_some(record)
}

fn remove_durably(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Ok(()) => sync_parent(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use storage::testing::Scratch;

    use super::*;
    use crate::notify::message::test_notification;

    fn with_outbox(length: usize) -> Progress {
        Progress { outbox: vec![test_notification("home", 0); length], ..Progress::default() }
    }

    #[test]
    fn latest_record_survives_damage_to_either_slot() {
        let dir = Scratch::create();
        let file = ProgressFile::new(&dir, 1, node::clock::now());
        file.allocate().unwrap();
        assert_eq!(file.read(), None);

        file.write(&with_outbox(64)).unwrap();
        file.write(&with_outbox(1)).unwrap();
        file.write(&with_outbox(1_000)).expect_err("it exceeds a slot");
        file.allocate().unwrap();

        let intact = fs::read(&file.path).unwrap();
        assert_eq!(intact.len(), FILE_BYTES);
        let line_end = intact.iter().position(|byte| *byte == b'\n').unwrap();
        let on_disk = File::options().write(true).open(&file.path).unwrap();
        for offset in (0..=line_end).flat_map(|offset| [offset, SLOT_BYTES + offset]) {
            on_disk.write_all_at(&[intact[offset] ^ 1], offset as u64).unwrap();
            assert_eq!(file.read(), Some(with_outbox(1)), "byte {offset}");
            on_disk.write_all_at(&[intact[offset]], offset as u64).unwrap();
        }
    }

    #[test]
    fn legacy_file_is_read_until_the_next_write() {
        let dir = Scratch::create();
        let added = node::clock::now();
        let file = ProgressFile::new(&dir, 1, added);
        fs::write(dir.join("no-quorum-1"), serde_json::to_vec(&(added, with_outbox(2))).unwrap()).unwrap();
        file.allocate().unwrap();
        assert_eq!(file.read(), Some(with_outbox(2)));

        file.write(&with_outbox(1)).unwrap();
        assert_eq!(file.read(), Some(with_outbox(1)));
        assert_eq!(ProgressFile::new(&dir, 1, WallTime { ms: 1, ..added }).read(), None, "another cluster");

        file.remove().unwrap();
        assert_eq!(fs::read_dir(&*dir).unwrap().count(), 0);
    }
}
