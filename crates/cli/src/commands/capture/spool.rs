//! The pictures that wait for the cluster, in the order in which they were taken: one file each, in a directory.
//!
//! Invariants:
//! - A file gets its name when it is complete and synced. The name holds everything that its key is made of.
//! - Before an upload, that name is durable and its time is final. So an upload that is repeated after a crash
//!   uses the same key.
//! - One process uses a spool, for one prefix. Files with other names are never touched.
//! - A spool above its limit drops its oldest pictures, once the new one is safe. A disk that is full or fails
//!   drops none of them: new pictures then wait in memory until it recovers, and displace only each other.

use std::{
    collections::BTreeMap,
    fs::{self, File, TryLockError},
    io::{self, ErrorKind, Write as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Instant,
};

use bytes::Bytes;
use rules::names;
use rustix::fs::statvfs;

use super::{
    dating::{Boot, Taken, Uptime},
    picture::{PICTURE_MAX_BYTES, Picture},
};
use crate::{backup::disk::sync_folder, terminal::escape::escape};
use client::{Error, Kind, home};

/// On the disk, and again in memory.
const PICTURES_MAX: usize = 100_000;
const MEMORY_MAX_BYTES: u64 = PICTURE_MAX_BYTES;
/// The spool leaves a twentieth of its disk to the system, but no more than this.
const RESERVE_MAX_BYTES: u64 = 256 << 20;
/// The file with the prefix that the pictures are for.
const OWNER: &str = "rusty-kv-prefix";
const TEMPORARY: &str = ".rusty-kv-new";

pub struct Spool {
    dir: PathBuf,
    prefix: Vec<u8>,
    lock: File,
    max_bytes: u64,
    boot: Boot,
    /// By sequence number, which no clock affects.
    entries: BTreeMap<u64, Entry>,
    next_id: u64,
    /// Whether the names in the directory are durable.
    is_synced: bool,
}

#[derive(Clone, Debug, PartialEq)]
struct Entry {
    taken: Taken,
    /// Counts the pictures with this time in the cluster, from 1.
    number: usize,
    checksum: u64,
    extension: String,
    size: u64,
    /// The picture, if the disk did not take it.
    in_memory: Option<Bytes>,
    postponed_until: Option<Instant>,
}

/// What adding a picture has caused.
#[derive(Default)]
pub struct Added {
    /// Why the picture is only in memory.
    pub unwritten: Option<io::Error>,
    /// The times of the pictures that were dropped for it, oldest first.
    pub dropped: Vec<u64>,
}

pub enum Loaded {
    /// With its number among the pictures of its time.
    Ready(Picture, usize),
    /// It was dropped meanwhile.
    Dropped,
    /// Its file was deleted or damaged.
    Lost,
}

impl Spool {
    pub fn open(dir: &Path, prefix: &[u8], max_bytes: u64, boot: Boot) -> Result<Spool, Error> {
        let failed = |error| Error::file(format!("cannot use the spool {}", dir.display()), error);
        let taken = |by: String, next: String| {
            Error::new(Kind::Usage, format!("the spool {} {by}", dir.display()), next)
        };
        let dir = std::path::absolute(dir).map_err(failed)?;
        let lock = home::make(&dir).and_then(|()| File::open(&dir)).map_err(failed)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                taken("is in use by another capture".into(), "stop that one, or give another --spool".into())
            }
            TryLockError::Error(error) => failed(error),
        })?;
        let entries = scan(&dir).map_err(failed)?;
        let next_id = entries.last_key_value().map_or(1, |(id, _)| id.saturating_add(1));
        let mut spool =
            Spool { dir, prefix: prefix.into(), lock, max_bytes, boot, entries, next_id, is_synced: false };
        match fs::read(spool.dir.join(OWNER)) {
            Ok(owner) if owner == prefix => {}
            Ok(owner) if spool.count() > 0 => {
                let next = format!(
                    "give another --spool; or, to store them below {}, delete the file {OWNER} there",
                    escape(prefix)
                );
                return Err(taken(format!("has pictures for {}", escape(&owner)), next));
            }
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed(error)),
            _ => spool.write(OWNER, prefix).map_err(failed)?,
        }
        // The directories may be new. One that cannot be opened was not made here.
        for parent in spool.dir.ancestors().skip(1) {
            let _not_ours = sync_folder(parent);
        }
        Ok(spool)
    }

    pub fn count(&self) -> u64 {
        self.entries.len() as u64
    }

    /// How many pictures end with this process.
    pub fn count_in_memory(&self) -> u64 {
        self.entries.values().filter(|entry| entry.in_memory.is_some()).count() as u64
    }

    pub fn add(&mut self, picture: Picture) -> Added {
        let id = self.next_id;
        self.next_id = id.saturating_add(1);
        let mut entry = Entry {
            taken: self.boot.correct(picture.taken),
            number: 1,
            checksum: checksum(&picture.bytes),
            extension: names::extension(&picture.bytes).into(),
            size: picture.bytes.len() as u64,
            in_memory: None,
            postponed_until: None,
        };
        let unwritten = self.save(&entry.name(id), &picture.bytes).err();
        entry.in_memory = unwritten.is_some().then_some(picture.bytes);
        self.entries.insert(id, entry);
        if unwritten.is_none() {
            self.flush();
        }
        Added { dropped: self.trim(unwritten.is_some()), unwritten }
    }

    /// Moves pictures from memory to the disk, as far as it takes them.
    pub fn flush(&mut self) {
        let in_memory = |(id, entry): (&u64, &Entry)| Some((*id, entry.in_memory.clone()?, entry.name(*id)));
        for (id, bytes, name) in self.entries.iter().filter_map(in_memory).collect::<Vec<_>>() {
            if self.save(&name, &bytes).is_ok() {
                self.entries.entry(id).and_modify(|entry| entry.in_memory = None);
            }
        }
    }

    fn save(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.reopen_if_replaced()?;
        self.check_space(bytes.len() as u64)?;
        self.write(name, bytes)
    }

    /// If the directory was deleted, the lock no longer protects its path, which may be another camera's spool by now.
    fn reopen_if_replaced(&mut self) -> io::Result<()> {
        let locked = self.lock.metadata()?;
        if fs::metadata(&self.dir).is_ok_and(|now| (now.dev(), now.ino()) == (locked.dev(), locked.ino())) {
            return Ok(());
        }
        let mut new = Spool::open(&self.dir, &self.prefix, self.max_bytes, self.boot)
            .map_err(|error| io::Error::other(error.message))?;
        // The uploader holds ids, so they keep their meaning. Pictures that are there already wait for the next start.
        self.next_id = self.next_id.max(new.next_id);
        std::mem::swap(&mut self.lock, &mut new.lock);
        Ok(())
    }

    fn check_space(&self, size: u64) -> io::Result<()> {
        if size > self.max_bytes {
            return Err(io::Error::other("the picture is larger than --spool-max"));
        }
        let disk = statvfs(&self.dir)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        let reserve = (bytes(disk.f_blocks) / 20).min(RESERVE_MAX_BYTES);
        // Some file systems report no size.
        if disk.f_blocks > 0 && bytes(disk.f_bavail) < reserve + size {
            return Err(io::Error::other("its disk is full"));
        }
        Ok(())
    }

    fn write(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let (temporary, path) = (self.dir.join(TEMPORARY), self.dir.join(name));
        self.is_synced = false;
        let written = File::create(&temporary)
            .and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()))
            .and_then(|()| fs::rename(&temporary, &path))
            .and_then(|()| self.sync());
        if written.is_err() {
            // A file that nobody knows of would be stored a second time after a restart.
            let _one_is_absent = (fs::remove_file(temporary), fs::remove_file(path));
        }
        written
    }

    fn sync(&mut self) -> io::Result<()> {
        if !self.is_synced {
            sync_folder(&self.dir)?;
            self.is_synced = true;
        }
        Ok(())
    }

    /// Drops the oldest pictures in memory, or on the disk, until the rest is within the limits.
    fn trim(&mut self, in_memory: bool) -> Vec<u64> {
        let max_bytes = if in_memory { MEMORY_MAX_BYTES } else { self.max_bytes };
        let newest_first = self.entries.iter().rev().filter(|(_, one)| one.in_memory.is_some() == in_memory);
        let (mut bytes, mut excess) = (0, Vec::new());
        for (newer, (id, entry)) in newest_first.enumerate() {
            bytes += entry.size;
            if bytes > max_bytes || newer >= PICTURES_MAX {
                excess.push((*id, entry.taken.ms));
            }
        }
        // A file that cannot be deleted is found again at the next start.
        excess.iter().for_each(|(id, _)| drop(self.remove(*id)));
        excess.into_iter().rev().map(|(_, ms)| ms).collect()
    }

    /// Corrects the times of the pictures in their names, so that they survive a power cut.
    pub fn redate(&mut self, boot: Boot) {
        if std::mem::replace(&mut self.boot, boot) == boot {
            return;
        }
        for id in self.entries.keys().copied().collect::<Vec<_>>() {
            let _repeated_by_load = self.change(id, |entry| entry.taken = boot.correct(entry.taken));
        }
        let _repeated_by_load = self.sync();
    }

    /// The oldest picture that is not postponed.
    pub fn next(&self, now: Instant) -> Option<(u64, Taken)> {
        let is_due = |entry: &Entry| entry.postponed_until.is_none_or(|until| until <= now);
        self.entries.iter().find(|(_, entry)| is_due(entry)).map(|(id, entry)| (*id, entry.taken))
    }

    /// Makes the picture's time final, and reads it for an upload.
    pub fn load(&mut self, id: u64) -> io::Result<Loaded> {
        let Some(entry) = self.entries.get(&id) else { return Ok(Loaded::Dropped) };
        let read = match &entry.in_memory {
            Some(bytes) => Ok(bytes.clone()),
            None => fs::read(self.dir.join(entry.name(id))).map(Bytes::from),
        };
        let bytes = match read {
            Ok(bytes) if checksum(&bytes) == entry.checksum => bytes,
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => return self.remove(id).map(|()| Loaded::Lost),
        };
        let (number, is_on_disk) = (entry.number, entry.in_memory.is_none());
        let mut taken = self.boot.correct(entry.taken);
        if self.boot.may_correct(taken) {
            taken.provisional = None;
        }
        self.change(id, |entry| entry.taken = taken)?;
        if is_on_disk {
            self.sync()?;
        }
        Ok(Loaded::Ready(Picture { bytes, taken }, number))
    }

    /// Gives the picture the next key, because another picture has this one.
    pub fn renumber(&mut self, id: u64) -> io::Result<()> {
        self.change(id, |entry| entry.number += 1)
    }

    pub fn postpone(&mut self, id: u64, until: Instant) {
        if let Some(entry) = self.entries.get_mut(&id) {
            entry.postponed_until = Some(until);
        }
    }

    /// Forgets the picture even if its file stays. That needs no sync: its key shows that it was stored.
    pub fn remove(&mut self, id: u64) -> io::Result<()> {
        let on_disk = self.entries.remove(&id).filter(|entry| entry.in_memory.is_none());
        match on_disk.map(|entry| fs::remove_file(self.dir.join(entry.name(id)))) {
            Some(Err(error)) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn change(&mut self, id: u64, change: impl FnOnce(&mut Entry)) -> io::Result<()> {
        let Some(entry) = self.entries.get_mut(&id) else { return Ok(()) };
        let mut changed = entry.clone();
        change(&mut changed);
        if entry.in_memory.is_none() && changed != *entry {
            self.is_synced = false;
            fs::rename(self.dir.join(entry.name(id)), self.dir.join(changed.name(id)))?;
        }
        *entry = changed;
        Ok(())
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        // Closing is not enough while a child process that is just starting shares the descriptor.
        let _ends_with_the_process = self.lock.unlock();
    }
}

impl Entry {
    /// `ID_TIME_NUMBER_CHECKSUM.jpg`, or with a provisional time `ID_TIME_NUMBER_CHECKSUM_BOOT_UPTIME.jpg`.
    fn name(&self, id: u64) -> String {
        let Entry { taken, number, checksum, extension, .. } = self;
        let uptime = taken.provisional.map(|uptime| format!("_{}_{}", uptime.boot_id, uptime.ms));
        format!("{id:010}_{}_{number}_{checksum}{}.{extension}", taken.ms, uptime.unwrap_or_default())
    }

    fn parse(name: &str) -> Option<(u64, Entry)> {
        let (stem, extension) = name.split_once('.')?;
        let fields: Vec<u64> = stem.split('_').map(|field| field.parse().ok()).collect::<Option<_>>()?;
        let (&[id, ms, number, checksum], rest) = fields.split_first_chunk::<4>()?;
        let provisional = rest.first_chunk::<2>().map(|&[boot_id, ms]| Uptime { boot_id, ms });
        let entry = Entry {
            taken: Taken { ms, provisional },
            number: number.try_into().ok()?,
            checksum,
            extension: extension.into(),
            size: 0,
            in_memory: None,
            postponed_until: None,
        };
        (entry.name(id) == name).then_some((id, entry))
    }
}

fn scan(dir: &Path) -> io::Result<BTreeMap<u64, Entry>> {
    let mut entries = BTreeMap::new();
    for file in fs::read_dir(dir)? {
        let file = file?;
        if let Some((id, entry)) = file.file_name().to_str().and_then(Entry::parse) {
            entries.insert(id, Entry { size: file.metadata()?.len(), ..entry });
        }
    }
    Ok(entries)
}

/// Detects a card that has lost what it claimed to have synced.
fn checksum(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*blake3::hash(bytes).as_bytes().first_chunk().expect("a hash has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use client::WallTime;
    use tempfile::tempdir;

    use super::{super::dating::Reading, *};

    const TRUE_MS: u64 = 1_797_759_492_000;

    fn open(dir: &Path, boot_id: u64) -> Spool {
        Spool::open(dir, b"cams/a/", 10, Boot::new(boot_id)).unwrap()
    }

    fn reading(boot_id: u64, uptime_ms: u64, ms: u64, is_certain: bool) -> Reading {
        Reading { uptime: Uptime { boot_id, ms: uptime_ms }, wall: WallTime { ms, is_certain } }
    }

    fn add(spool: &mut Spool, text: &str, taken: Reading) -> Added {
        spool.add(Picture { bytes: text.to_owned().into(), taken: taken.into() })
    }

    fn synchronize(spool: &mut Spool, now: Reading) {
        let mut boot = Boot::new(now.uptime.boot_id);
        boot.observe(now);
        spool.redate(boot);
    }

    /// Empties the spool, and returns the time, number and content of each picture.
    fn drain(spool: &mut Spool) -> Vec<(u64, usize, Bytes)> {
        let mut all = Vec::new();
        while let Some((id, _)) = spool.next(Instant::now()) {
            if let Loaded::Ready(picture, number) = spool.load(id).unwrap() {
                all.push((picture.taken.ms, number, picture.bytes));
            }
            spool.remove(id).unwrap();
        }
        all
    }

    #[test]
    fn times_and_order_survive_power_cuts() {
        let dir = tempdir().unwrap();
        add(&mut open(dir.path(), 1), "a", reading(1, 500, TRUE_MS, true));
        // The second boot begins in 1970, and learns the time before its power fails, too.
        add(&mut open(dir.path(), 2), "b", reading(2, 1_000, 1_000, false));
        synchronize(&mut open(dir.path(), 2), reading(2, 9_000, TRUE_MS + 60_000, true));
        add(&mut open(dir.path(), 3), "c", reading(3, 700, 700, false));
        let mut spool = open(dir.path(), 4);
        synchronize(&mut spool, reading(4, 100, TRUE_MS + 999_000, true));
        let expected = [(TRUE_MS, 1, "a".into()), (TRUE_MS + 52_000, 1, "b".into()), (700, 1, "c".into())];
        assert_eq!(drain(&mut spool), expected);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "only the prefix is left");
    }

    #[test]
    fn key_is_final_after_the_first_attempt() {
        let dir = tempdir().unwrap();
        let mut spool = open(dir.path(), 1);
        add(&mut spool, "a", reading(1, 500, 500, false));
        spool.load(1).unwrap();
        spool.renumber(1).unwrap();
        drop(spool);
        let mut spool = open(dir.path(), 1);
        synchronize(&mut spool, reading(1, 900, TRUE_MS, true));
        assert_eq!(drain(&mut spool), [(500, 2, "a".into())]);
    }

    #[test]
    fn full_spool_drops_the_oldest() {
        let dir = tempdir().unwrap();
        let mut spool = open(dir.path(), 1);
        // The clock goes back.
        let dropped = [("aaaa", 9), ("bbbb", 8), ("cc", 7), ("ddddd", 6)]
            .map(|(text, ms)| add(&mut spool, text, reading(1, 0, ms, true)).dropped);
        assert_eq!(dropped, [vec![], vec![], vec![], vec![9, 8]]);
        let oversized = add(&mut spool, "larger than the spool", reading(1, 0, 5, true));
        assert!(oversized.dropped.is_empty() && oversized.unwritten.is_some());
        drop(spool);
        assert_eq!(drain(&mut open(dir.path(), 1)), [(7, 1, "cc".into()), (6, 1, "ddddd".into())]);
    }

    #[test]
    fn failing_disk_drops_nothing() {
        let dir = tempdir().unwrap();
        let mut spool = open(dir.path(), 1);
        add(&mut spool, "aaaaaaaa", reading(1, 0, 1, true));
        fs::create_dir(dir.path().join(TEMPORARY)).unwrap();
        let added = add(&mut spool, "bbbbbbbb", reading(1, 0, 2, true));
        assert!(added.dropped.is_empty() && added.unwritten.is_some());
        assert_eq!(spool.count_in_memory(), 1);
        assert_eq!(drain(&mut spool), [(1, 1, "aaaaaaaa".into()), (2, 1, "bbbbbbbb".into())]);
    }

    #[test]
    fn pictures_in_memory_reach_a_disk_that_recovers() {
        let dir = tempdir().unwrap();
        let mut spool = open(dir.path(), 1);
        for (text, ms) in [("a", 1), ("c", 3)] {
            fs::create_dir(dir.path().join(TEMPORARY)).unwrap();
            assert!(add(&mut spool, text, reading(1, 0, ms, true)).unwritten.is_some());
            fs::remove_dir(dir.path().join(TEMPORARY)).unwrap();
            match text {
                "a" => drop(add(&mut spool, "b", reading(1, 0, 2, true))),
                _ => spool.flush(),
            }
            assert_eq!(spool.count_in_memory(), 0);
        }
        drop(spool);
        let expected = [(1, 1, "a".into()), (2, 1, "b".into()), (3, 1, "c".into())];
        assert_eq!(drain(&mut open(dir.path(), 1)), expected);
    }

    #[test]
    fn deleted_spool_is_made_again_unless_another_capture_has_its_path() {
        let home = tempdir().unwrap();
        let dir = home.path().join("spool");
        let mut spool = open(&dir, 1);
        fs::remove_dir_all(&dir).unwrap();
        let other = Spool::open(&dir, b"cams/b/", 10, Boot::new(1)).unwrap();
        assert!(add(&mut spool, "a", reading(1, 0, 1, true)).unwritten.is_some());
        assert!(scan(&dir).unwrap().is_empty(), "the other capture would store it under its prefix");
        drop(other);
        fs::remove_dir_all(&dir).unwrap();
        assert!(add(&mut spool, "b", reading(1, 0, 2, true)).unwritten.is_none());
        drop(spool);
        assert_eq!(drain(&mut open(&dir, 1)), [(1, 1, "a".into()), (2, 1, "b".into())]);
    }

    #[test]
    fn damaged_and_foreign_files_are_not_uploaded() {
        let dir = tempdir().unwrap();
        let foreign = ["holiday.jpg", "2026_12_20_0938.jpg", TEMPORARY].map(|name| dir.path().join(name));
        let mut spool = open(dir.path(), 1);
        add(&mut spool, "abc", reading(1, 0, 1, true));
        fs::write(dir.path().join(spool.entries[&1].name(1)), "ab").unwrap();
        drop(spool);
        foreign.iter().for_each(|path| fs::write(path, "x").unwrap());
        let mut spool = open(dir.path(), 1);
        assert!(matches!(spool.load(1), Ok(Loaded::Lost)));
        assert_eq!(spool.count(), 0);
        assert!(foreign.iter().all(|path| path.exists()));
    }

    #[test]
    fn spool_has_one_user_and_one_prefix() {
        let dir = tempdir().unwrap();
        let other = || Spool::open(dir.path(), b"cams/b/", 10, Boot::new(1)).err().map(|error| error.message);
        let mut spool = open(dir.path(), 1);
        add(&mut spool, "a", reading(1, 0, 1, true));
        assert!(other().unwrap().ends_with("in use by another capture"));
        drop(spool);
        assert!(other().unwrap().ends_with("has pictures for cams/a/"));
        drain(&mut open(dir.path(), 1));
        assert_eq!(other(), None);
    }
}
