//! The list of waiting pictures: their order, and where each one is. It does no I/O; the worker thread makes
//! the files match it.
//!
//! A spool above its limit drops its oldest pictures, once the new one is safe. A failing disk drops none of
//! them: new pictures then wait in memory, and displace only each other.

use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

use bytes::Bytes;
use rules::names;

use super::{
    super::{
        picture::{PICTURE_MAX_BYTES, Picture},
        timestamp::{BootClock, CaptureTime},
    },
    directory::DirectoryId,
    name::{SpoolFileName, checksum},
};

/// The limit for each of three counts: pictures on the disk, pictures in memory, and files to be deleted.
const PICTURES_MAX: usize = 100_000;
/// Without `--spool-max`, the size up to which a spool grows even if its disk has no space to spare.
const DEFAULT_BYTES: u64 = 1 << 30;
/// The limit for the total size of the pictures that wait in memory.
pub const MEMORY_MAX_BYTES: u64 = PICTURE_MAX_BYTES;
/// The first pause before an unreadable file is read again. It doubles up to `REREAD_MAX`.
const REREAD_MIN: Duration = Duration::from_secs(1);
const REREAD_MAX: Duration = Duration::from_secs(3_600);

/// Identifies and orders the pictures: new ones count up from 1, and those found in a directory count down
/// from -1. An id is never reused, and never written to a disk.
pub type PictureId = i64;

/// A picture's file, with the name that it has on the disk now.
#[derive(Clone, Debug)]
pub struct SpoolFile {
    pub directory: DirectoryId,
    pub name: SpoolFileName,
}

/// Where a picture's bytes are.
#[derive(Clone, Debug)]
pub enum SpoolLocation {
    Memory(Bytes),
    Disk(SpoolFile),
    /// The picture's file was deleted or damaged.
    Lost,
}

/// One waiting picture.
#[derive(Clone, Debug)]
pub struct BacklogEntry {
    /// The name that its file should have. The name in `location` differs until the worker renames the file.
    pub name: SpoolFileName,
    pub size: u64,
    pub location: SpoolLocation,
    postponed_until: Option<Instant>,
    /// The current pause between attempts to read the file; zero unless a read has failed.
    reread_after: Duration,
}

impl BacklogEntry {
    fn new(name: SpoolFileName, size: u64, location: SpoolLocation) -> BacklogEntry {
        BacklogEntry { name, size, location, postponed_until: None, reread_after: Duration::ZERO }
    }

    pub fn is_in_memory(&self) -> bool {
        matches!(self.location, SpoolLocation::Memory(_))
    }

    pub fn file(&self) -> Option<&SpoolFile> {
        if let SpoolLocation::Disk(file) = &self.location { Some(file) } else { None }
    }

    /// Returns whether the picture may be uploaded now, because it is not or no longer postponed.
    pub fn is_due(&self, now: Instant) -> bool {
        self.postponed_until.is_none_or(|until| until <= now)
    }

    /// Returns whether the picture's file was unreadable, and should be left alone for now.
    pub fn is_backing_off(&self, now: Instant) -> bool {
        !self.reread_after.is_zero() && !self.is_due(now)
    }
}

/// Pictures that were dropped for a new one.
#[derive(Debug, Default)]
pub struct DroppedPictures {
    /// Their times, oldest first.
    pub times_ms: Vec<u64>,
    /// True if the pictures were dropped from memory, false if from the disk.
    pub is_from_memory: bool,
}

pub struct Backlog {
    /// The limit for the total size of the pictures on the disk: `--spool-max`.
    pub max_bytes: Option<u64>,
    /// Whether the disk had space to spare for the last picture that was written.
    pub has_spare_space: bool,
    boot: BootClock,
    entries: BTreeMap<PictureId, BacklogEntry>,
    /// The lowest and the highest id so far.
    lowest_id: PictureId,
    highest_id: PictureId,
    /// The sequence number after which new file names continue.
    last_sequence: u64,
    /// A copy of the newest picture, so that uploads need not read the disk while the cluster keeps up.
    newest: Option<(PictureId, Bytes)>,
    /// The files that the worker has yet to delete.
    pub garbage: VecDeque<SpoolFile>,
}

impl Backlog {
    pub fn new(max_bytes: Option<u64>, boot: BootClock) -> Backlog {
        Backlog {
            max_bytes,
            has_spare_space: false,
            boot,
            entries: BTreeMap::new(),
            lowest_id: 0,
            highest_id: 0,
            last_sequence: 0,
            newest: None,
            garbage: VecDeque::new(),
        }
    }

    /// Returns the waiting pictures, oldest first.
    pub fn entries(&self) -> impl ExactSizeIterator<Item = (PictureId, &BacklogEntry)> {
        self.entries.iter().map(|(id, entry)| (*id, entry))
    }

    pub fn get(&self, id: PictureId) -> Option<&BacklogEntry> {
        self.entries.get(&id)
    }

    /// Returns the picture's bytes if they are available without reading the disk.
    pub fn bytes(&self, id: PictureId) -> Option<&Bytes> {
        match &self.get(id)?.location {
            SpoolLocation::Memory(bytes) => Some(bytes),
            _ => self.newest.as_ref().filter(|(newest, _)| *newest == id).map(|(_, bytes)| bytes),
        }
    }

    /// Appends a picture, which stays in memory until the worker writes it. Only `trim` enforces the limits.
    pub fn add(&mut self, Picture { bytes, captured_at }: Picture) -> PictureId {
        self.highest_id += 1;
        self.last_sequence = self.last_sequence.saturating_add(1);
        let name = SpoolFileName {
            sequence: self.last_sequence,
            captured_at: self.boot.correct(captured_at),
            number: 1,
            checksum: checksum(&bytes),
            extension: names::extension(&bytes).into(),
        };

        self.newest = Some((self.highest_id, bytes.clone()));
        self.entries.insert(
            self.highest_id,
            BacklogEntry::new(name, bytes.len() as u64, SpoolLocation::Memory(bytes)),
        );
        self.highest_id
    }

    /// Takes over the pictures of a directory that has appeared at the spool's path, given as names and
    /// sizes. They come before all others, which get new sequence numbers to match.
    pub fn adopt(&mut self, directory: DirectoryId, files: Vec<(SpoolFileName, u64)>) {
        self.last_sequence = files.iter().map(|(name, _)| name.sequence).max().unwrap_or(0);
        let mut files: BTreeMap<_, _> =
            files.into_iter().map(|(name, size)| ((name.sequence, name.to_string()), (name, size))).collect();

        for entry in self.entries.values_mut() {
            // A disk that was unplugged returns as another device, with files that are known already.
            if let SpoolLocation::Disk(file) = &mut entry.location
                && files.remove(&(file.name.sequence, file.name.to_string())).is_some()
            {
                file.directory = directory;
                entry.name.sequence = file.name.sequence;
                entry.postponed_until = None;
                entry.reread_after = Duration::ZERO;
            } else {
                self.last_sequence = self.last_sequence.saturating_add(1);
                entry.name.sequence = self.last_sequence;
            }
        }

        // The remaining files were not known. Their ids count down, so the newest is inserted first.
        for (name, size) in files.into_values().rev() {
            self.lowest_id -= 1;
            let corrected =
                SpoolFileName { captured_at: self.boot.correct(name.captured_at), ..name.clone() };
            self.entries.insert(
                self.lowest_id,
                BacklogEntry::new(corrected, size, SpoolLocation::Disk(SpoolFile { directory, name })),
            );
        }
    }

    /// Drops the oldest pictures until the rest is within the limits. If the picture `new` is on the disk,
    /// only the disk is trimmed; if it is in memory, only the memory is.
    pub fn trim(&mut self, new: PictureId) -> DroppedPictures {
        let is_from_memory = self.get(new).is_none_or(BacklogEntry::is_in_memory);
        let max_bytes = if is_from_memory { MEMORY_MAX_BYTES } else { self.disk_limit(new) };
        let newest_first =
            self.entries.iter().rev().filter(|(_, entry)| entry.is_in_memory() == is_from_memory);

        let mut bytes = 0;
        let mut excess = Vec::new();
        for (newer_count, (id, entry)) in newest_first.enumerate() {
            bytes += entry.size;
            if bytes > max_bytes || newer_count >= PICTURES_MAX {
                excess.push((*id, entry.name.captured_at.ms));
            }
        }

        excess.iter().for_each(|(id, _)| self.remove(*id));
        DroppedPictures { times_ms: excess.into_iter().rev().map(|(_, ms)| ms).collect(), is_from_memory }
    }

    /// Returns how many bytes may stay on the disk now that the picture `new` is there.
    fn disk_limit(&self, new: PictureId) -> u64 {
        match self.max_bytes {
            Some(max_bytes) => max_bytes,
            None if self.has_spare_space => u64::MAX,
            // The spool only stops growing. If it shrank, another program's large file would wipe it out.
            None => {
                let older = self.entries().filter(|(id, entry)| *id != new && !entry.is_in_memory());
                older.map(|(_, entry)| entry.size).sum::<u64>().max(DEFAULT_BYTES)
            }
        }
    }

    /// Corrects the pictures' times by `boot`. Returns whether that clock differs from the previous one.
    pub fn redate(&mut self, boot: BootClock) -> bool {
        let has_changed = std::mem::replace(&mut self.boot, boot) != boot;
        if has_changed {
            self.entries
                .values_mut()
                .for_each(|entry| entry.name.captured_at = boot.correct(entry.name.captured_at));
        }
        has_changed
    }

    /// Returns the oldest picture that is due. `only_in_memory` skips those that would need a disk read.
    pub fn next(&self, now: Instant, only_in_memory: bool) -> Option<(PictureId, CaptureTime)> {
        let mut due = self.entries().filter(|(_, entry)| entry.is_due(now));
        let (id, entry) = due.find(|(id, _)| !only_in_memory || self.bytes(*id).is_some())?;
        Some((id, entry.name.captured_at))
    }

    /// Makes the picture's time final, and returns its name. `None` if the picture was removed.
    pub fn finalize(&mut self, id: PictureId) -> Option<SpoolFileName> {
        let name = &mut self.entries.get_mut(&id)?.name;
        // A provisional time of an earlier boot cannot change anyway, and stays marked as uncertain.
        if self.boot.may_correct(name.captured_at) {
            name.captured_at.provisional = None;
        }
        Some(name.clone())
    }

    /// Gives the picture the next key, because another picture has this one.
    pub fn renumber(&mut self, id: PictureId) {
        self.entries.entry(id).and_modify(|entry| entry.name.number += 1);
    }

    pub fn postpone(&mut self, id: PictureId, until: Instant) {
        self.entries.entry(id).and_modify(|entry| entry.postponed_until = Some(until));
    }

    /// Postpones a picture whose file could not be read, with exponential backoff.
    pub fn record_unreadable(&mut self, id: PictureId, now: Instant) {
        if let Some(entry) = self.entries.get_mut(&id) {
            entry.reread_after = (entry.reread_after * 2).clamp(REREAD_MIN, REREAD_MAX);
            entry.postponed_until = Some(now + entry.reread_after);
        }
    }

    /// Records where the picture is now, and queues its earlier file for deletion. If the picture was removed
    /// meanwhile, queues the new file instead.
    pub fn relocate(&mut self, id: PictureId, location: SpoolLocation) {
        let obsolete = match self.entries.get_mut(&id) {
            Some(entry) => std::mem::replace(&mut entry.location, location),
            None => location,
        };
        self.discard(obsolete);
    }

    /// Records the new name of the picture's file. If the picture was removed meanwhile, queues the file for
    /// deletion.
    pub fn record_rename(&mut self, id: PictureId, file: SpoolFile) {
        match self.entries.get_mut(&id) {
            Some(entry) => entry.location = SpoolLocation::Disk(file),
            None => self.discard(SpoolLocation::Disk(file)),
        }
    }

    /// Forgets the picture, and queues its file for deletion.
    pub fn remove(&mut self, id: PictureId) {
        self.newest.take_if(|(newest, _)| *newest == id);
        if let Some(entry) = self.entries.remove(&id) {
            self.discard(entry.location);
        }
    }

    /// Queues the location's file, if any, for deletion.
    fn discard(&mut self, location: SpoolLocation) {
        // A file that does not fit into the queue is found again at the next start.
        if let SpoolLocation::Disk(file) = location
            && self.garbage.len() < PICTURES_MAX
        {
            self.garbage.push_back(file);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DISK: DirectoryId = DirectoryId(1, 1);
    const TAKEN: CaptureTime = CaptureTime { ms: 1, provisional: None };

    /// Returns the listing of a directory with `count` pictures of one byte each.
    fn files(count: usize) -> Vec<(SpoolFileName, u64)> {
        let name = |sequence| SpoolFileName {
            sequence,
            captured_at: TAKEN,
            number: 1,
            checksum: 0,
            extension: "jpg".into(),
        };
        (1..=count as u64).map(|sequence| (name(sequence), 1)).collect()
    }

    #[test]
    fn pictures_and_undeleted_files_are_bounded() {
        let mut backlog = Backlog::new(None, BootClock::new(1));
        backlog.adopt(DISK, files(PICTURES_MAX + 2));
        assert_eq!(backlog.trim(-1).times_ms.len(), 2);
        let ids: Vec<PictureId> = backlog.entries().map(|(id, _)| id).collect();
        ids.into_iter().for_each(|id| backlog.remove(id));
        assert_eq!(backlog.garbage.len(), PICTURES_MAX);
    }

    #[test]
    fn default_limit_gives_way_to_spare_space() {
        // Returns how many pictures are dropped for the newest of `count`, of which four make the default size.
        let dropped = |max_bytes, has_spare_space, count| {
            let mut backlog = Backlog { has_spare_space, ..Backlog::new(max_bytes, BootClock::new(1)) };
            backlog
                .adopt(DISK, files(count).into_iter().map(|(name, _)| (name, DEFAULT_BYTES / 4)).collect());
            backlog.trim(-1).times_ms.len()
        };
        assert_eq!([4, 5, 40].map(|count| dropped(None, true, count)), [0, 0, 0]);
        assert_eq!([4, 5, 40].map(|count| dropped(None, false, count)), [0, 1, 1]);
        assert_eq!([4, 5, 40].map(|count| dropped(Some(DEFAULT_BYTES), true, count)), [0, 1, 36]);
    }

    #[test]
    fn disk_that_returns_as_another_device_adds_no_picture() {
        let mut backlog = Backlog::new(Some(9), BootClock::new(1));
        let now = Instant::now();
        let returned = DirectoryId(2, 1);
        backlog.adopt(DISK, files(2));
        backlog.record_unreadable(-2, now);
        backlog.add(Picture { bytes: "new".into(), captured_at: TAKEN });

        backlog.adopt(returned, files(2));
        let location = |entry: &BacklogEntry| (entry.name.sequence, entry.file().map(|file| file.directory));
        let places: Vec<_> = backlog.entries().map(|(_, entry)| location(entry)).collect();
        assert_eq!(places, [(1, Some(returned)), (2, Some(returned)), (3, None)]);
        assert_eq!(backlog.next(now, false), Some((-2, TAKEN)));
    }
}
