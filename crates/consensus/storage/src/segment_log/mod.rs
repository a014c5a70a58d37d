//! A log in its own file format: each persist appends one frame and syncs it.
//!
//! A database would write each log entry twice (to its own log, then to a table), and a third time when it
//! compacts tables, on SD cards that wear out from writes. A Raft log is only appended to, read back in order
//! and cut at its ends. So append-only files are enough for it, with one write and one sync per persist.
//!
//! A *frame* is the checksummed record of one *group*: the batches of one persist. A *segment* is a file of
//! frames. A *cut* removes entries from the front of the log, and the *mark* is the position just before the
//! first entry that is left. The *generation* is the number of the state that belongs to the log.
//!
//! `raft/` holds:
//!
//! | name | what |
//! |---|---|
//! | `formation` | the formation record, replaced as a whole |
//! | `log.<sequence>` | a segment: the frames from this sequence number on. The first frame, the head, records the state of the log at that point |
//! | `spare.<sequence>` | the file of a removed segment, kept for reuse |
//!
//! Old entries are removed from the front of the log without rewriting the remaining ones. A cut or an
//! installed snapshot starts a new segment. Its head records the new mark and generation, the index at which
//! the log then ends, and the oldest segment that is still needed. Everything else persisted in the same call
//! is in the frame after the head. Giving the segment its name makes it, with all of this, part of the log.
//! Then the segments before the oldest needed one are removed. If a crash leaves some of them, the next start
//! removes them without reading them. So removed entries never come back, in whatever order the disk lost the
//! names of their segments.
//!
//! Invariants:
//! - a frame is written only after the previous one is synced, so at most the last one can be torn. An
//!   unreadable frame with a readable one after it is damage, and the log is refused: at a start, such a
//!   board becomes a new node. An unreadable frame at the very end was never acknowledged, and is dropped;
//! - the frames of all segments are numbered without gaps, and the newest head names the oldest needed
//!   segment, so a missing segment is detected;
//! - a new segment gets its name only after its first contents are synced, and further frames only after its
//!   name is synced;
//! - the mark and the generation are those of the newest head, and never decrease;
//! - the head also carries the hard state, so no cut can lose it;
//! - nothing found at the start counts as durable until this process has synced it, because after a SIGKILL
//!   it may exist only in the page cache;
//! - after the first failed write or sync, all later writes are refused.
//!
//! If a disk loses the synced end of the log, the log opens without it and reports no error, as any log
//! would. The anchor file detects this.
//!
//! One segment is open for writing; readers open the segments they read. Memory holds the position of only
//! one frame per 64 KiB of the log; the entries in between are found by reading on from there.
//!
//! A start verifies the whole log, so its time grows until the log has reached `log_keep_mib` or
//! `log_keep_entries`.

mod frame;
mod positions;
mod remains;
mod scan;
mod segment;
mod spares;
#[cfg(test)]
pub(crate) mod tests;

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use raft::{Batch, Entry, HardState, Index, LogId, Terms};

pub(crate) use self::remains::LogRemains;
use self::{
    frame::{BatchGroup, FrameBody, SegmentHead},
    positions::{EntryRange, Position, Positions},
    scan::{Memberships, StartupScan, membership_of},
    segment::{ClosedSegment, FrameReader, Segment},
    spares::SpareSegments,
};
use crate::{
    Error, Formation, LogImage, LogStore,
    codec::{self, LogMeta, SealedRecord as _},
    durable,
    write_poison::WritePoison,
};

/// The size at which a segment gets a successor. Frames are never split, so a segment can exceed it by one
/// group of batches.
///
/// With the default settings the log is cut every 32 MiB, and each cut ends a segment. So three segments are
/// filled between two cuts, none of them much shorter than the others, and their files are worth reusing.
const SEGMENT_BYTES: u64 = 12 << 20;
pub(crate) const FORMATION: &str = "formation";
/// The largest frame that counts as small. Syncing into a new block costs a transaction of the file system's
/// journal, which writing zeros ahead avoids. For larger frames the zeros would cost more than they save,
/// because each byte would be written twice.
const SMALL_FRAME_BYTES: usize = 4 << 10;
/// Zeros are written ahead only after this many small frames in a row, not after a few small ones between
/// large ones.
const SMALL_FRAMES: u32 = 16;
/// Frames from this size on are padded to the end of their last block. The next frame then begins in a new
/// block, so the synced block is not written again, and no power cut can tear it. Smaller frames share
/// blocks, because the log would grow too much otherwise.
const PADDED_FRAME_BYTES: usize = 16 << 10;
/// Buffer capacity that is kept after a large group has been written.
const BUFFER_KEPT_BYTES: usize = 1 << 20;

/// The [`LogStore`] on a disk: append-only segment files in the directory `raft/`.
pub struct SegmentLog {
    dir: PathBuf,
    segment_bytes: u64,
    /// Locked during the whole of a persist, so that groups keep their order.
    writer: Mutex<Writer>,
    /// The readers' view of the log. Never locked during a write or a sync, so that readers do not wait for
    /// either.
    map: Mutex<LogMap>,
    poison: WritePoison,
}

/// The newest segment, and the state of the log that the next group continues.
struct Writer {
    segment: Segment,
    /// The position of the next frame in the segment.
    offset: u64,
    /// The sequence number of the next frame.
    sequence: u64,
    hard: HardState,
    meta: LogMeta,
    terms: Terms,
    memberships: Memberships,
    /// The buffer in which frames are encoded, reused between writes.
    buffer: Vec<u8>,
    /// Number of small frames since the last larger one.
    small_frames: u32,
    spares: SpareSegments,
}

/// Tells readers which entries are durable, and where they are stored.
struct LogMap {
    /// All segments of the log, oldest first. The last one is being written.
    segments: Vec<ClosedSegment>,
    positions: Positions,
    meta: LogMeta,
    /// The index of the last durable entry, or of the mark if there is none.
    last: Index,
}

impl SegmentLog {
    /// Creates a log that holds only this formation. `dir` must be empty or not exist.
    pub fn create(dir: &Path, formation: &Formation) -> Result<SegmentLog, Error> {
        SegmentLog::create_with(dir, formation, SEGMENT_BYTES)
    }

    /// Opens the log in `dir`. A missing log is an error, because it means that the disk lost it.
    pub fn open(dir: &Path) -> Result<SegmentLog, Error> {
        SegmentLog::open_with(dir, SEGMENT_BYTES)
    }

    /// Like `create`, for a log that continues a state: it begins after the mark in `meta`.
    pub(crate) fn create_at(dir: &Path, formation: &Formation, meta: LogMeta) -> Result<SegmentLog, Error> {
        create_files(dir, formation, meta)?;
        SegmentLog::open(dir)
    }

    fn create_with(dir: &Path, formation: &Formation, segment_bytes: u64) -> Result<SegmentLog, Error> {
        create_files(dir, formation, LogMeta { generation: 0, mark: LogId::ZERO })?;
        SegmentLog::open_with(dir, segment_bytes)
    }

    fn open_with(dir: &Path, segment_bytes: u64) -> Result<SegmentLog, Error> {
        let scan = StartupScan::run(dir)?;

        let writer = Writer {
            segment: scan.newest,
            offset: scan.end,
            sequence: scan.sequence,
            hard: scan.hard,
            meta: scan.meta,
            terms: scan.terms,
            memberships: scan.memberships,
            buffer: Vec::new(),
            small_frames: 0,
            spares: SpareSegments::open(dir, segment_bytes / 2)?,
        };
        let map = LogMap {
            segments: scan.segments,
            positions: scan.positions,
            meta: scan.meta,
            last: writer.terms.last(),
        };

        Ok(SegmentLog {
            dir: dir.into(),
            segment_bytes,
            writer: Mutex::new(writer),
            map: Mutex::new(map),
            poison: WritePoison::default(),
        })
    }

    /// Returns the generation of the state that belongs to this log.
    pub fn generation(&self) -> u64 {
        self.map().meta.generation
    }

    pub(crate) fn mark(&self) -> LogId {
        self.map().meta.mark
    }

    /// Reads the formation record from the disk.
    pub fn formation(&self) -> Result<Formation, Error> {
        SegmentLog::formation_in(&self.dir)
    }

    /// Returns whether `dir` has a formation file, intact or not.
    pub(crate) fn has_formation_in(dir: &Path) -> bool {
        dir.join(FORMATION).is_file()
    }

    /// Reads the formation record of the log in `dir`, even if the rest of the log is damaged.
    pub(crate) fn formation_in(dir: &Path) -> Result<Formation, Error> {
        let path = dir.join(FORMATION);
        match fs::read(&path) {
            Ok(bytes) => codec::unseal(dir, &bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(codec::corrupt(dir, Formation::NAME, "it is missing"))
            }
            Err(error) => Err(Error::io("cannot read", &path)(error)),
        }
    }

    /// Returns the durable term and vote. Waits for a persist that is in progress.
    pub fn hard_state(&self) -> HardState {
        self.writer().hard
    }

    /// Returns the index of the last entry, or of the mark if there is none.
    pub fn last_index(&self) -> Index {
        self.map().last
    }

    /// Gives the node another identity: replaces the formation and then resets term and vote. The order
    /// matters: a leftover term and vote do no harm under a new id, but the old id without them could vote
    /// twice.
    pub(crate) fn reset_identity(&self, formation: &Formation) -> Result<(), Error> {
        self.save_formation(formation)?;
        self.persist(&[Batch { hard: Some(HardState::default()), ..Batch::default() }])
    }

    /// Makes a group durable, and then advances the writer's state past it.
    fn write(&self, writer: &mut Writer, group: BatchGroup<'_>) -> Result<(), Error> {
        if group.changes_meta(writer.meta) {
            self.write_as_segment(writer, &group)?
        } else {
            self.write_as_frame(writer, &group)?
        }

        writer.hard = group.hard.unwrap_or(writer.hard);
        writer.meta = group.meta;
        writer.memberships.retain(|(id, _)| (group.meta.mark.index + 1..=group.keep).contains(&id.index));
        writer.memberships.extend(group.entries.iter().filter_map(|entry| membership_of(entry)));
        writer.terms = group.terms;
        Ok(())
    }

    /// Appends the group as one frame and syncs it. Starts a new segment first if the current one is full.
    fn write_as_frame(&self, writer: &mut Writer, group: &BatchGroup<'_>) -> Result<(), Error> {
        if writer.offset >= self.segment_bytes {
            let oldest = self.map().segments[0].sequence;
            let head =
                SegmentHead { meta: writer.meta, hard: writer.hard, last: writer.terms.last(), oldest };
            let (segment, _) = self.begin_segment(writer, &head, None)?;
            self.map().segments.push(segment);
        }

        writer.buffer.clear();
        frame::encode(&mut writer.buffer, writer.segment.salt(), writer.sequence, |frame| {
            group.encode(frame);
            if frame.len() >= PADDED_FRAME_BYTES {
                segment::fill_last_block(writer.offset, frame);
            }
        });
        writer.segment.append(writer.offset, &mut writer.buffer)?;

        // The frame is durable now, so readers may see its entries.
        let mut map = self.map();
        let position = Position {
            first: group.keep + 1,
            segment: writer.segment.sequence(),
            offset: writer.offset,
            sequence: writer.sequence,
        };
        map.positions.put(position, group.entries.len(), writer.terms.last());
        map.last = group.terms.last();
        writer.offset += writer.buffer.len() as u64;
        map.segments.last_mut().expect("one is written to").length = writer.offset;
        drop(map);

        writer.sequence += 1;
        writer.small_frames =
            if writer.buffer.len() <= SMALL_FRAME_BYTES { writer.small_frames.saturating_add(1) } else { 0 };
        writer.buffer.shrink_to(BUFFER_KEPT_BYTES);
        Ok(())
    }

    /// Writes a group that changes the mark or the generation as one new segment, so that a crash leaves
    /// either the old log or the new one. Then removes or recycles the segments that are no longer needed.
    fn write_as_segment(&self, writer: &mut Writer, group: &BatchGroup<'_>) -> Result<(), Error> {
        let old_last = writer.terms.last();
        let sequence = writer.sequence;

        // Change a copy of the positions: readers must keep the old ones until the new segment is durable.
        let mut positions = self.map().positions.clone();
        if group.keep < old_last {
            positions.truncate(group.keep);
        }
        positions.cut(group.meta.mark.index, group.keep);

        let oldest = positions.oldest_segment().unwrap_or(sequence);
        let head = SegmentHead {
            meta: group.meta,
            hard: group.hard.unwrap_or(writer.hard),
            last: group.keep,
            oldest,
        };
        let first_group = (!group.entries.is_empty()).then_some(group);
        let (segment, offset) = self.begin_segment(writer, &head, first_group)?;
        if first_group.is_some() {
            positions.put(
                Position { first: group.keep + 1, segment: sequence, offset, sequence: sequence + 1 },
                group.entries.len(),
                group.keep,
            );
        }

        // Switch readers to the new log before any file of the old one is removed.
        let mut map = self.map();
        map.segments.push(segment);
        let obsolete_count = map.segments.partition_point(|segment| segment.sequence < oldest);
        let obsolete: Vec<ClosedSegment> = map.segments.drain(..obsolete_count).collect();
        map.positions = positions;
        map.meta = group.meta;
        map.last = group.terms.last();
        drop(map);

        obsolete.iter().try_for_each(|segment| writer.spares.add(segment))
    }

    /// Starts a new segment and moves the writer to it. Returns the segment's entry for the map, and the
    /// offset of the frame after its head.
    fn begin_segment(
        &self,
        writer: &mut Writer,
        head: &SegmentHead,
        first_group: Option<&BatchGroup<'_>>,
    ) -> Result<(ClosedSegment, u64), Error> {
        let (segment, progress) =
            Segment::create(&self.dir, writer.spares.take(), writer.sequence, head, first_group)?;

        // Give back the space that the previous segment allocated in advance.
        writer.segment.truncate(writer.offset)?;
        writer.segment = segment;
        writer.offset = progress.end;
        writer.sequence += 1 + u64::from(first_group.is_some());
        Ok((writer.segment.to_closed(), progress.head_end))
    }

    /// Passes the existing entries from `first` to `last` to `visit`, until `visit` returns `false`. Fails with
    /// `NotInLog` if `first` has been cut off.
    fn read(
        &self,
        first: Index,
        last: Index,
        mut visit: impl FnMut(Entry) -> Result<bool, Error>,
    ) -> Result<(), Error> {
        // Holding a `ClosedSegment` keeps its file from being reused while it is read without the lock.
        let ranges: Vec<(EntryRange, ClosedSegment)> = {
            // The check shares the lock with the lookup, which after a cut would begin at a later entry.
            let map = self.map();
            if first <= map.meta.mark.index {
                return Err(Error::NotInLog { index: first });
            }
            let ranges = map.positions.within(first, last.min(map.last)).into_iter();
            ranges.map(|range| (range, map.segment(range.position.segment))).collect()
        };

        let mut next = first;
        let mut open_segment: Option<Segment> = None;
        for (range, closed) in ranges {
            let segment = match open_segment.take_if(|segment| segment.sequence() == closed.sequence) {
                Some(segment) => segment,
                None => closed.open().map_err(|error| self.map_open_error(&closed, next, error))?,
            };
            let segment = open_segment.insert(segment);

            if !read_range(&self.dir, segment, range, &mut next, &mut visit)? {
                break;
            }
        }
        Ok(())
    }

    /// Returns the newest entries from `first` to `last` that fit into `max_bytes`, in ascending order, and
    /// at least one if there is any.
    fn tail(&self, first: Index, last: Index, max_bytes: usize) -> Result<Vec<Entry>, Error> {
        let ranges = self.map().positions.within(first, last);
        let mut tail = Vec::new();
        let mut bytes = 0;

        // Frames can only be read forwards, so go backwards one whole range at a time.
        'ranges: for range in ranges.into_iter().rev() {
            let mut entries = Vec::new();
            self.read(range.position.first.max(first), range.last, |entry| {
                entries.push(entry);
                Ok(true)
            })?;

            for entry in entries.into_iter().rev() {
                bytes += entry.size_bytes();
                if bytes > max_bytes && !tail.is_empty() {
                    break 'ranges;
                }
                tail.push(entry);
            }
        }

        tail.reverse();
        Ok(tail)
    }

    /// Turns a failure to open the segment of entry `index` into `NotInLog` if the segment has been removed
    /// from the log since it was looked up. Otherwise returns `error`.
    fn map_open_error(&self, closed: &ClosedSegment, index: Index, error: Error) -> Error {
        match self.map().find(closed.sequence) {
            Some(_) => error,
            None => Error::NotInLog { index },
        }
    }

    fn writer(&self) -> MutexGuard<'_, Writer> {
        self.writer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn map(&self) -> MutexGuard<'_, LogMap> {
        self.map.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writes the formation record and the first segment of a log without entries.
fn create_files(dir: &Path, formation: &Formation, meta: LogMeta) -> Result<(), Error> {
    durable::create_dirs(dir)?;
    durable::replace_file(&dir.join(FORMATION), &codec::seal(formation))?;

    let head = SegmentHead { meta, hard: HardState::default(), last: meta.mark.index, oldest: 0 };
    Segment::create(dir, None, 0, &head, None).map(drop)
}

/// Passes the entries of `range` from index `next` on to `visit`, and advances `next`. Returns false as soon as
/// `visit` does.
fn read_range(
    dir: &Path,
    segment: &Segment,
    range: EntryRange,
    next: &mut Index,
    visit: &mut impl FnMut(Entry) -> Result<bool, Error>,
) -> Result<bool, Error> {
    let mut frames = FrameReader::new(segment, range.position.offset, range.position.sequence);
    while *next <= range.last {
        let damaged = || codec::corrupt(dir, "log", &format!("entry {next} cannot be read"));
        let body = frames.next()?.ok_or_else(damaged)?;
        let FrameBody::Group(group) = FrameBody::decode(dir, body)? else { return Err(damaged()) };

        for (index, bytes) in group.entries(dir) {
            let bytes = bytes?;
            if index < *next || index > range.last {
                continue;
            }
            *next = index + 1;
            if !visit(codec::decode_entry(dir, index, bytes)?)? {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

impl LogMap {
    /// Returns a reader's handle to the segment that starts at `sequence`. Panics if there is none.
    fn segment(&self, sequence: u64) -> ClosedSegment {
        self.find(sequence).expect("a run lies in a segment").clone()
    }

    fn find(&self, sequence: u64) -> Option<&ClosedSegment> {
        let slot = self.segments.binary_search_by_key(&sequence, |segment| segment.sequence).ok()?;
        Some(&self.segments[slot])
    }
}

impl LogStore for SegmentLog {
    fn load(&self, tail_bytes: usize) -> Result<LogImage, Error> {
        // Opening has verified all entries. Read only the tail, so that startup does not read the log twice.
        let writer = self.writer();
        let LogMeta { generation, mark } = writer.meta;
        Ok(LogImage {
            hard: writer.hard,
            mark,
            generation,
            last: writer.terms.at(writer.terms.last()).unwrap_or(mark),
            terms: writer.terms.clone().into_runs(),
            tail: self.tail(mark.index + 1, writer.terms.last(), tail_bytes)?,
            memberships: writer.memberships.iter().filter(|(id, _)| id.index > mark.index).cloned().collect(),
            formation: self.formation()?,
        })
    }

    fn persist(&self, batches: &[Batch]) -> Result<(), Error> {
        let mut writer = self.writer();
        let group = BatchGroup::of(batches, writer.meta, &writer.terms);
        if group.changes_nothing(writer.meta, writer.terms.last()) {
            return self.poison.check();
        }
        self.poison.run(|| self.write(&mut writer, group))
    }

    fn prepare(&self) -> Result<(), Error> {
        let writer = self.writer();
        // Writing zeros ahead pays only for small frames, and only if the next one goes into this segment.
        if writer.small_frames < SMALL_FRAMES || writer.offset >= self.segment_bytes {
            return Ok(());
        }
        self.poison.run(|| writer.segment.fill_ahead(writer.offset))
    }

    fn entries(&self, first: Index, last: Index, max_bytes: usize) -> Result<Vec<Entry>, Error> {
        assert!(first <= last, "entries {first}..={last} asked for");

        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut is_full = false;
        self.read(first, last, |entry| {
            bytes += entry.size_bytes();
            is_full = bytes > max_bytes && !entries.is_empty();
            if !is_full {
                entries.push(entry);
            }
            Ok(!is_full && entries.len() as u64 <= last - first)
        })?;

        // Only `max_bytes` may shorten the result. Otherwise the log lacks a requested entry.
        if is_full || entries.len() as u64 > last - first {
            Ok(entries)
        } else {
            Err(Error::NotInLog { index: first + entries.len() as u64 })
        }
    }

    fn save_formation(&self, formation: &Formation) -> Result<(), Error> {
        self.poison.run(|| durable::replace_file(&self.dir.join(FORMATION), &codec::seal(formation)))
    }

    fn size_bytes(&self) -> u64 {
        self.map().segments.iter().map(|segment| segment.length).sum()
    }

    fn check(&self) -> Result<(), Error> {
        self.poison.check()
    }
}
